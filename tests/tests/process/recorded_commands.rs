//! Commands from a primary or an append-only file that this server can't run: none is skipped, acknowledged, or causes a panic.
//! A scripted primary stands for later versions of Redis.
//!
//! A longer run: `FUZZ_ROUNDS=1000 FUZZ_SEED=2`.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::Duration;

use darter_tests::fuzz::Lines;
use darter_tests::fuzz::recorded::{encoded, limits, random_command, stream};
use darter_tests::real::crowd::{ask, connect, number};
use darter_tests::real::replicas::{count, follow, info, until, until_linked};
use darter_tests::real::{Client, Reply, Scene, Server, free_address, run_to_end, tool};
use engine::random::Random;
use engine::shard::DbIndex;
use storage::log::recorded::admit;

/// A snapshot without keys and without a checksum.
pub(super) const EMPTY: &[u8] = b"REDIS0010\xff\0\0\0\0\0\0\0\0";

/// A primary that sends what the test says.
pub(super) struct Primary {
    link: BufReader<TcpStream>,
    offset: usize,
}

impl Primary {
    /// Makes the server of `client` its replica, with no data.
    pub(super) fn of(client: &mut Client) -> Primary {
        let mut primary = Primary::with_snapshot(client, EMPTY);
        assert_eq!(primary.acknowledgement(), Some(0));
        until_linked(client);
        primary
    }

    /// Makes the server of `client` its replica, and sends `snapshot`.
    pub(super) fn with_snapshot(client: &mut Client, snapshot: &[u8]) -> Primary {
        // The kernel may choose the port of the previous primary again, and REPLICAOF would then change nothing.
        let listener = TcpListener::bind(free_address()).expect("the port is free");
        let port = listener.local_addr().expect("it listens").port();
        assert!(ask(client, &format!("REPLICAOF 127.0.0.1 {port}")).is_ok());
        Primary::accept(&listener, snapshot)
    }

    /// Waits for a replica or a tool, and sends it `snapshot`.
    pub(super) fn accept(listener: &TcpListener, snapshot: &[u8]) -> Primary {
        let (link, _) = listener.accept().expect("the replica connects");
        let timeout = Some(Duration::from_secs(30));
        link.set_read_timeout(timeout).expect("it is a socket");
        let mut primary = Primary {
            link: BufReader::new(link),
            offset: 0,
        };
        while primary.request().expect("the handshake goes on")[0] != "PSYNC" {
            primary.write(b"+OK\r\n");
        }
        let head = format!(
            "+FULLRESYNC {} 0\r\n${}\r\n",
            "a".repeat(40),
            snapshot.len()
        );
        primary.write(&[head.as_bytes(), snapshot].concat());
        primary
    }

    fn write(&mut self, bytes: &[u8]) {
        self.link
            .get_mut()
            .write_all(bytes)
            .expect("the replica reads");
    }

    pub(super) fn send(&mut self, bytes: &[u8]) {
        self.offset += bytes.len();
        self.write(bytes);
    }

    /// Ends the stream, as the end of a server would.
    pub(super) fn end_stream(&mut self) {
        // The receiver may have closed the connection.
        let _ = self.link.get_ref().shutdown(Shutdown::Write);
    }

    /// The next request; None if the replica has closed the connection.
    fn request(&mut self) -> Option<Vec<String>> {
        let mut lines = (&mut self.link).lines().map_while(|line| match line {
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => None,
            line => Some(line.expect("the replica sends in time")),
        });
        let head = lines.find(|line| !line.is_empty())?;
        let words: usize = head[1..].parse().expect("a request is an array");
        Some(lines.take(2 * words).skip(1).step_by(2).collect())
    }

    fn acknowledgement(&mut self) -> Option<usize> {
        let is_offset = |words: &Vec<String>| words[2] != "SETTINGS";
        let words = std::iter::from_fn(|| self.request()).find(is_offset)?;
        Some(words[2].parse().expect("it is an offset"))
    }

    /// Sends `bytes`, and waits until they are acknowledged.
    pub(super) fn confirm(&mut self, bytes: &[u8]) {
        self.send(&[bytes, &stream("REPLCONF GETACK *")].concat());
        while self.acknowledgement().expect("the link stays") < self.offset {}
    }

    /// Reads until the replica closes the connection. Returns its highest acknowledgement.
    pub(super) fn await_close(&mut self) -> usize {
        std::iter::from_fn(|| self.acknowledgement())
            .max()
            .unwrap_or(0)
    }
}

fn replication(client: &mut Client, name: &str) -> String {
    info(client, "replication", name)
}

#[test]
#[ignore = "starts processes"]
fn a_replica_stops_before_a_command_that_it_cannot_run() {
    let server = Server::start(3);
    let mut client = connect(server.address());
    let cases = [
        ("GRAPH.DELETE g", "GRAPH.DELETE"),
        ("SET k new LATER old", "SET"),
        ("MULTI; SET k new; XADD s LATER p 1 5-0 f v; EXEC", "XADD"),
        ("MULTI; SET k new; LATERSET a 0 v; EXEC", "LATERSET"),
        ("MULTI; SET k new; SELECT 20; INCR n; EXEC", "INCR"),
        ("MOVE k 20", "MOVE"),
    ];
    for (errors, (lines, command)) in (1..).zip(cases) {
        let mut primary = Primary::of(&mut client);
        assert_eq!(replication(&mut client, "slave_priority"), "100");
        primary.confirm(&stream(
            "SELECT 20; PUBLISH channel text; SELECT 0; SET k old",
        ));
        let before = primary.offset;
        primary.send(&stream(&format!("{lines}; SET k later; REPLCONF GETACK *")));
        assert!(primary.await_close() <= before, "{lines}");
        assert_eq!(replication(&mut client, "master_link_status"), "down");
        assert_eq!(replication(&mut client, "master_refused_command"), command);
        assert_eq!(replication(&mut client, "slave_priority"), "0");
        assert_eq!(
            replication(&mut client, "slave_repl_offset"),
            before.to_string()
        );
        assert_eq!(
            count(&mut client, "stats", "unexpected_error_replies"),
            errors
        );
        assert_eq!(ask(&mut client, "GET k"), bulk("old"));
    }
    let takeover = format!("PSYNC {} 9999 FAILOVER", "a".repeat(40));
    for line in ["REPLICAOF NO ONE", &takeover] {
        let reply = ask(&mut client, line).to_string();
        assert!(reply.contains("could not run 'MOVE'"), "{reply}");
    }
    assert_eq!(replication(&mut client, "role"), "slave");
    assert!(ask(&mut client, "CONFIG SET replica-promote-incomplete yes").is_ok());
    assert!(ask(&mut client, "REPLICAOF NO ONE").is_ok());
    assert_eq!(replication(&mut client, "role"), "master");
}

#[test]
#[ignore = "starts processes"]
fn a_snapshot_with_unknown_content_stops_the_replica_and_a_broken_one_does_not() {
    let cases: [(&[u8], &str); 4] = [
        (b"REDIS0010\xf5\x0c#!js name=a\n", "functions library"),
        (b"REDIS0010\x64\x01k\x01v", "unknown value type 100"),
        (b"REDIS0099", "version 0099"),
        (b"REDIS0010\xfe\x14\0\x01k\x01v", "more than 16 databases"),
    ];
    for mode in ["disabled", "swapdb"] {
        let server = Server::with_options(2, &["--repl-diskless-load", mode]);
        let mut client = connect(server.address());
        for (start, reason) in cases {
            for data in ["SET k old", "DEL k"] {
                Primary::of(&mut client).confirm(&stream(data));
                assert_eq!(replication(&mut client, "slave_priority"), "100");
                let snapshot = [start, &EMPTY[9..]].concat();
                Primary::with_snapshot(&mut client, &snapshot).await_close();
                until("the replica is unfit", || {
                    replication(&mut client, "slave_priority") == "0"
                });
                let mut field = |name| replication(&mut client, name);
                assert_eq!(field("master_link_status"), "down");
                assert_eq!(field("master_refused_command"), "(snapshot)");
                assert!(field("master_refused_reason").contains(reason), "{reason}");
                let reply = ask(&mut client, "REPLICAOF NO ONE").to_string();
                assert!(reply.contains("could not load its snapshot"), "{reply}");
                // A library is compiled only during the load.
                if data == "SET k old" && reason != "functions library" {
                    assert_eq!(ask(&mut client, "GET k"), bulk("old"), "{reason}");
                }
            }
        }
        Primary::of(&mut client);
        Primary::with_snapshot(&mut client, b"REDIS0010\0\x01k").await_close();
        assert!(ask(&mut client, "REPLICAOF NO ONE").is_ok(), "{mode}");
    }
}

fn bulk(text: &str) -> Reply {
    Reply::Bulk(Some(text.into()))
}

#[test]
#[ignore = "starts processes"]
fn a_write_that_meets_a_limit_only_when_it_runs_stops_the_replica_too() {
    let server = Server::with_options(2, &["--proto-max-bulk-len", "1mb"]);
    let mut client = connect(server.address());
    let mut primary = Primary::of(&mut client);
    primary.send(&stream("SETRANGE k 1048575 x; APPEND k y"));
    primary.await_close();
    assert_eq!(replication(&mut client, "master_refused_command"), "append");
    assert_ne!(replication(&mut client, "master_replid"), "a".repeat(40));
}

#[test]
#[ignore = "starts processes"]
fn a_promotion_is_refused_for_a_command_that_fails_in_its_backlog() {
    for cores in ["1", "2"] {
        let options = ["--proto-max-bulk-len", "1mb", "--serving-cores", cores];
        let server = Server::with_options(2, &options);
        let mut client = connect(server.address());
        let mut primary = Primary::of(&mut client);
        assert!(ask(&mut client, "CLIENT PAUSE 100000 WRITE").is_ok());
        let before = count(&mut client, "replication", "slave_read_repl_offset");
        let writes = stream("SETRANGE k 1048575 x; APPEND k y");
        primary.send(&writes);
        until("the writes have arrived", || {
            count(&mut client, "replication", "slave_read_repl_offset")
                >= before + writes.len() as u64
        });
        let reply = ask(&mut client, "REPLICAOF NO ONE").to_string();
        assert!(reply.contains("could not run 'append'"), "{reply}");
        assert_eq!(replication(&mut client, "role"), "slave");
    }
}

#[test]
#[ignore = "starts processes"]
fn requests_during_a_promotion_come_after_it_and_drop_none_of_its_backlog() {
    const WRITES: usize = 20_000;
    for (request, role) in [
        ("CLIENT KILL TYPE master", "master"),
        ("REPLICAOF 127.0.0.1 #", "slave"),
    ] {
        let server = Server::start(2);
        let [mut client, mut promoter] = [(); 2].map(|()| connect(server.address()));
        let mut primary = Primary::of(&mut client);
        let request = request.replace('#', &replication(&mut client, "master_port"));
        assert!(ask(&mut client, "CLIENT PAUSE 100000 WRITE").is_ok());
        let before = count(&mut client, "replication", "slave_read_repl_offset");
        let mut writes = stream("INCR n");
        // Each change of a library waits for the commands before it, so the backlog takes many ticks.
        writes.extend(stream("FUNCTION FLUSH"));
        let writes = writes.repeat(WRITES);
        primary.send(&writes);
        until("the writes have arrived", || {
            count(&mut client, "replication", "slave_read_repl_offset")
                >= before + writes.len() as u64
        });
        std::thread::scope(|scope| {
            scope.spawn(|| assert!(ask(&mut promoter, "REPLICAOF NO ONE").is_ok()));
            until("the backlog has begun to run", || {
                ask(&mut client, "GET n").number().is_some()
            });
            let reply = ask(&mut client, &request);
            assert!(!matches!(reply, Reply::Error(_)), "{reply}");
        });
        assert_eq!(replication(&mut client, "role"), role, "{request}");
        assert_eq!(
            ask(&mut client, "GET n").number(),
            Some(WRITES as i64),
            "{request}"
        );
    }
}

#[test]
#[ignore = "starts processes"]
fn a_known_command_that_fails_is_counted_and_follows_the_parameter() {
    let options = [
        "--replica-read-only",
        "no",
        "--propagation-error-behavior",
        "panic",
    ];
    let mut server = Server::with_options(2, &options);
    let mut client = connect(server.address());
    let mut primary = Primary::of(&mut client);
    ask(&mut client, "RPUSH n a");
    primary.confirm(&stream("INCR n; MULTI; INCR n; SET k v; EXEC"));
    until("both errors are counted", || {
        count(&mut client, "stats", "unexpected_error_replies") == 2
    });
    assert_eq!(ask(&mut client, "GET k"), bulk("v"));
    assert_eq!(replication(&mut client, "master_link_status"), "up");
    assert!(ask(&mut client, "CONFIG SET replica-read-only yes").is_ok());
    primary.send(&stream("INCR n"));
    until("the process ends", || !server.is_alive());
}

/// The tags have the slots 3300, 7365 and 15495.
const SLOT_MOVES: &str = "MSET {b}1 v {b}2 v {c} v {a}1 v; TRIMSLOTS RANGES 1 3000 4000; MULTI; CLUSTER FLUSHSLOT 15495; \
                          SET {a}2 v; EXEC; CLUSTER SYNCSLOTS FINISH STATE success";

fn assert_slots_are_trimmed(client: &mut Client) {
    until("the server has loaded", || {
        ask(client, "DBSIZE").number().is_some()
    });
    assert_eq!(ask(client, "DBSIZE").number(), Some(2));
    assert_eq!(ask(client, "EXISTS {c} {a}2").number(), Some(2));
}

#[test]
#[ignore = "starts processes"]
fn slots_that_the_primary_has_moved_away_are_deleted() {
    let mut server = Server::with_options(3, &["--appendonly", "yes", "--appendfsync", "always"]);
    let mut client = connect(server.address());
    let mut primary = Primary::of(&mut client);
    until("the log has restarted", || {
        let fields = ["aof_rewrite_in_progress", "aof_rewrite_scheduled"];
        fields.map(|name| count(&mut client, "persistence", name)) == [0, 0]
            && count(&mut client, "persistence", "aof_rewrites") > 0
    });
    primary.send(&stream(&format!("{SLOT_MOVES}; REPLCONF GETACK *")));
    let durable = primary.offset.to_string();
    while primary.request().expect("the link stays").get(4) != Some(&durable) {}
    assert_slots_are_trimmed(&mut client);
    // The replica has reported the writes as durable, so its own file has them.
    server.kill();
    server.restart();
    assert_slots_are_trimmed(&mut connect(server.address()));
}

/// A folder with an append-only file of these bytes.
fn folder_with(name: &str, log: &[u8]) -> Scene {
    let scene = Scene::new(name);
    fs::write(scene.path("appendonly.aof"), log).expect("the file can be written");
    scene
}

#[test]
#[ignore = "starts processes"]
fn a_file_with_slot_moves_is_loaded() {
    let scene = folder_with("trimmed-log", &stream(SLOT_MOVES));
    assert_eq!(tool(&["check", &scene.path("appendonly.aof")]).0, 0);
    let server = Server::with_options(3, &["--appendonly", "yes", "--dir", &scene.path("")]);
    assert_slots_are_trimmed(&mut connect(server.address()));
}

#[test]
#[ignore = "starts processes"]
fn a_file_with_a_write_that_cannot_run_is_refused() {
    // `darter check` runs nothing, and does not know the limits of a server.
    for (lines, named, is_found_by_check) in [
        (
            "SET k new LATER old",
            "command 'SET' (ERR syntax error)",
            true,
        ),
        ("MULTI; BITOP LATER bits k; EXEC", "command 'BITOP'", true),
        ("SELECT 16; DEL k", "`databases` is 16", false),
        (
            "SETRANGE k 1048575 x; APPEND k y",
            "command 'append'",
            false,
        ),
        ("MULTI; DEL k; MULTI; EXEC", "Bad file format", true),
    ] {
        let scene = folder_with("refused-log", &stream(&format!("SET k old; {lines}")));
        let (status, said) = tool(&["check", &scene.path("appendonly.aof")]);
        assert_eq!(status == 1, is_found_by_check, "{lines}: {said}");
        let limit = ["--proto-max-bulk-len", "1mb", "--bind", "127.0.0.1"];
        let (status, said) = run_to_end(
            &[
                &["--appendonly", "yes", "--dir", &scene.path("")],
                &limit[..],
            ]
            .concat(),
        );
        assert!(status == 1 && said.contains(named), "{lines}: {said}");
    }
}

#[test]
#[ignore = "starts processes"]
fn a_pause_holds_the_stream_of_the_primary() {
    let server = Server::start(2);
    let mut client = connect(server.address());
    let mut primary = Primary::of(&mut client);
    assert!(ask(&mut client, "CLIENT PAUSE 100000 WRITE").is_ok());
    primary.send(&stream("SET k v"));
    until("the write has arrived", || {
        count(&mut client, "replication", "slave_read_repl_offset") > 0
    });
    assert_eq!(count(&mut client, "replication", "slave_repl_offset"), 0);
    assert!(ask(&mut client, "GET k").is_null());
    assert!(ask(&mut client, "CLIENT UNPAUSE").is_ok());
    primary.confirm(b"");
    assert_eq!(ask(&mut client, "GET k"), bulk("v"));
}

#[test]
#[ignore = "starts processes"]
fn waitaof_counts_a_replica_only_when_it_has_synced_its_file() {
    let primary = Server::with_options(2, &["--repl-diskless-sync-delay", "0"]);
    let replica = Server::start(2);
    let [mut writer, mut at_replica] = [&primary, &replica].map(|it| connect(it.address()));
    follow(&mut at_replica, primary.address());
    let mut copies = |timeout: u32| {
        ask(&mut writer, "INCR n");
        assert_eq!(ask(&mut writer, "WAIT 1 0").number(), Some(1));
        ask(&mut writer, &format!("WAITAOF 0 1 {timeout}")).numbers()[1]
    };
    assert_eq!(copies(100), Some(0), "it has no file");
    for policy in ["always", "everysec"] {
        ask(
            &mut at_replica,
            &format!("CONFIG SET appendonly yes appendfsync {policy}"),
        );
        assert_eq!(copies(20_000), Some(1), "{policy}");
    }
    ask(&mut at_replica, "CONFIG SET appendfsync no");
    assert_eq!(copies(100), Some(0), "it never syncs");
}

/// Commands that a server admits, in all databases. Then a database that does not exist, any command, and an unknown one.
fn random_stream(lines: &Lines, random: &mut Random) -> Vec<u8> {
    let mut bytes = Vec::new();
    for _ in 0..1000 {
        let words = random_command(lines, random);
        if admit(&words.as_args(), DbIndex(0), &limits()).is_ok() {
            bytes.extend(encoded(&words));
        }
        if random.below(50) == 0 {
            let db = random.below(16);
            let waits =
                "BLPOP a b 0; BLMOVE a b LEFT LEFT 0; BZPOPMIN c 0; XREAD BLOCK 0 STREAMS c $";
            bytes.extend(stream(&format!(
                "MULTI; SELECT {db}; {waits}; EXEC; {waits}"
            )));
        }
    }
    bytes.extend(stream(&format!("SELECT {}", 16_u32 << random.below(28))));
    bytes.extend(encoded(&random_command(lines, random)));
    bytes.extend(stream("EXEC; FUTURE"));
    bytes
}

#[test]
#[ignore = "starts processes"]
fn no_file_causes_a_crash() {
    server::commands::register(&data_commands::rows());
    let (lines, first) = (Lines::new(), number("FUZZ_SEED", 1));
    for seed in first..first + number("FUZZ_ROUNDS", 10) {
        let scene = folder_with("random-log", &random_stream(&lines, &mut Random::new(seed)));
        let folder = scene.path("");
        let options = [
            "--dir",
            &folder,
            "--appendonly",
            "yes",
            "--proto-max-bulk-len",
            "1mb",
            "--cores",
            "3",
        ];
        let (status, said) = run_to_end(&options);
        let is_refused = said.contains("reading the append only file");
        assert!(status == 1 && is_refused, "seed {seed}: {said}");
    }
}

#[test]
#[ignore = "starts processes"]
fn no_stream_ends_a_replica() {
    let server = Server::with_options(3, &["--proto-max-bulk-len", "1mb"]);
    let mut client = connect(server.address());
    server::commands::register(&data_commands::rows());
    let (lines, first) = (Lines::new(), number("FUZZ_SEED", 1));
    for seed in first..first + number("FUZZ_ROUNDS", 10) {
        let (mut random, mut primary) = (Random::new(seed), Primary::of(&mut client));
        let bytes = random_stream(&lines, &mut random);
        // The replica may stop early, and close the connection.
        let _ = primary.link.get_mut().write_all(&bytes);
        primary.await_close();
        assert!(client.ask("DBSIZE").is_ok(), "seed {seed}");
    }
}

#[test]
#[ignore = "starts processes"]
fn forms_that_only_primaries_send_are_applied() {
    let server = Server::start(2);
    let mut client = connect(server.address());
    let mut primary = Primary::of(&mut client);
    // Redis turns `~` into `=`, and leaves the LIMIT.
    let trims = "XADD s 1-1 f v; XADD s 2-1 f v; XADD s MAXLEN = 2 LIMIT 1 3-1 f v; XTRIM s MINID = 3-1 LIMIT 1";
    primary.confirm(&stream(&format!("{trims}; SET k v")));
    assert_eq!(ask(&mut client, "XLEN s").number(), Some(1));
    // The key had not expired when the primary made it persistent.
    let Reply::Bulk(Some(payload)) = ask(&mut client, "DUMP k") else {
        panic!("the key exists")
    };
    let restore: [&[u8]; 5] = [b"RESTORE", b"late", b"1", &payload, b"ABSTTL"];
    primary.confirm(
        &[
            encoded(&restore.into_iter().collect()),
            stream("PERSIST late"),
        ]
        .concat(),
    );
    assert_eq!(ask(&mut client, "GET late"), bulk("v"));
}

#[test]
#[ignore = "starts processes"]
fn a_backup_ends_before_a_command_that_cannot_be_restored() {
    let options = ["--repl-diskless-sync-delay", "0"];
    let (primary, replica) = (
        Server::redis(&[&options[..], &["--enable-debug-command", "yes"]].concat()),
        Server::redis(&options),
    );
    let [mut writer, mut at_replica] = [&primary, &replica].map(|it| connect(it.address()));
    follow(&mut at_replica, primary.address());
    // The replica is the source, so its stream does not select the database again.
    for line in ["SELECT 3", "SET k old", "WAIT 1 0"] {
        ask(&mut writer, line);
    }
    let (scene, from) = (Scene::new("refused-backup"), replica.address().to_string());
    let (status, said) = std::thread::scope(|scope| {
        let backup = scope.spawn(|| {
            tool(&[
                "backup",
                &scene.path("backups"),
                "--from",
                &from,
                "--for",
                "100",
            ])
        });
        until("the snapshot is sent", || {
            replication(&mut at_replica, "slave0").contains("online")
        });
        for line in [
            "SET k new",
            "DEBUG REPLICATE SET k newer LATER new",
            "SET k last",
        ] {
            ask(&mut writer, line);
        }
        backup.join().expect("the tool runs")
    });
    assert!(status == 1 && said.contains("command 'SET'"), "{said}");
    let (status, said) = tool(&[
        "restore",
        &scene.path("backups"),
        "--into",
        &scene.path("data"),
    ]);
    assert_eq!(status, 0, "{said}");
    let restored = Server::redis(&["--dir", &scene.path("data")]);
    let mut client = connect(restored.address());
    assert!(ask(&mut client, "SELECT 3").is_ok());
    until("the server has loaded", || {
        ask(&mut client, "DBSIZE").number().is_some()
    });
    assert_eq!(ask(&mut client, "GET k"), bulk("new"));
}

#[test]
#[ignore = "starts processes"]
fn moving_from_redis_loses_no_acknowledged_write() {
    for is_by_hand in [true, false] {
        let (old, new) = (
            Server::redis(&["--repl-diskless-sync-delay", "0"]),
            Server::start(2),
        );
        let [mut at_old, mut at_new, mut writer] =
            [&old, &new, &old].map(|it| connect(it.address()));
        follow(&mut at_new, old.address());
        let port = new.address().port();
        let acknowledged = std::thread::scope(|scope| {
            // Writes until the old server refuses.
            let writes =
                scope.spawn(|| std::iter::from_fn(|| writer.ask("INCR n").ok()?.number()).last());
            until("writes arrive", || !ask(&mut at_new, "GET n").is_null());
            if is_by_hand {
                assert!(ask(&mut at_old, "CLIENT PAUSE 600000 WRITE").is_ok());
                until("the offsets are equal", || {
                    replication(&mut at_new, "slave_repl_offset")
                        == replication(&mut at_old, "master_repl_offset")
                });
                assert!(ask(&mut at_new, "REPLICAOF NO ONE").is_ok());
                assert!(ask(&mut at_old, &format!("REPLICAOF 127.0.0.1 {port}")).is_ok());
                assert!(ask(&mut at_old, "CLIENT UNPAUSE").is_ok());
            } else {
                assert!(ask(&mut at_old, &format!("FAILOVER TO 127.0.0.1 {port}")).is_ok());
            }
            writes.join().expect("the writer does not panic")
        });
        assert_eq!(
            ask(&mut at_new, "INCRBY n 0").number(),
            acknowledged,
            "{is_by_hand}"
        );
        until_linked(&mut at_old);
    }
}
