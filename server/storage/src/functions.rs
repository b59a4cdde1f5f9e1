//! Function libraries, as snapshots and recorded commands bring them.
//!
//! A change of the libraries (FUNCTION LOAD, DELETE, FLUSH, RESTORE). It is parsed and compiled first, and applied later at its
//! position in the global order.
//!
//! Invariant: a change is applied under all locks, or while the log is replayed and no client is served. The log therefore has
//! the changes in the order in which they were applied.

use config::identity::redis_version;
use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::id::Known;
use engine::command::table::{CommandId, table};
use lua::{Environment, KNOWN_LIBRARY_TIMEOUT, Libraries, Library, Restore};
use persistence::rdb::functions_payload;
use runtime::clock::{count_work, nanos};
use rustix::time::{ClockId, clock_gettime};
use std::sync::Arc;
use std::time::Duration;

/// A parsed change that can be applied.
pub enum LibraryChange {
    /// FUNCTION LOAD; true to replace a library of the same name.
    Load(Arc<Library>, bool),
    /// FUNCTION DELETE.
    Delete(Vec<u8>),
    /// FUNCTION FLUSH.
    Flush,
    /// FUNCTION RESTORE.
    Restore(Vec<Arc<Library>>, Restore),
}

/// Reply to the client of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Made {
    /// Name of the loaded library.
    Loaded(Vec<u8>),
    /// `OK`.
    Done,
}

impl LibraryChange {
    /// Parses a recorded command. Returns None if it does not change libraries.
    ///
    /// # Errors
    /// The error reply of the command.
    pub fn of(command: CommandId, args: &Args<'_>) -> Result<Option<LibraryChange>, CommandError> {
        LibraryChange::within(command, args, KNOWN_LIBRARY_TIMEOUT)
    }

    /// As [`LibraryChange::of`], with this time for the code of each library.
    ///
    /// # Errors
    /// The error reply of the command.
    pub fn within(
        command: CommandId,
        args: &Args<'_>,
        timeout: Duration,
    ) -> Result<Option<LibraryChange>, CommandError> {
        let change = match table().row(command).known() {
            Some(Known::FunctionLoad) => load(args, timeout)?,
            Some(Known::FunctionDelete) => LibraryChange::Delete(args.at(2).to_vec()),
            Some(Known::FunctionFlush) => flush(args)?,
            Some(Known::FunctionRestore) => restore(args, timeout)?,
            _ => return Ok(None),
        };
        Ok(Some(change))
    }

    /// Applies the change.
    ///
    /// # Errors
    /// The change conflicts with existing libraries, or the library to delete does not exist. All libraries stay unchanged.
    pub fn make(self, libraries: &Libraries) -> Result<Made, CommandError> {
        match self {
            LibraryChange::Load(library, replaces) => {
                let name = library.name.clone();
                libraries.add(library, replaces)?;
                return Ok(Made::Loaded(name));
            }
            LibraryChange::Delete(name) => {
                if !libraries.delete(&name) {
                    return Err(CommandError::new("ERR Library not found"));
                }
            }
            LibraryChange::Flush => libraries.flush(),
            LibraryChange::Restore(all, policy) => libraries.restore(all, policy)?,
        }
        Ok(Made::Done)
    }
}

fn load(args: &Args<'_>, timeout: Duration) -> Result<LibraryChange, CommandError> {
    let mut replaces = false;
    for at in 2..args.len() - 1 {
        if !args.is(at, "replace") {
            let word = printed(args.at(at));
            return Err(CommandError::with(format!(
                "ERR Unknown option given: {word}"
            )));
        }
        replaces = true;
    }
    let library = read_within(args.at(args.len() - 1), timeout)?;
    Ok(LibraryChange::Load(library, replaces))
}

fn flush(args: &Args<'_>) -> Result<LibraryChange, CommandError> {
    match args.len() {
        2 => Ok(LibraryChange::Flush),
        3 if args.is(2, "sync") || args.is(2, "async") => Ok(LibraryChange::Flush),
        3 => Err(CommandError::new(
            "ERR FUNCTION FLUSH only supports SYNC|ASYNC option",
        )),
        _ => Err(CommandError::subcommand_syntax("FUNCTION", args.at(1))),
    }
}

fn restore(args: &Args<'_>, timeout: Duration) -> Result<LibraryChange, CommandError> {
    let policy = match args.len() {
        3 => Restore::Append,
        4 if args.is(3, "append") => Restore::Append,
        4 if args.is(3, "replace") => Restore::Replace,
        4 if args.is(3, "flush") => Restore::Flush,
        4 => {
            return Err(CommandError::new(
                "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
            ));
        }
        _ => return Err(CommandError::subcommand_syntax("FUNCTION", args.at(1))),
    };
    const WRONG: CommandError = CommandError::new("ERR DUMP payload version or checksum are wrong");
    let sources = functions_payload::read(args.at(2)).map_err(|_| WRONG)?;
    let sources = sources.ok_or(CommandError::new("ERR given type is not a function"))?;
    let libraries = sources.iter().map(|source| read_within(source, timeout));
    let libraries = libraries.collect::<Result<Vec<_>, _>>()?;
    Ok(LibraryChange::Restore(libraries, policy))
}

/// Compiles `source` and returns it as a library, without adding it.
pub fn read_library(source: &[u8]) -> Result<Arc<Library>, CommandError> {
    read_within(source, KNOWN_LIBRARY_TIMEOUT)
}

fn read_within(source: &[u8], timeout: Duration) -> Result<Arc<Library>, CommandError> {
    let environment = Environment {
        redis_version: redis_version(),
        has_deprecated_api: false,
        // Lua reads the clock after 100,000 instructions, so an endless library would hardly ever
        // reach its timeout on a simulated machine.
        now: || {
            count_work(Duration::from_millis(1));
            Duration::from_nanos(nanos())
        },
        cpu_time: || {
            clock_gettime(ClockId::ThreadCPUTime)
                .try_into()
                .unwrap_or_default()
        },
        random: Arc::default(),
    };
    Library::read(source, environment, timeout)
}
