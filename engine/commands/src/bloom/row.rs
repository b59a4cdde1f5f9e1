//! What the commands of Bloom filters have in common.

use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::Head;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Handler};

pub(super) const NOT_FOUND: CommandError = CommandError::new("ERR not found");

pub(super) const KEY: Argument = Argument::key();
pub(super) const ITEM: Argument = Argument::new("item", ArgumentKind::String);

pub(super) const READS: Flags = Flags::READONLY.union(Flags::FAST);
pub(super) const WRITES: Flags = Flags::WRITE.union(Flags::DENYOOM);

pub(super) const fn docs(
    complexity: &'static str,
    summary: &'static str,
    arguments: &'static [Argument],
) -> Docs {
    Docs::new("bf", "8.0.0", complexity, summary).arguments(arguments)
}

pub(super) const fn row(
    head: Head,
    arity: Arity,
    flags: Flags,
    handler: Handler,
    docs: Docs,
) -> Command {
    Command {
        acl: Acl::BLOOM,
        ..crate::keyed::row(head, arity, flags, handler, docs)
    }
}
