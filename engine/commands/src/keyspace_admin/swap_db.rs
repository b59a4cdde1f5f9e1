//! SWAPDB: swaps two databases, on all shards at the same position of the global order.

use engine::command::args::Args;
use engine::command::bounded_number::int32;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Known, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Join, Run};
use engine::command::traits::Databases;
use engine::limits::Limits;
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;
use engine::shard::context::ShardContext;

const BAD_FIRST: CommandError = CommandError::new("ERR invalid first DB index");
const BAD_SECOND: CommandError = CommandError::new("ERR invalid second DB index");

pub(super) const SWAPDB: Command = Command {
    head: Head::write("swapdb", Needs::Nothing, Route::ByKey)
        .effect(WriteEffect {
            undo: Undo::Impossible,
            removes: Removes::Anything,
            check: Some(|args, limits| databases(args, limits).map(drop)),
        })
        .known_as(Known::SwapDb)
        .databases(Databases::Arguments),
    arity: Arity::Exactly(3),
    flags: Flags::WRITE.union(Flags::FAST),
    acl: Acl::KEYSPACE.union(Acl::DANGEROUS),
    keys: &[],
    tips: &[],
    docs: Docs::new(
        "server",
        "4.0.0",
        "O(N) for N clients that watch keys or are blocked on them",
        "Swaps two databases",
    )
    .arguments(&[
        Argument::new("index1", ArgumentKind::Integer),
        Argument::new("index2", ArgumentKind::Integer),
    ]),
    run: Run::EveryShard {
        validate: |args| numbers(args).map(|_| ()),
        part: swap,
        join: Join::First,
    },
    subcommands: &[],
};

fn numbers(args: &Args<'_>) -> Result<[i32; 2], CommandError> {
    Ok([
        int32(args.at(1)).map_err(|_| BAD_FIRST)?,
        int32(args.at(2)).map_err(|_| BAD_SECOND)?,
    ])
}

fn databases(args: &Args<'_>, limits: &Limits) -> Result<[DbIndex; 2], CommandError> {
    let existing = |number| {
        u32::try_from(number)
            .ok()
            .filter(|db| *db < limits.databases)
    };
    match numbers(args)?.map(existing) {
        [Some(one), Some(other)] => Ok([DbIndex(one), DbIndex(other)]),
        _ => Err(CommandError::DB_OUT_OF_RANGE),
    }
}

fn swap(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let [one, other] = databases(args, context.limits())?;
    let now = context.now();
    context.shard().swap(one, other, now);
    reply.ok();
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::driver::{run, run_in, shard};
    use engine::shard::DbIndex;

    #[test]
    fn swapdb_exchanges_the_keys() {
        let mut shard = shard();
        run(&mut shard, "MSET a 1 b 2");
        run_in(&mut shard, DbIndex(1), "SET c 3");
        assert_eq!(run(&mut shard, "SWAPDB 0 1"), "+OK");
        assert_eq!(run(&mut shard, "KEYS *"), "*1 $1 c");
        assert_eq!(run_in(&mut shard, DbIndex(1), "DBSIZE"), ":2");
        assert_eq!(run(&mut shard, "SWAPDB 0 0"), "+OK");
        assert_eq!(run(&mut shard, "DBSIZE"), ":1");
    }

    #[test]
    fn bad_numbers_are_refused() {
        let mut shard = shard();
        for (command, error) in [
            ("SWAPDB x 1", "-ERR invalid first DB index"),
            ("SWAPDB 1 x", "-ERR invalid second DB index"),
            ("SWAPDB 99999999999 1", "-ERR invalid first DB index"),
            ("SWAPDB 0 16", "-ERR DB index is out of range"),
            ("SWAPDB -1 0", "-ERR DB index is out of range"),
        ] {
            assert_eq!(run(&mut shard, command), error, "{command}");
        }
    }
}
