//! `used_memory` of the real binary matches the existing data: it does not include data that was written to files, and is as
//! high after a restart. Memory of deleted data is returned to the system.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use darter_tests::real::crowd::{SetOnPanic, ask, connect};
use darter_tests::real::filling::{bytes, say};
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Client, Reply, Server};

fn open(folder: &Path) -> (Server, Client) {
    open_with(folder, &[])
}

fn open_with(folder: &Path, more: &[&str]) -> (Server, Client) {
    let folder = folder.to_str().expect("the path is UTF-8");
    let options = ["--dir", folder, "--appendonly", "yes"];
    let options = [&options[..], &["--enable-debug-command", "yes"], more].concat();
    let server = Server::with_options(2, &options);
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    wait_for(&mut client, "\nloading:0");
    (server, client)
}

fn info(client: &mut Client, section: &[u8]) -> String {
    String::from_utf8_lossy(&bytes(say(client, &[b"INFO", section]))).into_owned()
}

fn wait_for(client: &mut Client, line: &str) {
    let end = Instant::now() + Duration::from_secs(30);
    while !info(client, b"persistence").contains(line) {
        assert!(Instant::now() < end, "{line}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn used(client: &mut Client) -> i64 {
    // Each core updates its memory use ten times a second.
    std::thread::sleep(Duration::from_millis(250));
    let text = info(client, b"memory");
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix("used_memory:"));
    line.and_then(|number| number.parse().ok())
        .expect("INFO has this field")
}

fn ok(client: &mut Client, words: &[&[u8]]) {
    let reply = say(client, words);
    assert!(!matches!(reply, Reply::Error(_)), "{reply}");
}

const MEGABYTE: i64 = 1 << 20;

/// The log may pass through states above `maxmemory`, and its commands take memory, too.
#[test]
#[ignore = "starts the server"]
fn the_load_of_a_log_evicts_nothing() {
    let mut server = Server::with_options(
        2,
        &[
            "--appendonly",
            "yes",
            "--maxmemory",
            "10mb",
            "--maxmemory-policy",
            "allkeys-lru",
        ],
    );
    let mut client = connect(server.address());
    client
        .queue("CONFIG SET maxmemory 0")
        .queue("RPUSH list first")
        .queue("SETRANGE large 20000000 x");
    (0..20_000).for_each(|_| _ = client.queue("RPUSH list next"));
    client
        .queue("DEL large")
        .flush()
        .expect("the server answers");
    server.kill();
    server.restart();
    let mut client = connect(server.address());
    wait_for(&mut client, "\nloading:0");
    assert_eq!(ask(&mut client, "LLEN list"), Reply::Integer(20_001));
    assert_eq!(count(&mut client, "stats", "evicted_keys"), 0);
}

/// A load sends thousands of commands to each shard at once, and many wait for locks. Their buffers must not stay.
#[test]
#[ignore = "starts the server"]
fn the_load_of_a_log_leaves_no_memory_behind() {
    let mut server = Server::with_options(4, &["--appendonly", "yes"]);
    let mut client = connect(server.address());
    client.queue("RPUSH {a} job");
    for key in 0..5000 {
        client.queue(&format!("SET key:{} value", key % 100));
        client.queue("LMOVE {a} {b} LEFT LEFT");
        client.queue("LMOVE {b} {a} LEFT LEFT");
    }
    client.flush().expect("the server answers");
    server.kill();
    server.restart();
    let mut client = connect(server.address());
    until("the buffers of the load are free", || {
        count(&mut client, "persistence", "loading") == 0
            && count(&mut client, "memory", "mem_not_counted_for_evict") == 0
    });
}

#[test]
#[ignore = "starts the server"]
fn used_memory_does_not_include_written_files() {
    let folder = std::env::temp_dir().join(format!("darter-memory-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("the directory can be created");
    let (mut server, mut client) = open(&folder);
    let value = [b'v'; 100_000];
    for key in 0..100 {
        ok(&mut client, &[b"SET", key.to_string().as_bytes(), &value]);
    }
    let before = used(&mut client);
    assert!(before > 9 * MEGABYTE, "{before}");
    // Writes 100 MB to the log and 300 MB to base files, and reads 100 MB.
    for round in 0..30 {
        for key in 0..33 {
            ok(&mut client, &[b"SET", key.to_string().as_bytes(), &value]);
        }
        ok(&mut client, &[b"BGREWRITEAOF"]);
        wait_for(&mut client, "aof_rewrite_in_progress:0");
        if round % 3 == 0 {
            ok(&mut client, &[b"DEBUG", b"LOADAOF"]);
        }
    }
    let after = used(&mut client);
    assert!((after - before).abs() < MEGABYTE, "{before}, then {after}");
    // The server may end before it answers.
    let _ = client.ask("SHUTDOWN NOSAVE");
    while server.is_alive() {
        std::thread::sleep(Duration::from_millis(10));
    }
    let (_server, mut client) = open(&folder);
    let after = used(&mut client);
    assert!(
        (after - before).abs() < MEGABYTE,
        "{before} bytes before a restart, {after} after it"
    );
    std::fs::remove_dir_all(&folder).expect("the directory can be deleted");
}

#[test]
#[ignore = "starts the server"]
fn a_slow_disk_delays_only_writers() {
    let folder = std::env::temp_dir().join(format!("darter-slow-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("the directory can be created");
    // An automatic rewrite would disturb the test.
    let (server, mut client) = open_with(&folder, &["--auto-aof-rewrite-percentage", "0"]);
    let before = used(&mut client);
    ok(&mut client, &[b"DEBUG", b"AOF-FLUSH-SLEEP", b"3000000"]);
    let address = server.address();
    let writer = std::thread::spawn(move || {
        let mut writer = Client::connect(address).expect("the server accepts connections");
        let value = vec![b'v'; 1 << 20];
        (0..400).for_each(|_| ok(&mut writer, &[b"SET", b"key", &value]));
    });
    wait_for(&mut client, "aof_writers_wait_for_disk:1");
    let held = used(&mut client) - before;
    assert!(held < 200 * MEGABYTE, "{held} bytes wait for the disk");
    ok(&mut client, &[b"GET", b"other"]);
    assert!(
        !writer.is_finished(),
        "the writer does not wait for the disk"
    );
    ok(&mut client, &[b"DEBUG", b"AOF-FLUSH-SLEEP", b"0"]);
    writer
        .join()
        .expect("the writer ends once the disk works again");
    wait_for(&mut client, "aof_buffer_length:0");
    let after = used(&mut client) - before;
    assert!(after.abs() < 3 * MEGABYTE, "{after} bytes are not released");
    drop(server);
    std::fs::remove_dir_all(&folder).expect("the directory can be deleted");
}

#[test]
#[ignore = "starts the server"]
fn memory_of_deleted_keys_is_returned_by_an_idle_server() {
    let server = Server::with_options(2, &["--enable-debug-command", "yes"]);
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    let before = server.resident();
    ok(
        &mut client,
        &[b"DEBUG", b"POPULATE", b"300000", b"k", b"200"],
    );
    let most = server.resident();
    assert!(most > before + 60 * MEGABYTE as u64, "{before}, {most}");
    ok(&mut client, &[b"FLUSHALL"]);
    let end = Instant::now() + Duration::from_secs(30);
    while server.resident() > before + 20 * MEGABYTE as u64 {
        assert!(Instant::now() < end, "{most}, then {}", server.resident());
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Runs `work` while other clients make every core check the memory limit.
fn while_cores_are_busy(server: &Server, work: impl FnOnce()) {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = SetOnPanic(&is_done);
        let watcher = scope.spawn(|| {
            let mut client = connect(server.address());
            while !is_done.load(Ordering::Relaxed) {
                ask(&mut client, "DBSIZE");
            }
        });
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        is_done.store(true, Ordering::Relaxed);
        watcher.join().expect("the client does not panic");
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });
}

#[test]
#[ignore = "starts the server"]
fn the_buffers_of_commands_evict_no_keys_but_their_results_do() {
    let options = [
        "--enable-debug-command",
        "yes",
        "--rdbcompression",
        "no",
        "--maxmemory-policy",
        "allkeys-lru",
    ];
    let (server, target) = (Server::with_options(4, &options), Server::start(1));
    let mut client = connect(server.address());
    // The keys `a` and `b` are on two shards.
    for line in [
        "DEBUG POPULATE 3000 small 1000",
        "SETRANGE b 8000000 x",
        "SET a x",
    ] {
        ask(&mut client, line);
    }
    let limit = used(&mut client) + 2 * MEGABYTE;
    ok(
        &mut client,
        &[
            b"CONFIG",
            b"SET",
            b"maxmemory",
            limit.to_string().as_bytes(),
        ],
    );
    let migrate = format!(
        "MIGRATE 127.0.0.1 {} b 0 60000 COPY",
        target.address().port()
    );
    let table = "local t = {} for i = 1, 50000 do t[i] = string.rep('x', 100) .. i end";
    let copy = "return #redis.call('get', KEYS[2])";
    let commands: [&[&str]; 4] = [
        &migrate.split(' ').collect::<Vec<_>>(),
        &["BITOP", "OR", "b", "a", "b"],
        &["EVAL", table, "0"],
        &["EVAL", copy, "2", "a", "b"],
    ];
    for words in commands {
        while_cores_are_busy(&server, || {
            let reply = client
                .queue_words(words)
                .flush()
                .expect("the server answers");
            assert!(
                !matches!(reply[0], Reply::Error(_)),
                "{words:?}: {}",
                reply[0]
            );
            assert_eq!(count(&mut client, "stats", "evicted_keys"), 0, "{words:?}");
        });
    }
    ask(&mut client, "COPY b a REPLACE");
    until("the copy counts as data", || {
        count(&mut client, "stats", "evicted_keys") > 0
    });
}
