//! RENAME and RENAMENX: move a value with its expiry to another key.
//!
//! Invariant: between gather and apply no keyspace contains the value; every decision stores it, or gives it back.

use crate::series::related::RENAMES;
use crate::series::{RULE_OUT_OF_REACH, related::would_lose_rules};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

const SOURCE: usize = 1;
const TARGET: usize = 2;
const SOURCE_KEY: KeySpec = KeySpec::at(SOURCE, KeyFlags::RW_ACCESS_DELETE);
const ARGUMENTS: &[Argument] = &[
    Argument::key(),
    Argument::new("newkey", ArgumentKind::Key(1)),
];

pub(super) const RENAME: Command = Command {
    head: Head::write("rename", Needs::Value, Route::ByKey)
        .effect(WriteEffect::by_copy(None))
        .relating(RENAMES),
    arity: Arity::Exactly(3),
    flags: Flags::WRITE.union(Flags::RELATES_KEYS),
    acl: Acl::KEYSPACE,
    keys: &[SOURCE_KEY, KeySpec::at(TARGET, KeyFlags::OW_UPDATE)],
    tips: &[],
    docs: Docs::new(
        "generic",
        "1.0.0",
        "O(1)",
        "Renames a key, replacing any value at the new name",
    )
    .arguments(ARGUMENTS),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide: rename,
        apply,
    }),
    subcommands: &[],
};

pub(super) const RENAMENX: Command = Command {
    head: Head::write("renamenx", Needs::Value, Route::ByKey)
        .effect(WriteEffect::by_copy(None))
        .relating(RENAMES),
    arity: Arity::Exactly(3),
    flags: Flags::WRITE.union(Flags::RELATES_KEYS).union(Flags::FAST),
    keys: &[
        SOURCE_KEY,
        KeySpec::at(TARGET, KeyFlags::OW.union(KeyFlags::INSERT)),
    ],
    docs: Docs::new(
        "generic",
        "1.0.0",
        "O(1)",
        "Renames a key only if the new name does not exist",
    )
    .arguments(ARGUMENTS)
    .history(&[("3.2.0", "Renaming a key to its own name is no error.")]),
    run: Run::ReadThenWrite(&Steps {
        gather,
        decide: rename_unless_taken,
        apply,
    }),
    ..RENAME
};

fn gather(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize) -> Payload {
    context.touch_quietly(args.at(key));
    match key {
        SOURCE => context
            .detach(args.at(key))
            .map_or(Payload::Nothing, Payload::Value),
        _ if context.exists(args.at(key)) => Payload::Present,
        _ => Payload::Nothing,
    }
}

fn rename(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    decide(args, payloads, |_| true)?;
    reply.ok();
    Ok(())
}

fn rename_unless_taken(
    args: &Args<'_>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let moved = decide(args, payloads, |target| matches!(target, Payload::Nothing))?;
    reply.integer(moved.into());
    Ok(())
}

/// Decides if the value moves to the target, and returns the answer. A value that does not move goes back unchanged, also if
/// both keys are the same. Errors: no such key.
fn decide(
    args: &Args<'_>,
    payloads: &mut [Payload],
    may_move: fn(&Payload) -> bool,
) -> Result<bool, CommandError> {
    let [source, target] = payloads else {
        unreachable!("two keys were gathered")
    };
    let present = target.take();
    let Payload::Value(parcel) = source.take() else {
        return Err(CommandError::NO_SUCH_KEY);
    };
    let moves = args.at(SOURCE) != args.at(TARGET) && may_move(&present);
    if moves && would_lose_rules(&parcel.value, args.at(TARGET)) {
        *source = Payload::Return(parcel);
        return Err(RULE_OUT_OF_REACH);
    }
    if moves {
        *source = Payload::Present;
        *target = Payload::Value(parcel);
    } else {
        *source = Payload::Return(parcel);
    }
    Ok(moves)
}

fn apply(context: &mut ShardContext<'_>, args: &Args<'_>, key: usize, payload: Payload) {
    let name = args.at(key);
    match payload {
        Payload::Present => context.moved_away(name, Event::generic("rename_from")),
        Payload::Value(parcel) => context.install(name, parcel, Event::generic("rename_to")),
        Payload::Return(parcel) => context.give_back(name, parcel),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use crate::driver::{NOW, run, run_later, shard};

    #[test]
    fn the_value_moves_with_its_expiry() {
        let mut shard = shard();
        run(&mut shard, "SET a 1 PX 100");
        run(&mut shard, "SET b 2");
        assert_eq!(run(&mut shard, "RENAME a b"), "+OK");
        assert_eq!(run(&mut shard, "EXISTS a"), ":0");
        assert_eq!(run(&mut shard, "GET b"), "$1 1");
        assert_eq!(
            run(&mut shard, "PEXPIRETIME b"),
            format!(":{}", NOW.0 + 100)
        );
        run(&mut shard, "SET c 3");
        assert_eq!(run(&mut shard, "RENAME c b"), "+OK");
        assert_eq!(
            run(&mut shard, "TTL b"),
            ":-1",
            "the old expiry was replaced together with the old value"
        );
    }

    #[test]
    fn a_missing_or_expired_source_is_an_error() {
        let mut shard = shard();
        for command in ["RENAME a b", "RENAMENX a b", "RENAME a a", "RENAMENX a a"] {
            assert_eq!(run(&mut shard, command), "-ERR no such key");
        }
        run(&mut shard, "SET a 1 PX 1");
        assert_eq!(run_later(&mut shard, "RENAME a b"), "-ERR no such key");
        assert_eq!(run(&mut shard, "DBSIZE"), ":0");
    }

    #[test]
    fn renaming_a_key_to_itself_changes_nothing() {
        let mut shard = shard();
        run(&mut shard, "SET a 1 PX 100");
        let changes = shard.changes;
        assert_eq!(run(&mut shard, "RENAME a a"), "+OK");
        assert_eq!(run(&mut shard, "RENAMENX a a"), ":0");
        assert_eq!(run(&mut shard, "PTTL a"), ":100");
        assert_eq!(shard.changes, changes);
    }

    #[test]
    fn renamenx_keeps_an_existing_target() {
        let mut shard = shard();
        run(&mut shard, "MSET a 1 b 2");
        let changes = shard.changes;
        assert_eq!(run(&mut shard, "RENAMENX a b"), ":0");
        assert_eq!(shard.changes, changes);
        assert_eq!(run(&mut shard, "MGET a b"), "*2 $1 1 $1 2");
        run(&mut shard, "PEXPIRE b 1");
        assert_eq!(
            run_later(&mut shard, "RENAMENX a b"),
            ":1",
            "an expired key counts as missing"
        );
        assert_eq!(run_later(&mut shard, "MGET a b"), "*2 $-1 $1 1");
    }
}
