//! Compares the journal's commands with the part of the AOF that follows the checkpoint, its tail.
//!
//! Usually one of the two is a prefix of the other. During a gap the tail can also have units that
//! no lane has. They stay, and the journal's remaining units follow them, as the writer thread had
//! planned. But old writes must never follow the newer ones of a server that has continued the
//! file. Such a server first removes any torn end, and begins with a SELECT.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read};

use engine::shard::DbIndex;

use crate::aof::scanner::{LogFault, LogScanner, Unit};
use crate::aof::units::Role;
use crate::log::encode_select;

/// Result of [`compare`].
pub(super) enum Comparison {
    /// The tail has all commands of the journal.
    Complete,
    /// These commands belong after the first `whole` bytes of the tail. No complete unit follows.
    Lacks { whole: u64, missing: Vec<u8> },
    /// Another program has changed the file, which lacks these commands. They begin with a SELECT.
    Foreign(Vec<u8>),
}

/// A command, or a whole transaction.
#[derive(Clone, Copy)]
struct Summary {
    /// Position of its first byte.
    start: u64,
    db: Option<DbIndex>,
    /// Hash of its database and its words.
    hash: u64,
    follows_select: bool,
}

/// Reader of the units of a log.
struct Summaries<R> {
    scanner: LogScanner<R>,
    /// Database that is selected after the last complete unit or SELECT.
    db: Option<DbIndex>,
}

impl<R: Read> Summaries<R> {
    fn new(source: R, db: Option<DbIndex>) -> Self {
        let scanner = LogScanner::new(source, 0);
        Summaries { scanner, db }
    }

    fn read(&mut self) -> Result<Option<Summary>, LogFault> {
        let mut hasher = DefaultHasher::new();
        let mut follows_select = false;
        let mut selects_within = false;
        loop {
            let (start, is_within) = (self.scanner.whole(), self.scanner.is_in_transaction());
            let (role, words) = match self.scanner.next_unit()? {
                Unit::Command(role, words) => (role, words),
                Unit::Annotation(_) => continue,
                Unit::End => return Ok(None),
            };
            if role == Role::Select && !is_within {
                (self.db, follows_select) = (Some(self.scanner.db()), true);
                continue;
            }
            selects_within |= role == Role::Select;
            words.iter().for_each(|word| word.hash(&mut hasher));
            if !self.scanner.is_in_transaction() {
                let db = self.db;
                if selects_within {
                    self.db = Some(self.scanner.db());
                }
                db.map(|db| db.0).hash(&mut hasher);
                return Ok(Some(Summary {
                    start,
                    db,
                    hash: hasher.finish(),
                    follows_select,
                }));
            }
        }
    }
}

/// Compares `tail` with the journal's `log`. Both begin with the database `selected`.
pub(super) fn compare(
    log: &[u8],
    tail: impl Read,
    selected: Option<DbIndex>,
    has_gap: bool,
) -> io::Result<Comparison> {
    let mut journal = Summaries::new(log, selected);
    let units: Vec<Summary> = std::iter::from_fn(|| journal.read().ok()?).collect();
    let starts = units.iter().map(|unit| (unit.hash, unit.start));
    let last_starts: HashMap<u64, u64> = starts.filter(|_| has_gap).collect();
    let (mut tail, mut has_strange_select) = (Summaries::new(tail, selected), false);
    let mut units = units.as_slice();
    while let Some((next, later)) = units.split_first() {
        // The writer thread selects a database only to change it, and at marks.
        let repeated = tail.db.filter(|_| !next.follows_select);
        let is_own = match tail.read() {
            Ok(Some(found)) if found.follows_select && found.db == repeated => false,
            Ok(Some(found)) if found.hash == next.hash => {
                has_strange_select |= found.follows_select && !next.follows_select;
                units = later;
                continue;
            }
            // A unit that comes later in the journal would be applied twice.
            Ok(Some(found)) if has_gap && last_starts.get(&found.hash) < Some(&next.start) => {
                has_strange_select |= found.follows_select;
                continue;
            }
            Ok(Some(_)) | Err(LogFault::Damaged(_)) => false,
            Ok(None) => !has_strange_select,
            Err(LogFault::CutShort) => true,
            Err(LogFault::Disk(error)) => return Err(error),
        };
        let mut missing = Vec::new();
        if let Some(db) = next.db.filter(|db| !is_own || tail.db != Some(*db)) {
            encode_select(db, &mut missing);
        }
        missing.extend_from_slice(&log[next.start as usize..]);
        let whole = tail.scanner.whole();
        return Ok(match is_own {
            true => Comparison::Lacks { whole, missing },
            false => Comparison::Foreign(missing),
        });
    }
    Ok(Comparison::Complete)
}
