use super::*;

/// A server under a steady load. All figures are in processors.
#[derive(Default)]
struct Machine {
    policy: Policy,
    now: i64,
    serving: u16,
    /// Work that clients offer.
    offered: f64,
    /// Most work that gets done with any number of cores, which are busy all the same.
    ceiling: Option<f64>,
    has_hot_key: bool,
    /// Processors of the machine that other programs leave.
    left: f64,
    /// Their use of the quota.
    taken: f64,
}

impl Machine {
    fn new(processors: u16, offered: f64) -> Self {
        let (policy, left) = (Policy::new(processors), processors.into());
        Machine {
            policy,
            now: 1_000_000,
            serving: 1,
            offered,
            left,
            ..Machine::default()
        }
    }

    /// The number of serving cores in each of the next milliseconds.
    fn run(&mut self, millis: usize) -> Vec<u16> {
        let mut history = Vec::new();
        while history.len() < millis {
            history.extend((0..self.policy.window()).map(|_| self.serving));
            self.now += self.policy.window();
            let share = |total: f64| (1e6 * (total / f64::from(self.serving)).min(1.0)) as u64;
            let load = Load {
                elapsed: 1_000_000,
                running: share(self.offered),
                in_commands: share(self.offered) * 8 / 10,
                commands: share(self.ceiling.unwrap_or(self.offered)),
                samples: 1000,
                repeats: if self.has_hot_key { 1000 } else { 1 },
                ..Load::default()
            };
            let total = |rate: f64| Some(Duration::from_millis(self.now as u64).mul_f64(rate));
            let others = Others {
                left: total(self.left),
                taken: total(self.taken),
            };
            let loads = vec![load; self.serving.into()];
            self.serving = self
                .policy
                .decide(SteadyMillis(self.now), &loads, 64, || others);
        }
        history
    }

    fn steps(&mut self, millis: usize) -> Vec<u16> {
        let mut steps = self.run(millis);
        steps.dedup();
        steps
    }
}

#[test]
fn a_sudden_load_is_met_in_one_step_and_so_is_its_end() {
    let mut machine = Machine::new(64, 0.7);
    assert_eq!(machine.steps(5000), [1]);
    machine.offered = 100.0;
    assert_eq!(machine.steps(100), [1, 63]);
    assert_eq!(machine.steps(5000), [63, 64]);
    machine.offered = 0.1;
    assert_eq!(machine.steps(100), [64, 1]);
}

#[test]
fn a_moderate_load_keeps_the_cores_that_it_needs() {
    assert_eq!(Machine::new(64, 5.2).steps(20_000), [1, 63, 10]);
}

#[test]
fn one_hot_key_does_not_spread() {
    let mut machine = Machine {
        has_hot_key: true,
        ..Machine::new(64, 100.0)
    };
    assert_eq!(machine.steps(20_000), [1]);
}

#[test]
fn cores_that_gain_nothing_are_seldom_tried() {
    let mut machine = Machine {
        ceiling: Some(1.0),
        ..Machine::new(64, 100.0)
    };
    let spread = machine.run(100_000).iter().filter(|it| **it > 1).count();
    assert!((1..3000).contains(&spread), "{spread} ms");
    machine.ceiling = None;
    assert_eq!(machine.run(15_000).last(), Some(&64));
}

#[test]
fn bursts_do_not_keep_moving_the_clients() {
    let (mut machine, mut changes) = (Machine::new(8, 0.0), 0);
    for offered in [6.0, 0.0].repeat(100) {
        machine.offered = offered;
        changes += machine.steps(400).len() - 1;
    }
    // Three regrets lead to the longest one, and each round has at most three steps.
    assert!(
        changes as i64 <= 3 * (3 + 80_000 / LONGEST_REGRET),
        "{changes}"
    );
}

#[test]
fn the_last_processor_is_left_to_other_programs() {
    let mut machine = Machine {
        left: 1.3,
        ..Machine::new(2, 5.0)
    };
    assert_eq!(machine.steps(5000), [1]);
    let mut machine = Machine {
        serving: 2,
        ..machine
    };
    assert_eq!(machine.steps(5000), [2, 1]);
}

#[test]
fn a_quota_on_an_idle_machine_is_shared_only_with_its_group() {
    let with_quota = |taken| {
        Machine {
            left: 60.0,
            taken,
            ..Machine::new(4, 9.0)
        }
        .steps(5000)
    };
    assert_eq!(with_quota(0.0), [1, 3, 4]);
    assert_eq!(with_quota(0.9), [1, 3]);
}
