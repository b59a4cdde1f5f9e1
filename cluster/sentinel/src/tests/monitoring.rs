//! Connections, discovery and failure detection.

use super::*;

#[test]
fn a_new_connection_is_introduced() {
    let mut world = World::new(&["auth-pass m secret", "auth-user m me"]);
    world.run(200);
    let commands = &world.fake(PRIMARY).commands;
    assert_eq!(
        commands
            .iter()
            .filter(|one| *one == "AUTH me secret")
            .count(),
        2
    );
    assert!(commands.contains(&"CLIENT SETNAME sentinel-55555555-cmd".to_owned()));
    assert!(commands.contains(&"CLIENT SETNAME sentinel-55555555-pubsub".to_owned()));
    let hello = format!("PUBLISH __sentinel__:hello 127.0.0.1,100,{ID},0,m,127.0.0.1,1,0");
    assert!(commands.contains(&hello), "{commands:?}");
    assert_eq!(world.field("SENTINEL MASTER m", "flags"), "master");
}

#[test]
fn replicas_are_found_and_saved() {
    let mut world = World::new(&[]);
    world.run(1500);
    assert!(world.has_event("+slave slave 127.0.0.1:2 127.0.0.1 2 @ m 127.0.0.1 1"));
    assert_eq!(world.field("SENTINEL MASTER m", "num-slaves"), "2");
    assert_eq!(world.field("SENTINEL REPLICAS m", "flags"), "slave");
    assert_eq!(world.field("SENTINEL REPLICAS m", "master-port"), "1");
    assert!(
        world
            .file
            .contains(&"known-replica m 127.0.0.1 3".to_owned())
    );
}

#[test]
fn nothing_is_announced_before_the_id_is_saved() {
    let mut world = World::of(setup(&["monitor m 127.0.0.1 1 2"]));
    world.disk = Disk::Hangs;
    world.run(5000);
    assert!(!world.fake(PRIMARY).got("PUBLISH"));
    let (save, lines) = world.unsaved.remove(0);
    assert!(lines[0].starts_with("myid "));
    world.disk = Disk::Works;
    world.send(Event::Saved { save });
    world.run(200);
    assert!(world.fake(PRIMARY).got("PUBLISH"));
}

#[test]
fn sentinels_are_found_move_and_are_replaced() {
    let mut world = World::new(&[]);
    world.fakes.extend([
        (101, Fake::sentinel()),
        (102, Fake::sentinel()),
        (103, Fake::sentinel()),
    ]);
    world.run(1000);
    world.hello(101, HIGH, 0, PRIMARY, 0);
    assert!(world.has_event(&format!(
        "+sentinel sentinel {HIGH} 127.0.0.1 101 @ m 127.0.0.1 1"
    )));
    world.run(3000);
    assert!(world.fake(101).got("PUBLISH __sentinel__:hello"));
    world.hello(102, HIGH, 0, PRIMARY, 0);
    let moved =
        format!("+sentinel-address-switch master m 127.0.0.1 1 ip 127.0.0.1 port 102 for {HIGH}");
    assert!(world.has_event(&moved));
    assert_eq!(world.field("SENTINEL SENTINELS m", "port"), "102");
    world.hello(102, LOW, 0, PRIMARY, 0);
    assert!(world.has_event(&format!(
        "+sentinel-invalid-addr sentinel {HIGH} 127.0.0.1 102 @ m 127.0.0.1 1"
    )));
    assert_eq!(world.field("SENTINEL SENTINELS m", "name"), LOW);
    assert_eq!(world.field("SENTINEL MASTER m", "num-other-sentinels"), "1");
    world.run(1500);
    assert!(
        world
            .file
            .contains(&format!("known-sentinel m 127.0.0.1 102 {LOW}"))
    );
}

#[test]
fn groups_share_the_connection_to_a_sentinel() {
    let mut world = World::new(&["monitor n 127.0.0.1 2 1"]);
    world.fakes.insert(101, Fake::sentinel());
    world.hello(101, HIGH, 0, PRIMARY, 0);
    let message = format!("127.0.0.1,101,{HIGH},0,n,127.0.0.1,2,0");
    world.text(&format!("PUBLISH __sentinel__:hello {message}"));
    world.run(3000);
    assert_eq!(
        world.lines.values().filter(|line| line.port == 101).count(),
        1
    );
    assert_eq!(world.field("SENTINEL SENTINELS n", "link-refcount"), "2");
    world.text("SENTINEL REMOVE n");
    assert_eq!(
        world.lines.values().filter(|line| line.port == 101).count(),
        1
    );
    world.text("SENTINEL REMOVE m");
    assert_eq!(world.lines.len(), 0);
}

#[test]
fn another_sentinel_with_the_same_id_is_reported_once() {
    let mut world = World::new(&[]);
    world.run(5000);
    let has_warning = |world: &World| {
        world
            .log
            .iter()
            .filter(|line| line.contains("the id of this one"))
            .count()
    };
    assert_eq!(has_warning(&world), 0);
    world.hello(107, ID, 0, PRIMARY, 0);
    world.hello(107, ID, 0, PRIMARY, 0);
    assert_eq!(has_warning(&world), 1);
    assert_eq!(world.field("SENTINEL MASTER m", "num-other-sentinels"), "0");
}

#[test]
fn a_silent_server_is_down_until_it_answers() {
    let mut world = World::new(&["down-after-milliseconds m 3000"]);
    world.run(2000);
    world.fake(PRIMARY).is_silent = true;
    world.run(2900);
    assert!(!world.events.iter().any(|event| event.starts_with("+sdown")));
    world.run(1500);
    assert!(world.has_event("+sdown master m 127.0.0.1 1"));
    assert_eq!(world.field("SENTINEL MASTER m", "flags"), "s_down,master");
    world.wake(PRIMARY);
    world.run(4000);
    assert!(world.has_event("-sdown master m 127.0.0.1 1"));
}

#[test]
fn a_dead_server_is_down() {
    let mut world = World::new(&["down-after-milliseconds m 3000"]);
    world.run(2000);
    world.kill(2);
    world.run(4500);
    assert!(world.has_event("+sdown slave 127.0.0.1:2 127.0.0.1 2 @ m 127.0.0.1 1"));
    assert_eq!(
        world.field("SENTINEL REPLICAS m", "flags"),
        "s_down,slave,disconnected"
    );
}

#[test]
fn a_server_is_disconnected_until_it_replies_on_a_new_connection() {
    let mut world = World::new(&[]);
    world.run(2000);
    world.kill(PRIMARY);
    // The listener of a killed process may still accept connections, and those to a dead machine stay in progress.
    let primary = world.fake(PRIMARY);
    (primary.is_running, primary.is_silent) = (true, true);
    world.run(1500);
    assert_eq!(
        world.field("SENTINEL MASTER m", "flags"),
        "master,disconnected"
    );
    world.kill(PRIMARY);
    let primary = world.fake(PRIMARY);
    (primary.is_running, primary.is_silent) = (true, false);
    world.run(1500);
    assert_eq!(world.field("SENTINEL MASTER m", "flags"), "master");
}

#[test]
fn errors_count_as_no_reply_and_are_logged_once() {
    let mut world = World::new(&["down-after-milliseconds m 3000"]);
    world
        .fake(PRIMARY)
        .errors
        .insert("PING", "NOAUTH Authentication required.");
    world.run(20_000);
    assert!(world.has_event("+sdown master m 127.0.0.1 1"));
    let lines = world
        .log
        .iter()
        .filter(|line| line.contains("NOAUTH"))
        .count();
    assert_eq!(lines, 1, "{:?}", world.log);
    world
        .fake(PRIMARY)
        .errors
        .insert("PING", "LOADING Redis is loading the dataset in memory");
    world.run(2000);
    assert!(world.has_event("-sdown master m 127.0.0.1 1"));
}

#[test]
fn a_connection_without_subscription_is_replaced() {
    let mut world = World::new(&[]);
    world
        .fake(PRIMARY)
        .errors
        .insert("SUBSCRIBE", "NOAUTH Authentication required.");
    world.run(1500);
    assert_eq!(
        world.field("SENTINEL MASTER m", "flags"),
        "master,disconnected"
    );
    world.fake(PRIMARY).errors.clear();
    world.run(1500);
    assert_eq!(world.field("SENTINEL MASTER m", "flags"), "master");
}

#[test]
fn a_script_that_blocks_a_server_is_killed_once() {
    let mut world = World::new(&["down-after-milliseconds m 3000"]);
    world
        .fake(PRIMARY)
        .errors
        .insert("PING", "BUSY Redis is busy running a script.");
    world.run(20_000);
    let kills = world
        .fake(PRIMARY)
        .commands
        .iter()
        .filter(|one| *one == "SCRIPT KILL");
    assert_eq!(kills.count(), 1);
    assert_eq!(
        world.field("SENTINEL MASTER m", "flags"),
        "s_down,master,script_kill_sent"
    );
}

#[test]
fn a_primary_that_reports_another_role_is_down() {
    let mut world = World::new(&["down-after-milliseconds m 3000"]);
    world.run(2000);
    world.fake(PRIMARY).follows = Some(9);
    world.run(12_000);
    assert!(world.has_event("-role-change master m 127.0.0.1 1 new reported role is slave"));
    assert!(!world.has_event("+sdown master m 127.0.0.1 1"));
    world.run(22_000);
    assert!(world.has_event("+sdown master m 127.0.0.1 1"));
}

#[test]
fn a_restarted_primary_that_loads_for_long_is_down() {
    let mut world = World::new(&["master-reboot-down-after-period m 2000"]);
    world.run(2000);
    world.fake(PRIMARY).run = 2;
    world
        .fake(PRIMARY)
        .errors
        .insert("PING", "LOADING Redis is loading the dataset in memory");
    world.run(15_000);
    assert!(world.has_event("+reboot master m 127.0.0.1 1"));
    assert!(world.has_event("+sdown master m 127.0.0.1 1"));
    assert_eq!(
        world.field("SENTINEL MASTER m", "flags"),
        "s_down,master,master_reboot"
    );
}

#[test]
fn after_a_pause_nothing_is_decided() {
    let mut world = World::new(&["down-after-milliseconds m 3000"]);
    world.run(2000);
    world.fake(PRIMARY).is_silent = true;
    world.now += 10_000;
    world.run(29_000);
    assert!(world.has_event("+tilt #tilt mode entered"));
    assert!(!world.has_event("+sdown master m 127.0.0.1 1"));
    let reply = world.text("SENTINEL IS-MASTER-DOWN-BY-ADDR 127.0.0.1 1 0 *");
    assert_eq!(reply, "*3 :0 $1 * :0");
    world.run(2000);
    assert!(world.has_event("-tilt #tilt mode exited"));
    assert!(world.has_event("+sdown master m 127.0.0.1 1"));
}

#[test]
fn an_idle_sentinel_sends_little() {
    let mut world = World::with_sentinels(&[]);
    world.run(10_000);
    world
        .fakes
        .values_mut()
        .for_each(|fake| fake.commands.clear());
    world.run(60_000);
    for (port, fake) in &world.fakes {
        // One hello message in 2 s, rounded up to the next timer.
        assert!(
            (27..=30).contains(&fake.commands.len()),
            "{port}: {:?}",
            fake.commands
        );
    }
}

#[test]
fn a_connection_that_worked_is_replaced_at_once() {
    let mut world = World::new(&[]);
    world.run(2000);
    world.take_events();
    let count = |world: &mut World| {
        let commands = world.fake(PRIMARY).commands.iter();
        commands.filter(|one| one.starts_with("SUBSCRIBE")).count()
    };
    let before = count(&mut world);
    world.kill(PRIMARY);
    world.fake(PRIMARY).is_running = true;
    world.run(150);
    assert_eq!(count(&mut world), before + 1);
}
