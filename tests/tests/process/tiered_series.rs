//! Time series that are larger than `maxmemory`, alone or together.

use std::ops::Range;

use darter_tests::real::filling::bytes;
use darter_tests::real::replicas::{count, follow, info, until};
use darter_tests::real::{Client, Reply, Scene, Server};
use engine::series::Sample;
use engine::series::chunk::Form;
use engine::series::settings::{Labels, Policy, Tuning};
use engine::value::series::Series;
use engine::value::{Contents, Value};
use persistence::rdb::payload::dump_portably;

use crate::budgets::assert_within_formula;
use crate::tiering::{ask, connect, for_each, options, tier};

/// The argument of RESTORE for a series with a sample every ten milliseconds, and some gaps. In the plain form each takes 16 bytes.
fn dumped(samples: u64, form: Form) -> Vec<u8> {
    let tuning = Tuning {
        form,
        chunk_size: 4096,
        ..Tuning::default()
    };
    let mut series = Series::new(b"model", tuning, Labels::new(&[b"kind", b"cpu"]));
    for at in 0..samples {
        let sample = Sample {
            time: at * 10 + at / 50_000 * 90_000,
            value: ((at % 9973) as f64).sqrt(),
        };
        series.add(sample, Policy::Last).expect("it is the newest");
    }
    dump_portably(Value::from(Contents::Series(series)).as_ref())
}

fn restore(client: &mut Client, hosts: Range<u64>, dumped: &[u8]) {
    for host in hosts {
        client.queue_words(&[b"RESTORE", format!("cpu:{host}").as_bytes(), b"0", dumped]);
        let replies = client.flush().expect("the server answers");
        assert!(replies[0].is_ok(), "{}", replies[0]);
    }
}

fn transaction(client: &mut Client, commands: &[String]) -> Vec<Reply> {
    client.queue("MULTI");
    for command in commands {
        client.queue(command);
    }
    let replies = client.queue("EXEC").flush().expect("the server answers");
    replies[commands.len() + 1].elements().to_vec()
}

#[test]
#[ignore = "starts the server"]
fn queries_keep_to_the_memory_and_evict_nothing() {
    for (hosts, samples) in [(40, 120_000), (5000, 700)] {
        let server = Server::with_options(2, &options(&["--maxmemory-policy", "allkeys-lru"]));
        let client = &mut connect(&server);
        restore(client, 0..hosts, &dumped(samples, Form::Plain));
        let range = "- + FILTER_BY_VALUE 2 2";
        let query = format!("TS.MRANGE {range} FILTER kind=cpu");
        let reply = ask(client, &query);
        assert_eq!(reply.elements().len() as u64, hosts);
        assert_eq!(tier(client, "blocking_reads"), 0);
        let of_one = reply.elements()[0].elements()[2].clone();
        assert!(transaction(client, &[query]) == [reply]);
        let ranges = Vec::from_iter((0..40).map(|host| format!("TS.RANGE cpu:{host} {range}")));
        assert_eq!(transaction(client, &ranges), vec![of_one; 40]);
        assert!(ask(client, "SET key value").is_ok());
        assert_eq!(count(client, "stats", "evicted_keys"), 0);
        assert_within_formula(&server, &[]);
    }
}

#[test]
#[ignore = "starts the server"]
fn cold_ranges_equal_hot_ones() {
    let servers = [
        Server::with_options(1, &[]),
        Server::with_options(2, &options(&["--tier-always", "yes"])),
    ];
    let [hot, cold] = &mut servers.each_ref().map(connect);
    let dumped = dumped(160_000, Form::Plain);
    restore(hot, 0..1, &dumped);
    restore(cold, 0..1, &dumped);
    until("chunks are cold", || tier(cold, "live_bytes") > 2_500_000);
    for range in [
        "12345 + COUNT 20000",
        "- + FILTER_BY_VALUE 2 3",
        "- + FILTER_BY_TS 70 700000 1500000",
        "- + AGGREGATION avg 7001",
        "- + AGGREGATION std.p 700001",
        "- + AGGREGATION last 7001 EMPTY",
        "555 1600000 AGGREGATION twa 30001 EMPTY",
        "- + FILTER_BY_VALUE 2 3 AGGREGATION twa 400001",
    ] {
        let commands = [
            format!("TS.MRANGE {range} FILTER kind=cpu"),
            format!("TS.MREVRANGE {range} FILTER kind=cpu"),
        ];
        let expected = transaction(hot, &commands);
        assert!(expected[0].leaves().len() > 3, "{range}");
        assert!(transaction(cold, &commands) == expected, "{range}");
        assert!(
            commands
                .iter()
                .map(|command| ask(cold, command))
                .eq(expected),
            "{range}"
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn a_new_sample_reads_no_old_chunk() {
    let server = Server::with_options(2, &options(&[]));
    let client = &mut connect(&server);
    restore(client, 0..400, &dumped(6000, Form::Plain));
    let mut report = |time: i64| {
        let replies = for_each(client, 0..400, |host| format!("TS.ADD cpu:{host} {time} 1"));
        assert_eq!(replies, vec![Reply::Integer(time); 400]);
        tier(client, "reads")
    };
    assert_eq!(report(100_000), report(100_001));
    assert_eq!(ask(client, "TS.RANGE cpu:0 - +").elements().len(), 6002);
}

#[test]
#[ignore = "starts the server"]
fn long_series_are_loaded_and_replicated_in_parts() {
    let scene = Scene::new("tier-series");
    let files = ["--dir", &scene.path(""), "--rdbcompression", "no"];
    let source = Server::with_options(1, &files);
    let client = &mut connect(&source);
    restore(client, 0..1, &dumped(2_500_000, Form::Plain));
    restore(client, 1..2, &dumped(100_000, Form::Compressed));
    restore(client, 2..3, &dumped(0, Form::Compressed));
    for command in [
        "TS.CREATERULE cpu:1 cpu:2 AGGREGATION avg 10",
        "BF.RESERVE filter 0.1 10",
    ] {
        assert!(ask(client, command).is_ok());
    }
    ask(client, "EXPIREAT cpu:1 9000000000");
    assert!(ask(client, "SAVE").is_ok());
    let state = |client: &mut Client| {
        [
            "TS.MRANGE - + AGGREGATION sum 100000 FILTER kind=cpu",
            "DUMP cpu:1",
            "EXPIRETIME cpu:1",
            "DBSIZE",
        ]
        .map(|command| ask(client, command))
    };
    let expected = state(client);
    source.kill();

    let primary = Server::with_options(2, &options(&files));
    assert!(state(&mut connect(&primary)) == expected);
    let replica = Server::with_options(3, &options(&["--rdbcompression", "no"]));
    follow(&mut connect(&replica), primary.address());
    assert!(state(&mut connect(&replica)) == expected);
    assert_within_formula(&primary, &[]);
    assert_within_formula(&replica, &[]);
}

#[test]
#[ignore = "starts the server"]
fn a_long_series_is_rewritten_as_a_command() {
    let scene = Scene::new("tier-series-aof");
    let more = [
        "--dir",
        &scene.path(""),
        "--appendonly",
        "yes",
        "--aof-use-rdb-preamble",
        "no",
    ];
    let mut server = Server::with_options(1, &options(&more));
    let client = &mut connect(&server);
    restore(client, 0..1, &dumped(30_000, Form::Plain));
    let expected = bytes(ask(client, "DUMP cpu:0"));
    ask(client, "BGREWRITEAOF");
    until("the rewrite ends", || {
        info(client, "persistence", "aof_base_size")
            .parse()
            .is_ok_and(|size: u64| size > 100_000)
    });
    server.kill();
    server.restart();
    assert!(bytes(ask(&mut connect(&server), "DUMP cpu:0")) == expected);
}
