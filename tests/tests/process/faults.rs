//! The real binary with damaged files and failing disks. It must print one clear line with file and position, end with the
//! right status or refuse writes with MISCONF, and change no existing file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use darter_tests::real::filling::{bytes, say};
use darter_tests::real::{Client, Reply, Server, run_to_end, tool};

/// A temporary directory, deleted at the end.
struct Scene(PathBuf);

impl Scene {
    fn new(name: &str) -> Scene {
        let folder = std::env::temp_dir().join(format!("darter-{name}-{}", std::process::id()));
        let _ = std::fs::remove_dir_all(&folder);
        std::fs::create_dir_all(&folder).expect("the directory can be created");
        Scene(folder)
    }

    fn put(&self, name: &str, bytes: &[u8]) {
        let path = self.0.join(name);
        std::fs::create_dir_all(path.parent().expect("the path has a directory"))
            .expect("the directory can be created");
        std::fs::write(path, bytes).expect("the file can be written");
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// All files in a directory with their contents.
fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(folder).expect("the directory exists") {
        let path = entry.expect("the directory can be listed").path();
        match path.is_dir() {
            true => found.extend(files(&path)),
            false => drop(found.insert(
                path.clone(),
                std::fs::read(&path).expect("the file can be read"),
            )),
        }
    }
    found
}

/// A snapshot with one string and without a checksum.
const SNAPSHOT: &[u8] =
    b"REDIS0010\xfa\x09redis-ver\x067.0.15\xfe\x00\x00\x03key\x05value\xff\0\0\0\0\0\0\0\0";
const SET: &str = "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n";
const MANIFEST: &str =
    "file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n";

fn changed(at: usize, byte: u8) -> Vec<u8> {
    let mut bytes = SNAPSHOT.to_vec();
    bytes[at] = byte;
    bytes
}

/// Files and options, with the expected log message before the server ends with status 1, and the expected output of `darter
/// check` for the directory.
struct Case {
    what: &'static str,
    files: Vec<(&'static str, Vec<u8>)>,
    flags: &'static [&'static str],
    log: &'static [&'static str],
    check: &'static str,
}

fn snapshot(
    what: &'static str,
    bytes: Vec<u8>,
    log: &'static [&'static str],
    check: &'static str,
) -> Case {
    Case {
        what,
        files: vec![("dump.rdb", bytes)],
        flags: &["--appendonly", "no"],
        log,
        check,
    }
}

/// An append-only folder with one damaged or missing file.
fn log(
    what: &'static str,
    name: &'static str,
    other: Option<Vec<u8>>,
    log: &'static [&'static str],
    check: &'static str,
) -> Case {
    let mut files = vec![
        (
            "appendonlydir/appendonly.aof.manifest",
            MANIFEST.as_bytes().to_vec(),
        ),
        ("appendonlydir/appendonly.aof.1.base.rdb", SNAPSHOT.to_vec()),
        (
            "appendonlydir/appendonly.aof.1.incr.aof",
            SET.as_bytes().to_vec(),
        ),
    ];
    files.retain(|file| !file.0.ends_with(name));
    if let Some(bytes) = other {
        let name = match name {
            "manifest" => "appendonlydir/appendonly.aof.manifest",
            "base.rdb" => "appendonlydir/appendonly.aof.1.base.rdb",
            _ => "appendonlydir/appendonly.aof.1.incr.aof",
        };
        files.push((name, bytes));
    }
    Case {
        what,
        files,
        flags: &["--appendonly", "yes", "--aof-load-truncated", "no"],
        log,
        check,
    }
}

fn cases() -> Vec<Case> {
    let mut summed = SNAPSHOT.to_vec();
    summed.splice(SNAPSHOT.len() - 8.., [1; 8]);
    let cut = |text: &str, length: usize| Some(text.as_bytes()[..length].to_vec());
    vec![
        snapshot(
            "cut short",
            SNAPSHOT[..30].to_vec(),
            &["/dump.rdb", "(offset 30)"],
            "dump.rdb: FAULT at byte 30: the file ends here",
        ),
        snapshot(
            "empty",
            Vec::new(),
            &["/dump.rdb", "(offset 0)"],
            "dump.rdb: FAULT at byte 0: the file ends here",
        ),
        snapshot(
            "another checksum",
            summed,
            &["/dump.rdb", "Wrong RDB checksum"],
            "FAULT at byte 49: the checksum is",
        ),
        snapshot(
            "from the future",
            changed(7, b'9'),
            &["/dump.rdb", "Can't handle RDB format version 0090"],
            "FAULT at byte 0: version 0090",
        ),
        snapshot(
            "an unknown type",
            changed(29, 99),
            &["/dump.rdb", "offset 29: unknown value type 99"],
            "FAULT at byte 29: unknown value type 99",
        ),
        snapshot(
            "something else",
            b"PK\x03\x04 this is no snapshot".to_vec(),
            &["/dump.rdb", "Wrong signature"],
            "FAULT at byte 0: this is neither",
        ),
        log(
            "a log cut short",
            "incr.aof",
            cut(SET, 20),
            &[
                "Unexpected end of file",
                "appendonly.aof.1.incr.aof",
                "offset 0",
            ],
            "incr.aof: FAULT at byte 0: the file ends within the command",
        ),
        log(
            "a log with garbage",
            "incr.aof",
            Some([SET, "garbage", SET].concat().into_bytes()),
            &["Bad file format", "appendonly.aof.1.incr.aof", "offset 27"],
            "incr.aof: FAULT at byte 27: no command begins here",
        ),
        log(
            "an unknown command",
            "incr.aof",
            Some(b"*1\r\n$6\r\nFUTURE\r\n".to_vec()),
            &[
                "Unknown command 'FUTURE'",
                "appendonly.aof.1.incr.aof",
                "offset 0",
            ],
            "incr.aof: FAULT at byte 0: unknown command FUTURE",
        ),
        log(
            "a base cut short",
            "base.rdb",
            Some(SNAPSHOT[..30].to_vec()),
            &["appendonly.aof.1.base.rdb", "(offset 30)"],
            "base.rdb: FAULT at byte 30: the file ends here",
        ),
        log(
            "a base from the future",
            "base.rdb",
            Some(changed(7, b'9')),
            &["appendonly.aof.1.base.rdb", "version 0090"],
            "base.rdb: FAULT at byte 0: version 0090",
        ),
        log(
            "no base",
            "base.rdb",
            None,
            &["appendonly.aof.1.base.rdb", "No such file"],
            "manifest: FAULT at byte 5: it lists appendonly.aof.1.base.rdb, which is not there",
        ),
        log(
            "a manifest with garbage",
            "manifest",
            Some(b"file a seq x type b\n".to_vec()),
            &[
                "appendonly.aof.manifest",
                "line 1",
                "Invalid AOF manifest file format",
            ],
            "manifest: FAULT at byte 0: Invalid AOF manifest",
        ),
        log(
            "a manifest cut short",
            "manifest",
            cut(MANIFEST, 60),
            &["appendonly.aof.manifest", "line 2"],
            "manifest: FAULT at byte 44: ",
        ),
        log(
            "an empty manifest",
            "manifest",
            Some(Vec::new()),
            &["appendonly.aof.manifest", "Found an empty AOF manifest"],
            "manifest: FAULT at byte 0: Found an empty",
        ),
        log(
            "no manifest",
            "manifest",
            None,
            &["appendonlydir", "appendonly.aof.1.base.rdb", "no manifest"],
            "FAULT at byte 0: the folder has append-only files, but no manifest",
        ),
    ]
}

#[test]
#[ignore = "starts the server"]
fn damaged_files_are_reported_and_kept() {
    for case in cases() {
        let scene = Scene::new("broken");
        case.files
            .iter()
            .for_each(|(name, bytes)| scene.put(name, bytes));
        let before = files(&scene.0);
        let folder = scene.path("");
        let options = [
            &["--cores", "2", "--dir", &folder, "--save", ""],
            case.flags,
        ]
        .concat();
        let (status, log) = run_to_end(&options);
        assert_eq!(status, 1, "{}: {log}", case.what);
        let mut lines = log.lines();
        let is_told = lines.any(|line| case.log.iter().all(|word| line.contains(word)));
        assert!(is_told, "{}: {log}", case.what);
        let (status, verdict) = tool(&["check", &folder]);
        assert!(
            status == 1 && verdict.contains(case.check),
            "{}: {status} {verdict}",
            case.what
        );
        assert_eq!(files(&scene.0), before, "{}", case.what);
    }
}

#[test]
#[ignore = "starts the server"]
fn unreadable_files_are_reported() {
    let scene = Scene::new("unreadable");
    std::fs::create_dir(scene.0.join("dump.rdb")).expect("the directory can be created");
    let folder = scene.path("");
    let (status, log) = run_to_end(&["--cores", "2", "--dir", &folder, "--appendonly", "no"]);
    assert!(
        status == 1 && log.contains("/dump.rdb: Is a directory"),
        "{status} {log}"
    );
    let (status, verdict) = tool(&["check", &scene.path("nothing")]);
    assert!(
        status == 2 && verdict.contains("No such file"),
        "{status} {verdict}"
    );
    let (status, verdict) = tool(&["check", &folder]);
    assert!(
        status == 2 && verdict.contains("Is a directory"),
        "{status} {verdict}"
    );
    let (status, verdict) = tool(&["check", &scene.path("dump.rdb")]);
    assert!(
        status == 2 && verdict.contains("there is no data"),
        "{status} {verdict}"
    );
}

fn text(reply: Reply) -> String {
    match reply {
        Reply::Error(line) => line,
        other => String::from_utf8_lossy(&bytes(other)).into_owned(),
    }
}

/// Waits until `INFO persistence` contains this line.
fn wait_for(client: &mut Client, line: &str) {
    let end = Instant::now() + Duration::from_secs(20);
    while !text(say(client, &[b"INFO", b"persistence"])).contains(line) {
        assert!(Instant::now() < end, "{line}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Limit for the size of files, which acts like a full disk.
const FULL: u64 = 64 << 10;

#[test]
#[ignore = "starts the server"]
fn a_full_disk_blocks_writes_and_keeps_the_last_snapshot() {
    let scene = Scene::new("full-snapshot");
    let folder = scene.path("");
    let server = Server::with_file_limit(FULL, 2, &["--dir", &folder]);
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    say(&mut client, &[b"CONFIG", b"SET", b"save", b"3600 1000000"]);
    say(&mut client, &[b"SET", b"key", b"value"]);
    assert_eq!(text(say(&mut client, &[b"SAVE"])), "OK");
    let before = files(&scene.0);
    let large: Vec<u8> = (0..4 * FULL as u32)
        .map(|at| (at.wrapping_mul(at) >> 7) as u8)
        .collect();
    say(&mut client, &[b"SET", b"large", &large]);
    say(&mut client, &[b"BGSAVE"]);
    wait_for(&mut client, "rdb_last_bgsave_status:err");
    let refused = text(say(&mut client, &[b"SET", b"key", b"other"]));
    assert!(
        refused.starts_with("MISCONF Redis is configured to save RDB snapshots"),
        "{refused}"
    );
    let mut run = |script: &[u8]| text(say(&mut client, &[b"EVAL", script, b"1", b"key"]));
    assert_eq!(run(b"return redis.call('get', KEYS[1])"), "value");
    let writers: [&[u8]; 2] = [
        b"return redis.call('set', KEYS[1], 'other')",
        b"#!lua\nreturn redis.call('get', KEYS[1])",
    ];
    for writer in writers {
        assert!(run(writer).starts_with(&refused), "{}", run(writer));
    }
    assert_eq!(
        files(&scene.0),
        before,
        "the directory must have the last snapshot and nothing else"
    );
    say(
        &mut client,
        &[b"CONFIG", b"SET", b"stop-writes-on-bgsave-error", b"no"],
    );
    say(&mut client, &[b"DEL", b"large"]);
    assert_eq!(text(say(&mut client, &[b"SAVE"])), "OK");
}

/// Appends to a list until the server refuses or can't answer. Returns the number of acknowledged writes, and the last error.
fn fill_up(client: &mut Client) -> (i64, Option<String>) {
    let end = Instant::now() + Duration::from_secs(30);
    let mut written = 0;
    loop {
        assert!(
            Instant::now() < end,
            "the disk is not full after {written} writes"
        );
        let value = format!("{written:0>1000}");
        match client
            .queue_words(&["RPUSH", "list", &value])
            .flush()
            .as_deref()
        {
            Ok([Reply::Error(line)]) => return (written, Some(line.clone())),
            Ok(_) => written += 1,
            Err(_) => return (written, None),
        }
    }
}

/// Length of the list after a restart.
fn length_after_restart(options: &[&str]) -> i64 {
    let server = Server::with_options(2, options);
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    wait_for(&mut client, "\nloading:0");
    let length = say(&mut client, &[b"LLEN", b"list"]);
    length.number().expect("the length is a number")
}

#[test]
#[ignore = "starts the server"]
fn a_full_disk_blocks_writes_until_there_is_space() {
    let scene = Scene::new("full-log");
    let folder = scene.path("");
    let options = ["--dir", &folder, "--appendonly", "yes"];
    let written = {
        let server = Server::with_file_limit(FULL, 2, &options);
        let mut client = Client::connect(server.address()).expect("the server accepts connections");
        let (written, refused) = fill_up(&mut client);
        // There is no room for a journal, so a kill would lose the write that the disk has refused.
        let refused = refused.expect("the server answers");
        assert!(refused.starts_with("UNCONFIRMED "), "{refused}");
        let mut client = Client::connect(server.address()).expect("the server accepts connections");
        let (_, refused) = fill_up(&mut client);
        let refused = refused.expect("the server answers");
        assert!(
            refused.starts_with("MISCONF Errors writing to the AOF file: "),
            "{refused}"
        );
        let written = written + 1;
        let read = say(
            &mut client,
            &[
                b"EVAL",
                b"return redis.call('LLEN', KEYS[1])",
                b"1",
                b"list",
            ],
        );
        assert_eq!(read.number(), Some(written));
        server.lift_file_limit();
        wait_for(&mut client, "aof_last_write_status:ok");
        assert_eq!(
            say(&mut client, &[b"RPUSH", b"list", b"more"]).number(),
            Some(written + 1)
        );
        assert_eq!(text(say(&mut client, &[b"SAVE"])), "OK");
        wait_for(&mut client, "aof_buffer_length:0");
        written + 1
    };
    let (status, verdict) = tool(&["check", &folder]);
    assert_eq!(status, 0, "{verdict}");
    assert_eq!(length_after_restart(&options), written);
}

#[test]
#[ignore = "starts the server"]
fn a_full_disk_ends_a_server_with_appendfsync_always() {
    let scene = Scene::new("full-always");
    let folder = scene.path("");
    let options = [
        "--dir",
        &folder,
        "--appendonly",
        "yes",
        "--appendfsync",
        "always",
    ];
    let written = {
        let server = Server::with_file_limit(FULL, 2, &options);
        let mut client = Client::connect(server.address()).expect("the server accepts connections");
        let (written, said) = fill_up(&mut client);
        assert_eq!(
            said, None,
            "the server acknowledged a write that is not on disk"
        );
        written
    };
    // The unanswered write may have been stored, too.
    let kept = length_after_restart(&options);
    assert!(
        (written..=written + 1).contains(&kept),
        "{kept} of {written}"
    );
}
