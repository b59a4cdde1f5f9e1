//! HSETEX: sets all given fields with one expiry, or none of them if a condition fails.

use super::delete;
use super::expire;
use super::fields::{among_options, count_for};
use super::lifetime::log_text;
use crate::generic::expiration::EXPIRES_OR_KEEPS;
use crate::string::expiry_option::ExpiryUnit;
use engine::command::args::Args;
use engine::command::common_arguments::FIELDS_AND_VALUES;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::traits::{Release, Requires, Traits};
use engine::effect::event::Event;
use engine::effect::log_form::ShardLog;
use engine::resp::reply::ReplyWriter;
use engine::shard::clock::LifetimeStart;
use engine::shard::context::ShardContext;
use engine::shard::guard::{Guard, Survival};
use engine::time::UnixMillis;
use engine::value::collection::Collection;
use engine::value::hash::{Hash, NewExpiry};

pub(super) const HSETEX: Command = Command {
    head: Head::write("hsetex", Needs::Value, Route::ByKey)
        .effect(WriteEffect::in_place(Some(|args, _| {
            Options::parse(args, LifetimeStart::default()).map(drop)
        })))
        .requires(Requires::ForOptions(release_of_options))
        .with(Traits::TIMED),
    arity: Arity::AtLeast(6),
    docs: Docs::new(
        "hash",
        "8.0.0",
        "O(N) for N fields",
        "Sets fields of a hash and when they expire",
    )
    .arguments(&[
        Argument::key(),
        Argument::new(
            "key-condition",
            ArgumentKind::OneOf(&[Argument::word("nx", "NX"), Argument::word("xx", "XX")]),
        )
        .optional(),
        Argument::new(
            "condition",
            ArgumentKind::OneOf(&[Argument::word("fnx", "FNX"), Argument::word("fxx", "FXX")]),
        )
        .optional(),
        EXPIRES_OR_KEEPS,
        Argument::new(
            "fields",
            ArgumentKind::Block(&[
                Argument::new("numfields", ArgumentKind::Integer),
                FIELDS_AND_VALUES,
            ]),
        )
        .token("FIELDS"),
    ]),
    run: Run::OneShard(hsetex),
    ..super::set::HSET
};

const ONE_CONDITION: CommandError =
    CommandError::new("ERR Only one of FXX or FNX arguments can be specified");
const ONE_EXPIRY: CommandError =
    CommandError::new("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified");

/// Condition on the given fields: none exists (`FNX`) or all exist (`FXX`).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    None,
    All,
}

/// Arguments after the key.
struct Options<'a> {
    /// Valkey's `XX` or `NX`: whether the key must exist.
    key_exists: Option<bool>,
    condition: Option<Condition>,
    expiry: NewExpiry,
    /// Names and values, alternating.
    pairs: Args<'a>,
}

impl<'a> Options<'a> {
    fn parse(args: &Args<'a>, start: LifetimeStart) -> Result<Options<'a>, CommandError> {
        let (mut key_exists, mut condition, mut expiry) = (None, None, None);
        let width = |at| Ok(2 * count_for("hsetex", args, at)?);
        let pairs = among_options(args, 2, width, |at| {
            let unit = ExpiryUnit::of_option(args, at);
            if unit.is_some() || args.is(at, "keepttl") {
                expiry = Some(match unit {
                    _ if expiry.is_some() => return Err(ONE_EXPIRY),
                    None => NewExpiry::Keep,
                    Some(unit) => NewExpiry::At(unit.operand(args, at, start, "hsetex")?),
                });
            } else if args.is(at, "fnx") || args.is(at, "fxx") {
                condition = Some(match args.is(at, "fxx") {
                    _ if condition.is_some() => return Err(ONE_CONDITION),
                    true => Condition::All,
                    false => Condition::None,
                });
            } else if args.is(at, "nx") || args.is(at, "xx") {
                let exists = args.is(at, "xx");
                if key_exists.replace(exists) == Some(!exists) {
                    return Err(CommandError::SYNTAX);
                }
            } else {
                return Ok(0);
            }
            Ok(1 + usize::from(unit.is_some()))
        })?;
        Ok(Options {
            key_exists,
            condition,
            expiry: expiry.unwrap_or(NewExpiry::Clear),
            pairs,
        })
    }

    fn are_met(&self, hash: &Guard<'_, Hash>) -> bool {
        let mut get = hash.lookup(
            self.condition.map_or(0, |_| self.pairs.len() / 2),
            hash.due_by(),
        );
        let mut names = self.pairs.iter().step_by(2);
        match self.condition {
            _ if self.key_exists == Some(hash.is_empty()) => false,
            None => true,
            Some(Condition::None) => names.all(|name| get(name).is_none()),
            Some(Condition::All) => names.all(|name| get(name).is_some()),
        }
    }
}

fn hsetex(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let options = Options::parse(args, context.lifetime_start())?;
    let key = args.at(1);
    let mut hash = context.edit_or_create_fields::<Hash>(key, options.pairs.iter().step_by(2))?;
    if !options.are_met(&hash) {
        hash.leave();
        reply.integer(0);
        return Ok(());
    }
    reply.integer(1);
    hash.keep_fields(options.pairs.iter().step_by(2));
    let has_passed = matches!(options.expiry, NewExpiry::At(at) if at <= hash.due_by());
    let (fields, mut rules) = hash.with_hash_rules();
    fields.set_all(
        options.pairs.pairs(),
        if has_passed {
            NewExpiry::Clear
        } else {
            options.expiry
        },
        &mut rules,
    );
    if !has_passed {
        log(&mut hash, key, &options);
    }
    hash.counts(options.pairs.len() / 2);
    let names = || options.pairs.iter().step_by(2);
    let survival = hash.commit_fields(Event::hash("hset"), names);
    if has_passed {
        // As in Redis, subscribers see the fields come and go.
        let mut hash = context.edit_or_create::<Hash>(key)?;
        hash.keep_fields(names());
        delete_fields(hash, key, options.pairs);
    } else if survival == Survival::Kept && matches!(options.expiry, NewExpiry::At(_)) {
        context.also(key, expire::EVENT);
        context.shard().name_fields(names);
    }
    Ok(())
}

/// Deletes the given fields, because the expiry they would get has passed.
fn delete_fields(mut hash: Guard<'_, Hash>, key: &[u8], pairs: Args<'_>) {
    let now = hash.due_by();
    let names = pairs.iter().step_by(2);
    let deleted: Vec<&[u8]> = names.filter(|name| hash.remove(name, now)).collect();
    if deleted.is_empty() {
        return hash.leave();
    }
    hash.log()
        .instead(&[&[b"HDEL", key], deleted.as_slice()].concat());
    hash.counts(deleted.len());
    hash.count_expired_fields(deleted.len());
    hash.commit_fields(delete::EVENT, || deleted);
}

fn log(hash: &mut Guard<'_, Hash>, key: &[u8], options: &Options<'_>) {
    if !hash.log().is_read {
        return;
    }
    let words = [b"HSET", key].into_iter().chain(options.pairs.iter());
    hash.log().instead_owned(words.collect());
    let names = options.pairs.iter().step_by(2);
    match options.expiry {
        NewExpiry::Clear => {}
        NewExpiry::At(at) => log_expiry(hash.log(), key, at, &names.collect::<Vec<_>>()),
        NewExpiry::Keep => {
            for name in names {
                if let Some((_, Some(at))) = hash.get_timed(name, hash.due_by()) {
                    log_expiry(hash.log(), key, at, &[name]);
                }
            }
        }
    }
}

/// Logs the expiry of fields after their HSET. HSETEX would do both, but Redis 7.4 lacks it.
pub(super) fn log_expiry(log: &mut ShardLog, key: &[u8], at: UnixMillis, names: &[&[u8]]) {
    if log.is_read {
        let (at, count) = (log_text(at), names.len().to_string());
        let head = [
            b"HPEXPIREAT",
            key,
            at.as_bytes(),
            b"FIELDS",
            count.as_bytes(),
        ];
        log.instead(&[&head, names].concat());
    }
}

fn release_of_options(args: &Args<'_>) -> Option<Release> {
    let mut options = (2..args.len()).take_while(|at| !args.is(*at, "fields"));
    options
        .any(|at| args.is(at, "nx") || args.is(at, "xx"))
        .then_some(Release::Valkey9)
}
