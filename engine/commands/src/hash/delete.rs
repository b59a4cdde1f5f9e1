//! HDEL.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::traits::Traits;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::guard::Guard;
use engine::value::collection::Collection;
use engine::value::hash::Hash;

pub(super) const EVENT: Event = Event::hash("hdel");

pub(super) const HDEL: Command = Command {
    head: Head::write("hdel", Needs::Value, Route::ByKey)
        .effect(WriteEffect {
            undo: Undo::InPlace,
            removes: Removes::OnePerArgument,
            check: None,
        })
        .with(Traits::LOGS_EXPIRY),
    arity: Arity::AtLeast(3),
    flags: Flags::WRITE.union(Flags::FAST),
    acl: Acl::HASH,
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::DELETE))],
    tips: &[],
    docs: Docs::new(
        "hash",
        "2.0.0",
        "O(N) for N fields",
        "Deletes fields of a hash",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("field", ArgumentKind::String).multiple(),
    ])
    .history(&[("2.4.0", "Takes several fields.")]),
    run: Run::OneShard(hdel),
    subcommands: &[],
};

fn hdel(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let Some(mut hash) = context.edit_fields::<Hash>(args.at(1), args.skip(2).iter())? else {
        reply.integer(0);
        return Ok(());
    };
    let mut reported = Vec::new();
    let deleted = delete(&mut hash, args.skip(2), &mut reported);
    if deleted > 0 {
        hash.counts(deleted);
        hash.commit_fields(EVENT, || reported);
    } else {
        hash.leave();
    }
    reply.count(deleted);
    Ok(())
}

/// Deletes the named fields. Returns how many existed, and adds those to `reported` if notifications name fields.
fn delete<'a>(hash: &mut Guard<'_, Hash>, names: Args<'a>, reported: &mut Vec<&'a [u8]>) -> usize {
    hash.keep_fields(names.iter());
    let now = hash.due_by();
    let mut deleted = 0;
    for name in names.iter() {
        if hash.remove(name, now) {
            deleted += 1;
            if hash.reports_fields() {
                reported.push(name);
            }
        }
        if hash.is_empty() {
            break;
        }
    }
    deleted
}
