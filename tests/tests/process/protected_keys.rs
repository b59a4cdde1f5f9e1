//! `maxmemory-protect` on whole servers: with many cores, a tier, compression, a cluster, restarts and configuration files.

use std::ops::Range;

use darter_tests::real::crowd::flush;
use darter_tests::real::replicas::{count, follow, info, until, until_linked};
use darter_tests::real::{Client, Reply, Scene, Server, free_address, named};

use crate::tiering::{ask, connect, for_each, tier, value};

/// Number of values that are as large as `maxmemory`.
const KEYS: u64 = 2048;
const REFUSAL: &str = "OOM command not allowed when used memory > 'maxmemory'. The remaining keys are protected by 'maxmemory-protect'.";

fn start(shards: u16, more: &str) -> (Server, Client) {
    let options = format!(
        "--maxmemory 8mb --maxmemory-policy allkeys-lru --maxmemory-protect db:1 prefix:job: {more}"
    );
    let server = Server::with_options(shards, &options.split_whitespace().collect::<Vec<_>>());
    let client = connect(&server);
    (server, client)
}

fn run(client: &mut Client, commands: &[&str]) {
    for command in commands {
        let reply = ask(client, command);
        assert!(!matches!(reply, Reply::Error(_)), "{command}: {reply}");
    }
}

fn write(client: &mut Client, prefix: &str, keys: Range<u64>) -> Vec<Reply> {
    for_each(client, keys, |key| {
        format!("SET {prefix}{key} {}", value(key))
    })
}

fn fill(client: &mut Client, prefix: &str, keys: u64) {
    for reply in write(client, prefix, 0..keys) {
        assert!(reply.is_ok(), "{reply}");
    }
}

fn assert_jobs(client: &mut Client, jobs: u64) {
    for (job, reply) in (0..).zip(for_each(client, 0..jobs, |job| format!("GET job:{job}"))) {
        assert!(
            reply == Reply::Bulk(Some(value(job).into())),
            "job {job}: {reply}"
        );
    }
}

fn protected_keys(client: &mut Client) -> u64 {
    until("the keys are counted", || {
        count(client, "memory", "protected_count_in_progress") == 0
    });
    count(client, "memory", "protected_keys")
}

/// Turns a cache over beside some jobs, and then adds jobs until they are refused.
fn crowd_out_the_cache(client: &mut Client, mut jobs: u64, cache_prefix: &str) {
    fill(client, "job:", jobs);
    fill(client, cache_prefix, 5 * KEYS);
    assert!(count(client, "stats", "evicted_keys") > KEYS);
    let refusal = loop {
        let reply = write(client, "job:", jobs..jobs + 1).remove(0);
        if !reply.is_ok() {
            break reply.to_string();
        }
        jobs += 1;
        assert!(jobs < 5 * KEYS, "no write is refused");
    };
    assert!(refusal.contains(REFUSAL), "{refusal}");
    assert_eq!(ask(client, "DBSIZE").number(), Some(jobs as i64));
    assert_eq!(protected_keys(client), jobs);
    assert_jobs(client, jobs);
}

/// Evicts all that may be evicted, which has to leave the protected keys of the client's database.
fn evict_all(client: &mut Client, kept: i64) {
    run(client, &["CONFIG SET maxmemory 1"]);
    until("only protected keys are left", || {
        count(client, "memory", "used_memory_data") == count(client, "memory", "protected_bytes")
    });
    assert_eq!(ask(client, "DBSIZE").number(), Some(kept));
    run(client, &["CONFIG SET maxmemory 8mb"]);
}

#[test]
#[ignore = "starts the server"]
fn writes_are_refused_only_when_the_cache_is_gone() {
    // With a hash tag, all shards but one have only protected keys.
    for (shards, cache_prefix, more) in [
        (1, "page:", ""),
        (16, "{page}", "--serving-cores 16"),
        (64, "{page}", "--serving-cores 64"),
        (4, "page:", "--shuffle-cores-us 5000"),
    ] {
        let (_server, mut client) = start(shards, more);
        crowd_out_the_cache(&mut client, KEYS / 4, cache_prefix);
        run(&mut client, &["CONFIG SET maxmemory 7mb"]);
        for script in ["redis.call('set','a',1)", "#!lua\nreturn 1"] {
            let reply = flush(client.queue_words(&["EVAL", script, "0"])).remove(0);
            assert!(reply.to_string().contains(REFUSAL), "{reply}");
        }
        run(&mut client, &["CONFIG SET maxmemory-protect db:1"]);
        fill(&mut client, cache_prefix, KEYS);
        assert_eq!(protected_keys(&mut client), 0);
    }
}

#[test]
#[ignore = "starts the server"]
fn a_full_tier_keeps_protected_keys() {
    let (_server, mut client) = start(2, "--tier-dir . --tier-max-size 200%");
    crowd_out_the_cache(&mut client, KEYS, "page:");
    assert!(tier(&mut client, "keys") > KEYS);
}

#[test]
#[ignore = "starts the server"]
fn a_node_of_a_cluster_keeps_protected_keys() {
    // The empty flag clears the list, whose database 1 a cluster lacks.
    let (_server, mut client) = start(
        4,
        &format!(
            "--maxmemory-protect= --maxmemory-protect prefix:job: --cluster-enabled yes --cluster-port {}",
            free_address().port()
        ),
    );
    run(&mut client, &["CLUSTER ADDSLOTSRANGE 0 16383"]);
    until("the cluster is up", || {
        ask(&mut client, "CLUSTER INFO")
            .to_string()
            .contains("cluster_state:ok")
    });
    crowd_out_the_cache(&mut client, KEYS / 4, "page:");
}

#[test]
#[ignore = "starts the server"]
fn protected_keys_are_compressed_and_expire() {
    let (_server, mut client) = start(2, "--maxmemory-compression yes");
    fill(&mut client, "job:", 2 * KEYS);
    assert_jobs(&mut client, 2 * KEYS);
    for_each(&mut client, 0..2 * KEYS, |job| {
        format!("PEXPIRE job:{job} 1")
    });
    until("the jobs expire", || protected_keys(&mut client) == 0);
}

#[test]
#[ignore = "starts the server"]
fn protection_follows_the_present_name_and_database() {
    let (_server, mut client) = start(16, "");
    let client = &mut client;
    run(
        client,
        &[
            "MSET a 1 b 1 c 1 job:out 1 late 1",
            "RENAME a job:a",
            "RENAME job:out out",
            "COPY b job:b",
            "COPY b b DB 1",
            "MOVE c 1",
        ],
    );
    assert_eq!(protected_keys(client), 4);
    assert!(
        flush(client.queue_words(&[
            "CONFIG",
            "SET",
            "maxmemory-protect",
            "db:1 prefix:job: prefix:la"
        ]))[0]
            .is_ok()
    );
    evict_all(client, 3);
    assert_eq!(ask(client, "EXISTS job:a job:b late").number(), Some(3));
    assert_eq!(protected_keys(client), 5);
    run(client, &["SET d 1", "SWAPDB 0 1"]);
    evict_all(client, 0);
    assert_eq!(protected_keys(client), 4);
    run(client, &["FLUSHALL ASYNC", "RPUSH job:list a", "SET e 1"]);
    evict_all(client, 1);
}

#[test]
#[ignore = "starts the server"]
fn loaded_keys_are_protected() {
    let (mut server, mut client) = start(4, "--repl-diskless-sync-delay 0");
    fill(&mut client, "job:", 100);
    fill(&mut client, "page:", 100);
    // The snapshot of a full sync may end after the replica has loaded it, and SAVE is refused until then.
    run(&mut client, &["SAVE"]);
    let (_replica, mut promoted) = start(2, "--repl-diskless-load swapdb");
    follow(&mut promoted, server.address());
    until_linked(&mut promoted);
    run(&mut promoted, &["REPLICAOF NO ONE"]);
    assert_eq!(info(&mut promoted, "replication", "role"), "master");
    server.kill();
    server.restart();
    for mut client in [promoted, connect(&server)] {
        evict_all(&mut client, 100);
        assert_jobs(&mut client, 100);
    }
}

#[test]
#[ignore = "starts the server"]
fn any_prefix_survives_a_rewrite_and_a_mistaken_one_is_refused() {
    let all_bytes: Vec<u8> = (0..=255).collect();
    let encoded: String = all_bytes
        .iter()
        .map(|byte| format!("%{byte:02x}"))
        .collect();
    let scene = Scene::new("protect");
    for name in ["redis.conf", "darter.toml"] {
        let file = scene.path(name);
        std::fs::write(
            &file,
            if name == "redis.conf" {
                "hz 10\n"
            } else {
                "hz = 10\n"
            },
        )
        .expect("the file can be written");
        let start = || {
            let mut command = named("darter");
            command.arg(&file);
            Server::run(command, &["--dir", &scene.path("")])
        };
        let server = start();
        let mut client = connect(&server);
        let words = format!("prefix:{encoded} db:3 prefix:{{a%20b}}#ü");
        assert!(
            flush(client.queue_words(&["CONFIG", "SET", "maxmemory-protect", &words]))[0].is_ok()
        );
        for mistake in [
            "bull:",
            "1",
            "db:-1",
            "db:",
            "prefix:",
            "prefix:bull:*",
            "prefix:%2",
            "prefix:%+1",
        ] {
            assert!(
                !ask(
                    &mut client,
                    &format!("CONFIG SET maxmemory-protect {mistake}")
                )
                .is_ok(),
                "{mistake}"
            );
        }
        run(&mut client, &["CONFIG REWRITE"]);
        let shown = ask(&mut client, "CONFIG GET maxmemory-protect");
        server.kill();
        let again = start();
        let mut client = connect(&again);
        assert_eq!(ask(&mut client, "CONFIG GET maxmemory-protect"), shown);
        for key in [
            &all_bytes[..],
            &all_bytes[..255],
            "{a b}#ü1".as_bytes(),
            b"{a",
        ] {
            assert!(flush(client.queue_words(&[&b"SET"[..], key, b"1"]))[0].is_ok());
        }
        assert_eq!(protected_keys(&mut client), 2);
    }
}
