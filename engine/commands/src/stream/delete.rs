//! XDEL: deletes entries by id.

use super::id_argument::{check, id};
use super::pieces;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::stream::Stream;

pub(super) const XDEL: Command = Command {
    head: Head::write("xdel", Needs::Stream(pieces::deleted), Route::ByKey).effect(
        WriteEffect::keeps_key_in_place(Some(|args, _| check(args.skip(2).iter()))),
    ),
    arity: Arity::AtLeast(3),
    flags: Flags::WRITE.union(Flags::FAST),
    acl: Acl::STREAM,
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::DELETE))],
    tips: &[],
    docs: Docs::new(
        "stream",
        "5.0.0",
        "O(1) for each entry",
        "Deletes entries from a stream by their ids",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("id", ArgumentKind::String).multiple(),
    ]),
    run: Run::OneShard(xdel),
    subcommands: &[],
};

fn xdel(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let Some(mut guard) = context.edit::<Stream>(args.at(1))? else {
        reply.integer(0);
        return Ok(());
    };
    check(args.skip(2).iter())?;
    guard.keep_mark();
    let mut deleted = 0;
    for word in args.skip(2).iter() {
        let id = id(word)?;
        guard.keep_node_of(id);
        deleted += usize::from(guard.delete(id));
    }
    if deleted > 0 {
        guard.counts(deleted);
        guard.commit(Event::stream("xdel"));
    } else {
        guard.leave();
    }
    reply.count(deleted);
    Ok(())
}
