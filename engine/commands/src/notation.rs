//! Short forms of documented arguments, for commands with many options.

use engine::command::spec::{Argument, ArgumentKind};

pub(crate) const fn text(name: &'static str) -> Argument {
    Argument::new(name, ArgumentKind::String)
}

pub(crate) const fn integer(name: &'static str) -> Argument {
    Argument::new(name, ArgumentKind::Integer)
}

pub(crate) const fn double(name: &'static str) -> Argument {
    Argument::new(name, ArgumentKind::Double)
}

/// An optional word without a value.
pub(crate) const fn flag(name: &'static str, token: &'static str) -> Argument {
    Argument::word(name, token).optional()
}

/// An optional word with a value.
pub(crate) const fn option(token: &'static str, value: Argument) -> Argument {
    value.token(token).optional()
}

pub(crate) const fn block(name: &'static str, parts: &'static [Argument]) -> Argument {
    Argument::new(name, ArgumentKind::Block(parts))
}

pub(crate) const fn one_of(name: &'static str, choices: &'static [Argument]) -> Argument {
    Argument::new(name, ArgumentKind::OneOf(choices))
}
