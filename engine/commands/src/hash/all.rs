//! HGETALL, HKEYS and HVALS.

use crate::element::reply_text;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::packed::text::Text;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::hash::Hash;

pub(super) const HGETALL: Command = Command {
    head: Head::read("hgetall", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(2),
    flags: Flags::READONLY,
    tips: &["nondeterministic_output_order"],
    docs: docs("Returns all fields and values of a hash"),
    run: Run::OneShard(|context, args, reply| {
        let open: Open = |reply, fields| reply.map(fields);
        list(context, args, reply, open, |reply, name, value| {
            reply_text(reply, name);
            reply_text(reply, value);
        })
    }),
    ..super::get::HGET
};

pub(super) const HKEYS: Command = Command {
    head: Head::read("hkeys", Needs::Value, Route::ByKey),
    docs: docs("Returns all field names of a hash"),
    run: Run::OneShard(|context, args, reply| {
        list(context, args, reply, ARRAY, |reply, name, _| {
            reply_text(reply, name)
        })
    }),
    ..HGETALL
};

pub(super) const HVALS: Command = Command {
    head: Head::read("hvals", Needs::Value, Route::ByKey),
    docs: docs("Returns all values of a hash"),
    run: Run::OneShard(|context, args, reply| {
        list(context, args, reply, ARRAY, |reply, _, value| {
            reply_text(reply, value)
        })
    }),
    ..HGETALL
};

/// Writes the reply's header for a number of fields.
type Open = fn(&mut ReplyWriter<'_>, usize);

const ARRAY: Open = |reply, fields| reply.array(fields);
const KEY: &[Argument] = &[Argument::key()];

const fn docs(summary: &'static str) -> Docs {
    Docs::new("hash", "2.0.0", "O(N) for N fields", summary).arguments(KEY)
}

/// Replies with all fields: `open` writes the header, `show` writes each field.
#[inline]
fn list(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    open: Open,
    show: impl Fn(&mut ReplyWriter<'_>, Text<'_>, Text<'_>),
) -> Result<(), CommandError> {
    let now = context.due_by();
    let hash = context.read_as::<Hash>(args.at(1))?;
    open(reply, hash.map_or(0, |hash| hash.live_len(now)));
    for (name, value) in hash.into_iter().flat_map(|hash| hash.iter(now)) {
        show(reply, name, value);
    }
    Ok(())
}
