//! What the commands of sketches have in common.

use crate::keyed;
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Handler};
use engine::command::syntax::Check;
use engine::command::value_use::WantPieces;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::{ShardContext, Ttl};
use engine::value::string::parse_int;
use engine::value::{Contents, NewValue};

pub(super) const KEY: Argument = Argument::key();
pub(super) const ITEM: Argument = Argument::new("item", ArgumentKind::String);
pub(super) const INCREMENTS: Argument =
    Argument::new("items", ArgumentKind::Block(&[ITEM, integer("increment")])).multiple();

pub(super) const READS: Flags = Flags::READONLY;
pub(super) const READS_FAST: Flags = READS.union(Flags::FAST);
pub(super) const WRITES: Flags = Flags::WRITE.union(Flags::DENYOOM);
pub(super) const WRITES_FAST: Flags = WRITES.union(Flags::FAST);

pub(super) const fn integer(name: &'static str) -> Argument {
    Argument::new(name, ArgumentKind::Integer)
}

pub(super) const fn double(name: &'static str) -> Argument {
    Argument::new(name, ArgumentKind::Double)
}

pub(super) const fn read(name: &'static str) -> Head {
    Head::read(name, Needs::Value, Route::ByKey)
}

/// A copy of a sketch is cheap, and an empty sketch keeps its key.
pub(super) const fn write(name: &'static str, check: Option<Check>) -> Head {
    Head::write(name, Needs::Value, Route::ByKey).effect(WriteEffect::keeps_key_by_copy(check))
}

/// As [`read`], for a command that looks at cells.
pub(super) const fn read_cells(name: &'static str, want: WantPieces<Contents>) -> Head {
    Head::read(name, Needs::Sketch(want), Route::ByKey)
}

/// As [`write()`], for a command that changes cells.
pub(super) const fn write_cells(
    name: &'static str,
    want: WantPieces<Contents>,
    check: Option<Check>,
) -> Head {
    Head::write(name, Needs::Sketch(want), Route::ByKey)
        .effect(WriteEffect::keeps_key_by_copy(check))
}

/// [`Group::row`] fills in the group.
pub(super) const fn docs(
    complexity: &'static str,
    summary: &'static str,
    arguments: &'static [Argument],
) -> Docs {
    Docs::new("", "8.0.0", complexity, summary).arguments(arguments)
}

/// The commands of one type.
pub(super) struct Group {
    name: &'static str,
    acl: Acl,
}

pub(super) const CF: Group = Group {
    name: "cf",
    acl: Acl::CUCKOO,
};
pub(super) const CMS: Group = Group {
    name: "cms",
    acl: Acl::CMS,
};
pub(super) const TOPK: Group = Group {
    name: "topk",
    acl: Acl::TOPK,
};
pub(super) const TDIGEST: Group = Group {
    name: "tdigest",
    acl: Acl::TDIGEST,
};

impl Group {
    pub(super) const fn row(
        self,
        head: Head,
        arity: Arity,
        flags: Flags,
        handler: Handler,
        mut docs: Docs,
    ) -> Command {
        docs.group = self.name;
        Command {
            acl: self.acl,
            ..keyed::row(head, arity, flags, handler, docs)
        }
    }
}

pub(super) fn wrong_arity(args: &Args<'_>) -> CommandError {
    CommandError::arity(String::from_utf8_lossy(args.at(0)).to_ascii_lowercase())
}

/// Parses a size from 1 on.
pub(super) fn dimension(word: &[u8], error: &'static str) -> CommandResult<u32> {
    let size = parse_int(word).and_then(|size| u32::try_from(size).ok());
    size.filter(|size| *size > 0)
        .ok_or(CommandError::new(error))
}

/// Stores a sketch at a key that is missing.
pub(super) fn store(
    context: &mut ShardContext<'_>,
    key: &[u8],
    sketch: Contents,
    event: &'static str,
) {
    context.put(
        key,
        NewValue::Owned(sketch.into()),
        Ttl::Clear,
        Event::module(event),
    );
}

/// Writes a pair of the map of an INFO command.
pub(super) fn field(reply: &mut ReplyWriter<'_>, name: &str, number: u64) {
    reply.simple(name);
    reply.integer(number as i64);
}
