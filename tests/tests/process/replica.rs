//! The real binary as a replica of redis-server 7.0.15 and of itself. Digests must be equal at equal offsets after lost
//! connections, chained replication, promotion and restarts. Clients of a replica must only see prefixes of the primary's
//! writes.
//!
//! `DARTER` names the binary (default: the one beside this test), `REPLICA_KEYS` sets the number of keys per round.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use darter_tests::real::crowd::{SetOnPanic, ask, connect, flush, number};
use darter_tests::real::filling::{fill, say, settle};
use darter_tests::real::replicas::{
    assert_same, count, expires, follow, info, until, until_linked,
};
use darter_tests::real::{Client, Reply, Server};
use engine::random::Random;

const OPTIONS: &[&str] = &[
    "--enable-debug-command",
    "yes",
    "--repl-backlog-size",
    "64mb",
    "--repl-diskless-sync-delay",
    "0",
];

fn start(is_redis: bool, shards: u16) -> (Server, Client) {
    let server = match is_redis {
        true => Server::redis(OPTIONS),
        false => Server::with_options(shards, OPTIONS),
    };
    let client = connect(server.address());
    (server, client)
}

/// Creates keys of all types in several databases, some with an expiry, some in transactions.
fn create_keys(client: &mut Client, name: &str, random: &mut Random) {
    for count in 0..number("REPLICA_KEYS", 60) {
        let db = random.below(3).to_string();
        say(client, &[b"SELECT", db.as_bytes()]);
        let key = format!("{name}{count}");
        fill(client, key.as_bytes(), random);
        if random.below(4) == 0 {
            let millis = (1 + random.below(300)).to_string();
            say(client, &[b"PEXPIRE", key.as_bytes(), millis.as_bytes()]);
        }
        if random.below(8) == 0 {
            let other = format!("{name}-{count}");
            let lines = [
                "MULTI".into(),
                format!("SET {other} 1"),
                format!("RENAME {other} {key}"),
                "EXEC".into(),
            ];
            lines.iter().for_each(|line| drop(ask(client, line)));
        }
    }
}

#[test]
#[ignore = "starts processes"]
fn a_chain_of_replicas_has_the_data_of_its_primary() {
    for is_redis in [true, false] {
        let mut random = Random::new(1);
        let (head, mut at_head) = start(is_redis, 2);
        let (middle, mut at_middle) = start(false, 3);
        let (_end, mut at_end) = start(!is_redis, 2);
        create_keys(&mut at_head, "before", &mut random);
        follow(&mut at_middle, head.address());
        create_keys(&mut at_head, "follows", &mut random);
        follow(&mut at_end, middle.address());
        create_keys(&mut at_head, "chain", &mut random);
        assert_same(&mut at_head, &mut at_middle);
        assert_same(&mut at_head, &mut at_end);
        let refused = say(&mut at_middle, &[b"SET", b"a", b"1"]).to_string();
        assert!(refused.contains("READONLY"), "{refused}");
        // Lost connections continue with a partial resync.
        for round in 0..3 {
            say(&mut at_head, &[b"CLIENT", b"KILL", b"TYPE", b"replica"]);
            create_keys(&mut at_head, &format!("cut{round}"), &mut random);
        }
        assert_same(&mut at_head, &mut at_middle);
        assert_same(&mut at_head, &mut at_end);
        assert_eq!(info(&mut at_head, "stats", "sync_full"), "1");
        // A key that expires at the old primary after the promotion would be a separate write, and would require a full resync.
        until("nothing is left to expire", || !expires(&mut at_head));
        assert_same(&mut at_head, &mut at_middle);
        // The middle server is promoted. The others continue with a partial resync.
        assert!(say(&mut at_middle, &[b"REPLICAOF", b"NO", b"ONE"]).is_ok());
        create_keys(&mut at_middle, "promoted", &mut random);
        follow(&mut at_head, middle.address());
        create_keys(&mut at_middle, "turned", &mut random);
        assert_same(&mut at_middle, &mut at_head);
        assert_same(&mut at_middle, &mut at_end);
        assert_eq!(info(&mut at_middle, "stats", "sync_full"), "1");
    }
}

#[test]
#[ignore = "starts processes"]
fn clients_of_a_replica_see_prefixes() {
    for is_redis in [true, false] {
        let (primary, _) = start(is_redis, 3);
        let (replica, mut at_replica) = start(false, 4);
        follow(&mut at_replica, primary.address());
        write_and_read(&primary, &replica);
    }
}

fn write_and_read(primary: &Server, replica: &Server) {
    let end = Instant::now() + Duration::from_secs(number("REAL_SECONDS", 1));
    let (reads, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _stop = SetOnPanic(&is_over);
        scope.spawn(|| {
            let mut client = connect(primary.address());
            let mut round = 0u64;
            while Instant::now() < end {
                round += 1;
                write_round(&mut client, &round.to_string());
            }
            is_over.store(true, Ordering::Relaxed);
        });
        for _ in 0..3 {
            scope.spawn(|| {
                let mut client = connect(replica.address());
                while !is_over.load(Ordering::Relaxed) {
                    read_round(&mut client);
                    reads.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
    });
    assert!(reads.into_inner() > 10);
}

const CHAIN: [&str; 8] = ["c0", "c1", "c2", "c3", "c4", "c5", "c6", "c7"];

fn write_round(client: &mut Client, round: &str) {
    for key in CHAIN {
        ask(client, &format!("SET {key} {round}"));
    }
    let group = format!("MSET a {round} b {round} c {round} d {round}");
    for line in [
        &group, "MULTI", "INCR w", "INCR x", "INCR y", "INCR z", "EXEC",
    ] {
        ask(client, line);
    }
}

/// The keys of a chain were written in order. Reading from its end, no key may be older than the one after it.
fn read_round(client: &mut Client) {
    let mut last = 0;
    for key in CHAIN.iter().rev() {
        let round = ask(client, &format!("GET {key}")).number().unwrap_or(0);
        assert!(
            round >= last,
            "{key} is of round {round}, but a key written after it is of round {last}"
        );
        last = round;
    }
    for group in ["MGET a b c d", "MGET w x y z"] {
        let values = ask(client, group).numbers();
        assert!(
            values.windows(2).all(|pair| pair[0] == pair[1]),
            "{values:?}"
        );
    }
}

#[test]
#[ignore = "starts processes"]
fn a_forced_failover_keeps_the_last_writes() {
    let (primary, mut old) = start(false, 2);
    let (replica, mut new) = start(false, 3);
    follow(&mut new, primary.address());
    let port = replica.address().port();
    let force = format!("FAILOVER TO 127.0.0.1 {port} TIMEOUT 100 FORCE");
    // More data than fits into a socket, so that the primary still has to send some of it.
    let value = "x".repeat(10_000);
    replica.freeze();
    for number in 0..1000 {
        assert!(ask(&mut old, &format!("SET last:{number} {value}")).is_ok());
    }
    assert!(ask(&mut old, &force).is_ok());
    until("the primary hands over", || {
        info(&mut old, "replication", "master_failover_state") == "failover-in-progress"
    });
    replica.thaw();
    until_linked(&mut old);
    assert_eq!(info(&mut new, "replication", "role"), "master");
    assert_eq!(ask(&mut new, "DBSIZE").number(), Some(1000));
    assert_eq!(count(&mut new, "stats", "sync_partial_ok"), 1);
}

#[test]
#[ignore = "starts processes"]
fn a_failover_that_is_aborted_during_the_backlog_leaves_one_primary() {
    const WRITES: i64 = 40_000;
    let (primary, mut old) = start(false, 2);
    let (replica, mut new) = start(false, 2);
    follow(&mut new, primary.address());
    assert!(ask(&mut new, "CLIENT PAUSE 600000 WRITE").is_ok());
    for _ in 0..WRITES {
        // Each change of a library waits for the commands before it, so the backlog takes many ticks.
        old.queue("INCR n").queue("FUNCTION FLUSH");
    }
    settle(&mut old);
    let port = replica.address().port();
    assert!(
        ask(
            &mut old,
            &format!("FAILOVER TO 127.0.0.1 {port} TIMEOUT 1 FORCE")
        )
        .is_ok()
    );
    until("the backlog has begun to run", || {
        ask(&mut new, "GET n").number().is_some()
    });
    ask(&mut old, "FAILOVER ABORT");
    until("the old primary has hung up, or has handed over", || {
        [&mut old, &mut new]
            .map(|server| info(server, "replication", "role"))
            .contains(&"master".to_owned())
    });
    // An abort that comes with the last writes may leave two primaries, as in Redis.
    let was_in_time = ask(&mut new, "GET n").number() < Some(WRITES);
    assert!(ask(&mut new, "CLIENT UNPAUSE").is_ok());
    if was_in_time {
        assert!(ask(&mut old, "SET later 1").is_ok());
        until("the replica has the later write", || {
            ask(&mut new, "GET later").number().is_some()
        });
        assert_eq!(info(&mut new, "replication", "role"), "slave");
        assert_eq!(ask(&mut new, "GET n").number(), Some(WRITES));
    }
}

#[test]
#[ignore = "starts processes"]
fn clients_do_not_notice_a_short_load() {
    let (primary, _) = start(false, 2);
    let (replica, mut client) = start(false, 3);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = SetOnPanic(&is_over);
        let reader = scope.spawn(|| {
            let mut reader = connect(replica.address());
            while !is_over.load(Ordering::Relaxed) {
                let reply = ask(&mut reader, "GET key");
                assert!(!matches!(reply, Reply::Error(_)), "{reply}");
            }
        });
        for number in 0..30 {
            assert!(ask(&mut client, "REPLICAOF NO ONE").is_ok());
            // This write makes a full resync necessary.
            assert!(ask(&mut client, &format!("SET own {number}")).is_ok());
            follow(&mut client, primary.address());
        }
        is_over.store(true, Ordering::Relaxed);
        reader.join().expect("the replica answered every read");
    });
    assert!(count(&mut client, "stats", "total_commands_processed") > 100);
}

/// Writes for files, for replicas and for both, on keys of several shards.
const CHOOSES: &str = "redis.call('SET', 'before' .. ARGV[1], 1) \
    redis.set_repl(redis.REPL_AOF) redis.call('SET', 'file' .. ARGV[1], 1) redis.call('INCR', 'file' .. ARGV[1]) \
    if ARGV[2] then redis.set_repl(redis.REPL_REPLICA) redis.call('SET', 'replica' .. ARGV[1], 1) end \
    redis.set_repl(redis.REPL_NONE) redis.call('SET', 'nobody' .. ARGV[1], 1) \
    redis.set_repl(redis.REPL_ALL) redis.call('SET', 'after' .. ARGV[1], 1)";

/// Which keys of the script's `round` there are.
fn chosen(client: &mut Client, round: u32) -> [i64; 5] {
    let names = ["before", "file", "replica", "nobody", "after"];
    names.map(|name| {
        let exists = ask(client, &format!("EXISTS {name}{round}"));
        exists.number().expect("a number")
    })
}

#[test]
#[ignore = "starts processes"]
fn scripts_choose_who_gets_their_writes() {
    let options = [
        "--appendonly",
        "yes",
        "--appendfsync",
        "always",
        "--repl-backlog-size",
        "16kb",
        "--repl-diskless-sync-delay",
        "0",
    ];
    let mut primary = Server::with_options(3, &options);
    let mut at_primary = connect(primary.address());
    let (replica, mut at_replica) = start(false, 2);
    follow(&mut at_replica, primary.address());
    let run = |client: &mut Client, round: u32, more: &str| {
        let round = round.to_string();
        let words = ["EVAL", CHOOSES, "0", &round, more];
        let words = &words[..if more.is_empty() { 4 } else { 5 }];
        client.queue_words(words);
        let reply = flush(client).remove(0);
        assert!(reply.is_null(), "{reply}");
    };
    let until_equal = |primary: &mut Client, replica: &mut Client| {
        until("equal offsets", || {
            let offset = |client: &mut Client| info(client, "replication", "master_repl_offset");
            offset(primary) == offset(replica)
        });
    };
    run(&mut at_primary, 1, "all");
    until_equal(&mut at_primary, &mut at_replica);
    assert_eq!(chosen(&mut at_primary, 1), [1; 5]);
    assert_eq!(chosen(&mut at_replica, 1), [1, 0, 1, 0, 1]);
    // A replica that was away gets what it missed from the file, without what is for files alone. What is in no file takes a
    // snapshot, which has everything.
    for (round, more, full) in [(2, "", 1), (3, "all", 2)] {
        replica.freeze();
        say(&mut at_primary, &[b"CLIENT", b"KILL", b"TYPE", b"replica"]);
        run(&mut at_primary, round, more);
        for number in 0..4 {
            let (key, value) = (format!("long{number}"), vec![b'x'; 64 << 10]);
            say(&mut at_primary, &[b"SET", key.as_bytes(), &value]);
        }
        replica.thaw();
        until_equal(&mut at_primary, &mut at_replica);
        let found = chosen(&mut at_replica, round);
        let expected = if full == 1 { [1, 0, 0, 0, 1] } else { [1; 5] };
        assert_eq!(found, expected, "round {round}");
        assert_eq!(count(&mut at_primary, "stats", "sync_full"), full);
    }
    primary.kill();
    primary.restart();
    let mut at_primary = connect(primary.address());
    until("the file is loaded", || {
        info(&mut at_primary, "persistence", "loading") == "0"
    });
    assert_eq!(chosen(&mut at_primary, 1), [1, 1, 0, 0, 1]);
    assert_eq!(chosen(&mut at_primary, 3), [1, 1, 0, 0, 1]);
}

#[test]
#[ignore = "starts processes"]
fn clients_that_wait_see_roles_change() {
    let (primary, mut at_primary) = start(false, 2);
    let (server, mut client) = start(false, 3);
    let wait = |command: &str| {
        let mut waiter = connect(server.address());
        waiter.queue(command).send().expect("the server reads");
        waiter
    };
    let until_blocked = |client: &mut Client, most: &str| {
        until("clients wait", || {
            info(client, "clients", "blocked_clients") == most
        });
    };
    // They are sent away by a server that becomes a replica.
    let mut waiters = ["BLPOP a b 0", "XREAD BLOCK 0 STREAMS s $", "WAIT 1 0"].map(wait);
    until_blocked(&mut client, "3");
    follow(&mut client, primary.address());
    for waiter in &mut waiters {
        let told = flush(waiter).remove(0).to_string();
        assert!(told.contains("UNBLOCKED force unblock"), "{told}");
        assert!(waiter.ask("PING").is_err(), "the connection is closed");
    }
    // What the primary pushes is not for those who may not write any more. They wait on when the server may write again.
    assert!(ask(&mut client, "CONFIG SET replica-read-only no").is_ok());
    let [mut refused, mut served] = ["BLPOP a b 0", "BLPOP c d 0"].map(wait);
    until_blocked(&mut client, "2");
    assert!(ask(&mut client, "CONFIG SET replica-read-only yes").is_ok());
    assert_eq!(ask(&mut at_primary, "RPUSH b x").number(), Some(1));
    let told = flush(&mut refused).remove(0).to_string();
    assert!(told.contains("READONLY"), "{told}");
    assert_eq!(ask(&mut client, "LLEN b").number(), Some(1));
    assert!(ask(&mut client, "REPLICAOF NO ONE").is_ok());
    assert_eq!(ask(&mut client, "RPUSH d x").number(), Some(1));
    assert_eq!(flush(&mut served).remove(0).elements().len(), 2);
}

/// Accepts a replica, and announces a full resync that never comes. Returns the open connection.
fn announce_full_resync(listener: &TcpListener) -> impl Sized + use<> {
    let (replica, _) = listener.accept().expect("the replica connects");
    let mut lines = BufReader::new(replica);
    loop {
        let mut line = String::new();
        lines
            .read_line(&mut line)
            .expect("the replica sends requests");
        let answer = match line.trim_end() {
            "PING" => "+PONG\r\n".to_owned(),
            "INFO" => "-NOPERM\r\n".to_owned(),
            "REPLCONF" => "+OK\r\n".to_owned(),
            "PSYNC" => format!("+FULLRESYNC {} 100\r\n", "7".repeat(40)),
            _ => continue,
        };
        let sent = lines.get_mut().write_all(answer.as_bytes());
        sent.expect("the replica reads");
        if line.starts_with("PSYNC") {
            return lines;
        }
    }
}

/// Sentinel promotes the replica with the highest offset. It must not choose one for its offset in another history.
#[test]
#[ignore = "starts processes"]
fn the_offset_of_data_to_be_replaced_does_not_count() {
    let (primary, mut at_primary) = start(false, 2);
    let (_replica, mut at_replica) = start(false, 2);
    follow(&mut at_replica, primary.address());
    ask(&mut at_primary, &format!("SET a {}", "x".repeat(5000)));
    assert_same(&mut at_primary, &mut at_replica);
    let offset = |client: &mut Client| count(client, "replication", "slave_repl_offset");
    assert!(offset(&mut at_replica) > 5000);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
    let port = listener.local_addr().expect("it listens").port();
    let reply = ask(&mut at_replica, &format!("REPLICAOF 127.0.0.1 {port}"));
    assert!(reply.is_ok(), "{reply}");
    let connection = announce_full_resync(&listener);
    until("the full resync is announced", || {
        offset(&mut at_replica) == 1
    });
    // The new primary dies. Its replica still has only data of the other history.
    drop((connection, listener));
    until("the link is down", || {
        info(&mut at_replica, "replication", "master_sync_in_progress") == "0"
    });
    assert_eq!(offset(&mut at_replica), 1);
    // The former primary can continue that data.
    follow(&mut at_replica, primary.address());
    assert!(offset(&mut at_replica) > 5000);
    assert_eq!(info(&mut at_primary, "stats", "sync_partial_ok"), "1");
}

#[test]
#[ignore = "starts processes"]
fn a_replica_gets_no_snapshot_of_a_replaced_history() {
    let (head, mut at_head) = start(false, 2);
    let (middle, mut at_middle) = start(false, 2);
    let (_end, mut at_end) = start(false, 2);
    ask(&mut at_head, "SET kept 1");
    ask(&mut at_middle, "DEBUG POPULATE 10000");
    say(&mut at_middle, &[b"CONFIG", b"SET", b"save", b"3600 1"]);
    ask(
        &mut at_middle,
        "CONFIG SET repl-diskless-sync no rdb-key-save-delay 100000",
    );
    ask(
        &mut at_end,
        &format!("REPLICAOF 127.0.0.1 {}", middle.address().port()),
    );
    until("the snapshot runs", || {
        count(&mut at_middle, "persistence", "rdb_bgsave_in_progress") == 1
    });
    // Both histories begin at offset 0.
    follow(&mut at_middle, head.address());
    until("the replica asks again", || {
        count(&mut at_middle, "stats", "sync_full") > 1
    });
    ask(&mut at_middle, "CONFIG SET rdb-key-save-delay 0");
    until_linked(&mut at_end);
    assert_same(&mut at_head, &mut at_end);
}

#[test]
#[ignore = "starts processes"]
fn a_pause_of_writes_does_not_hold_the_connection_of_a_sentinel() {
    for command in ["FAILOVER", "SHUTDOWN", "CLIENT PAUSE 600000 WRITE"] {
        let (primary, mut at_primary) = start(false, 2);
        let (replica, mut at_replica) = start(false, 2);
        follow(&mut at_replica, primary.address());
        replica.freeze();
        ask(&mut at_primary, "SET a 1");
        let mut pauser = connect(primary.address());
        pauser.queue(command).send().expect("the command is sent");
        if command == "SHUTDOWN" {
            until("the shutdown waits for the replica", || {
                count(&mut at_primary, "server", "shutdown_in_milliseconds") > 0
            });
        } else {
            assert!(pauser.read().is_ok_and(|reply| reply.is_ok()), "{command}");
        }
        let reply = ask(&mut at_primary, "PUBLISH __sentinel__:hello text");
        assert_eq!(reply, Reply::Integer(0), "{command}");
        let is_held = at_primary.queue("SET a 2").send().is_ok()
            && at_primary.is_silent_for(Duration::from_millis(100));
        assert!(is_held, "{command}");
    }
}

#[test]
#[ignore = "starts processes"]
fn soak_a_replica_waits_for_a_save_that_outlasts_the_timeout() {
    let (primary, mut at_primary) = start(false, 1);
    let (_replica, mut at_replica) = start(false, 1);
    ask(&mut at_primary, "DEBUG POPULATE 10000");
    let slow = "CONFIG SET repl-diskless-sync no rdb-key-save-delay 100000 repl-timeout 3";
    assert!(ask(&mut at_primary, slow).is_ok());
    let port = primary.address().port();
    ask(&mut at_replica, &format!("REPLICAOF 127.0.0.1 {port}"));
    until("the save has outlasted the timeout", || {
        let seconds = info(
            &mut at_primary,
            "persistence",
            "rdb_current_bgsave_time_sec",
        );
        seconds.parse::<u64>().is_ok_and(|seconds| seconds >= 6)
    });
    ask(
        &mut at_primary,
        "CONFIG SET rdb-key-save-delay 0 repl-timeout 60",
    );
    until_linked(&mut at_replica);
    assert_eq!(count(&mut at_primary, "stats", "sync_full"), 1);
}

/// Redis before 7.0 can send a script instead of its effects.
#[test]
#[ignore = "starts processes"]
fn a_replicated_script_runs_within_its_transaction() {
    let (primary, mut at_primary) = start(false, 2);
    let (_replica, mut at_replica) = start(false, 2);
    follow(&mut at_replica, primary.address());
    ask(&mut at_primary, "CONFIG SET repl-ping-replica-period 3600");
    let script = "EVAL redis.call(ARGV[1],KEYS[1],2) 1 a APPEND";
    for line in ["MULTI", "SET a 1", script, "APPEND a 3", "EXEC"] {
        assert!(ask(&mut at_primary, &format!("DEBUG REPLICATE {line}")).is_ok());
    }
    until("all three have run", || {
        ask(&mut at_replica, "STRLEN a").number() == Some(3)
    });
    assert_eq!(ask(&mut at_replica, "GET a").number(), Some(123));
}
