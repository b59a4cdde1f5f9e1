//! Encodes the complete entries of several shards as the bytes of the log.
//!
//! A unit of more than one command is wrapped in MULTI and EXEC, so that readers of the log apply all of it or nothing. A
//! command that several shards log with the same words appears once.

use std::collections::HashSet;
use std::ops::Range;

use engine::command::args::OwnedArgs;
use engine::effect::log_position::LogPosition;
use engine::effect::readers::{Reader, Readers};
use engine::effect::stream::{Entry, Part, encode};
use engine::order::stamp::ShardId;
use engine::resp::spliced::Spliced;
use engine::shard::DbIndex;

use super::keeper::{Batch, Partial};

/// A command or a mark of one shard.
#[derive(Clone, Debug)]
pub(super) struct Item<'r> {
    pub place: LogPosition,
    pub part: Part,
    pub from: ShardId,
    pub db: DbIndex,
    pub source: &'r Spliced,
    /// Its range in `source`.
    pub bytes: Range<usize>,
}

impl Item<'_> {
    /// Sort key. Entries with the same key come from one shard, and keep their order.
    pub(super) fn key(&self) -> (LogPosition, Part, ShardId) {
        (self.place, self.part, self.from)
    }

    fn readers(&self) -> Readers {
        match self.part {
            Part::Unit { readers, .. } => readers,
            // Files have no use for it.
            Part::Message(_) => Reader::Replicas.into(),
            Part::Alone(_) | Part::Mark(_) => Readers::ALL,
        }
    }

    #[inline]
    fn changes_replicas(&self) -> bool {
        self.readers().has(Reader::Replicas) && !self.part.is_message()
    }

    fn is_of_unit(&self, other: &Item<'_>) -> bool {
        match (self.part, other.part) {
            (Part::Unit { .. }, Part::Unit { .. }) => self.place == other.place,
            _ => self.key() == other.key(),
        }
    }
}

/// Writes sorted commands, and inserts SELECT where the database changes.
#[derive(Debug, Default)]
pub(super) struct Writer {
    selected: Option<DbIndex>,
}

impl Writer {
    /// Creates a writer whose output follows commands that have left this database selected.
    pub(super) fn continuing(selected: Option<DbIndex>) -> Self {
        Writer { selected }
    }

    /// Database that is selected at the end of the output. `None` if the next command is preceded by a SELECT in any case.
    pub(super) fn selected(&self) -> Option<DbIndex> {
        self.selected
    }

    /// True if each of these sorted entries is a unit for all readers that needs neither SELECT nor MULTI.
    pub(super) fn adds_nothing_to(&self, entries: &[Entry]) -> bool {
        let is_plain = |entry: &Entry| {
            Some(entry.db) == self.selected
                && matches!(entry.part, Part::Unit { readers, .. } if readers == Readers::ALL)
        };
        entries.iter().all(is_plain)
            && entries
                .windows(2)
                .all(|pair| pair[0].place != pair[1].place)
    }

    /// Appends the sorted `items` to `batch`.
    #[inline(always)]
    pub(super) fn write(&mut self, items: &[Item<'_>], batch: &mut Batch) {
        debug_assert!(
            items.is_sorted_by_key(Item::key),
            "entries are written in the order of their positions"
        );
        for unit in items.chunk_by(Item::is_of_unit) {
            batch.units += 1;
            match unit[0].part {
                Part::Mark(number) => {
                    batch.marks.push((number, batch.bytes.len()));
                    // Readers that start at a mark do not know the selected database.
                    self.selected = None;
                }
                part if unit.len() == 1 => {
                    batch.writes += u64::from(unit[0].changes_replicas());
                    batch.has_client_write |= part.is_own();
                    self.command(&unit[0], batch);
                }
                _ => {
                    batch.writes += u64::from(unit.iter().any(Item::changes_replicas));
                    batch.has_client_write |= unit.iter().any(|item| item.part.is_own());
                    self.unit(unit, batch);
                }
            }
        }
    }

    fn unit(&mut self, unit: &[Item<'_>], batch: &mut Batch) {
        let several;
        let is_shared =
            |pair: &[Item<'_>]| pair[0].part == pair[1].part && pair[0].from != pair[1].from;
        let unit = if unit.windows(2).any(is_shared) {
            several = without_repetitions(unit);
            &several
        } else {
            unit
        };
        if let [only] = unit {
            return self.command(only, batch);
        }
        self.select(unit[0].db, batch.bytes.buffer_mut());
        let gets_several = |reader: &Reader| {
            let mut commands = unit.iter().filter(|item| item.readers().has(*reader));
            commands.nth(1).is_some()
        };
        let readers = [Reader::AppendOnlyFile, Reader::Replicas].into_iter();
        let mut readers: Readers = readers.filter(gets_several).collect();
        // Replicas can catch up from a file that lacks only messages.
        let changes_data = unit
            .iter()
            .any(|item| item.readers() != Readers::ALL && !item.part.is_message());
        // They may change to a backlog after any byte of the file, so it has MULTI and EXEC if it has anything between them.
        let is_filed = |item: &Item<'_>| !item.part.is_message() || item.db != unit[0].db;
        if !changes_data && unit.iter().any(is_filed) {
            readers = Readers::ALL;
        }
        write_for(readers, changes_data, batch, |out| word(b"MULTI", out));
        unit.iter().for_each(|item| self.command(item, batch));
        write_for(readers, changes_data, batch, |out| word(b"EXEC", out));
    }

    #[inline(always)]
    fn command(&mut self, item: &Item<'_>, batch: &mut Batch) {
        // For all readers: what follows relies on it.
        self.select(item.db, batch.bytes.buffer_mut());
        let changes_data = !item.part.is_message();
        write_for(item.readers(), changes_data, batch, |out| {
            out.extend_from(item.source, item.bytes.clone());
        });
    }

    fn select(&mut self, db: DbIndex, out: &mut Vec<u8>) {
        if self.selected.replace(db) != Some(db) {
            encode_select(db, out);
        }
    }
}

/// Appends the command that selects a database.
pub(crate) fn encode_select(db: DbIndex, out: &mut Vec<u8>) {
    let number = db.0.to_string();
    let words: OwnedArgs = [b"SELECT", number.as_bytes()].into_iter().collect();
    encode(&words.as_args(), out);
}

/// Appends what `write` writes, and notes it as partial if only one reader gets it.
fn write_for(
    readers: Readers,
    changes_data: bool,
    batch: &mut Batch,
    write: impl FnOnce(&mut Spliced),
) {
    if !readers.any() {
        return;
    }
    let start = batch.bytes.len();
    write(&mut batch.bytes);
    if let Some(reader) = readers.only() {
        batch.partial.push(Partial {
            bytes: start..batch.bytes.len(),
            reader,
            changes_data,
        });
    }
}

/// Removes repetitions from a unit: commands that another shard has logged with the same words.
fn without_repetitions<'r>(unit: &[Item<'r>]) -> Vec<Item<'r>> {
    let bytes_of = |item: &Item<'r>| item.source.contiguous(item.bytes.clone());
    let mut kept = Vec::with_capacity(unit.len());
    for command in unit.chunk_by(|one, other| one.part == other.part) {
        if let [only] = command {
            kept.push(only.clone());
            continue;
        }
        let mut logged = HashSet::new();
        for shard in command.chunk_by(|one, other| one.from == other.from) {
            let is_new = |item: &&Item<'r>| !logged.contains(&bytes_of(item));
            kept.extend(shard.iter().filter(is_new).cloned());
            logged.extend(shard.iter().map(bytes_of));
        }
    }
    kept
}

fn word(word: &[u8], out: &mut Spliced) {
    let words: OwnedArgs = [word].into_iter().collect();
    encode(&words.as_args(), out.buffer_mut());
}
