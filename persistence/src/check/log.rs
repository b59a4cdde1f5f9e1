//! Checks a log by parsing its commands, without running them.

use std::io::Read;
use std::path::Path;

use super::finding::{Cause, Finding};
use super::folder::has_end;
use super::{Inspector, ManifestPosition};
use crate::aof::commands::timestamp;
use crate::aof::repair::hides_commands;
use crate::aof::scanner::{LogFault, LogScanner, Unit};
use crate::aof::units::{Damage, Role};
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
        loop {
            let cause = match scanner.next_unit() {
                Ok(Unit::End) => break,
                Ok(Unit::Annotation(line)) => {
                    if let Some(time) = timestamp(line).map(Moment) {
                        facts.note(time);
                    }
                    continue;
                }
                Ok(Unit::Command(role, args)) => {
                    facts.commands += 1;
                    match role {
                        Role::Alone(_) | Role::Queued(_) => {
                            (self.admits)(&args).err().map(Cause::Refused)
                        }
                        Role::Select | Role::Multi | Role::Exec => None,
                    }
                }
                Err(fault) => return Err(self.finding(path, fault, &scanner, position)),
            };
            if let Some(cause) = cause {
                return Err(Finding::new(scanner.offset(), cause));
            }
            if facts.commands.is_multiple_of(COMMANDS_PER_REPORT) {
                (self.progress)(path, scanner.end(), bytes);
            }
        }
        (self.progress)(path, bytes, bytes);
        Ok(facts)
    }

    /// Converts an error of the scanner to a finding with its position.
    fn finding<R: Read>(
        &self,
        path: &Path,
        fault: LogFault,
        scanner: &LogScanner<R>,
        position: ManifestPosition,
    ) -> Finding {
        // After a power cut an increment may begin with zeros. Any other file is not offered for truncation to nothing.
        let is_increment = has_end(path, ".incr.aof");
        let cause = match fault {
            LogFault::Disk(error) => Cause::Disk(error),
            LogFault::Damaged(Damage::NoCommand) if scanner.offset() == 0 && !is_increment => {
                Cause::NeitherKind
            }
            LogFault::Damaged(damage) => Cause::Damaged(damage),
            LogFault::CutShort => match hides_commands(self.disk, path, scanner.offset()) {
                Ok(false) => Cause::CutShort {
                    in_transaction: scanner.is_in_transaction(),
                    position,
                },
                Ok(true) => Cause::WrongLength,
                Err(error) => Cause::Disk(error),
            },
        };
        let is_cut = matches!(cause, Cause::CutShort { .. });
        let can_end = is_cut || matches!(cause, Cause::Damaged(_) | Cause::WrongLength);
        let whole = (can_end && position != ManifestPosition::Inner).then_some(scanner.whole());
        let offset = if is_cut {
            scanner.whole()
        } else {
            scanner.offset()
        };
        Finding::new(offset, cause).whole_up_to(whole)
    }
}
