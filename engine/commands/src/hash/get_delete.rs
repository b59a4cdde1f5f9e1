//! HGETDEL: returns the values of fields and deletes the fields.

use super::delete;
use super::fields::{FIELDS, names, type_first};
use crate::element::reply_field;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::hash::Hash;

pub(super) const HGETDEL: Command = Command {
    head: Head::write("hgetdel", Needs::Value, Route::ByKey)
        .effect(WriteEffect::in_place(Some(super::persist::CHECK))),
    arity: Arity::AtLeast(5),
    keys: &[KeySpec::at(1, KeyFlags::RW_ACCESS_DELETE)],
    docs: Docs::new(
        "hash",
        "8.0.0",
        "O(N) for N fields",
        "Returns the values of fields of a hash and deletes the fields",
    )
    .arguments(&[Argument::key(), FIELDS]),
    run: Run::OneShard(hgetdel),
    ..delete::HDEL
};

fn hgetdel(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (key, names) = (args.at(1), type_first(names(args, 2), context, args)?);
    reply.array(names.len());
    let Some(mut hash) = context.edit_fields::<Hash>(key, names.iter())? else {
        names.iter().for_each(|_| reply.null());
        return Ok(());
    };
    hash.keep_fields(names.iter());
    let now = hash.due_by();
    let mut deleted = Vec::new();
    for name in names.iter() {
        reply_field(reply, hash.get(name, now));
        if hash.remove(name, now) {
            deleted.push(name);
        }
    }
    if deleted.is_empty() {
        hash.leave();
        return Ok(());
    }
    hash.log()
        .instead(&[&[b"HDEL", key], deleted.as_slice()].concat());
    hash.counts(deleted.len());
    hash.commit_fields(delete::EVENT, || deleted);
    Ok(())
}
