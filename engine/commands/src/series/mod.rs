//! `TS.*`: time series. `engine/series/README.md` has the way of a sample and of a query.

mod add;
mod define;
mod nodes;
mod output;
mod pieces;
mod query;
mod read;
mod read_view;
pub(crate) mod related;
mod selection;
mod shard_search;
mod store;
mod syntax;

use crate::notation::text;
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::{Acl, Flags};
use engine::command::head::Head;
use engine::command::relation::{RULE_ACROSS_SLOTS, Relation, Widens};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Handler, Run, Steps};
use engine::key::slot::Slot;
use engine::value::series::Series;
use related::{uses_related, wide_steps};
use store::{Circumstances, SeriesHandler, Store};

pub(super) const FAMILY: &[&Command] = &[
    &define::CREATE,
    &define::ALTER,
    &define::CREATERULE,
    &define::DELETERULE,
    &add::ADD,
    &add::MADD,
    &add::INCRBY,
    &add::DECRBY,
    &add::DEL,
    &read::GET,
    &read::INFO,
    &read::RANGE,
    &read::REVRANGE,
    &query::MGET,
    &query::MRANGE,
    &query::MREVRANGE,
    &query::QUERYINDEX,
    &query::PART,
];

const MISSING: CommandError = CommandError::new("ERR TSDB: the key does not exist");
/// RedisTimeSeries puts its own code before that of Redis.
const WRONG_TYPE: CommandError =
    CommandError::new("ERR WRONGTYPE Operation against a key holding the wrong kind of value");
/// See [`Store::has_key`].
pub(super) const RULE_OUT_OF_REACH: CommandError = CommandError::new(
    "TRYAGAIN TSDB: a compaction rule of the key was just created, or its keys are moving to another node",
);

const WRITES: Flags = Flags::WRITE.union(Flags::DENYOOM);
const KEY: Argument = Argument::key();
const FROM: Argument = text("fromTimestamp");
const TO: Argument = text("toTimestamp");
const OPTIONS: Argument = text("option").optional().multiple();

const fn docs(
    complexity: &'static str,
    summary: &'static str,
    arguments: &'static [Argument],
) -> Docs {
    Docs::new("timeseries", "8.0.0", complexity, summary).arguments(arguments)
}

const fn row(head: Head, arity: Arity, flags: Flags, handler: Handler, docs: Docs) -> Command {
    Command {
        acl: Acl::TIMESERIES,
        ..super::keyed::row(head, arity, flags, handler, docs)
    }
}

/// The handler for a command whose keys have no related ones.
macro_rules! alone {
    ($handler:expr) => {
        |context, args, reply| $handler(&mut super::related::OnShard::alone(context), args, reply)
    };
}
use alone;

fn words_from<'a>(args: &Args<'a>, first: usize) -> Vec<&'a [u8]> {
    args.skip(first).iter().collect()
}

/// The series at a key that a rule names, if it still is one.
fn related_series<'s>(store: &'s mut dyn Store, key: &[u8]) -> CommandResult<Option<&'s Series>> {
    if !store.has_key(key) {
        return Err(RULE_OUT_OF_REACH);
    }
    Ok(store.get(key).unwrap_or_default())
}

/// True if a rule is [in force](engine::series::settings::Relations).
fn is_in_force(store: &mut dyn Store, source: &[u8], target: &[u8]) -> CommandResult<bool> {
    Ok(related_series(store, source)?
        .is_some_and(|series| series.settings().rule_for(target).is_some())
        && related_series(store, target)?
            .is_some_and(|series| series.settings().source() == Some(source)))
}

/// True if the keys are in different slots of a cluster, so that a slot move could break a rule between them.
fn may_part(circumstances: Circumstances, one: &[u8], other: &[u8]) -> bool {
    circumstances.minds_slots && Slot::of(one) != Slot::of(other)
}

/// A clone of a series without the rules that are no longer in force.
fn pruned(store: &mut dyn Store, key: &[u8]) -> CommandResult<Series> {
    let mut series = store.get(key)?.ok_or(MISSING)?.clone();
    for other in series.settings().clone().related() {
        if !is_in_force(store, key, other)? && !is_in_force(store, other, key)? {
            series.forget(other);
        }
    }
    Ok(series)
}
