use super::*;

/// A server whose cores do as much of an offered demand as they can.
struct Model {
    policy: Policy,
    limits: Limits,
    roles: Roles,
    now: SteadyMillis,
    clients: u16,
    /// Share of the holders' work that is in scripts with all locks.
    serial_share: f64,
    /// Factor by which commands cost more on several cores.
    spread_cost: f64,
    /// Work of core 0 for the log, as a multiple of that of all commands.
    log_cost: f64,
}

impl Model {
    fn new(processors: u16) -> Self {
        Model {
            policy: Policy::default(),
            limits: Limits {
                partitions: processors,
                processors,
                holders: None,
            },
            roles: Roles {
                holders: 1,
                serving: 0..1,
            },
            now: SteadyMillis(1_000_000),
            serial_share: 0.0,
            spread_cost: 1.0,
            log_cost: 0.0,
            clients: 1000,
        }
    }

    /// Offers a demand for some milliseconds, and returns the number of changes.
    fn offer(&mut self, serving: f64, holding: f64, millis: i64) -> usize {
        let offered = Demand { serving, holding };
        let mut changes = 0;
        for _ in 0..millis / 20 {
            self.now.0 += 20;
            let offered = offered.times(if self.roles.cores() > 1 {
                self.spread_cost
            } else {
                1.0
            });
            let peak = self.limits.peak(&self.roles, offered);
            let (log, holders) = (
                self.log_cost * offered.holding,
                f64::from(self.roles.holders),
            );
            let (first, mean) = (
                offered.holding / holders + log,
                (offered.holding + log) / holders,
            );
            let weight = weight_of_holders(first, mean);
            let (busy, peak) = (peak.max(weight * mean), peak.max(first));
            let weighted = Demand {
                holding: weight * (offered.holding + log),
                ..offered
            };
            let demand = weighted.times(1.0 / peak.max(1.0));
            let load = Measurement {
                demand,
                work: demand.serving + demand.holding / weight,
                busy: busy / peak.max(1.0),
                clients: self.clients,
                rate: 1e6 * (serving + holding) / peak.max(1.0),
                commands: demand.holding,
                serial: self.serial_share * demand.holding,
            };
            let roles = self.policy.decide(self.now, &self.roles, load, self.limits);
            let roles = roles.unwrap_or_else(|| self.roles.clone());
            if roles != self.roles {
                changes += 1;
            }
            self.roles = roles;
        }
        changes
    }
}

#[test]
fn a_load_that_one_core_can_take_stays_there() {
    assert_eq!(Model::new(64).offer(0.6, 0.2, 60_000), 0);
}

#[test]
fn any_steady_load_comes_to_rest() {
    for processors in [2, 3, 8, 24, 64] {
        for step in 0..24 {
            for share in [0.05, 0.3, 0.6, 0.95] {
                let total = 0.5 * 1.25_f64.powi(step);
                let mut server = Model::new(processors);
                server.offer(total * (1.0 - share), total * share, 6000);
                let changes = server.offer(total * (1.0 - share), total * share, 4200);
                assert_eq!(
                    changes, 0,
                    "{total} on {processors} processors, {share} in commands"
                );
            }
        }
    }
}

#[test]
fn further_holders_relieve_the_core_that_merges_the_log() {
    let mut server = Model {
        log_cost: 0.4,
        ..Model::new(64)
    };
    server.offer(10.0, 10.0, 10_000);
    assert!(
        (8..=22).contains(&server.roles.holders),
        "{:?}",
        server.roles
    );
    assert_eq!(server.offer(10.0, 10.0, 10_000), 0);
}

#[test]
fn cores_are_added_at_once_and_parked_slowly() {
    let mut server = Model::new(64);
    server.offer(24.0, 6.0, 60);
    assert!(server.roles.serving.len() > 24 && server.roles.holders > 6);
    assert_eq!(server.offer(0.3, 0.1, 1900), 0);
    assert!(server.offer(0.3, 0.1, 2200) <= 2);
    assert_eq!(server.roles.cores(), 1);
}

#[test]
fn the_share_of_commands_decides_the_number_of_holders() {
    let roles = |serving, holding| {
        let mut server = Model::new(64);
        server.offer(serving, holding, 1000);
        server.roles
    };
    assert_eq!(
        roles(300.0, 100.0),
        Roles {
            holders: 16,
            serving: 16..64
        }
    );
    assert_eq!(
        roles(10.0, 400.0),
        Roles {
            holders: 64,
            serving: 0..64
        }
    );
}

#[test]
fn a_changed_number_of_processors_is_followed() {
    let mut server = Model::new(64);
    for processors in [8, 32, 4, 1] {
        server.limits.processors = processors;
        server.offer(80.0, 20.0, 100);
        assert_eq!(server.roles.cores(), processors);
    }
}

#[test]
fn scripts_with_all_locks_keep_the_keys_on_one_core_while_they_last() {
    let mut server = Model::new(64);
    server.serial_share = 0.8;
    server.offer(4.0, 4.0, 6000);
    assert_eq!(server.offer(4.0, 4.0, 20_000), 0);
    assert_eq!(server.roles.holders, 1);
    server.serial_share = 0.1;
    server.offer(4.0, 4.0, 1000);
    assert!(server.roles.holders > 4);
}

#[test]
fn fixed_numbers_give_even_shares_and_spare_few_holders() {
    let roles = |serving, holders| {
        Limits {
            partitions: 64,
            processors: 2,
            holders,
        }
        .fixed_roles(serving)
    };
    assert_eq!(
        roles(63, None),
        Roles {
            holders: 32,
            serving: 0..63
        }
    );
    assert_eq!(
        roles(64, Some(16)),
        Roles {
            holders: 16,
            serving: 16..64
        }
    );
    assert_eq!(
        roles(8, Some(4)),
        Roles {
            holders: 4,
            serving: 4..12
        }
    );
    assert_eq!(
        roles(1, Some(64)),
        Roles {
            holders: 64,
            serving: 0..1
        }
    );
}

#[test]
fn one_busy_connection_neither_gets_more_cores_nor_bars_them() {
    let mut server = Model {
        clients: 1,
        ..Model::new(64)
    };
    assert_eq!(server.offer(1.0, 1.0, 30_000), 0);
    server.clients = 32;
    assert_eq!(server.offer(1.0, 1.0, 20), 1);
}

#[test]
fn cores_stay_only_if_they_raise_the_rate() {
    for (processors, spread_cost, cores) in [(2, 1.3, 2), (2, 2.5, 1), (16, 2.5, 16), (16, 30.0, 1)]
    {
        let mut server = Model {
            spread_cost,
            ..Model::new(processors)
        };
        server.offer(20.0, 20.0, 1000);
        assert_eq!(server.offer(20.0, 20.0, 15_000), 0);
        assert_eq!(server.roles.cores(), cores, "{spread_cost} on {processors}");
        server.spread_cost = 1.0;
        server.offer(20.0, 20.0, 6000);
        assert_eq!(server.roles.cores(), processors, "a failure is forgotten");
    }
}
