//! Merges the log entries of all shards into one log.
//!
//! ```text
//!   shard 0   ── entries, "complete below 7" ──┐
//!   shard 1   ── entries, "complete below 9" ──┼──> below 7, sorted by position ──> bytes
//!   shard 2   ── entries, "complete below 8" ──┘
//! ```
//!
//! Invariants:
//! - The output is complete: no shard adds an entry below the highest position that was written.
//! - The output is sorted by position, unit by unit. So every prefix that ends between two units is a state that the shards
//!   were in.

use std::ops::Range;

use engine::effect::log_position::LogPosition;
use engine::effect::readers::Reader;
use engine::effect::stream::LogStream;
use engine::order::stamp::ShardId;
use engine::resp::spliced::Spliced;
use engine::shard::DbIndex;

use super::merge::Writer;
use super::run::{Run, merge};

/// Log entries of one shard.
#[derive(Debug)]
pub struct Shipment {
    /// Shard that sent them.
    pub from: ShardId,
    /// The shard sends no further entries below this position.
    pub below: LogPosition,
    /// New entries since its last shipment.
    pub stream: LogStream,
}

/// Part of a batch for one reader alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partial {
    /// Range in the batch.
    pub bytes: Range<usize>,
    /// The only reader that gets it.
    pub reader: Reader,
    /// False for published messages, true for writes that a script withheld from the other reader.
    pub changes_data: bool,
}

/// Part of the merged log.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// Commands, encoded as requests.
    pub bytes: Spliced,
    /// Marks, each with the number of bytes that precede it; see [`LogStream::mark`].
    pub marks: Vec<(u64, usize)>,
    /// Parts for one reader alone, in order.
    pub partial: Vec<Partial>,
    /// Number of units. A unit is everything that a client wrote in one step, on all shards together; or a message, or a mark.
    pub units: u64,
    /// Number of units that change the data of replicas, including expiries and evictions.
    pub writes: u64,
    /// True if a command has changed data, and not only an expiry or an eviction.
    pub has_client_write: bool,
    /// Size of the merged entries as [`LogStream::len`] counts them.
    pub shipped_bytes: usize,
    /// The log up to the end of this batch contains all writes below this position.
    pub below: LogPosition,
    /// Value of [`Keeper::selected`] at the end of this batch.
    pub selected: Option<DbIndex>,
}

impl Batch {
    /// Ranges of the bytes that only `reader` gets.
    pub fn only_for(&self, reader: Reader) -> Vec<Range<usize>> {
        let partial = self.partial.iter().filter(|part| part.reader == reader);
        partial.map(|part| part.bytes.clone()).collect()
    }

    /// Removes the parts that files do not store.
    pub fn for_files(mut self) -> Batch {
        let left_out = self.only_for(Reader::Replicas);
        if !left_out.is_empty() {
            for (_, at) in &mut self.marks {
                *at -= left_out
                    .iter()
                    .filter(|part| part.end <= *at)
                    .map(Range::len)
                    .sum::<usize>();
            }
            let all = std::mem::take(&mut self.bytes);
            let mut start = 0;
            for part in left_out {
                self.bytes.extend_from(&all, start..part.start);
                start = part.end;
            }
            self.bytes.extend_from(&all, start..all.len());
        }
        self.partial.clear();
        self
    }
}

/// Merges the shipments of all shards.
#[derive(Debug)]
pub struct Keeper {
    /// For each shard, the position below which it has sent all entries. None for one that sends none.
    below: Vec<Option<LogPosition>>,
    waiting: Vec<Run>,
    writer: Writer,
}

impl Keeper {
    /// Creates the keeper of a log with `shards` shards.
    pub fn new(shards: u16) -> Self {
        Keeper {
            below: vec![Some(LogPosition::default()); usize::from(shards)],
            waiting: Vec::new(),

            writer: Writer::default(),
        }
    }

    /// Creates a keeper that continues a log at whose end this database is selected.
    pub fn continuing(shards: u16, selected: Option<DbIndex>) -> Self {
        Keeper {
            writer: Writer::continuing(selected),
            ..Keeper::new(shards)
        }
    }

    /// Expects entries only of these shards from now on. A shard that leaves has sent all its entries,
    /// and one that joins has none below those that are complete.
    pub fn expect_only(&mut self, shards: impl Iterator<Item = ShardId>) {
        let (complete, former) = (self.complete_below(), std::mem::take(&mut self.below));
        for shard in shards {
            self.below
                .resize(self.below.len().max(shard.index() + 1), None);
            self.below[shard.index()] = former
                .get(shard.index())
                .copied()
                .flatten()
                .or(Some(complete));
        }
    }

    /// Database that is selected at the end of the output. `None` if the next command is preceded by a SELECT in any case.
    pub fn selected(&self) -> Option<DbIndex> {
        self.writer.selected()
    }

    /// Highest position among the entries that [`Keeper::take`] could not write yet. Only valid right after that call.
    pub fn last_left(&self) -> Option<LogPosition> {
        self.waiting
            .iter()
            .filter_map(|run| Some(run.entries().last()?.place))
            .max()
    }

    /// True if there are entries that could not be written yet.
    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// After [`Keeper::take`], all writes below this position are in the output.
    pub fn complete_below(&self) -> LogPosition {
        self.below
            .iter()
            .flatten()
            .copied()
            .min()
            .unwrap_or_default()
    }

    /// Shards that may still send entries at `place` or below.
    pub fn behind(&self, place: LogPosition) -> impl Iterator<Item = ShardId> {
        let shards = self.below.iter().zip((0..).map(ShardId));
        shards
            .filter(move |(below, _)| below.is_some_and(|below| below <= place))
            .map(|(_, shard)| shard)
    }

    /// Adds the entries of a shard.
    pub fn put(&mut self, shipment: Shipment) {
        let Shipment {
            from,
            below,
            stream,
        } = shipment;
        let known = self.below[from.index()]
            .as_mut()
            .expect("only an expected shard ships");
        debug_assert!(
            stream.entries().iter().all(|entry| entry.place >= *known),
            "an entry comes after {known:?}"
        );
        Run::split(from, stream, &mut self.waiting);
        *known = below.max(*known);
    }

    /// Returns all entries that are complete.
    pub fn take(&mut self) -> Batch {
        let mut batch = Batch {
            below: self.complete_below(),
            ..Batch::default()
        };
        if self.pass_on_unchanged(&mut batch).is_none() {
            self.merge_into(&mut batch);
        }
        self.waiting.retain(|run| !run.entries().is_empty());
        batch.selected = self.selected();
        batch
    }

    /// Takes the buffer of the only shipment as it is, if merging would produce the same bytes. That
    /// is usual while one core holds all keys.
    fn pass_on_unchanged(&mut self, batch: &mut Batch) -> Option<()> {
        let [run] = &mut self.waiting[..] else {
            return None;
        };
        let entries = run.entries();
        if entries.last()?.place >= batch.below || !self.writer.adds_nothing_to(entries) {
            return None;
        }
        let has_client_write = entries.iter().any(|entry| entry.part.is_own());
        (batch.units, batch.shipped_bytes, batch.bytes) =
            (entries.len() as u64, run.size(), run.take_buffer()?);
        (batch.writes, batch.has_client_write) = (batch.units, has_client_write);
        batch.bytes.buffer_mut().shrink_to(2 * batch.shipped_bytes);
        Some(())
    }

    fn merge_into(&mut self, batch: &mut Batch) {
        let mut ready: Vec<_> = self
            .waiting
            .iter_mut()
            .filter_map(|run| run.take_below(batch.below))
            .collect();
        // Reserves room for the ready entries only, because a batch can stay in the queue of the disk for long.
        batch.shipped_bytes = ready.iter().map(|front| front.bytes.len()).sum();
        let copied: usize = ready
            .iter()
            .map(|front| front.bytes.len().min(front.source.buffer().len()))
            .sum();
        batch.bytes.buffer_mut().reserve(copied + copied / 8);
        merge(&mut ready, |items| self.writer.write(items, batch));
    }

    /// Size of the entries that could not be written yet, as [`LogStream::len`] counts them.
    pub fn waiting_bytes(&self) -> usize {
        self.waiting.iter().map(Run::size).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;
    use engine::effect::readers::Readers;
    use engine::effect::stream::Part;
    use engine::order::Stamp;
    use proptest::prelude::*;

    fn own(command: u32) -> Part {
        Part::Unit {
            command,
            is_own: true,
            readers: Readers::ALL,
        }
    }

    fn words(line: &str) -> OwnedArgs {
        line.split(' ').map(str::as_bytes).collect()
    }

    fn shipment(
        from: u16,
        below: LogPosition,
        entries: &[(LogPosition, Part, u32, &str)],
    ) -> Shipment {
        let mut stream = LogStream::default();
        for (place, part, db, line) in entries {
            stream.push(*place, *part, DbIndex(*db), &words(line).as_args());
        }
        Shipment {
            from: ShardId(from),
            below,
            stream,
        }
    }

    fn message(stamp: u64, turn: u32) -> LogPosition {
        LogPosition::of_message(Stamp(stamp), ShardId(0), turn)
    }

    /// The commands of a log, one per line, without SELECT.
    fn lines(bytes: &[u8]) -> Vec<String> {
        let text = String::from_utf8_lossy(bytes);
        let commands = text.split('*').skip(1);
        let line = |command: &str| {
            let words = command.split("\r\n").skip(2).step_by(2);
            words.collect::<Vec<_>>().join(" ")
        };
        commands
            .map(line)
            .filter(|line| !line.starts_with("SELECT"))
            .collect()
    }

    #[test]
    fn incomplete_entries_wait() {
        let mut keeper = Keeper::new(2);
        let set = [(message(5, 1), own(0), 0, "SET a 1")];
        keeper.put(shipment(0, message(9, 0), &set));
        assert!(keeper.take().bytes.is_empty() && keeper.is_waiting());
        assert_eq!(keeper.last_left(), Some(message(5, 1)));
        keeper.put(shipment(1, message(5, 1), &[]));
        assert!(keeper.take().bytes.is_empty());
        let behind: Vec<ShardId> = keeper.behind(message(5, 1)).collect();
        assert_eq!(
            behind,
            [ShardId(1)],
            "the shard may still send entries at that position"
        );
        keeper.put(shipment(1, message(6, 0), &[]));
        let batch = keeper.take();
        assert_eq!(lines(&batch.bytes.to_vec()), ["SET a 1"]);
        assert_eq!(batch.below, message(6, 0));
        assert!(!keeper.is_waiting() && keeper.last_left().is_none());
    }

    #[test]
    fn units_are_wrapped_in_transactions_and_their_consequences_are_not() {
        let mut keeper = Keeper::new(2);
        let (place, end) = (message(5, 1), message(9, 0));
        let deletion = Part::Unit {
            command: 0,
            is_own: false,
            readers: Readers::ALL,
        };
        keeper.put(shipment(
            0,
            end,
            &[
                (message(7, 1), own(0), 0, "INCR c"),
                (place, own(0), 0, "RENAME a b"),
                (place, own(1), 0, "SET a 1"),
                (place, Part::Alone(1), 0, "LPOP l"),
            ],
        ));
        keeper.put(shipment(
            1,
            end,
            &[
                (place, deletion, 0, "DEL b"),
                (place, own(0), 0, "RENAME a b"),
            ],
        ));
        let expected = [
            "MULTI",
            "DEL b",
            "RENAME a b",
            "SET a 1",
            "EXEC",
            "LPOP l",
            "INCR c",
        ];
        assert_eq!(lines(&keeper.take().bytes.to_vec()), expected);
    }

    #[test]
    fn a_command_logged_by_all_shards_appears_once() {
        let mut keeper = Keeper::new(2);
        let flush = [(message(5, 1), own(0), 3, "FLUSHALL")];
        for shard in 0..2 {
            keeper.put(shipment(shard, message(9, 0), &flush));
        }
        let expected = "*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n*1\r\n$8\r\nFLUSHALL\r\n";
        assert_eq!(keeper.take().bytes.to_vec(), expected.as_bytes());
    }

    #[test]
    fn the_database_is_selected_again_after_a_mark() {
        let mut keeper = Keeper::new(1);
        let mut stream = shipment(0, message(9, 0), &[(message(4, 0), own(0), 2, "SET a 1")]);
        stream.stream.mark(message(5, 0), 77);
        let behind = words("SET a 2");
        let (place, db) = (message(6, 0), DbIndex(2));
        stream.stream.push(place, own(0), db, &behind.as_args());
        keeper.put(stream);
        let batch = keeper.take();
        assert_eq!(batch.marks.len(), 1);
        let (number, at) = batch.marks[0];
        assert_eq!((number, at), (77, batch.bytes.len() / 2));
        assert_eq!(
            batch.bytes.to_vec()[..at].len(),
            batch.bytes.to_vec()[at..].len()
        );
    }

    #[test]
    fn files_get_no_messages() {
        let mut keeper = Keeper::new(1);
        let mut marked = shipment(0, message(9, 0), &[]);
        let mut say = |turn, part, line: &str| {
            let place = message(5, turn);
            marked
                .stream
                .push(place, part, DbIndex(3), &words(line).as_args());
        };
        say(1, Part::Message(1), "PUBLISH c one");
        say(2, own(0), "SET a 1");
        say(3, Part::Message(2), "PUBLISH c two");
        marked.stream.mark(message(5, 4), 7);
        keeper.put(marked);
        let batch = keeper.take();
        assert_eq!(lines(&batch.bytes.to_vec()).len(), 3);
        let of_file = batch.for_files();
        let expected = "*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n";
        assert_eq!(of_file.bytes.to_vec(), expected.as_bytes());
        assert_eq!(of_file.marks, [(7, expected.len())]);
    }

    /// A replica that catches up from the file would otherwise get the EXEC of the backlog without its MULTI.
    #[test]
    fn files_keep_the_transaction_of_a_write_and_a_message() {
        let (one, two, end) = (message(5, 1), message(6, 1), message(9, 0));
        let mut keeper = Keeper::new(1);
        let entries = [
            (one, own(0), 0, "SET a 1"),
            (one, Part::message(1), 0, "PUBLISH c one"),
            (two, Part::message(0), 0, "PUBLISH c two"),
            (two, Part::message(1), 0, "PUBLISH c three"),
        ];
        keeper.put(shipment(0, end, &entries));
        let filed = keeper.take().for_files().bytes.to_vec();
        assert_eq!(lines(&filed), ["MULTI", "SET a 1", "EXEC"]);
    }

    /// Each reader gets whole transactions, and none around a single command.
    #[test]
    fn what_is_kept_from_a_reader_is_not_in_its_log() {
        let files = Readers::from(Reader::AppendOnlyFile);
        let replicas = Readers::from(Reader::Replicas);
        let part = |command, readers| Part::Unit {
            command,
            is_own: true,
            readers,
        };
        let (one, two, end) = (message(5, 1), message(6, 1), message(9, 0));
        let mut keeper = Keeper::new(1);
        let entries = [
            (one, part(0, files), 0, "SET a 1"),
            (one, part(1, replicas), 0, "SET b 1"),
            (one, part(2, Readers::ALL), 0, "SET c 1"),
            (one, part(3, files), 0, "SET d 1"),
            (two, part(0, files), 0, "SET e 1"),
            (two, part(1, replicas), 0, "SET f 1"),
        ];
        keeper.put(shipment(0, end, &entries));
        let batch = keeper.take();
        let mut stream = batch.bytes.to_vec();
        let of_files = batch.only_for(Reader::AppendOnlyFile);
        of_files
            .into_iter()
            .rev()
            .for_each(|part| drop(stream.drain(part)));
        let expected = ["MULTI", "SET b 1", "SET c 1", "EXEC", "SET f 1"];
        assert_eq!(lines(&stream), expected);
        let expected = ["MULTI", "SET a 1", "SET c 1", "SET d 1", "EXEC", "SET e 1"];
        assert_eq!(lines(&batch.for_files().bytes.to_vec()), expected);
    }

    proptest! {
        /// The merged log does not depend on the way in which shards split their entries into shipments.
        #[test]
        fn shipments_of_any_size_make_the_same_log(
            writes in proptest::collection::vec((0u16..3, 1u64..20, 0u32..4, any::<bool>()), 0..60),
            cuts in proptest::collection::vec((0u16..3, 1u64..22), 0..40),
        ) {
            let ship = |cuts: &[(u16, u64)]| {
                let (mut keeper, mut bytes) = (Keeper::new(3), Vec::new());
                let mut from = [0; 3];
                for (shard, upto) in cuts.iter().copied().chain((0..3).map(|shard| (shard, 22))) {
                    let since = &mut from[usize::from(shard)];
                    let own_writes = writes.iter().enumerate().filter(|(_, write)| {
                        write.0 == shard && (*since..upto).contains(&write.1)
                    });
                    let lines: Vec<_> = own_writes.map(|(number, (_, stamp, turn, alone))| {
                        let part = if *alone { Part::Alone(number as u64) } else { own(0) };
                        (message(*stamp, *turn), part, format!("SET k {number}"))
                    }).collect();
                    let entries: Vec<_> = lines.iter()
                        .map(|(place, part, line)| (*place, *part, 0, line.as_str())).collect();
                    *since = upto.max(*since);
                    let below = message(*since, 0);
                    keeper.put(shipment(shard, below, &entries));
                    bytes.extend(keeper.take().bytes.to_vec());
                }
                bytes
            };
            let whole = ship(&[]);
            let pieces = ship(&cuts);
            prop_assert_eq!(&pieces, &whole);
            let logged = lines(&whole).iter().filter(|line| line.starts_with("SET")).count();
            prop_assert_eq!(logged, writes.len());
        }
    }

    #[test]
    fn a_lone_shipment_is_changed_only_if_it_needs_select_or_multi() {
        for (turn, db, is_changed, units) in [(2, 0, false, 2), (2, 1, true, 2), (1, 0, true, 1)] {
            let entries = [
                (message(5, 1), own(0), 0, "SET a 1"),
                (message(5, turn), own(1), db, "SET b 2"),
            ];
            let (mut keeper, only) = (
                Keeper::continuing(1, Some(DbIndex(0))),
                shipment(0, message(9, 0), &entries),
            );
            let shipped = only.stream.bytes().to_vec();
            keeper.put(only);
            let batch = keeper.take();
            assert_eq!(
                (
                    batch.bytes.to_vec() != shipped,
                    batch.units,
                    batch.shipped_bytes
                ),
                (is_changed, units, shipped.len())
            );
            assert!(!keeper.is_waiting());
        }
    }
}
