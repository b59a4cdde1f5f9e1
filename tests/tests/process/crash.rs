//! Kills the real binary while clients write, restarts it on the same append-only folder, and checks the data.
//!
//! The data must be a prefix of all writes: for each client all writes up to one, and none after it, also within a pipeline.
//! MSET, MULTI and scripts are stored completely or not at all, also across shards, and for scripts with undeclared keys. With
//! any `appendfsync`, no write may be missing that was acknowledged, or that another client has read. Base files are written at
//! random times meanwhile.
//!
//! `CRASH_ROUNDS` sets the number of kills for each policy, and `FUZZ_SEED` their times.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use darter_tests::real::crowd::{SetOnPanic, connect, number};
use darter_tests::real::replicas::{assert_same, count, follow, until, until_linked};
use darter_tests::real::{Client, Reply, Scene, Server, run_to_end, tool};
use engine::random::Random;

const WRITERS: usize = 6;
/// Number of keys per client. Its write number `n` goes to key `n % CELLS`, on any shard.
const CELLS: i64 = 40;
/// Number of writes in a pipeline.
const WINDOW: i64 = 12;
const ROUNDS: u64 = 4;
/// Number of kinds of writes, which alternate. It is coprime to `WINDOW`, so that each kind is sometimes the last one in a
/// pipeline.
const KINDS: i64 = 7;
/// Number of the kind that is a transaction.
const TRANSACTION: i64 = 3;
/// Number of the kind that is a script.
const SCRIPT: i64 = 4;
/// Number of the kind that renames another key, usually from another shard.
const RENAMED: i64 = 5;
/// The script declares two of its three keys.
const LUA: &str =
    "for _, key in ipairs({KEYS[1], KEYS[2], ARGV[2]}) do redis.call('SET', key, ARGV[1]) end";

/// Progress of a client.
#[derive(Clone, Default)]
struct Written {
    /// Number of the last write that the server had when it started.
    known: i64,
    /// Number of the last acknowledged write.
    acknowledged: i64,
}

fn rounds() -> u64 {
    let rounds = std::env::var("CRASH_ROUNDS").ok();
    rounds.map_or(ROUNDS, |rounds| {
        rounds.parse().expect("the number of rounds is a number")
    })
}

/// Circumstances of a series of kills.
#[derive(Clone, Copy, Debug)]
enum Setup {
    /// This value of `appendfsync`.
    Sync(&'static str),
    /// `everysec`, with timestamps in the file.
    Timestamps,
    /// `everysec`, with a limit of the file size that leaves no room for the journal.
    NoJournal,
}

fn start(shards: u16, setup: Setup, folder: &std::path::Path) -> Server {
    let folder = folder.to_str().expect("the path is UTF-8");
    let options =
        |more: [&'static str; 2]| [&["--dir", folder, "--appendonly", "yes"][..], &more].concat();
    let server = match setup {
        Setup::Sync(policy) => Server::with_options(shards, &options(["--appendfsync", policy])),
        Setup::Timestamps => {
            Server::with_options(shards, &options(["--aof-timestamp-enabled", "yes"]))
        }
        Setup::NoJournal => {
            let options = options(["--auto-aof-rewrite-min-size", "4mb"]);
            Server::with_file_limit(60 << 20, shards, &options)
        }
    };
    wait_until_loaded(&server);
    server
}

/// The server accepts connections before its data is loaded.
fn wait_until_loaded(server: &Server) {
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    let end = Instant::now() + Duration::from_secs(60);
    while client
        .ask("GET x")
        .expect("the server answers")
        .to_string()
        .contains("LOADING")
    {
        assert!(Instant::now() < end, "loading takes too long");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Queues the commands for one write: a plain SET, or one with keys shared by all clients, in a transaction, in a script, or
/// with a temporary name. Returns the number of commands.
fn queue(client: &mut Client, writer: usize, number: i64) -> usize {
    let cell = format!("c{writer}:{}", number % CELLS);
    let tag = writer as i64 * 1_000_000_000 + number;
    let lines = match number % KINDS {
        TRANSACTION => vec![
            "MULTI".to_owned(),
            format!("SET {cell} {number}"),
            format!("SET pair{writer}:1 {number}"),
            format!("SET pair{writer}:2 {number}"),
            "EXEC".to_owned(),
        ],
        SCRIPT => {
            let (said, unsaid) = (format!("script{writer}:1"), format!("script{writer}:2"));
            let number = number.to_string();
            client.queue_words(&["EVAL", LUA, "2", &cell, &said, &number, &unsaid]);
            return 1;
        }
        RENAMED => vec![
            format!("SET new{writer} {number}"),
            format!("RENAME new{writer} {cell}"),
        ],
        2 => vec![format!(
            "MSET {cell} {number} all:1 {tag} all:2 {tag} all:3 {tag}"
        )],
        _ => vec![format!("SET {cell} {number}")],
    };
    for line in &lines {
        client.queue(line);
    }
    lines.len()
}

/// Writes until the server has ended.
fn write(server: &Server, writer: usize, written: &mut Written, stop: &AtomicBool) {
    let Ok(mut client) = Client::connect(server.address()) else {
        return;
    };
    let mut number = written.known;
    while !stop.load(Ordering::Relaxed) {
        let sent: usize = (1..=WINDOW)
            .map(|next| queue(&mut client, writer, number + next))
            .sum();
        match client.flush() {
            Ok(replies) if replies.len() == sent => {
                let refused = replies
                    .iter()
                    .find(|reply| matches!(reply, Reply::Error(_)));
                assert!(refused.is_none(), "{refused:?}");
                number += WINDOW;
                written.acknowledged = number;
            }
            _ => return,
        }
        // One client asks which writes are durable.
        if writer == 0 {
            match client.ask("WAITAOF 1 0 0") {
                Ok(reply) => assert_eq!(reply.numbers(), [Some(1), Some(0)]),
                Err(_) => return,
            }
        }
    }
}

/// Reads cells until the server has ended. Returns the number of the last write that it has seen of each client.
fn read(server: &Server) -> [i64; WRITERS] {
    let mut seen = [0; WRITERS];
    let Ok(mut client) = Client::connect(server.address()) else {
        return seen;
    };
    for writer in (0..WRITERS).cycle() {
        let cell = (seen[writer] + WINDOW) % CELLS;
        match client.ask(&format!("GET c{writer}:{cell}")) {
            Ok(reply) => seen[writer] = seen[writer].max(reply.number().unwrap_or(0)),
            Err(_) => break,
        }
    }
    seen
}

/// Triggers rewrites at random times until `end`.
fn rewrite_until(server: &Server, end: Instant, dice: &mut Random) {
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    loop {
        let left = end.saturating_duration_since(Instant::now());
        let pause = Duration::from_millis(20 + dice.below(300));
        std::thread::sleep(pause.min(left));
        if pause >= left {
            return;
        }
        client.ask("BGREWRITEAOF").expect("the server answers");
    }
}

/// Checks the server's data. Returns the number of the last stored write of each client.
fn check(server: &Server) -> Vec<i64> {
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    let mut ask = |line: &str| client.ask(line).expect("the server answers").numbers();
    let all = ask("MGET all:1 all:2 all:3");
    assert!(
        all.iter().all(|value| *value == all[0]),
        "only a part of an MSET is there: {all:?}"
    );
    let last_of = |writer: usize| {
        let cells: Vec<String> = (0..CELLS).map(|cell| format!("c{writer}:{cell}")).collect();
        let cells = ask(&format!("MGET {}", cells.join(" ")));
        let last = cells.iter().flatten().copied().max().unwrap_or(0);
        // The last number up to `last` with this remainder.
        let newest = |rest: i64, period: i64| {
            let newest = last - (last - rest).rem_euclid(period);
            (newest > 0).then_some(newest)
        };
        for (cell, value) in (0..).zip(cells) {
            let expected = newest(cell, CELLS);
            assert_eq!(
                value, expected,
                "cell {cell} of client {writer}, whose last write is {last}"
            );
        }
        for (name, kind) in [("pair", TRANSACTION), ("script", SCRIPT)] {
            let found = ask(&format!("MGET {name}{writer}:1 {name}{writer}:2"));
            let expected = newest(kind, KINDS);
            assert_eq!(
                found, [expected; 2],
                "{name} of client {writer}, whose last write is {last}"
            );
        }
        last
    };
    (0..WRITERS).map(last_of).collect()
}

/// Kills a server this many times.
fn kill_many_times(setup: Setup, rounds: u64) {
    let scene = Scene::new(&format!("crash-{rounds}-{setup:?}").replace(['(', '"', ')'], ""));
    let mut dice = Random::new(number("FUZZ_SEED", 1));
    let mut written = vec![Written::default(); WRITERS];
    for round in 0..rounds {
        let server = start([2, 4][round as usize % 2], setup, scene.folder());
        let stop = AtomicBool::new(false);
        let live = Duration::from_millis(50 + dice.below(500));
        let seen = std::thread::scope(|scope| {
            let _stop = SetOnPanic(&stop);
            for (writer, written) in written.iter_mut().enumerate() {
                let (server, stop) = (&server, &stop);
                scope.spawn(move || write(server, writer, written, stop));
            }
            let reader = scope.spawn(|| read(&server));
            let end = Instant::now() + live;
            match dice.below(2) {
                0 => std::thread::sleep(live),
                _ => rewrite_until(&server, end, &mut dice),
            }
            server.kill();
            stop.store(true, Ordering::Relaxed);
            reader.join().expect("the reader ends")
        });
        drop(server);
        let server = start([4, 2, 3][round as usize % 3], setup, scene.folder());
        for (writer, last) in check(&server).into_iter().enumerate() {
            let safe = written[writer].acknowledged.max(seen[writer]);
            assert!(
                last >= safe,
                "round {round}: client {writer} lost writes {last} to {safe}"
            );
            written[writer] = Written {
                known: last,
                acknowledged: last,
            };
        }
    }
    let writes: i64 = written.iter().map(|written| written.known).sum();
    assert!(writes > 0);
    println!("{setup:?}: {rounds} kills, {writes} writes, none lost");
}

#[test]
#[ignore = "starts the server"]
fn nothing_acknowledged_is_lost_with_always() {
    kill_many_times(Setup::Sync("always"), rounds());
}

#[test]
#[ignore = "starts the server"]
fn nothing_acknowledged_is_lost_without_waiting_for_syncs() {
    for setup in [
        Setup::Sync("everysec"),
        Setup::Sync("no"),
        Setup::Timestamps,
    ] {
        kill_many_times(setup, rounds());
    }
}

#[test]
#[ignore = "starts the server"]
fn nothing_acknowledged_is_lost_without_a_journal() {
    kill_many_times(Setup::NoJournal, rounds());
}

#[test]
#[ignore = "starts the server"]
fn soak_nothing_acknowledged_is_lost_in_500_kills() {
    kill_many_times(Setup::Sync("everysec"), 500);
}

/// Commands that write to two shards: preparation, the command, and the keys that exist afterwards.
const SPREAD: [(&str, &str, &str); 4] = [
    ("SET {b} 1", "RENAME {b} {a}", "{a}"),
    ("RPUSH {b} 1", "LMOVE {b} {a} LEFT LEFT", "{a}"),
    ("SADD {b} 1", "SUNIONSTORE {a} {b}", "{a} {b}"),
    (
        "PING",
        "EVAL redis.call('SET',KEYS[1],1);redis.call('SET',KEYS[2],1) 2 {a} {b}",
        "{a} {b}",
    ),
];

/// Reply to a new client, which must not be an error.
fn ask(server: &Server, line: &str) -> Reply {
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    let reply = client.ask(line).expect("the server answers");
    assert!(!matches!(reply, Reply::Error(_)), "{line}: {reply:?}");
    reply
}

fn kill_and_restart(server: &mut Server) {
    server.kill();
    server.restart();
    wait_until_loaded(server);
}

#[test]
#[ignore = "starts the server"]
fn acknowledged_writes_are_durable_on_every_shard() {
    for policy in ["always", "everysec"] {
        let mut server = Server::with_options(2, &["--appendonly", "yes", "--appendfsync", policy]);
        wait_until_loaded(&server);
        for (need, write, keys) in SPREAD.iter().cycle().take(4 * SPREAD.len()) {
            for line in ["FLUSHALL", need, write] {
                ask(&server, line);
            }
            kill_and_restart(&mut server);
            let found = ask(&server, &format!("EXISTS {keys}")).number();
            assert_eq!(found, Some(keys.split(' ').count() as i64), "{write}");
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn a_write_that_is_larger_than_the_journal_survives() {
    let mut server = Server::with_options(2, &["--appendonly", "yes"]);
    let mut client = connect(server.address());
    let size = count(&mut client, "persistence", "aof_journal_size");
    assert!(size > 0);
    let value = vec![b'v'; size as usize + 1];
    client.queue_words(&[b"SET".as_slice(), b"large", &value]);
    let replies = client.queue("MSET a 1 b 2").flush();
    assert!(
        replies
            .expect("the server answers")
            .iter()
            .all(Reply::is_ok)
    );
    kill_and_restart(&mut server);
    assert_eq!(ask(&server, "STRLEN large").number(), Some(size as i64 + 1));
    assert_eq!(ask(&server, "EXISTS a b").number(), Some(2));
}

/// True if a PING gets BUSY soon. One that arrives before a script counts as slow may wait for its end.
fn is_busy(server: &Server) -> bool {
    let mut probe = TcpStream::connect(server.address()).expect("the server listens");
    probe
        .set_read_timeout(Some(Duration::from_millis(200)))
        .expect("the time is not zero");
    probe.write_all(b"PING\r\n").expect("the server reads");
    let mut reply = [0; 5];
    probe.read_exact(&mut reply).is_ok() && reply == *b"-BUSY"
}

#[test]
#[ignore = "starts the server"]
fn a_kill_within_a_transaction_leaves_none_of_its_writes() {
    for (shards, keys) in [(1, "0"), (2, "0"), (2, "1 a"), (16, "2 a b")] {
        let mut server = Server::with_options(
            shards,
            &["--appendonly", "yes", "--busy-reply-threshold", "10"],
        );
        assert!(ask(&server, "SET before 1").is_ok());
        let script = |rest| format!("EVAL \"redis.call('incr', 'a') {rest}\" {keys}\r\n");
        let commands = format!(
            "MULTI\r\n{}INCR a\r\n{}EXEC\r\n",
            script(""),
            script("while true do end")
        );
        let mut client = TcpStream::connect(server.address()).expect("the server listens");
        client
            .write_all(commands.as_bytes())
            .expect("the server reads");
        until("the second script runs", || is_busy(&server));
        kill_and_restart(&mut server);
        assert_eq!(
            ask(&server, "EXISTS a").number(),
            Some(0),
            "{shards} shards, keys {keys}"
        );
        assert_eq!(ask(&server, "EXISTS before").number(), Some(1));
    }
}

#[test]
#[ignore = "starts the server"]
fn a_replica_keeps_the_confirmed_writes_of_a_killed_primary() {
    let options = ["--appendonly", "yes", "--repl-diskless-sync-delay", "0"];
    let (mut primary, replica) = (Server::with_options(2, &options), Server::start(2));
    let mut of_replica = connect(replica.address());
    follow(&mut of_replica, primary.address());
    let mut client = connect(primary.address());
    for _ in 0..30 {
        let replies = client.queue("RPUSH list x").queue("WAIT 1 0").flush();
        assert_eq!(replies.expect("the server answers")[1].number(), Some(1));
    }
    kill_and_restart(&mut primary);
    assert_eq!(ask(&primary, "LLEN list").number(), Some(30));
    let mut client = connect(primary.address());
    until("the replica is back", || {
        count(&mut client, "replication", "connected_slaves") == 1
    });
    until_linked(&mut of_replica);
    assert_same(&mut client, &mut of_replica);
}

#[test]
#[ignore = "starts the server"]
fn a_replica_that_is_promoted_and_killed_right_after_a_full_copy_keeps_all() {
    let primary = Server::with_options(2, &["--repl-diskless-sync-delay", "0"]);
    let mut replica = Server::with_options(2, &["--appendonly", "yes"]);
    ask(&primary, "MSET a 1 b 2 c 3");
    let mut client = connect(replica.address());
    // The rewrite that follows the copy does not end.
    for line in ["SET former 1", "CONFIG SET rdb-key-save-delay 30000000"] {
        ask(&replica, line);
    }
    follow(&mut client, primary.address());
    let mut writer = connect(primary.address());
    let replies = writer
        .queue("SELECT 1")
        .queue("SET d 4")
        .queue("WAIT 1 0")
        .flush();
    assert_eq!(replies.expect("the server answers")[2].number(), Some(1));
    for line in ["REPLICAOF NO ONE", "SET e 5"] {
        ask(&replica, line);
    }
    assert_eq!(
        count(&mut client, "persistence", "aof_rewrite_in_progress"),
        1
    );
    kill_and_restart(&mut replica);
    let found = ask(&replica, "MGET former a b c d e").numbers();
    assert_eq!(found, [None, Some(1), Some(2), Some(3), None, Some(5)]);
    let mut client = connect(replica.address());
    let replies = client.queue("SELECT 1").queue("GET d").flush();
    assert_eq!(replies.expect("the server answers")[1].number(), Some(4));
}

/// A server in `scene` that was killed while its last write, `SET last 1`, was only in the journal. `prepare` runs before.
fn leave_a_journal(scene: &Scene, appendonly: &str, prepare: impl FnOnce(&Server)) {
    let (dir, debug) = (scene.path(""), "--enable-debug-command");
    let server = Server::with_options(
        2,
        &["--dir", &dir, "--appendonly", appendonly, debug, "yes"],
    );
    prepare(&server);
    ask(&server, "DEBUG AOF-FLUSH-SLEEP 60000000");
    ask(&server, "SET last 1");
    server.kill();
}

fn journal_of(scene: &Scene) -> std::path::PathBuf {
    scene.folder().join("appendonlydir/appendonly.aof.journal")
}

#[test]
#[ignore = "starts the server"]
fn a_start_leaves_a_folder_that_redis_reads() {
    let scene = Scene::new("crash-for-redis");
    leave_a_journal(&scene, "no", |server| {
        ask(server, "CONFIG SET appendonly yes");
        let mut client = connect(server.address());
        until("the base is written", || {
            count(&mut client, "persistence", "aof_base_size") > 0
        });
    });
    let (status, report) = tool(&["check", &scene.path("")]);
    assert!(
        status == 0 && report.contains("of a killed server"),
        "{report}"
    );
    let mut server = start(3, Setup::Sync("everysec"), scene.folder());
    server.terminate();
    until("the server has ended", || !server.is_alive());
    assert!(!journal_of(&scene).exists());
    let redis = Server::redis(&["--dir", &scene.path(""), "--appendonly", "yes"]);
    wait_until_loaded(&redis);
    assert_eq!(ask(&redis, "GET last").number(), Some(1));
}

#[test]
#[ignore = "starts the server"]
fn a_journal_does_not_overwrite_what_redis_has_written_since() {
    for had_gap in [false, true] {
        let scene = Scene::new("crash-then-redis");
        leave_a_journal(&scene, "yes", |server| {
            ask(server, "CONFIG SET auto-aof-rewrite-percentage 0");
            let mut client = connect(server.address());
            let size = count(&mut client, "persistence", "aof_journal_size");
            let value = vec![b'v'; size as usize * usize::from(had_gap)];
            // These keys are on different shards.
            for key in [b"a", b"b"] {
                let replies = client
                    .queue_words(&[b"SET".as_slice(), key, &value])
                    .flush();
                assert!(replies.expect("the server answers")[0].is_ok());
            }
        });
        let redis = Server::redis(&["--dir", &scene.path(""), "--appendonly", "yes"]);
        wait_until_loaded(&redis);
        ask(&redis, "SET last 2");
        drop(redis);
        let (dir, log) = (scene.path(""), scene.path("log"));
        let server = Server::with_options(
            2,
            &["--dir", &dir, "--appendonly", "yes", "--logfile", &log],
        );
        wait_until_loaded(&server);
        assert_eq!(ask(&server, "GET last").number(), Some(2));
        let log = fs::read_to_string(log).expect("there is a log");
        assert!(log.contains("journal is not applied"), "{log}");
        let side_file = "appendonlydir/appendonly.aof.journal.removed.1";
        assert!(log.contains(side_file), "{log}");
        assert!(
            fs::read(scene.path(side_file))
                .unwrap()
                .ends_with(b"last\r\n$1\r\n1\r\n")
        );
    }
}

const INCREMENT: &str = "appendonlydir/appendonly.aof.1.incr.aof";

fn is_misconf(server: &Server, command: &str) -> bool {
    let reply = connect(server.address()).ask(command);
    matches!(reply, Ok(Reply::Error(line)) if line.starts_with("MISCONF"))
}

/// Starts a server whose disk takes 10 bytes a file. It must serve `last`, also after another kill,
/// and take writes once there is room.
fn start_on_a_full_disk(scene: &Scene, policy: &str) {
    let options = [
        "--dir",
        &scene.path(""),
        "--appendonly",
        "yes",
        "--appendfsync",
        policy,
    ];
    let tier = ["--tier-dir", &scene.path(""), "--maxmemory", "1gb"];
    let mut server = Server::with_file_limit(10, 16, &[&options[..], &tier].concat());
    wait_until_loaded(&server);
    kill_and_restart(&mut server);
    assert_eq!(ask(&server, "GET last").number(), Some(1));
    assert!(!is_misconf(&server, "PING"));
    assert!(is_misconf(&server, "INCR last") && is_misconf(&server, "PING"));
    server.lift_file_limit();
    until("the server takes writes", || {
        !is_misconf(&server, "INCR last")
    });
    kill_and_restart(&mut server);
    assert_eq!(ask(&server, "GET last").number(), Some(2));
}

#[test]
#[ignore = "starts the server"]
fn a_server_with_a_full_disk_serves_the_writes_of_its_journal() {
    for policy in ["everysec", "always"] {
        let scene = Scene::new("crash-full-disk");
        leave_a_journal(&scene, "yes", |_| ());
        start_on_a_full_disk(&scene, policy);
    }
}

#[test]
#[ignore = "starts the server"]
fn a_torn_end_is_removed_only_when_its_side_file_is_written() {
    const TORN: &str = "*1\r\n$5\r\nMULTI\r\n*2\r\n$3\r\nDEL\r\n$4\r\nlast\r\n*1\r\n$4\r\nEX";
    let scene = Scene::new("crash-torn-end");
    drop(start(2, Setup::Sync("everysec"), scene.folder()));
    let commands = format!("*2\r\n$4\r\nINCR\r\n$4\r\nlast\r\n{TORN}");
    fs::write(scene.path(INCREMENT), commands).unwrap();
    start_on_a_full_disk(&scene, "everysec");
    let side_file = scene.path(&format!("{INCREMENT}.removed.1"));
    assert_eq!(fs::read_to_string(side_file).unwrap(), TORN);
}

#[test]
#[ignore = "starts the server"]
fn a_damaged_length_does_not_cost_the_commands_after_it() {
    const DAMAGED: &str = "*2\r\n$4\r\nINCR\r\n$91\r\na\r\n*2\r\n$4\r\nINCR\r\n$1\r\nb\r\n";
    let scene = Scene::new("crash-damaged-length");
    drop(start(2, Setup::Sync("everysec"), scene.folder()));
    fs::write(scene.path(INCREMENT), DAMAGED).unwrap();
    let (status, log) = run_to_end(&["--dir", &scene.path(""), "--appendonly", "yes"]);
    assert!(status == 1 && log.contains("Bad file format"), "{log}");
    assert_eq!(fs::read_to_string(scene.path(INCREMENT)).unwrap(), DAMAGED);
}

/// A store to a truncated file raises SIGBUS, as one to a failed file system does.
#[test]
#[ignore = "starts the server"]
fn a_journal_that_fails_costs_neither_the_server_nor_a_write() {
    for kept in [0, 64 << 10] {
        let scene = Scene::new("crash-failed-journal");
        let mut server = start(16, Setup::Sync("everysec"), scene.folder());
        let journal = fs::File::options().write(true).open(journal_of(&scene));
        journal.and_then(|file| file.set_len(kept)).unwrap();
        ask(&server, "MSET a 1 b 2 c 3");
        ask(&server, "INCR a");
        kill_and_restart(&mut server);
        assert_eq!(ask(&server, "MGET a b c").numbers(), [2, 2, 3].map(Some));
    }
}
