//! The replies of RedisTimeSeries. That of a [selection](super::selection) is sorted, grouped and written in steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::budget::Budget;

use super::nodes::{Coverage, write_row};
use super::selection::ROW_WORK;
use crate::long_reply::LongReply;
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::resp::double::DoubleText;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::series::group::Group;
use engine::series::options::{Grouping, Request, Shown, Wanted};
use engine::series::range::Table;
use engine::series::settings::{Labels, Settings};
use engine::series::{Name, Sample};
use engine::shard::context::Caller;
use engine::shard::{DbIndex, Shard};

/// About the nanoseconds to write or to merge a sample.
const SAMPLE_WORK: usize = 80;
/// Number of samples that are written at once.
const BATCH: usize = 256;
/// Most bytes in the reply of a query by labels, and in the samples that it holds. Both can be many times the stored data.
/// It is a little below a power of two, so that a query fails before its samples double their room once more.
pub(super) const MAX_BYTES: usize = 250 << 20;
pub(super) const TOO_LARGE: CommandError = CommandError::new(
    "ERR TSDB: the samples or the reply of a query may take 250 MiB: choose fewer series or labels, a shorter range, or AGGREGATION",
);
const DENIED: CommandError = CommandError::new(
    "NOPERM TSDB: current user doesn't have read permission to one or more keys that match the specified filter",
);

/// In RESP2 a value is a simple string.
fn write_value(value: f64, reply: &mut ReplyWriter<'_>) {
    if reply.protocol() != Protocol::Resp2 {
        return reply.double(value);
    }
    reply.raw(b"+");
    reply.raw(DoubleText::of_sample(value).as_bytes());
    reply.raw(b"\r\n");
}

fn write_sample(time: u64, values: &[f64], reply: &mut ReplyWriter<'_>) {
    reply.array(1 + values.len());
    reply.integer(time as i64);
    values.iter().for_each(|value| write_value(*value, reply));
}

pub(super) fn write_newest(newest: Option<Sample>, reply: &mut ReplyWriter<'_>) {
    match newest {
        Some(sample) => write_sample(sample.time, &[sample.value], reply),
        None => reply.array(0),
    }
}

pub(super) fn write_samples(
    table: &Table,
    indices: std::ops::Range<usize>,
    reply: &mut ReplyWriter<'_>,
) {
    let width = table.values.len() / table.times.len().max(1);
    for at in indices {
        if reply.is_full() {
            return;
        }
        write_sample(table.times[at], &table.values[at * width..][..width], reply);
    }
}

/// Begins a map, which in RESP2 is an array of arrays.
pub(super) fn begin_entries(len: usize, reply: &mut ReplyWriter<'_>) {
    if reply.protocol() == Protocol::Resp2 {
        reply.array(len)
    } else {
        reply.map(len)
    }
}

/// Begins an entry of such a map that has several parts.
pub(super) fn begin_entry(name: &[u8], parts: usize, reply: &mut ReplyWriter<'_>) {
    if reply.protocol() == Protocol::Resp2 {
        reply.array(1 + parts);
        reply.bulk(name);
    } else {
        reply.bulk(name);
        reply.array(parts);
    }
}

fn write_label(name: &[u8], value: Option<&[u8]>, reply: &mut ReplyWriter<'_>) {
    if reply.protocol() == Protocol::Resp2 {
        reply.array(2);
    }
    reply.bulk(name);
    match value {
        Some(value) => reply.bulk(value),
        None => reply.null(),
    }
}

pub(super) fn write_labels(labels: &Labels, reply: &mut ReplyWriter<'_>) {
    begin_entries(labels.iter().count(), reply);
    for label in labels.iter() {
        write_label(label.name, Some(label.value), reply);
    }
}

fn numbers_in(table: &Table) -> usize {
    table.times.len() + table.values.len()
}

fn shows_labels(request: &Request) -> bool {
    !matches!(&request.shown, Shown::Selected(names) if names.is_empty())
}

/// Writes one of the maps with which RESP3 describes a range.
fn write_note(name: &str, words: &[&[u8]], reply: &mut ReplyWriter<'_>) {
    reply.map(1);
    reply.bulk(name.as_bytes());
    reply.array(words.len());
    words.iter().for_each(|word| reply.bulk(word));
}

/// The result for one series.
#[derive(Debug)]
pub(super) struct Row {
    pub settings: Arc<Settings>,
    pub table: Table,
}

impl Row {
    pub(super) fn of_newest(settings: Arc<Settings>, newest: Option<Sample>) -> Row {
        let table = newest.map_or_else(Table::default, |sample| Table {
            times: vec![sample.time],
            values: vec![sample.value],
        });
        Row { settings, table }
    }
}

/// A series or a group whose labels are being written.
#[derive(Debug)]
struct Entry {
    row: Row,
    /// The number of the selected labels that were written, or with WITHLABELS their packed length.
    written: usize,
    /// The encoded notes of a group in RESP3.
    notes: Vec<u8>,
}

impl Entry {
    fn begin(row: Row, notes: Vec<u8>, request: &Request, reply: &mut ReplyWriter<'_>) -> Entry {
        let parts = match request.wanted {
            Wanted::Range(_) if !notes.is_empty() => 4,
            Wanted::Range(_) if reply.protocol() != Protocol::Resp2 => 3,
            _ => 2,
        };
        begin_entry(&row.settings.key, parts, reply);
        let labels = match &request.shown {
            Shown::All => row.settings.labels.iter().count(),
            Shown::Selected(names) => names.len(),
        };
        begin_entries(labels, reply);
        Entry {
            row,
            written: 0,
            notes,
        }
    }

    /// Returns false if no label was left.
    fn write_next_label(
        &mut self,
        shown: &Shown,
        reply: &mut ReplyWriter<'_>,
        budget: &mut Budget,
    ) -> bool {
        let labels = &self.row.settings.labels;
        let (name, value) = match shown {
            Shown::All => {
                let Some(label) = labels.iter_from(self.written).next() else {
                    return false;
                };
                self.written += label.packed_len();
                (label.name, Some(label.value))
            }
            Shown::Selected(names) => {
                let Some(name) = names.get(self.written) else {
                    return false;
                };
                self.written += 1;
                budget.spend(labels.packed.len());
                let in_any_case = || {
                    labels
                        .iter()
                        .find(|label| label.name.eq_ignore_ascii_case(name))
                        .map(|label| label.value)
                };
                (&name[..], labels.get(name).or_else(in_any_case))
            }
        };
        budget.spend(SAMPLE_WORK + name.len() + value.map_or(0, <[u8]>::len));
        write_label(name, value, reply);
        true
    }
}

#[derive(Debug, Default)]
struct Members {
    count: usize,
    /// Their keys with commas between them, if labels are shown.
    joined_keys: Vec<u8>,
    /// Their keys as the elements of an array, in RESP3.
    encoded_keys: Vec<u8>,
    group: Group,
}

impl Members {
    fn add_key(&mut self, key: &[u8], request: &Request, protocol: Protocol) {
        if shows_labels(request) {
            if self.count > 0 {
                self.joined_keys.push(b',');
            }
            self.joined_keys.extend_from_slice(key);
        }
        if protocol != Protocol::Resp2 {
            ReplyWriter::new(&mut self.encoded_keys, protocol).bulk(key);
        }
        self.count += 1;
    }

    fn begin_entry(
        self,
        value: &[u8],
        grouping: &Grouping,
        request: &Request,
        reply: &mut ReplyWriter<'_>,
    ) -> Entry {
        let has_notes = reply.protocol() != Protocol::Resp2;
        let reducer = grouping.reducer.name().as_bytes();
        let labels = match request.shown {
            Shown::All if has_notes => Labels::new(&[&grouping.label, value]),
            _ => Labels::new(&[
                &grouping.label,
                value,
                b"__reducer__",
                reducer,
                b"__source__",
                &self.joined_keys,
            ]),
        };
        let mut notes = Vec::new();
        if has_notes {
            let notes = &mut ReplyWriter::new(&mut notes, reply.protocol());
            write_note("reducers", &[reducer], notes);
            notes.map(1);
            notes.bulk(b"sources");
            notes.array(self.count);
            notes.raw(&self.encoded_keys);
        }
        let key = [&grouping.label, &b"="[..], value].concat().into();
        let settings = Arc::new(Settings {
            key,
            labels,
            ..Settings::default()
        });
        Entry::begin(
            Row {
                settings,
                table: self.group.table,
            },
            notes,
            request,
            reply,
        )
    }
}

/// The form of a selection's reply.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Shape {
    /// The samples of its only series.
    Samples,
    /// An entry for each series or group.
    Entries,
    /// See [`super::nodes`].
    ForNode,
}

/// The results of a selection, on their way into its reply.
#[derive(Debug)]
pub(super) struct Output {
    pub shape: Shape,
    pub coverage: Coverage,
    db: DbIndex,
    caller: Caller,
    /// By their keys.
    rows: BTreeMap<Name, Row>,
    /// The rows that the caller may see, in that order; with GROUPBY, in the groups.
    admitted: std::collections::VecDeque<Row>,
    groups: BTreeMap<Name, Members>,
    /// Number of the timestamps and values in all rows.
    numbers: usize,
    /// The least number of bytes that the keys and labels of the admitted rows take in the reply.
    text_bytes: usize,
    entry: Option<Entry>,
    /// The samples that are being written, and the number of those that are.
    table: Table,
    written: usize,
    /// None until the number of entries is known.
    reply: Option<LongReply>,
    /// True once the reply only has to be joined.
    is_written: bool,
}

impl Output {
    pub(super) fn new(shape: Shape, db: DbIndex, caller: Caller) -> Output {
        Output {
            shape,
            coverage: Coverage::default(),
            db,
            caller,
            rows: BTreeMap::new(),
            admitted: Default::default(),
            groups: BTreeMap::new(),
            numbers: 0,
            text_bytes: 0,
            entry: None,
            table: Table::default(),
            written: 0,
            reply: None,
            is_written: false,
        }
    }

    /// Adds a result, or replaces an earlier one for the same key.
    pub(super) fn add(&mut self, row: Row) {
        self.numbers += numbers_in(&row.table);
        if let Some(earlier) = self.rows.insert(row.settings.key.clone(), row) {
            self.numbers -= numbers_in(&earlier.table);
        }
    }

    /// Fails if the samples of all rows, with those of an unfinished one, exceed the limit.
    pub(super) fn check_room(&self, unfinished: &Table) -> CommandResult {
        self.check_size(size_of::<f64>() * (self.numbers + numbers_in(unfinished)))
    }

    /// As for other types, the range of one key has no limit.
    fn check_size(&self, bytes: usize) -> CommandResult {
        if bytes > MAX_BYTES && self.shape != Shape::Samples {
            return Err(TOO_LARGE);
        }
        Ok(())
    }

    fn admit(
        &mut self,
        key: Name,
        row: Row,
        request: &Request,
        shard: &mut Shard,
        args: &Args<'_>,
    ) -> CommandResult {
        if let Some(user) = self.caller.user.filter(|_| self.shape != Shape::Samples)
            && !(shard.host.permits_key)(user, args, self.db, &key)
        {
            // A list of keys is useful without those of others, but a sum would be wrong.
            if self.shape == Shape::Entries && matches!(request.wanted, Wanted::Key) {
                return Ok(());
            }
            shard.host.note_denial(self.caller, key.into());
            return Err(DENIED);
        }
        match (&request.grouping, &request.wanted) {
            _ if request.excludes_empty && row.table.times.is_empty() => {}
            (Some(grouping), Wanted::Range(range)) if self.shape == Shape::Entries => {
                if let Some(value) = row.settings.labels.get(&grouping.label) {
                    let members = self.groups.entry(value.into()).or_default();
                    members.add_key(&key, request, self.caller.protocol);
                    members.group.add(row.table, range);
                }
            }
            _ => {
                self.text_bytes += key.len()
                    + match &request.shown {
                        Shown::All => row.settings.labels.packed.len(),
                        Shown::Selected(_) if self.shape == Shape::ForNode => 0,
                        Shown::Selected(names) => names.iter().map(|name| name.len()).sum(),
                    };
                self.admitted.push_back(row);
            }
        }
        self.check_size(self.text_bytes)
    }

    /// Takes a small step. Returns the reply at the end.
    pub(super) fn step(
        &mut self,
        request: &Request,
        shard: &mut Shard,
        args: &Args<'_>,
        budget: &mut Budget,
    ) -> CommandResult<Option<Vec<u8>>> {
        budget.spend(ROW_WORK / 2);
        if let Some((key, row)) = self.rows.pop_first() {
            budget.spend(key.len());
            if request.grouping.is_some() {
                budget.spend(row.settings.labels.packed.len());
            }
            return self.admit(key, row, request, shard, args).map(|()| None);
        }
        if self.is_written
            && let Some(parts) = &mut self.reply
        {
            return parts.join(budget);
        }
        let has_begun = self.reply.is_some();
        let mut parts = self.reply.take().unwrap_or_default();
        let len = parts.len();
        self.check_size(len)?;
        let reply = &mut ReplyWriter::new(parts.buffer(), self.caller.protocol);
        match (self.shape, &request.wanted) {
            _ if has_begun => {}
            (Shape::Samples, _) => {}
            (Shape::ForNode, _) => self.coverage.write(reply.buffer()),
            (Shape::Entries, Wanted::Key) => reply.set(self.admitted.len()),
            (Shape::Entries, _) => begin_entries(self.admitted.len() + self.groups.len(), reply),
        }
        // The server closes a connection whose reply is beyond its bound, so the rest is of no use.
        self.is_written =
            len > self.caller.bound.bytes() || !self.write_some(request, reply, budget);
        if self.is_written && self.shape == Shape::ForNode {
            parts.replace_head(0, format!("*1\r\n${}\r\n", parts.len()).into());
            parts.buffer().extend_from_slice(b"\r\n");
        }
        self.reply = Some(parts);
        Ok(None)
    }

    /// Returns false if nothing was left.
    fn write_some(
        &mut self,
        request: &Request,
        reply: &mut ReplyWriter<'_>,
        budget: &mut Budget,
    ) -> bool {
        let batch = self.written..self.table.times.len().min(self.written + BATCH);
        if !batch.is_empty() {
            let width = self.table.values.len() / self.table.times.len();
            budget.spend(batch.len() * width * SAMPLE_WORK);
            self.written = batch.end;
            write_samples(&self.table, batch, reply);
        } else if let Some(entry) = self.entry.take() {
            self.continue_entry(entry, request, reply, budget);
        } else if let Some(row) = self.admitted.pop_front() {
            budget.spend_on_memory(row.settings.key.len());
            match (self.shape, &request.wanted) {
                (Shape::ForNode, _) => {
                    let needs_labels = shows_labels(request) || request.grouping.is_some();
                    let labels = if needs_labels {
                        &row.settings.labels
                    } else {
                        &Labels::default()
                    };
                    budget.spend_on_memory(
                        labels.packed.len() + size_of::<f64>() * numbers_in(&row.table),
                    );
                    write_row(&row, labels, reply.buffer());
                }
                (Shape::Samples, _) => self.begin_samples(row.table, reply),
                (Shape::Entries, Wanted::Key) => reply.bulk(&row.settings.key),
                (Shape::Entries, _) => {
                    let entry = Entry::begin(row, Vec::new(), request, reply);
                    self.continue_entry(entry, request, reply, budget);
                }
            }
        } else if let (Some(mut first), Some(grouping), Wanted::Range(range)) = (
            self.groups.first_entry(),
            &request.grouping,
            &request.wanted,
        ) {
            let merged = (0..BATCH)
                .take_while(|_| first.get_mut().group.step(range, grouping.reducer))
                .count();
            budget.spend(merged * SAMPLE_WORK);
            if merged < BATCH {
                let (value, members) = first.remove_entry();
                budget.spend_on_memory(
                    value.len() + members.joined_keys.len() + members.encoded_keys.len(),
                );
                self.entry = Some(members.begin_entry(&value, grouping, request, reply));
            }
        } else {
            return false;
        }
        true
    }

    /// Writes labels until the budget is spent, and after the last one begins the samples.
    fn continue_entry(
        &mut self,
        mut entry: Entry,
        request: &Request,
        reply: &mut ReplyWriter<'_>,
        budget: &mut Budget,
    ) {
        while entry.write_next_label(&request.shown, reply, budget) {
            if budget.is_spent() {
                self.entry = Some(entry);
                return;
            }
        }
        let table = entry.row.table;
        let Wanted::Range(range) = &request.wanted else {
            let newest = table.times.first().map(|time| Sample {
                time: *time,
                value: table.values[0],
            });
            write_newest(newest, reply);
            return;
        };
        if request.grouping.is_some() {
            reply.raw(&entry.notes);
        } else if reply.protocol() != Protocol::Resp2 {
            let names = range
                .aggregators()
                .iter()
                .map(|aggregator| aggregator.name().as_bytes());
            write_note("aggregators", &Vec::from_iter(names), reply);
        }
        self.begin_samples(table, reply);
    }

    fn begin_samples(&mut self, table: Table, reply: &mut ReplyWriter<'_>) {
        reply.array(table.times.len());
        self.table = table;
        self.written = 0;
    }
}
