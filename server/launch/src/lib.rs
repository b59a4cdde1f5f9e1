//! The start of Darter's process, and its process-wide facilities, such as the log and signal handlers.
//!
//! ```text
//! background -> log -> crash reports -> supervisor -> signals -> PID file -> title -> banner -> limit of open files -> listeners
//! ```
//! This crate knows the configuration, but no cores, clients or commands. Its only lasting thread waits for signals.

pub mod banner;
pub mod crash;
pub mod daemonize;
pub mod file_modes;
pub mod listeners;
mod log_line;
pub mod logging;
pub mod oom_score;
pub mod open_files;
pub mod pidfile;
pub mod shutdown_signals;
pub mod supervised;
mod syslog;
pub mod title;

use config::Settings;
use config::identity::{VERSION, commit, redis_version};
use pidfile::PidFile;
use runtime::processors;
use shutdown_signals::ShutdownSignals;
use std::{fmt, io};
use supervised::Supervisor;

/// The parts of a prepared process that the server needs later.
#[derive(Debug)]
pub struct Prepared {
    /// Supervisor to notify when the server accepts connections.
    pub supervisor: Supervisor,
    /// Signals that request a shutdown.
    pub signals: ShutdownSignals,
    pidfile_path: Option<std::path::PathBuf>,
    /// PID file. It is removed when dropped, so it must be dropped last.
    pub pidfile: Option<PidFile>,
}

impl Prepared {
    /// Writes the PID file. The listeners must be open, so that a second start leaves the file of the running server alone.
    pub fn write_pidfile(&mut self) {
        let Some(path) = &self.pidfile_path else {
            return;
        };
        match PidFile::write(path.clone()) {
            Ok(pidfile) => self.pidfile = Some(pidfile),
            Err(error) => {
                tracing::warn!(file = %path.display(), "Failed to write PID file: {error}");
            }
        }
    }
}

/// Reasons why the process ends without running a server.
#[derive(Debug)]
pub enum Ended {
    /// It was only asked for this text, for standard output; exit status 0.
    Answered(String),
    /// It failed with this message, for the log and standard error; exit status 1.
    Failed(String),
    /// As [`Ended::Failed`], because of a file.
    BadFile {
        /// Path of the file or directory.
        file: String,
        /// The message.
        why: String,
    },
}

impl From<String> for Ended {
    fn from(why: String) -> Self {
        Self::Failed(why)
    }
}

impl Ended {
    /// A failure because of `file`.
    pub fn bad_file(file: &impl fmt::Display, why: String) -> Self {
        let file = file.to_string();
        Self::BadFile { file, why }
    }

    /// Prints the text and returns the exit status.
    pub fn report(&self) -> std::process::ExitCode {
        use io::Write;
        // If the terminal is gone, the text can't be shown anywhere.
        match self {
            Self::Answered(text) => {
                let _ = writeln!(io::stdout(), "{text}");
                return std::process::ExitCode::SUCCESS;
            }
            Self::Failed(why) => logging::report_failure(why, None),
            Self::BadFile { file, why } => logging::report_failure(why, Some(file)),
        }
        std::process::ExitCode::FAILURE
    }
}

/// Moves the process to the background if the configuration says so, and sets up its log and signals.
/// [`crash::install`] explains `survives_bus_error`.
///
/// # Safety
/// The process has a single thread: the fork into the background would lose all others.
///
/// # Errors
/// The system refuses one of the steps.
pub unsafe fn prepare(
    settings: &Settings,
    survives_bus_error: fn(usize) -> bool,
) -> Result<Prepared, Ended> {
    let failed =
        |action: &'static str| move |error: io::Error| Ended::Failed(format!("{action}: {error}"));
    let general = &settings.general;
    let supervisor = Supervisor::detect(general.supervised);
    let background = general.daemonize && matches!(supervisor, Supervisor::Absent);
    if background {
        daemonize::daemonize().map_err(failed("Can't run in the background"))?;
    }
    let log = logging::Target::of(general);
    logging::install(general, log.clone());
    logging::divert_audit(general, &settings.security);
    // SAFETY: there is one thread, as the caller promises.
    if !unsafe { processors::try_scheduling() } {
        tracing::info!(
            "A system call filter (SystemCallFilter= of systemd) forbids setting priorities and processors: server_cpulist has \
             no effect, and threads that write files run with normal priority"
        );
    }
    crash::turn(general.crash_log_enabled);
    crash::install(&log, survives_bus_error).map_err(failed("Can't handle crashes"))?;
    supervisor.starting();
    let signals = ShutdownSignals::install().map_err(failed("Can't handle signals"))?;
    if general.disable_thp
        && let Err(error) = runtime::huge_pages::set_disabled(true)
    {
        tracing::debug!("Transparent huge pages stay on: {error}");
    }
    Ok(Prepared {
        supervisor,
        signals,
        pidfile_path: PidFile::of(general, background),
        pidfile: None,
    })
}

/// Version as one line. It starts like that of the compatible Redis version, because programs parse it to choose features.
pub fn version_line() -> String {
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
        assert!(version_line().starts_with("Redis server v=8.8."));
        assert!(version_line().ends_with(&format!("(Darter {VERSION})")));
        assert_eq!(version_line().lines().count(), 1);
    }
}
