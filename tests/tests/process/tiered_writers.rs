//! Writes wait for the tier only as long as it can make room.

use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Reply, Scene, Server};
use engine::command::args::OwnedArgs;
use engine::effect::stream::encode;

use crate::tiering::{KEYS, ask, connect, for_each, options, value};

#[test]
#[ignore = "starts the server"]
fn a_log_with_more_expired_fields_than_memory_is_loaded() {
    let scene = Scene::new("tier-expired-fields");
    let mut log = Vec::new();
    for key in 0..KEYS {
        for line in [
            format!("HSET {key} kept {} brief 1", value(key)),
            format!("HPEXPIREAT {key} 1000 FIELDS 1 brief"),
        ] {
            let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
            encode(&words.as_args(), &mut log);
        }
    }
    std::fs::write(scene.path("appendonly.aof"), log).expect("the directory exists");
    let server = Server::with_options(
        2,
        &options(&[
            "--dir",
            &scene.path(""),
            "--appendonly",
            "yes",
            "--maxmemory",
            "8mb",
        ]),
    );
    let lengths = for_each(&mut connect(&server), 0..KEYS, |key| format!("HLEN {key}"));
    assert!(lengths.iter().all(|len| *len == Reply::Integer(1)));
}

/// Overwrites all keys twice while the client that has sent `commands` reads nothing. Returns the log.
fn overwrite_beside_late_reader(name: &str, commands: &[String]) -> String {
    let scene = Scene::new(name);
    let log = scene.path("log");
    let more = [
        "--logfile",
        &log,
        "--maxmemory",
        "8mb",
        "--tier-max-size",
        "40mb",
        "--rdbcompression",
        "no",
        "--snapshot-memory-limit",
        "1gb",
    ];
    let server = Server::with_options(2, &options(&more));
    let client = &mut connect(&server);
    let set = |turn: u64| format!("SET {} {}", turn * 7919 % (2 * KEYS), value(turn));
    for_each(client, 0..2 * KEYS, set);
    let mut reader = connect(&server);
    assert!(ask(&mut reader, "REPLCONF capa eof").is_ok());
    for command in commands {
        reader.queue(command);
    }
    reader.send().expect("the server reads");
    until("the reader is served", || {
        count(client, "stats", "keyspace_hits")
            + count(client, "persistence", "rdb_bgsave_in_progress")
            > 0
    });
    for_each(client, 0..4 * KEYS, set);
    std::fs::read_to_string(log).expect("there is a log")
}

#[test]
#[ignore = "starts the server"]
fn a_client_that_does_not_read_is_closed_when_it_holds_up_writers() {
    let read = |first: u64| {
        let keys = String::from_iter((first..2 * KEYS).step_by(41).map(|key| format!(" {key}")));
        format!("MGET{keys}")
    };
    // The first reply fills the socket. Its many cold values take all the client's room at once, so that the other reads stay deferred.
    let filler = format!(
        "MGET{}",
        String::from_iter((0..3000).map(|key| format!(" {key}")))
    );
    let log = overwrite_beside_late_reader(
        "tier-late-reader",
        &[filler, read(1), read(2), read(3), read(4)],
    );
    assert!(log.contains("its unread values fill"), "{log}");
}

#[test]
#[ignore = "starts the server"]
fn a_stalled_full_sync_is_aborted_when_it_holds_up_writers() {
    let log = overwrite_beside_late_reader("tier-late-replica", &["PSYNC ? -1".to_owned()]);
    assert!(log.contains("its old values fill"), "{log}");
}
