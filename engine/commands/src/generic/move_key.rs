//! MOVE: moves a key to another database. The key stays on its shard, as its slot does not depend on the database.

use super::target_db::target_db;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::traits::Databases;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

pub(super) const MOVE: Command = Command {
    head: Head::write("move", Needs::Value, Route::ByKey)
        .effect(WriteEffect::by_copy(Some(|args, limits| {
            target_db(args.at(2), limits).map(drop)
        })))
        .known_as(Known::Move)
        .databases(Databases::Target(2)),
    arity: Arity::Exactly(3),
    flags: Flags::WRITE.union(Flags::FAST),
    keys: &[KeySpec::at(1, KeyFlags::RW_ACCESS_UPDATE)],
    docs: Docs::new(
        "generic",
        "1.0.0",
        "O(1)",
        "Moves a key to another database",
    )
    .arguments(&[Argument::key(), Argument::new("db", ArgumentKind::Integer)]),
    run: Run::OneShard(move_key),
    ..super::rename::RENAME
};

fn move_key(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (key, target) = (args.at(1), target_db(args.at(2), context.limits())?);
    if target == context.db() {
        return Err(CommandError::SAME_OBJECT);
    }
    context.touch_quietly(key);
    let taken = context.in_db(target, |context| context.exists(key));
    let parcel = if taken { None } else { context.detach(key) };
    let moved = parcel.is_some();
    if let Some(parcel) = parcel {
        context.moved_away(key, Event::generic("move_from"));
        context.in_db(target, |context| {
            context.install(key, parcel, Event::generic("move_to"))
        });
    }
    reply.integer(moved.into());
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::driver::{NOW, run, run_in, run_later, shard};
    use engine::shard::DbIndex;

    #[test]
    fn a_key_moves_with_its_expiry() {
        let mut shard = shard();
        run(&mut shard, "SET a 1 PX 100");
        assert_eq!(run(&mut shard, "MOVE a 9"), ":1");
        assert_eq!(run(&mut shard, "MOVE a 9"), ":0");
        assert_eq!(
            run_in(&mut shard, DbIndex(9), "PEXPIRETIME a"),
            format!(":{}", NOW.0 + 100)
        );
        run(&mut shard, "SET a 2");
        assert_eq!(run(&mut shard, "MOVE a 9"), ":0", "the target exists");
        assert_eq!(
            run_later(&mut shard, "MOVE a 9"),
            ":1",
            "the target has expired"
        );
        assert_eq!(run_in(&mut shard, DbIndex(9), "GET a"), "$1 2");
    }

    #[test]
    fn bad_databases_are_refused_first() {
        let mut shard = shard();
        for (command, error) in [
            (
                "MOVE a 0",
                "-ERR source and destination objects are the same",
            ),
            ("MOVE a x", "-ERR value is not an integer or out of range"),
            ("MOVE a 16", "-ERR DB index is out of range"),
            ("MOVE a -1", "-ERR DB index is out of range"),
            (
                "MOVE a 2147483648",
                "-ERR value is out of range, value must between -2147483648 and 2147483647",
            ),
        ] {
            assert_eq!(run(&mut shard, command), error, "{command}");
        }
    }
}
