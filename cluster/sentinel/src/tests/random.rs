//! Random faults, messages, commands and malformed replies, from seeds.
//!
//! Invariants checked after each step: epochs in the file never decrease, each epoch has one vote and one announced address, and each
//! command gets at most one reply (checked by [`World`]).

use data::random::Random;

use super::*;

/// What others have learned from this Sentinel.
#[derive(Default)]
struct Learned {
    /// Votes by epoch.
    votes: BTreeMap<u64, String>,
    /// Announced ports of the primary by config epoch.
    configs: BTreeMap<u64, String>,
    /// Epochs in the file, by line.
    epochs: BTreeMap<String, u64>,
}

impl Learned {
    fn check(&mut self, world: &mut World) {
        for event in std::mem::take(&mut world.events) {
            if let Some(vote) = event.strip_prefix("+vote-for-leader ") {
                let (leader, epoch) = vote.split_once(' ').expect("two words");
                let old = self
                    .votes
                    .insert(epoch.parse().expect("an epoch"), leader.to_owned());
                assert_eq!(old, None, "one vote in epoch {epoch}");
            }
        }
        for fake in world.fakes.values_mut() {
            for command in std::mem::take(&mut fake.commands) {
                let fields: Vec<&str> = command.split(',').collect();
                if let [_, _, id, _, _, _, port, epoch] = fields[..] {
                    assert_eq!(id, ID);
                    let epoch: u64 = epoch.parse().expect("an epoch");
                    let known = self.configs.entry(epoch).or_insert_with(|| port.to_owned());
                    assert!(epoch == 0 || known == port, "one address in epoch {epoch}");
                }
            }
        }
        for line in world.file.iter().filter(|line| line.contains("epoch")) {
            let (name, epoch) = line.rsplit_once(' ').expect("two words");
            let epoch = epoch.parse().expect("an epoch");
            let old = self.epochs.insert(name.to_owned(), epoch).unwrap_or(0);
            assert!(old <= epoch, "{name} has decreased from {old} to {epoch}");
        }
    }
}

fn pick<T: Copy>(random: &mut Random, from: &[T]) -> T {
    let at = random.below(from.len() as u64);
    from[usize::try_from(at).expect("a small number")]
}

fn malformed(random: &mut Random) -> Value {
    let number = Value::Integer(random.next_u64().cast_signed());
    match random.below(7) {
        0 => Value::Null,
        1 => Value::error("ERR odd"),
        2 => Value::Array(vec![number.clone(), Value::bulk("x"), number]),
        3 => Value::Array(Vec::new()),
        4 => Value::bulk(format!(
            "role:master\r\nslave0:ip=x y,port={}\r\n",
            random.below(70_000)
        )),
        5 => Value::bulk(
            "role:slave\r\nmaster_host:\r\nmaster_port:-1\r\nmaster_link_down_since_seconds:9223372036854775807\r\n",
        ),
        _ => number,
    }
}

fn command(world: &mut World, random: &mut Random) {
    let epoch = world.sentinel.cx.epoch.current + random.below(3);
    let id = pick(random, &[LOW, HIGH, "*"]);
    let vote = format!("SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 {epoch} {id}");
    let line = pick(
        random,
        &[
            "SENTINEL FAILOVER m",
            "SENTINEL RESET *",
            "SENTINEL MASTERS",
            "SENTINEL SENTINELS m",
            "SENTINEL FLUSHCONFIG",
            "SENTINEL SET m quorum 1",
            "SENTINEL SET m quorum 2 forget-after 20000",
            "SENTINEL CKQUORUM m",
            vote.as_str(),
        ],
    );
    world.ask(line);
}

fn step(world: &mut World, random: &mut Random) {
    let port = pick(random, &[1, 2, 3, 101, 102]);
    match random.below(12) {
        0 => world.kill(port),
        1 => world.fake(port).is_running = true,
        2 => world.fake(port).is_silent = true,
        3 => world.wake(port),
        4 => {
            world.disk = pick(random, &[Disk::Works, Disk::Full, Disk::Hangs]);
            for (save, lines) in std::mem::take(&mut world.unsaved) {
                world.file = lines;
                world.send(Event::Saved { save });
            }
        }
        5 => {
            let (from, id) = pick(random, &[(101, LOW), (102, HIGH), (102, LOW)]);
            // One configuration for each epoch, as correct Sentinels announce it.
            let epoch = world.sentinel.cx.epoch.current + random.below(3);
            let config = 1000 * (1 + epoch / 1000);
            world.hello(
                from,
                id,
                epoch,
                pick(random, &[1, 2, 3]),
                config * random.below(2),
            );
        }
        6 => {
            let links: Vec<LinkId> = world.lines.keys().copied().collect();
            if !links.is_empty() {
                let (link, reply) = (pick(random, &links), malformed(random));
                world.send(Event::Replied { link, reply });
            }
        }
        7 => world.fake(port).says_down ^= true,
        8 => world.now += i64::try_from(random.below(4000)).expect("a small number"),
        9 | 10 => command(world, random),
        _ => {}
    }
    world.run(i64::try_from(random.below(4000)).expect("a small number"));
}

fn run_seed(seed: u64) {
    let mut random = Random::new(seed);
    let mut world =
        World::with_sentinels(&["down-after-milliseconds m 2000", "failover-timeout m 8000"]);
    let mut learned = Learned::default();
    for _ in 0..60 {
        step(&mut world, &mut random);
        learned.check(&mut world);
    }
}

#[test]
fn random_events_break_no_invariant() {
    let seeds = std::env::var("SENTINEL_SEEDS")
        .ok()
        .and_then(|text| text.parse().ok());
    for seed in 0..seeds.unwrap_or(120) {
        if std::panic::catch_unwind(|| run_seed(seed)).is_err() {
            panic!("seed {seed} failed");
        }
    }
}
