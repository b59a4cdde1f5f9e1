//! HEXPIRE, HPEXPIRE, HEXPIREAT and HPEXPIREAT: set the expiry of fields. An expiry in the past deletes them.
//!
//! Invariant: log entries have the same effect whenever they are replayed: they contain absolute times in milliseconds, or
//! deletions.

use super::delete;
use super::fields::{FIELDS, among_options, count, type_first};
use super::lifetime::log_text;
use crate::generic::expiration::CONDITION;
use crate::string::expiry_option::ExpiryUnit;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Handler, Run};
use engine::command::syntax::Check;
use engine::command::traits::Traits;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::guard::Guard;
use engine::time::UnixMillis;
use engine::value::hash::{Fate, Hash};

pub(super) const EVENT: Event = Event::hash("hexpire");

const EFFECT: WriteEffect = WriteEffect::in_place(Some(CHECK));

pub(super) const HEXPIRE: Command = row(
    Head::write("hexpire", Needs::Value, Route::ByKey)
        .effect(EFFECT)
        .with(Traits::TIMED),
    "Sets the time until fields of a hash expire, in seconds",
    &[
        Argument::key(),
        Argument::new("seconds", ArgumentKind::Integer),
        CONDITION,
        FIELDS,
    ],
    |context, args, reply| expire(context, args, reply, "hexpire", ExpiryUnit::Seconds),
);

pub(super) const HPEXPIRE: Command = row(
    Head::write("hpexpire", Needs::Value, Route::ByKey)
        .effect(EFFECT)
        .with(Traits::TIMED),
    "Sets the time until fields of a hash expire, in milliseconds",
    &[
        Argument::key(),
        Argument::new("milliseconds", ArgumentKind::Integer),
        CONDITION,
        FIELDS,
    ],
    |context, args, reply| expire(context, args, reply, "hpexpire", ExpiryUnit::Millis),
);

pub(super) const HEXPIREAT: Command = row(
    Head::write("hexpireat", Needs::Value, Route::ByKey)
        .effect(EFFECT)
        .with(Traits::TIMED),
    "Sets the Unix time at which fields of a hash expire, in seconds",
    &[
        Argument::key(),
        Argument::new("unix-time-seconds", ArgumentKind::UnixTime),
        CONDITION,
        FIELDS,
    ],
    |context, args, reply| expire(context, args, reply, "hexpireat", ExpiryUnit::UnixSeconds),
);

pub(super) const HPEXPIREAT: Command = row(
    Head::write("hpexpireat", Needs::Value, Route::ByKey)
        .effect(EFFECT)
        .with(Traits::TIMED),
    "Sets the Unix time at which fields of a hash expire, in milliseconds",
    &[
        Argument::key(),
        Argument::new("unix-time-milliseconds", ArgumentKind::UnixTime),
        CONDITION,
        FIELDS,
    ],
    |context, args, reply| expire(context, args, reply, "hpexpireat", ExpiryUnit::UnixMillis),
);

const fn row(
    head: Head,
    summary: &'static str,
    arguments: &'static [Argument],
    handler: Handler,
) -> Command {
    Command {
        head,
        arity: Arity::AtLeast(6),
        flags: Flags::WRITE.union(Flags::FAST),
        docs: Docs::new("hash", "7.4.0", "O(N) for N fields", summary).arguments(arguments),
        run: Run::OneShard(handler),
        ..super::set::HSET
    }
}

const NOT_POSITIVE: CommandError =
    CommandError::new("ERR Parameter `numFields` should be greater than 0");

const NO_FIELD: CommandError =
    CommandError::new("ERR FIELDS requires at least numfields and one field argument");
const SEVERAL_CONDITIONS: CommandError =
    CommandError::new("ERR Multiple condition flags specified");

bitflags::bitflags! {
    /// Conditions under which a field gets the new expiry.
    #[derive(Clone, Copy, PartialEq, Eq)]
    struct Condition: u8 {
        /// The field has no expiry.
        const NX = 1;
        /// The field has an expiry.
        const XX = 2;
        /// The field's expiry is earlier than the new one.
        const GT = 4;
        /// The field's expiry is later than the new one, or it has none.
        const LT = 8;
    }
}

impl Condition {
    fn allows(self, present: Option<UnixMillis>, new: UnixMillis) -> bool {
        let met = match present {
            None => Self::NX | Self::LT,
            Some(present) if present < new => Self::XX | Self::GT,
            Some(present) if present > new => Self::XX | Self::LT,
            Some(_) => Self::XX,
        };
        met.contains(self)
    }
}

/// Result for one field, with its number in the reply.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Missing = -2,
    Refused = 0,
    Set = 1,
    Deleted = 2,
}

fn condition_and_names<'a>(args: &Args<'a>) -> Result<(Condition, Args<'a>), CommandError> {
    let mut condition = Condition::empty();
    let width = |at| match at + 1 < args.len() {
        true => count(args, at).ok_or(NOT_POSITIVE),
        false => Err(NO_FIELD),
    };
    let names = among_options(args, 3, width, |at| {
        let found = Condition::all()
            .iter_names()
            .find(|(name, _)| args.is(at, name));
        condition.extend(found.map(|(_, flag)| flag));
        Ok(usize::from(found.is_some()))
    })?;
    // Valkey takes XX together with GT or LT.
    if condition.contains(Condition::GT | Condition::LT)
        || condition.contains(Condition::NX) && condition != Condition::NX
    {
        return Err(SEVERAL_CONDITIONS);
    }
    Ok((condition, names))
}

fn expire(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    command: &str,
    unit: ExpiryUnit,
) -> Result<(), CommandError> {
    let key = args.at(1);
    let at = type_first(
        unit.field_moment(args.at(2), context.lifetime_start(), command),
        context,
        args,
    )?;
    let (condition, names) = type_first(condition_and_names(args), context, args)?;
    reply.array(names.len());
    let Some(mut hash) = context.edit_fields::<Hash>(key, names.iter())? else {
        names
            .iter()
            .for_each(|_| reply.integer(Outcome::Missing as i64));
        return Ok(());
    };
    hash.keep_fields(names.iter());
    let (mut done, now) = (Vec::with_capacity(names.len()), hash.due_by());
    hash.change_all(names.iter(), now, |name, found| {
        let (outcome, fate) = match found {
            None => (Outcome::Missing, Fate::Stays),
            Some((_, present)) if !condition.allows(present, at) => (Outcome::Refused, Fate::Stays),
            Some(_) if at <= now => (Outcome::Deleted, Fate::Removed),
            Some(_) => (Outcome::Set, Fate::Expires(Some(at))),
        };
        if fate != Fate::Stays {
            done.push(name);
        }
        reply.integer(outcome as i64);
        fate
    });
    settle(hash, key, &done, at);
    Ok(())
}

/// Logs and commits the change of a hash whose fields `done` got the expiry `at`, or were deleted because `at` has passed.
pub(super) fn settle(mut hash: Guard<'_, Hash>, key: &[u8], done: &[&[u8]], at: UnixMillis) {
    if done.is_empty() {
        return hash.leave();
    }
    let is_past = at <= hash.due_by();
    if is_past {
        hash.count_expired_fields(done.len());
    }
    if hash.log().is_read {
        let (text, count) = (log_text(at), done.len().to_string());
        let head: &[&[u8]] = if is_past {
            &[b"HDEL", key]
        } else {
            &[
                b"HPEXPIREAT",
                key,
                text.as_bytes(),
                b"FIELDS",
                count.as_bytes(),
            ]
        };
        hash.log().instead(&[head, done].concat());
    }
    hash.counts(done.len());
    let event = if is_past { delete::EVENT } else { EVENT };
    hash.commit_fields(event, || done.iter().copied());
}

/// Checks the time as milliseconds since 1970, the form of logs. No other unit admits a larger number.
const CHECK: Check = |args, _| {
    ExpiryUnit::UnixMillis.field_moment(args.at(2), Default::default(), "hpexpireat")?;
    condition_and_names(args).map(drop)
};
