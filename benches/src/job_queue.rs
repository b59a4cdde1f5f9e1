//! A real job queue with its producer and workers: one of the programs in `benches/applications`.
//!
//! Such a program finds its server in `REDIS_HOST` and `REDIS_PORT`. For each line of its input, a number of milliseconds, it
//! produces jobs for that long, waits until they are done, and prints their number. It ends with its input.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::fd::OwnedFd;
use rustix::process::{
    Pid, Signal, WaitOptions, getpid, kill_process_group, set_child_subreaper, waitpgid,
};

use crate::Failure;
use crate::running::Running;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/applications");

/// Longest time for the start, and for the last jobs of a run.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A program in `benches/applications`.
#[derive(Clone, Copy, Debug)]
pub struct Program {
    /// Command line.
    pub command: &'static [&'static str],
    /// Command line that prints the name and version of the library, and fails if it is not installed.
    pub version: &'static [&'static str],
}

impl Program {
    /// Name and version of the library.
    ///
    /// # Errors
    /// It is not installed.
    pub fn installed(&self) -> Result<String, Failure> {
        match command(self.version).stdin(Stdio::null()).output() {
            Ok(output) if output.status.success() => {
                Ok(String::from_utf8(output.stdout)?.trim().into())
            }
            _ => Err(format!("the library is missing; see {FOLDER}/install").into()),
        }
    }
}

fn command(words: &[&str]) -> Command {
    let mut command = match words[0].contains('/') {
        true => Command::new(Path::new(FOLDER).join(words[0])),
        false => Command::new(words[0]),
    };
    command.args(&words[1..]).current_dir(FOLDER);
    command
}

/// A running program. Its processes are killed when it is dropped.
pub struct JobQueue {
    group: Pid,
    /// Its input and output. Unlike a pipe, a socket has a timeout.
    control: BufReader<UnixStream>,
    log: PathBuf,
}

impl JobQueue {
    /// Starts `program` as a client of `server`, without waiting for it.
    ///
    /// # Errors
    /// The program can't be started.
    pub fn start(program: &Program, server: &Running) -> Result<Self, Failure> {
        JobQueue::start_by(server.address, program, server)
    }

    /// As [`JobQueue::start`], for a program that reaches the server by a proxy at this address.
    ///
    /// # Errors
    /// The program can't be started.
    pub fn start_by(
        address: SocketAddr,
        program: &Program,
        server: &Running,
    ) -> Result<Self, Failure> {
        // Workers become children of this process when their parent is killed. So it can wait for them, and learns their time.
        set_child_subreaper(Some(getpid()))?;
        let (ours, theirs) = UnixStream::pair()?;
        ours.set_read_timeout(Some(TIMEOUT))?;
        let log = server.folder().join("job-queue.log");
        let child = command(program.command)
            .env("REDIS_HOST", address.ip().to_string())
            .env("REDIS_PORT", address.port().to_string())
            .stdin(OwnedFd::from(theirs.try_clone()?))
            .stdout(OwnedFd::from(theirs))
            .stderr(File::create(&log)?)
            .process_group(0)
            .spawn()?;
        Ok(JobQueue {
            group: Pid::from_child(&child),
            control: BufReader::new(ours),
            log,
        })
    }

    /// Lets the program produce jobs for `length`. [`JobQueue::finish`] must follow.
    ///
    /// # Errors
    /// The program has ended.
    pub fn begin(&mut self, length: Duration) -> Result<(), Failure> {
        let line = format!("{}\n", length.as_millis());
        let sent = self.control.get_mut().write_all(line.as_bytes());
        sent.map_err(|why| self.failure(&why.to_string()))
    }

    /// Waits until the jobs are done, and returns their number.
    ///
    /// # Errors
    /// The program has ended, or some jobs are never done.
    pub fn finish(&mut self) -> Result<f64, Failure> {
        let mut line = String::new();
        let read = self.control.read_line(&mut line);
        read.map_err(|why| self.failure(&why.to_string()))?;
        let jobs = line.trim().parse();
        jobs.map_err(|_| self.failure(&format!("it printed {line:?}")))
    }

    fn failure(&self, why: &str) -> Failure {
        let log = std::fs::read_to_string(&self.log).unwrap_or_else(|why| format!("no log: {why}"));
        format!("the job queue failed: {why}\n{log}").into()
    }
}

impl Drop for JobQueue {
    fn drop(&mut self) {
        // Fails only if all processes have ended.
        let _ = kill_process_group(self.group, Signal::KILL);
        while waitpgid(self.group, WaitOptions::empty()).is_ok() {}
    }
}
