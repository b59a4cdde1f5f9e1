//! Servers with more data than `maxmemory`. `TIER_SECONDS` sets the duration of the long run.

#![allow(
    clippy::print_stdout,
    reason = "figures are for whoever runs it by hand"
)]

use std::io::{Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use darter_tests::real::harm::{refusing, with_hanging_tier};
use darter_tests::real::replicas::{count, follow, info, until};
use darter_tests::real::{Client, Reply, Scene, Server, filling, free_address, run_to_end};
use darter_tests::seeds::number;
use engine::random::Random;

pub(crate) const MEMORY: u64 = 16 << 20;
const VALUE: u64 = 4096;
/// Number of values that are as large as memory.
pub(crate) const KEYS: u64 = MEMORY / VALUE;
const DEBUG: [&str; 2] = ["--enable-debug-command", "yes"];

pub(crate) fn options<'a>(more: &[&'a str]) -> Vec<&'a str> {
    [
        &[
            "--tier-dir",
            ".",
            "--maxmemory",
            "16mb",
            // An automatic snapshot would refuse the snapshots that tests request.
            "--save",
            "",
            "--repl-diskless-sync-delay",
            "0",
        ][..],
        &DEBUG,
        more,
    ]
    .concat()
}

pub(crate) fn connect(server: &Server) -> Client {
    let mut client = Client::connect(server.address()).expect("the server runs");
    until("the load ends", || {
        info(&mut client, "persistence", "loading") == "0"
    });
    client.set_patience(Duration::from_secs(120));
    client
}

pub(crate) fn ask(client: &mut Client, command: &str) -> Reply {
    client.ask(command).expect("the server answers")
}

pub(crate) fn tier(client: &mut Client, name: &str) -> u64 {
    count(client, "tiering", &format!("tier_{name}"))
}

pub(crate) fn value(key: u64) -> String {
    format!("{key:016}").repeat(VALUE as usize / 16)
}

/// Like [`value`], for a list or stream, whose nodes would compress that text. A node has room for only one job.
pub(crate) fn job_text(job: u64) -> String {
    static FILLER: LazyLock<String> =
        LazyLock::new(|| filling::incompressible_text(VALUE as usize - 16, 1));
    format!("{job:016}{}", *FILLER)
}

/// Sends a command for each key, and returns the replies.
pub(crate) fn for_each(
    client: &mut Client,
    keys: Range<u64>,
    command: impl Fn(u64) -> String,
) -> Vec<Reply> {
    let batch = |first: u64| {
        for key in first..keys.end.min(first + 64) {
            client.queue(&command(key));
        }
        client.flush().expect("the server answers")
    };
    keys.clone().step_by(64).flat_map(batch).collect()
}

/// Sets keys. Returns those that were not refused for lack of memory.
fn fill(client: &mut Client, keys: Range<u64>) -> Vec<u64> {
    let replies = for_each(client, keys.clone(), |key| {
        format!("SET {key} {}", value(key))
    });
    assert!(
        replies
            .iter()
            .all(|reply| reply.is_ok() || reply.to_string().starts_with("-OOM"))
    );
    keys.zip(replies)
        .filter(|(_, reply)| reply.is_ok())
        .map(|(key, _)| key)
        .collect()
}

fn verify(client: &mut Client, keys: &[u64]) {
    for (key, reply) in keys
        .iter()
        .zip(for_each(client, 0..keys.len() as u64, |at| {
            format!("GET {}", keys[at as usize])
        }))
    {
        assert!(
            reply == Reply::Bulk(Some(value(*key).into())),
            "key {key}: {reply}"
        );
    }
}

/// Checks the highest resident memory that the process has had.
pub(crate) fn assert_memory_kept(client: &mut Client) {
    let status = std::fs::read_to_string(format!(
        "/proc/{}/status",
        count(client, "server", "process_id")
    ))
    .expect("it runs");
    let bytes = |name| {
        status.lines().find_map(|line| {
            line.strip_prefix(name)?
                .trim()
                .strip_suffix(" kB")?
                .parse::<u64>()
                .ok()
        })
    };
    // The code of a debug build is larger than the whole allowance.
    let peak =
        (bytes("VmHWM:").expect("it is listed") - bytes("RssFile:").expect("it is listed")) << 10;
    assert!(peak < MEMORY / 4 * 5 + (32 << 20), "{} MiB", peak >> 20);
}

#[test]
#[ignore = "starts the server"]
fn ten_times_the_memory_is_served_saved_loaded_and_replicated() {
    let scene = Scene::new("tier-snapshot");
    let mut server = Server::with_options(
        2,
        &options(&["--dir", &scene.path(""), "--rdbcompression", "no"]),
    );
    let mut client = connect(&server);
    let keys = fill(&mut client, 0..10 * KEYS);
    assert_eq!(keys.len() as u64, 10 * KEYS);
    assert!(ask(&mut client, "SAVE").is_ok());
    assert_eq!(
        (
            tier(&mut client, "promotions"),
            tier(&mut client, "blocking_reads")
        ),
        (0, 0)
    );
    assert_memory_kept(&mut client);
    verify(
        &mut connect(&Server::redis(&["--dir", &scene.path("")])),
        &keys,
    );

    server.kill();
    server.restart();
    let replica = Server::with_options(3, &options(&["--io-backend", "epoll"]));
    let mut clients = [connect(&server), connect(&replica)];
    follow(&mut clients[1], server.address());
    for client in &mut clients {
        verify(client, &keys);
        assert_memory_kept(client);
        assert!(count(client, "memory", "used_memory_peak") < 3 * MEMORY);
    }
    assert!(ask(&mut clients[0], "FLUSHALL").is_ok());
    until("the files shrink", || {
        tier(&mut clients[1], "file_bytes") < 4 << 20
    });
    assert_eq!(scene.names(""), ["dump.rdb"]);
}

#[test]
#[ignore = "starts the server"]
fn a_load_of_large_values_raises_no_alarm() {
    let scene = Scene::new("tier-large");
    let more = [
        "--dir",
        &scene.path(""),
        "--logfile",
        "log",
        "--rdbcompression",
        "no",
    ];
    let source = Server::with_options(2, &more);
    let mut client = connect(&source);
    fill(&mut client, 0..KEYS);
    for_each(&mut client, 0..12, |key| {
        format!("SETRANGE {key} {} x", MEMORY / 4)
    });
    assert!(ask(&mut client, "SAVE").is_ok());
    let server = Server::with_options(2, &options(&more));
    assert_eq!(
        ask(&mut connect(&server), "DBSIZE").number(),
        Some(KEYS as i64)
    );
    let log = std::fs::read_to_string(scene.path("log")).expect("there is a log");
    assert!(!log.contains("Memory is full"), "{log}");
}

#[test]
#[ignore = "starts the server"]
fn a_cache_keeps_its_keys_over_a_restart() {
    for has_log in ["no", "yes"] {
        let more = [
            "--maxmemory",
            "10mb",
            "--maxmemory-policy",
            "allkeys-lru",
            "--appendonly",
            has_log,
            "--auto-aof-rewrite-percentage",
            "0",
            "--rdbcompression",
            "no",
        ];
        let mut server = Server::with_options(2, &options(&more));
        let mut client = connect(&server);
        let keys = fill(&mut client, 0..5 * KEYS);
        match has_log {
            "yes" => {
                // The journal then has nothing that the file lacks, so the start needs no memory for it.
                ask(&mut client, "WAITAOF 1 0 0");
                server.kill();
            }
            _ => assert!(client.ask("SHUTDOWN SAVE").is_err()),
        }
        until("the server ends", || !server.is_alive());
        server.restart();
        let mut client = connect(&server);
        verify(&mut client, &keys);
        assert_memory_kept(&mut client);
    }
}

#[test]
#[ignore = "starts the server"]
fn each_way_of_reading_beside_epoll_gives_all_values() {
    const EPERM: i32 = 1;
    let scene = Scene::new("tier-reads");
    let system = Command::new("stat")
        .args(["-f", "-c", "%T"])
        .arg(scene.folder())
        .output();
    let allows_aio = matches!(
        &system.expect("stat runs").stdout[..],
        b"ext2/ext3\n" | b"xfs\n"
    );
    for (refused, way) in [
        ("io_uring_setup", "aio"),
        ("io_submit", "aio"),
        ("io_setup", "threads"),
    ] {
        let command = refusing(scene.folder(), refused..=refused, EPERM);
        let server = Server::by(
            command,
            2,
            &options(&["--io-backend", "epoll", "--dir", &scene.path("")]),
        );
        let (mut client, mut writer) = (connect(&server), connect(&server));
        if allows_aio {
            assert_eq!(info(&mut client, "tiering", "tier_io"), way);
        }
        let keys = fill(&mut client, 0..2 * KEYS);
        // A write that extends the file locks it, so concurrent reads get EAGAIN and are repeated on threads.
        std::thread::scope(|scope| {
            scope.spawn(|| fill(&mut writer, 2 * KEYS..4 * KEYS));
            verify(&mut client, &keys);
        });
        assert!(tier(&mut client, "reads") > KEYS, "{refused}");
        assert_eq!(tier(&mut client, "errors"), 0, "{refused}");
    }
}

#[test]
#[ignore = "starts the server"]
fn values_in_use_return_to_memory_and_stay_during_a_scan() {
    let began = Instant::now();
    let server = Server::with_options(2, &options(&[]));
    let mut client = connect(&server);
    let keys = fill(&mut client, 0..4 * KEYS);
    until("a round needs no read", || {
        let reads = tier(&mut client, "reads");
        verify(&mut client, &keys[..KEYS as usize / 4]);
        tier(&mut client, "reads") == reads
    });
    assert!(tier(&mut client, "promotions") > 0);

    // Ages count in whole seconds, and the keys that were written last must be about as old as the first.
    std::thread::sleep(began.elapsed() + Duration::from_secs(2));
    let (in_use, others) = keys.split_at(KEYS as usize / 4);
    verify(&mut client, in_use);
    verify(&mut client, &others[..2 * KEYS as usize]);
    let reads = tier(&mut client, "reads");
    verify(&mut client, in_use);
    // Offloading compares only a sample of the values, so it also moves a few that are in use.
    let displaced = tier(&mut client, "reads") - reads;
    assert!(displaced < in_use.len() as u64 / 4, "{displaced}");
}

#[test]
#[ignore = "starts the server"]
fn a_full_tier_refuses_or_evicts_as_the_policy_says() {
    let server = Server::with_options(2, &options(&["--tier-max-size", "200%"]));
    let mut client = connect(&server);
    let keys = fill(&mut client, 0..4 * KEYS);
    assert!(
        (2 * KEYS..3 * KEYS).contains(&(keys.len() as u64)),
        "{}",
        keys.len()
    );
    assert_eq!(info(&mut client, "tiering", "tier_status"), "full");
    verify(&mut client, &keys);
    ask(&mut client, "CONFIG SET maxmemory-policy allkeys-lru");
    assert_eq!(fill(&mut client, 4 * KEYS..8 * KEYS).len() as u64, 4 * KEYS);
    assert!(tier(&mut client, "file_bytes") <= 2 * MEMORY + (4 << 20));
    assert!(ask(&mut client, "DBSIZE").number() > Some(3 * KEYS as i64 / 2));
}

#[test]
#[ignore = "starts the server"]
fn memory_that_is_full_of_keys_refuses_writes() {
    let server = Server::with_options(2, &options(&[]));
    let mut client = connect(&server);
    let replies = for_each(&mut client, 0..KEYS, |key| format!("SET {} 1", value(key)));
    assert!(replies[replies.len() - 1].to_string().starts_with("-OOM"));
    assert_eq!(
        info(&mut client, "tiering", "tier_status"),
        "keys_fill_memory"
    );
    ask(&mut client, "FLUSHALL");
    assert_eq!(fill(&mut client, 0..2 * KEYS).len() as u64, 2 * KEYS);
}

#[test]
#[ignore = "starts the server"]
fn a_full_disk_loses_nothing_and_is_used_again() {
    let server = Server::with_file_limit(4 << 20, 2, &options(&[]));
    let mut client = connect(&server);
    let mut keys = fill(&mut client, 0..2 * KEYS);
    assert!((keys.len() as u64) < 2 * KEYS);
    assert_eq!(info(&mut client, "tiering", "tier_status"), "failing");
    verify(&mut client, &keys);
    server.lift_file_limit();
    until("the disk is used again", || {
        info(&mut client, "tiering", "tier_status") == "ok"
    });
    fill(&mut client, 2 * KEYS..4 * KEYS);
    keys.extend(2 * KEYS..4 * KEYS);
    verify(&mut client, &keys);
}

#[test]
#[ignore = "starts the server"]
fn writers_wait_for_a_slow_disk_and_readers_go_on() {
    let scene = Scene::new("tier-hanging");
    let fault = scene.folder().join("fault");
    let more = [
        "--maxmemory-policy",
        "allkeys-lru",
        "--tier-read-timeout",
        "200000",
    ];
    let server = Server::by(
        with_hanging_tier(scene.folder(), &fault),
        2,
        &options(&more),
    );
    let (mut client, mut writer) = (connect(&server), connect(&server));
    std::fs::write(&fault, "").expect("the folder exists");
    let writer = std::thread::spawn(move || fill(&mut writer, 0..5 * KEYS));
    until("the writer waits", || tier(&mut client, "write_waits") > 0);
    verify(&mut client, &Vec::from_iter(0..KEYS / 4));
    assert!(!writer.is_finished());
    std::fs::remove_file(&fault).expect("the file exists");
    writer.join().expect("all writes are answered");
    verify(&mut client, &Vec::from_iter(0..5 * KEYS));
    assert_memory_kept(&mut client);
}

#[test]
#[ignore = "starts the server"]
fn a_tier_that_cannot_work_is_refused() {
    for (options, reason) in [
        (&["--tier-dir", "."][..], "needs maxmemory"),
        (
            &["--tier-dir", "/no/such/folder", "--maxmemory", "1gb"],
            "/no/such/folder",
        ),
        (&["--tier-max-size", "0%"], "above 0"),
        (&["--tier-max-size", "100"], "at least 1mb"),
    ] {
        let (status, output) = run_to_end(options);
        assert!(status == 1 && output.contains(reason), "{output}");
    }
    let server = Server::with_options(1, &options(&[]));
    assert!(
        ask(&mut connect(&server), "CONFIG SET maxmemory 0")
            .to_string()
            .contains("needs maxmemory")
    );
}

#[test]
#[ignore = "starts the server"]
fn soak_a_replica_that_cannot_read_a_value_gets_a_full_copy() {
    let (primary, replica) = (
        Server::with_options(1, &options(&[])),
        Server::with_options(1, &options(&[])),
    );
    let (mut client, mut follower) = (connect(&primary), connect(&replica));
    fill(&mut client, 0..3 * KEYS);
    follow(&mut follower, primary.address());
    let descriptors = std::fs::read_dir(format!(
        "/proc/{}/fd",
        count(&mut follower, "server", "process_id")
    ))
    .expect("it runs");
    let is_tier = |path: &PathBuf| {
        path.metadata()
            .is_ok_and(|it| it.nlink() == 0 && it.len() > MEMORY)
    };
    let file = descriptors.flatten().map(|it| it.path()).find(is_tier);
    std::fs::write(file.expect("it has a nameless file"), "").expect("the file can be emptied");

    for_each(&mut client, 0..100, |key| format!("APPEND {key} x"));
    until("the replica asks for a full copy, after a minute", || {
        count(&mut client, "stats", "sync_full") == 2
    });
    assert_digests(&mut client, &mut follower, &mut connect(&primary));
}

#[test]
#[ignore = "starts the server"]
fn clients_of_memcached_use_cold_values() {
    let address = free_address();
    let server = Server::with_options(
        2,
        &options(&[
            "--tier-always",
            "yes",
            "--memcached-port",
            &address.port().to_string(),
        ]),
    );
    let (mut client, mut socket) = (
        connect(&server),
        TcpStream::connect(address).expect("the port is open"),
    );
    socket
        .set_read_timeout(Some(Duration::from_secs(30)))
        .expect("the timeout is valid");
    for (request, expected) in [
        ("set a 0 0 1;1;set b 7 0 1;x;", "STORED;STORED;"),
        ("incr a 4;append b 0 0 1;y;", "5;STORED;"),
        ("add b 0 0 1;z;touch a 99;", "NOT_STORED;TOUCHED;"),
        ("get a b;", "VALUE a 0 1;5;VALUE b 7 2;xy;END;"),
    ] {
        let [request, expected] = [request, expected].map(|it| it.replace(';', "\r\n"));
        let mut reply = vec![0; expected.len()];
        socket
            .write_all(request.as_bytes())
            .and_then(|()| socket.read_exact(&mut reply))
            .expect("the server answers");
        assert_eq!(String::from_utf8_lossy(&reply), expected);
        until("both values are cold", || tier(&mut client, "keys") == 2);
    }
}

/// Queues writes that depend only on the seed and the data. Their values have about 4 KiB on average.
fn queue_writes(client: &mut Client, keys: u64, seed: u64) {
    let random = &mut Random::new(seed);
    for _ in 0..32 {
        let (n, m, part) = (
            random.below(keys / 8),
            random.below(keys / 8),
            random.below(4),
        );
        let text = format!("{:016x}", random.next_u64()).repeat(1 + random.below(250) as usize);
        let commands = match random.below(16) {
            0 if n % 512 == 0 => format!("SETRANGE large{n} {} {text}", random.below(600_000)),
            0 | 1 => format!("SET s{n} {text}{text}"),
            2 => format!("APPEND s{n} {text}; GETRANGE s{m} 0 99"),
            3 => format!("RPUSH l{n} {text} {text}; LTRIM l{n} -3 -1; LMOVE l{n} l{m} LEFT RIGHT"),
            4 | 5 => {
                format!("HSET h{n} f{part} {text}; HEXPIREAT h{m} 4000000000 FIELDS 1 f{part}")
            }
            6 => format!(
                "SADD t{n} {text}; SUNIONSTORE t{m} t{n}; DEL t{}",
                random.below(keys / 8)
            ),
            7 => format!(
                "MULTI; ZADD z{n} {seed} {text}; ZREMRANGEBYRANK z{n} 0 -4; ZRANGE z{m} 0 0; EXEC"
            ),
            8 => format!("XADD x{n} MAXLEN 3 {seed}-* f {text}"),
            9 => format!("JSON.SET j{n} $ {{\"n\":1,\"t\":\"{text}\"}}; JSON.NUMINCRBY j{m} $.n 1"),
            10 => format!("BF.ADD b{n} {part}; PFADD p{n} {seed}"),
            11 => format!(
                "EVAL return{{redis.call('APPEND',KEYS[1],'x'),redis.call('LPOP',KEYS[2])}} 2 s{n} l{m}"
            ),
            12 => format!("RENAME s{n} s{m}; EXPIREAT h{n} 4000000000"),
            13 => format!("COPY z{n} z{m} REPLACE; MGET s{n} s{m}"),
            _ => {
                filling::queue(
                    client.queue(&format!("DEL r{n}")),
                    format!("r{n}").as_bytes(),
                    random,
                );
                continue;
            }
        };
        commands
            .split("; ")
            .for_each(|command| _ = client.queue(command));
    }
}

/// Compares both with `reference`. The digest of cold values can outlast the period of pings, so the offsets need not stand still.
fn assert_digests(primary: &mut Client, replica: &mut Client, reference: &mut Client) {
    let offset = |client: &mut Client| count(client, "replication", "master_repl_offset");
    let end = offset(primary);
    until("the replica has all writes", || {
        info(replica, "replication", "master_link_status") == "up" && offset(replica) >= end
    });
    let expected = ask(reference, "DEBUG DIGEST");
    assert_eq!(ask(replica, "DEBUG DIGEST"), expected, "of the replica");
    assert_eq!(ask(primary, "DEBUG DIGEST"), expected, "of the primary");
}

/// Sends the same writes to a server with a tier and to one without, with snapshots, a replica and kills in between.
fn write_at_random(memory: u64, keys: u64, seconds: u64, pause: Duration) {
    let size = memory.to_string();
    let more = [
        "--maxmemory",
        &size,
        "--tier-max-size",
        "3000%",
        "--repl-backlog-size",
        "100kb",
    ];
    let mut primary =
        Server::with_options(2, &options(&[&more[..], &["--appendonly", "yes"]].concat()));
    let port = primary.address().port().to_string();
    let mut replica = Server::with_options(
        3,
        &options(
            &[
                &more[..],
                &["--replicaof", "127.0.0.1", &port, "--io-backend", "epoll"],
            ]
            .concat(),
        ),
    );
    let reference = Server::with_options(1, &DEBUG);
    let mut clients = [connect(&primary), connect(&reference)];
    let (end, mut seed, mut incidents, mut worst) =
        (Instant::now() + Duration::from_secs(seconds), 0, 0, 0.0_f64);
    while Instant::now() < end
        || incidents < 6
        || count(&mut clients[1], "memory", "used_memory") < 10 * memory
    {
        let next = Instant::now() + pause;
        while Instant::now() < next {
            seed += 1;
            let [replies, expected] = clients.each_mut().map(|client| {
                queue_writes(client, keys, seed);
                client.flush().expect("the server answers")
            });
            replies.iter().zip(&expected).for_each(|(reply, expected)| {
                assert!(reply == expected, "seed {seed}: {reply} against {expected}")
            });
            std::thread::sleep(pause / 1000);
        }
        let (file, live) = (
            tier(&mut clients[0], "file_bytes"),
            tier(&mut clients[0], "live_bytes"),
        );
        if live > 5 * memory {
            worst = worst.max(file as f64 / live as f64);
        }
        assert_eq!(
            (
                tier(&mut clients[0], "errors"),
                tier(&mut clients[0], "blocking_reads")
            ),
            (0, 0)
        );
        ask(&mut clients[0], ["BGSAVE", "BGREWRITEAOF"][incidents % 2]);
        incidents += 1;
        if incidents % 3 == 0 {
            let killed = if incidents % 9 == 6 {
                &mut primary
            } else {
                &mut replica
            };
            killed.kill();
            killed.restart();
            clients[0] = connect(&primary);
        }
    }
    let [client, reference] = &mut clients;
    assert_digests(client, &mut connect(&replica), reference);
    until("the files are compact", || {
        tier(client, "file_bytes") < tier(client, "live_bytes") / 10 * 16
    });
    let times = count(reference, "memory", "used_memory") as f64 / memory as f64;
    println!(
        "{seed} pipelines, {} kills, {times:.1} times maxmemory, files at most {worst:.2} times the live data",
        incidents / 3
    );
}

#[test]
#[ignore = "starts the server"]
fn random_writes_give_the_data_of_a_server_without_a_tier() {
    write_at_random(MEMORY, 28 * KEYS, 0, Duration::from_secs(1));
}

#[test]
#[ignore = "starts the server"]
fn soak_random_writes_for_an_hour() {
    write_at_random(
        2 * MEMORY,
        21 * KEYS,
        number("TIER_SECONDS").unwrap_or(3600),
        Duration::from_secs(30),
    );
}

#[test]
#[ignore = "starts the server"]
fn a_snapshot_of_a_full_tier_causes_no_further_evictions() {
    // Short items, long items, and lists in pieces.
    for (command, repeats, words) in [("SET", 2, 1), ("SET", 5, 1), ("RPUSH", 1, 128)] {
        let more = [
            "--tier-max-size",
            "400%",
            "--maxmemory-policy",
            "allkeys-lru",
        ];
        let server = Server::with_options(2, &options(&more));
        let client = &mut connect(&server);
        let text = if command == "RPUSH" { job_text } else { value };
        let body = text(0).repeat(repeats);
        let write = |client: &mut Client, keys: Range<u64>| {
            for key in keys {
                let key = key.to_string();
                let mut request = vec![command, key.as_str()];
                request.resize(2 + words, body.as_str());
                filling::settle(client.queue_words(&request));
            }
            ask(client, "DBSIZE").number().expect("it is a number")
        };
        let keys = 9 * KEYS / 2 / (repeats * words) as u64;
        let before = write(client, 0..keys);
        let delay = 60_000_000 / keys;
        assert!(ask(client, &format!("CONFIG SET rdb-key-save-delay {delay}")).is_ok());
        assert!(matches!(ask(client, "BGSAVE"), Reply::Simple(_)));
        let after = write(client, keys..keys + keys / 10);
        assert!(after > before / 2, "{command}: {before}, then {after}");
    }
}

#[test]
#[ignore = "starts the server"]
fn reads_that_lock_do_not_load_a_tier_that_a_snapshot_fills() {
    let server = Server::with_options(2, &options(&["--tier-max-size", "500%"]));
    let client = &mut connect(&server);
    let keys = 0..KEYS / 8 * 7;
    for_each(client, keys.clone(), |key| {
        format!("SETRANGE {key} 20000 x")
    });
    assert!(ask(client, "CONFIG SET rdb-key-save-delay 2000").is_ok());
    assert!(matches!(ask(client, "BGSAVE"), Reply::Simple(_)));
    assert!(ask(client, "CLIENT TRACKING ON").is_ok());
    for first in keys.step_by(64) {
        for_each(client, first..first + 64, |key| {
            format!("GETRANGE {key} 0 0")
        });
        let used = count(client, "memory", "used_memory_data");
        assert!(used < 2 * MEMORY, "{used}");
    }
}

#[test]
#[ignore = "starts the server"]
fn reads_that_lock_do_not_load_a_tier_above_a_lowered_limit() {
    let server = Server::with_options(2, &options(&[]));
    let client = &mut connect(&server);
    let keys = 0..5 * KEYS;
    assert_eq!(fill(client, keys.clone()).len() as u64, keys.end);
    assert!(ask(client, "CONFIG SET tier-max-size 1mb").is_ok());
    let replies = for_each(client, keys.clone(), |key| {
        format!("EVAL return(redis.call('getrange',KEYS[1],0,15)) 1 {key}")
    });
    for (key, reply) in keys.zip(replies) {
        assert_eq!(reply, Reply::Bulk(Some(format!("{key:016}").into())));
    }
    until("the loaded values leave", || {
        count(client, "memory", "used_memory_data") < 2 * MEMORY
    });
}

#[test]
#[ignore = "starts the server"]
fn idle_readers_of_streams_cause_no_evictions() {
    const STREAMS: u64 = 150;
    let server = Server::with_options(2, &options(&["--maxmemory-policy", "allkeys-lru"]));
    let client = &mut connect(&server);
    for_each(client, 0..STREAMS * 40, |at| {
        format!("XADD s{} * f {}", at / 40, job_text(at))
    });
    let mut readers = Vec::new();
    for stream in 0..STREAMS {
        let mut reader = TcpStream::connect(server.address()).expect("the server runs");
        let request = format!("XREAD BLOCK 0 STREAMS s{stream} $\r\n");
        reader
            .write_all(request.as_bytes())
            .expect("the server reads");
        readers.push(reader);
    }
    until("all readers wait", || {
        count(client, "clients", "blocked_clients") == STREAMS
    });
    for_each(client, 0..STREAMS, |stream| format!("XADD s{stream} * f v"));
    until("all readers are served", || {
        count(client, "clients", "blocked_clients") == 0
    });
    assert_eq!(count(client, "stats", "evicted_keys"), 0);
    drop(readers);
}

#[test]
#[ignore = "starts the server"]
fn writers_go_on_if_only_values_with_blocked_readers_can_leave() {
    let server = Server::with_options(2, &options(&[]));
    let client = &mut connect(&server);
    assert!(ask(client, "CONFIG SET maxmemory 1gb").is_ok());
    // So many that one slice of offloading frees less than a percent of them.
    let streams = 0..5 * KEYS;
    for_each(client, streams.clone(), |stream| {
        format!("XADD {stream} 1 f {}", value(stream))
    });
    let names = Vec::from_iter(streams.map(|stream| stream.to_string()));
    let mut readers = Vec::new();
    for names in names.chunks(1024) {
        let mut reader = TcpStream::connect(server.address()).expect("the server runs");
        let ids = " $".repeat(names.len());
        let request = format!("XREAD BLOCK 0 STREAMS {}{ids}\r\n", names.join(" "));
        reader
            .write_all(request.as_bytes())
            .expect("the server reads");
        readers.push(reader);
    }
    until("all readers wait", || {
        count(client, "clients", "blocked_clients") == readers.len() as u64
    });
    let used = count(client, "memory", "used_memory_data");
    for percent in (85..95).rev() {
        let limit = used / 100 * percent;
        assert!(ask(client, &format!("CONFIG SET maxmemory {limit}")).is_ok());
        assert!(ask(client, "SET key value").is_ok());
    }
}
