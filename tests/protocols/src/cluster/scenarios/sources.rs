//! Servers that a replica must not copy: others at its primary's address, and a primary that has lost data.

use cluster::bus::{Body, Message, MessageFlags};
use cluster::describe::Overview;
use cluster::nodes::NodeFlags;

use super::*;
use crate::cluster::data::Data;
use crate::cluster::server::Disk;

impl World {
    /// Flags that `observer` has for the node with this id.
    pub(super) fn flags(&mut self, observer: usize, id: NodeId) -> Option<NodeFlags> {
        self.overview(observer).node(&id).map(|node| node.flags)
    }

    pub(super) fn overview(&mut self, server: usize) -> Overview {
        let now = self.time_of(server);
        let machine = self.servers[server].machine.as_mut();
        machine.expect("the server is up").overview(now)
    }

    pub(super) fn id(&self, server: usize) -> NodeId {
        self.servers[server].id().expect("the server is up")
    }

    /// Starts a new node at the address of a server.
    fn replace(&mut self, server: usize) {
        self.crash(server, true);
        self.servers[server].disk = Disk::default();
        self.servers[server].data = Data::new(99);
        self.start(server);
    }

    /// Removes the node that a server was, and makes the server a replica.
    fn adopt(&mut self, server: usize, former: NodeId, primary: usize) -> Result<(), Failure> {
        for other in 0..self.servers.len() {
            self.order(other, Order::Forget(former));
        }
        self.meet(server, primary);
        self.run(TIMEOUT)?;
        self.order(server, Order::Replicate(self.id(primary)));
        Ok(())
    }

    pub(super) fn set_all(&mut self, change: impl Fn(&mut Settings)) {
        for server in 0..self.servers.len() {
            change(&mut self.servers[server].settings);
            self.feed(
                server,
                Event::Configured(self.servers[server].settings.clone()),
            );
        }
    }
}

/// A new node gets the address of server 0.
const REPLACED: Script = |world| {
    let former = world.id(0);
    world.replace(0);
    world.run_until("the replica serves", |world| world.serves_first(3))?;
    world.adopt(0, former, 3)
};

#[test]
fn a_replica_takes_over_if_a_new_node_has_its_primarys_address() {
    play(3, 3, REPLACED);
    play(3, 3, |world| {
        world.mix.withholds_ids = true;
        REPLACED(world)
    });
    let found = first_failure(3, 3, Fault::AddressTrusted, REPLACED);
    assert!(
        matches!(found, Some((Failure::LostWrite(_), _))),
        "{found:?}"
    );
}

#[test]
fn a_displaced_primary_fails_although_redis_does_not_report_it() {
    play(3, 3, |world| {
        world.rewrite = Some(|sender, message| {
            if let (1 | 2, Body::Ping(beat) | Body::Pong(beat)) = (sender, &mut message.body) {
                beat.gossip
                    .retain(|it| !it.flags.contains(NodeFlags::NO_ADDRESS));
            }
            if let 1 | 2 = sender {
                message
                    .header
                    .message_flags
                    .remove(MessageFlags::ELECTS_AT_ONCE);
            }
        });
        REPLACED(world)
    });
}

#[test]
fn a_replica_does_not_copy_another_group_at_its_primarys_address() {
    let script: Script = |world| world.swap_addresses(1, 0);
    play(3, 3, script);
    let found = first_failure(3, 3, Fault::AddressTrusted, script);
    assert!(
        matches!(found, Some((Failure::WrongSource(_), _))),
        "{found:?}"
    );
}

#[test]
fn a_primary_fails_after_a_hard_reset() {
    play(3, 3, |world| {
        let former = world.id(0);
        // The replica does not get this deletion, so that the check of the writes applies.
        world.servers[0].data = Data::new(99);
        world.order(0, Order::Reset { is_hard: true });
        world.servers[3].link = Link::Resting { until: 0 };
        world.run_until("the replica serves", |world| world.serves_first(3))?;
        assert!(
            world
                .flags(1, former)
                .is_some_and(|it| it.contains(NodeFlags::FAILED))
        );
        world.adopt(0, former, 3)
    });
}

#[test]
fn a_replaced_replica_fails() {
    play(3, 3, |world| {
        let former = world.id(3);
        world.replace(3);
        world.run(2 * TIMEOUT)?;
        assert!(
            world
                .flags(1, former)
                .is_some_and(|it| it.contains(NodeFlags::FAILED))
        );
        world.adopt(3, former, 0)
    });
}

#[test]
fn a_replica_takes_over_from_a_primary_that_has_lost_data() {
    let scripts: [Script; 2] = [
        |world| {
            world.await_replicas()?;
            world.return_with(0, 0);
            world.run(6 * TIMEOUT)
        },
        |world| {
            world.await_replicas()?;
            world.return_with(0, 50);
            world.run(6 * TIMEOUT)
        },
    ];
    for script in scripts {
        // Either side alone is enough, so the other may be Redis.
        for fault in [Fault::PrimaryUnaware, Fault::ReplicasUnaware] {
            let found = first_failure(3, 4, fault, script);
            assert!(found.is_none(), "{fault:?}: {found:?}");
        }
        let found = first_failure(3, 4, Fault::RestartTrusted, script);
        assert!(
            matches!(found, Some((Failure::LostWrite(_), _))),
            "{found:?}"
        );
    }
}

#[test]
fn the_replica_with_most_data_replaces_an_empty_primary() {
    play(1, 2, |world| {
        world.network.cut(0, 1);
        world.run(TIMEOUT)?;
        world.run_until("the replicas differ", |world| {
            world.servers[2].data.offset() > world.servers[1].data.offset()
        })?;
        world.return_with(0, 0);
        world.heal();
        world.run_until("the better replica serves", |world| world.serves_first(2))
    });
}

#[test]
fn a_restarted_replica_replaces_an_empty_primary() {
    play(3, 3, |world| {
        (0..6).for_each(|server| world.crash(server, true));
        (1..6).for_each(|server| world.start(server));
        world.return_with(0, 0);
        world.run_until("the replica serves", |world| world.serves_first(3))
    });
}

#[test]
fn an_empty_primary_comes_up_without_replicas_and_yields_to_a_late_one_only_before_a_write() {
    play(3, 3, |world| {
        world.crash(3, true);
        world.servers[3].disk.has_failed = true;
        world.return_with(0, 0);
        world.run_until("the primary serves", |world| world.serves_first(0))?;
        world.run_until("it is written", |world| world.servers[0].is_written)?;
        world.start(3);
        world.run(4 * TIMEOUT)?;
        assert!(world.serves_first(0));
        Ok(())
    });
    play(3, 3, |world| {
        world.crash(3, true);
        world.return_with(0, 0);
        world.servers[0].is_paused = true;
        world.run_until("the primary serves", |world| world.serves_first(0))?;
        world.start(3);
        world.run_until("the replica serves", |world| world.serves_first(3))?;
        world.servers[0].is_paused = false;
        Ok(())
    });
}

#[test]
fn the_failure_of_a_late_replica_ends_with_its_election() {
    play(3, 3, |world| {
        let late = world.id(3);
        world.crash(3, true);
        world.run(3 * TIMEOUT)?;
        world.return_with(0, 0);
        world.servers[0].is_paused = true;
        world.run_until("the primary serves", |world| world.serves_first(0))?;
        // Its election may be over before the others have connected to it again, and so before it has answered a PING.
        world.rewrite = Some(|sender, message| {
            if let (3, Body::Pong(gossip)) = (sender, &message.body) {
                message.body = Body::Ping(gossip.clone());
            }
        });
        world.start(3);
        world.run_until("the replica is elected", |world| world.is_primary(3))?;
        for _ in 0..TIMEOUT {
            world.run(1)?;
            for observer in 0..6 {
                let flags = world.flags(observer, late).expect("all know it");
                let is_failed = flags.contains(NodeFlags::PRIMARY | NodeFlags::FAILED);
                assert!(!is_failed, "{observer} takes the winner for failed");
            }
        }
        (world.rewrite, world.servers[0].is_paused) = (None, false);
        Ok(())
    });
}

#[test]
fn a_primary_fetches_the_data_of_a_replica_that_never_stands() {
    let scripts: [Script; 2] = [
        |world| fetch_after_return_with(world, 0),
        |world| fetch_after_return_with(world, 50),
    ];
    for script in scripts {
        play(3, 3, script);
    }
}

fn fetch_after_return_with(world: &mut World, percent: usize) -> Result<(), Failure> {
    world.set_all(|settings| settings.replica_no_failover = true);
    world.run(3 * TIMEOUT)?;
    let newest = world.servers[3].data.version();
    world.return_with(0, percent);
    assert!(newest.is_newer_than(&world.servers[0].data.version()));
    world.run(10_000)?;
    assert!(!world.serves_first(0));
    world.run_until("the primary serves", |world| world.serves_first(0))?;
    assert!(!newest.is_newer_than(&world.servers[0].data.version()) && !world.is_primary(3));
    Ok(())
}

#[test]
fn a_primary_with_all_its_data_serves_two_seconds_after_its_start() {
    play(3, 3, |world| {
        world.set_all(|settings| settings.node_timeout = 15 * TIMEOUT);
        world.crash(0, true);
        world.start(0);
        world.run(1900)?;
        assert!(!world.serves_first(0));
        world.run(300)?;
        assert!(world.serves_first(0));
        Ok(())
    });
}

#[test]
fn only_darters_are_reminded_of_their_own_claim() {
    fn forget_epoch(sender: usize, message: &mut Message) {
        if sender == 2 {
            message.header.config_epoch = 0;
        }
    }
    play(3, 0, |world| {
        // Headers with the epoch 0 would count as claims of their own.
        world.mix.is_managed = true;
        let updates = |world: &mut World| world.overview(2).received.of(Kind::Update);
        world.rewrite = Some(|sender, message| {
            forget_epoch(sender, message);
            message
                .header
                .message_flags
                .remove(MessageFlags::ELECTS_AT_ONCE);
        });
        world.run(2 * TIMEOUT)?;
        assert_eq!(updates(world), 0);
        world.rewrite = Some(forget_epoch);
        world.run(2 * TIMEOUT)?;
        assert!(updates(world) > 0);
        world.rewrite = None;
        Ok(())
    });
}
