//! A round and its results between the nodes of a cluster. Each node parses the command itself.
//!
//! ```text
//! question  command | fingerprint of the plan | leg | aim | statistics | first rank | last rank | for strays: bitmap of slots
//! answer    bitmap of slots | total | best score | statistics | report | row ..
//! ```
//!
//! A number has 8 bytes, in little-endian order. A string, a list and an option begin with their length.

use data::ids::IdSet;
use data::key::slot::Slot;
use data::table::hash::{HashSeed, hash};

use super::info::Report;
use super::{Aim, Partial, Round};
use crate::Budget;
use crate::error::Result;
use crate::expression::{Matches, Value};
use crate::filter::Statistics;
use crate::index::Failures;
use crate::pipeline::Row;
use crate::plan::{Plan, Request};

/// Has to change with this format, and with the columns that a command gets.
const REVISION: u64 = 1;
const MAX_DEPTH: usize = 64;
const MALFORMED: &str = "ERR A node has sent a malformed part of a query";

fn number(number: u64, out: &mut Vec<u8>) {
    out.extend(number.to_le_bytes());
}

fn text(text: &[u8], out: &mut Vec<u8>) {
    number(text.len() as u64, out);
    out.extend_from_slice(text);
}

fn list<T>(
    items: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>,
    out: &mut Vec<u8>,
    write: impl Fn(T, &mut Vec<u8>),
) {
    let items = items.into_iter();
    number(items.len() as u64, out);
    items.for_each(|item| write(item, out));
}

struct Reader<'a> {
    rest: &'a [u8],
}

impl Reader<'_> {
    fn number(&mut self) -> Option<u64> {
        Some(u64::from_le_bytes(
            self.rest.split_off(..8)?.try_into().ok()?,
        ))
    }

    fn text(&mut self) -> Option<Vec<u8>> {
        let len = self.number()? as usize;
        self.rest.split_off(..len).map(Vec::from)
    }

    fn list<T, C: FromIterator<T>>(&mut self, read: impl Fn(&mut Self) -> Option<T>) -> Option<C> {
        (0..self.number()?).map(|_| read(self)).collect()
    }

    fn option<T>(&mut self, read: impl Fn(&mut Self) -> Option<T>) -> Option<Option<T>> {
        Some(self.list::<_, Vec<_>>(read)?.pop())
    }
}

fn write_statistics(statistics: &Statistics, out: &mut Vec<u8>) {
    number(statistics.documents, out);
    number(statistics.length, out);
    list(statistics.since, out, number);
    list(statistics.terms.iter().copied(), out, number);
    list(&statistics.patterns, out, |it, out| {
        list(it, out, |terms, out| {
            list(terms, out, |(term, count), out| {
                text(term, out);
                number(*count, out);
            })
        })
    });
}

fn read_statistics(reader: &mut Reader<'_>) -> Option<Statistics> {
    Some(Statistics {
        documents: reader.number()?,
        length: reader.number()?,
        since: reader.option(Reader::number)?,
        terms: reader.list(Reader::number)?,
        patterns: reader
            .list(|it| it.option(|it| it.list(|it| Some((it.text()?, it.number()?)))))?,
    })
}

fn write_slots(slots: &IdSet, out: &mut Vec<u8>) {
    list(slots.words().iter().copied(), out, number);
}

fn read_slots(reader: &mut Reader<'_>) -> Option<IdSet> {
    let words: Vec<u64> = reader.list(Reader::number)?;
    (words.len() <= usize::from(Slot::COUNT) / 64).then(|| IdSet::of_words(words))
}

/// Differs if two nodes would make different plans of one command.
fn fingerprint(plan: &Plan, aim: Aim) -> u64 {
    let (mut bytes, terms) = (
        vec![plan.settings.dialect, plan.settings.scorer as u8],
        plan.legs.iter().flat_map(|it| &it.filter.terms),
    );
    plan.index
        .definition
        .without_epsilons()
        .creation()
        .iter()
        .flat_map(|it| it.as_args().iter())
        .chain(terms.map(|term| &term.text[..]))
        .for_each(|it| text(it, &mut bytes));
    if aim == Aim::Strays {
        text(b"strays", &mut bytes);
    }
    hash(&bytes, HashSeed(REVISION))
}

pub(super) fn question(round: &Round, plan: &Plan) -> Vec<u8> {
    let mut out = Vec::new();
    for item in [
        plan.request as u64,
        fingerprint(plan, round.aim),
        round.leg as u64,
        round.aim as u64,
    ] {
        number(item, &mut out);
    }
    write_statistics(&round.statistics, &mut out);
    for rank in [&round.first, &round.last] {
        list(rank.as_deref(), &mut out, text);
    }
    if round.aim == Aim::Strays {
        write_slots(&round.slots, &mut out);
    }
    out
}

impl Request {
    /// The command to which another node's question belongs.
    ///
    /// # Errors
    /// The question is malformed.
    pub fn of_question(question: &[u8]) -> Result<Request> {
        let all = [
            Request::Search,
            Request::Aggregate,
            Request::Hybrid,
            Request::Profile,
            Request::Info,
            Request::TagValues,
            Request::SpellCheck,
        ];
        Ok(all
            .into_iter()
            .find(|it| Reader { rest: question }.number() == Some(*it as u64))
            .ok_or(MALFORMED)?)
    }
}

pub(super) fn read_question(question: &[u8], plan: &Plan) -> Result<Round> {
    let reader = &mut Reader { rest: question };
    let their_fingerprint = reader.number().and(reader.number());
    let mut read = || {
        Some(Round {
            leg: Some(reader.number()? as usize).filter(|leg| *leg < plan.legs.len())?,
            aim: *[Aim::Statistics, Aim::Bounds, Aim::Rows, Aim::Strays]
                .get(reader.number()? as usize)?,
            statistics: read_statistics(reader)?,
            first: reader.option(Reader::text)?,
            last: reader.option(Reader::text)?,
            slots: if reader.rest.is_empty() {
                IdSet::default()
            } else {
                read_slots(reader)?
            },
        })
    };
    let round = read();
    let aim = round.as_ref().map_or(Aim::Rows, |round| round.aim);
    if their_fingerprint != Some(fingerprint(plan, aim)) {
        return Err("TRYAGAIN The nodes differ in the definition of the index, or in their search-default-* parameters".into());
    }
    Ok(round.ok_or(MALFORMED)?)
}

pub(super) fn answer(sum: &Partial, slots: &IdSet, rows: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(rows.len() + 4096);
    write_slots(slots, &mut out);
    for item in [sum.total, sum.best_score.to_bits()] {
        number(item, &mut out);
    }
    write_statistics(&sum.statistics, &mut out);
    list(
        sum.report.as_deref(),
        &mut out,
        |Report { sums, failures }, out| {
            list(*sums, out, number);
            number(failures.count, out);
            number(failures.last_stamp, out);
            text(&failures.last_error, out);
            text(&failures.last_key, out);
        },
    );
    out.extend_from_slice(rows);
    out
}

fn read_partial(reader: &mut Reader<'_>) -> Option<Partial> {
    let report = |it: &mut Reader<'_>| {
        Some(Box::new(Report {
            sums: it.list::<_, Vec<_>>(Reader::number)?.try_into().ok()?,
            failures: Failures {
                count: it.number()?,
                last_stamp: it.number()?,
                last_error: it.text()?,
                last_key: it.text()?,
            },
        }))
    };
    Some(Partial {
        total: reader.number()?,

        best_score: f64::from_bits(reader.number()?),
        statistics: read_statistics(reader)?,
        report: reader.option(report)?,
        ..Partial::default()
    })
}

/// The result of a round on one node.
pub(super) struct Answer {
    /// The slots for which it stands.
    pub slots: IdSet,
    pub partial: Partial,
    pub rows: Rows,
}

pub(super) fn read_answer(answer: &[u8]) -> Result<Answer> {
    let reader = &mut Reader { rest: answer };
    Ok(Answer {
        slots: read_slots(reader).ok_or(MALFORMED)?,
        partial: read_partial(reader).ok_or(MALFORMED)?,
        rows: Rows {
            bytes: reader.rest.into(),
            at: 0,
        },
    })
}

pub(super) fn write_row(row: &Row, out: &mut Vec<u8>) {
    text(&row.key, out);
    number(row.written, out);
    list(&row.values, out, write_value);
}

fn write_value(value: &Value, out: &mut Vec<u8>) {
    out.push(match value {
        Value::Missing => 0,
        Value::Null => 1,
        Value::Number(_) => 2,
        Value::Text(_) => 3,
        Value::List(_) => 4,
        Value::Matches(_) => 5,
    });
    match value {
        Value::Missing | Value::Null => {}
        Value::Number(value) => number(value.to_bits(), out),
        Value::Text(value) => text(value, out),
        Value::List(elements) => list(elements, out, write_value),
        Value::Matches(matches) => {
            write_value(&matches.first, out);
            text(&matches.text, out);
        }
    }
}

fn read_value(reader: &mut Reader<'_>, depth: usize) -> Option<Value> {
    Some(
        match reader
            .rest
            .split_off_first()
            .filter(|_| depth < MAX_DEPTH)?
        {
            0 => Value::Missing,
            1 => Value::Null,
            2 => Value::Number(f64::from_bits(reader.number()?)),
            3 => Value::Text(reader.text()?),
            4 => Value::List(reader.list(|it| read_value(it, depth + 1))?),
            5 => Value::Matches(Box::new(Matches {
                first: read_value(reader, depth + 1)?,
                text: reader.text()?,
            })),
            _ => return None,
        },
    )
}

/// The rows of an answer, which are decoded one at a time.
pub(super) struct Rows {
    bytes: Vec<u8>,
    at: usize,
}

impl Rows {
    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The next row, which must have `width` values.
    pub(super) fn next(&mut self, width: usize, budget: &mut Budget) -> Result<Option<Row>> {
        let reader = &mut Reader {
            rest: &self.bytes[self.at..],
        };
        if reader.rest.is_empty() {
            return Ok(None);
        }
        let mut read = || {
            Some(Row {
                key: reader.text()?,
                written: reader.number()?,
                values: reader.list(|it| read_value(it, 0))?,
                incomplete: None,
            })
        };
        let row = read()
            .filter(|it| it.values.len() == width)
            .ok_or(MALFORMED)?;
        self.at = self.bytes.len() - reader.rest.len();
        budget.spend(row.size());
        Ok(Some(row))
    }
}
