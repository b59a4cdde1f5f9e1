//! SPOP: removes random members. The log records which ones, so that a replay removes the same.

use engine::command::args::Args;
use engine::command::bounded_number::non_negative;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::syntax::key_and_count;
use engine::effect::event::Event;
use engine::effect::log_form::ShardLog;
use engine::effect::log_form::deletion;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;
use engine::value::set::{PackedMembers, Set};

use crate::element::reply_element;

const POPPED: Event = Event::set("spop");
/// Maximum number of members in one logged SREM.
const LOGGED_TOGETHER: usize = 1024;

pub(super) const SPOP: Command = Command {
    head: Head::write("spop", Needs::Value, Route::ByKey).effect(WriteEffect {
        undo: Undo::InPlace,
        removes: Removes::OneWithoutCount,
        check: Some(key_and_count),
    }),
    arity: Arity::AtLeast(2),
    keys: &[KeySpec::at(1, KeyFlags::RW_ACCESS_DELETE)],
    tips: &["nondeterministic_output"],
    docs: Docs::new(
        "set",
        "1.0.0",
        "O(1), with a count O(N) for N members returned",
        "Removes and returns random members of a set",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("count", ArgumentKind::Integer)
            .optional()
            .since("3.2.0"),
    ])
    .history(&[("3.2.0", "Takes a count.")]),
    run: Run::OneShard(pop),
    ..super::update::SREM
};

fn pop(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    match args.len() {
        2 => pop_one(context, args.at(1), reply),
        3 => pop_many(context, args.at(1), non_negative(args.at(2))?, reply),
        _ => Err(CommandError::SYNTAX),
    }
}

fn pop_one(
    context: &mut ShardContext<'_>,
    key: &[u8],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let Some(mut guard) = context.edit::<Set>(key)? else {
        reply.null();
        return Ok(());
    };
    guard.expect_pops(1);
    let (set, _, random) = guard.parts();
    let member = set.pop(random).unwrap_or_default();
    guard.keep_popped([member.as_slice()]);
    reply.bulk(&member);
    guard.log().instead(&[b"SREM", key, &member]);
    guard.commit(POPPED);
    Ok(())
}

fn pop_many(
    context: &mut ShardContext<'_>,
    key: &[u8],
    count: u64,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let Some(mut guard) = context.edit::<Set>(key)? else {
        reply.set(0);
        return Ok(());
    };
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    if count == 0 {
        reply.set(0);
        guard.leave();
    } else if count >= guard.len() {
        let len = guard.len();
        reply.set(len);
        guard.iter().for_each(|member| reply_element(reply, member));
        guard.leave();
        // Deletes the key instead of its members: a large set can then be freed in the background.
        let deletion = deletion(context.limits().lazy_server_del);
        context.log().instead(&[deletion, key]);
        context.delete(key, POPPED);
        context.counts(len);
        context.also(key, Event::DEL);
    } else {
        guard.expect_pops(count);
        let seed = guard.seed();
        let (set, limits, random) = guard.parts();
        let taken = set.pop_many(count, limits, seed, random);
        guard.keep_popped(taken.iter());
        reply.set(taken.len());
        taken.iter().for_each(|member| reply.bulk(member));
        log_removal(guard.log(), key, &taken);
        guard.counts(taken.len());
        guard.commit(POPPED);
    }
    Ok(())
}

fn log_removal(log: &mut ShardLog, key: &[u8], members: &PackedMembers) {
    if !log.is_read {
        return;
    }
    let members: Vec<&[u8]> = members.iter().collect();
    for some in members.chunks(LOGGED_TOGETHER) {
        let words: Vec<&[u8]> = [b"SREM".as_slice(), key]
            .into_iter()
            .chain(some.iter().copied())
            .collect();
        log.instead(&words);
    }
}
