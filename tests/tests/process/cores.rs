//! Cores follow the load: idle ones are parked and cost nothing, and clients notice no reassignment.

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::replicas::{assert_same, count, follow, info, until, until_linked};
use darter_tests::real::{Client, Reply, Server};
use engine::key::partition::Partitioning;

fn until_active(client: &mut Client, cores: u64) {
    until(&format!("{cores} cores are active"), || {
        count(client, "server", "darter_active_cores") == cores
    });
}

fn holder(client: &mut Client, partition: u16) -> u16 {
    let line = info(client, "cores", &format!("core{partition}"));
    line.rsplit_once("keys_held_by=")
        .and_then(|it| it.1.parse().ok())
        .expect(&line)
}

fn next_text(client: &mut Client) -> String {
    client.read().expect("the server sends").to_string()
}

#[test]
#[ignore = "starts the server"]
fn a_light_load_involves_one_of_64_cores() {
    let options = [
        "--appendonly",
        "yes",
        "--maxmemory",
        "100mb",
        "--repl-diskless-sync-delay",
        "0",
    ];
    let servers = [(); 2].map(|()| Server::with_options(64, &options));
    let [mut primary, mut replica] = servers.each_ref().map(|it| connect(it.address()));
    follow(&mut replica, servers[0].address());
    until_linked(&mut replica);
    let work_of_others = |client: &mut Client| {
        until_active(client, 1);
        ["total_core_messages", "total_core_loans"].map(|name| count(client, "stats", name))
    };
    // On a busy machine a command can seem long, and get a core of its own for a while.
    until("a round has involved no other core", || {
        let before = [&mut primary, &mut replica].map(work_of_others);
        for line in [
            "MSET a 1 b 2 c 3",
            "RENAME a d",
            "EVAL redis.call('INCR','k'..1) 0",
            "DBSIZE",
            "INFO",
            "WAIT 1 0",
        ] {
            assert!(
                !matches!(ask(&mut primary, line), Reply::Error(_)),
                "{line}"
            );
        }
        [&mut primary, &mut replica].map(work_of_others) == before
    });
}

#[test]
#[ignore = "starts the server"]
fn cores_are_parked_although_they_had_silent_subscribed_and_tracking_clients() {
    let server = Server::spread(8);
    let clients = |lines: &[&str]| {
        [(); 8].map(|()| {
            let mut client = connect(server.address());
            lines.iter().for_each(|line| _ = ask(&mut client, line));
            client
        })
    };
    let (mut silent, mut subscribers) = (
        clients(&["SELECT 3", "INCR n"]),
        clients(&["SUBSCRIBE news"]),
    );
    let mut trackers = clients(&["HELLO 3", "CLIENT TRACKING ON", "GET cached"]);
    let mut client = connect(server.address());
    until_active(&mut client, 8);
    ask(&mut client, "CONFIG SET serving-cores 0");
    until_active(&mut client, 1);
    assert_eq!(ask(&mut client, "PUBLISH news hello").number(), Some(8));
    ask(&mut client, "SET cached 1");
    for at in 0..8 {
        assert_eq!(ask(&mut silent[at], "GET n").number(), Some(8));
        assert!(next_text(&mut subscribers[at]).contains("hello"));
        assert!(next_text(&mut trackers[at]).contains("cached"));
    }
    assert!(info(&mut client, "commandstats", "cmdstat_incr").starts_with("calls=8,"));
}

#[test]
#[ignore = "starts the server"]
fn blocked_clients_watches_and_expiries_follow_their_keys() {
    let server = Server::start(8);
    let [mut client, mut mover, mut popper, mut watcher] =
        [(); 4].map(|()| connect(server.address()));
    for cores in [8, 1, 3, 8, 2] {
        mover.queue("BLMOVE a b LEFT LEFT 0").send().unwrap();
        popper.queue("BLPOP c b 0").send().unwrap();
        ask(&mut watcher, "WATCH d");
        until("both are blocked", || {
            count(&mut client, "clients", "blocked_clients") == 2
        });
        ask(&mut client, "SET e 1 PX 200");
        ask(&mut client, &format!("CONFIG SET serving-cores {cores}"));
        until("the keys have moved", || {
            (0..8).map(|it| holder(&mut client, it)).max() == Some(cores - 1)
        });
        flush(client.queue("RPUSH a job").queue("INCR d"));
        for served in [&mut mover, &mut popper] {
            assert!(flush(served)[0].to_string().contains("job"));
        }
        assert!(flush(watcher.queue("MULTI").queue("EXEC"))[1].is_null());
        until("the key has expired", || {
            ask(&mut client, "DBSIZE").number() == Some(1)
        });
    }
}

#[test]
#[ignore = "starts the server"]
fn a_partition_has_a_core_of_its_own_while_it_gets_long_commands() {
    let server = Server::start(16);
    let (mut client, partition) = (
        connect(server.address()),
        Partitioning::even(16).of_key(b"list").0,
    );
    let fill = "for at = 1, 200000 do redis.call('RPUSH', KEYS[1], at * 7919 % 200000) end";
    flush(client.queue_words(&["EVAL", fill, "1", "list"]));
    until("the list is alone on a core without clients", || {
        ask(&mut client, "SORT list LIMIT 0 1");
        let own = holder(&mut client, partition);
        (0..16).filter(|it| holder(&mut client, *it) == own).count() == 1
            && info(&mut client, "cores", &format!("core{own}")).contains("clients=0")
    });
}

#[test]
#[ignore = "starts the server"]
fn packed_commands_keep_their_order_among_others_on_a_replica_and_in_a_replay() {
    let options = [
        "--appendonly",
        "yes",
        "--enable-debug-command",
        "yes",
        "--serving-cores",
        "8",
        "--repl-diskless-sync-delay",
        "0",
    ];
    let servers = [(); 2].map(|()| Server::with_options(8, &options));
    let [mut primary, mut replica] = servers.each_ref().map(|it| connect(it.address()));
    follow(&mut replica, servers[0].address());
    until_linked(&mut replica);
    ask(&mut replica, "CLIENT PAUSE 60000 WRITE");
    for at in 0..30_000 {
        let (key, other) = (at % 31, at % 29);
        primary.queue(&match at % 1000 {
            0 => format!("SELECT {}", at % 3),
            1 => format!("RPUSH k{key} {}", "long".repeat(500)),
            2..100 if at % 2 == 0 => format!("LMOVE k{key} k{other} RIGHT RIGHT"),
            _ => format!("RPUSH k{key} {at}"),
        });
    }
    flush(&mut primary);
    ask(&mut replica, "CLIENT UNPAUSE");
    assert_eq!(ask(&mut primary, "WAIT 1 0").number(), Some(1));
    assert_same(&mut primary, &mut replica);
    let digest = ask(&mut primary, "DEBUG DIGEST");
    assert!(ask(&mut primary, "DEBUG LOADAOF").is_ok());
    assert_eq!(ask(&mut primary, "DEBUG DIGEST"), digest);
}

#[test]
#[ignore = "starts the server"]
fn a_message_follows_the_notifications_of_earlier_writes() {
    let server = Server::with_options(4, &["--notify-keyspace-events", "KA"]);
    let [mut client, mut subscriber] = [(); 2].map(|()| connect(server.address()));
    ask(&mut subscriber, "PSUBSCRIBE *");
    for line in [
        "SET first 1",
        "PUBLISH second 1",
        "MULTI",
        "SET third 1",
        "PUBLISH fourth 1",
        "EXEC",
    ] {
        client.queue(line);
    }
    flush(&mut client);
    for name in ["first", "second", "third", "fourth"] {
        assert!(next_text(&mut subscriber).contains(name), "{name}");
    }
}

#[test]
#[ignore = "starts the server"]
fn a_core_that_is_parked_with_unlinked_vectors_falls_asleep() {
    let server = Server::with_options(2, &["--save", "", "--serving-cores", "2"]);
    let mut client = connect(server.address());
    ask(
        &mut client,
        "FT.CREATE docs SCHEMA v VECTOR HNSW 6 TYPE INT8 DIM 64 DISTANCE_METRIC L2",
    );
    for number in 0..2000_u128 {
        client.queue(&format!("HSET doc:{number} v {:064}", number.pow(11)));
    }
    flush(client.queue("CONFIG SET serving-cores 1"));
    until_active(&mut client, 1);
    // A thread that spins is always running or ready to run, however busy the machine is.
    let status = format!("/proc/{}/stat", server.thread_of_core(1));
    let sleeps = || std::fs::read_to_string(&status).is_ok_and(|line| line.contains(") S "));
    until("the parked core sleeps", || (0..100).all(|_| sleeps()));
}

#[test]
#[ignore = "starts the server"]
fn few_holders_have_all_keys_and_no_clients() {
    let server = Server::with_options(8, &["--serving-cores", "8", "--holding-cores", "2"]);
    let mut clients = [(); 12].map(|()| connect(server.address()));
    for (holders, round) in [2, 4, 1].into_iter().zip(1..) {
        let first = &mut clients[0];
        ask(first, &format!("CONFIG SET holding-cores {holders}"));
        until("keys and clients are apart", || {
            (0..8).map(|partition| holder(first, partition)).max() == Some(holders - 1)
                && (0..holders)
                    .all(|core| info(first, "cores", &format!("core{core}")).contains("clients=0"))
        });
        assert_eq!(
            count(first, "server", "darter_holding_cores"),
            u64::from(holders)
        );
        assert_eq!(
            count(first, "server", "darter_serving_cores"),
            u64::from(8 - holders)
        );
        for (number, client) in clients.iter_mut().enumerate() {
            assert_eq!(
                ask(client, &format!("INCR key{number}")).number(),
                Some(round)
            );
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn an_isolated_partition_adds_one_core_to_the_fixed_holders() {
    let server = Server::with_options(8, &["--serving-cores", "5", "--holding-cores", "3"]);
    let mut client = connect(server.address());
    let fill = "for at = 1, 200000 do redis.call('RPUSH', KEYS[1], at * 7919 % 200000) end";
    flush(client.queue_words(&["EVAL", fill, "1", "list"]));
    let mut holders = 3;
    until("the list is isolated", || {
        ask(&mut client, "SORT list LIMIT 0 1");
        holders = count(&mut client, "server", "darter_holding_cores");
        holders != 3
    });
    assert_eq!(holders, 4);
}
