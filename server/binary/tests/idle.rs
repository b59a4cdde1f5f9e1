//! An idle server has no thread and no ring without work.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use runtime::clock::Instant;

const SHARDS: usize = 8;

/// A server and its folder. Both are removed on drop.
struct Server(Child, PathBuf);

impl Drop for Server {
    fn drop(&mut self) {
        // The test has its result already.
        let _ = self.0.kill().and_then(|()| self.0.wait());
        let _ = fs::remove_dir_all(&self.1);
    }
}

impl Server {
    /// Applies `read` to the entries of a folder of the process in `/proc`. Skips entries that have disappeared meanwhile.
    fn list<T>(&self, folder: &str, read: fn(PathBuf) -> io::Result<T>) -> io::Result<Vec<T>> {
        let entries = fs::read_dir(format!("/proc/{}/{folder}", self.0.id()))?;
        Ok(entries.flat_map(|entry| read(entry?.path())).collect())
    }
}

#[test]
fn each_core_has_one_thread_and_one_ring_after_a_load() -> io::Result<()> {
    let folder = std::env::temp_dir().join(format!("darter-idle-{}", std::process::id()));
    fs::create_dir_all(&folder)?;
    fs::write(
        folder.join("dump.rdb"),
        b"REDIS0004\x00\x03key\x05value\xff",
    )?;
    let mut child = Command::new(env!("CARGO_BIN_EXE_darter"))
        .args(["--port", "0", "--unixsocket", "socket", "--cores"])
        .arg(SHARDS.to_string())
        .current_dir(&folder)
        .stdout(Stdio::piped())
        .spawn()?;
    let log = BufReader::new(child.stdout.take().expect("it is a pipe"));
    let server = Server(child, folder);
    let mut lines = log.lines().map_while(Result::ok);
    assert!(lines.any(|line| line.contains("Ready to accept")));

    let mut expected = vec!["darter\n".to_owned()];
    expected.extend((0..SHARDS).map(|core| format!("darter-{core}\n")));
    expected.push("darter-signals\n".to_owned());
    // A new thread needs a moment to set its name, and a finished one to disappear.
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        let mut threads = server.list("task", |task| fs::read_to_string(task.join("comm")))?;
        threads.sort();
        if threads == expected {
            break;
        }
        assert!(Instant::now() < deadline, "{threads:?}");
        std::thread::sleep(Duration::from_millis(10));
    }

    // A core uses epoll where the kernel refuses a ring.
    let mut files = server.list("fd", fs::read_link)?;
    files.retain(|file| file == "anon_inode:[io_uring]" || file == "anon_inode:[eventpoll]");
    assert_eq!(files.len(), SHARDS, "{files:?}");
    Ok(())
}
