//! The real binary with a disk that is slower than its clients: a cache must keep its keys, no write may wait for long, and a
//! kill must lose nothing.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use darter_tests::real::filling::{bytes, say};
use darter_tests::real::harm::{with_hanging_writes, with_slow_writes};
use darter_tests::real::{Client, Reply, Scene, Server};

/// A server whose disk can be slowed down.
struct SlowServer {
    files: Scene,
    server: Server,
    client: Client,
}

impl SlowServer {
    fn new(name: &str, options: &[&str]) -> SlowServer {
        SlowServer::on_disk(with_slow_writes, name, options)
    }

    fn on_disk(disk: fn(&Path, &Path) -> Command, name: &str, options: &[&str]) -> SlowServer {
        let files = Scene::new(name);
        let command = disk(files.folder(), &files.folder().join("slow"));
        let mut server = Server::by(command, 2, options);
        let client = connected(&mut server);
        let slow = SlowServer {
            files,
            server,
            client,
        };
        slow.slow_down(true);
        slow
    }

    fn slow_down(&self, is_slow: bool) {
        let fault = self.files.folder().join("slow");
        let done = match is_slow {
            true => std::fs::write(fault, ""),
            false => std::fs::remove_file(fault),
        };
        done.expect("the test owns the directory");
    }

    /// Sets `count` keys to strings of `size` bytes, in batches. Returns the longest time for a batch.
    fn fill(&mut self, count: usize, size: usize) -> Duration {
        let value = vec![b'v'; size];
        let together = (500_000 / size).max(1);
        let mut longest = Duration::ZERO;
        let keys: Vec<usize> = (0..count).collect();
        for keys in keys.chunks(together) {
            let began = Instant::now();
            for key in keys {
                let key = format!("key{key}");
                self.client
                    .queue_words(&[b"SET".as_slice(), key.as_bytes(), &value]);
            }
            let replies = self.client.flush().expect("the server answers");
            let refused = replies.iter().find(|reply| !reply.is_ok());
            assert!(refused.is_none(), "{}", refused.unwrap_or(&Reply::Null));
            longest = longest.max(began.elapsed());
        }
        longest
    }

    fn info(&mut self, section: &str) -> String {
        let text = say(&mut self.client, &[b"INFO", section.as_bytes()]);
        String::from_utf8_lossy(&bytes(text)).into_owned()
    }

    fn figure(&mut self, section: &str, name: &str) -> u64 {
        let text = self.info(section);
        let line = text
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        let figure = line.and_then(|figure| figure.trim().parse().ok());
        figure.unwrap_or_else(|| panic!("{name} has no number in {text}"))
    }

    fn keys(&mut self) -> i64 {
        let reply = say(&mut self.client, &[b"DBSIZE"]);
        reply.number().expect("DBSIZE is a number")
    }

    fn wait_for(&mut self, section: &str, line: &str) {
        let end = Instant::now() + Duration::from_secs(60);
        while !self.info(section).lines().any(|it| it == line) {
            assert!(Instant::now() < end, "{line} never appears");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Connects a client once the server has loaded its data.
fn connected(server: &mut Server) -> Client {
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    while matches!(say(&mut client, &[b"PING"]), Reply::Error(_)) {
        std::thread::sleep(Duration::from_millis(20));
    }
    client
}

const MEGABYTE: u64 = 1 << 20;

#[test]
#[ignore = "starts the server"]
fn unwritten_log_data_causes_no_evictions() {
    let options = ["--appendonly", "yes", "--maxmemory", "13mb"];
    let policy = ["--maxmemory-policy", "allkeys-lru"];
    let mut slow = SlowServer::new("slow-log", &[&options[..], &policy].concat());
    // The keys need 9 MB, and up to 5 MB wait for the disk.
    for _ in 0..3 {
        slow.fill(8000, 1000);
    }
    assert!(slow.figure("memory", "mem_not_counted_for_evict") > MEGABYTE);
    assert_eq!(slow.figure("stats", "evicted_keys"), 0);
    assert_eq!(slow.keys(), 8000);
}

/// Starts a snapshot of a full cache.
fn snapshot_of_a_full_cache(name: &str, more: &[&str]) -> (SlowServer, i64) {
    let options = ["--maxmemory", "30mb", "--maxmemory-policy", "allkeys-lru"];
    let options = [&options[..], &["--rdbcompression", "no"], more].concat();
    let mut slow = SlowServer::new(name, &options);
    slow.fill(500, 100_000);
    let keys = slow.keys();
    assert!((150..320).contains(&keys), "{keys}");
    let reply = say(&mut slow.client, &[b"BGSAVE"]);
    assert!(matches!(reply, Reply::Simple(_)), "{reply}");
    (slow, keys)
}

#[test]
#[ignore = "starts the server"]
fn a_cache_keeps_its_size_while_a_snapshot_is_written() {
    let (mut slow, before) = snapshot_of_a_full_cache("slow-save", &[]);
    slow.fill(500, 100_000);
    assert!(
        slow.info("persistence")
            .contains("rdb_bgsave_in_progress:1")
    );
    assert!(slow.figure("memory", "mem_not_counted_for_evict") > 10 * MEGABYTE);
    let after = slow.keys();
    assert!(after > before * 8 / 10, "{before}, then {after}");
    slow.slow_down(false);
    slow.wait_for("persistence", "rdb_bgsave_in_progress:0");
    slow.wait_for("persistence", "rdb_last_bgsave_status:ok");
    slow.wait_for("memory", "mem_not_counted_for_evict:0");
    let used = slow.figure("memory", "used_memory");
    assert!(used < 32 * MEGABYTE, "{used}");
}

#[test]
#[ignore = "starts the server"]
fn a_snapshot_that_needs_too_much_memory_is_aborted() {
    let limit = ["--snapshot-memory-limit", "8mb", "--save", "3600 1"];
    let (mut slow, before) = snapshot_of_a_full_cache("large-save", &limit);
    slow.fill(500, 100_000);
    slow.wait_for("persistence", "rdb_last_bgsave_status:err");
    slow.wait_for("memory", "mem_not_counted_for_evict:0");
    slow.fill(500, 100_000);
    let after = slow.keys();
    assert!(after > before * 8 / 10, "{before}, then {after}");
}

#[test]
#[ignore = "starts the server"]
fn the_memory_limit_of_a_snapshot_holds_on_a_disk_that_has_stopped() {
    let options = ["--snapshot-memory-limit", "8mb", "--rdbcompression", "no"];
    let mut slow = SlowServer::on_disk(with_hanging_writes, "stopped-save", &options);
    slow.fill(60_000, 1000);
    let reply = say(&mut slow.client, &[b"BGSAVE"]);
    assert!(matches!(reply, Reply::Simple(_)), "{reply}");
    // The walks pause when 2 MiB wait for the disk. No chunk is sent after that.
    let mut saved = 0;
    loop {
        std::thread::sleep(Duration::from_millis(200));
        let now = slow.figure("persistence", "current_save_keys_processed");
        if now > 0 && now == saved {
            break;
        }
        saved = now;
    }
    assert!(say(&mut slow.client, &[b"FLUSHDB"]).is_ok());
    let end = Instant::now() + Duration::from_secs(60);
    while slow.figure("memory", "used_memory") > 32 * MEGABYTE {
        assert!(Instant::now() < end, "the snapshot keeps the deleted keys");
        std::thread::sleep(Duration::from_millis(20));
    }
    slow.slow_down(false);
    slow.wait_for("persistence", "rdb_last_bgsave_status:err");
}

#[test]
#[ignore = "starts the server"]
fn long_values_are_evicted_while_a_snapshot_is_written() {
    let options = ["--maxmemory", "30mb", "--maxmemory-policy", "allkeys-lru"];
    let mut slow = SlowServer::new("long-save", &options);
    slow.fill(20, 2_000_000);
    let reply = say(&mut slow.client, &[b"BGSAVE"]);
    assert!(matches!(reply, Reply::Simple(_)), "{reply}");
    slow.fill(30, 2_000_000);
    let keys = slow.keys();
    assert!(keys >= 8, "{keys}");
}

#[test]
#[ignore = "starts the server"]
fn writes_are_delayed_briefly_and_a_kill_loses_nothing() {
    let options = [
        "--appendonly",
        "yes",
        "--auto-aof-rewrite-percentage",
        "0",
        "--latency-monitor-threshold",
        "20",
    ];
    let mut slow = SlowServer::new("slow-kill", &options);
    let began = Instant::now();
    let mut written = None;
    let value = [b'v'; 1000];
    let mut longest = Duration::ZERO;
    while began.elapsed() < Duration::from_secs(10) {
        let sent = Instant::now();
        for _ in 0..100 {
            slow.client
                .queue_words(&[b"RPUSH".as_slice(), b"list", &value]);
        }
        let replies = slow.client.flush().expect("the server answers");
        written = replies.last().and_then(Reply::number);
        longest = longest.max(sent.elapsed());
    }
    // Usually it takes a tenth of a second. If writes only stopped at 128 MiB of waiting data, they would stop for 13 seconds.
    assert!(longest < Duration::from_secs(2), "{longest:?}");
    let events = say(&mut slow.client, &[b"LATENCY", b"LATEST"]).to_string();
    assert!(events.contains("aof-write-alone"), "{events}");
    slow.server.kill();
    slow.slow_down(false);
    slow.server.restart();
    slow.client = connected(&mut slow.server);
    let reply = say(&mut slow.client, &[b"LLEN", b"list"]);
    assert!(written.is_some());
    assert_eq!(reply.number(), written);
}

#[test]
#[ignore = "starts the server"]
fn many_cores_leave_enough_memory_for_keys() {
    let options = ["--maxmemory", "4mb", "--maxmemory-policy", "allkeys-lru"];
    let server = Server::with_options(16, &options);
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    for keys in 0..200 {
        for key in 0..100 {
            client.queue(&format!("SET key{keys}:{key} {key:0100}"));
        }
        let replies = client.flush().expect("the server answers");
        assert!(replies.iter().all(Reply::is_ok), "{}", replies[0]);
    }
    // Redis keeps 10,000 keys.
    let kept = say(&mut client, &[b"DBSIZE"]).number();
    assert!(kept.is_some_and(|kept| kept > 6000), "{kept:?}");
}
