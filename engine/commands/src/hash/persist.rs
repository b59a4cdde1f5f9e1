//! HPERSIST: removes the expiry of fields.

use super::fields::{FIELDS, names, type_first};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::command::syntax::Check;
use engine::command::traits::Traits;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

use engine::value::hash::{Fate, Hash};

pub(super) const EVENT: Event = Event::hash("hpersist");

pub(super) const HPERSIST: Command = Command {
    head: Head::write("hpersist", Needs::Value, Route::ByKey)
        .effect(WriteEffect::in_place(Some(CHECK)))
        .with(Traits::TIMED),
    arity: Arity::AtLeast(5),
    flags: Flags::WRITE.union(Flags::FAST),
    docs: Docs::new(
        "hash",
        "7.4.0",
        "O(N) for N fields",
        "Removes the expiration of fields of a hash",
    )
    .arguments(&[Argument::key(), FIELDS]),
    run: Run::OneShard(hpersist),
    ..super::set::HSET
};

const MISSING: i64 = -2;
const HAD_NONE: i64 = -1;
const PERSISTED: i64 = 1;

fn hpersist(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let names = type_first(names(args, 2), context, args)?;
    reply.array(names.len());
    let Some(mut hash) = context.edit_fields::<Hash>(args.at(1), names.iter())? else {
        names.iter().for_each(|_| reply.integer(MISSING));
        return Ok(());
    };
    hash.keep_fields(names.iter());
    let (mut changed, now) = (Vec::new(), hash.due_by());
    hash.change_all(names.iter(), now, |name, found| {
        let (outcome, fate) = match found {
            None => (MISSING, Fate::Stays),
            Some((_, None)) => (HAD_NONE, Fate::Stays),
            Some((_, Some(_))) => {
                changed.push(name);
                (PERSISTED, Fate::Expires(None))
            }
        };
        reply.integer(outcome);
        fate
    });
    if changed.is_empty() {
        hash.leave();
    } else {
        hash.commit_fields(EVENT, || changed);
    }
    Ok(())
}

pub(super) const CHECK: Check = |args, _| names(args, 2).map(drop);
