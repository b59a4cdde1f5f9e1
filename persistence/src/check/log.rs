//! Checks a log by parsing its commands, without running them.

use std::io::Read;
use std::path::Path;

use engine::command::args::Args;

use super::finding::{Cause, Finding};
use super::{Inspector, ManifestPosition};
use crate::aof::commands::timestamp;
use crate::aof::scanner::{LogFault, LogScanner, Unit};
use crate::moment::Moment;

/// Number of commands between two progress reports.
const COMMANDS_PER_REPORT: u64 = 1000;

/// Summary of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogFacts {
    /// Number of commands, including MULTI and EXEC.
    pub commands: u64,
    /// First and last timestamp, if there are any.
    pub times: Option<(Moment, Moment)>,
}

impl LogFacts {
    fn note(&mut self, time: Moment) {
        let first = self.times.map_or(time, |(first, _)| first);
        self.times = Some((first, time));
    }
}

impl Inspector<'_> {
    /// Checks the commands of a file of `bytes` bytes. `source` is positioned at byte `start`.
    pub(super) fn log(
        &mut self,
        path: &Path,
        source: impl Read,
        start: u64,
        bytes: u64,
        position: ManifestPosition,
    ) -> Result<LogFacts, Finding> {
        let (mut scanner, mut facts) = (LogScanner::new(source, start), LogFacts::default());
        let mut queues = false;
        loop {
            let cause = match scanner.next_unit() {
                Ok(Unit::End) => break,
                Ok(Unit::Annotation(line)) => {
                    if let Some(time) = timestamp(line).map(Moment) {
                        facts.note(time);
                    }
                    continue;
                }
                Ok(Unit::Command(args)) => {
                    facts.commands += 1;
                    self.command(&args, queues)
                }
                Err(fault) => return Err(finding(fault, &scanner, position)),
            };
            if let Some(cause) = cause {
                return Err(Finding::new(scanner.offset(), cause));
            }
            queues = scanner.is_in_transaction();
            if facts.commands.is_multiple_of(COMMANDS_PER_REPORT) {
                (self.progress)(path, scanner.end(), bytes);
            }
        }
        (self.progress)(path, bytes, bytes);
        Ok(facts)
    }

    /// Checks a command. `in_transaction` is true between MULTI and EXEC.
    fn command(&self, args: &Args<'_>, in_transaction: bool) -> Option<Cause> {
        if args.is(0, "MULTI") && in_transaction {
            return Some(Cause::NestedMulti);
        }
        if args.is(0, "EXEC") && !in_transaction {
            return Some(Cause::ExecWithoutMulti);
        }
        (self.admits)(args).err().map(Cause::Refused)
    }
}

/// Converts an error of the scanner to a finding with its position.
fn finding<R: Read>(
    fault: LogFault,
    scanner: &LogScanner<R>,
    position: ManifestPosition,
) -> Finding {
    let cause = match fault {
        LogFault::Disk(error) => Cause::Disk(error),
        LogFault::Malformed if scanner.offset() == 0 => Cause::NeitherKind,
        LogFault::Malformed => Cause::NoCommand,
        LogFault::CutShort => Cause::CutShort {
            in_transaction: scanner.is_in_transaction(),
            position,
        },
    };
    let is_cut = matches!(cause, Cause::CutShort { .. });
    let can_end = is_cut || matches!(cause, Cause::NoCommand);
    let whole = (can_end && position != ManifestPosition::Inner).then_some(scanner.whole());
    let offset = if is_cut {
        scanner.whole()
    } else {
        scanner.offset()
    };
    Finding::new(offset, cause).whole_up_to(whole)
}
