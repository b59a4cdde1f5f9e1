//! Starting the real binary with stored data: the data is found whatever `appendonly` says, servers do not share an append-only
//! folder, and unfinished files are deleted.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use darter_tests::real::filling::{bytes, say};
use darter_tests::real::harm::without_locks;
use darter_tests::real::{Client, Reply, Scene, Server, run_to_end, run_to_end_by, tool, tool_by};

/// Starts a server in the test's directory, and connects a client once the data is loaded.
fn open(scene: &Scene, appendonly: &str) -> (Server, Client) {
    open_with(scene, &["--appendonly", appendonly])
}

fn open_with(scene: &Scene, flags: &[&str]) -> (Server, Client) {
    let folder = scene.path("");
    let server = Server::with_options(2, &[&["--dir", &folder], flags].concat());
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    let end = Instant::now() + Duration::from_secs(60);
    while matches!(say(&mut client, &[b"PING"]), Reply::Error(_)) {
        assert!(Instant::now() < end, "loading takes too long");
        std::thread::sleep(Duration::from_millis(20));
    }
    (server, client)
}

fn get(client: &mut Client, key: &[u8]) -> String {
    String::from_utf8_lossy(&bytes(say(client, &[b"GET", key]))).into_owned()
}

fn wait_for(client: &mut Client, line: &str) {
    let end = Instant::now() + Duration::from_secs(20);
    let mut has_line =
        || String::from_utf8_lossy(&bytes(say(client, &[b"INFO", b"persistence"]))).contains(line);
    while !has_line() {
        assert!(Instant::now() < end, "{line}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
#[ignore = "starts the server"]
fn a_snapshot_becomes_the_first_base_of_the_append_only_folder() {
    let scene = Scene::new("first-base");
    {
        let (_server, mut client) = open(&scene, "no");
        say(&mut client, &[b"SET", b"saved", b"1"]);
        say(&mut client, &[b"SAVE"]);
    }
    {
        let (server, mut client) = open(&scene, "yes");
        assert_eq!(get(&mut client, b"saved"), "1");
        say(&mut client, &[b"SET", b"appended", b"2"]);
        say(&mut client, &[b"WAITAOF", b"1", b"0", b"0"]);
        server.kill();
    }
    fs::remove_file(scene.path("dump.rdb")).expect("the file still exists");
    let (_server, mut client) = open(&scene, "yes");
    assert_eq!(get(&mut client, b"saved"), "1");
    assert_eq!(get(&mut client, b"appended"), "2");
}

#[test]
#[ignore = "starts the server"]
fn the_first_base_has_the_format_that_is_configured() {
    let scene = Scene::new("first-base-format");
    {
        let (_server, mut client) = open(&scene, "no");
        say(&mut client, &[b"SET", b"saved", b"1"]);
        say(&mut client, &[b"SAVE"]);
    }
    let flags = ["--appendonly", "yes", "--aof-use-rdb-preamble", "no"];
    drop(open_with(&scene, &flags));
    let base = fs::read(scene.path("appendonlydir/appendonly.aof.1.base.aof"))
        .expect("the base file exists");
    assert!(base.starts_with(b"*2\r\n$6\r\nSELECT\r\n"));
    fs::remove_file(scene.path("dump.rdb")).expect("the file still exists");
    let (_server, mut client) = open_with(&scene, &flags);
    assert_eq!(get(&mut client, b"saved"), "1");
}

#[test]
#[ignore = "starts the server"]
fn a_broken_snapshot_leaves_no_append_only_folder() {
    let scene = Scene::new("broken-first-base");
    fs::write(scene.path("dump.rdb"), b"REDIS0010\xfe\x00\x00").expect("the file can be written");
    let (status, log) = run_to_end(&["--dir", &scene.path(""), "--appendonly", "yes"]);
    assert!(
        status == 1 && log.contains("Fatal error loading the DB"),
        "{log}"
    );
    assert_eq!(scene.names(""), ["dump.rdb"]);
}

#[test]
#[ignore = "starts the server"]
fn an_append_only_folder_is_loaded_where_there_is_no_snapshot() {
    let scene = Scene::new("log-once");
    {
        let (_server, mut client) = open(&scene, "yes");
        say(&mut client, &[b"SET", b"appended", b"1"]);
        say(&mut client, &[b"WAITAOF", b"1", b"0", b"0"]);
    }
    let mut files = scene.names("appendonlydir");
    // The start uses up the journal of the killed server, and the snapshot supersedes the other files.
    files.retain(|name| name != "appendonly.aof.journal");
    files.push("appendonly.aof.abandoned".to_owned());
    files.sort();
    {
        let (_server, mut client) = open_with(&scene, &["--save", ""]);
        assert_eq!(
            say(&mut client, &[b"DBSIZE"]),
            Reply::Integer(0),
            "persistence is off"
        );
    }
    let (_server, mut client) = open_with(&scene, &["--save", "3600 1"]);
    assert_eq!(get(&mut client, b"appended"), "1");
    say(&mut client, &[b"SET", b"appended", b"2"]);
    say(&mut client, &[b"SAVE"]);
    assert_eq!(scene.names("appendonlydir"), files);
    drop((_server, client));
    let (_server, mut client) = open(&scene, "no");
    assert_eq!(
        get(&mut client, b"appended"),
        "2",
        "the snapshot must be loaded before the log"
    );
}

#[test]
#[ignore = "starts the server"]
fn a_newer_append_only_folder_that_is_not_loaded_causes_a_warning() {
    let scene = Scene::new("newer-log");
    {
        let (_server, mut client) = open(&scene, "yes");
        say(&mut client, &[b"SAVE"]);
        say(&mut client, &[b"SET", b"appended", b"1"]);
        say(&mut client, &[b"WAITAOF", b"1", b"0", b"0"]);
    }
    let snapshot = fs::File::open(scene.path("dump.rdb")).expect("it was saved");
    let earlier = snapshot.set_modified(std::time::SystemTime::UNIX_EPOCH);
    earlier.expect("the time can be set");
    let log = scene.path("log");
    let _started = open_with(&scene, &["--appendonly", "no", "--logfile", &log]);
    let log = fs::read_to_string(log).expect("there is a log");
    assert!(log.contains("is newer than dump.rdb"), "{log}");
}

/// Sends these commands, and then SHUTDOWN with this option.
fn run_and_stop((mut server, mut client): (Server, Client), commands: &[&str], option: &str) {
    for command in commands {
        let reply = client.ask(command).expect("the server answers");
        assert!(!matches!(reply, Reply::Error(_)), "{command}: {reply:?}");
    }
    assert!(client.ask(&format!("SHUTDOWN {option}")).is_err());
    let end = Instant::now() + Duration::from_secs(20);
    while server.is_alive() {
        assert!(Instant::now() < end, "the server does not end");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
#[ignore = "starts the server"]
fn an_abandoned_aof_brings_no_deleted_key_back() {
    let saving = ["--save", "3600 1"];
    for is_turned_off_at_start in [false, true] {
        let scene = Scene::new("abandoned");
        let mut running = open(&scene, "yes");
        say(&mut running.1, &[b"SET", b"revoked", b"1"]);
        if is_turned_off_at_start {
            run_and_stop(running, &[], "NOSAVE");
            running = open_with(&scene, &saving);
        }
        run_and_stop(
            running,
            &["CONFIG SET appendonly no", "DEL revoked", "SET later 1"],
            "SAVE",
        );

        fs::rename(scene.path("dump.rdb"), scene.path("kept")).expect("it was saved");
        let (server, mut client) = open_with(&scene, &saving);
        assert_eq!(say(&mut client, &[b"DBSIZE"]), Reply::Integer(0));
        drop(server);

        fs::rename(scene.path("kept"), scene.path("dump.rdb")).expect("it exists");
        let mut running = open(&scene, "yes");
        assert_eq!(
            say(&mut running.1, &[b"EXISTS", b"revoked"]),
            Reply::Integer(0)
        );
        run_and_stop(running, &["INCR later"], "NOSAVE");
        let names = scene.names("appendonlydir");
        assert!(
            names.contains(&"appendonly.aof.1.incr.aof.removed.1".to_owned()),
            "{names:?}"
        );
        assert!(
            !names.contains(&"appendonly.aof.abandoned".to_owned()),
            "{names:?}"
        );
        assert_eq!(get(&mut open(&scene, "yes").1, b"later"), "2");
    }
}

#[test]
#[ignore = "starts the server"]
fn the_snapshot_of_an_idle_server_does_not_supersede_an_abandoned_aof() {
    let scene = Scene::new("idle-snapshot");
    let commands = ["SET key 1", "CONFIG SET appendonly no"];
    run_and_stop(open(&scene, "yes"), &commands, "NOSAVE");
    for _ in 0..2 {
        run_and_stop(open(&scene, "no"), &[], "SAVE");
    }
    assert_eq!(get(&mut open(&scene, "yes").1, b"key"), "1");
}

#[test]
#[ignore = "starts the server"]
fn a_start_that_passes_over_the_aof_and_gets_no_write_abandons_nothing() {
    let scene = Scene::new("passed-over");
    let commands = ["SET key 1", "SAVE", "INCR key"];
    run_and_stop(open(&scene, "yes"), &commands, "NOSAVE");
    // These are the files of Redis, in a copy that has the snapshot as its newest file.
    fs::remove_file(scene.path("appendonlydir/appendonly.aof.after")).expect("it was written");
    let snapshot = fs::File::open(scene.path("dump.rdb")).expect("it was saved");
    let later = snapshot.set_modified(std::time::SystemTime::now() + Duration::from_secs(60));
    later.expect("the time can be set");
    run_and_stop(open(&scene, "no"), &["GET key"], "SAVE");
    assert_eq!(get(&mut open(&scene, "yes").1, b"key"), "2");
}

#[test]
#[ignore = "starts the server"]
fn an_abandoned_aof_counts_again_once_redis_has_appended_to_it() {
    let scene = Scene::new("resumed-by-redis");
    let commands = ["SET key 1", "CONFIG SET appendonly no", "SET other 1"];
    run_and_stop(open(&scene, "yes"), &commands, "SAVE");
    let path = scene.path("appendonlydir/appendonly.aof.1.incr.aof");
    let mut appended = fs::read(&path).expect("it was written");
    appended.extend(b"*2\r\n$4\r\nINCR\r\n$3\r\nkey\r\n");
    fs::write(&path, appended).expect("it can be written");
    assert_eq!(get(&mut open(&scene, "yes").1, b"key"), "2");
}

#[test]
#[ignore = "starts the server"]
fn a_server_does_not_append_without_a_lock() {
    let scene = Scene::new("no-locks");
    let command = without_locks(scene.folder());
    let (status, log) = run_to_end_by(command, &["--dir", &scene.path(""), "--appendonly", "yes"]);
    assert!(
        status == 1 && log.contains("Can't lock the append-only folder"),
        "{log}"
    );
}

#[test]
#[ignore = "starts the server"]
fn an_append_only_folder_belongs_to_one_server() {
    let scene = Scene::new("two-servers");
    let (server, mut client) = open(&scene, "yes");
    say(&mut client, &[b"SET", b"key", b"1"]);
    let (status, log) = run_to_end(&["--dir", &scene.path(""), "--appendonly", "yes"]);
    assert!(
        status == 1 && log.contains("appendonlydir is used by another server"),
        "{log}"
    );
    {
        let (_other, mut other) = open(&scene, "no");
        let missing = say(&mut other, &[b"GET", b"key"]);
        assert_eq!(
            missing,
            Reply::Bulk(None),
            "a server must not read the log of another server"
        );
    }
    server.kill();
    drop(server);
    let (_server, mut client) = open(&scene, "yes");
    assert_eq!(get(&mut client, b"key"), "1");
}

#[test]
#[ignore = "starts the server"]
fn servers_with_files_of_other_names_share_an_append_only_folder() {
    let scene = Scene::new("shared-folder");
    let names = ["one.aof", "two.aof"];
    let flags = |name| ["--appendonly", "yes", "--appendfilename", name];
    {
        let mut opened = names.map(|name| open_with(&scene, &flags(name)));
        for ((_, client), name) in opened.iter_mut().zip(names) {
            say(client, &[b"SET", b"key", name.as_bytes()]);
            say(client, &[b"WAITAOF", b"1", b"0", b"0"]);
        }
    }
    for name in names {
        let (_server, mut client) = open_with(&scene, &flags(name));
        assert_eq!(get(&mut client, b"key"), name);
    }
}

#[test]
#[ignore = "starts the server"]
fn a_rewrite_recreates_a_deleted_folder() {
    let scene = Scene::new("deleted-folder");
    let (server, mut client) = open(&scene, "yes");
    say(&mut client, &[b"SET", b"key", b"1"]);
    fs::remove_dir_all(scene.path("appendonlydir")).expect("the directory exists");
    say(&mut client, &[b"BGREWRITEAOF"]);
    wait_for(&mut client, "aof_rewrite_in_progress:0");
    wait_for(&mut client, "aof_last_bgrewrite_status:ok");
    say(&mut client, &[b"SET", b"later", b"2"]);
    say(&mut client, &[b"WAITAOF", b"1", b"0", b"0"]);
    server.kill();
    drop(server);
    let (_server, mut client) = open(&scene, "yes");
    assert_eq!(get(&mut client, b"key") + &get(&mut client, b"later"), "12");
}

#[test]
#[ignore = "starts the server"]
fn a_dbfilename_that_looks_temporary_is_loaded() {
    let (scene, flags) = (
        Scene::new("temporary-name"),
        ["--dbfilename", "temp-4194304.rdb"],
    );
    for start in 1..=2 {
        let (_server, mut client) = open_with(&scene, &flags);
        assert_eq!(
            say(&mut client, &[b"INCR", b"starts"]),
            Reply::Integer(start)
        );
        say(&mut client, &[b"SAVE"]);
    }
}

#[test]
#[ignore = "starts processes"]
fn files_of_killed_saves_are_removed() {
    let scene = Scene::new("leftovers");
    drop(open(&scene, "yes"));
    // No process has this ID, because the kernel's largest one is 4194303.
    let unfinished = [
        "temp-4194304.rdb",
        "temp-1790000000.4194304.rdb",
        "appendonlydir/temp-rewriteaof-bg-4194304.aof",
    ];
    for name in unfinished {
        fs::write(scene.path(name), b"REDIS0010").expect("the file can be written");
    }
    let foreign = ["temp-1.rdb", "temp-notes.rdb"];
    for name in foreign {
        fs::write(scene.path(name), b"").expect("the file can be written");
    }
    let _open = open(&scene, "yes");
    assert_eq!(scene.names(""), ["appendonlydir", foreign[0], foreign[1]]);
    assert!(
        scene
            .names("appendonlydir")
            .iter()
            .all(|name| !name.starts_with("temp-"))
    );
}

#[test]
#[ignore = "starts the server"]
fn a_backup_keeps_all_writes_before_its_disk_was_full() {
    let scene = Scene::new("full-backup");
    let (server, mut client) = open(&scene, "no");
    say(&mut client, &[b"SET", b"before", b"1"]);
    let (address, backups) = (server.address().to_string(), scene.path("backups"));
    let mut launcher = Command::new("prlimit");
    launcher.arg("--fsize=100000");
    let words = ["backup", &backups, "--from", &address, "--for", "60"];
    let (status, output) = std::thread::scope(|scope| {
        let backup = scope.spawn(|| tool_by(launcher, &words));
        let value = [b'x'; 1000];
        let end = Instant::now() + Duration::from_secs(50);
        // The backup ends by itself when it can't write any more.
        while !backup.is_finished() && Instant::now() < end {
            say(&mut client, &[b"APPEND", b"log", &value]);
            std::thread::sleep(Duration::from_millis(5));
        }
        backup.join().expect("the backup thread does not panic")
    });
    assert_eq!(status, 0, "{output}");
    assert!(output.contains("the backup ends here"), "{output}");
    let (status, output) = tool(&["restore", &backups, "--into", &scene.path("restored")]);
    assert_eq!(status, 0, "{output}");
    for appendonly in ["no", "yes"] {
        let folder = scene.path("restored");
        let server = Server::with_options(2, &["--dir", &folder, "--appendonly", appendonly]);
        let mut client = Client::connect(server.address()).expect("the server accepts connections");
        wait_for(&mut client, "\nloading:0");
        assert_eq!(get(&mut client, b"before"), "1", "appendonly {appendonly}");
        let length = say(&mut client, &[b"STRLEN", b"log"]).number();
        let is_cut_between_writes = |length: i64| length > 50_000 && length % 1000 == 0;
        assert!(length.is_some_and(is_cut_between_writes), "{length:?}");
    }
}

#[test]
#[ignore = "starts processes"]
fn a_file_that_cannot_be_examined_prevents_the_start() {
    for (name, appendonly) in [
        ("dump.rdb", "no"),
        ("dump.rdb", "yes"),
        ("appendonly.aof", "yes"),
    ] {
        let scene = Scene::new("link-loop");
        std::os::unix::fs::symlink(name, scene.path(name)).expect("the link can be made");
        let (status, log) = run_to_end(&["--dir", &scene.path(""), "--appendonly", appendonly]);
        assert!(
            status == 1 && log.contains(&format!("loading the DB from {name}")),
            "{log}"
        );
    }
}

#[test]
#[ignore = "starts the server"]
fn a_rewrite_of_a_closed_log_leaves_the_files_of_another_server() {
    let scene = Scene::new("closed-log");
    let (_first, mut first) = open(&scene, "yes");
    say(&mut first, &[b"CONFIG", b"SET", b"appendonly", b"no"]);
    // The end of a rewrite shows that the writer thread has closed the folder.
    say(&mut first, &[b"BGREWRITEAOF"]);
    wait_for(&mut first, "aof_rewrite_in_progress:0");
    {
        let (_second, mut second) = open(&scene, "yes");
        say(&mut second, &[b"SET", b"key", b"1"]);
        say(&mut second, &[b"WAITAOF", b"1", b"0", b"0"]);
        say(&mut first, &[b"BGREWRITEAOF"]);
        wait_for(&mut first, "aof_last_bgrewrite_status:err");
    }
    let (_third, mut third) = open(&scene, "yes");
    assert_eq!(get(&mut third, b"key"), "1");
}

#[test]
#[ignore = "starts the server"]
fn a_requested_rewrite_is_not_delayed_by_earlier_failures() {
    let scene = Scene::new("requested-rewrite");
    let (_server, mut client) = open(&scene, "no");
    fs::write(scene.path("appendonlydir"), "").expect("the name is free");
    for _ in 0..3 {
        say(&mut client, &[b"BGREWRITEAOF"]);
        wait_for(&mut client, "aof_rewrite_in_progress:0");
    }
    wait_for(&mut client, "aof_last_bgrewrite_status:err");
    fs::remove_file(scene.path("appendonlydir")).expect("it was written");
    for command in ["MULTI", "BGREWRITEAOF", "EXEC"] {
        say(&mut client, &[command.as_bytes()]);
    }
    wait_for(&mut client, "aof_last_bgrewrite_status:ok");
}
