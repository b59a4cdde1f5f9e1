//! The replies of RedisTimeSeries. That of a [selection](super::selection) is sorted, grouped and written in steps.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::budget::Budget;

use super::nodes::{Coverage, write_row};
use super::selection::ROW_WORK;
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::resp::double::DoubleText;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::series::aggregate::Aggregator;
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

pub(super) fn write_labels(labels: &Labels, shown: &Shown, reply: &mut ReplyWriter<'_>) {
    match shown {
        Shown::All => {
            begin_entries(labels.iter().count(), reply);
            labels
                .iter()
                .for_each(|label| write_label(label.name, Some(label.value), reply));
        }
        Shown::Selected(names) => {
            begin_entries(names.len(), reply);
            for name in names {
                let in_any_case = || {
                    Some(
                        labels
                            .iter()
                            .find(|label| label.name.eq_ignore_ascii_case(name))?
                            .value,
                    )
                };
                write_label(name, labels.get(name).or_else(in_any_case), reply);
            }
        }
    }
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

    fn write_head(&self, shown: &Shown, aggregators: &[Aggregator], reply: &mut ReplyWriter<'_>) {
        let has_notes = reply.protocol() != Protocol::Resp2;
        begin_entry(&self.settings.key, if has_notes { 3 } else { 2 }, reply);
        write_labels(&self.settings.labels, shown, reply);
        if has_notes {
            write_note(
                "aggregators",
                &Vec::from_iter(
                    aggregators
                        .iter()
                        .map(|aggregator| aggregator.name().as_bytes()),
                ),
                reply,
            );
        }
    }
}

#[derive(Debug, Default)]
struct Members {
    keys: Vec<Name>,
    group: Group,
}

impl Members {
    fn write_head(
        &self,
        value: &[u8],
        grouping: &Grouping,
        shown: &Shown,
        reply: &mut ReplyWriter<'_>,
    ) {
        let has_notes = reply.protocol() != Protocol::Resp2;
        let keys = Vec::from_iter(self.keys.iter().map(|key| &**key));
        let reducer = grouping.reducer.name().as_bytes();
        begin_entry(
            &[&grouping.label, &b"="[..], value].concat(),
            if has_notes { 4 } else { 2 },
            reply,
        );
        let labels = match shown {
            Shown::All if has_notes => Labels::new(&[&grouping.label, value]),
            _ => Labels::new(&[
                &grouping.label,
                value,
                b"__reducer__",
                reducer,
                b"__source__",
                &keys.join(&b','),
            ]),
        };
        write_labels(&labels, shown, reply);
        if has_notes {
            write_note("reducers", &[reducer], reply);
            write_note("sources", &keys, reply);
        }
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
    /// The samples that are being written, and the number of those that are.
    table: Table,
    written: usize,
    /// None until the number of entries is known.
    reply: Option<Vec<u8>>,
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
            table: Table::default(),
            written: 0,
            reply: None,
        }
    }

    /// Adds a result, or replaces an earlier one for the same key.
    pub(super) fn add(&mut self, row: Row) {
        self.rows.insert(row.settings.key.clone(), row);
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
                    members.keys.push(key);
                    members.group.add(row.table, range);
                }
            }
            _ => self.admitted.push_back(row),
        }
        Ok(())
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
            return self.admit(key, row, request, shard, args).map(|()| None);
        }
        let has_begun = self.reply.is_some();
        let mut bytes = self.reply.take().unwrap_or_default();
        let reply = &mut ReplyWriter::new(&mut bytes, self.caller.protocol);
        match (self.shape, &request.wanted) {
            _ if has_begun => {}
            (Shape::Samples, _) => {}
            (Shape::ForNode, _) => self.coverage.write(reply.buffer()),
            (Shape::Entries, Wanted::Key) => reply.set(self.admitted.len()),
            (Shape::Entries, _) => begin_entries(self.admitted.len() + self.groups.len(), reply),
        }
        // The server closes a connection whose reply is beyond its bound, so the rest is of no use.
        if reply.position() <= self.caller.bound.bytes() && self.write_some(request, reply, budget)
        {
            self.reply = Some(bytes);
            return Ok(None);
        }
        if self.shape == Shape::ForNode {
            let len = reply.position();
            reply.insert_at(0, |head| {
                head.array(1);
                head.bulk_header(len);
            });
            reply.raw(b"\r\n");
        }
        Ok(Some(bytes))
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
            budget.spend(batch.len() * SAMPLE_WORK);
            self.written = batch.end;
            write_samples(&self.table, batch, reply);
        } else if let Some(row) = self.admitted.pop_front() {
            match &request.wanted {
                _ if self.shape == Shape::ForNode => {
                    budget.spend(4 * row.table.values.len());
                    write_row(&row, reply.buffer());
                }
                Wanted::Key => reply.bulk(&row.settings.key),
                Wanted::Newest => {
                    begin_entry(&row.settings.key, 2, reply);
                    write_labels(&row.settings.labels, &request.shown, reply);
                    write_newest(
                        row.table.times.first().map(|time| Sample {
                            time: *time,
                            value: row.table.values[0],
                        }),
                        reply,
                    );
                }
                Wanted::Range(range) => {
                    if self.shape == Shape::Entries {
                        row.write_head(&request.shown, range.aggregators(), reply);
                    }
                    self.begin_samples(row.table, reply);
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
                members.write_head(&value, grouping, &request.shown, reply);
                self.begin_samples(members.group.table, reply);
            }
        } else {
            return false;
        }
        true
    }

    fn begin_samples(&mut self, table: Table, reply: &mut ReplyWriter<'_>) {
        reply.array(table.times.len());
        self.table = table;
        self.written = 0;
    }
}
