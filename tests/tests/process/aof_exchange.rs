//! An append-only folder that redis-server 7.0.15 and the real binary read and write in turns. Each server's data must have the
//! digest that the other one left.
//!
//! `DARTER` names the binary (default: the one beside this test), `EXCHANGE_KEYS` the number of keys that each server creates.

use std::path::Path;
use std::time::{Duration, Instant};

use darter_tests::real::crowd::ask;
use darter_tests::real::filling::{add, bytes, queue, say, settle};
use darter_tests::real::{Client, Reply, Server};
use engine::random::Random;

const KEYS: u64 = 400;
/// Number of keys that are sent at once.
const AT_ONCE: u64 = 50;

/// Starts a server on the folder, and waits until its data is loaded.
fn open(is_redis: bool, shards: u16, folder: &Path) -> (Server, Client) {
    open_with(is_redis, shards, folder, &[])
}

/// As [`open`], with additional options.
fn open_with(is_redis: bool, shards: u16, folder: &Path, more: &[&str]) -> (Server, Client) {
    let folder = folder.to_str().expect("the path is UTF-8");
    let log = ["--appendonly", "yes", "--appendfsync", "no"];
    let options = [
        &log[..],
        &["--dir", folder, "--enable-debug-command", "yes"],
        more,
    ]
    .concat();
    let server = match is_redis {
        true => Server::redis(&options),
        false => Server::with_options(shards, &options),
    };
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    // Computing the digest of many keys takes long.
    client.set_patience(Duration::from_secs(600));
    let end = Instant::now() + Duration::from_secs(600);
    while say(&mut client, &[b"GET", b"x"])
        .to_string()
        .contains("LOADING")
    {
        assert!(Instant::now() < end, "loading takes too long");
        std::thread::sleep(Duration::from_millis(10));
    }
    (server, client)
}

/// Creates keys, some with an expiry, some of them soon. A new base file is written halfway.
fn create_keys(client: &mut Client, name: &str, keys: u64, random: &mut Random) {
    let mut due = Vec::new();
    for number in 0..keys {
        let key = format!("{name}{number}");
        queue(client, key.as_bytes(), random);
        let millis = match random.below(10) {
            0 => "1".to_owned(),
            1 | 2 => (1_000_000 + random.below(1_000_000)).to_string(),
            _ => String::new(),
        };
        if !millis.is_empty() {
            add(client, &[b"PEXPIRE", key.as_bytes(), millis.as_bytes()]);
        }
        if millis == "1" {
            due.push(key);
        }
        if number == keys / 2 {
            add(client, &[b"BGREWRITEAOF"]);
        }
        if number % AT_ONCE == 0 {
            settle(client);
        }
    }
    settle(client);
    // Expired keys are deleted when they are accessed.
    std::thread::sleep(Duration::from_millis(5));
    for key in due {
        say(client, &[b"EXISTS", key.as_bytes()]);
    }
}

fn digest(client: &mut Client) -> Reply {
    say(client, &[b"DEBUG", b"DIGEST"])
}

fn close((mut server, mut client): (Server, Client)) {
    // The server may end before it answers.
    let _ = client.ask("SHUTDOWN NOSAVE");
    let end = Instant::now() + Duration::from_secs(600);
    while server.is_alive() {
        assert!(Instant::now() < end, "the server does not end");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
#[ignore = "starts the server and redis-server"]
fn each_server_reads_the_folder_of_the_other() {
    exchange("snapshots", &[]);
}

#[test]
#[ignore = "starts the server and redis-server"]
fn each_server_reads_bases_of_commands() {
    exchange("commands", &["--aof-use-rdb-preamble", "no"]);
}

/// Only Redis 7.0 lets a client create such a stream.
#[test]
#[ignore = "starts the server and redis-server"]
fn a_stream_whose_last_id_is_below_a_deleted_one_is_loaded_and_rewritten() {
    let folder = std::env::temp_dir().join(format!("darter-aof-deleted-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("the directory can be created");
    let state = |client: &mut Client| {
        let info = ask(client, "XINFO STREAM s");
        let field = |name: &str| {
            let mut pairs = info.elements().chunks(2);
            let pair = pairs.find(|pair| bytes(pair[0].clone()) == name.as_bytes());
            pair.expect("the field exists")[1].clone()
        };
        let mut state = ["last-generated-id", "max-deleted-entry-id", "entries-added"]
            .map(field)
            .to_vec();
        let reads = [
            "XRANGE s 9001 9001",
            "XREVRANGE s + 9001",
            "XREVRANGE s 9001 - COUNT 2",
            "DEBUG DIGEST",
        ];
        state.extend(reads.map(|read| ask(client, read)));
        state
    };
    let (server, mut client) = open(true, 1, &folder);
    for id in (1..=9000).chain([9999]) {
        client.queue(&format!("XADD s {id} field {id:060}"));
    }
    settle(
        client
            .queue("XDEL s 9999")
            .queue("XSETID s 9000")
            .queue("XADD s 9001 field last"),
    );
    let expected = state(&mut client);
    close((server, client));
    // With a tier, a long stream is rewritten entry by entry.
    let tier = folder.to_str().expect("the path is UTF-8");
    for _ in 0..2 {
        let (server, mut client) = open_with(
            false,
            2,
            &folder,
            &[
                "--aof-use-rdb-preamble",
                "no",
                "--maxmemory",
                "1gb",
                "--tier-dir",
                tier,
            ],
        );
        assert_eq!(state(&mut client), expected);
        settle(client.queue("BGREWRITEAOF"));
        wait_for_base(&mut client);
        close((server, client));
    }
    std::fs::remove_dir_all(&folder).expect("the directory can be deleted");
}

/// Waits until the current rewrite has ended.
fn wait_for_base(client: &mut Client) {
    let end = Instant::now() + Duration::from_secs(600);
    while !say(client, &[b"INFO", b"persistence"])
        .to_string()
        .contains("aof_rewrite_in_progress:0")
    {
        assert!(Instant::now() < end, "the rewrite does not end");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn exchange(name: &str, options: &[&str]) {
    let keys = std::env::var("EXCHANGE_KEYS").ok();
    let keys = keys.and_then(|keys| keys.parse().ok()).unwrap_or(KEYS);
    let folder = std::env::temp_dir().join(format!("darter-aof-{name}-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("the directory can be created");
    let mut random = Random::new(7);
    let mut left = None;
    for (turn, is_redis) in [true, false, true, false, false, true]
        .into_iter()
        .enumerate()
    {
        let (server, mut client) = open_with(is_redis, 1 + turn as u16, &folder, options);
        let found = digest(&mut client);
        assert!(
            left.is_none_or(|left| left == found),
            "wrong data in turn {turn}, redis-server: {is_redis}"
        );
        create_keys(&mut client, &format!("k{turn}."), keys, &mut random);
        left = Some(digest(&mut client));
        if !options.is_empty() {
            wait_for_base(&mut client);
        }
        close((server, client));
    }
    std::fs::remove_dir_all(&folder).expect("the directory can be deleted");
}

fn names(client: &mut Client) -> Vec<String> {
    let listed = say(client, &[b"FUNCTION", b"LIST"]).to_string();
    let mut names: Vec<String> = (0..16)
        .map(|number| format!("lib{number}"))
        .filter(|name| listed.contains(&format!("\"{name}\"")))
        .collect();
    names.sort();
    names
}

/// Source of a library with a function that returns `answer`.
fn library(name: &str, answer: &str) -> String {
    format!(
        "#!lua name={name}\nredis.register_function('{name}_f', function() redis.call('set', 'by_{name}', '{answer}') return '{answer}' end)"
    )
}

#[test]
#[ignore = "starts the server and redis-server"]
fn functions_are_exchanged() {
    let folder = std::env::temp_dir().join(format!("darter-aof-f-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("the directory can be created");
    let mut expected = Vec::new();
    for (turn, is_redis) in [true, false, false, true, false].into_iter().enumerate() {
        let (server, mut client) = open(is_redis, 1 + turn as u16, &folder);
        assert_eq!(names(&mut client), expected, "turn {turn}");
        let name = format!("lib{turn}");
        for answer in ["old", "new"] {
            let source = library(&name, answer);
            let words: [&[u8]; 4] = [b"FUNCTION", b"LOAD", b"REPLACE", source.as_bytes()];
            say(&mut client, &words);
            say(
                &mut client,
                &[b"FCALL", format!("{name}_f").as_bytes(), b"0"],
            );
        }
        // Loads a library within a transaction, and deletes one.
        let source = library(&format!("lib{}", turn + 8), "new");
        say(&mut client, &[b"MULTI"]);
        say(&mut client, &[b"SET", b"beside", name.as_bytes()]);
        say(&mut client, &[b"FUNCTION", b"LOAD", source.as_bytes()]);
        say(&mut client, &[b"EXEC"]);
        expected = names(&mut client);
        assert!(expected.contains(&name) && expected.contains(&format!("lib{}", turn + 8)));
        if turn > 0 {
            let gone = format!("lib{}", turn + 7);
            say(&mut client, &[b"FUNCTION", b"DELETE", gone.as_bytes()]);
            expected.retain(|name| *name != gone);
        }
        if !is_redis {
            let left = digest(&mut client);
            assert_eq!(say(&mut client, &[b"DEBUG", b"LOADAOF"]).to_string(), "+OK");
            assert_eq!(
                names(&mut client),
                expected,
                "wrong keys in turn {turn} after a restart"
            );
            assert_eq!(digest(&mut client), left);
            let called = say(
                &mut client,
                &[b"FCALL", format!("{name}_f").as_bytes(), b"0"],
            );
            assert!(called.to_string().contains("new"), "{called}");
        }
        close((server, client));
    }
    std::fs::remove_dir_all(&folder).expect("the directory can be deleted");
}
