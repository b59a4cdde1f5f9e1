//! Resident memory of a saturated server with default settings: it keeps to the manual's formula, and follows the data.
//!
//! `FUZZ_SEED` draws other sizes.

use std::time::{SystemTime, UNIX_EPOCH};

use darter_tests::real::crowd::{ask, connect, flush, number};
use darter_tests::real::replicas::{count, info, until};
use darter_tests::real::{Client, Reply, Scene, Server};
use engine::random::Random;

use crate::budgets::assert_within_formula;

const LIMIT: usize = 48 << 20;

fn start(cores: u16, options: &str) -> (Server, Client) {
    let options = format!("--maxmemory {LIMIT} --enable-debug-command yes {options}");
    let server = Server::with_options(cores, &Vec::from_iter(options.split_whitespace()));
    let client = connect(server.address());
    (server, client)
}

/// Sends numbered pipelines by eight clients, so that the server always has several to run. No command may fail.
fn saturate(server: &Server, pipelines: usize, mut queue: impl FnMut(&mut Client, usize)) {
    let mut clients: [Client; 8] = std::array::from_fn(|_| connect(server.address()));
    for number in 0..pipelines + clients.len() {
        let client = &mut clients[number % 8];
        assert_eq!(
            flush(client)
                .iter()
                .find(|reply| matches!(reply, Reply::Error(_))),
            None
        );
        if number < pipelines {
            queue(client, number);
            client.send().expect("the server reads");
        }
    }
}

/// Writes as much as the cache holds, with keys of this `turn`. One key in twenty is used again, and so outlasts its neighbours.
fn turn_over(server: &Server, turn: u64, write: &[&str], size: usize, expires: bool) {
    let value = "v".repeat(size);
    let keys = (64_000 / size).clamp(1, 200);
    saturate(server, LIMIT / (size + 50) / keys, |client, pipeline| {
        let wave = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .expect("it is later")
            .as_secs()
            + 1;
        for number in pipeline * keys..(pipeline + 1) * keys {
            let key = format!("{turn:02}:{number:07}");
            client.queue_words(&[&[write[0], &key], &write[1..], &[&value]].concat());
            if number % 20 == 0 {
                client.queue_words(&["TOUCH", &key]);
            } else if expires && number % 2 == 0 {
                client.queue(&format!("EXPIREAT {key} {wave}"));
            }
        }
    });
}

fn drift(turnovers: u64) {
    const WRITES: [&[&str]; 6] = [
        &["SET"],
        &["SET"],
        &["HSET", "field"],
        &["RPUSH"],
        &["ZADD", "1"],
        &["XADD", "*", "field"],
    ];
    let mut random = Random::new(number("FUZZ_SEED", 1));
    for cores in [2, 16] {
        let (server, mut client) = start(
            cores,
            "--maxmemory-policy allkeys-lfu --shuffle-cores-us 50000",
        );
        let mut size = 90;
        for turn in 0..turnovers {
            let write = WRITES[random.below(WRITES.len() as u64) as usize];
            turn_over(&server, turn, write, size, turn % 4 == 3);
            size = match random.below(2) {
                0 if size < 40_000 => size + size / 4,
                _ => (20.0 * 2500f64.powf(random.unit())) as usize,
            };
        }
        assert_within_formula(&server, &[]);
        assert!(count(&mut client, "stats", "total_core_reassignments") > 0);
        assert_eq!(info(&mut client, "memory", "maxmemory_withheld"), "0");
    }
}

#[test]
#[ignore = "starts the server"]
fn sizes_and_types_drift() {
    drift(8);
}

#[test]
#[ignore = "starts the server"]
fn soak_sizes_and_types_drift() {
    drift(50);
}

#[test]
#[ignore = "starts the server"]
fn a_cache_that_cannot_compact_evicts_and_says_so() {
    let scene = Scene::new("withheld");
    let log = scene.path("log");
    let (server, mut client) = start(
        2,
        &format!(
            "--maxmemory-policy allkeys-lfu --lfu-decay-time 0 --memory-compaction no --logfile {log}"
        ),
    );
    for (turn, size) in (0..).zip([280, 400, 600, 850]) {
        turn_over(&server, turn, &["SET"], size, false);
    }
    assert!(count(&mut client, "memory", "maxmemory_withheld") > 0);
    assert!(count(&mut client, "memory", "used_memory_data") < LIMIT as u64 / 10 * 9);
    assert!(
        std::fs::read_to_string(log)
            .expect("it is written")
            .contains("Keys are evicted before maxmemory is reached")
    );
    assert!(ask(&mut client, "CONFIG SET memory-compaction yes").is_ok());
    until("all of maxmemory is in use again", || {
        count(&mut client, "memory", "maxmemory_withheld") == 0
    });
}

#[test]
#[ignore = "starts the server"]
fn memory_returns_after_deletions_while_a_snapshot_runs() {
    let (server, mut client) = start(
        2,
        "--maxmemory 0 --rdb-key-save-delay 20000 --memory-compaction no",
    );
    assert!(ask(&mut client, "DEBUG POPULATE 100000 key 600").is_ok());
    saturate(&server, 10_000, |client, tens| {
        (1..10).for_each(|ones| _ = client.queue(&format!("DEL key:{}", 10 * tens + ones)))
    });
    let digest = ask(&mut client, "DEBUG DIGEST");
    ask(&mut client, "BGSAVE");
    assert!(count(&mut client, "memory", "allocator_frag_bytes") > 40 << 20);
    assert!(ask(&mut client, "CONFIG SET memory-compaction yes").is_ok());
    until("the gaps are closed", || {
        count(&mut client, "memory", "allocator_frag_bytes") < 12 << 20
    });
    assert_eq!(
        count(&mut client, "persistence", "rdb_bgsave_in_progress"),
        1
    );
    assert!(ask(&mut client, "CONFIG SET rdb-key-save-delay 0").is_ok());
    until("the snapshot ends", || {
        count(&mut client, "persistence", "rdb_bgsave_in_progress") == 0
    });
    assert!(ask(&mut client, "DEBUG RELOAD NOSAVE").is_ok());
    assert_eq!(ask(&mut client, "DEBUG DIGEST"), digest);
}

#[test]
#[ignore = "starts the server"]
fn replaced_results_are_freed_as_fast_as_they_are_made() {
    let (server, mut client) = start(2, "");
    (0..5000).for_each(|member| _ = client.queue(&format!("ZADD scores 1 m{member:0100}")));
    flush(&mut client);
    saturate(&server, 40, |client, pipeline| {
        (0..10).for_each(|_| {
            _ = client.queue(&format!("ZUNIONSTORE ranking:{} 1 scores", pipeline % 8))
        })
    });
    assert_within_formula(&server, &[]);
}

#[test]
#[ignore = "starts the server"]
fn dead_keys_and_fields_cost_no_live_ones() {
    let value = "v".repeat(300);
    for (policy, write) in [
        ("noeviction", "PSETEX K 5"),
        ("allkeys-lru", "PSETEX K 5"),
        ("allkeys-lru", "HSETEX K PX 5 FIELDS 1 field"),
    ] {
        let (server, mut client) = start(2, &format!("--maxmemory-policy {policy}"));
        assert!(ask(&mut client, "DEBUG POPULATE 28000 live 900").is_ok());
        saturate(&server, 600, |client, pipeline| {
            for key in 0..400 {
                client.queue(&format!(
                    "{} {value}",
                    write.replace('K', &format!("{pipeline}:{key}"))
                ));
            }
        });
        assert_eq!(count(&mut client, "stats", "evicted_keys"), 0, "{write}");
    }
}
