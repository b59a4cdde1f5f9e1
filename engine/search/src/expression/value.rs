//! The values of rows and expressions.

use std::borrow::Cow;

use data::resp::double::general_text;
use data::value::json::{Json, Kind};

use crate::arguments::parsed;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Value {
    /// The document lacks the field. Replies leave it out.
    #[default]
    Missing,
    Null,
    Number(f64),
    Text(Vec<u8>),
    List(Vec<Value>),
    Matches(Box<Matches>),
}

/// The matches of a JSON path, from dialect 3 on.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Matches {
    /// Expressions see only this one.
    pub first: Value,
    /// An array with all of them, for the reply.
    pub text: Vec<u8>,
}

/// An integer with the order of the float. It is above 1 for all numbers.
#[inline]
pub(crate) fn ordered_bits(number: f64) -> u64 {
    // Adding zero turns -0 into 0.
    let bits = if number.is_nan() {
        f64::NAN
    } else {
        number + 0.0
    }
    .to_bits();
    if bits >> 63 == 1 {
        !bits
    } else {
        bits | 1 << 63
    }
}

#[inline]
pub(crate) fn of_ordered_bits(bits: u64) -> f64 {
    f64::from_bits(if bits >> 63 == 1 {
        bits ^ 1 << 63
    } else {
        !bits
    })
}

/// Integers have all their digits, and other numbers twelve.
pub(crate) fn number_text(number: f64) -> String {
    match number {
        _ if number.is_nan() => "nan".to_owned(),
        _ if number.is_infinite() => number.to_string(),
        _ if number.fract() == 0.0 && number.abs() < i64::MAX as f64 => (number as i64).to_string(),
        _ => general_text(number, 12),
    }
}

impl From<bool> for Value {
    fn from(truth: bool) -> Value {
        Value::Number(truth.into())
    }
}

impl From<Json<'_>> for Value {
    /// Arrays and objects become their text.
    fn from(json: Json<'_>) -> Value {
        match json.kind() {
            Kind::Null => Value::Null,
            Kind::Boolean => (json.boolean() == Some(true)).into(),
            Kind::Integer | Kind::Float => json
                .number()
                .map_or(Value::Null, |it| Value::Number(it.to_float())),
            Kind::String => Value::Text(json.string().unwrap_or_default().into_owned()),
            Kind::Array | Kind::Object => Value::Text(json.to_text()),
        }
    }
}

impl Value {
    /// The value that expressions see.
    #[inline]
    pub(crate) fn plain(&self) -> &Value {
        match self {
            Value::Matches(matches) => &matches.first,
            other => other,
        }
    }

    pub(crate) fn is_absent(&self) -> bool {
        matches!(self.plain(), Value::Missing | Value::Null)
    }

    /// A number, or a text that is one. The empty text is 0.
    #[inline]
    pub(crate) fn number(&self) -> Option<f64> {
        match self.plain() {
            Value::Number(number) => Some(*number),
            Value::Text(text) if text.is_empty() => Some(0.0),
            Value::Text(text) => parsed(text.trim_ascii_start()),
            _ => None,
        }
    }

    pub(crate) fn text(&self) -> Option<&[u8]> {
        match self.plain() {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// A text, or the text of a number.
    pub(crate) fn printed(&self) -> Option<Cow<'_, [u8]>> {
        match self.plain() {
            Value::Number(number) => Some(number_text(*number).into_bytes().into()),
            other => other.text().map(Cow::from),
        }
    }

    /// The elements of a list; any other value is its own only element.
    pub(crate) fn elements(&self) -> &[Value] {
        match self {
            Value::List(elements) => elements,
            other => std::slice::from_ref(other),
        }
    }

    pub(crate) fn is_true(&self) -> bool {
        match self {
            Value::Missing | Value::Null => false,
            Value::Number(number) => *number != 0.0,
            Value::Text(text) => !text.is_empty(),
            Value::List(elements) => !elements.is_empty(),
            Value::Matches(matches) => matches.first.is_true(),
        }
    }

    /// Memory in bytes.
    pub(crate) fn size(&self) -> usize {
        size_of::<Value>()
            + match self {
                Value::Missing | Value::Null | Value::Number(_) => 0,
                Value::Text(text) => text.len(),
                Value::List(elements) => elements.iter().map(Value::size).sum(),
                Value::Matches(matches) => matches.first.size() + matches.text.len(),
            }
    }

    /// Appends bytes that sort as the value does, and that are no prefix of another value's. Absent
    /// values come last in both directions.
    #[inline]
    pub(crate) fn push_rank(&self, is_descending: bool, rank: &mut Vec<u8>) {
        let start = rank.len();
        match self {
            Value::Missing | Value::Null => return rank.push(u8::MAX),
            Value::Matches(matches) => matches.first.push_rank(false, rank),
            Value::Number(number) => {
                rank.push(1);
                rank.extend(ordered_bits(*number).to_be_bytes());
            }
            Value::Text(text) => {
                rank.push(2);
                for run in text.split_inclusive(|byte| *byte == 0) {
                    rank.extend_from_slice(run);
                    if run.ends_with(&[0]) {
                        rank.push(1);
                    }
                }
                rank.extend([0, 0]);
            }
            Value::List(elements) => {
                rank.push(3);
                elements.iter().for_each(|it| it.push_rank(false, rank));
                rank.push(0);
            }
        }
        if is_descending && !self.is_absent() {
            rank[start..].iter_mut().for_each(|byte| *byte = !*byte);
        }
    }
}
