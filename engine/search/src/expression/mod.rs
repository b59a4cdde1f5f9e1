//! Expressions: those of FT.AGGREGATE and FT.CREATE, and the FILTER of VSIM. The two syntaxes differ,
//! but share the tree and its evaluation.

mod functions;
mod parse;
mod value;

use std::borrow::Cow;
use std::cmp::Ordering;

use data::table::hash::HashSeed;
use data::value::json::{self, Json, Kind};

use crate::error::{Result, error, shown};
pub(crate) use functions::position;
pub(crate) use parse::{MATCHED_TERMS, Syntax};
pub(crate) use value::{Value, number_text, of_ordered_bits, ordered_bits};

#[derive(Clone, Debug)]
pub(crate) enum Expression {
    Constant(Value),
    /// The number of a value in the row, and its name.
    Variable(usize, String),
    Not(Box<Expression>),
    /// Operators that apply from left to right. A long sum thus needs no deep recursion.
    Chain(Box<Expression>, Vec<(Operator, Expression)>),
    Exists(Box<Expression>),
    /// A condition and both results.
    Case(Box<[Expression; 3]>),
    Call(&'static functions::Function, Vec<Expression>),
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

impl Expression {
    /// Parses an expression, and numbers its variables by the returned names.
    pub(crate) fn with_names(text: &[u8], syntax: Syntax) -> Result<(Expression, Vec<Vec<u8>>)> {
        let mut names = Vec::new();
        let expression = Expression::parse(text, syntax, &mut |name| {
            names.push(name.to_vec());
            Ok(names.len() - 1)
        })?;
        Ok((expression, names))
    }

    pub(crate) fn evaluate<'a>(&'a self, row: &'a [Value]) -> Result<Cow<'a, Value>> {
        Ok(Cow::Owned(match self {
            Expression::Constant(value) => return Ok(Cow::Borrowed(value)),
            Expression::Variable(number, name) => {
                return match &row[*number] {
                    Value::Missing => Err(error!(
                        "Could not find the value for a parameter name, consider using EXISTS if applicable for {name}"
                    )),
                    value => Ok(Cow::Borrowed(value)),
                };
            }
            Expression::Not(inner) => (!inner.holds(row)?).into(),
            Expression::Exists(inner) => match &**inner {
                Expression::Variable(number, _) => (!row[*number].is_absent()).into(),
                other => (!other.evaluate(row)?.is_absent()).into(),
            },
            Expression::Case(parts) => {
                return parts[if parts[0].holds(row)? { 1 } else { 2 }].evaluate(row);
            }
            Expression::Call(function, arguments) => function.call(
                &arguments
                    .iter()
                    .map(|it| it.evaluate(row))
                    .collect::<Result<Vec<_>>>()?,
            )?,
            Expression::Chain(first, others) => {
                return others
                    .iter()
                    .try_fold(first.evaluate(row)?, |left, (operator, right)| {
                        operator.apply(&left, right, row).map(Cow::Owned)
                    });
            }
        }))
    }

    pub(crate) fn holds(&self, row: &[Value]) -> Result<bool> {
        Ok(self.evaluate(row)?.is_true())
    }
}

impl Operator {
    fn apply(self, left: &Value, right: &Expression, row: &[Value]) -> Result<Value> {
        let is_equal = |right: &Value| compare(left, right) == Some(Ordering::Equal);
        Ok(match self {
            Operator::Or => (left.is_true() || right.holds(row)?).into(),
            Operator::And => (left.is_true() && right.holds(row)?).into(),
            Operator::Equal => is_equal(&*right.evaluate(row)?).into(),
            Operator::Unequal => (!is_equal(&*right.evaluate(row)?)).into(),
            Operator::In => match (left, &*right.evaluate(row)?) {
                (_, Value::List(elements)) => elements.iter().any(is_equal).into(),
                (Value::Text(part), Value::Text(whole)) => {
                    memchr::memmem::find(whole, part).is_some().into()
                }
                _ => false.into(),
            },
            Operator::Order(admits) => admits(
                compare(left, &*right.evaluate(row)?).ok_or("Error converting string to number")?,
            )
            .into(),
            Operator::Arithmetic(compute) => {
                let (left, right) = left
                    .number()
                    .zip(right.evaluate(row)?.number())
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

/// The FILTER of VSIM: a condition on the JSON attributes of an element.
pub struct AttributeFilter {
    expression: Expression,
    names: Vec<Vec<u8>>,
}

impl AttributeFilter {
    /// Parses the argument of FILTER.
    ///
    /// # Errors
    /// The reply of VSIM.
    pub fn parse(text: &[u8]) -> Result<AttributeFilter> {
        let (expression, names) =
            Expression::with_names(text, Syntax::Attributes).map_err(|_| {
                error!(
                    "ERR syntax error in FILTER expression near: {}",
                    shown(text)
                )
            })?;
        Ok(AttributeFilter { expression, names })
    }

    /// False also if the attributes are no JSON, or lack a member that the filter names.
    pub fn accepts(&self, attributes: &[u8], seed: HashSeed) -> bool {
        let Ok(root) = json::parse(attributes, seed) else {
            return false;
        };
        let value = |json: Json<'_>| match json.kind() {
            Kind::Object => None,
            Kind::Array => Some(Value::List(json.children().map(|it| it.1.into()).collect())),
            _ => Some(json.into()),
        };
        let row: Option<Vec<_>> = self
            .names
            .iter()
            .map(|name| value(root.view().member(name)?.1))
            .collect();
        row.is_some_and(|row| self.expression.holds(&row) == Ok(true))
    }
}
