//! Expressions: those of FT.AGGREGATE and FT.CREATE, and the FILTER of VSIM. The two syntaxes differ,
//! but share the parser and the tree.

mod attributes;
mod functions;
mod parse;
mod time;
mod value;

use std::borrow::Cow;
use std::cell::Cell;
use std::cmp::Ordering;

use data::ordered::OrderedMap;

use crate::error::{Result, error};
use crate::settings::MAX_QUERY_BYTES;
pub use attributes::AttributeFilter;
pub(crate) use functions::position;
pub(crate) use parse::{MATCHED_TERMS, Syntax};
pub(crate) use value::{Matches, Value, number_text, of_ordered_bits, ordered_bits};

#[derive(Clone, Debug)]
pub(crate) enum Expression {
    Constant(Value),
    /// The number of a value in the row, and its name.
    Variable(usize, String),
    Not(Box<Expression>),
    /// Operators that apply from left to right. A long sum thus needs no deep recursion.
    Chain(Box<Expression>, Vec<(Operator, Expression)>),
    Exists(Box<Expression>),
    /// A condition that is false if it can't be evaluated.
    Lenient(Box<Expression>),
    /// A condition and both results.
    Case(Box<[Expression; 3]>),
    Call(&'static functions::Function, Vec<Expression>),
}

/// An expression on a document, with the names of its variables.
#[derive(Clone, Debug)]
pub(crate) struct Condition {
    pub expression: Expression,
    pub names: Vec<Vec<u8>>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Operator {
    Or,
    And,
    Equal,
    Unequal,
    In,
    Order(fn(Ordering) -> bool),
    Arithmetic(fn(f64, f64) -> f64),
}

/// Bytes that the expressions of a query may read for any row.
const FREE_READ_BYTES: usize = 8 << 20;
/// Number of times that they may read the row besides.
const MAX_READS_OF_ROW: usize = 200;

/// Counts the bytes of the operands that are read for a row. An evaluation can't pause, so a limit keeps it linear in the row's size.
pub(crate) struct Reads {
    bytes: Cell<usize>,
    limit: usize,
}

impl Reads {
    pub(crate) fn for_row(row_bytes: usize) -> Reads {
        Reads {
            bytes: Cell::new(0),
            limit: row_bytes
                .saturating_mul(MAX_READS_OF_ROW)
                .saturating_add(FREE_READ_BYTES),
        }
    }

    /// For constants, and for the FILTER of an index. There an error counts as false, so a limit would drop matches in silence.
    fn unlimited() -> Reads {
        Reads::for_row(usize::MAX)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.get()
    }

    #[inline]
    pub(crate) fn add(&self, bytes: usize) -> Result {
        self.bytes.set(self.bytes() + bytes);
        if self.bytes() > self.limit {
            return Err(error!(
                "ERR The expressions of a query may read a row {MAX_READS_OF_ROW} times, and {} MiB besides",
                FREE_READ_BYTES >> 20
            ));
        }
        Ok(())
    }
}

/// The surroundings in which a part of an expression is evaluated.
#[derive(Clone, Copy)]
struct Scope<'a> {
    row: &'a [Value],
    reads: &'a Reads,
    /// Bytes of the operands that enclosing calls and operators have evaluated, and still hold.
    held: usize,
}

impl Scope<'_> {
    fn holding(mut self, operand: &Value) -> Result<Self> {
        self.held += operand.size();
        match self.held <= MAX_QUERY_BYTES {
            true => Ok(self),
            false => Err(error!(
                "ERR The operands of an expression exceed {} MiB",
                MAX_QUERY_BYTES >> 20
            )),
        }
    }
}

impl Expression {
    /// Parses an expression whose variables are not known in advance.
    pub(crate) fn with_names(text: &[u8], syntax: Syntax) -> Result<Condition> {
        let mut names = Vec::new();
        // Each variable gets a copy of its value, so a name that is repeated must not be a new one.
        let mut numbers = OrderedMap::new();
        let expression = Expression::parse(text, syntax, &mut |name| {
            Ok(*numbers.entry(name.to_vec()).or_insert_with(|| {
                names.push(name.to_vec());
                names.len() - 1
            }))
        })?;
        Ok(Condition { expression, names })
    }

    /// The form for the FILTER of an index, which has nobody to report an error to. An operand of
    /// `||`, `&&` or `!` that can't be evaluated, as a field is missing, is false. The others still count.
    pub(crate) fn into_lenient(self) -> Expression {
        let is_logical =
            |(operator, _): &(Operator, _)| matches!(operator, Operator::Or | Operator::And);
        match self {
            Expression::Not(inner) => Expression::Not(inner.into_lenient().into()),
            Expression::Chain(first, others) if others.is_empty() => first.into_lenient(),
            Expression::Chain(first, others) if others.iter().any(is_logical) => {
                // Logical operators bind least, so they end the chain.
                let (logical, tighter): (Vec<_>, _) = others.into_iter().partition(is_logical);
                let left = Expression::Chain(first, tighter).into_lenient();
                let logical = logical
                    .into_iter()
                    .map(|(operator, right)| (operator, right.into_lenient()));
                Expression::Chain(left.into(), logical.collect())
            }
            other => Expression::Lenient(other.into()),
        }
    }

    pub(crate) fn evaluate<'a>(
        &'a self,
        row: &'a [Value],
        reads: &'a Reads,
    ) -> Result<Cow<'a, Value>> {
        self.value_in(Scope {
            row,
            reads,
            held: 0,
        })
    }

    fn value_in<'a>(&'a self, mut scope: Scope<'a>) -> Result<Cow<'a, Value>> {
        Ok(Cow::Owned(match self {
            Expression::Constant(value) => return Ok(Cow::Borrowed(value)),
            Expression::Variable(number, name) => {
                return match &scope.row[*number] {
                    Value::Missing => Err(error!(
                        "Could not find the value for a parameter name, consider using EXISTS if applicable for {name}"
                    )),
                    value => Ok(Cow::Borrowed(value)),
                };
            }
            Expression::Not(inner) => (!inner.value_in(scope)?.is_true()).into(),
            Expression::Lenient(inner) => inner
                .value_in(scope)
                .is_ok_and(|value| value.is_true())
                .into(),
            Expression::Exists(inner) => match &**inner {
                Expression::Variable(number, _) => (!scope.row[*number].is_absent()).into(),
                other => (!other.value_in(scope)?.is_absent()).into(),
            },
            Expression::Case(parts) => {
                return parts[if parts[0].value_in(scope)?.is_true() {
                    1
                } else {
                    2
                }]
                .value_in(scope);
            }
            Expression::Call(function, arguments) => {
                let mut operands = Vec::with_capacity(arguments.len());
                for argument in arguments {
                    let operand = argument.value_in(scope)?;
                    scope = scope.holding(&operand)?;
                    scope.reads.add(operand.size())?;
                    operands.push(operand);
                }
                function.call(&operands)?
            }
            Expression::Chain(first, others) => {
                return others.iter().try_fold(
                    first.value_in(scope)?,
                    |left, (operator, right)| {
                        operator
                            .apply(&left, right, scope.holding(&left)?)
                            .map(Cow::Owned)
                    },
                );
            }
        }))
    }

    pub(crate) fn holds(&self, row: &[Value]) -> Result<bool> {
        Ok(self.evaluate(row, &Reads::unlimited())?.is_true())
    }
}

impl Operator {
    fn apply(self, left: &Value, right: &Expression, scope: Scope<'_>) -> Result<Value> {
        let right = || -> Result<Cow<'_, Value>> {
            let right = right.value_in(scope)?;
            scope.reads.add(match (self, left.text(), right.text()) {
                // A comparison ends with the shorter text.
                (
                    Operator::Equal | Operator::Unequal | Operator::Order(_),
                    Some(left),
                    Some(right),
                ) => 2 * size_of::<Value>() + left.len().min(right.len()),
                _ => left.size() + right.size(),
            })?;
            Ok(right)
        };
        let is_equal = |right: &Value| compare(left, right) == Some(Ordering::Equal);
        Ok(match self {
            Operator::Or => (left.is_true() || right()?.is_true()).into(),
            Operator::And => (left.is_true() && right()?.is_true()).into(),
            Operator::Equal => is_equal(&*right()?).into(),
            Operator::Unequal => (!is_equal(&*right()?)).into(),
            Operator::In => is_in(left, &*right()?, is_equal).into(),
            Operator::Order(admits) => {
                let right = &*right()?;
                let order = match (left.plain(), right.plain()) {
                    // As in Redis, NaN is neither above nor below a number.
                    (Value::Number(left), Value::Number(right)) => {
                        left.partial_cmp(right).or(Some(Ordering::Equal))
                    }
                    _ => compare(left, right),
                };
                admits(order.ok_or("Error converting string to number")?).into()
            }
            Operator::Arithmetic(compute) => {
                let (left, right) = left
                    .number()
                    .zip(right()?.number())
                    .ok_or("Could not convert value to a number")?;
                Value::Number(compute(left, right))
            }
        })
    }
}

/// None for a number and a text that is no number.
fn compare(one: &Value, other: &Value) -> Option<Ordering> {
    match (one.plain(), other.plain()) {
        (Value::Text(one), Value::Text(other)) => Some(one.cmp(other)),
        _ if one.is_absent() || other.is_absent() => Some(other.is_absent().cmp(&one.is_absent())),
        _ => Some(ordered_bits(one.number()?).cmp(&ordered_bits(other.number()?))),
    }
}

/// True for an element of a list, and for a part of a text.
fn is_in(part: &Value, whole: &Value, equals_part: impl Fn(&Value) -> bool) -> bool {
    match (part, whole) {
        (_, Value::List(elements)) => elements.iter().any(equals_part),
        (Value::Text(part), Value::Text(whole)) => memchr::memmem::find(whole, part).is_some(),
        _ => false,
    }
}
