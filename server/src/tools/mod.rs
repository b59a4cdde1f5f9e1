//! Command-line tools: `darter check`, `darter backup` and `darter restore`. They run in the main thread, without cores.
//!
//! Results are printed to standard output, errors and progress to standard error.

mod backup;
mod check;
mod client;
mod options;
mod progress;
mod replay;
mod restore;
mod source;

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use persistence::moment::Moment;

use progress::ProgressLine;

use crate::core::clock::unix_now;

/// Error for servers that don't support replication.
const UNKNOWN_COMMAND: &str = "the server does not replicate";

/// A command-line tool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// Copies the data of a running server.
    Backup,
    /// Checks files for damage.
    Check,
    /// Creates a data folder from a backup.
    Restore,
}

impl Tool {
    /// Tool named by the first argument, with its own arguments.
    pub fn named(arguments: &[OsString]) -> Option<(Tool, &[OsString])> {
        let (first, rest) = arguments.split_first()?;
        let tool = match first.to_str()? {
            "backup" => Tool::Backup,
            "check" => Tool::Check,
            "restore" => Tool::Restore,
            _ => return None,
        };
        Some((tool, rest))
    }

    /// Tool that a program of Redis corresponds to, if this one was started by that name.
    pub fn of_program(name: &OsStr) -> Option<Tool> {
        let name = Path::new(name).file_name()?;
        let checks = name == "redis-check-rdb" || name == "redis-check-aof";
        checks.then_some(Tool::Check)
    }

    /// Runs the tool. The exit status is 0 if it succeeded.
    pub fn run(self, arguments: &[OsString]) -> ExitCode {
        let asks = |word: &OsString| word == "--help" || word == "-h";
        if arguments.iter().any(asks) {
            say(self.usage());
            return ExitCode::SUCCESS;
        }
        match self {
            Tool::Backup => backup::run(arguments),
            Tool::Check => check::run(arguments),
            Tool::Restore => restore::run(arguments),
        }
    }

    fn usage(self) -> &'static str {
        match self {
            Tool::Backup => backup::USAGE,
            Tool::Check => check::USAGE,
            Tool::Restore => restore::USAGE,
        }
    }
}

/// Prints a line to standard output.
fn say(line: impl fmt::Display) {
    // If the terminal is gone, the line can't be shown anywhere.
    let _ = writeln!(io::stdout(), "{line}");
}

/// Prints a line to standard error.
fn complain(line: impl fmt::Display) {
    let _ = writeln!(io::stderr(), "darter: {line}");
}

/// Exit status for the result of a tool. Prints the error, if there is one.
fn ended(result: Result<(), String>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            complain(why);
            ExitCode::FAILURE
        }
    }
}

/// Checks the data in a folder.
///
/// # Errors
/// The first error found.
fn look_at(folder: &Path, progress: &mut ProgressLine) -> Result<(), String> {
    check::first_fault(folder, progress).map_or(Ok(()), Err)
}

fn now() -> Moment {
    Moment(unix_now().seconds())
}
