//! Prepares the process: everything from the command line until the cores start.
//!
//! ```text
//! arguments -> configuration -> working directory -> background -> log -> signals -> pid file -> logo -> cores
//! ```
//! Invariant: all code here runs while the process has a single thread. The fork into the background requires that, and
//! io_uring instances created before it would stay with the parent.

pub mod banner;
pub mod crash;
pub mod daemonize;
pub mod huge_pages;
pub mod logging;
pub mod oom_score;
pub mod open_files;
pub mod pidfile;
pub mod shutdown_signals;
pub mod supervised;
mod syslog;
pub mod title;

use crate::commands;
use crate::sentinel;
use acl::start;
use config::command_line::{self, Request};
use config::directive::Fatal;
use config::identity::{VERSION, commit, redis_version};
use config::load::{self, Loaded};
use config::{Settings, help};
use engine::command::table::Mode;
use pidfile::PidFile;
use runtime::processors;
use shutdown_signals::ShutdownSignals;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::io;
use std::path::Path;
use supervised::Supervisor;

/// A process that is ready to start its cores.
#[derive(Debug)]
pub struct Launched {
    /// Configuration.
    pub loaded: Loaded,
    /// The Sentinel, in Sentinel mode.
    pub sentinel: Option<sentinel::Prepared>,
    /// The Sentinel that the server runs beside itself.
    pub child: Option<sentinel::ChildSentinel>,
    /// Supervisor to notify when the server accepts connections.
    pub supervisor: Supervisor,
    /// Signals that request a shutdown.
    pub signals: ShutdownSignals,
    /// PID file. It is removed when dropped, so it must be dropped last.
    pub pidfile: Option<PidFile>,
}

/// Reasons why the process ends without running a server.
#[derive(Debug)]
pub enum Ended {
    /// It was only asked for this text, for standard output; exit status 0.
    Answered(String),
    /// It failed with this message, for standard error; exit status 1.
    Failed(String),
}

impl fmt::Display for Ended {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answered(text) | Self::Failed(text) => f.write_str(text),
        }
    }
}

impl Ended {
    /// Prints the text and returns the exit status.
    pub fn report(&self) -> std::process::ExitCode {
        use io::Write;
        // If the terminal is gone, the text can't be shown anywhere.
        match self {
            Self::Answered(text) => {
                let _ = writeln!(io::stdout(), "{text}");
                std::process::ExitCode::SUCCESS
            }
            Self::Failed(text) => {
                let _ = writeln!(io::stderr(), "{text}");
                std::process::ExitCode::FAILURE
            }
        }
    }
}

/// Prepares the process according to its arguments. `program` is the name by which it was started.
///
/// # Errors
/// [`Ended`], also for `--version` and `--help`.
pub fn launch(
    program: &OsStr,
    arguments: impl IntoIterator<Item = OsString>,
) -> Result<Launched, Ended> {
    let mut sources = match command_line::parse(arguments) {
        Request::Version => return Err(Ended::Answered(version_line())),
        Request::Help => return Err(Ended::Answered(help::help())),
        Request::Run(sources) => sources,
    };
    sources.is_sentinel |= is_sentinel(program);
    let is_configured = sources != command_line::Sources::default();
    sources.defaults = load::defaults_file();
    let mode = match sources.is_sentinel {
        true => Mode::Sentinel,
        false => Mode::Server,
    };
    let mut loaded = load::load(&sources, &mut io::stdin().lock())
        .map_err(|fault| Ended::Failed(fault.to_string()))?;
    let failed = |fault: Fatal| Ended::Failed(fault.to_string());
    config::identity::report_version(loaded.settings.general.redis_version);
    commands::register_renamed(&loaded.deferred.renamed_commands, mode).map_err(failed)?;
    start::check(&loaded.deferred.users).map_err(failed)?;
    if loaded.settings.general.set_proc_title {
        // SAFETY: there is one thread, as the module requires, and it only has copies of the arguments and variables.
        unsafe { title::prepare(&program.to_string_lossy(), sources.is_sentinel) };
    }
    resolve_sentinel_file(&mut loaded.settings);
    // A Sentinel's scripts may have paths relative to this directory.
    loaded.settings.general.dir.enter().map_err(Ended::Failed)?;
    let sentinel = match sources.is_sentinel {
        true => {
            // SAFETY: there is one thread, as the module requires.
            unsafe { sentinel::end_with_parent() }.map_err(Ended::Failed)?;
            logging::set_role(logging::Role::Sentinel);
            Some(sentinel::prepare(&loaded).map_err(Ended::Failed)?)
        }
        false => None,
    };
    let child = loaded.settings.replication.with_sentinel.as_ref();
    let child = child.map(|file| sentinel::ChildSentinel::check(file.as_path(), &loaded.settings));
    let child = child.transpose().map_err(Ended::Failed)?;
    let prepared =
        prepare(&loaded.settings).map_err(|(what, why)| Ended::Failed(format!("{what}: {why}")));
    let (supervisor, signals, pidfile) = prepared?;
    title::show(&loaded.settings, loaded.source.title());
    if let Err(error) = oom_score::apply(&loaded.settings) {
        tracing::warn!("Unable to write oom_score_adj: {error}");
    }
    banner::announce(&loaded, is_configured);
    Ok(Launched {
        loaded,
        sentinel,
        child,
        supervisor,
        signals,
        pidfile,
    })
}

/// Makes the path of `with-sentinel` absolute. Like that of the configuration file, it refers to the directory of the start.
fn resolve_sentinel_file(settings: &mut Settings) {
    if let Some(file) = &mut settings.replication.with_sentinel
        && let Ok(path) = std::path::absolute(file.as_path())
    {
        *file = path.as_os_str().as_encoded_bytes().into();
    }
}

/// True if the name by which the program was started selects Sentinel mode.
fn is_sentinel(program: &OsStr) -> bool {
    let name = Path::new(program).file_name().unwrap_or_default();
    let name = name.to_string_lossy();
    name.contains("redis-sentinel") || name.contains("darter-sentinel")
}

/// Failed action and the error.
type Obstacle = (&'static str, io::Error);

fn prepare(
    settings: &Settings,
) -> Result<(Supervisor, ShutdownSignals, Option<PidFile>), Obstacle> {
    let general = &settings.general;
    let supervisor = Supervisor::detect(general.supervised);
    let background = general.daemonize && matches!(supervisor, Supervisor::Absent);
    if background {
        daemonize::daemonize().map_err(|error| ("Can't run in the background", error))?;
    }
    let log = logging::Target::of(general);
    logging::install(general.loglevel, log.clone());
    logging::copy_to_syslog(general);
    // SAFETY: there is one thread, as the module requires.
    if !unsafe { processors::try_scheduling() } {
        tracing::info!(
            "A system call filter (SystemCallFilter= of systemd) forbids setting priorities and processors: server_cpulist has \
             no effect, and threads that write files run with normal priority"
        );
    }
    crash::turn(general.crash_log_enabled);
    crash::install(&log).map_err(|error| ("Can't handle crashes", error))?;
    supervisor.starting();
    let signals = ShutdownSignals::install().map_err(|error| ("Can't handle signals", error))?;
    if general.disable_thp {
        huge_pages::turn_off();
    }
    let pidfile = PidFile::of(general, background).and_then(|path| match PidFile::write(path) {
        Ok(pidfile) => Some(pidfile),
        Err(error) => {
            tracing::warn!("Failed to write PID file: {error}");
            None
        }
    });
    Ok((supervisor, signals, pidfile))
}

/// Version as one line. It starts like that of the compatible Redis version, because programs parse it to choose features.
fn version_line() -> String {
    format!(
        "Redis server v={} sha={}:0 malloc={} bits={} build=0 (Darter {VERSION})",
        redis_version(),
        commit(),
        runtime::allocator::name(),
        usize::BITS
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_one_line() {
        assert!(version_line().starts_with("Redis server v=8.6."));
        assert!(version_line().ends_with(&format!("(Darter {VERSION})")));
        assert_eq!(version_line().lines().count(), 1);
    }
}
