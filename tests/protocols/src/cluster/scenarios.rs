//! Orders of troubles that random runs find too rarely. Server `n` is a replica of server `n % primaries`.

mod names;
mod operations;
mod sources;

use cluster::bus::Kind;
use cluster::machine::{Event, FailoverMode, Order, Settings};
use cluster::nodes::NodeId;
use cluster::slots::Slot;
use engine::random::Random;

use super::copies::Link;
use super::failure::Failure;
use super::fault::Fault;
use super::server::{Copying, Role};
use super::troubles::Mix;
use super::world::World;

const TIMEOUT: i64 = 1000;
/// Each scenario runs with this number of seeds, which vary latencies and the phases of ticks.
const SEEDS: u64 = 8;

/// Steps of a scenario.
type Script = fn(&mut World) -> Result<(), Failure>;

/// Runs a script on a formed cluster, then ends all troubles. Returns the first failure of the checks, with the log.
fn first_failure(
    primaries: usize,
    replicas: usize,
    fault: Fault,
    script: Script,
) -> Option<(Failure, String)> {
    (0..SEEDS).find_map(|seed| {
        let mix = Mix::scripted(primaries, replicas, TIMEOUT);
        let mut world = World::of_mix(mix, Random::new(seed), fault, Some(Vec::new()));
        let mut run = || {
            world.form_cluster()?;
            world.run(3 * TIMEOUT)?;
            script(&mut world)?;
            world.come_to_rest()
        };
        let failure = run().err()?;
        Some((
            failure,
            format!("seed {seed}\n{}", world.into_trace().join("\n")),
        ))
    })
}

/// Runs a script that must pass the checks.
fn play(primaries: usize, replicas: usize, script: Script) {
    if let Some((failure, log)) = first_failure(primaries, replicas, Fault::None, script) {
        panic!("{log}\n{failure}");
    }
}

impl World {
    /// Lets time pass up to the first millisecond in which something is the case.
    fn run_until(&mut self, what: &str, is_so: impl Fn(&World) -> bool) -> Result<(), Failure> {
        for _ in 0..10 * TIMEOUT {
            if is_so(self) {
                return Ok(());
            }
            self.run(1)?;
        }
        Err(Failure::Panic(format!("this did not happen: {what}")))
    }

    fn is_primary(&self, server: usize) -> bool {
        self.servers[server].role == Role::Primary
    }

    /// True if a server accepts writes to the slots that server 0 had at the beginning.
    fn serves_first(&self, server: usize) -> bool {
        let first = Slot::new(0).expect("the slot exists");
        self.servers[server].serves(first, self.now, false)
    }
}

#[test]
fn a_primary_that_was_stopped_before_it_served_does_not_trust_old_messages() {
    play(3, 3, |world| {
        world.crash(0, true);
        world.start(0);
        world.run(TIMEOUT / 2)?;
        world.freeze(0, 5 * TIMEOUT);
        // The announcement arrives before the next tick of the stopped node would.
        world.order(1, Order::BumpEpoch);
        world.run_until("the replica serves", |world| world.serves_first(3))?;
        // All waiting messages are handled in one millisecond, so only the log shows what happens between them.
        world.trace = Some(Vec::new());
        world.run_until("the primary steps down", |world| !world.is_primary(0))?;
        let lines = world.trace.iter().flatten();
        let mut before = lines.take_while(|line| !line.ends_with("becomes its replica"));
        assert!(!before.any(|line| line.ends_with(" 0: Cluster state changed: ok")));
        Ok(())
    });
}

#[test]
fn no_replica_migrates_while_its_primary_is_silent() {
    play(3, 4, |world| {
        let (silent, orphan) = (world.id(0), world.id(1));
        let count_replicas = |world: &World, primary: NodeId| {
            let follows = |server: &usize| matches!(world.servers[*server].role, Role::Replica { of, .. } if of == primary);
            [3, 6].into_iter().filter(follows).count()
        };
        world.crash(4, true);
        world.run(3 * TIMEOUT)?;
        world.set_all(|settings| {
            settings.allow_replica_migration = true;
            settings.node_timeout = 30 * TIMEOUT;
        });
        world.crash(0, true);
        world.run(8 * TIMEOUT)?;
        assert_eq!(count_replicas(world, silent), 2);
        world.start(0);
        world.run_until("a replica migrates", |world| {
            count_replicas(world, orphan) == 1
        })?;
        world.set_all(|settings| settings.node_timeout = TIMEOUT);
        Ok(())
    });
}

#[test]
fn all_nodes_learn_the_offsets_of_all_replicas() -> Result<(), Failure> {
    // With a short timeout, gossip is too old to take the place of PINGs.
    const USUAL_TIMEOUT: i64 = 15_000;
    for seed in 0..SEEDS {
        let mix = Mix::scripted(3, 3, USUAL_TIMEOUT);
        let mut world = World::of_mix(mix, Random::new(seed), Fault::None, None);
        world.form_cluster()?;
        world.run(2 * USUAL_TIMEOUT)?;
        for server in 0..world.servers.len() {
            let nodes = world.overview(server).nodes;
            assert!(nodes.iter().all(|node| node.offset > 0), "seed {seed}");
        }
    }
    Ok(())
}

#[test]
fn all_nodes_learn_a_changed_address_at_once() {
    play(3, 3, |world| {
        let first = Slot::new(0).expect("the slot exists");
        let mut settings = world.servers[0].settings.clone();
        settings.tls_port = 9999;
        world.feed(0, Event::Configured(settings));
        world.run(TIMEOUT / 10)?;
        for server in &world.servers[1..] {
            let owner = server.view.owner(first).expect("the slot is served");
            assert_eq!(owner.endpoint.tls_port, 9999);
        }
        Ok(())
    });
}

#[test]
fn a_winner_and_its_predecessor_do_not_both_keep_a_majority() {
    play(5, 5, |world| {
        world.freeze(0, 3 * TIMEOUT);
        world.run_until("the replica is elected", |world| world.is_primary(5))?;
        // Each side has replicas of the primaries on the other side.
        world.split(|server| [5, 1, 2, 8, 9].contains(&server));
        world.run(15 * TIMEOUT)?;
        assert!(world.serves_first(0) && !world.serves_first(5));
        assert!(world.is_primary(6) && world.is_primary(7));
        assert!(!world.is_primary(8) && !world.is_primary(9));
        Ok(())
    });
}

#[test]
fn a_restart_does_not_end_the_probation_of_a_winner() {
    play(5, 1, |world| {
        world.freeze(0, 3 * TIMEOUT);
        world.run_until("the replica is elected", |world| world.is_primary(5))?;
        world.split(|server| [5, 1, 2].contains(&server));
        world.run_until("its claim is durable", |world| world.serves_first(5))?;
        world.crash(5, true);
        world.start(5);
        world.run(15 * TIMEOUT)?;
        assert!(world.serves_first(0) && !world.serves_first(5));
        Ok(())
    });
}

#[test]
fn a_winner_whose_claim_is_known_needs_no_more_than_a_majority() {
    play(3, 1, |world| {
        world.crash(0, true);
        world.run_until("the replica serves", |world| world.serves_first(3))?;
        world.run(100)?;
        world.crash(1, true);
        world.run(5 * TIMEOUT)?;
        assert!(world.serves_first(3));
        Ok(())
    });
}

#[test]
fn a_winner_that_crashed_before_its_claim_was_known_does_not_take_the_slots_later() {
    play(3, 1, |world| {
        world.split(|server| server == 0);
        world.run_until("the replica is elected", |world| world.is_primary(3))?;
        world.run_until("its claim is durable", |world| world.serves_first(3))?;
        world.crash(3, true);
        world.heal();
        world.run(10 * TIMEOUT)?;
        world.start(3);
        world.run(5 * TIMEOUT)?;
        assert!(world.serves_first(0) && !world.is_primary(3));
        Ok(())
    });
}

#[test]
fn a_winner_that_loses_its_file_gets_its_slots_back() {
    play(3, 6, |world| {
        world.order(3, Order::Failover(FailoverMode::Normal));
        world.run_until("the primary steps down", |world| !world.is_primary(0))?;
        world.run(100)?;
        world.damage(3);
        world.order(3, Order::BumpEpoch);
        Ok(())
    });
}

#[test]
fn a_former_primary_is_not_elected_before_it_has_caught_up() {
    play(3, 6, |world| {
        // Long enough for more writes than a replica copies in a few ticks.
        world.freeze(0, 40 * TIMEOUT);
        world.run(40 * TIMEOUT)?;
        world.run_until("the former primary copies", |world| {
            let role = world.servers[0].role;
            matches!(
                role,
                Role::Replica {
                    state: Copying::Synced { .. },
                    ..
                }
            )
        })?;
        world.run(100)?;
        world.split(|server| [3, 6].contains(&server));
        world.run(5 * TIMEOUT)
    });
}

#[test]
fn the_cores_of_a_stopped_primary_do_not_serve_before_its_bus_thread_runs() {
    let script: Script = |world| {
        world.split(|server| server == 0);
        world.freeze(0, 5 * TIMEOUT);
        world.run(6 * TIMEOUT)
    };
    play(3, 1, script);
    let found = first_failure(3, 1, Fault::LeaseIgnored, script);
    assert!(
        matches!(found, Some((Failure::ServedTwice(_), _))),
        "{found:?}"
    );
}

#[test]
fn a_restarted_voter_does_not_vote_again_in_an_epoch() {
    let script: Script = |world| {
        // Both take the same epoch, and the second asks for votes only after the restart.
        world.servers[4].disk.slowness = 3000;
        world.network.cut(3, 4);
        world.order(3, Order::Failover(FailoverMode::Force));
        world.order(4, Order::Failover(FailoverMode::Force));
        world.run_until("the first is elected", |world| world.is_primary(3))?;
        world.crash(2, true);
        world.start(2);
        world.run(4 * TIMEOUT)
    };
    play(3, 2, script);
    let found = first_failure(3, 2, Fault::VoteForgotten, script);
    assert!(
        matches!(found, Some((Failure::SecondVote(_), _))),
        "{found:?}"
    );
}

#[test]
fn a_replica_needs_votes_to_replace_its_primary() {
    let script: Script = |world| {
        world.crash(0, true);
        world.run_until("the replica serves", |world| world.serves_first(3))
    };
    play(3, 1, script);
    assert!(first_failure(3, 1, Fault::VotesLost, script).is_some());
}

#[test]
fn a_vote_is_durable_before_it_is_sent() {
    let script: Script = |world| {
        world.crash(4, true);
        world.order(3, Order::Failover(FailoverMode::Force));
        world.run_until("the first is elected", |world| world.is_primary(3))?;
        // Only the voter's file can tell the second candidate that the epoch is used.
        world.crash(2, true);
        world.split(|server| [2, 4].contains(&server));
        world.start(2);
        world.start(4);
        world.run(TIMEOUT / 2)?;
        world.order(4, Order::Failover(FailoverMode::Force));
        world.run(TIMEOUT)
    };
    play(3, 2, script);
    let found = first_failure(3, 2, Fault::SavedEarly, script);
    assert!(
        matches!(found, Some((Failure::SecondVote(_), _))),
        "{found:?}"
    );
}

#[test]
fn a_primary_that_moves_during_the_promotion_does_not_undo_it() {
    play(3, 3, |world| {
        world.order(3, Order::Failover(FailoverMode::TakeOver));
        let mut settings = world.servers[0].settings.clone();
        settings.tls_port = 9999;
        world.feed(0, Event::Configured(settings));
        world.mix.is_managed = true;
        world.run_until("the replica serves", |world| world.serves_first(3))
    });
}

#[test]
fn a_replica_is_not_elected_with_the_data_of_its_former_group() {
    let script: Script = |world| {
        // The offset of the new group falls behind that of the former one.
        world.servers[1].is_paused = true;
        world.run(5 * TIMEOUT)?;
        world.crash(4, true);
        world.order(3, Order::Replicate(world.id(1)));
        let until = world.now + 5 * TIMEOUT;
        world.servers[3].link = Link::Resting { until };
        world.run(TIMEOUT / 2)?;
        world.crash(1, true);
        world.run(4 * TIMEOUT)
    };
    play(3, 2, script);
    let found = first_failure(3, 2, Fault::DataMixedUp, script);
    assert!(
        matches!(found, Some((Failure::LostWrite(_), _))),
        "{found:?}"
    );
}

#[test]
fn a_node_whose_file_ends_after_its_own_line_learns_the_others_again() {
    play(3, 1, |world| {
        world.crash(1, true);
        let disk = &mut world.servers[1].disk;
        let own = disk.file.as_deref().and_then(|text| text.lines().next());
        (disk.file, disk.before) = (own.map(|line| format!("{line}\n")), None);
        world.start(1);
        Ok(())
    });
}

/// The other primaries send so often, as they do during a move, that the primary's regular PINGs all go to the replicas.
#[test]
fn a_primary_that_doubts_itself_keeps_asking_and_logs_why_it_is_down() {
    play(3, 2, |world| {
        for server in 0..2 {
            let mut settings = world.servers[server].settings.clone();
            settings.ping_interval = 1;
            world.feed(server, Event::Configured(settings));
        }
        for _ in 0..3 {
            world.crash(2, true);
            world.run(5 * TIMEOUT / 4)?;
            world.start(2);
            // The failure ends two node timeouts after it began, and the primary then waits for half a second.
            world.run(3 * TIMEOUT)?;
            assert!(world.servers[2].view.is_ok, "the primary is still down");
        }
        world.split(|server| server == 2);
        world.run(6 * TIMEOUT)?;
        let mut lines = world.trace.iter().flatten();
        assert!(lines.any(|line| line.contains(
            " 2: The cluster has been down for this node for 3 s: it reaches no majority"
        )));
        Ok(())
    });
}
