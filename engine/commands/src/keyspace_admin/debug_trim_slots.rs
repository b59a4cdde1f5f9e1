//! DEBUG TRIM-SLOTS: deletes the keys of hash slots. TRIMSLOTS of Redis 8 and CLUSTER FLUSHSLOT of Valkey 9 run in this form
//! when they come from a primary or a file.

use std::ops::RangeInclusive;

use super::debug_flags::DEBUG_FLAGS;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Known, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Join, Run};
use engine::effect::event::Event;
use engine::key::slot::Slot;
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;
use engine::shard::context::ShardContext;

const BAD_SLOT: CommandError = CommandError::new("ERR Invalid or out of range slot");

pub(super) const TRIM_SLOTS: Command = Command {
    head: Head::write("trim-slots", Needs::Nothing, Route::Local)
        .effect(WriteEffect {
            undo: Undo::Impossible,
            removes: Removes::Anything,
            check: Some(|args, _| ranges(args).map(drop)),
        })
        .known_as(Known::DebugTrimSlots),
    arity: Arity::AtLeast(4),
    flags: DEBUG_FLAGS.union(Flags::WRITE),
    acl: Acl::empty(),
    keys: &[],
    tips: &[],
    docs: Docs::new(
        "server",
        "1.0.0",
        "O(N) with N keys in the slots",
        "Deletes the keys of ranges of hash slots in all databases",
    )
    .arguments(&[Argument::new(
        "range",
        ArgumentKind::Block(&[
            Argument::new("first", ArgumentKind::Integer),
            Argument::new("last", ArgumentKind::Integer),
        ]),
    )
    .multiple()]),
    run: Run::EveryShard {
        validate: |args| ranges(args).map(drop),
        part: trim,
        join: Join::First,
    },
    subcommands: &[],
};

fn ranges(args: &Args<'_>) -> Result<Vec<RangeInclusive<u16>>, CommandError> {
    let slot = |at| {
        let number = integer(args.get(at).ok_or(CommandError::SYNTAX)?)?;
        let number = u16::try_from(number).ok();
        number
            .filter(|number| *number < Slot::COUNT)
            .ok_or(BAD_SLOT)
    };
    let range = |at| {
        let range = slot(at)?..=slot(at + 1)?;
        if range.is_empty() {
            Err(BAD_SLOT)
        } else {
            Ok(range)
        }
    };
    (2..args.len()).step_by(2).map(range).collect()
}

fn trim(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let ranges = ranges(args)?;
    context.log().nothing();
    for db in (0..context.limits().databases).map(DbIndex) {
        context.in_db(db, |context| {
            if !context.database().is_empty() {
                let slots = ranges.iter().cloned().flatten().filter_map(Slot::new);
                slots.for_each(|slot| delete_keys(context, slot));
            }
        });
    }
    reply.ok();
    Ok(())
}

/// Logs each deletion as DEL, so that every version of Redis can read the log.
fn delete_keys(context: &mut ShardContext<'_>, slot: Slot) {
    let (db, mut keys) = (context.db(), Vec::<Box<[u8]>>::new());
    let database = context.database();
    database.for_each_in_slot(slot, &mut |entry| keys.push(entry.key().into()));
    context.shard().hidden.was_flushed |= !keys.is_empty() && context.hidden().contains(slot);
    for key in keys {
        if context.delete(&key, Event::DEL) {
            context.log().expired(db, &key, false);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::driver::{run, run_in, shard};
    use engine::shard::DbIndex;

    #[test]
    fn only_the_keys_of_the_slots_are_deleted() {
        let mut shard = shard();
        // The tags have the slots 3300, 7365 and 15495.
        run(&mut shard, "MSET {b}1 1 {b}2 2 {c} 3 {a} 4");
        run_in(&mut shard, DbIndex(5), "SET {b}3 3");
        assert_eq!(
            run(&mut shard, "DEBUG TRIM-SLOTS 3300 3300 15000 16383"),
            "+OK"
        );
        assert_eq!(run(&mut shard, "KEYS *"), "*1 $3 {c}");
        assert_eq!(run_in(&mut shard, DbIndex(5), "DBSIZE"), ":0");
        for ranges in ["0 16384", "9 8", "-1 5", "0 16383 1"] {
            let reply = run(&mut shard, &format!("DEBUG TRIM-SLOTS {ranges}"));
            assert!(reply.starts_with("-ERR"), "{ranges}");
        }
        assert_eq!(run(&mut shard, "DBSIZE"), ":1");
    }
}
