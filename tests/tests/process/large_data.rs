//! Large values that the log shares with the keyspace, and huge pages for many keys.

use std::time::Duration;
use std::{fs, thread};

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::replicas::{assert_same, count, follow, until};
use darter_tests::real::{Reply, Server};

#[test]
#[ignore = "starts servers"]
fn file_and_replica_get_a_large_value_as_it_was_when_it_was_written() {
    for cores in ["1", "4"] {
        let options = [
            "--enable-debug-command",
            "yes",
            "--appendonly",
            "yes",
            "--aof-timestamp-enabled",
            "yes",
            "--serving-cores",
            cores,
        ];
        let mut primary = Server::with_options(4, &options);
        let replica = Server::with_options(1, &["--enable-debug-command", "yes"]);
        let mut writer = connect(primary.address());
        let mut reader = connect(replica.address());
        follow(&mut reader, primary.address());
        for size in [9_000, 40_000, 700_000, 3_000_000] {
            let value = "v".repeat(size);
            for line in [
                "SET a# @",
                "APPEND a# 1",
                "SET b# @ EX 1000",
                "APPEND b# 2",
                "PUBLISH news @",
                "MULTI",
                "MSET c# @ d# @",
                "APPEND c# 3",
                "RPUSH list x @ y",
                "EXEC",
            ] {
                writer.queue(&line.replace('#', &size.to_string()).replace('@', &value));
            }
            flush(&mut writer);
        }
        assert_same(&mut writer, &mut reader);
        assert_eq!(ask(&mut reader, "STRLEN c700000").number(), Some(700_001));
        ask(&mut reader, "REPLICAOF NO ONE");
        primary.kill();
        primary.restart();
        let mut writer = connect(primary.address());
        until("the file is loaded", || {
            count(&mut writer, "persistence", "loading") == 0
        });
        let digest = ask(&mut reader, "DEBUG DIGEST");
        assert!(matches!(digest, Reply::Simple(_)), "{digest}");
        assert_eq!(ask(&mut writer, "DEBUG DIGEST"), digest);
    }
}

/// Bytes in huge pages.
fn huge_bytes(server: &Server) -> u64 {
    let sums = fs::read_to_string(server.proc_directory() + "/smaps_rollup").unwrap();
    let mut words = sums
        .split_whitespace()
        .skip_while(|word| *word != "AnonHugePages:");
    words.nth(1).unwrap().parse::<u64>().unwrap() << 10
}

#[test]
#[ignore = "needs Linux 6.1, and free huge pages"]
fn soak_many_keys_get_huge_pages_and_take_no_more_memory() {
    let servers = ["no", "yes"].map(|choice| {
        Server::with_options(
            4,
            &["--huge-pages", choice, "--enable-debug-command", "yes"],
        )
    });
    for server in &servers {
        assert_eq!(huge_bytes(server), 0);
        let reply = ask(
            &mut connect(server.address()),
            "DEBUG POPULATE 2000000 key 32",
        );
        assert!(reply.is_ok(), "{reply}");
    }
    let [without, with] = &servers;
    until("a third of the memory is in huge pages", || {
        huge_bytes(with) > with.resident() / 3
    });
    assert_eq!(huge_bytes(without), 0);
    until("both take about the same memory", || {
        with.resident() < without.resident() / 20 * 21
    });
}

#[test]
#[ignore = "needs Linux 6.1, and free huge pages"]
fn soak_turning_huge_pages_off_ends_a_running_pass() {
    let server = Server::with_options(1, &["--huge-pages", "no", "--enable-debug-command", "yes"]);
    let mut client = connect(server.address());
    assert!(ask(&mut client, "DEBUG POPULATE 1000000 key 1000").is_ok());
    assert!(ask(&mut client, "CONFIG SET huge-pages yes").is_ok());
    until("a pass has begun", || huge_bytes(&server) > 0);
    assert!(ask(&mut client, "CONFIG SET huge-pages no").is_ok());
    // The server reads the setting in its periodic work.
    thread::sleep(Duration::from_secs(2));
    let converted = huge_bytes(&server);
    thread::sleep(Duration::from_secs(2));
    assert!(huge_bytes(&server) <= converted);
}
