//! `restore --to` and `--truncate-to-timestamp`.

use std::fs;

use darter_tests::real::crowd::ask;
use darter_tests::real::replicas::{info, until};
use darter_tests::real::{Client, Scene, Server, named, run_words};
use persistence::backup::inventory::Inventory;
use persistence::disk::RealDisk;
use persistence::moment::Moment;

use super::{darter, expect, finish_second, loaded, run, start};

fn end_of_last_backup(scene: &Scene) -> Moment {
    let name = scene.names("backups").pop().expect("there is a backup");
    let inventory = Inventory::read(&RealDisk, &scene.folder().join("backups").join(name));
    inventory.expect("it is valid").made
}

#[test]
#[ignore = "starts processes"]
fn a_time_that_no_backup_covers_is_refused() {
    let scene = Scene::new("uncovered");
    let (server, mut client) = start("");
    let (backups, address) = (scene.path("backups"), server.address());
    let before = finish_second();
    run(&mut client, "SET orders 1");
    expect(
        &format!("backup {backups} --from {address} --for 2"),
        0,
        "whole",
    );
    let first_end = end_of_last_backup(&scene);
    finish_second();
    run(&mut client, "SET orders 2");
    let gap = finish_second();
    expect(&format!("backup {backups} --from {address}"), 0, "whole");
    let second_end = end_of_last_backup(&scene);
    let into = format!("--into {}", scene.path("data"));
    for place in [into, format!("--server {address} --replace")] {
        let restore =
            |time: &dyn std::fmt::Display| format!("restore {backups} {place} --to {time}");
        expect(&restore(&before), 1, "the earliest state");
        expect(&restore(&gap), 1, &format!("with --to {first_end}"));
        expect(
            &restore(&(second_end.0 + 1)),
            1,
            &format!("with --to {second_end}"),
        );
        expect(
            &restore(&first_end),
            0,
            &format!("The data is from {first_end}"),
        );
    }
    assert_eq!(ask(&mut client, "GET orders").to_string(), "\"1\"");
}

#[test]
#[ignore = "starts processes"]
fn a_recording_does_not_cover_the_time_in_which_its_server_was_silent() {
    let scene = Scene::new("silent-source");
    let (server, mut client) = start("");
    let line = format!(
        "backup {} --from {} --for 4",
        scene.path("backups"),
        server.address()
    );
    let frozen_at = std::thread::scope(|scope| {
        let backup = scope.spawn(|| darter(&line));
        until("it records", || {
            backup.is_finished() || info(&mut client, "replication", "slave0").contains("online")
        });
        server.freeze();
        let frozen_at = finish_second();
        let (status, said) = backup.join().expect("the tool ends");
        assert_eq!(status, 0, "{said}");
        frozen_at
    });
    assert!(end_of_last_backup(&scene).0 <= frozen_at as i64 + 1);
}

/// Waits until the AOF has all writes, and then for the end of the second, which it returns.
fn settle(client: &mut Client) -> u64 {
    run(client, "WAITAOF 1 0 0");
    finish_second()
}

#[test]
#[ignore = "starts processes and redis-server"]
fn a_flushall_is_cut_off_after_a_shutdown_and_after_a_kill() {
    for (is_killed, path) in [
        (false, "appendonlydir/appendonly.aof.manifest"),
        (true, "appendonlydir/appendonly.aof.1.incr.aof"),
    ] {
        let scene = Scene::new("truncated");
        let options = format!(
            "--dir {} --appendonly yes --aof-timestamp-enabled yes",
            scene.path("")
        );
        let (mut server, mut client) = start(&options);
        run(
            &mut client,
            "MULTI; SET orders 100; SELECT 2; SET other 1; EXEC; SELECT 0",
        );
        let before = settle(&mut client);
        let truncate = |time: u64| {
            let words = [
                "--truncate-to-timestamp",
                &time.to_string(),
                &scene.path(path),
            ];
            run_words(named("redis-check-aof"), &words)
        };
        assert!(truncate(before).1.contains("a server uses it"));
        run(&mut client, "FLUSHALL; SET late 1");
        // After a kill at once, the journal may be the only file with these writes.
        match is_killed {
            true => server.kill(),
            false => server.terminate(),
        }
        until("the server has ended", || !server.is_alive());
        until("its files are free", || {
            !truncate(1000).1.contains("a server uses it")
        });
        let (status, said) = truncate(1000);
        assert!(status == 1 && said.contains("nothing before"), "{said}");
        let (status, said) = truncate(before);
        assert_eq!(status, 0, "{said}");
        let side_files = scene
            .names("appendonlydir")
            .into_iter()
            .filter(|name| name.contains(".removed."));
        let removed = side_files.flat_map(|name| {
            fs::read(scene.path(&format!("appendonlydir/{name}"))).expect("it exists")
        });
        assert!(String::from_utf8_lossy(&removed.collect::<Vec<u8>>()).contains("FLUSHALL"));
        let redis = Server::redis(&options.split(' ').collect::<Vec<_>>());
        assert_eq!(
            ask(&mut loaded(&redis), "KEYS *").to_string(),
            "[\"orders\"]"
        );
        drop(redis);
        server.restart();
        assert_eq!(
            ask(&mut loaded(&server), "KEYS *").to_string(),
            "[\"orders\"]"
        );
    }
}

#[test]
#[ignore = "starts processes"]
fn only_times_with_timestamps_or_without_writes_are_restored() {
    let scene = Scene::new("timestamp-gaps");
    let (mut server, mut client) = start(&format!("--dir {} --appendonly yes", scene.path("")));
    let (target, mut copy) = start("");
    let backups = scene.path("backups");
    let back_up = |server: &Server| {
        expect(
            &format!("backup {backups} --files --from {}", server.address()),
            0,
            "whole",
        )
    };
    let restore = |time: u64| {
        format!(
            "restore {backups} --to {time} --server {} --replace",
            target.address()
        )
    };
    // The empty base of a new AOF has no time.
    run(&mut client, "BGREWRITEAOF");
    until("the rewrite has ended", || {
        ["aof_rewrite_scheduled", "aof_rewrite_in_progress"]
            .iter()
            .all(|name| info(&mut client, "persistence", name) == "0")
    });
    let quiet = finish_second();
    back_up(&server);
    expect(&restore(quiet), 0, "0 keys");
    fs::remove_dir_all(&backups).expect("it exists");
    let steps = ["no", "yes", "no", "yes", "restart", "yes"];
    let times = steps.map(|step| {
        if step == "restart" {
            server.terminate();
            until("the server has ended", || !server.is_alive());
            server.restart();
            client = loaded(&server);
        } else {
            run(
                &mut client,
                &format!("CONFIG SET aof-timestamp-enabled {step}"),
            );
        }
        run(&mut client, "INCR steps");
        settle(&mut client)
    });
    back_up(&server);
    for (index, time) in times.into_iter().enumerate() {
        if steps[index] == "yes" {
            expect(&restore(time), 0, "The data is from");
            assert_eq!(
                ask(&mut copy, "GET steps").to_string(),
                format!("\"{}\"", index + 1)
            );
        } else {
            expect(&restore(time), 1, "no timestamps");
        }
    }
}

#[test]
#[ignore = "starts processes"]
fn writes_from_the_journal_do_not_get_an_earlier_time() {
    let scene = Scene::new("journal-times");
    let (mut server, mut client) = start(&format!(
        "--dir {} --appendonly yes --aof-timestamp-enabled yes",
        scene.path("")
    ));
    run(&mut client, "SET orders 1");
    let before = settle(&mut client);
    run(&mut client, "DEBUG AOF-FLUSH-SLEEP 600000000; DEL orders");
    server.kill();
    until("the server has ended", || !server.is_alive());
    server.restart();
    loaded(&server);
    let backups = scene.path("backups");
    expect(
        &format!("backup {backups} --files --from {}", server.address()),
        0,
        "whole",
    );
    expect(
        &format!(
            "restore {backups} --to {before} --into {}",
            scene.path("data")
        ),
        1,
        "no timestamps",
    );
}
