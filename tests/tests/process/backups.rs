//! `darter backup`, `darter restore` and `darter check` with Darter and redis-server 7.0.15: the restored data must be that of
//! the backup, also for points in time.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::filling::{bytes, fill, say};
use darter_tests::real::replicas::{info, until};
use darter_tests::real::{Client, Reply, Server, free_address, tool};
use engine::random::Random;

const KEYS: u64 = 300;

/// A temporary directory, deleted at the end.
struct Scene(PathBuf);

impl Scene {
    fn new(name: &str) -> Scene {
        let folder = std::env::temp_dir().join(format!("darter-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(folder.join("data")).expect("the directory can be created");
        Scene(folder)
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// Starts a server on a subdirectory, and connects a client once the data is loaded.
    fn open(&self, is_redis: bool, folder: &str, appendonly: &str) -> (Server, Client) {
        let folder = self.path(folder);
        let options = [
            "--dir",
            &folder,
            "--appendonly",
            appendonly,
            "--enable-debug-command",
            "yes",
            "--aof-timestamp-enabled",
            "yes",
            "--repl-diskless-sync-delay",
            "0",
        ];
        let server = match is_redis {
            true => Server::redis(&options),
            false => Server::with_options(2, &options),
        };
        let mut client = Client::connect(server.address()).expect("the server accepts connections");
        let end = Instant::now() + Duration::from_secs(60);
        while matches!(say(&mut client, &[b"PING"]), Reply::Error(_)) {
            assert!(Instant::now() < end, "loading takes too long");
            std::thread::sleep(Duration::from_millis(20));
        }
        (server, client)
    }

    /// Runs a tool that must succeed, and returns its output.
    fn tool(&self, words: &[&str]) -> String {
        let (status, output) = tool(words);
        assert_eq!(status, 0, "{words:?}: {output}");
        output
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn populate(client: &mut Client, random: &mut Random) {
    for number in 0..KEYS {
        let key = format!("key-{number}");
        fill(client, key.as_bytes(), random);
        if number % 4 == 0 {
            say(client, &[b"EXPIRE", key.as_bytes(), b"100000"]);
        }
    }
}

fn digest(client: &mut Client) -> Vec<u8> {
    bytes(say(client, &[b"DEBUG", b"DIGEST"]))
}

fn only_backup(folder: &str) -> PathBuf {
    let entries = std::fs::read_dir(folder).expect("the directory exists");
    let mut entries: Vec<PathBuf> = entries
        .map(|entry| entry.expect("the directory can be listed").path())
        .collect();
    assert_eq!(entries.len(), 1, "{entries:?}");
    entries.remove(0)
}

#[test]
#[ignore = "starts the server and redis-server"]
fn a_backup_is_restored() {
    for (is_redis, appendonly, more) in [
        (false, "no", &["--files"][..]),
        (false, "yes", &["--files"]),
        (false, "no", &[]),
        (false, "yes", &[]),
        (true, "no", &["--files"]),
        (true, "yes", &["--files"]),
        (true, "no", &[]),
        (true, "yes", &[]),
    ] {
        let what = format!("redis {is_redis}, appendonly {appendonly}, {more:?}");
        let scene = Scene::new("backups");
        let before = {
            let (server, mut client) = scene.open(is_redis, "data", appendonly);
            populate(&mut client, &mut Random::new(5));
            let address = server.address().to_string();
            let words = ["backup", &scene.path("backups"), "--from", &address];
            scene.tool(&[&words[..], more].concat());
            digest(&mut client)
        };
        let backup = only_backup(&scene.path("backups"));
        let checked = scene.tool(&["check", &backup.display().to_string()]);
        assert!(
            checked.contains("backup.toml: OK, backup of 127.0.0.1:"),
            "{what}: {checked}"
        );
        let servers = [(true, "yes"), (true, "no"), (false, appendonly)];
        for (turn, (is_redis, appendonly)) in servers.into_iter().enumerate() {
            let target = format!("restored-{turn}");
            // A new volume, an empty folder, and none.
            if let Some(existing) = ["lost+found", ""].get(turn) {
                let made = std::fs::create_dir_all(scene.path(&format!("{target}/{existing}")));
                made.expect("the directory can be created");
            }
            scene.tool(&[
                "restore",
                &scene.path("backups"),
                "--into",
                &scene.path(&target),
            ]);
            let (_server, mut client) = scene.open(is_redis, &target, appendonly);
            assert_eq!(
                digest(&mut client),
                before,
                "{what}, loaded by redis-server: {is_redis}, with appendonly {appendonly}"
            );
            assert!(!Path::new(&scene.path(&format!("{target}/.unfinished"))).exists());
        }
    }
}

/// Writes the number of the current second, once a second. Returns the first one.
fn count_seconds(client: &mut Client, seconds: u64) -> u64 {
    let now = || {
        let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        since.expect("the clock is past 1970")
    };
    let began = now().as_secs() + 1;
    for second in began..began + seconds {
        let start = Duration::from_secs(second) + Duration::from_millis(300);
        std::thread::sleep(start.saturating_sub(now()));
        say(client, &[b"MULTI"]);
        say(client, &[b"SET", b"second", second.to_string().as_bytes()]);
        say(
            client,
            &[b"RPUSH", b"seconds", second.to_string().as_bytes()],
        );
        say(client, &[b"EXEC"]);
    }
    began
}

fn second_in(scene: &Scene, is_redis: bool, target: &str) -> String {
    let (_server, mut client) = scene.open(is_redis, target, "yes");
    let last = say(&mut client, &[b"LINDEX", b"seconds", b"-1"]);
    assert_eq!(
        last,
        say(&mut client, &[b"GET", b"second"]),
        "the backup has half a transaction"
    );
    String::from_utf8(bytes(last)).expect("UTF-8")
}

#[test]
#[ignore = "starts the server and redis-server"]
fn a_point_in_time_is_restored() {
    for (is_redis, more) in [
        (false, &["--files"][..]),
        (true, &["--files"]),
        (false, &["--for", "6"]),
        (true, &["--for", "6"]),
    ] {
        let scene = Scene::new("moments");
        let (server, mut client) = scene.open(is_redis, "data", "yes");
        let address = server.address().to_string();
        let backups = scene.path("backups");
        let words = [&["backup", &backups, "--from", &address], more].concat();
        let is_live = more.contains(&"--for");
        let began = std::thread::scope(|scope| {
            let recorder = is_live.then(|| scope.spawn(|| scene.tool(&words)));
            until("the snapshot is complete", || {
                !is_live || info(&mut client, "replication", "slave0").contains("online")
            });
            let began = count_seconds(&mut client, 3);
            match recorder {
                Some(recorder) => drop(recorder.join().expect("the recorder does not panic")),
                None => drop(scene.tool(&words)),
            }
            began
        });
        drop((server, client));
        for (turn, second) in (began..began + 3).enumerate() {
            let (target, to) = (format!("restored-{turn}"), second.to_string());
            scene.tool(&[
                "restore",
                &backups,
                "--into",
                &scene.path(&target),
                "--to",
                &to,
            ]);
            let found = second_in(&scene, turn == 0, &target);
            assert_eq!(found, to, "redis {is_redis}, {more:?}");
        }
        let early = tool(&[
            "restore",
            &backups,
            "--into",
            &scene.path("early"),
            "--to",
            "2020-01-01",
        ]);
        assert!(
            early.0 == 1 && early.1.contains("the earliest state"),
            "{}",
            early.1
        );
        assert!(!Path::new(&scene.path("early")).exists());
    }
}

#[test]
#[ignore = "starts the server"]
fn existing_files_are_kept_and_changed_backups_refused() {
    let scene = Scene::new("refused");
    let (backups, target) = (scene.path("backups"), scene.path("restored"));
    let (server, mut client) = scene.open(false, "data", "no");
    say(&mut client, &[b"SET", b"key", b"value"]);
    say(&mut client, &[b"CONFIG", b"SET", b"requirepass", b"secret"]);
    let address = server.address().to_string();
    let refused = |words: &[&str], why: &str| {
        let (status, output) = tool(words);
        assert!(
            status == 1 && output.contains(why),
            "{words:?}: {status} {output}"
        );
    };
    refused(
        &["backup", &backups, "--from", &address],
        "Authentication required",
    );
    assert!(
        !Path::new(&backups).exists(),
        "the failed backup left files behind"
    );
    let password = scene.path("password");
    std::fs::write(&password, "secret\n").expect("the file can be written");
    scene.tool(&[
        "backup",
        &backups,
        "--from",
        &address,
        "--password-file",
        &password,
    ]);
    refused(
        &["backup", &backups, "--from", "127.0.0.1:1"],
        "can't connect to 127.0.0.1:1",
    );
    scene.tool(&["restore", &backups, "--into", &target]);
    refused(
        &["restore", &backups, "--into", &target],
        "nothing is overwritten",
    );
    let snapshot = only_backup(&backups).join("dump.rdb");
    let mut bytes = std::fs::read(&snapshot).expect("the snapshot exists");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&snapshot, bytes).expect("the file can be written");
    let other = scene.path("other");
    refused(
        &["restore", &backups, "--into", &other],
        "dump.rdb has changed",
    );
    refused(&["check", &backup_path(&backups)], "dump.rdb has changed");
    assert!(!Path::new(&other).exists());
    refused(
        &["restore", &scene.path("data"), "--into", &other],
        "there is no backup here",
    );
}

fn backup_path(backups: &str) -> String {
    only_backup(backups).display().to_string()
}

#[test]
#[ignore = "starts processes"]
fn restore_names_a_version_that_redis_7_0_refuses() {
    let server = Server::with_options(2, &["--repl-diskless-sync-delay", "0"]);
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    let from = server.address().to_string();
    for (line, is_named) in [("HSET h f v", false), ("HEXPIRE h 9999 FIELDS 1 f", true)] {
        client.ask(line).expect("the server replies");
        let scene = Scene::new("restored-version");
        let backups = scene.path("backups");
        assert_eq!(tool(&["backup", &backups, "--from", &from]).0, 0);
        for log in ["yes", "no"] {
            let into = scene.path(log);
            let (status, said) = tool(&["restore", &backups, "--into", &into, "--appendonly", log]);
            assert_eq!(status, 0, "{said}");
            assert_eq!(said.contains("Redis 7.0"), is_named, "{said}");
            assert_eq!(said.contains("has version 12"), is_named, "{said}");
        }
    }
}

#[test]
#[ignore = "starts the server and redis-server"]
fn the_tools_name_the_slots_that_a_cluster_node_lacks() {
    let bus = free_address().port().to_string();
    let options = [
        "--cluster-enabled",
        "yes",
        "--cluster-port",
        &bus,
        "--repl-diskless-sync-delay",
        "0",
    ];
    let (server, scene) = (
        Server::with_options(2, &options),
        Scene::new("backup-of-node"),
    );
    let (mut client, from) = (connect(server.address()), server.address().to_string());
    let expect = |words: &[&str], expected: i32, text: &str| {
        let (status, said) = tool(words);
        assert!(
            status == expected && said.contains(text),
            "{words:?}: {status}, {said}"
        );
    };
    assert!(ask(&mut client, "CLUSTER ADDSLOTSRANGE 100 8191").is_ok());
    let (part, slots) = (scene.path("part"), "the slots 0-99,8192-16383");
    expect(&["backup", &part, "--from", &from], 3, slots);
    expect(
        &["backup", &scene.path("files"), "--from", &from, "--files"],
        3,
        slots,
    );
    expect(
        &["check", &only_backup(&part).display().to_string()],
        0,
        slots,
    );
    expect(&["restore", &part, "--into", &scene.path("data")], 0, slots);
    expect(&["check", "--from", &from], 2, slots);
    assert!(ask(&mut client, "CLUSTER ADDSLOTSRANGE 0 99 8192 16383").is_ok());
    expect(
        &["backup", &scene.path("all"), "--from", &from],
        0,
        "whole and verified",
    );
    assert!(ask(&mut client, "ACL SETUSER default -@all +psync +replconf").is_ok());
    expect(
        &["backup", &scene.path("hidden"), "--from", &from],
        3,
        "the slots of all other primaries",
    );
}
