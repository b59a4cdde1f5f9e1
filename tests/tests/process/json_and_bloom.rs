//! JSON documents and Bloom filters in whole servers: replicas, files, eviction, memory and limits.

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::replicas::{assert_same, count, until, until_linked};
use darter_tests::real::{Client, Server, free_address};
use engine::random::Random;

/// `@` stands for the number of a key, and `#` for any number.
const WRITES: &[&str] = &[
    "JSON.SET doc@ $.wide.n# [#,0.5]",
    "JSON.DEL doc@ $.wide.n#",
    "JSON.ARRINSERT doc@ $.list 0 # [#]",
    "JSON.ARRPOP doc@ $.list #",
    "JSON.NUMINCRBY doc@ $.list[#,0] 0.1",
    "JSON.STRAPPEND doc@ $.text \"é#\"",
    "JSON.MERGE doc@ $.wide {\"n#\":null,\"m#\":{}}",
    "JSON.MSET doc@ $.last # small# $ [#]",
    "EVAL redis.call('JSON.ARRAPPEND',KEYS[1],'.list',redis.call('BF.ADD','filter@',#)) 1 doc@",
    "BF.MADD filter@ a# b#",
    "COPY doc@ copy@ REPLACE",
];

fn start(shards: u16, options: &[&str]) -> (Server, Client) {
    let server = Server::with_options(
        shards,
        &[&["--enable-debug-command", "yes"], options].concat(),
    );
    let client = connect(server.address());
    (server, client)
}

/// `count` items, in which `#` is replaced by their numbers.
fn items(count: usize, item: &str) -> String {
    let items = (0..count).map(|number| item.replace('#', &number.to_string()));
    items.collect::<Vec<_>>().join(",")
}

/// Creates small values, and some that snapshots save in pieces.
fn fill(client: &mut Client) {
    for (key, size) in [1, 400, 50_000].into_iter().enumerate() {
        let (wide, list) = (items(size, "\"n#\":#"), items(size, "#"));
        let text = format!(r#"{{"wide":{{{wide}}},"list":[{list}],"text":"{list}"}}"#);
        assert!(ask(client, &format!("JSON.SET doc{key} $ {text}")).is_ok());
        assert!(
            ask(
                client,
                &format!("BF.RESERVE filter{key} 0.01 {}", 20 * size)
            )
            .is_ok()
        );
    }
}

fn write_some(client: &mut Client, random: &mut Random) {
    for _ in 0..200 {
        let line = WRITES[random.below(WRITES.len() as u64) as usize];
        client.queue(
            &line
                .replace('@', &random.below(3).to_string())
                .replace('#', &random.below(2000).to_string()),
        );
    }
    for reply in flush(client) {
        assert!(!reply.to_string().to_lowercase().contains("err"), "{reply}");
    }
}

#[test]
#[ignore = "starts the server"]
fn a_replica_that_syncs_during_writes_gets_the_same_data() {
    let ((primary, mut writer), (_replica, mut reader)) = (
        start(3, &["--repl-diskless-sync-delay", "0"]),
        start(2, &[]),
    );
    let random = &mut Random::new(1);
    fill(&mut writer);
    assert!(
        ask(
            &mut reader,
            &format!("REPLICAOF 127.0.0.1 {}", primary.address().port())
        )
        .is_ok()
    );
    until("the snapshot is sent", || {
        write_some(&mut writer, random);
        ask(&mut writer, "INFO replication")
            .to_string()
            .contains("state=online")
    });
    until_linked(&mut reader);
    write_some(&mut writer, random);
    assert_same(&mut writer, &mut reader);
    assert_eq!(count(&mut writer, "stats", "sync_full"), 1);
}

#[test]
#[ignore = "starts the server"]
fn files_that_are_rewritten_during_writes_restore_the_data() {
    for preamble in ["yes", "no"] {
        let (mut server, mut client) = start(
            3,
            &[
                "--appendonly",
                "yes",
                "--appendfsync",
                "always",
                "--aof-use-rdb-preamble",
                preamble,
            ],
        );
        let random = &mut Random::new(2);
        fill(&mut client);
        assert!(
            ask(&mut client, "BGREWRITEAOF")
                .to_string()
                .contains("started")
        );
        until("the file is rewritten", || {
            write_some(&mut client, random);
            count(&mut client, "persistence", "aof_rewrite_in_progress") == 0
        });
        let digest = ask(&mut client, "DEBUG DIGEST");
        server.kill();
        server.restart();
        let mut client = connect(server.address());
        until("the file is loaded", || {
            count(&mut client, "persistence", "loading") == 0
        });
        assert_eq!(
            ask(&mut client, "DEBUG DIGEST"),
            digest,
            "preamble: {preamble}"
        );
        for change in ["JSON.SET doc2 $.new 1", "BF.ADD filter2 new"] {
            let replies = flush(
                client
                    .queue("DEBUG DIGEST")
                    .queue(change)
                    .queue("DEBUG DIGEST"),
            );
            assert_ne!(replies[0], replies[2], "{change}");
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn both_types_are_evicted() {
    for write in [
        format!("JSON.SET # $ \"{}\"", "x".repeat(50_000)),
        "BF.RESERVE # 0.01 40000".to_owned(),
    ] {
        let (_server, mut client) = start(2, &["--maxmemory-policy", "allkeys-lru"]);
        let limit = count(&mut client, "memory", "used_memory") + (5 << 20);
        assert!(ask(&mut client, &format!("CONFIG SET maxmemory {limit}")).is_ok());
        for key in 0..400 {
            assert!(ask(&mut client, &write.replace('#', &key.to_string())).is_ok());
        }
        let left = ask(&mut client, "DBSIZE").number().expect("a number");
        assert!((20..150).contains(&left), "{left} keys are left");
    }
}

#[test]
#[ignore = "starts the server"]
fn a_document_takes_about_as_much_memory_as_its_text() {
    let (_server, mut client) = start(1, &[]);
    for count in [1000, 30_000] {
        for text in [
            format!(
                "[{}]",
                items(
                    count,
                    r#"{"id":#,"name":"user#","tags":["a","b"],"ok":true}"#
                )
            ),
            format!("[{}]", items(count, "0.#1")),
            format!("{{{}}}", items(count, r#""k#":1"#)),
            format!("[{}]", items(count, "1")),
            format!("{{{}}}", items(count, r#""field#":"value#""#)),
            format!("\"{}\"", items(count, "#")),
        ] {
            assert!(ask(&mut client, &format!("JSON.SET k $ {text}")).is_ok());
            let memory = ask(&mut client, "MEMORY USAGE k")
                .number()
                .expect("a number");
            let ratio = memory as f64 / text.len() as f64;
            assert!(
                (0.5..=1.3).contains(&ratio),
                "{ratio} for {count} of {text:.20}"
            );
        }
    }
}

#[test]
#[ignore = "starts the server"]
fn short_commands_that_describe_huge_results_are_refused() {
    let (_server, mut client) = start(1, &[]);
    let (long, deep) = ("x".repeat(1 << 20), "[".repeat(127) + &"]".repeat(127));
    assert!(
        ask(
            &mut client,
            &format!("JSON.MSET k $ [{}] deep $ {deep}", items(2000, "#"))
        )
        .is_ok()
    );
    let digest = ask(&mut client, "DEBUG DIGEST");
    for (command, error) in [
        (
            format!("JSON.SET k $[*] \"{long}\""),
            "the document is too large",
        ),
        (format!("JSON.GET k INDENT {long}"), "the reply is too long"),
        (
            "JSON.DEL deep $..*..*..*..*..*..*".to_owned(),
            "too many steps",
        ),
        (
            format!("JSON.MERGE k $[*] {{{}}}", items(9000, "\"#\":null")),
            "too many steps",
        ),
        (
            format!("JSON.ARRAPPEND deep $..[?@[0]] {}1", "1 ".repeat(20_000)),
            "too many steps",
        ),
        (format!("JSON.SET k $ [{deep}]"), "recursion limit"),
        (format!("JSON.SET k $[0] {deep}"), "recursion limit"),
        (format!("JSON.MERGE k $[0] {deep}"), "recursion limit"),
        ("JSON.ARRAPPEND deep $..* []".to_owned(), "recursion limit"),
        (
            "BF.RESERVE b 1e-20 1000000000".to_owned(),
            "Insufficient memory",
        ),
    ] {
        let reply = ask(&mut client, &command).to_string();
        assert!(reply.contains(error), "{command:.40}: {reply:.80}");
    }
    assert_eq!(ask(&mut client, "DEBUG DIGEST"), digest);
}

#[test]
#[ignore = "starts the server"]
fn a_cluster_node_finds_the_keys_and_migrates_them() {
    // The default port of the bus may be one that the system gives to clients.
    let bus = free_address().port().to_string();
    let ((_node, mut client), (target, mut there)) = (
        start(2, &["--cluster-enabled", "yes", "--cluster-port", &bus]),
        start(1, &[]),
    );
    assert!(ask(&mut client, "CLUSTER ADDSLOTSRANGE 0 16383").is_ok());
    until("the cluster is up", || {
        ask(&mut client, "JSON.MSET {a}1 $ 1 {a}2 $ 2").is_ok()
    });
    assert_eq!(
        ask(&mut client, "JSON.MGET {a}1 {a}2 .").numbers(),
        [Some(1), Some(2)]
    );
    assert_eq!(ask(&mut client, "BF.ADD {a}3 item").number(), Some(1));
    for command in ["JSON.MSET a $ 1 b $ 2", "JSON.MGET a b $"] {
        assert!(
            ask(&mut client, command).to_string().contains("CROSSSLOT"),
            "{command}"
        );
    }
    let (digest, port) = (ask(&mut client, "DEBUG DIGEST"), target.address().port());
    for key in ["{a}1", "{a}2", "{a}3"] {
        assert!(
            ask(
                &mut client,
                &format!("MIGRATE 127.0.0.1 {port} {key} 0 20000")
            )
            .is_ok()
        );
    }
    assert_eq!(ask(&mut there, "DEBUG DIGEST"), digest);
}

#[test]
#[ignore = "starts the server"]
fn lines_that_load_these_modules_are_accepted() {
    let files = [
        "/opt/redis-stack/lib/rejson.so",
        "./redisbloom.so",
        "/usr/lib/valkey/libjson.so",
        "/opt/redis-stack/lib/redisearch.so",
        "/opt/redis-stack/lib/redistimeseries.so",
    ];
    let (_server, mut client) = start(1, files.map(|file| ["--loadmodule", file]).as_flattened());
    assert_eq!(ask(&mut client, "MODULE LIST").elements().len(), 5);
}
