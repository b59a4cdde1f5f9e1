//! What the rows of JSON commands have in common.

use engine::command::flags::{Acl, Flags};
use engine::command::head::Head;
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Handler};

pub(super) const KEY: Argument = Argument::key();
pub(super) const PATH: Argument = Argument::new("path", ArgumentKind::String);
pub(super) const VALUE: Argument = Argument::new("value", ArgumentKind::String);
pub(super) const INDEX: Argument = Argument::new("index", ArgumentKind::Integer);
pub(super) const START: Argument = Argument::new("start", ArgumentKind::Integer);
pub(super) const STOP: Argument = Argument::new("stop", ArgumentKind::Integer);
pub(super) const KEY_AND_ANY_PATH: &[Argument] = &[KEY, PATH.optional()];

pub(super) const READ_KEY: KeyFlags = KeyFlags::RO_ACCESS;
/// Every write can reveal contents, through a filter in its path.
pub(super) const WRITTEN_KEY: KeyFlags = KeyFlags::RW_ACCESS_UPDATE;
/// Flags of a write that can make a document larger.
pub(super) const GROWS: Flags = Flags::WRITE.union(Flags::DENYOOM);

pub(super) const fn docs(summary: &'static str, arguments: &'static [Argument]) -> Docs {
    Docs::new(
        "json",
        "8.0.0",
        "O(N) for N values that are searched, read or written",
        summary,
    )
    .arguments(arguments)
}

/// The row of a command whose first argument is its only key.
pub(super) const fn row(
    head: Head,
    arity: Arity,
    flags: Flags,
    handler: Handler,
    docs: Docs,
) -> Command {
    const READ: &[KeySpec] = &[KeySpec::at(1, READ_KEY)];
    const WRITTEN: &[KeySpec] = &[KeySpec::at(1, WRITTEN_KEY)];
    let keys = if flags.contains(Flags::WRITE) {
        WRITTEN
    } else {
        READ
    };
    Command {
        acl: Acl::JSON,
        keys,
        ..crate::keyed::row(head, arity, flags, handler, docs)
    }
}
