//! A query over the time series of a whole cluster. Each primary answers `_TS.PART` with one string:
//!
//! ```text
//! answer   1 if keys are moving | number of words | bitmap of the slots that it vouches for | row ..
//! row      length | key | length | packed labels | number | timestamps | number | values          all numbers u64 or f64, little-endian
//! ```
//!
//! The question is repeated until the answers of one round cover all slots. A key that MIGRATE moves can be missed on both of its nodes, but
//! only once. So while keys move, a second round follows, and a series counts if either has it.

use std::sync::Arc;
use std::time::Duration;

use data::ids::IdSet;
use engine::budget::Budget;
use engine::key::node_slots::NodeSlots;

use super::output::{MAX_BYTES, Output, Row, TOO_LARGE};
use super::query;
use super::selection::ROW_WORK;
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::task::{Next, Question};
use engine::resp::elements::bulk;
use engine::series::options::{Request, Wanted};
use engine::series::range::Table;
use engine::series::settings::{Labels, Settings};
use engine::shard::Shard;

/// Longest wait for the other nodes.
const TIMEOUT: Duration = Duration::from_secs(30);
const MALFORMED: CommandError =
    CommandError::new("ERR TSDB: another node has sent a malformed answer");
pub(super) const SLOTS_MOVED: CommandError =
    CommandError::new("TRYAGAIN TSDB: slots began to move during the query");

/// The slots for which a node's answer is complete.
#[derive(Debug, Default)]
pub(super) struct Coverage {
    vouched: Vec<u64>,
    pub has_moving_keys: bool,
}

impl Coverage {
    /// For a search that began and ended with these slots.
    pub(super) fn between(first: Option<&NodeSlots>, last: Option<&NodeSlots>) -> Coverage {
        let Some((first, last)) = first.zip(last) else {
            return Coverage::default();
        };
        let vouched = first
            .vouched
            .words()
            .iter()
            .zip(last.vouched.words())
            .map(|(first, last)| first & last);
        Coverage {
            vouched: vouched.collect(),
            has_moving_keys: first.stable.words() != last.stable.words()
                || [first, last]
                    .iter()
                    .any(|slots| slots.stable.len() != slots.with_keys.len()),
        }
    }

    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.push(self.has_moving_keys.into());
        write_numbers(self.vouched.iter().copied(), out);
    }
}

fn write_numbers(numbers: impl ExactSizeIterator<Item = u64>, out: &mut Vec<u8>) {
    out.extend((numbers.len() as u64).to_le_bytes());
    out.extend(numbers.flat_map(u64::to_le_bytes));
}

pub(super) fn write_row(row: &Row, labels: &Labels, out: &mut Vec<u8>) {
    for bytes in [&row.settings.key, &labels.packed] {
        out.extend((bytes.len() as u64).to_le_bytes());
        out.extend_from_slice(bytes);
    }
    write_numbers(row.table.times.iter().copied(), out);
    write_numbers(row.table.values.iter().map(|value| value.to_bits()), out);
}

/// Reads a count, and so many items of `width` bytes.
fn read_counted<'a>(rest: &mut &'a [u8], width: usize) -> Option<&'a [u8]> {
    let count = u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?);
    rest.split_off(..(count as usize).checked_mul(width)?)
}

fn read_numbers(rest: &mut &[u8]) -> Option<Vec<u64>> {
    let (numbers, _) = read_counted(rest, 8)?.as_chunks();
    Some(numbers.iter().copied().map(u64::from_le_bytes).collect())
}

fn read_row(rest: &mut &[u8], width: usize) -> Option<Row> {
    let settings = Settings {
        key: read_counted(rest, 1)?.into(),
        labels: Labels {
            packed: read_counted(rest, 1)?.into(),
        },
        ..Settings::default()
    };
    let table = Table {
        times: read_numbers(rest)?,
        values: read_numbers(rest)?
            .into_iter()
            .map(f64::from_bits)
            .collect(),
    };
    (table.values.len() == table.times.len() * width).then(|| Row {
        settings: Arc::new(settings),
        table,
    })
}

/// The rounds of questions.
#[derive(Debug)]
pub(super) struct Asking {
    pub deadline: Duration,
    /// Number of rounds that have covered all slots.
    complete_rounds: usize,
    has_moving_keys: bool,
    /// The rows of the last round, and the number of their bytes that were read.
    rows: Vec<u8>,
    read: usize,
}

impl Asking {
    pub(super) fn new(shard: &Shard) -> Asking {
        Asking {
            deadline: (shard.host.clock)() + TIMEOUT,
            complete_rounds: 0,
            has_moving_keys: false,
            rows: Vec::new(),
            read: 0,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.read == self.rows.len()
            && self.complete_rounds >= if self.has_moving_keys { 2 } else { 1 }
    }

    pub(super) fn take_answers(&mut self, answers: &[&[u8]], shard: &Shard) -> CommandResult {
        let mut vouched = IdSet::default();
        let bytes = answers.iter().map(|answer| answer.len()).sum();
        if bytes > MAX_BYTES {
            return Err(TOO_LARGE);
        }
        let mut rows = Vec::with_capacity(bytes);
        for answer in answers {
            let (has_moving_keys, mut rest) = bulk(answer)
                .and_then(<[u8]>::split_first)
                .ok_or(MALFORMED)?;
            self.has_moving_keys |= *has_moving_keys != 0;
            vouched.unite(&IdSet::of_words(read_numbers(&mut rest).ok_or(MALFORMED)?));
            rows.extend_from_slice(rest);
        }
        if shard
            .host
            .slots
            .as_ref()
            .is_some_and(|slots| vouched.len() < slots.in_cluster)
        {
            self.has_moving_keys = true;
            return Err(SLOTS_MOVED);
        }
        self.complete_rounds += 1;
        self.rows = rows;
        self.read = 0;
        Ok(())
    }

    pub(super) fn step(
        &mut self,
        request: &Request,
        args: &Args<'_>,
        output: &mut Output,
        budget: &mut Budget,
    ) -> CommandResult<Option<Next>> {
        let mut rest = &self.rows[self.read..];
        if !rest.is_empty() {
            let width = match &request.wanted {
                Wanted::Range(range) => range.aggregators().len().max(1),
                Wanted::Key | Wanted::Newest => 1,
            };
            let row = read_row(&mut rest, width).ok_or(MALFORMED)?;
            budget.spend(ROW_WORK);
            budget.spend_on_memory(self.rows.len() - self.read - rest.len());
            self.read = self.rows.len() - rest.len();
            output.add(row);
            output.check_room(&Table::default())?;
            return Ok(None);
        }
        let words = [b"_TS.PART", query::kind_of(request)]
            .into_iter()
            .chain(args.skip(1).iter())
            .collect();
        Ok(Some(Next::Ask(Question {
            words,
            asks_all: self.has_moving_keys,
        })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_damaged_row_is_refused_or_read_as_it_stands(key: Vec<u8>, times: Vec<u64>, at: prop::sample::Index, flipped in prop_oneof![Just(0), any::<u8>()]) {
            let settings = Arc::new(Settings { labels: Labels::new(&[b"name", &key]), key: key.into(), ..Settings::default() });
            let mut bytes = Vec::new();
            write_row(&Row { settings: settings.clone(), table: Table { values: vec![1.5; times.len()], times } }, &settings.labels, &mut bytes);
            *at.get_mut(&mut bytes) ^= flipped;
            let mut written = Vec::new();
            match read_row(&mut &bytes[..], 1) {
                Some(row) => write_row(&row, &row.settings.labels, &mut written),
                None => prop_assert_ne!(flipped, 0),
            }
            prop_assert!(bytes.starts_with(&written));
        }
    }
}
