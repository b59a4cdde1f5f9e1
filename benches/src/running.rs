//! A running server.
//!
//! Invariant: it listens on 127.0.0.1 or in a private network namespace only, and is stopped by its process ID when its [`Running`] is dropped, or earlier.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::Failure;
use crate::client::Client;
use crate::contestant::Contestant;
use crate::processors::Processors;

/// Long enough for a server under valgrind on a busy machine.
const TIME_TO_START: Duration = Duration::from_secs(60);
const TIME_TO_END: Duration = Duration::from_secs(5);

/// A running server process.
pub struct Running {
    /// Name in tables.
    pub name: String,
    /// Address at which it listens.
    pub address: SocketAddr,
    /// Processors of its client processes, one set for each.
    pub clients: Vec<Processors>,
    child: Child,
    log: PathBuf,
    /// Working directory for its files.
    folder: PathBuf,
}

impl Running {
    /// Starts `contestant` on `processors` and waits until it answers.
    ///
    /// # Errors
    /// It does not start, or does not answer within a minute.
    pub fn start(
        contestant: &Contestant,
        shards: u16,
        processors: &Processors,
    ) -> Result<Self, Failure> {
        let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, free_port()?);
        Running::start_at(address, contestant, shards, processors)
    }

    /// As [`Running::start`], at an address of the calling thread's network namespace.
    pub(crate) fn start_at(
        address: SocketAddrV4,
        contestant: &Contestant,
        shards: u16,
        processors: &Processors,
    ) -> Result<Self, Failure> {
        let (host, port) = (address.ip(), address.port());
        let name = format!("load-{}-{host}-{port}.log", std::process::id());
        let log = std::env::temp_dir().join(name);
        let folder = log.with_extension("d");
        std::fs::create_dir_all(&folder)?;
        let errors = File::create(&log)?;
        let out = errors.try_clone()?;
        let mut command = contestant.command(address, shards);
        command
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(errors)
            .current_dir(&folder);
        let child = processors
            .spawn(&mut command)
            .map_err(|why| format!("{}: {why}", contestant.name))?;
        let mut running = Running {
            name: contestant.name.clone(),
            address: address.into(),
            clients: processors.of_clients().each(),
            child,
            log,
            folder,
        };
        running.await_answer(contestant)?;
        Ok(running)
    }

    /// Runs `work` while the server is suspended.
    ///
    /// # Errors
    /// The server can't be signalled.
    pub fn while_suspended<T>(&self, work: impl FnOnce() -> T) -> Result<T, Failure> {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, Signal::STOP)?;
        let result = work();
        kill_process(pid, Signal::CONT)?;
        Ok(result)
    }

    /// Process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Working directory.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Opens a new connection.
    ///
    /// # Errors
    /// The server does not accept it.
    pub fn connect(&self) -> Result<Client, Failure> {
        Client::connect(self.address)
    }

    fn await_answer(&mut self, contestant: &Contestant) -> Result<(), Failure> {
        let patience = Instant::now() + TIME_TO_START;
        while Instant::now() < patience {
            if let Some(status) = self.child.try_wait()? {
                return Err(format!(
                    "{} ended at once ({status}): {}",
                    self.name,
                    self.last_log_line()
                )
                .into());
            }
            if let Ok(mut client) = self.connect()
                && (contestant.is_memcached()
                    || client.ask(&[b"PING"]).is_ok_and(|reply| reply == b"PONG"))
            {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Err(format!("{} does not answer: {}", self.name, self.last_log_line()).into())
    }

    fn last_log_line(&self) -> String {
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        log.lines()
            .rev()
            .find(|line| !line.trim().is_empty())
            .unwrap_or("it wrote nothing")
            .to_owned()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let asked = Pid::from_raw(self.child.id() as i32)
            .is_some_and(|pid| kill_process(pid, Signal::TERM).is_ok());
        let patience = Instant::now() + TIME_TO_END;
        while asked && Instant::now() < patience {
            if !matches!(self.child.try_wait(), Ok(None)) {
                break;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        // Has no effect if the process has ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_file(&self.log);
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

/// A port of 127.0.0.1 on which nothing listens.
pub(crate) fn free_port() -> Result<u16, Failure> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?
        .local_addr()?
        .port())
}
