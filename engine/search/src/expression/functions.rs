//! The functions of expressions.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use data::geo::{Position, distance};

use super::Value;
use super::time::{self, Moment};
use crate::arguments::float;
use crate::error::{Result, error};

/// Longest result of `format`, in bytes. Each call could otherwise multiply the length.
const MAX_FORMATTED_BYTES: usize = 1 << 20;
/// Most elements that `split` returns, as in Redis.
const MAX_SPLIT: usize = 1024;

type Operands<'a> = [Cow<'a, Value>];

#[derive(Debug)]
enum Body {
    Math(fn(f64) -> f64),
    /// Takes seconds since 1970.
    Time(fn(&Moment) -> i64),
    /// The number of arguments, and a function that returns None if they are invalid.
    Other(RangeInclusive<usize>, fn(&Operands<'_>) -> Option<Value>),
}
use Body::{Math, Other, Time};

#[derive(Debug)]
pub(crate) struct Function(&'static str, Body);

static FUNCTIONS: &[Function] = &[
    Function("abs", Math(f64::abs)),
    Function("ceil", Math(f64::ceil)),
    Function("floor", Math(f64::floor)),
    Function("exp", Math(f64::exp)),
    Function("log", Math(f64::ln)),
    Function("log2", Math(f64::log2)),
    Function("sqrt", Math(f64::sqrt)),
    Function("minute", Time(|at| rounded(at, 60))),
    Function("hour", Time(|at| rounded(at, 3600))),
    Function("day", Time(|at| rounded(at, 86400))),
    Function(
        "month",
        Time(|at| rounded(at, 86400) - i64::from(at.calendar.day() - 1) * 86400),
    ),
    Function("year", Time(|at| at.year())),
    Function(
        "dayofweek",
        Time(|at| at.calendar.weekday().to_sunday_zero_offset().into()),
    ),
    Function("dayofmonth", Time(|at| at.calendar.day().into())),
    Function(
        "dayofyear",
        Time(|at| i64::from(at.calendar.day_of_year()) - 1),
    ),
    Function("monthofyear", Time(|at| i64::from(at.calendar.month()) - 1)),
    Function("timefmt", Other(1..=2, format_time)),
    Function("parsetime", Other(2..=2, parse_time)),
    Function(
        "lower",
        Other(1..=1, |it| Some(recased(&it[0], str::to_lowercase))),
    ),
    Function(
        "upper",
        Other(1..=1, |it| Some(recased(&it[0], str::to_uppercase))),
    ),
    Function(
        "strlen",
        Other(1..=1, |it| Some(Value::Number(it[0].text()?.len() as f64))),
    ),
    Function(
        "startswith",
        Other(2..=2, |it| {
            Some(it[0].text()?.starts_with(it[1].text()?).into())
        }),
    ),
    Function("contains", Other(2..=2, occurrences)),
    Function("substr", Other(3..=3, substring)),
    Function("format", Other(1..=usize::MAX, format)),
    Function("split", Other(1..=3, split)),
    Function(
        "to_number",
        Other(1..=1, |it| it[0].number().map(Value::Number)),
    ),
    Function(
        "to_str",
        Other(1..=1, |it| {
            Some(Value::Text(it[0].printed().unwrap_or_default().into()))
        }),
    ),
    Function("matched_terms", Other(1..=2, matched_terms)),
    Function(
        "geodistance",
        Other(2..=4, |it| {
            Some(Value::Number(metres(it).unwrap_or(f64::NAN)))
        }),
    ),
];

impl Function {
    pub(super) fn named(name: &[u8]) -> Option<&'static Function> {
        FUNCTIONS
            .iter()
            .find(|Function(own, ..)| own.as_bytes() == name)
    }

    pub(super) fn takes(&self, count: usize) -> bool {
        match &self.1 {
            Math(_) | Time(_) => count == 1,
            Other(counts, _) => counts.contains(&count),
        }
    }

    pub(super) fn call(&self, operands: &Operands<'_>) -> Result<Value> {
        match &self.1 {
            Math(compute) => Ok(Value::Number(
                operands[0].number().map_or(f64::NAN, compute),
            )),
            Time(compute) => Ok(operands[0]
                .number()
                .filter(|it| *it >= 0.0)
                .and_then(Moment::at)
                .map_or(Value::Null, |at| Value::Number(compute(&at) as f64))),
            Other(_, compute) => compute(operands)
                .ok_or_else(|| error!("Invalid arguments for function '{}'", self.0)),
        }
    }
}

fn rounded(at: &Moment, seconds: i64) -> i64 {
    at.seconds / seconds * seconds
}

fn format_time(operands: &Operands<'_>) -> Option<Value> {
    let format = operands
        .get(1)
        .map_or(Some(&b"%FT%TZ"[..]), |it| it.text())
        .filter(|it| it.len() <= 1024)?;
    let text = operands[0]
        .number()
        .and_then(|seconds| Moment::at(seconds)?.format(format));
    Some(
        text.filter(|it| !it.is_empty())
            .map_or(Value::Null, |it| Value::Text(it.into())),
    )
}

fn parse_time(operands: &Operands<'_>) -> Option<Value> {
    let seconds = time::parse(operands[0].text()?, operands[1].text()?);
    Some(seconds.map_or(Value::Null, |seconds| Value::Number(seconds as f64)))
}

fn recased(value: &Value, convert: fn(&str) -> String) -> Value {
    let Some(text) = value.text() else {
        return Value::Null;
    };
    if let Ok(valid) = str::from_utf8(text) {
        return Value::Text(convert(valid).into());
    }
    let mut converted = Vec::with_capacity(text.len());
    for chunk in text.utf8_chunks() {
        converted.extend_from_slice(convert(chunk.valid()).as_bytes());
        converted.extend_from_slice(chunk.invalid());
    }
    Value::Text(converted)
}

/// Occurrences may overlap.
fn occurrences(operands: &Operands<'_>) -> Option<Value> {
    let (text, finder) = (
        operands[0].text()?,
        memchr::memmem::Finder::new(operands[1].text()?),
    );
    let (part, mut shift) = (finder.needle(), usize::MAX);
    let places = std::iter::successors(finder.find(text), |last| {
        // If two matches overlap by at least half, `part` repeats every `shift` bytes. Only the
        // last `shift` bytes of the next match then have to be compared.
        if shift > part.len() / 2
            || !text[last + part.len()..].starts_with(&part[part.len() - shift..])
        {
            shift = 1 + finder.find(text.get(last + 1..)?)?;
        }
        Some(last + shift)
    });
    Some(Value::Number(places.count() as f64))
}

/// A negative start or length counts from the end.
fn substring(operands: &Operands<'_>) -> Option<Value> {
    let (Value::Number(start), Value::Number(len)) = (operands[1].plain(), operands[2].plain())
    else {
        return None;
    };
    let place = |at: f64, text: &[u8]| match at as i64 {
        at @ ..0 => text.len().saturating_add_signed(at as isize),
        at => text.len().min(at as usize),
    };
    let text = operands[0].text()?;
    let rest = &text[place(*start, text)..];
    Some(Value::Text(rest[..place(*len, rest)].into()))
}

fn format(operands: &Operands<'_>) -> Option<Value> {
    let (mut format, mut values, mut text) =
        (operands[0].text()?.iter(), operands[1..].iter(), Vec::new());
    while let Some(byte) = format.next() {
        match (*byte == b'%').then(|| format.next()) {
            None | Some(Some(b'%')) => text.push(*byte),
            Some(Some(b's')) if text.len() < MAX_FORMATTED_BYTES => {
                text.extend_from_slice(values.next()?.printed().as_deref().unwrap_or(b"(null)"))
            }
            Some(_) => return None,
        }
    }
    Some(Value::Text(text))
}

fn split(operands: &Operands<'_>) -> Option<Value> {
    let bytes =
        |at: usize, usual: &'static [u8]| operands.get(at).map_or(Some(usual), |it| it.text());
    let [separators, padding] = [bytes(1, b",")?, bytes(2, b" ")?].map(|bytes| {
        let mut set = [false; 256];
        bytes.iter().for_each(|it| set[usize::from(*it)] = true);
        set
    });
    let trimmed = |part: &[u8]| {
        let is_kept = |byte: &u8| !padding[usize::from(*byte)];
        Some(Value::Text(
            part[part.iter().position(is_kept)?..=part.iter().rposition(is_kept)?].into(),
        ))
    };
    let parts = Vec::from_iter(
        operands[0]
            .text()?
            .split(|it| separators[usize::from(*it)])
            .filter_map(trimmed)
            .take(MAX_SPLIT + 1),
    );
    (parts.len() <= MAX_SPLIT).then_some(Value::List(parts))
}

fn matched_terms(operands: &Operands<'_>) -> Option<Value> {
    let count = operands.get(1).map_or(Some(100.0), |it| it.number())?;
    let terms = Vec::from_iter(operands[0].elements().iter().take(count as usize).cloned());
    Some(if terms.is_empty() {
        Value::Null
    } else {
        Value::List(terms)
    })
}

/// Parses a longitude and a latitude, with a comma or a blank between them.
pub(crate) fn position(text: &[u8]) -> Option<Position> {
    let mut numbers = text
        .split(|byte| b", ".contains(byte))
        .filter(|it| !it.is_empty())
        .map(float);
    Position::new(numbers.next()??, numbers.next()??).filter(|_| numbers.next().is_none())
}

/// Each of the two places is a text, or two numbers.
fn metres(operands: &Operands<'_>) -> Option<f64> {
    let mut operands = operands.iter();
    let mut place = || {
        let first = operands.next()?;
        first
            .text()
            .and_then(position)
            .or_else(|| Position::new(first.number()?, operands.next()?.number()?))
    };
    Some((distance(place()?, place()?) * 100.0).round() / 100.0)
}
