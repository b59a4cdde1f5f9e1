//! The real binary with disks that refuse operations, because of missing permissions or I/O errors. The log must have one clear
//! line, writers must get MISCONF or the server must end with status 1, and the last good copy must be kept.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use darter_tests::real::filling::{bytes, say};
use darter_tests::real::harm::{bound_by_permissions, with_faulty_syncs};
use darter_tests::real::{Client, Reply, Server, run_to_end_by};

/// A temporary directory, deleted at the end.
struct Scene(PathBuf);

impl Scene {
    fn new(name: &str) -> Scene {
        let folder = std::env::temp_dir().join(format!("darter-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(folder.join("data")).expect("the directory can be created");
        Scene(folder)
    }

    fn data(&self) -> PathBuf {
        self.0.join("data")
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.0.join("log")).unwrap_or_default()
    }

    /// Options for a server with its data and its log in this directory.
    fn options(&self, more: &[&str]) -> Vec<String> {
        let (data, log) = (self.data(), self.0.join("log"));
        let own = ["--dir", text(&data), "--logfile", text(&log)];
        let all = own.iter().chain(more);
        all.map(|word| (*word).to_owned()).collect()
    }

    /// Number of log lines that contain all these words.
    fn told(&self, words: &[&str]) -> usize {
        let log = self.log();
        let lines = log.lines();
        lines
            .filter(|line| words.iter().all(|word| line.contains(word)))
            .count()
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        for folder in [self.data(), self.data().join("appendonlydir")] {
            allow(&folder, 0o755);
        }
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn text(path: &Path) -> &str {
    path.to_str().expect("the path is UTF-8")
}

fn words(options: &[String]) -> Vec<&str> {
    options.iter().map(String::as_str).collect()
}

/// Sets the permissions of a path, if it exists.
fn allow(path: &Path, mode: u32) {
    if path.exists() {
        std::fs::set_permissions(path, Permissions::from_mode(mode))
            .expect("the test owns the file");
    }
}

fn answer(client: &mut Client, words: &[&[u8]]) -> String {
    match say(client, words) {
        Reply::Error(line) => line,
        Reply::Bulk(None) => String::new(),
        other => String::from_utf8_lossy(&bytes(other)).into_owned(),
    }
}

fn wait_for(client: &mut Client, line: &str) {
    let end = Instant::now() + Duration::from_secs(30);
    while !answer(client, &[b"INFO", b"persistence"]).contains(line) {
        assert!(Instant::now() < end, "{line}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn connect(server: &Server) -> Client {
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    wait_for(&mut client, "\nloading:0");
    client
}

/// A file or directory that can't be accessed at the start, and the expected message.
struct Refused {
    what: &'static str,
    mode: u32,
    flags: &'static [&'static str],
    told: &'static [&'static str],
}

const REFUSED: &[Refused] = &[
    Refused {
        what: "dump.rdb",
        mode: 0,
        flags: &["--appendonly", "no"],
        told: &["/dump.rdb", "Permission denied"],
    },
    Refused {
        what: "appendonlydir/appendonly.aof.manifest",
        mode: 0,
        flags: &["--appendonly", "yes"],
        told: &["appendonly.aof.manifest", "Permission denied"],
    },
    Refused {
        what: "appendonlydir/appendonly.aof.1.incr.aof",
        mode: 0,
        flags: &["--appendonly", "yes"],
        told: &["appendonly.aof.1.incr.aof", "Permission denied"],
    },
    Refused {
        what: "appendonlydir/appendonly.aof.1.incr.aof",
        mode: 0o444,
        flags: &["--appendonly", "yes"],
        told: &["appendonly.aof.1.incr.aof", "Permission denied"],
    },
    Refused {
        what: "",
        mode: 0o555,
        flags: &["--appendonly", "yes", "--appenddirname", "other"],
        told: &["other", "Permission denied"],
    },
];

#[test]
#[ignore = "starts the server"]
fn a_server_does_not_start_without_permission() {
    let scene = Scene::new("permission");
    {
        // The server is killed directly after its last reply.
        let options = scene.options(&["--appendonly", "yes", "--appendfsync", "always"]);
        let server = Server::with_options(2, &words(&options));
        let mut client = connect(&server);
        assert_eq!(answer(&mut client, &[b"SET", b"key", b"value"]), "OK");
        assert_eq!(answer(&mut client, &[b"SAVE"]), "OK");
    }
    for case in REFUSED {
        let path = match case.what {
            "" => scene.data(),
            what => scene.data().join(what),
        };
        allow(&path, case.mode);
        let _ = std::fs::remove_file(scene.0.join("log"));
        let options = scene.options(case.flags);
        let options = [&["--cores", "2"], &words(&options)[..]].concat();
        let (status, _) = run_to_end_by(bound_by_permissions(), &options);
        assert_eq!(status, 1, "{}: {}", case.what, scene.log());
        assert_eq!(scene.told(case.told), 1, "{}: {}", case.what, scene.log());
        allow(&path, if path.is_dir() { 0o755 } else { 0o644 });
    }
    let options = scene.options(&["--appendonly", "yes"]);
    let server = Server::with_options(1, &words(&options));
    let value = answer(&mut connect(&server), &[b"GET", b"key"]);
    assert_eq!(value, "value", "a failed start changed the data");
}

#[test]
#[ignore = "starts the server"]
fn a_read_only_folder_keeps_the_last_copies() {
    let scene = Scene::new("read-only");
    let options = scene.options(&["--appendonly", "yes", "--appendfsync", "always"]);
    let server = Server::by(bound_by_permissions(), 2, &words(&options));
    let mut client = connect(&server);
    answer(&mut client, &[b"CONFIG", b"SET", b"save", b"3600 1000000"]);
    assert_eq!(answer(&mut client, &[b"SET", b"key", b"value"]), "OK");
    assert_eq!(answer(&mut client, &[b"SAVE"]), "OK");
    let (data, folder) = (scene.data(), scene.data().join("appendonlydir"));
    let copy = std::fs::read(data.join("dump.rdb")).expect("the snapshot exists");
    // A rewrite fails, and the log continues.
    allow(&folder, 0o555);
    answer(&mut client, &[b"BGREWRITEAOF"]);
    wait_for(&mut client, "aof_last_bgrewrite_status:err");
    let why = ["Can't begin a new AOF incr file", "Permission denied"];
    assert_eq!(scene.told(&why), 1, "{}", scene.log());
    assert_eq!(answer(&mut client, &[b"SET", b"key", b"newer"]), "OK");
    allow(&folder, 0o755);
    // A snapshot fails, and writes are refused until one succeeds.
    allow(&data, 0o555);
    answer(&mut client, &[b"BGSAVE"]);
    wait_for(&mut client, "rdb_last_bgsave_status:err");
    let why = [
        "Failed opening the temp RDB file temp-",
        "Permission denied",
    ];
    assert_eq!(scene.told(&why), 1, "{}", scene.log());
    let refused = answer(&mut client, &[b"SET", b"key", b"lost"]);
    assert!(refused.starts_with("MISCONF "), "{refused}");
    let kept = std::fs::read(data.join("dump.rdb")).expect("the snapshot exists");
    assert_eq!(kept, copy);
    allow(&data, 0o755);
    answer(&mut client, &[b"BGSAVE"]);
    wait_for(&mut client, "rdb_last_bgsave_status:ok");
    answer(&mut client, &[b"BGREWRITEAOF"]);
    wait_for(&mut client, "aof_last_bgrewrite_status:ok");
    drop(server);
    let server = Server::with_options(1, &words(&options));
    assert_eq!(answer(&mut connect(&server), &[b"GET", b"key"]), "newer");
}

#[test]
#[ignore = "starts the server"]
fn a_failed_sync_blocks_writes_until_one_succeeds() {
    let scene = Scene::new("sync");
    let fault = scene.0.join("fault");
    let options = scene.options(&["--appendonly", "yes"]);
    let command = with_faulty_syncs(&scene.0, &fault);
    let server = Server::by(command, 2, &words(&options));
    let mut client = connect(&server);
    assert_eq!(answer(&mut client, &[b"SET", b"key", b"value"]), "OK");
    std::fs::write(&fault, "").expect("the file can be written");
    answer(&mut client, &[b"SET", b"key", b"newer"]);
    wait_for(&mut client, "aof_last_write_status:err");
    let refused = answer(&mut client, &[b"SET", b"key", b"lost"]);
    let expected = "MISCONF Errors writing to the AOF file: Input/output error";
    assert!(refused.starts_with(expected), "{refused}");
    // Further failures are not logged again.
    std::thread::sleep(Duration::from_millis(2500));
    let why = [
        "Fail to fsync the AOF file",
        "appendonly.aof.1.incr.aof",
        "Input/output error",
    ];
    assert_eq!(scene.told(&why), 1, "{}", scene.log());
    answer(&mut client, &[b"BGSAVE"]);
    wait_for(&mut client, "rdb_last_bgsave_status:err");
    std::fs::remove_file(&fault).expect("the file exists");
    wait_for(&mut client, "aof_last_write_status:ok");
    // Data that the disk may have lost is in the new base file.
    wait_for(&mut client, "aof_rewrites:1");
    wait_for(&mut client, "aof_rewrite_in_progress:0");
    wait_for(&mut client, "aof_last_bgrewrite_status:ok");
    // The failed snapshot blocks writes, too.
    assert_eq!(answer(&mut client, &[b"SAVE"]), "OK");
    assert_eq!(answer(&mut client, &[b"SET", b"other", b"1"]), "OK");
    drop(server);
    let server = Server::with_options(1, &words(&options));
    let mut client = connect(&server);
    assert_eq!(answer(&mut client, &[b"GET", b"key"]), "newer");
}

#[test]
#[ignore = "starts the server"]
fn a_write_whose_sync_failed_is_durable_only_in_a_new_base() {
    let scene = Scene::new("sync-waitaof");
    let fault = scene.0.join("fault");
    let options = scene.options(&["--appendonly", "yes"]);
    let command = with_faulty_syncs(&scene.0, &fault);
    let server = Server::by(command, 2, &words(&options));
    let mut client = connect(&server);
    // No base is completed while this server runs.
    answer(
        &mut client,
        &[b"CONFIG", b"SET", b"rdb-key-save-delay", b"100000000"],
    );
    std::fs::write(&fault, "").expect("the file can be written");
    answer(&mut client, &[b"SET", b"key", b"value"]);
    wait_for(&mut client, "aof_last_write_status:err");
    std::fs::remove_file(&fault).expect("the file exists");
    wait_for(&mut client, "aof_last_write_status:ok");
    let copies = client.ask("WAITAOF 1 0 200").expect("the server answers");
    assert_eq!(copies.numbers(), [Some(0), Some(0)]);
    let refused = answer(&mut client, &[b"SHUTDOWN"]);
    assert!(
        refused.starts_with("ERR Errors trying to SHUTDOWN"),
        "{refused}"
    );

    // The next process finds the write in the page cache, which does not show that the disk has it.
    drop(server);
    let server = Server::with_options(1, &words(&options));
    let mut client = connect(&server);
    answer(&mut client, &[b"SET", b"later", b"value"]);
    let copies = client.ask("WAITAOF 1 0 0").expect("the server answers");
    assert_eq!(copies.numbers(), [Some(1), Some(0)]);
    let manifest =
        std::fs::read_to_string(scene.data().join("appendonlydir/appendonly.aof.manifest"));
    assert!(
        manifest
            .expect("it exists")
            .contains("appendonly.aof.2.base.rdb")
    );
}

#[test]
#[ignore = "starts the server"]
fn a_failed_sync_ends_a_server_with_appendfsync_always() {
    let scene = Scene::new("sync-always");
    let fault = scene.0.join("fault");
    let options = scene.options(&["--appendonly", "yes", "--appendfsync", "always"]);
    let command = with_faulty_syncs(&scene.0, &fault);
    let mut server = Server::by(command, 2, &words(&options));
    let mut client = connect(&server);
    assert_eq!(answer(&mut client, &[b"SET", b"key", b"value"]), "OK");
    std::fs::write(&fault, "").expect("the file can be written");
    let reply = client.queue_words(&["SET", "key", "newer"]).flush();
    assert!(
        reply.is_err(),
        "the server acknowledged a write that is not on disk"
    );
    let end = Instant::now() + Duration::from_secs(20);
    while server.is_alive() {
        assert!(Instant::now() < end, "the server does not end");
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(
        scene.told(&["Can't recover from AOF fsync error"]),
        1,
        "{}",
        scene.log()
    );
}

#[test]
#[ignore = "starts the server"]
fn the_aof_stays_off_if_its_folder_is_unusable() {
    let scene = Scene::new("stays-off");
    let server = Server::by(bound_by_permissions(), 2, &words(&scene.options(&[])));
    let client = &mut connect(&server);
    let turn_on = |client: &mut Client| answer(client, &[b"CONFIG", b"SET", b"appendonly", b"yes"]);
    let is_refused = |client: &mut Client| {
        turn_on(client).contains("Unable to turn on AOF")
            && answer(client, &[b"INFO", b"persistence"]).contains("aof_enabled:0")
    };
    let folder = scene.data().join("appendonlydir");
    std::fs::write(&folder, "").expect("the file can be written");
    assert!(is_refused(client));
    std::fs::remove_file(&folder).expect("the file exists");
    std::fs::create_dir(&folder).expect("the directory can be created");
    for mode in [0, 0o555] {
        allow(&folder, mode);
        assert!(is_refused(client), "{mode:o}");
    }
    allow(&folder, 0o755);
    assert_eq!(turn_on(client), "OK");
}

#[test]
#[ignore = "starts the server"]
fn a_second_start_leaves_the_pid_file_alone() {
    let scene = Scene::new("second-start");
    let server = Server::with_options(1, &words(&scene.options(&["--pidfile", "pid"])));
    connect(&server);
    let read = || std::fs::read(scene.data().join("pid")).expect("the file exists");
    let (before, port) = (read(), server.address().port().to_string());
    let options = scene.options(&["--pidfile", "pid", "--bind", "127.0.0.1", "--port", &port]);
    assert_eq!(run_to_end_by(bound_by_permissions(), &words(&options)).0, 1);
    assert_eq!(read(), before);
}
