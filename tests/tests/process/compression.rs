//! `maxmemory-compression`: a server holds several times its memory, and no client, file or replica can tell how.

use std::ops::Range;

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::filling::{bytes, settle};
use darter_tests::real::replicas::{assert_same, count, follow, until};
use darter_tests::real::{Client, Reply, Server};
use engine::random::Random;

use crate::budgets::assert_within_formula;

const LIMIT: u64 = 24 << 20;
/// Number of documents whose texts have three times the limit.
const KEYS: u64 = 3 * LIMIT / 2000;

fn start(cores: u16, options: &str) -> (Server, Client) {
    let options = format!(
        "--maxmemory {LIMIT} --maxmemory-compression yes --enable-debug-command yes --repl-diskless-sync-delay 0 {options}"
    );
    let server = Server::with_options(cores, &Vec::from_iter(options.split_whitespace()));
    let client = connect(server.address());
    (server, client)
}

/// JSON of 2 KB without blanks.
fn document(key: u64) -> String {
    let mut random = Random::new(key);
    let items: Vec<_> = (0..29)
        .map(|_| {
            format!(
                r#"{{"article":{},"state":"delivered","currency":"EUR","gift":false}}"#,
                100_000 + random.below(900_000)
            )
        })
        .collect();
    format!("[{}]", items.join(","))
}

/// Stores documents by a command that has `K` in the place of the key.
fn fill(client: &mut Client, write: &str, keys: Range<u64>) {
    for key in keys {
        client.queue(&format!(
            "{} {}",
            write.replace('K', &key.to_string()),
            document(key)
        ));
        if key % 50 == 0 {
            settle(client);
        }
    }
    settle(client);
}

fn is_compressed(client: &mut Client, key: u64) -> bool {
    ask(client, &format!("DEBUG OBJECT {key}"))
        .to_string()
        .contains("compressed:1")
}

#[test]
#[ignore = "starts the server"]
fn three_times_the_memory_is_held_under_each_kind_of_policy() {
    for (cores, policy, write, read) in [
        (2, "allkeys-lru", "SET K", "GET K"),
        (16, "allkeys-adaptive", "JSON.SET K $", "JSON.GET K"),
        (2, "noeviction", "HSET K field", "HGET K field"),
        (1, "volatile-ttl", "SETEX K 9999", "GET K"),
    ] {
        let (server, mut client) = start(
            cores,
            &format!(
                "--maxmemory-policy {policy} --serving-cores {cores} --hash-max-listpack-value 4000"
            ),
        );
        fill(&mut client, write, 0..KEYS);
        assert_eq!(
            ask(&mut client, "DBSIZE"),
            Reply::Integer(KEYS as i64),
            "{policy}"
        );
        for key in (0..KEYS).step_by(37) {
            assert_eq!(
                bytes(ask(&mut client, &read.replace('K', &key.to_string()))),
                document(key).as_bytes()
            );
        }
        assert!(count(&mut client, "memory", "compressed_keys") > KEYS / 2);
        until("a dictionary is trained", || {
            count(&mut client, "memory", "compression_dictionaries") > 0
        });
        assert_within_formula(&server, &[]);
        assert!(ask(&mut client, "FLUSHALL").is_ok());
        assert_eq!(count(&mut client, "memory", "compressed_keys"), 0);
    }
}

#[test]
#[ignore = "starts the server"]
fn hot_and_changed_values_are_plain_and_the_rest_is_evicted_at_last() {
    // At a full minute the counters would decay, and the changed key would be no better than new ones.
    let (_server, mut client) = start(2, "--maxmemory-policy allkeys-lfu --lfu-decay-time 0");
    fill(&mut client, "SET K", 0..KEYS);
    let keys: Vec<u64> = (0..KEYS)
        .filter(|key| is_compressed(&mut client, *key))
        .take(3)
        .collect();
    let [seldom, hot, changed] = keys[..] else {
        panic!("nothing is compressed")
    };
    ask(&mut client, &format!("GET {seldom}"));
    ask(&mut client, &format!("EXPIRE {seldom} 1000"));
    (0..20).for_each(|_| _ = ask(&mut client, &format!("GET {hot}")));
    ask(&mut client, &format!("APPEND {changed} end"));
    assert_eq!(
        [seldom, hot, changed].map(|key| is_compressed(&mut client, key)),
        [true, false, false]
    );
    fill(&mut client, "SET K", KEYS..4 * KEYS);
    assert!(count(&mut client, "stats", "evicted_keys") > 0);
    assert_eq!(
        bytes(ask(&mut client, &format!("GET {changed}"))),
        (document(changed) + "end").as_bytes()
    );
}

#[test]
#[ignore = "starts the server"]
fn replicas_and_loads_need_no_more_memory_than_the_primary() {
    let (mut primary, mut client) = start(
        2,
        "--maxmemory-policy allkeys-lru --appendonly yes --auto-aof-rewrite-percentage 0",
    );
    let (by_stream, mut first) = start(2, "");
    follow(&mut first, primary.address());
    fill(&mut client, "SET K", 0..KEYS);
    assert_same(&mut client, &mut first);
    assert_within_formula(&by_stream, &[]);
    let (by_sync, mut second) = start(2, "");
    follow(&mut second, primary.address());
    assert_same(&mut client, &mut second);
    assert_within_formula(&by_sync, &[]);
    drop([by_stream, by_sync]);

    let digest = ask(&mut client, "DEBUG DIGEST");
    primary.kill();
    primary.restart();
    let mut client = connect(primary.address());
    until("the load ends", || {
        count(&mut client, "persistence", "loading") == 0
    });
    assert_eq!(ask(&mut client, "DEBUG DIGEST"), digest);
    assert_within_formula(&primary, &[]);
}

#[test]
#[ignore = "starts the server"]
fn compressed_values_are_indexed_and_found() {
    let (_server, mut client) = start(2, "--compress-always yes");
    ask(&mut client, "HSET 1 title falcon");
    until("it is compressed", || is_compressed(&mut client, 1));
    assert!(ask(&mut client, "FT.CREATE birds SCHEMA title TEXT").is_ok());
    ask(&mut client, "EXPIRE 1 1000");
    assert!(
        ask(&mut client, "FT.SEARCH birds falcon")
            .to_string()
            .contains("falcon")
    );
}

/// Stores a value, which must not be refused.
fn store(client: &mut Client, write: &str, value: &str) {
    let reply = ask(client, &format!("{write} {value}"));
    assert!(
        reply.is_ok() || reply.number().is_some(),
        "{write}: {reply}"
    );
}

#[test]
#[ignore = "starts the server"]
fn few_large_values_are_found_among_many_small_keys() {
    let (_server, mut client) = start(1, "");
    for batch in 0..300 {
        let pairs: Vec<_> = (0..1000).map(|key| format!("{batch}:{key} 1")).collect();
        store(&mut client, "MSET", &pairs.join(" "));
    }
    for documents in [3, 30, 400] {
        let page = document(1).repeat(documents);
        for key in 0..LIMIT as usize / page.len() {
            store(&mut client, &format!("SET page:{documents}:{key}"), &page);
        }
        assert!(bytes(ask(&mut client, &format!("GET page:{documents}:0"))) == page.as_bytes());
    }
}

#[test]
#[ignore = "starts the server"]
fn an_idle_core_compresses_before_another_core_refuses_or_evicts() {
    for policy in ["noeviction", "allkeys-lru"] {
        let (_server, mut client) =
            start(2, &format!("--holding-cores 2 --maxmemory-policy {policy}"));
        fill(&mut client, "SET {cache}K", 0..KEYS / 4);
        for queue in 0..100 {
            store(
                &mut client,
                &format!("RPUSH {{q1}}{queue}"),
                &"j".repeat(100_000),
            );
        }
        assert_eq!(count(&mut client, "stats", "evicted_keys"), 0);
    }
}

#[test]
#[ignore = "starts the server"]
fn values_are_compressed_although_the_data_does_not_grow() {
    let (_server, mut client) = start(1, "");
    let noise: String = ('0'..='z').cycle().take(20_000).collect();
    let mut keys = 0;
    while count(&mut client, "memory", "used_memory_data") < LIMIT * 94 / 100 {
        store(&mut client, &format!("SET {keys}"), &noise);
        keys += 1;
    }
    assert_eq!(count(&mut client, "memory", "compressed_keys"), 0);
    for key in 0..keys {
        store(&mut client, &format!("SET {key}"), &"x".repeat(noise.len()));
    }
    until("values are compressed", || {
        count(&mut client, "memory", "compressed_keys") > 0
    });
}

#[test]
#[ignore = "starts the server"]
fn a_replica_stays_small_after_compression_is_turned_off() {
    let (primary, mut client) = start(2, "--maxmemory-policy allkeys-lru");
    let (_replica, mut reader) = start(2, "");
    follow(&mut reader, primary.address());
    let page = document(1).repeat(100);
    for key in 0..KEYS / 100 {
        store(&mut client, &format!("SET {key}"), &page);
    }
    assert_same(&mut client, &mut reader);
    for server in [&mut client, &mut reader] {
        store(server, "CONFIG SET maxmemory-compression", "no");
    }
    for key in 0..KEYS / 100 {
        assert!(bytes(ask(&mut reader, &format!("GET {key}"))) == page.as_bytes());
    }
    assert!(count(&mut reader, "memory", "used_memory_data") < LIMIT);
    // A write of its own makes a full sync necessary.
    store(&mut reader, "REPLICAOF NO", "ONE");
    store(&mut reader, "DEL", "0");
    follow(&mut reader, primary.address());
    assert_same(&mut client, &mut reader);
    assert!(count(&mut reader, "memory", "used_memory_data") < LIMIT);
    assert_within_formula(&primary, &[]);
}

#[test]
#[ignore = "starts the server"]
fn a_hash_with_a_large_field_is_compressed_and_stays_the_same() {
    const HASHES: u64 = 30;
    let (_server, mut client) = start(2, "");
    for key in 0..HASHES {
        store(
            &mut client,
            &format!("HSET {key} gone 1 absexp -1 data"),
            &document(key).repeat(40),
        );
        for field in 0..key % 6 {
            store(&mut client, &format!("HSET {key} field{field}"), "1");
        }
        ask(&mut client, &format!("HPEXPIRE {key} 500 FIELDS 1 gone"));
        ask(&mut client, &format!("HDEL {key} gone"));
    }
    let fields = |client: &mut Client| {
        Vec::from_iter((0..HASHES).map(|key| ask(client, &format!("HKEYS {key}"))))
    };
    let (digest, order) = (ask(&mut client, "DEBUG DIGEST"), fields(&mut client));
    // The hashes don't fit unless nearly all are compressed.
    store(&mut client, "CONFIG SET maxmemory", "100kb");
    until("they are compressed", || {
        count(&mut client, "memory", "compressed_keys") == HASHES
    });
    assert_eq!(fields(&mut client), order);
    assert!(bytes(ask(&mut client, "HGET 7 data")) == document(7).repeat(40).as_bytes());
    assert_eq!(bytes(ask(&mut client, "OBJECT ENCODING 1")), b"hashtable");
    assert!(ask(&mut client, "DEBUG SLEEP 0.5").is_ok());
    assert!(ask(&mut client, "DEBUG RELOAD").is_ok());
    assert_eq!(ask(&mut client, "DEBUG DIGEST"), digest);
}

#[test]
#[ignore = "starts the server"]
fn a_long_bitmap_stays_plain_beside_a_long_text() {
    let (_server, mut client) = start(1, "");
    store(&mut client, "SETBIT bitmap 4000000", "1");
    store(&mut client, "SET text", &"some-words-".repeat(40_000));
    store(&mut client, "CONFIG SET maxmemory", "100kb");
    until("the text is compressed", || {
        count(&mut client, "memory", "compressed_keys") > 0
    });
    assert!(ask(&mut client, "SET more 1").to_string().contains("OOM"));
    assert_eq!(count(&mut client, "memory", "compressed_keys"), 1);
}

#[test]
#[ignore = "starts the server"]
fn short_writes_in_one_transaction_do_not_expand_all_values() {
    let (primary, mut client) = start(2, "");
    let (replica, mut follower) = start(2, "");
    follow(&mut follower, primary.address());
    fill_with_long_hashes(&mut client, 1);
    for write in [
        "HINCRBY # n 1",
        "HEXPIRE # 9999 FIELDS 1 n",
        "HPERSIST # FIELDS 1 n",
        "HPEXPIRE # 1 FIELDS 1 n",
        "RENAME # {#}new",
    ] {
        in_one_transaction(&mut client, write);
        ask(&mut client, "WAIT 1 0");
        assert_within_formula(&primary, &[]);
        assert_within_formula(&replica, &[]);
    }
}

/// Number of hashes of [`fill_with_long_hashes`], whose texts have over four times the limit.
const LONG_HASHES: u64 = 600;

fn fill_with_long_hashes(client: &mut Client, replicas: u32) {
    let text = "hello,world;".repeat(16_000);
    for key in 0..LONG_HASHES {
        settle(client.queue_words(&["HSET", &key.to_string(), "n", "1", "text", &text]));
        if key % 20 == 0 {
            ask(client, &format!("WAIT {replicas} 0"));
        }
    }
}

/// Runs a command for each long hash, with `#` in the place of the key.
fn in_one_transaction(client: &mut Client, command: &str) {
    client.queue("MULTI");
    for key in 0..LONG_HASHES {
        client.queue(&command.replace('#', &key.to_string()));
    }
    settle(client);
    assert_eq!(ask(client, "EXEC").elements().len() as u64, LONG_HASHES);
}

#[test]
#[ignore = "starts the server"]
fn reads_do_not_expand_all_values_of_a_replica() {
    let (primary, mut client) = start(1, "");
    let (replica, mut reader) = start(1, "");
    follow(&mut reader, primary.address());
    fill_with_long_hashes(&mut client, 1);
    ask(&mut client, "WAIT 1 0");
    let script = format!(
        "for read = 0, 16 * {LONG_HASHES} - 1 do redis.call('hget', math.floor(read / 16), 'n') end"
    );
    reader.set_patience(std::time::Duration::from_secs(120));
    settle(reader.queue_words(&["EVAL_RO", &script, "0"]));
    assert_within_formula(&replica, &[]);
}

#[test]
#[ignore = "starts the server"]
fn writes_do_not_expand_all_values_after_compression_is_turned_off() {
    let (server, mut client) = start(2, "");
    fill_with_long_hashes(&mut client, 0);
    store(&mut client, "CONFIG SET maxmemory-compression", "no");
    for write in ["HDEL # n", "RENAME # {#}new"] {
        for key in 0..LONG_HASHES {
            store(&mut client, &write.replace('#', &key.to_string()), "");
        }
        assert_within_formula(&server, &[]);
    }
}

#[test]
#[ignore = "starts the server"]
fn fields_of_compressed_hashes_expire() {
    let (_server, mut client) = start(2, "--compress-always yes");
    for text in ["short".to_owned(), document(1)] {
        store(&mut client, "DEBUG SET-ACTIVE-EXPIRE", "0");
        for key in 0..3 {
            client.queue("MULTI");
            client.queue(&format!("HSET {key} first 1 second 1 text {text}"));
            client.queue(&format!("HPEXPIRE {key} 1 FIELDS 1 first"));
            client.queue(&format!("HPEXPIRE {key} 400 FIELDS 1 second"));
            settle(client.queue("EXEC"));
        }
        until("they are compressed", || {
            count(&mut client, "memory", "compressed_keys") == 3
        });
        store(&mut client, "DEBUG SLEEP", "0.01");
        for read in [
            "HEXISTS 0 first",
            "EVAL return(redis.call('hexists',KEYS[1],'first')) 1 1",
        ] {
            assert_eq!(ask(&mut client, read), Reply::Integer(0));
        }
        store(&mut client, "DEBUG SET-ACTIVE-EXPIRE", "1");
        until("all expire", || {
            count(&mut client, "stats", "expired_subkeys") == 6
        });
        assert_eq!(bytes(ask(&mut client, "HGET 2 text")), text.as_bytes());
        settle(client.queue("FLUSHALL").queue("CONFIG RESETSTAT"));
    }
}
