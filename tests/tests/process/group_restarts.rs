//! `replicas-before-reply`: members that restart from their files, alone or all together, lose no
//! acknowledged write.
//!
//! `GROUP_RESTARTS` is the number of random restarts of a whole group, and `FUZZ_SEED` chooses them.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use darter_tests::real::crowd::{ask, connect, number};
use darter_tests::real::replicas::{count, follow, info, until, until_ok};
use darter_tests::real::watched::{DOWN_AFTER, Group, Lost, Watcher, Writer};
use darter_tests::real::{Client, Reply, Scene, Server};
use engine::random::Random;

use crate::acknowledged_writes::{MEMBER, order, say, until_counted};

const AOF: [&str; 2] = ["--appendonly", "yes"];

/// A group whose servers ask the Sentinels for their roles when they restart.
fn group(name: &str, options: &[&str]) -> Group {
    let options = [&MEMBER, options, &["--shutdown-timeout", "1"]].concat();
    let group = Group::with_options(name, &[Watcher::Darter; 3], &options);
    (0..3).for_each(|server| group.configure(server, &group.sentinels_line()));
    until_counted(&group.nodes[0].server, 2);
    // A Sentinel lists a replica while a thread still writes it to the file.
    until("the Sentinels have saved the group", || {
        (0..3).all(|index| {
            let file = fs::read_to_string(group.scene.path(&format!("sentinel{index}.conf")));
            file.is_ok_and(|text| text.matches("sentinel known-").count() == 4)
        })
    });
    group
}

fn shut_down(server: &mut Server) {
    server.terminate();
    until("the server has ended", || !server.is_alive());
}

/// Waits until a server acknowledges a write, and returns its value of `orders`.
fn orders_on_primary<'a>(servers: impl Iterator<Item = &'a Server> + Clone) -> Option<i64> {
    let mut orders = None;
    until("a server acknowledges a write", || {
        servers.clone().any(|server| {
            let reply =
                Client::connect(server.address()).and_then(|mut it| it.ask("INCRBY orders 0"));
            orders = reply.ok().and_then(|reply| reply.number());
            orders.is_some()
        })
    });
    orders
}

/// The replica that stops first has the better priority, and the Sentinels forget all reports.
#[test]
#[ignore = "starts processes"]
fn after_clean_shutdowns_two_of_three_members_go_on_with_the_newest_data() {
    for files in [AOF, ["--save", "3600 1"]] {
        let mut group = group("clean-restart", &files);
        group.configure(1, "replica-priority 1\n");
        shut_down(&mut group.nodes[1].server);
        order(&group.nodes[0].server, "SET orders 100");
        group.sentinels.iter().for_each(Server::kill);
        [2, 0]
            .into_iter()
            .for_each(|index| shut_down(&mut group.nodes[index].server));
        group.sentinels.iter_mut().for_each(Server::restart);
        group.nodes[1..]
            .iter_mut()
            .for_each(|node| node.server.restart());
        assert_eq!(
            orders_on_primary(group.nodes.iter().map(|it| &it.server)),
            Some(100)
        );
    }
}

#[test]
#[ignore = "starts processes"]
fn killed_members_wait_for_the_last_one() {
    let mut group = group("killed-restart", &AOF);
    // The replica that confirms the write does not get to note it, as if its power was cut.
    order(&group.nodes[2].server, "DEBUG AOF-FLUSH-SLEEP 60000000");
    group.nodes[1].server.kill();
    order(&group.nodes[0].server, "SET orders 100");
    group.sentinels.iter().for_each(Server::kill);
    [0, 2]
        .into_iter()
        .for_each(|index| group.nodes[index].server.kill());
    group.sentinels.iter_mut().for_each(Server::restart);
    group.nodes[1..]
        .iter_mut()
        .for_each(|node| node.server.restart());
    sleep(DOWN_AFTER * 4);
    assert_eq!(group.primary(), 0);
    group.nodes[0].server.restart();
    assert_eq!(
        orders_on_primary(group.nodes.iter().map(|it| &it.server)),
        Some(100)
    );
}

#[test]
#[ignore = "starts processes"]
fn giving_up_a_member_does_not_spread_the_data_of_an_empty_primary() {
    for turns in [[0, 1], [1, 0]] {
        let mut group = group("given-up", &AOF);
        group.nodes[2].server.kill();
        order(&group.nodes[0].server, "SET orders 100");
        let mut client = connect(group.nodes[0].server.address());
        client
            .queue("SET synced 1")
            .queue("WAITAOF 0 1 0")
            .flush()
            .unwrap();
        group.nodes[..2].iter().for_each(|node| node.server.kill());
        group.configure(0, "appendfilename empty.aof\nappenddirname empty\n");
        group.nodes[..2]
            .iter_mut()
            .for_each(|node| node.server.restart());
        // A Sentinel that has lost its file learns the replica only from this list.
        let mut client = connect(group.nodes[0].server.address());
        let port = format!("port={},", group.nodes[1].cable.address().port());
        until("the primary lists the replica with newer data", || {
            info(&mut client, "replication", "slave0").contains(&port)
        });
        client.queue("SET unconfirmed 1").send().unwrap();
        for index in turns {
            order(
                &group.nodes[index].server,
                "CONFIG SET replicas-before-reply 0",
            );
            let mut client = connect(group.nodes[0].server.address());
            until("the primary gives way", || {
                let state = client.ask("INFO replication");
                group.primary() == 1
                    || state.is_ok_and(|it| it.to_string().contains("master_outdated:1"))
            });
        }
        assert_eq!(
            orders_on_primary(group.nodes.iter().map(|it| &it.server)),
            Some(100)
        );
    }
}

#[test]
#[ignore = "starts processes"]
fn a_primary_that_dies_just_after_a_rejoin_is_replaced() {
    for files in [&[][..], &AOF] {
        let mut group = group("rejoin", files);
        order(&group.nodes[0].server, "SET orders 100");
        group.nodes[2].server.kill();
        group.nodes[2].server.restart();
        let mut rejoined = connect(group.nodes[2].server.address());
        until("the link is up", || {
            (0..1000).any(|_| info(&mut rejoined, "replication", "master_link_status") == "up")
        });
        group.nodes[0].server.kill();
        assert_eq!(
            orders_on_primary(group.nodes.iter().map(|it| &it.server)),
            Some(100)
        );
    }
}

/// A primary that has just started lists no members for a while.
#[test]
#[ignore = "starts processes"]
fn a_link_is_up_only_when_the_replica_has_its_vote() {
    let [replica, primary] = [(); 2].map(|()| Server::with_options(2, &MEMBER));
    let mut client = connect(replica.address());
    follow(&mut client, primary.address());
    let report = info(&mut client, "replication", "member_report");
    let (me, list) = report.split_once(' ').unwrap();
    assert!(list.contains(&format!("{me}@")), "{report}");
}

/// A primary with 16 shards and its files in `scene`, and its replica.
fn pair(scene: &Scene) -> (Server, Server) {
    let options = [&MEMBER[..], &AOF].concat();
    let files = ["--dir", &scene.path(""), "--logfile", &scene.path("log")];
    let primary = Server::with_options(16, &[&options[..], &files].concat());
    let replica = Server::with_options(2, &options);
    follow(&mut connect(replica.address()), primary.address());
    until_counted(&primary, 1);
    (primary, replica)
}

#[test]
#[ignore = "starts processes"]
fn a_primary_lists_a_member_of_a_later_term_under_its_address() {
    let scene = Scene::new("member-later-term");
    let (mut primary, second) = pair(&scene);
    let third = Server::with_options(2, &MEMBER);
    follow(&mut connect(third.address()), primary.address());
    until_counted(&primary, 2);
    order(&primary, "SET orders 1");
    shut_down(&mut primary);
    order(&second, "REPLICAOF NO ONE");
    follow(&mut connect(third.address()), second.address());
    assert_eq!(orders_on_primary([&second].into_iter()), Some(1));
    primary.restart();
    order(
        &third,
        &format!("REPLICAOF 127.0.0.1 {}", primary.address().port()),
    );
    let listed = format!("ip=127.0.0.1,port={},", third.address().port());
    let mut client = connect(primary.address());
    until("the primary lists the replica with newer data", || {
        info(&mut client, "replication", "slave0").starts_with(&listed)
    });
}

/// Messages are in the stream, but not in the AOF. The primary must not seem to be behind for that.
#[test]
#[ignore = "starts processes"]
fn a_killed_primary_knows_the_offset_of_the_writes_in_its_journal() {
    let scene = Scene::new("member-journal");
    let (mut primary, _replica) = pair(&scene);
    order(&primary, "CONFIG SET repl-ping-replica-period 3600");
    order(&primary, "DEBUG AOF-FLUSH-SLEEP 300000");
    say(&primary, "PUBLISH channel message");
    order(&primary, "SET orders 99");
    say(&primary, "INCR orders");
    primary.kill();
    primary.restart();
    assert_eq!(orders_on_primary([&primary].into_iter()), Some(100));
}

#[test]
#[ignore = "starts processes"]
fn a_rewritten_aof_keeps_the_history_and_suits_redis() {
    let scene = Scene::new("member-rewrite");
    let (mut primary, _replica) = pair(&scene);
    order(&primary, "SET orders 100");
    let mut client = connect(primary.address());
    ask(&mut client, "BGREWRITEAOF");
    until("the rewrite has ended", || {
        !scene
            .names("appendonlydir")
            .iter()
            .any(|it| it.contains(".1."))
    });
    shut_down(&mut primary);
    primary.restart();
    assert_eq!(orders_on_primary([&primary].into_iter()), Some(100));
    assert_eq!(
        count(&mut connect(primary.address()), "stats", "sync_full"),
        0
    );
    shut_down(&mut primary);
    let redis = Server::redis(&["--dir", &scene.path(""), "--appendonly", "yes"]);
    assert_eq!(orders_on_primary([&redis].into_iter()), Some(100));
}

/// Two servers with one vote, or one with old files, could elect a primary that lacks writes.
#[test]
#[ignore = "starts processes"]
fn a_copy_of_the_files_does_not_have_the_vote_of_their_member() {
    let scene = Scene::new("member-copy");
    let (mut primary, _replica) = pair(&scene);
    let report = |server: &Server| {
        until("the data is loaded", || {
            say(server, "DBSIZE").number().is_some()
        });
        let report = info(
            &mut connect(server.address()),
            "replication",
            "member_report",
        );
        report.split(' ').next().map(str::to_owned)
    };
    let member = report(&primary);
    shut_down(&mut primary);
    primary.restart();
    assert_eq!(report(&primary), member);
    shut_down(&mut primary);
    let (file, copy) = (scene.path("appendonly.aof.member"), scene.path("copy"));
    fs::copy(&file, &copy)
        .and_then(|_| fs::rename(&copy, &file))
        .unwrap();
    primary.restart();
    assert_ne!(report(&primary), member);
}

/// The numbers of the three machines, in random order.
fn shuffled(dice: &mut Random) -> [usize; 3] {
    let (first, step) = (dice.below(3) as usize, 1 + dice.below(2) as usize);
    [0, 1, 2].map(|turn| (first + turn * step) % 3)
}

fn pause(dice: &mut Random, most_ms: u64) {
    sleep(Duration::from_millis(dice.below(2) * dice.below(most_ms)));
}

fn restart_all_many_times(name: &str, rounds: u64) {
    let mut dice = Random::new(number("FUZZ_SEED", 1));
    let mut group = group(
        name,
        &[&AOF[..], &["--auto-aof-rewrite-min-size", "64kb"]].concat(),
    );
    let writer = Writer::without_wait(group.sentinels());
    writer.until_steady(Duration::from_millis(500));
    for round in 0..rounds {
        for index in shuffled(&mut dice) {
            // In turn none, some and all of the shutdowns are clean.
            match dice.below(2) < round % 3 {
                true => shut_down(&mut group.nodes[index].server),
                false => group.nodes[index].server.kill(),
            }
            group.sentinels[index].kill();
            pause(&mut dice, 500);
        }
        for (turn, index) in (0..).zip(shuffled(&mut dice)) {
            pause(&mut dice, 1 + 2500 * turn);
            group.sentinels[index].restart();
            group.nodes[index].server.restart();
        }
        until_ok(|| {
            let state = |server: &Server| connect(server.address()).ask("INFO replication");
            let states = group.nodes.iter().flat_map(|node| state(&node.server));
            let states: String = states.map(|reply: Reply| format!("\n{reply}")).collect();
            let is_whole = states.contains("member_replicas:2");
            is_whole
                .then_some(())
                .ok_or(format!("all are members in round {round}: {states}"))
        });
        group.until_whole();
        writer.until_steady(Duration::from_millis(500));
        let lost = writer.lost(group.nodes[group.primary()].server.address());
        assert_eq!(lost, Lost::default(), "round {round}");
    }
}

#[test]
#[ignore = "starts processes"]
fn restarts_of_all_members_lose_no_acknowledged_write() {
    restart_all_many_times("restarts", 3);
}

#[test]
#[ignore = "starts processes"]
fn soak_restarts_of_all_members_lose_no_acknowledged_write() {
    restart_all_many_times("many-restarts", number("GROUP_RESTARTS", 200));
}
