//! Documented arguments that commands of several families have.

use crate::command::spec::{Argument, ArgumentKind};

/// COMMAND DOCS entry of `COUNT`.
pub const COUNT: Argument = Argument::new("count", ArgumentKind::Integer)
    .token("COUNT")
    .optional();
/// The part of the result to return.
pub const LIMIT: Argument = Argument::new(
    "limit",
    ArgumentKind::Block(&[
        Argument::new("offset", ArgumentKind::Integer),
        Argument::new("count", ArgumentKind::Integer),
    ]),
)
.token("LIMIT")
.optional();
/// The direction of a sorted result.
pub const ORDER: Argument = Argument::new(
    "order",
    ArgumentKind::OneOf(&[Argument::word("asc", "ASC"), Argument::word("desc", "DESC")]),
)
.optional();
/// Pairs of a field and its value.
pub const FIELDS_AND_VALUES: Argument = Argument::new(
    "data",
    ArgumentKind::Block(&[
        Argument::new("field", ArgumentKind::String),
        Argument::new("value", ArgumentKind::String),
    ]),
)
.multiple();
