//! A copy of only the snapshot is independent of the writes meanwhile.

use std::process::Command;

use darter_tests::real::crowd::ask;
use darter_tests::real::replicas::{assert_same, count, follow, info, until};
use darter_tests::real::{Client, Scene, run_words};

use super::{darter, run, start};

fn limit(client: &mut Client, value: &str) {
    let words = ["CONFIG", "SET", "client-output-buffer-limit", value];
    assert!(client.queue_words(&words).flush().expect("it answers")[0].is_ok());
}

/// Runs `copy`. While its snapshot of `source` is under way, `writer` sends writes of four times the limit.
fn copy_under_writes(
    source: &mut Client,
    writer: &mut Client,
    copy: impl FnOnce() -> (i32, String) + Send,
) -> (i32, String) {
    run(source, "CONFIG SET rdb-key-save-delay 100000");
    std::thread::scope(|scope| {
        let copy = scope.spawn(copy);
        until("the snapshot has begun", || {
            count(source, "persistence", "current_save_keys_total") > 0
        });
        let end = count(source, "replication", "master_repl_offset") + 8_000_000;
        let write = format!("SET large {}", "x".repeat(100_000));
        while count(source, "replication", "master_repl_offset") < end {
            run(writer, &write);
        }
        until("no stream is kept", || {
            count(source, "memory", "mem_total_replication_buffers") < 2_000_000
        });
        run(source, "CONFIG SET rdb-key-save-delay 0");
        copy.join().expect("the tool ends")
    })
}

#[test]
#[ignore = "starts processes and redis-cli"]
fn writes_beyond_the_output_limit_drop_only_a_tool_that_wants_them() {
    let scene = Scene::new("busy-source");
    let (primary, mut writer) = start("");
    let (replica, mut at_replica) = start("");
    run(&mut writer, "DEBUG POPULATE 3000");
    let mut at_primary = super::loaded(&primary);
    let backups = scene.path("backups");
    for (server, source) in [(&primary, &mut at_primary), (&replica, &mut at_replica)] {
        let (address, is_replica) = (server.address(), server.address() == replica.address());
        if is_replica {
            limit(&mut writer, "replica 0 0 0");
            follow(source, primary.address());
        }
        limit(source, "replica 2mb 0 0");
        let (status, said) = copy_under_writes(source, &mut writer, || {
            darter(&format!("backup {backups} --from {address}"))
        });
        assert_eq!(status, 0, "{said}");
        let words = [
            "-p",
            &address.port().to_string(),
            "--rdb",
            &scene.path("copy.rdb"),
        ];
        let (status, said) = copy_under_writes(source, &mut writer, || {
            run_words(Command::new("redis-cli"), &words)
        });
        assert_eq!(status, 0, "{said}");
        let line = format!("backup {backups} --from {address} --for 50");
        let (status, said) = copy_under_writes(source, &mut writer, || darter(&line));
        assert!(
            status == 1 && said.contains("client-output-buffer-limit"),
            "{said}"
        );
    }
}

#[test]
#[ignore = "starts processes"]
fn a_backup_shares_no_snapshot_with_a_replica() {
    let scene = Scene::new("shared-snapshot");
    let (primary, mut client) = start("--repl-diskless-sync-delay 1000");
    let (_replica, mut at_replica) = start("");
    run(&mut client, "DEBUG POPULATE 100");
    let line = format!(
        "backup {} --from {}",
        scene.path("backups"),
        primary.address()
    );
    std::thread::scope(|scope| {
        let backup = scope.spawn(|| darter(&line));
        until("the tool waits", || {
            count(&mut client, "replication", "connected_slaves") == 1
        });
        run(
            &mut at_replica,
            &format!("REPLICAOF 127.0.0.1 {}", primary.address().port()),
        );
        until("both wait", || {
            count(&mut client, "replication", "connected_slaves") == 2
        });
        run(
            &mut client,
            "CONFIG SET rdb-key-save-delay 1000000; CONFIG SET repl-diskless-sync-max-replicas 2",
        );
        until("the snapshot has begun", || {
            count(&mut client, "persistence", "current_save_keys_total") > 0
        });
        // A replica of this snapshot would be owed this write, and no other client is.
        run(&mut client, &format!("SET large {}", "x".repeat(3_000_000)));
        until("the write is in the stream", || {
            count(&mut client, "replication", "master_repl_offset") > 3_000_000
        });
        run(&mut client, "SET small 1");
        until("the stream is dropped", || {
            count(&mut client, "memory", "mem_total_replication_buffers") < 2_000_000
        });
        assert!(info(&mut client, "replication", "slave1").contains("wait_bgsave"));
        run(
            &mut client,
            "CONFIG SET rdb-key-save-delay 0 repl-diskless-sync-delay 0",
        );
        assert_eq!(backup.join().expect("the tool ends").0, 0);
    });
    assert_same(&mut client, &mut at_replica);
    assert_eq!(ask(&mut at_replica, "DBSIZE").number(), Some(102));
}
