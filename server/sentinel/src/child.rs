//! The parameter `with-sentinel`: a server runs a Sentinel as its child process.
//!
//! A process of its own keeps voting while the server is overloaded or hangs. Its configuration is checked before the server
//! starts, so that a mistake is reported on the terminal instead of leaving the group without a voter.
//!
//! Invariants:
//! - The Sentinel ends with its server, also after kill -9: the kernel sends it SIGTERM.
//! - A Sentinel that fails is started again. One that was shut down is not.

use crate::orphans;
use crate::start::prepare;
use acl::start::{PASSWORD_REQUIRED_BY, password, require_password, users};
use config::Settings;
use config::command_line::Sources;
use config::directive::Directive;
use config::load::{Loaded, load};
use config::topic::replication::SentinelGroup;
use config::value::Text;
use launch::listeners;
use peers::login::Login;
use peers::named_primary::Sentinels;
use runtime::clock::Instant;
use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use tls::Certificates;

/// Environment variable by which a Sentinel learns the process ID of its server.
const PARENT: &str = "DARTER_PARENT";
/// Like [`PASSWORD_REQUIRED_BY`], for the Sentinel beside a server.
const SENTINEL_PASSWORD_REQUIRED_BY: &str = "DARTER_SENTINEL_PASSWORD_REQUIRED_BY";
/// Pause before a failed Sentinel is started again. It doubles with each failure in a row.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// Longest pause. A Sentinel that has run for this time counts as recovered.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// A Sentinel whose configuration has been checked.
#[derive(Debug)]
pub struct ChildSentinel {
    program: PathBuf,
    file: PathBuf,
    /// Working directory of the server at its start, to which relative paths in the file refer.
    folder: PathBuf,
    /// This Sentinel and the others that it knows. None unless it monitors exactly one group.
    sentinels: Option<Sentinels>,
}

impl ChildSentinel {
    /// Checks that a Sentinel can start from `file`. The working directory must be that of `server`, and is the same afterwards.
    /// `check_http` checks the Sentinel's `http-port`; it gets the parameters of the Sentinel and of the server.
    ///
    /// # Errors
    /// The final message for the operator.
    pub fn check(
        file: &Path,
        server: &Settings,
        check_http: fn(&Settings, &Settings) -> Result<(), String>,
    ) -> Result<ChildSentinel, String> {
        let sources = Sources {
            file: Some(file.to_owned()),
            is_sentinel: true,
            ..Sources::default()
        };
        let loaded = load(&sources, &mut io::empty()).map_err(|fault| fault.to_string())?;
        let about = |why: String| format!("The Sentinel of {}: {why}", file.display());
        let ports = [loaded.settings.network.port, loaded.settings.tls.port];
        if let Some(port) = ports.into_iter().find(|port| server.listens_on(*port)) {
            return Err(about(format!("{port} is the server's port: set another")));
        }
        if loaded.settings.tls.replication != server.tls.replication {
            return Err(about("its tls-replication differs from the server's: give both the same tls-* lines, except for tls-port".into()));
        }
        loaded.settings.general.dir.enter()?;
        Certificates::load(&loaded.settings).map_err(about)?;
        check_password(&loaded).map_err(about)?;
        let lines = prepare(&loaded)?.lines;
        listeners::open(&loaded.settings).map_err(|why| about(why.0))?;
        check_http(&loaded.settings, server).map_err(about)?;
        server.general.dir.enter()?;
        let program = std::env::current_exe();
        Ok(ChildSentinel {
            program: program.map_err(|error| about(format!("can't find the program: {error}")))?,
            file: file.to_owned(),
            folder: server.general.dir.as_path().to_owned(),
            sentinels: known_sentinels(&loaded.settings, &lines),
        })
    }

    /// Starts the Sentinel. Returns the Sentinels that the server can ask for its primary.
    ///
    /// # Errors
    /// The thread that supervises it can't be started.
    pub fn start(mut self) -> Result<Option<Sentinels>, String> {
        let sentinels = self.sentinels.take();
        let thread = runtime::thread::spawn("darter-child", move || self.supervise());
        thread.map_err(|error| format!("Can't start a thread: {error}"))?;
        Ok(sentinels)
    }

    /// The kernel signals a child when the *thread* that started it ends, so this one lives as long as the Sentinel.
    fn supervise(&self) {
        let mut command = Command::new(&self.program);
        command.arg(&self.file).current_dir(&self.folder);
        command.args(["--sentinel", "--daemonize", "no", "--supervised", "no"]);
        command.env(PARENT, runtime::host::process_id().to_string());
        // The server's password is not meant for its Sentinel.
        command.env(PASSWORD_REQUIRED_BY, password_setting());
        command.stdin(Stdio::null());
        let mut pause = FIRST_PAUSE;
        loop {
            let started = Instant::now();
            let ended = orphans::spawn(&mut command).and_then(|(mut child, _awaited)| child.wait());
            let why = match ended {
                Ok(status) if status.success() => break,
                Ok(status) => status.to_string(),
                Err(error) => error.to_string(),
            };
            if started.elapsed() >= LONGEST_PAUSE {
                pause = FIRST_PAUSE;
            }
            tracing::warn!("The Sentinel has failed ({why}); it is started again in {pause:?}");
            runtime::thread::sleep(pause);
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
        tracing::warn!("The Sentinel was shut down; it starts again with this server");
    }
}

/// Name of the setting that asks for a password on the Sentinel; empty if there is none.
fn password_setting() -> String {
    std::env::var(SENTINEL_PASSWORD_REQUIRED_BY).unwrap_or_default()
}

fn check_password(loaded: &Loaded) -> Result<(), String> {
    let setting = password_setting();
    if setting.is_empty() {
        return Ok(());
    }
    // Rules may name commands that only a Sentinel has. It repeats the check, and reports errors in its users itself.
    let Ok(mut declared) = users(&loaded.settings, &loaded.deferred.users) else {
        return Ok(());
    };
    let written = &loaded.deferred.passwords;
    require_password(&mut declared, &loaded.settings, written, &setting)
}

/// In a Sentinel that a server has started: requests SIGTERM for the end of that server.
///
/// # Errors
/// The server has ended already.
///
/// # Safety
/// The process has a single thread.
pub unsafe fn end_with_parent() -> Result<(), String> {
    let Ok(parent) = std::env::var(PARENT) else {
        return Ok(());
    };
    // SAFETY: the caller guarantees that no other thread reads variables. Scripts must not inherit this one.
    unsafe { std::env::remove_var(PARENT) };
    set_parent_process_death_signal(Some(Signal::TERM))
        .map_err(|error| format!("Can't watch the server's process: {error}"))?;
    match parent.parse().ok().and_then(Pid::from_raw) == getppid() {
        true => Ok(()),
        false => Err("The server that started this Sentinel has ended".into()),
    }
}

/// Reads the group, the addresses of its Sentinels and their password from a Sentinel's configuration and saved state.
fn known_sentinels(settings: &Settings, all: &[Directive]) -> Option<Sentinels> {
    let lines = |option: &'static str| {
        let lines = all.iter().filter_map(|line| line.words.split_first());
        lines
            .filter_map(|(name, rest)| name.eq_ignore_ascii_case(option.as_bytes()).then_some(rest))
    };
    let last = |option| lines(option).next_back()?.first().cloned();
    let name = last("monitor")?;
    if lines("monitor").any(|words| words.first() != Some(&name)) {
        return None;
    }
    let mut sentinels = vec![(own_host(settings)?, settings.replication_port())];
    for words in lines("known-sentinel") {
        let [_, host, port, ..] = words else { continue };
        let port = std::str::from_utf8(port).ok()?.parse().ok()?;
        let address = (Text::from(host.as_slice()), port);
        if !sentinels.contains(&address) {
            sentinels.push(address);
        }
    }
    Some(Sentinels {
        group: SentinelGroup {
            name: name.as_slice().into(),
            sentinels,
        },
        login: Login {
            user: last("sentinel-user"),
            password: last("sentinel-pass").or_else(|| password(settings).map(<[u8]>::to_vec)),
            ..Login::default()
        },
    })
}

/// An address of this machine on which a Sentinel with these settings listens.
fn own_host(settings: &Settings) -> Option<Text> {
    let first = settings.network.bind.0.first()?.as_bytes();
    Some(match first.strip_prefix(b"-").unwrap_or(first) {
        b"*" | b"0.0.0.0" => "127.0.0.1".into(),
        b"::*" | b"::" => "::1".into(),
        host => host.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known(lines: &str) -> Option<Sentinels> {
        let sources = Sources {
            flags: lines.into(),
            is_sentinel: true,
            ..Sources::default()
        };
        let loaded = load(&sources, &mut io::empty()).expect("the lines are valid");
        known_sentinels(&loaded.settings, &loaded.deferred.sentinel)
    }

    #[test]
    fn the_file_names_the_sentinels_of_its_only_group() {
        let lines = "requirepass p\nsentinel MONITOR g 127.0.0.1 1 2\n\
                     sentinel known-sentinel g 127.0.0.2 7 a\nsentinel known-sentinel g 127.0.0.2 7 a\n";
        let found = known(lines).expect("there is one group");
        let expected = [("127.0.0.1".into(), 26379), ("127.0.0.2".into(), 7)];
        assert_eq!(found.group.sentinels, expected);
        assert_eq!(found.login.password.as_deref(), Some(&b"p"[..]));
        assert!(known(&format!("{lines}sentinel monitor h 127.0.0.1 2 2")).is_none());
        assert!(known("port 1").is_none());
    }
}
