//! HGETEX: returns the values of fields and sets or removes their expiry.

use super::expire::settle;
use super::fields::{FIELDS, among_options, count_for, type_first};
use super::persist;
use crate::element::reply_field;
use crate::generic::expiration::EXPIRES_OR_PERSISTS;
use crate::string::expiry_option::ExpiryUnit;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

use engine::shard::clock::LifetimeStart;
use engine::time::UnixMillis;
use engine::value::hash::{Fate, Hash};

pub(super) const HGETEX: Command = Command {
    head: Head::write("hgetex", Needs::Value, Route::ByKey)
        .effect(WriteEffect::in_place(Some(|args, _| {
            parse(args, LifetimeStart::default()).map(drop)
        })))
        .with(Traits::TIMED),
    arity: Arity::AtLeast(5),
    keys: &[
        KeySpec::at(1, KeyFlags::RW_ACCESS_UPDATE).note("RW and UPDATE because it changes the TTL")
    ],
    docs: Docs::new(
        "hash",
        "8.0.0",
        "O(N) for N fields",
        "Returns the values of fields of a hash and can change when they expire",
    )
    .arguments(&[Argument::key(), EXPIRES_OR_PERSISTS, FIELDS]),
    run: Run::OneShard(hgetex),
    ..super::delete::HDEL
};

/// Change to the expiry of the fields.
#[derive(Clone, Copy)]
enum Change {
    None,
    Persist,
    At(UnixMillis),
}

const ONE_EXPIRY: CommandError =
    CommandError::new("ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified");

/// Returns the change and the names of the fields.
fn parse<'a>(args: &Args<'a>, start: LifetimeStart) -> Result<(Change, Args<'a>), CommandError> {
    let mut change = Change::None;
    let width = |at| count_for("hgetex", args, at);
    let names = among_options(args, 2, width, |at| {
        let unit = ExpiryUnit::of_option(args, at);
        change = match unit {
            None if !args.is(at, "persist") => return Ok(0),
            _ if !matches!(change, Change::None) => return Err(ONE_EXPIRY),
            None => Change::Persist,
            Some(unit) => Change::At(unit.operand(args, at, start, "hgetex")?),
        };
        Ok(1 + usize::from(unit.is_some()))
    })?;
    Ok((change, names))
}

fn hgetex(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (change, names) = type_first(parse(args, context.lifetime_start()), context, args)?;
    let key = args.at(1);
    let Some(mut hash) = context.edit_fields::<Hash>(key, names.iter())? else {
        reply.array(names.len());
        names.iter().for_each(|_| reply.null());
        return Ok(());
    };
    reply.array(names.len());
    hash.keep_fields(names.iter());
    let (mut done, now) = (Vec::with_capacity(names.len()), hash.due_by());
    hash.change_all(names.iter(), now, |name, found| {
        reply_field(reply, found.map(|(value, _)| value));
        let fate = match (change, found) {
            (Change::Persist, Some((_, Some(_)))) => Fate::Expires(None),
            (Change::At(at), Some(_)) if at <= now => Fate::Removed,
            (Change::At(at), Some(_)) => Fate::Expires(Some(at)),
            _ => return Fate::Stays,
        };
        done.push(name);
        fate
    });
    match change {
        Change::None => hash.leave(),
        Change::At(at) => settle(hash, key, &done, at),
        Change::Persist if done.is_empty() => hash.leave(),
        Change::Persist => {
            let count = done.len().to_string();
            let head: &[&[u8]] = &[b"HPERSIST", key, b"FIELDS", count.as_bytes()];
            hash.log().instead(&[head, &done].concat());
            hash.counts(done.len());
            hash.commit_fields(persist::EVENT, || done);
        }
    }
    Ok(())
}
