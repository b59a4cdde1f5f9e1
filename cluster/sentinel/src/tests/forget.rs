//! Removal of servers and Sentinels that are gone.

use super::*;

const OPTIONS: [&str; 2] = ["down-after-milliseconds m 1000", "forget-after m 60000"];

#[test]
fn a_dead_replica_is_removed_but_no_former_primary() {
    let mut world = World::with_sentinels(&OPTIONS);
    SENTINELS
        .iter()
        .for_each(|port| world.fake(*port).says_down = true);
    world.run(5000);
    world.kill(PRIMARY);
    world.run(5000);
    assert_eq!(world.primary(), 2);
    world.kill(3);
    world.fakes.insert(4, Fake::server(Some(2)));
    world.run(55_000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-slaves"), "3");
    world.run(10_000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-slaves"), "2");
    assert_eq!(world.field("SENTINEL REPLICAS m", "name"), "127.0.0.1:1");
    assert!(
        world
            .file
            .contains(&"former-primary m 127.0.0.1 1".to_owned())
    );
    let lines: Vec<&str> = world.file.iter().map(String::as_str).collect();
    let mut world = World::of(setup(&lines));
    world.fakes.remove(&PRIMARY);
    world.fakes.remove(&3);
    world.fake(2).follows = None;
    world.run(100_000);
    assert_eq!(world.field("SENTINEL REPLICAS m", "name"), "127.0.0.1:1");
}

#[test]
fn a_dead_replica_is_kept_until_another_one_could_take_over() {
    let mut world = World::with_sentinels(&OPTIONS);
    world.fake(2).priority = 0;
    world.kill(3);
    world.run(100_000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-slaves"), "2");
    world.fake(2).priority = 100;
    world.run(15_000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-slaves"), "1");
    world.kill(2);
    world.run(100_000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-slaves"), "1");
}

#[test]
fn a_dead_sentinel_is_removed_if_the_others_agree() {
    let mut world = World::with_sentinels(&OPTIONS);
    let extra = "7777777777777777777777777777777777777777";
    world.fakes.insert(103, Fake::sentinel());
    world.hello(103, extra, 0, PRIMARY, 0);
    world.run(2000);
    world.kill(103);
    for port in SENTINELS {
        world.fake(port).lists = vec![(ID, false), (extra, false)];
    }
    world.run(100_000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-other-sentinels"), "3");
    // Two of four are not enough.
    world.fake(101).lists = vec![(ID, false), (extra, true)];
    world.run(30_000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-other-sentinels"), "3");
    world.fake(102).lists = vec![(ID, false), (extra, true)];
    world.run(30_000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-other-sentinels"), "2");
    // While others list the removed one, no other is removed.
    world.kill(102);
    world.fake(101).lists = vec![(ID, false), (extra, true), (HIGH, true)];
    world.run(100_000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-other-sentinels"), "2");
    world.fake(101).lists = vec![(ID, false), (HIGH, true)];
    world.run(30_000);
    assert_eq!(world.field("SENTINEL MASTER m", "num-other-sentinels"), "1");
}
