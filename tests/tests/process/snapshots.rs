//! Snapshots of the real binary: they are exchanged with redis-server 7.0.15, are consistent, and the last good one survives a
//! kill.
//!
//! `DARTER` names the binary (default: the one beside this test), `SNAPSHOT_KEYS` sets the number of random keys.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::time::{Duration, Instant};

use darter_tests::real::crowd::ask;
use darter_tests::real::filling::{add, bytes, queue, say, settle};
use darter_tests::real::replicas::{count, follow, until};
use darter_tests::real::{Client, Reply, Server};
use engine::random::Random;

const KEYS: u64 = 1500;

/// An empty temporary directory.
fn folder(name: &str) -> PathBuf {
    let folder = std::env::temp_dir().join(format!("darter-{name}-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).expect("the directory can be created");
    folder
}

fn options(folder: &Path) -> [&str; 4] {
    let folder = folder.to_str().expect("the path is UTF-8");
    ["--dir", folder, "--enable-debug-command", "yes"]
}

fn ours(shards: u16, folder: &Path) -> (Server, Client) {
    ready(Server::with_options(shards, &options(folder)))
}

/// Waits until the server has loaded its data.
fn ready(server: Server) -> (Server, Client) {
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    // Computing the digest of many keys takes long.
    client.set_patience(Duration::from_secs(600));
    let end = Instant::now() + Duration::from_secs(600);
    while matches!(say(&mut client, &[b"PING"]), Reply::Error(_)) {
        assert!(Instant::now() < end, "loading takes too long");
        std::thread::sleep(Duration::from_millis(20));
    }
    (server, client)
}

fn digest(client: &mut Client) -> Vec<u8> {
    bytes(say(client, &[b"DEBUG", b"DIGEST"]))
}

fn ok(client: &mut Client, words: &[&[u8]]) {
    let reply = say(client, words);
    assert!(!matches!(reply, Reply::Error(_)), "{reply}");
}

/// Each tenant has too few hashes for a load to find its names by counting, and each hash has lost other fields.
#[test]
#[ignore = "starts the server and redis-server"]
fn a_restart_on_many_cores_shares_field_names_and_knows_no_deleted_one() {
    const TENANTS: u64 = 1000;
    const EACH: u64 = 20;
    let (folder, mut random) = (folder("shared-names"), Random::new(1));
    let (server, mut client) = ours(1, &folder);
    for number in 0..TENANTS * EACH {
        let (key, tenant) = (format!("hash:{number}"), number / EACH);
        let name = |field: u64| format!("tenant-{tenant}-field-{field}");
        let mut words = vec!["HSET".to_owned(), key.clone()];
        words.extend((0..15).flat_map(|field| [name(field), field.to_string()]));
        if tenant == 0 {
            words.extend(["erased", "1"].map(String::from));
        }
        client.queue_words(&words);
        client.queue_words(&["HDEL".to_owned(), key.clone(), name(random.below(15))]);
        let other: &[&str] = match number % 5 {
            0 => &["HSET", &key, &name(14), &"long".repeat(30)],
            1 => &["HEXPIRE", &key, "9000", "FIELDS", "1", &name(3)],
            2 if number % 1000 == 2 => {
                &["SET", &format!("string:{number}"), &"text".repeat(10_000)]
            }
            2 => &["SET", &format!("string:{number}"), "text"],
            _ => &["PING"],
        };
        client.queue_words(other);
        client.queue_words(&["HDEL", &key, "erased"]);
        if number % EACH == 0 {
            settle(&mut client);
        }
    }
    settle(&mut client);
    let bytes_of_hashes = |client: &mut Client| -> i64 {
        let usage = |number| match ask(client, &format!("MEMORY USAGE hash:{number}")) {
            Reply::Integer(bytes) => bytes,
            other => panic!("{other}"),
        };
        (0..TENANTS * EACH).step_by(7).map(usage).sum()
    };
    let (before, expected) = (bytes_of_hashes(&mut client), digest(&mut client));
    ok(&mut client, &[b"CONFIG", b"SET", b"rdbcompression", b"no"]);
    ok(&mut client, &[b"SAVE"]);
    let file = std::fs::read(folder.join("dump.rdb")).expect("it was saved");
    assert!(!file.windows(6).any(|bytes| bytes == b"erased"));
    // Long strings are compressed after their chunk has got its field of names.
    ok(&mut client, &[b"CONFIG", b"SET", b"rdbcompression", b"yes"]);
    ok(&mut client, &[b"SAVE"]);
    drop(server);
    let spread = [&options(&folder)[..], &["--serving-cores", "16"]].concat();
    let (_server, mut client) = ready(Server::with_options(16, &spread));
    assert_eq!(digest(&mut client), expected);
    let after = bytes_of_hashes(&mut client);
    assert!(after <= before + before / 5, "{after} against {before}");
}

/// Creates collections larger than a megabyte, which are loaded in a different way.
fn add_long(client: &mut Client) {
    for command in ["HSET", "SADD", "ZADD", "RPUSH"] {
        for first in (0..40_000).step_by(1000) {
            let mut words = vec![command.to_owned(), format!("long-{command}")];
            let pair = |number| [format!("{number}"), format!("{number:0>40}")];
            words.extend((first..first + 1000).flat_map(pair));
            client.queue_words(&words);
        }
    }
}

#[test]
#[ignore = "starts the server and redis-server"]
fn snapshots_are_exchanged_with_redis() {
    let keys = std::env::var("SNAPSHOT_KEYS").ok();
    let keys = keys.and_then(|keys| keys.parse().ok()).unwrap_or(KEYS);
    let (folder, mut random) = (folder("exchange"), Random::new(2));
    let before = {
        let (_server, mut client) = ours(2, &folder);
        for number in 0..keys {
            if number % 100 == 0 {
                settle(&mut client);
                let db = (random.below(16)).to_string();
                add(&mut client, &[b"SELECT", db.as_bytes()]);
            }
            let key = format!("key-{number}{}", "-part".repeat(random.below(12) as usize));
            queue(&mut client, key.as_bytes(), &mut random);
            if random.below(4) == 0 {
                let seconds = (3600 + random.below(100_000)).to_string();
                add(
                    &mut client,
                    &[b"EXPIRE", key.as_bytes(), seconds.as_bytes()],
                );
            }
        }
        add_long(&mut client);
        settle(&mut client);
        ok(&mut client, &[b"SAVE"]);
        digest(&mut client)
    };
    {
        let (_server, mut client) = ready(Server::redis(&options(&folder)));
        assert_eq!(
            digest(&mut client),
            before,
            "redis-server loaded other data than Darter saved"
        );
        ok(&mut client, &[b"SAVE"]);
    }
    for shards in [1, 3] {
        let (_server, mut client) = ours(shards, &folder);
        assert_eq!(
            digest(&mut client),
            before,
            "Darter loaded other data than redis-server saved"
        );
    }
    let _ = std::fs::remove_dir_all(&folder);
}

/// Key names make up nearly all of the snapshot, so the blocks in which it is read end within a name.
#[test]
#[ignore = "starts the server and redis-server"]
fn keys_with_compressed_names_are_loaded_and_synced() {
    let (folder, mut random) = (folder("names"), Random::new(4));
    let (primary, mut writer) = ready(Server::redis(&options(&folder)));
    for _ in 0..40 {
        for _ in 0..1000 {
            let parts = [(); 8].map(|()| format!("session:{:x}", random.next_u64()));
            add(&mut writer, &[b"SET", parts.concat().as_bytes(), b"1"]);
        }
        settle(&mut writer);
    }
    let expected = digest(&mut writer);
    ok(&mut writer, &[b"SAVE"]);
    let (_server, mut client) = ours(2, &folder);
    assert_eq!(digest(&mut client), expected);
    assert!(ask(&mut client, "DEBUG RELOAD").is_ok());
    assert_eq!(digest(&mut client), expected);
    assert!(ask(&mut writer, "CONFIG SET repl-diskless-sync-delay 0").is_ok());
    for load in ["disabled", "swapdb"] {
        assert!(ask(&mut client, "SET other value").is_ok());
        assert!(
            ask(
                &mut client,
                &format!("CONFIG SET repl-diskless-load {load}")
            )
            .is_ok()
        );
        follow(&mut client, primary.address());
        assert_eq!(digest(&mut client), expected, "{load}");
        assert!(ask(&mut client, "REPLICAOF NO ONE").is_ok());
    }
    let _ = std::fs::remove_dir_all(&folder);
}

/// Sets pairs of keys to the same number until the sender of `end` is dropped, without waiting for replies.
fn write_pairs(client: &mut Client, end: &Receiver<()>) {
    let mut number = 0_u64;
    while end.try_recv() == Err(TryRecvError::Empty) {
        for pair in 0..50 {
            number += 1;
            let value = number.to_string();
            let names = [format!("one-{pair}"), format!("other-{pair}")];
            let words: [&[u8]; 5] = [
                b"MSET",
                names[0].as_bytes(),
                value.as_bytes(),
                names[1].as_bytes(),
                value.as_bytes(),
            ];
            client.queue_words(&words);
        }
        client.flush().expect("the server answers");
    }
}

#[test]
#[ignore = "starts the server"]
fn a_snapshot_during_writes_is_consistent() {
    let folder = folder("moment");
    {
        let (server, mut client) = ours(3, &folder);
        ok(&mut client, &[b"DEBUG", b"POPULATE", b"20000"]);
        let (address, (writing, end)) = (server.address(), channel());
        let writer = std::thread::spawn(move || {
            let mut client = Client::connect(address).expect("the server accepts connections");
            write_pairs(&mut client, &end);
        });
        until("all pairs exist", || {
            say(&mut client, &[b"DBSIZE"]).number() == Some(20_100)
        });
        // The delay allows for many writes meanwhile.
        ok(
            &mut client,
            &[b"CONFIG", b"SET", b"rdb-key-save-delay", b"30"],
        );
        ok(&mut client, &[b"SAVE"]);
        drop(writing);
        writer.join().expect("the writer does not panic");
    }
    let (_server, mut client) = ours(2, &folder);
    assert_eq!(say(&mut client, &[b"DBSIZE"]).number(), Some(20_100));
    for pair in 0..50 {
        let [one, other] = ["one", "other"].map(|name| format!("{name}-{pair}"));
        let one = say(&mut client, &[b"GET", one.as_bytes()]);
        assert!(one.number().is_some());
        assert_eq!(one, say(&mut client, &[b"GET", other.as_bytes()]), "{pair}");
    }
    let _ = std::fs::remove_dir_all(&folder);
}

/// Changes all long values with commands that modify them in place.
fn change_long(client: &mut Client, round: u64) {
    let number = (round * 997 % 40_000).to_string();
    let bit = (round * 999_983 % 16_000_000).to_string();
    let id = format!("{}-1", round * 991 % 40_000 + 1);
    let (first, last) = (number.as_bytes(), (round % 100).to_string());
    let changes: [&[&[u8]]; 13] = [
        &[b"SETBIT", b"long-bits", bit.as_bytes(), b"1"],
        &[b"APPEND", b"long-bits", b"more"],
        &[b"XDEL", b"long-events", id.as_bytes()],
        &[b"XADD", b"long-events", b"*", b"field", b"new"],
        &[b"XTRIM", b"long-events", b"MAXLEN", b"39900"],
        &[b"LSET", b"long-RPUSH", first, b"changed"],
        &[b"LPUSH", b"long-RPUSH", b"new", b"new"],
        &[b"RPOP", b"long-RPUSH", last.as_bytes()],
        &[b"HSET", b"long-HSET", first, b"changed"],
        &[b"SREM", b"long-SADD", first],
        &[b"ZINCRBY", b"long-ZADD", b"7", b"changed"],
        &[b"EXPIRE", b"long-HSET", b"5000"],
        &[b"EXPIRE", b"long-events", b"5000"],
    ];
    changes.into_iter().for_each(|words| ok(client, words));
}

/// Creates long values of every type.
fn add_all_long(client: &mut Client) {
    ok(client, &[b"SETBIT", b"long-bits", b"16000000", b"1"]);
    add_long(client);
    for number in 1..=40_000 {
        let words = format!("XADD long-events {number}-1 field value");
        client.queue_words(&words.split(' ').collect::<Vec<_>>());
    }
    settle(client);
}

#[test]
#[ignore = "starts the server"]
fn a_snapshot_has_long_values_as_of_its_start() {
    let folder = folder("long");
    let before = {
        let (_server, mut client) = ours(2, &folder);
        add_all_long(&mut client);
        ok(&mut client, &[b"DEBUG", b"POPULATE", b"3000"]);
        let before = digest(&mut client);
        let delay = |micros| [&b"CONFIG"[..], b"SET", b"rdb-key-save-delay", micros];
        // The delay is long enough for all changes.
        ok(&mut client, &delay(b"10000"));
        ok(&mut client, &[b"BGSAVE"]);
        (0..100).for_each(|round| change_long(&mut client, round));
        assert!(
            is_saving(&mut client),
            "the snapshot ended before all values changed"
        );
        assert_ne!(digest(&mut client), before);
        ok(&mut client, &delay(b"0"));
        while is_saving(&mut client) {
            std::thread::sleep(Duration::from_millis(20));
        }
        ok(&mut client, &[b"CONFIG", b"SET", b"save", b""]);
        before
    };
    let (_server, mut client) = ours(1, &folder);
    assert_eq!(digest(&mut client), before);
    let ttl = say(&mut client, &[b"TTL", b"long-HSET"]);
    assert_eq!(ttl.number(), Some(-1));
    let _ = std::fs::remove_dir_all(&folder);
}

#[test]
#[ignore = "starts the server"]
fn a_rewritten_log_continues_after_its_snapshot() {
    let folder = folder("rewritten");
    let with_log = |shards| {
        let log = ["--appendonly", "yes", "--appendfsync", "always"];
        let options = [&options(&folder)[..], &log].concat();
        ready(Server::with_options(shards, &options))
    };
    let before = {
        let (_server, mut client) = with_log(2);
        add_all_long(&mut client);
        for round in 0..400 {
            if round % 40 == 0 {
                // Fails if a rewrite is already in progress, which is sufficient.
                say(&mut client, &[b"BGREWRITEAOF"]);
            }
            change_long(&mut client, round);
        }
        digest(&mut client)
    };
    let (_server, mut client) = with_log(1);
    assert_eq!(digest(&mut client), before);
    let _ = std::fs::remove_dir_all(&folder);
}

fn is_saving(client: &mut Client) -> bool {
    let info = bytes(say(client, &[b"INFO", b"persistence"]));
    String::from_utf8_lossy(&info).contains("rdb_bgsave_in_progress:1")
}

#[test]
#[ignore = "starts the server"]
fn writes_are_refused_after_a_failed_snapshot() {
    let folder = folder("refused");
    let (_server, mut client) = ours(2, &folder);
    ok(&mut client, &[b"CONFIG", b"SET", b"save", b"3600 1000000"]);
    ok(&mut client, &[b"SET", b"key", b"value"]);
    // No file can replace a directory.
    let obstacle = folder.join("dump.rdb");
    std::fs::create_dir(&obstacle).expect("the directory can be created");
    let save = |client: &mut Client| {
        ok(client, &[b"BGSAVE"]);
        let end = Instant::now() + Duration::from_secs(20);
        while is_saving(client) {
            assert!(Instant::now() < end, "the snapshot does not end");
        }
        let info = bytes(say(client, &[b"INFO", b"persistence"]));
        String::from_utf8_lossy(&info).contains("rdb_last_bgsave_status:ok")
    };
    assert!(!save(&mut client));
    assert!(!ask(&mut client, "SAVE").is_ok());
    let refused =
        |reply: Reply| matches!(reply, Reply::Error(line) if line.starts_with("MISCONF "));
    assert!(refused(say(&mut client, &[b"SET", b"key", b"other"])));
    assert!(refused(say(&mut client, &[b"PING"])));
    assert_eq!(bytes(say(&mut client, &[b"GET", b"key"])), b"value");
    ok(&mut client, &[b"MULTI"]);
    ok(&mut client, &[b"GET", b"key"]);
    ok(&mut client, &[b"EXEC"]);
    std::fs::remove_dir(&obstacle).expect("the directory is empty");
    assert!(save(&mut client));
    ok(&mut client, &[b"SET", b"key", b"other"]);
    let _ = std::fs::remove_dir_all(&folder);
}

#[test]
#[ignore = "starts the server"]
fn a_killed_server_leaves_the_last_good_snapshot() {
    let (folder, mut random) = (folder("killed"), Random::new(3));
    let mut expected = None;
    for round in 0..6_u64 {
        let (server, mut client) = ours(2, &folder);
        if let Some(expected) = &expected {
            assert_eq!(&digest(&mut client), expected, "round {round}");
        }
        let prefix = format!("round-{round}");
        ok(
            &mut client,
            &[b"DEBUG", b"POPULATE", b"3000", prefix.as_bytes()],
        );
        ok(&mut client, &[b"SAVE"]);
        expected = Some(digest(&mut client));
        ok(
            &mut client,
            &[b"CONFIG", b"SET", b"rdb-key-save-delay", b"100"],
        );
        ok(&mut client, &[b"SET", b"never", b"saved"]);
        ok(&mut client, &[b"BGSAVE"]);
        std::thread::sleep(Duration::from_millis(random.below(150)));
        // The server is killed here.
        drop(server);
    }
    let _ = std::fs::remove_dir_all(&folder);
}

#[test]
#[ignore = "starts the server"]
fn a_snapshot_has_the_version_that_its_contents_need() {
    let folder = folder("version");
    let (_server, mut client) = ours(2, &folder);
    let mut version = |lines: &[&str]| {
        for line in lines {
            let reply = client.ask(line).expect("the server answers");
            assert!(!matches!(reply, Reply::Error(_)), "{line}: {reply}");
        }
        ok(&mut client, &[b"SAVE"]);
        let bytes = std::fs::read(folder.join("dump.rdb")).expect("the snapshot exists");
        String::from_utf8_lossy(&bytes[..9]).into_owned()
    };
    assert_eq!(version(&["HSET h f 1 g 1"]), "REDIS0010");
    assert_eq!(version(&["HEXPIRE h 1000 FIELDS 1 f"]), "REDIS0012");
    assert_eq!(version(&["HPERSIST h FIELDS 1 f"]), "REDIS0010");
    let asked = ["CONFIG SET rdb-version 12", "HEXPIRE h 1000 FIELDS 1 f"];
    assert_eq!(version(&asked), "REDIS0012");
    assert_eq!(version(&["DEL h"]), "REDIS0011");
    let _ = std::fs::remove_dir_all(&folder);
}

/// The seen and active times of the consumers of `key`.
fn consumer_times(client: &mut Client, key: &str) -> Vec<i64> {
    let info = ask(client, &format!("XINFO STREAM {key} FULL COUNT 1"));
    let leaves = info.leaves();
    let times = leaves
        .windows(2)
        .filter(|pair| pair[0].to_string().contains("-time"));
    times.filter_map(|pair| pair[1].number()).collect()
}

#[test]
#[ignore = "starts the server and redis-server"]
fn consumers_keep_their_active_time_in_a_form_that_redis_7_0_reads() {
    let folder = folder("active");
    let (server, mut client) = ours(2, &folder);
    // The long stream is written in pieces.
    for (key, entries) in [("short", 1), ("long", 5000)] {
        (0..entries).for_each(|_| _ = client.queue(&format!("XADD {key} * f v")));
        client.queue(&format!("XGROUP CREATE {key} g 0"));
        client.queue(&format!("XGROUP CREATECONSUMER {key} g never"));
        client.queue(&format!("XREADGROUP GROUP g once NOACK STREAMS {key} >"));
        client.queue(&format!("XCLAIM {key} g once 0 0-1 FORCE"));
        client.flush().expect("the server answers");
        ask(&mut client, "DEBUG SLEEP 0.005");
        ask(
            &mut client,
            &format!("XREADGROUP GROUP g once STREAMS {key} >"),
        );
    }
    let before = ["short", "long"].map(|key| consumer_times(&mut client, key));
    assert!(
        before
            .iter()
            .all(|times| times.len() == 4 && times[1] == -1),
        "{before:?}"
    );
    let payload = bytes(ask(&mut client, "DUMP short"));
    ok(&mut client, &[b"RESTORE", b"copy", b"0", &payload]);
    assert_eq!(consumer_times(&mut client, "copy"), before[0]);
    ok(&mut client, &[b"DEBUG", b"RELOAD"]);
    assert_eq!(
        ["short", "long"].map(|key| consumer_times(&mut client, key)),
        before
    );
    drop(server);
    let (_redis, mut client) = ready(Server::redis(&options(&folder)));
    assert_eq!(ask(&mut client, "XLEN long").number(), Some(5000));
    ok(&mut client, &[b"RESTORE", b"other", b"0", &payload]);
    std::fs::remove_dir_all(folder).expect("the folder can be removed");
}

#[test]
#[ignore = "starts the server"]
fn snapshots_in_the_background_count_as_forks() {
    let (_server, mut client) = ready(Server::start(2));
    for (line, forks) in [("SAVE", 0), ("BGSAVE", 1), ("BGREWRITEAOF", 2)] {
        ask(&mut client, line);
        until("the snapshot has ended", || {
            let fields = [
                "rdb_bgsave_in_progress",
                "aof_rewrite_in_progress",
                "aof_rewrite_scheduled",
            ];
            fields.map(|name| count(&mut client, "persistence", name)) == [0; 3]
        });
        assert_eq!(count(&mut client, "stats", "total_forks"), forks, "{line}");
    }
}

#[test]
#[ignore = "starts the server"]
fn an_element_above_the_memory_limit_of_snapshots_is_saved() {
    let folder = folder("large-element");
    let (_server, mut client) = ours(1, &folder);
    ok(&mut client, &[b"HSET", b"h", b"f", &vec![b'x'; 8 << 20]]);
    assert!(
        ask(
            &mut client,
            "CONFIG SET snapshot-memory-limit 1mb rdbcompression no"
        )
        .is_ok()
    );
    ok(&mut client, &[b"SAVE"]);
    let _ = std::fs::remove_dir_all(folder);
}

#[test]
#[ignore = "starts the server"]
fn a_compressed_snapshot_becomes_a_plain_base() {
    let folder = folder("plain-base");
    let plain = b"REDIS0010\xfe\0\0\x01k\x01v\xff\0\0\0\0\0\0\0\0";
    // A zstd frame with one raw block.
    let len = plain.len() as u8;
    let head = [0x28, 0xb5, 0x2f, 0xfd, 0x20, len, len * 8 + 1, 0, 0];
    std::fs::write(folder.join("dump.rdb"), [&head[..], plain].concat())
        .expect("it can be written");
    let options = [&options(&folder)[..], &["--appendonly", "yes"]].concat();
    let (_server, mut client) = ready(Server::with_options(1, &options));
    assert_eq!(bytes(ask(&mut client, "GET k")), b"v");
    let base = std::fs::read(folder.join("appendonlydir/appendonly.aof.1.base.rdb"));
    assert_eq!(base.expect("there is a base"), plain);
    let _ = std::fs::remove_dir_all(folder);
}

#[test]
#[ignore = "starts processes"]
fn flushed_keys_stay_away_after_a_kill() {
    const SCRIPT: &str = "EVAL redis.call('flushall');redis.call('set','new',1) 0";
    let flushes: [&[&str]; 6] = [
        &["FLUSHALL", "SET new 1"],
        &["MULTI", "FLUSHALL", "FLUSHALL", "SET new 1", "EXEC"],
        &["MULTI", "FLUSHALL", "SET new 1", "INFO", "EXEC"],
        &[SCRIPT],
        &["MULTI", SCRIPT, "EXEC"],
        &["MULTI", SCRIPT, "INFO", "EXEC"],
    ];
    for shards in [1, 4] {
        let (mut server, mut client) = ready(Server::spread(shards));
        for commands in flushes {
            // The new key makes the snapshot slow, so that a kill after an early reply would precede its end.
            for command in ["SET old 1", "SAVE", "CONFIG SET rdb-key-save-delay 50000"] {
                assert!(ask(&mut client, command).is_ok(), "{command}");
            }
            ok(&mut client, &[b"CONFIG", b"SET", b"save", b"3600 1"]);
            for command in commands {
                client.queue(command);
            }
            client.flush().expect("the commands are answered");
            server.kill();
            server.restart();
            (server, client) = ready(server);
            assert_eq!(
                ask(&mut client, "EXISTS old"),
                Reply::Integer(0),
                "{commands:?}"
            );
        }
    }
}
