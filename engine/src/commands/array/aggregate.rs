//! AROP: one figure for a range of an array. Arithmetic skips the elements that are no numbers.

use std::cmp::Ordering;

use super::arguments::{END, START, Span, VALUE, docs};
use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::head::{Head, Needs, Route};
use crate::command::long_double::LongDouble;
use crate::command::spec::{Argument, ArgumentKind, Arity, Command, Run};
use crate::packed::element::{Element, Wanted};
use crate::resp::reply::ReplyWriter;
use crate::shard::context::ShardContext;
use crate::value::array::{Array, Elements, text_of_double};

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
    head: Head::read("arop", Needs::Value, Route::ByKey),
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
    run: Run::OneShard(arop),
    ..super::get::ARSCAN
};

#[derive(Clone, Copy)]
enum Operation {
    Sum,
    /// Keeps the number that has this relation to the others.
    Extreme(Ordering),
    Bitwise(fn(i64, i64) -> i64),
    Match,
    Used,
}

impl Operation {
    fn parse(args: &Args<'_>) -> Result<Operation, CommandError> {
        const NAMES: &[(&str, Operation)] = &[
            ("sum", Operation::Sum),
            ("min", Operation::Extreme(Ordering::Less)),
            ("max", Operation::Extreme(Ordering::Greater)),
            ("and", Operation::Bitwise(|one, other| one & other)),
            ("or", Operation::Bitwise(|one, other| one | other)),
            ("xor", Operation::Bitwise(|one, other| one ^ other)),
            ("match", Operation::Match),
            ("used", Operation::Used),
        ];
        match NAMES.iter().find(|(name, _)| args.is(4, name)) {
            None => Err(CommandError::new("ERR unknown operation")),
            Some((_, Operation::Match)) if args.len() == 6 => Ok(Operation::Match),
            Some((_, Operation::Match)) => {
                Err(CommandError::new("ERR MATCH requires a value argument"))
            }
            Some((_, operation)) if args.len() == 5 => Ok(*operation),
            Some(_) => Err(CommandError::arity("arop")),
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

fn arop(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let span = Span::parse(args.at(2), args.at(3))?.ascending();
    let operation = Operation::parse(args)?;
    let missing = Array::default();
    let array = context.read_as::<Array>(args.at(1))?.unwrap_or(&missing);
    let elements = array.elements(span.start, span.end);
    match operation {
        Operation::Sum => {
            let mut is_nan = false;
            let sum = reduce(elements, Number::of, |sum, number| {
                sum.plus(number).unwrap_or_else(|| {
                    is_nan = true;
                    sum
                })
            });
            if is_nan {
                reply.bulk(b"nan");
            } else {
                reply_number(reply, sum);
            }
        }
        Operation::Extreme(wanted) => {
            let better = |best, number: Number| {
                if number.compare(best) == wanted {
                    number
                } else {
                    best
                }
            };
            reply_number(reply, reduce(elements, Number::of, better));
        }
        Operation::Bitwise(join) => {
            match reduce(elements, |element| Number::of(element)?.truncated(), join) {
                Some(bits) => reply.integer(bits),
                None => reply.null(),
            }
        }
        Operation::Match => {
            let wanted = Wanted::new(args.at(5));
            let mut count = 0;
            elements.visit(|element| {
                if element.matches(&wanted) {
                    count += 1;
                }
            });
            reply.count(count);
        }
        Operation::Used => reply.count(elements.total()),
    }
    Ok(())
}

/// Joins the operands that `parse` finds. None if there are none.
fn reduce<T: Copy>(
    elements: Elements<'_>,
    parse: impl Fn(Element<'_>) -> Option<T>,
    mut join: impl FnMut(T, T) -> T,
) -> Option<T> {
    let mut result = None;
    elements.visit(|element| {
        if let Some(operand) = parse(element) {
            result = Some(result.map_or(operand, |result| join(result, operand)));
        }
    });
    result
}

fn reply_number(reply: &mut ReplyWriter<'_>, number: Option<Number>) {
    match number {
        Some(number) => reply.bulk(number.float().general_text().as_bytes()),
        None => reply.null(),
    }
}
