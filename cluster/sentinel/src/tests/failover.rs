//! Failovers from start to end, and their abort paths.

use super::*;

const FAST: [&str; 2] = ["down-after-milliseconds m 3000", "failover-timeout m 20000"];

/// The other Sentinels agree that the primary is down.
fn agree(world: &mut World) {
    for port in SENTINELS {
        world.fake(port).says_down = true;
    }
}

#[test]
fn a_dead_primary_is_replaced() {
    let mut world = World::with_sentinels(&FAST);
    agree(&mut world);
    world.fake(3).offset = 7;
    world.run(11_000);
    world.take_events();
    world.kill(PRIMARY);
    world.run(6000);
    let expected = [
        "+sdown",
        "+odown",
        "+new-epoch",
        "+try-failover",
        "+vote-for-leader",
        "+elected-leader",
        "+failover-state-select-slave",
        "+selected-slave",
        "+failover-state-send-slaveof-noone",
        "+failover-state-wait-promotion",
        "-role-change",
        "+promoted-slave",
        "+failover-state-reconf-slaves",
        "+slave-reconf-sent",
        "+slave-reconf-inprog",
        "+slave-reconf-done",
        "+failover-end",
        "+switch-master",
        "+slave",
        "+slave",
    ];
    let events = world.events.clone();
    assert!(events.contains(&"+odown master m 127.0.0.1 1 #quorum 3/2".to_owned()));
    assert!(events.contains(&"+switch-master m 127.0.0.1 1 127.0.0.1 3".to_owned()));
    assert_eq!(
        world.take_events()[..expected.len()],
        expected,
        "{events:?}"
    );
    assert_eq!(world.primary(), 3);
    assert_eq!(world.fake(2).follows, Some(3));
    assert_eq!(world.field("SENTINEL MASTER m", "config-epoch"), "1");
    assert!(world.fake(3).got("CLIENT KILL TYPE normal"));
    assert!(world.fake(3).got("CONFIG REWRITE"));
    world.run(1000);
    for line in [
        "monitor m 127.0.0.1 3 2",
        "config-epoch m 1",
        "known-replica m 127.0.0.1 1",
    ] {
        assert!(world.file.contains(&line.to_owned()), "{line}");
    }
}

#[test]
fn an_old_primary_that_returns_becomes_a_replica() {
    let mut world = World::with_sentinels(&FAST);
    agree(&mut world);
    world.run(11_000);
    world.kill(PRIMARY);
    world.run(8000);
    assert_eq!(world.primary(), 2);
    world.fake(PRIMARY).is_running = true;
    world.run(12_000);
    assert!(world.has_event("+convert-to-slave slave 127.0.0.1:1 127.0.0.1 1 @ m 127.0.0.1 2"));
    assert_eq!(world.fake(PRIMARY).follows, Some(2));
}

#[test]
fn a_replica_of_another_server_is_repaired() {
    let mut world = World::with_sentinels(&FAST);
    world.run(2000);
    world.fake(3).follows = Some(9);
    world.run(40_000);
    assert!(world.has_event("+fix-slave-config slave 127.0.0.1:3 127.0.0.1 3 @ m 127.0.0.1 1"));
    assert_eq!(world.fake(3).follows, Some(PRIMARY));
}

#[test]
fn without_agreement_there_is_no_failover() {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    world.kill(PRIMARY);
    world.run(60_000);
    assert!(world.has_event("+sdown master m 127.0.0.1 1"));
    assert!(!world.events.iter().any(|event| event.starts_with("+odown")));
    assert_eq!(world.primary(), PRIMARY);
}

#[test]
fn without_a_majority_the_election_fails_and_is_repeated() {
    let mut world = World::with_sentinels(&FAST);
    agree(&mut world);
    for port in SENTINELS {
        world.fake(port).errors.insert("SENTINEL", "NOPERM");
    }
    world.text("SENTINEL SET m quorum 1");
    world.run(11_000);
    world.kill(PRIMARY);
    world.run(15_500);
    assert!(world.has_event("-failover-abort-not-elected master m 127.0.0.1 1"));
    assert_eq!(world.primary(), PRIMARY);
    for port in SENTINELS {
        world.fake(port).errors.clear();
    }
    world.run(12_000);
    assert_ne!(world.primary(), PRIMARY);
}

#[test]
fn a_split_vote_of_the_remaining_sentinels_is_repeated_within_a_second() {
    let mut world = World::with_sentinels(&FAST);
    agree(&mut world);
    world.fake(102).votes_for = Some(HIGH.to_owned());
    world.kill(101);
    world.run(11_000);
    world.kill(PRIMARY);
    let has_tried = (0..100).any(|_| {
        world.run(100);
        world.has_event("+try-failover master m 127.0.0.1 1")
    });
    assert!(has_tried && world.primary() == PRIMARY);
    world.fake(102).votes_for = None;
    world.run(1000);
    assert_ne!(world.primary(), PRIMARY);
}

#[test]
fn the_winner_of_an_election_is_waited_for_while_it_answers() {
    let mut world = World::with_sentinels(&FAST);
    agree(&mut world);
    for port in SENTINELS {
        world.fake(port).votes_for = Some(HIGH.to_owned());
    }
    world.run(11_000);
    world.kill(PRIMARY);
    world.run(6000);
    assert!(world.has_event("-failover-abort-not-elected master m 127.0.0.1 1"));
    let attempts = |world: &World| {
        world
            .events
            .iter()
            .filter(|one| one.starts_with("+try-failover"))
            .count()
    };
    assert_eq!(attempts(&world), 1);
    world.run(30_000);
    assert_eq!(attempts(&world), 1);
    world.run(15_000);
    assert_eq!(attempts(&world), 2);
    // A dead winner is not waited for. Without it the votes are split, and the pause doubles each time.
    world.kill(102);
    world.run(25_000);
    assert_eq!(attempts(&world), 6);
}

#[test]
fn a_failover_waits_for_a_suitable_replica() {
    let mut world = World::with_sentinels(&FAST);
    agree(&mut world);
    for port in REPLICAS {
        world.fake(port).priority = 0;
    }
    world.run(11_000);
    world.kill(PRIMARY);
    world.run(20_000);
    assert!(world.has_event("-failover-abort-no-good-slave master m 127.0.0.1 1"));
    let reason = "Not suitable: slave 127.0.0.1:2 127.0.0.1 2 @ m 127.0.0.1 1: priority 0";
    assert!(world.log.contains(&reason.to_owned()));
    world.fake(3).priority = 5;
    world.run(4000);
    assert_eq!(world.primary(), 3);
}

#[test]
fn a_planned_switch_lets_the_primary_hand_over() {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    assert_eq!(world.text("SENTINEL FAILOVER m"), "+OK");
    world.run(2000);
    assert!(
        world
            .fake(PRIMARY)
            .got("FAILOVER TO 127.0.0.1 2 TIMEOUT 10000")
    );
    assert!(!world.fake(2).got("SLAVEOF"));
    for port in [PRIMARY, 2] {
        assert!(world.fake(port).got("CONFIG REWRITE") && world.fake(port).got("CLIENT KILL"));
    }
    assert_eq!(world.primary(), 2);
    assert_eq!(world.fake(PRIMARY).follows, Some(2));
    assert_eq!(world.fake(3).follows, Some(2));
}

#[test]
fn a_coordinated_switch_needs_a_primary_that_hands_over() {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    let unknown = world.text("SENTINEL FAILOVER m quickly");
    assert_eq!(unknown, "-ERR Unknown failover option specified");
    assert_eq!(world.text("SENTINEL FAILOVER m coordinated"), "+OK");
    world.run(2000);
    assert!(world.fake(PRIMARY).got("FAILOVER TO 127.0.0.1 2"));
    assert_eq!(world.primary(), 2);

    world.kill(2);
    world.run(5000);
    let refusal = world.text("SENTINEL FAILOVER m COORDINATED");
    assert!(refusal.starts_with("-NOGOODPRIMARY"), "{refusal}");
}

#[test]
fn a_former_primary_ends_its_clients_although_the_first_request_is_lost() {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    world.fake(PRIMARY).pauses = true;
    assert_eq!(world.text("SENTINEL FAILOVER m"), "+OK");
    world.run(2000);
    assert!(world.has_event("+switch-master m 127.0.0.1 1 127.0.0.1 2"));
    assert!(!world.fake(PRIMARY).got("CLIENT KILL"));
    world.wake(PRIMARY);
    world.run(30_000);
    let commands = world.fake(PRIMARY).commands.iter();
    let kills = commands.filter(|one| *one == "CLIENT KILL TYPE normal");
    assert_eq!(kills.count(), 1);
}

#[test]
fn a_primary_without_failover_command_is_replaced_in_the_normal_way() {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    world
        .fake(PRIMARY)
        .errors
        .insert("FAILOVER", "ERR unknown command 'FAILOVER'");
    assert_eq!(world.text("SENTINEL FAILOVER m"), "+OK");
    world.run(2000);
    assert!(world.fake(2).got("SLAVEOF NO ONE"));
    assert_eq!(world.primary(), 2);
}

#[test]
fn a_planned_switch_needs_no_other_sentinel() {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    SENTINELS.iter().for_each(|port| world.kill(*port));
    assert_eq!(world.text("SENTINEL FAILOVER m"), "+OK");
    assert_eq!(
        world.text("SENTINEL FAILOVER m"),
        "-INPROG Failover already in progress"
    );
    assert_eq!(
        world.field("SENTINEL MASTER m", "failover-state"),
        "wait_start"
    );
    world.run(3000);
    assert_eq!(world.primary(), 2);
}

#[test]
fn a_planned_switch_takes_a_new_epoch_if_another_sentinel_has_this_one() {
    let mut world = World::with_sentinels(&FAST);
    for port in SENTINELS {
        world.fake(port).votes_for = Some(HIGH.to_owned());
    }
    world.run(11_000);
    world.text("SENTINEL FAILOVER m");
    world.run(900);
    assert_eq!(world.primary(), PRIMARY, "the other leader goes first");
    for port in SENTINELS {
        world.fake(port).votes_for = None;
    }
    world.run(3000);
    assert_eq!(world.primary(), 2);
    assert_eq!(world.field("SENTINEL MASTER m", "config-epoch"), "2");
}

#[test]
fn a_replica_that_does_not_change_its_role_ends_the_failover() {
    let mut world = World::with_sentinels(&FAST);
    agree(&mut world);
    world.run(11_000);
    world.kill(PRIMARY);
    for port in REPLICAS {
        world.fake(port).errors.insert("SLAVEOF", "LOADING");
    }
    world.run(15_000);
    let attempts = world
        .fake(2)
        .commands
        .iter()
        .filter(|one| one.starts_with("SLAVEOF"))
        .count();
    assert!(attempts > 5, "the command is repeated");
    let events = world
        .events
        .iter()
        .filter(|one| one.starts_with("+failover-state-wait-promotion"));
    assert_eq!(events.count(), 1);
    world.run(12_000);
    assert!(world.has_event("-failover-abort-slave-timeout master m 127.0.0.1 1"));
    assert_eq!(world.primary(), PRIMARY);
}

#[test]
fn the_new_address_is_saved_before_it_is_announced() {
    let mut world = World::with_sentinels(&[
        "down-after-milliseconds m 3000",
        "client-reconfig-script m /r",
    ]);
    agree(&mut world);
    world.run(11_000);
    world.kill(PRIMARY);
    world.stuck_line = Some("monitor m 127.0.0.1 2 2");
    while !world.fake(2).got("SLAVEOF") {
        world.run(10);
    }
    world.run(1500);
    assert_eq!(world.primary(), PRIMARY);
    assert!(world.scripts.is_empty());
    let (save, lines) = world.unsaved.pop().expect("a save is in progress");
    assert!(lines.contains(&"config-epoch m 1".to_owned()), "{lines:?}");
    world.send(Event::Saved { save });
    assert_eq!(world.primary(), 2);
    world.run(200);
    let script = [
        "/r",
        "m",
        "leader",
        "start",
        "127.0.0.1",
        "1",
        "127.0.0.1",
        "2",
    ];
    assert_eq!(world.scripts[0].1, script);
}

#[test]
fn a_new_primary_that_dies_at_once_does_not_block_the_group() {
    let mut world = World::with_sentinels(&FAST);
    agree(&mut world);
    world.run(11_000);
    world.kill(PRIMARY);
    while world.primary() == PRIMARY {
        world.run(10);
        world.fake(3).is_silent = true;
    }
    world.kill(2);
    world.run(8000);
    assert_eq!(world.field("SENTINEL MASTER m", "port"), "2");
    world.wake(3);
    world.run(20_000);
    assert_eq!(world.primary(), 3);
}

#[test]
fn a_newer_configuration_is_adopted_after_a_save() {
    let mut world = World::with_sentinels(&["client-reconfig-script m /r"]);
    world.run(1000);
    world.disk = Disk::Hangs;
    world.hello(101, LOW, 5, 3, 5);
    assert_eq!(world.primary(), PRIMARY);
    let (save, lines) = world.unsaved.pop().expect("a save is in progress");
    assert!(lines.contains(&"monitor m 127.0.0.1 3 2".to_owned()));
    assert!(lines.contains(&"known-replica m 127.0.0.1 1".to_owned()));
    world.disk = Disk::Works;
    world.send(Event::Saved { save });
    assert_eq!(world.primary(), 3);
    assert!(world.has_event(&format!(
        "+config-update-from sentinel {LOW} 127.0.0.1 101 @ m 127.0.0.1 1"
    )));
    assert!(world.has_event("+switch-master m 127.0.0.1 1 127.0.0.1 3"));
    world.run(200);
    assert_eq!(world.scripts[0].1[2], "observer");
    // An older one is ignored.
    world.hello(102, HIGH, 5, 2, 4);
    assert_eq!(world.primary(), 3);
}

#[test]
fn a_full_disk_does_not_keep_clients_at_a_lost_primary() {
    let mut world = World::with_sentinels(&[]);
    world.disk = Disk::Full;
    world.hello(101, LOW, 5, 3, 5);
    assert_eq!(world.primary(), 3);
}

#[test]
fn two_addresses_in_one_epoch_are_settled_by_an_election() {
    let mut world = World::with_sentinels(&FAST);
    world.hello(101, LOW, 5, PRIMARY, 5);
    world.run(2000);
    world.take_events();
    // The sender with the smaller id has to act itself.
    world.hello(101, LOW, 5, 2, 5);
    world.run(1000);
    assert_eq!(world.field("SENTINEL MASTER m", "config-epoch"), "5");
    world.hello(102, HIGH, 5, 2, 5);
    world.run(1000);
    assert_eq!(world.field("SENTINEL MASTER m", "config-epoch"), "6");
    assert_eq!(world.primary(), PRIMARY);
    assert!(!world.take_events().contains(&"+try-failover".to_owned()));
    let hello = format!("PUBLISH __sentinel__:hello 127.0.0.1,100,{ID},6,m,127.0.0.1,1,6");
    assert!(world.fake(102).got(&hello));
}

#[test]
fn simulated_crashes_end_the_process() {
    for (failure, has_new_primary) in [
        ("crash-after-election", false),
        ("crash-after-promotion", true),
    ] {
        let mut world = World::with_sentinels(&FAST);
        world.run(11_000);
        world.text(&format!("SENTINEL SIMULATE-FAILURE {failure}"));
        world.text("SENTINEL FAILOVER m");
        world.run(500);
        assert!(
            world.other.contains(&Action::End { status: 99 }),
            "{failure}"
        );
        assert_eq!(world.fake(2).follows.is_none(), has_new_primary);
    }
}

#[test]
fn a_refused_repair_is_repeated_after_a_pause() {
    let mut world = World::with_sentinels(&FAST);
    world.run(2000);
    world.fake(3).follows = Some(9);
    world.fake(3).errors.insert("SLAVEOF", "LOADING");
    world.run(40_000);
    let commands = world.fake(3).commands.iter();
    let attempts = commands.filter(|one| one.starts_with("SLAVEOF")).count();
    assert!((2..20).contains(&attempts), "{attempts}");
}

#[test]
fn a_planned_switch_waits_until_a_replica_is_connected() {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    for port in REPLICAS {
        world.fake(port).follows = Some(9);
    }
    assert_eq!(world.text("SENTINEL FAILOVER m"), "+OK");
    world.run(2000);
    assert_eq!(world.primary(), PRIMARY);
    for port in REPLICAS {
        world.fake(port).follows = Some(PRIMARY);
    }
    world.run(2000);
    assert!(world.fake(PRIMARY).got("FAILOVER TO 127.0.0.1 2"));
    assert_eq!(world.primary(), 2);
}

#[test]
fn a_server_that_has_taken_over_stays_the_primary() {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    world.fake(2).offset = 7;
    world.fake(3).follows = None;
    world.fake(PRIMARY).follows = Some(3);
    assert_eq!(world.text("SENTINEL FAILOVER m"), "+OK");
    world.run(250);
    assert_eq!(
        world.primary(),
        PRIMARY,
        "the other switch may still be announced"
    );
    world.run(1750);
    assert_eq!(world.primary(), 3, "it follows within two seconds");
    agree(&mut world);
    world.run(40_000);
    assert_eq!(world.primary(), 3);
    assert!(!world.fake(2).got("SLAVEOF NO ONE") && !world.fake(3).got("SLAVEOF"));
}

#[test]
fn a_refused_promotion_is_not_repeated_after_the_primary_has_returned() {
    let mut world = World::with_sentinels(&FAST);
    agree(&mut world);
    world.run(11_000);
    world.kill(PRIMARY);
    world.fake(2).errors.insert("SLAVEOF", "LOADING");
    world.run(6000);
    assert!(world.fake(2).got("SLAVEOF NO ONE"));
    world.fake(PRIMARY).is_running = true;
    world.run(3000);
    world.fake(2).errors.clear();
    world.run(3000);
    assert_eq!(world.primary(), PRIMARY);
}

/// Reply to the last command of a client, if there is one by now.
fn last_reply(world: &World) -> Option<&Value> {
    world.replies.get(&(world.clients - 1))
}

#[test]
fn a_planned_switch_waits_for_the_first_reports() {
    let mut world = World::new(&FAST);
    assert_eq!(world.ask("SENTINEL FAILOVER m"), None);
    world.run(300);
    assert_eq!(last_reply(&world), Some(&Value::status("OK")));
    world.run(3000);
    assert_eq!(world.primary(), 2);
}

#[test]
fn a_planned_switch_waits_only_briefly_for_lost_replicas() {
    let mut world = World::new(&[]);
    world.run(1000);
    REPLICAS.into_iter().for_each(|port| world.kill(port));
    assert_eq!(world.ask("SENTINEL FAILOVER m"), None);
    world.run(2700);
    let refusal = Value::error("NOGOODSLAVE No suitable replica to promote");
    assert_eq!(last_reply(&world), Some(&refusal));
}

#[test]
fn a_changed_role_is_noticed_on_the_new_connection() {
    let mut world = World::new(&[]);
    world.run(1000);
    world.kill(PRIMARY);
    *world.fake(PRIMARY) = Fake::server(Some(2));
    world.run(200);
    assert_eq!(world.field("SENTINEL MASTER m", "role-reported"), "slave");
}

#[test]
fn a_waiting_switch_is_not_added_to_that_of_another_sentinel() {
    let mut world = World::with_sentinels(&[]);
    REPLICAS.into_iter().for_each(|port| world.kill(port));
    assert_eq!(world.ask("SENTINEL FAILOVER m"), None);
    let client = world.clients - 1;
    *world.fake(2) = Fake::server(None);
    *world.fake(PRIMARY) = Fake::server(Some(2));
    world.hello(SENTINELS[0], LOW, 1, 2, 1);
    world.run(3000);
    assert_eq!(world.replies.get(&client), Some(&Value::status("OK")));
    assert_eq!(world.primary(), 2);
}

#[test]
fn a_member_that_the_primary_has_not_named_is_found_in_the_list_of_another() {
    let lines = [
        "monitor m 127.0.0.1 1 1",
        "known-replica m 127.0.0.1 2",
        FAST[0],
    ];
    let mut world = World::of(setup(&lines));
    world.fake(2).lines =
        "member_report:2 10 1 4-1 7 1 1 +1@10.0.0.1:1 +2@10.0.0.2:2 +3@127.0.0.1:3";
    world.fake(3).lines =
        "member_report:3 12 1 4-1 7 1 1 +1@10.0.0.1:1 +2@10.0.0.2:2 +3@127.0.0.1:3";
    world.kill(PRIMARY);
    world.run(8000);
    assert_eq!(world.primary(), 3);
    assert_eq!(world.field("SENTINEL MASTER m", "num-slaves"), "2");
}

#[test]
fn a_sentinel_that_knows_no_replica_leaves_the_failover_to_others() {
    let mut world = World::new(&FAST);
    world.kill(PRIMARY);
    for (port, id) in SENTINELS.into_iter().zip([LOW, HIGH]) {
        world.fakes.insert(port, Fake::sentinel());
        world.hello(port, id, 0, PRIMARY, 0);
    }
    agree(&mut world);
    world.run(30_000);
    assert_eq!(world.take_events().last().unwrap(), "+odown");
    assert_eq!(world.log.last().unwrap(), "m: no replica is known");
    let vote = world.text(&format!(
        "SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 1 {LOW}"
    ));
    assert!(vote.contains(LOW), "{vote}");
}

/// A planned switch to the replica at port 2 is under way.
fn handing_over() -> World {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    world.fake(PRIMARY).has_slow_replica = true;
    assert_eq!(world.text("SENTINEL FAILOVER m"), "+OK");
    world.run(2000);
    assert!(world.fake(PRIMARY).got("FAILOVER TO 127.0.0.1 2"));
    world
}

#[test]
fn a_planned_switch_outlasts_a_lost_connection() {
    let mut world = handing_over();
    world.fake(PRIMARY).commands.clear();
    world.kill(PRIMARY);
    world.run(200);
    world.fake(PRIMARY).is_running = true;
    world.run(7000);
    assert!(!world.fake(2).got("SLAVEOF") && !world.fake(PRIMARY).got("PUBLISH"));
    world.run(5000);
    assert_eq!(world.primary(), 2);
}

#[test]
fn the_newest_replica_takes_over_if_the_primary_dies_in_a_planned_switch() {
    let mut world = handing_over();
    agree(&mut world);
    world.fake(3).offset = 7;
    world.kill(PRIMARY);
    world.run(7000);
    assert_eq!(world.primary(), 3);
}

#[test]
fn a_primary_whose_successor_dies_keeps_its_role() {
    let mut world = handing_over();
    world.fake(PRIMARY).follows = Some(2);
    world.kill(2);
    world.run(15_000);
    assert_eq!(world.fake(PRIMARY).follows, None);
    world.fake(2).is_running = true;
    world.run(5000);
    assert_eq!(world.primary(), PRIMARY);
}

#[test]
fn a_primary_that_is_stuck_in_a_handover_follows_the_new_one() {
    let mut world = handing_over();
    world.fake(PRIMARY).follows = Some(9);
    world.run(60_000);
    assert_eq!(world.primary(), 2);
    assert_eq!(world.fake(PRIMARY).follows, Some(2));
}

#[test]
fn a_planned_switch_ends_if_its_target_dies_before_it_has_caught_up() {
    let mut world = handing_over();
    world.kill(2);
    world.fake(PRIMARY).lines = "";
    world.run(2000);
    world.fake(2).is_running = true;
    world.run(5000);
    assert!(!world.fake(2).got("SLAVEOF"));
    assert_eq!(world.primary(), PRIMARY);
}

#[test]
fn a_planned_switch_promotes_no_replica_that_awaits_its_full_copy() {
    for (synced, expected) in [(None, PRIMARY), (Some(2), 2), (Some(3), 3)] {
        let mut world = World::with_sentinels(&FAST);
        world.run(11_000);
        for port in REPLICAS {
            world.fake(port).is_syncing = true;
        }
        assert_eq!(world.text("SENTINEL FAILOVER m"), "+OK");
        world.run(7000);
        assert_eq!(world.primary(), PRIMARY);
        if let Some(port) = synced {
            world.fake(port).is_syncing = false;
        }
        world.run(7000);
        assert_eq!(world.primary(), expected);
        let has_ended = world.has_event("-failover-abort-no-good-slave master m 127.0.0.1 1");
        assert_eq!(has_ended, synced.is_none());
    }
}

#[test]
fn a_planned_switch_ends_if_the_primary_has_just_lost_the_target() {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    let error = "ERR FAILOVER target replica is not online.";
    world.fake(PRIMARY).errors.insert("FAILOVER", error);
    assert_eq!(world.text("SENTINEL FAILOVER m"), "+OK");
    world.run(2000);
    assert!(world.fake(PRIMARY).got("FAILOVER") && !world.fake(2).got("SLAVEOF"));
}

#[test]
fn a_primary_whose_successor_is_lost_gets_its_role_back_unless_a_replica_is_newer() {
    for (is_circle, offset, expected) in [(false, 7, PRIMARY), (true, 7, PRIMARY), (false, 8, 3)] {
        let mut world = World::with_sentinels(&FAST);
        world.run(11_000);
        (world.fake(PRIMARY).follows, world.fake(PRIMARY).offset) = (Some(2), 7);
        world.fake(3).offset = offset;
        if !is_circle {
            world.kill(2);
        }
        world.run(6000);
        assert_eq!(world.primary(), expected);
        assert_eq!(world.fake(expected).follows, None);
        assert_eq!(world.field("SENTINEL MASTER m", "config-epoch"), "1");
    }
}

#[test]
fn a_sentinel_that_has_stood_for_election_waits_for_no_earlier_rival() {
    let mut world = World::with_sentinels(&FAST);
    world.run(11_000);
    world.text(&format!(
        "SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 1 {LOW}"
    ));
    let error = "ERR FAILOVER already in progress.";
    world.fake(PRIMARY).errors.insert("FAILOVER", error);
    assert_eq!(world.text("SENTINEL FAILOVER m"), "+OK");
    world.run(1000);
    (world.fake(PRIMARY).follows, world.fake(2).follows) = (Some(2), None);
    world.run(3000);
    assert_eq!(world.primary(), 2);
}
