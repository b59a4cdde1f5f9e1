//! AROP: one figure for a range of an array. Arithmetic skips the elements that are no numbers.

use std::cmp::Ordering;

use engine::budget::Budget;

use super::arguments::{END, START, Span, VALUE, docs};
use super::scan::{self, Visited, Visitor};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route};
use engine::command::long_double::LongDouble;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Run};
use engine::packed::element::{Element, Wanted};
use engine::resp::reply::ReplyWriter;
use engine::value::array::{Array, Elements, text_of_double};

const OPERATIONS: &[Argument] = &[
    Argument::word("sum", "SUM"),
    Argument::word("min", "MIN"),
    Argument::word("max", "MAX"),
    Argument::word("and", "AND"),
    Argument::word("or", "OR"),
    Argument::word("xor", "XOR"),
    Argument::new(
        "match",
        ArgumentKind::Block(&[Argument::word("match", "MATCH"), VALUE]),
    ),
    Argument::word("used", "USED"),
];

pub(super) const AROP: Command = Command {
    head: Head::read(
        "arop",
        Needs::Array(scan::want::<Aggregation>),
        Route::ByKey,
    )
    .paced(scan::pace::<Aggregation>),
    arity: Arity::AtLeast(5),
    docs: docs(
        "O(N) for N elements in the range",
        "Aggregates or counts the elements in a range of an array",
    )
    .arguments(&[
        Argument::key(),
        START,
        END,
        Argument::new("operation", ArgumentKind::OneOf(OPERATIONS)),
    ]),
    run: Run::OneShard(scan::at_once::<Aggregation>),
    ..super::get::ARSCAN
};

/// About the nanoseconds for an element, and for one that has to be parsed.
const ELEMENT_WORK: usize = 5;
const PARSING_WORK: usize = 150;
/// About this many bytes are compared in a nanosecond.
const COMPARED_BYTES: usize = 16;

/// An operation with its result so far.
enum Operation {
    Sum {
        sum: Option<Number>,
        is_nan: bool,
    },
    /// Keeps the number that has the wanted relation to the others.
    Extreme {
        wanted: Ordering,
        best: Option<Number>,
    },
    Bitwise {
        join: fn(i64, i64) -> i64,
        bits: Option<Number>,
    },
    Match {
        value: Box<[u8]>,
        count: usize,
    },
    Used {
        count: usize,
    },
}

impl Operation {
    fn parse(args: &Args<'_>) -> Result<Operation, CommandError> {
        let extreme = |wanted| Operation::Extreme { wanted, best: None };
        let bitwise = |join| Operation::Bitwise { join, bits: None };
        let operation = match &args.at(4).to_ascii_lowercase()[..] {
            b"sum" => Operation::Sum {
                sum: None,
                is_nan: false,
            },
            b"min" => extreme(Ordering::Less),
            b"max" => extreme(Ordering::Greater),
            b"and" => bitwise(|one, other| one & other),
            b"or" => bitwise(|one, other| one | other),
            b"xor" => bitwise(|one, other| one ^ other),
            b"used" => Operation::Used { count: 0 },
            b"match" if args.len() == 6 => {
                return Ok(Operation::Match {
                    value: args.at(5).into(),
                    count: 0,
                });
            }
            b"match" => return Err(CommandError::new("ERR MATCH requires a value argument")),
            _ => return Err(CommandError::new("ERR unknown operation")),
        };
        match args.len() {
            5 => Ok(operation),
            _ => Err(CommandError::arity("arop")),
        }
    }
}

/// A `long double`. Integers give the same results without its emulation, and faster.
#[derive(Clone, Copy)]
enum Number {
    Integer(i64),
    Float(LongDouble),
}

impl Number {
    #[inline]
    fn of(element: Element<'_>) -> Option<Number> {
        match element {
            Element::Int(number) => Some(Number::Integer(number)),
            Element::Bytes(text) => parse_float(text).map(Number::Float),
        }
    }

    fn integer(self) -> Option<i64> {
        match self {
            Number::Integer(number) => Some(number),
            Number::Float(_) => None,
        }
    }

    fn float(self) -> LongDouble {
        match self {
            Number::Integer(number) => number.into(),
            Number::Float(number) => number,
        }
    }

    #[inline]
    fn truncated(self) -> Option<i64> {
        match self {
            Number::Integer(number) => Some(number),
            Number::Float(number) => number.truncated(),
        }
    }

    /// None for opposite infinities.
    #[inline]
    fn plus(self, other: Number) -> Option<Number> {
        if let (Number::Integer(one), Number::Integer(other)) = (self, other)
            && let Some(sum) = one.checked_add(other)
        {
            return Some(Number::Integer(sum));
        }
        self.float().plus(other.float()).map(Number::Float)
    }

    #[inline]
    fn compare(self, other: Number) -> Ordering {
        match (self, other) {
            (Number::Integer(one), Number::Integer(other)) => one.cmp(&other),
            _ => self.float().rank().cmp(&other.float().rank()),
        }
    }
}

/// Redis stores some fractions as doubles: those that print as they came, and whose last two bits are 0. They count with that
/// precision, which shows in the last digits of a result.
fn parse_float(text: &[u8]) -> Option<LongDouble> {
    let number = LongDouble::parse(text)?;
    if let Ok(double) = str::from_utf8(text).ok()?.parse::<f64>()
        && double.is_normal()
        && double.to_bits().is_multiple_of(4)
        && LongDouble::of_normal(double) != number
        && !text.contains(&b'e')
        && text_of_double(double) == text
    {
        return Some(LongDouble::of_normal(double));
    }
    Some(number)
}

struct Aggregation {
    span: Span,
    operation: Operation,
}

impl Visitor for Aggregation {
    fn parse(args: &Args<'_>) -> Result<Self, CommandError> {
        Ok(Aggregation {
            span: Span::parse(args.at(2), args.at(3))?.ascending(),
            operation: Operation::parse(args)?,
        })
    }

    fn begin(&mut self, _: &Array) -> Result<Span, CommandError> {
        Ok(self.span)
    }

    fn visit(
        &mut self,
        elements: Elements<'_>,
        budget: &mut Budget,
        _: &mut ReplyWriter<'_>,
    ) -> Result<Visited, CommandError> {
        budget.spend(match &mut self.operation {
            Operation::Sum { sum, is_nan } => {
                reduce(sum, elements, i64::checked_add, |sum, number| {
                    let next = sum.map_or(Some(number), |sum| sum.plus(number));
                    *is_nan |= next.is_none();
                    next
                })
            }
            Operation::Extreme { wanted, best } => {
                let better = |best, number: i64| {
                    Some(if number.cmp(&best) == *wanted {
                        number
                    } else {
                        best
                    })
                };
                reduce(best, elements, better, |best, number| {
                    best.is_none_or(|best| number.compare(best) == *wanted)
                        .then_some(number)
                })
            }
            Operation::Bitwise { join, bits } => reduce(
                bits,
                elements,
                |bits, number| Some(join(bits, number)),
                |bits, number| {
                    let number = number.truncated()?;
                    let bits = bits.and_then(Number::truncated);
                    Some(Number::Integer(
                        bits.map_or(number, |bits| join(bits, number)),
                    ))
                },
            ),
            Operation::Match { value, count } => {
                let wanted = Wanted::new(value);
                let mut work = 0;
                elements.visit(|element| {
                    *count += usize::from(element.matches(&wanted));
                    work += ELEMENT_WORK + value.len() / COMPARED_BYTES;
                });
                work
            }
            Operation::Used { count } => {
                *count += elements.total();
                0
            }
        });
        Ok(Visited::All)
    }

    fn finish(&self, _: usize, reply: &mut ReplyWriter<'_>) {
        match self.operation {
            Operation::Sum { is_nan: true, .. } => reply.bulk(b"nan"),
            Operation::Sum {
                sum: Some(number), ..
            }
            | Operation::Extreme {
                best: Some(number), ..
            } => reply.bulk(number.float().general_text().as_bytes()),
            Operation::Bitwise {
                bits: Some(Number::Integer(bits)),
                ..
            } => reply.integer(bits),
            Operation::Match { count, .. } | Operation::Used { count } => reply.count(count),
            _ => reply.null(),
        }
    }
}

/// Joins each number into the result, which stays if `join` returns None. Two integers go to `join_integers` first, so that they
/// stay in registers. Returns its work.
fn reduce(
    result: &mut Option<Number>,
    elements: Elements<'_>,
    join_integers: impl Fn(i64, i64) -> Option<i64>,
    mut join: impl FnMut(Option<Number>, Number) -> Option<Number>,
) -> usize {
    let (mut integer, mut work) = (result.and_then(Number::integer), 0);
    elements.visit(|element| {
        if let (Some(so_far), Element::Int(number)) = (integer, element)
            && let Some(joined) = join_integers(so_far, number)
        {
            integer = Some(joined);
            work += ELEMENT_WORK;
            return;
        }
        std::hint::cold_path();
        let so_far = integer.map(Number::Integer).or(*result);
        let joined = Number::of(element).and_then(|number| join(so_far, number));
        *result = joined.or(so_far);
        integer = result.and_then(Number::integer);
        work += PARSING_WORK;
    });
    *result = integer.map(Number::Integer).or(*result);
    work
}
