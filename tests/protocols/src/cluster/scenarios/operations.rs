//! Moves of slots, nodes that join, and failovers that meet each other.

use cluster::bus::{Body, Extensions, MessageFlags};
use cluster::machine::SlotChange;
use cluster::nodes::NodeFlags;

use super::*;

fn first() -> Slot {
    Slot::new(0).expect("the slot exists")
}

/// Crashes servers during the move of the first slot from server 0 to `target`, and finishes it with their successors.
fn move_through_crash(world: &mut World, target: usize, victims: &[usize]) -> Result<(), Failure> {
    world.run_until("the slot has keys", |world| {
        world.servers[0].data.writes_in(first()).len() > 1
    })?;
    world.begin_move(first(), 0, target)?;
    victims.iter().for_each(|it| world.crash(*it, true));
    world.run(3 * TIMEOUT)?;
    victims
        .iter()
        .try_for_each(|it| world.await_successor(*it))?;
    world.check_open_slot(first())?;
    world.recover()?;
    world.finish_move(first())
}

#[test]
fn a_move_continues_after_a_failover_of_either_end() {
    let scripts: [Script; 2] = [
        |world| move_through_crash(world, 1, &[0]),
        |world| move_through_crash(world, 1, &[1]),
    ];
    for script in scripts {
        play(3, 3, script);
        let found = first_failure(3, 3, Fault::MovesUnknown, script);
        assert!(
            matches!(found, Some((Failure::BrokenMove(_), _))),
            "{found:?}"
        );
    }
    play(5, 2, |world| move_through_crash(world, 1, &[0, 1]));
}

#[test]
fn a_move_continues_after_a_failover_of_a_redis_source() {
    play(3, 3, |world| {
        world.rewrite = Some(|sender, message| {
            if sender == 0 {
                message
                    .header
                    .message_flags
                    .remove(MessageFlags::ELECTS_AT_ONCE);
                if let Body::Ping(beat) | Body::Pong(beat) = &mut message.body {
                    beat.extensions.moves = None;
                }
            }
        });
        move_through_crash(world, 1, &[0])
    });
}

#[test]
fn a_target_without_slots_is_replaced_by_its_replica() {
    play(3, 3, |world| {
        for server in [4, 5] {
            world.order(server, Order::Reset { is_hard: false });
            world.meet(server, 0);
            world.run(TIMEOUT)?;
        }
        world.order(5, Order::Replicate(world.id(4)));
        move_through_crash(world, 4, &[4])?;
        world.run_until("the replica serves", |world| {
            world.serves_first(5) && !world.is_primary(4)
        })
    });
}

#[test]
fn a_target_keeps_its_keys_if_the_sources_replica_takes_the_slot_back() {
    play(3, 3, |world| {
        world.run_until("the slot has keys", |world| {
            !world.servers[0].data.writes_in(first()).is_empty()
        })?;
        world.begin_move(first(), 0, 1)?;
        world.crash(0, true);
        world.split(|server| server == 1);
        world.servers[1].is_paused = true;
        world.order(1, Order::SetSlot(first(), SlotChange::Node(world.id(1))));
        world.order(3, Order::BumpEpoch);
        world.order(3, Order::Failover(FailoverMode::TakeOver));
        world.run(TIMEOUT / 4)?;
        world.heal();
        world.recover()?;
        world.servers[1].is_paused = false;
        world.finish_move(first())
    });
}

#[test]
fn a_removed_node_is_known_to_all_as_soon_as_it_is_added_again() {
    play(5, 3, |world| {
        let id = world.id(7);
        (0..7).for_each(|server| _ = world.order(server, Order::Forget(id)));
        world.order(7, Order::Reset { is_hard: false });
        world.run(100)?;
        world.meet(7, 0);
        world.run_until("MEET is answered", |world| world.answers[7].is_some())?;
        assert!(world.servers[7].view.is_ok);
        for _ in 0..30 {
            world.run(100)?;
            assert!((0..8).all(|server| world.known(server) == 8));
        }
        // A later removal spreads as usual.
        world.crash(7, true);
        world.order(0, Order::Forget(id));
        world.run(2 * TIMEOUT)?;
        assert!((0..7).all(|server| world.flags(server, id).is_none()));
        world.start(7);
        world.run(100)?;
        world.meet(7, 0);
        Ok(())
    });
}

#[test]
fn replicas_of_a_primary_without_groups_are_in_one_group() {
    play(2, 4, |world| {
        // Messages and files as Redis 7.0 writes them.
        world.rewrite = Some(|sender, message| {
            if let (0, Body::Ping(beat) | Body::Pong(beat)) = (sender, &mut message.body) {
                beat.extensions = Extensions::default();
                message.header.message_flags = MessageFlags::empty();
                message.header.flags.remove(NodeFlags::READS_EXTENSIONS);
            }
        });
        for server in [2, 4] {
            world.crash(server, true);
            let file = &mut world.servers[server].disk.file;
            *file = file
                .as_ref()
                .map(|text| text.replace("shard-id", "unknown"));
            world.start(server);
        }
        world.run(2 * TIMEOUT)?;
        let ids = [0, 2, 4].map(|server| world.id(server));
        for observer in 1..6 {
            let overview = world.overview(observer);
            let groups = ids.map(|id| overview.node(&id).and_then(|node| node.group));
            assert_eq!(groups, [Some(ids[0]); 3], "at {observer}");
        }
        Ok(())
    });
}

#[test]
fn candidates_that_ask_for_the_same_epoch_are_all_elected_soon() {
    play(7, 3, |world| {
        (0..3).for_each(|server| world.freeze(server, 10 * TIMEOUT));
        // Slow disks keep the candidates from learning each other's epochs.
        (7..10).for_each(|server| world.servers[server].disk.slowness = 300);
        let frozen = world.now;
        world.run_until("all are elected", |world| {
            (7..10).all(|it| world.is_primary(it))
        })?;
        assert!(
            world.now - frozen < 4 * TIMEOUT,
            "{} ms",
            world.now - frozen
        );
        Ok(())
    });
    play(7, 3, |world| {
        (0..3).for_each(|server| world.freeze(server, 10 * TIMEOUT));
        (7..10).for_each(|server| _ = world.order(server, Order::Failover(FailoverMode::Force)));
        world.run(2 * TIMEOUT)?;
        assert!((7..10).all(|server| world.is_primary(server)));
        Ok(())
    });
}

#[test]
fn hanging_primaries_are_replaced_within_the_node_timeout_and_a_second() {
    play(7, 3, |world| {
        world.set_all(|settings| settings.node_timeout = 5 * TIMEOUT);
        world.run(3 * TIMEOUT)?;
        (0..3).for_each(|server| world.freeze(server, 10 * TIMEOUT));
        world.run(5 * TIMEOUT + 1000)?;
        assert!((7..10).any(|server| world.is_primary(server)));
        // Groups that fail together stand one after the other.
        world.run(500)?;
        assert!((7..10).all(|server| world.is_primary(server)));
        Ok(())
    });
}

#[test]
fn failovers_follow_each_other_without_a_pause() {
    play(3, 6, |world| {
        world.set_all(|settings| settings.node_timeout = 15 * TIMEOUT);
        for server in [3, 0, 6, 0, 3] {
            let before = world.overview(server).current_epoch;
            world.order(server, Order::Failover(FailoverMode::Normal));
            world.run(TIMEOUT)?;
            assert!(world.serves_first(server), "{server}");
            assert!(world.overview(server).current_epoch > before + 1);
            world.await_replicas()?;
        }
        Ok(())
    });
}

#[test]
fn a_group_that_is_down_stops_the_others_only_if_full_coverage_is_required() {
    play(3, 3, |world| {
        world.crash(1, true);
        world.crash(4, true);
        world.run(3 * TIMEOUT)?;
        assert!(world.serves_first(0));
        world.set_all(|settings| settings.require_full_coverage = true);
        world.run(100)?;
        assert!(!world.serves_first(0));
        world.start(1);
        world.run_until("the cluster is ok", |world| world.serves_first(0))
    });
}
