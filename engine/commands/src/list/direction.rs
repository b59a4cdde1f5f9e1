//! `LEFT` and `RIGHT`: the ends of a list, with the events and log entries of changes there.

use engine::command::error::CommandError;
use engine::command::spec::{Argument, ArgumentKind};
use engine::effect::event::Event;
use engine::value::list::End;

/// Both words in the format of COMMAND DOCS.
pub(crate) const ENDS: ArgumentKind = ArgumentKind::OneOf(&[
    Argument::word("left", "LEFT"),
    Argument::word("right", "RIGHT"),
]);

/// Parses `LEFT` or `RIGHT`. Errors: a syntax error for any other word.
pub(crate) fn end(word: &[u8]) -> Result<End, CommandError> {
    if word.eq_ignore_ascii_case(b"LEFT") {
        Ok(End::Front)
    } else if word.eq_ignore_ascii_case(b"RIGHT") {
        Ok(End::Back)
    } else {
        Err(CommandError::SYNTAX)
    }
}

/// Name of the command that pops from `end`, for log entries.
pub(crate) const fn popping(end: End) -> &'static [u8] {
    match end {
        End::Front => b"LPOP",
        End::Back => b"RPOP",
    }
}

/// Name of the command that pushes at `end`, for log entries.
pub(super) const fn pushing(end: End) -> &'static [u8] {
    match end {
        End::Front => b"LPUSH",
        End::Back => b"RPUSH",
    }
}

/// Keyspace event of a push at `end`.
pub(crate) const fn pushed(end: End) -> Event {
    match end {
        End::Front => Event::list("lpush"),
        End::Back => Event::list("rpush"),
    }
}

/// Keyspace event of a pop from `end`.
pub(crate) const fn popped(end: End) -> Event {
    match end {
        End::Front => Event::list("lpop"),
        End::Back => Event::list("rpop"),
    }
}
