//! Arrays and sketches of ten times `maxmemory`.

use darter_tests::real::replicas::{count, follow, info, until};
use darter_tests::real::{Client, Reply, Scene, Server};

use crate::budgets::assert_within_formula;
use crate::tiering::{KEYS, MEMORY, ask, connect, for_each, options, tier, value};

/// Number of commands that fill a sketch. Each touches about 20 cells, so few of its 10,000 blocks stay blank.
const BATCHES: u64 = 1000;

fn run_all(client: &mut Client, commands: u64, command: impl Fn(u64) -> String) {
    for reply in for_each(client, 0..commands, command) {
        assert!(!reply.to_string().starts_with('-'), "{reply}");
    }
}

/// Fills a server, and checks its data and memory: while it saves, after a restart, and on a replica that follows further writes.
fn check_all_copies(
    name: &str,
    fill: impl Fn(&mut Client),
    verify: impl Fn(&mut Client),
    write: impl Fn(u64) -> String,
) {
    let scene = Scene::new(&format!("tier-{name}"));
    let more = [
        "--rdbcompression",
        "no",
        "--maxmemory-policy",
        "allkeys-lru",
    ];
    let mut server = Server::with_options(
        2,
        &options(&[&more[..], &["--dir", &scene.path("")]].concat()),
    );
    let client = &mut connect(&server);
    fill(client);
    assert!(tier(client, "live_bytes") > 7 * MEMORY);
    assert_within_formula(&server, &[]);
    let digest = ask(client, "DEBUG DIGEST");
    ask(client, "BGSAVE");
    verify(client);
    run_all(client, 20, &write);
    until("the snapshot ends", || {
        info(client, "persistence", "rdb_bgsave_in_progress") == "0"
    });
    assert_eq!(tier(client, "blocking_reads"), 0);
    assert_eq!(count(client, "stats", "evicted_keys"), 0);
    assert_within_formula(&server, &[]);

    server.kill();
    server.restart();
    let client = &mut connect(&server);
    assert_eq!(ask(client, "DEBUG DIGEST"), digest);
    let replica = Server::with_options(3, &options(&more));
    let follower = &mut connect(&replica);
    follow(follower, server.address());
    run_all(client, 300, &write);
    assert_eq!(ask(client, "WAIT 1 0"), Reply::Integer(1));
    assert_eq!(ask(follower, "DEBUG DIGEST"), ask(client, "DEBUG DIGEST"));
    assert_within_formula(&server, &[]);
    assert_within_formula(&replica, &[]);
}

/// The items of a batch, each followed by `suffix`.
fn items(batch: u64, count: u64, suffix: &str) -> String {
    String::from_iter((0..count).map(|item| format!(" {batch}:{item}{suffix}")))
}

fn check_sketch(create: &str, add: impl Fn(u64) -> String, query: &str) {
    check_all_copies(
        &query.replace(' ', "-"),
        |client| {
            assert!(ask(client, create).is_ok());
            run_all(client, BATCHES, &add);
        },
        |client| {
            for reply in for_each(client, 0..BATCHES, |batch| {
                format!("{query} {batch}:0 {batch}:1 missing")
            }) {
                assert_eq!(reply.numbers(), [Some(1), Some(1), Some(0)]);
            }
        },
        |batch| add(BATCHES + batch),
    );
}

#[test]
#[ignore = "starts the server"]
fn an_array_of_ten_times_the_memory() {
    let len = 10 * KEYS;
    let scattered = |number: u64| number * 7919 % len;
    check_all_copies(
        "array",
        |client| {
            run_all(client, len, |index| {
                format!("ARINSERT big {}", value(index))
            })
        },
        |client| {
            let replies = for_each(client, 0..3000, |number| {
                format!("ARGET big {}", scattered(number))
            });
            assert!(
                replies
                    .into_iter()
                    .eq((0..3000).map(|number| Reply::Bulk(Some(value(scattered(number)).into()))))
            );
            assert_eq!(
                ask(client, &format!("AROP big 0 {len} MATCH {}", value(999))),
                Reply::Integer(1)
            );
            assert_eq!(
                ask(client, &format!("ARGREP big + - EXACT {}", value(999))).numbers(),
                [Some(999)]
            );
        },
        |batch| {
            format!(
                "ARMSET big{}",
                String::from_iter((0..10).map(|at| format!(" {} new", scattered(10 * batch + at))))
            )
        },
    );
}

#[test]
#[ignore = "starts the server"]
fn a_count_min_sketch_of_ten_times_the_memory() {
    check_sketch(
        "CMS.INITBYDIM big 8400000 5",
        |batch| format!("CMS.INCRBY big{}", items(batch, 4, " 1")),
        "CMS.QUERY big",
    );
}

#[test]
#[ignore = "starts the server"]
fn a_top_k_list_of_ten_times_the_memory() {
    check_sketch(
        "TOPK.RESERVE big 10 4200000 5 0.9",
        |batch| format!("TOPK.ADD big{}", items(batch, 4, "")),
        "TOPK.COUNT big",
    );
}

#[test]
#[ignore = "starts the server"]
fn a_cuckoo_filter_of_ten_times_the_memory() {
    check_sketch(
        "CF.RESERVE big 160000000 BUCKETSIZE 5",
        |batch| format!("CF.INSERT big ITEMS{}", items(batch, 20, "")),
        "CF.MEXISTS big",
    );
}

#[test]
#[ignore = "starts the server"]
fn a_bloom_filter_of_ten_times_the_memory() {
    check_sketch(
        "BF.RESERVE big 0.01 141000000 NONSCALING",
        |batch| format!("BF.MADD big{}", items(batch, 3, "")),
        "BF.MEXISTS big",
    );
}

#[test]
#[ignore = "starts the server"]
fn sketches_larger_than_memory_are_merged() {
    let server = Server::with_options(2, &options(&[]));
    let client = &mut connect(&server);
    for key in ["a", "b"] {
        assert!(ask(client, &format!("CMS.INITBYDIM {key} 4000000 4")).is_ok());
    }
    run_all(client, 400, |batch| {
        format!("CMS.INCRBY a{}", items(batch, 5, " 1"))
    });
    assert!(ask(client, "CMS.MERGE b 2 a b WEIGHTS 3 1").is_ok());
    for reply in for_each(client, 0..400, |batch| {
        format!("CMS.QUERY b {batch}:0 missing")
    }) {
        assert_eq!(reply.numbers(), [Some(3), Some(0)]);
    }
    assert_within_formula(&server, &[]);
}

#[test]
#[ignore = "starts the server"]
fn a_long_array_is_rewritten_as_commands() {
    let scene = Scene::new("tier-array-aof");
    let more = [
        "--dir",
        &scene.path(""),
        "--rdbcompression",
        "no",
        "--appendonly",
        "yes",
        "--aof-use-rdb-preamble",
        "no",
    ];
    let mut server = Server::with_options(2, &options(&more));
    let client = &mut connect(&server);
    run_all(client, 3 * KEYS, |index| {
        format!("ARINSERT big {}", value(index))
    });
    ask(client, "EXPIREAT big 9000000000");
    let state =
        |client: &mut Client| ["DEBUG DIGEST", "ARNEXT big"].map(|command| ask(client, command));
    let expected = state(client);
    ask(client, "BGREWRITEAOF");
    until("the rewrite ends", || {
        count(client, "persistence", "aof_base_size") > MEMORY
    });
    assert_within_formula(&server, &[]);
    server.kill();
    server.restart();
    assert_eq!(state(&mut connect(&server)), expected);
    assert_within_formula(&server, &[]);
}

#[test]
#[ignore = "starts the server"]
fn medium_values_move_as_a_whole() {
    let server = Server::with_options(2, &options(&[]));
    let client = &mut connect(&server);
    run_all(client, 100, |key| format!("CMS.INITBYDIM {key} 100000 1"));
    until("values have left", || tier(client, "keys") > 50);
    assert!(ask(client, "DEBUG RELOAD").is_ok());
    until("they have left again", || tier(client, "keys") > 50);
}

#[test]
#[ignore = "starts the server"]
fn a_blank_filter_gets_no_index_that_exceeds_memory() {
    let server = Server::with_options(2, &options(&[]));
    let client = &mut connect(&server);
    assert!(ask(client, "BF.RESERVE big 1e-9 1000000000").is_ok());
    until("the tier gives up", || {
        info(client, "tiering", "tier_status") == "keys_fill_memory"
    });
    assert_within_formula(&server, &[]);
}
