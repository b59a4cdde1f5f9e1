//! PFADD: adds elements to a HyperLogLog.

use super::event::EVENT;
use crate::string::stored::raw;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::hyperloglog::{self, Problem};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::{ShardContext, Ttl};

pub(super) const PFADD: Command = Command {
    head: Head::write("pfadd", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_by_copy(None)),
    arity: Arity::AtLeast(2),
    flags: Flags::WRITE.union(Flags::DENYOOM).union(Flags::FAST),
    acl: Acl::HYPERLOGLOG,
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::INSERT))],
    tips: &[],
    docs: Docs::new(
        "hyperloglog",
        "2.8.9",
        "O(1) for every element",
        "Adds elements to a HyperLogLog, or creates it",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("element", ArgumentKind::String)
            .optional()
            .multiple(),
    ]),
    run: Run::OneShard(pfadd),
    subcommands: &[],
};

fn pfadd(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (key, sparse_max) = (
        args.at(1),
        context.limits().values.hll_sparse_max_bytes as usize,
    );
    let Some(mut string) = context.edit_string(key)? else {
        let mut bytes = hyperloglog::empty();
        let (changed, result) = add_all(&mut bytes, &args.skip(2), sparse_max);
        result?;
        hyperloglog::forget(&mut bytes);
        context.put(key, raw(bytes), Ttl::Clear, EVENT);
        context.counts(1 + changed);
        reply.integer(1);
        return Ok(());
    };
    // Mutable access makes a copy of the whole sketch for the undo of a script, or for a running snapshot.
    let elements = args.skip(2);
    let passed = string
        .get()
        .with_bytes(|bytes| hyperloglog::count_without_effect(bytes, elements.iter()))?;
    if passed > 0 && passed == elements.len() {
        string.leave();
        reply.integer(0);
        return Ok(());
    }
    let bytes = string.bytes_mut();
    let (changed, result) = add_all(bytes, &elements.skip(passed), sparse_max);
    if changed > 0 {
        hyperloglog::forget(bytes);
        string.counts(changed);
        string.commit(EVENT);
    } else {
        string.leave();
    }
    // If the value turns out to be damaged, elements added before that point stay and were logged.
    result?;
    reply.integer((changed > 0).into());
    Ok(())
}

/// Adds all elements. Returns the number of those that changed a register.
fn add_all(
    bytes: &mut Vec<u8>,
    elements: &Args<'_>,
    sparse_max: usize,
) -> (usize, Result<(), Problem>) {
    let mut changed = 0;
    for element in elements.iter() {
        match hyperloglog::add(bytes, element, sparse_max) {
            Ok(raised) => changed += usize::from(raised),
            Err(problem) => return (changed, Err(problem)),
        }
    }
    (changed, Ok(()))
}
