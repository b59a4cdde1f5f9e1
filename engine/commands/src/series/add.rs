//! TS.ADD, TS.MADD, TS.INCRBY, TS.DECRBY and TS.DEL: the samples of a series, and of the targets of its rules.

use super::define::{new_series, store_new};
use super::*;
use engine::command::head::{Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::Join;
use engine::command::syntax::Check;
use engine::command::value_use::WantPieces;
use engine::effect::event::Event;
use engine::resp::double::DoubleText;
use engine::resp::reply::ReplyWriter;
use engine::series::options::{self, Words};
use engine::series::settings::Policy;
use engine::series::{Sample, Span};
use engine::shard::{DbIndex, Shard};
use engine::time::UnixMillis;
use engine::value::series::Compacted;

const NOT_A_SERIES: CommandError = CommandError::new("ERR TSDB: the key is not a TSDB key");
const TIME: Argument = text("timestamp");
const VALUE: Argument = Argument::new("value", ArgumentKind::Double);
/// Milliseconds by which the time of a tick is taken to lag behind that of another core.
const MAX_CLOCK_LAG: u64 = 1000;
const PER_RULE: &str = "O(N) for N rules";

const fn head(
    name: &'static str,
    pieces: WantPieces<Series>,
    check: Check,
    relation: &'static Relation,
) -> Head {
    Head::write(name, Needs::Series(pieces), Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(Some(check)))
        .relating(relation)
}

pub(super) const ADD: Command = row(
    head(
        "ts.add",
        pieces::added,
        |args, _| parse_sample(args, 1, 0).map(drop),
        &Relation {
            spares_related: Some(spares_targets),
            ..uses_related!(WRITE, add)
        },
    ),
    Arity::AtLeast(4),
    WRITES,
    alone!(add),
    docs(
        PER_RULE,
        "Adds a sample to a time series, which it creates if needed",
        syntax::ADD,
    ),
);

pub(super) const MADD: Command = Command {
    head: head(
        "ts.madd",
        pieces::added,
        |args, _| check_triples(args),
        &uses_related!(WRITE, add_many),
    ),
    keys: &[KeySpec::range(
        1,
        -1,
        3,
        KeyFlags::RW.union(KeyFlags::UPDATE),
    )],
    run: Run::PerKey {
        validate: check_triples,
        part: alone!(add_many),
        width: 3,
        join: Join::ByKey,
    },
    docs: docs(
        "O(N*M) for N samples and M rules",
        "Adds samples to existing time series",
        &[Argument::new("sample", ArgumentKind::Block(&[KEY, TIME, VALUE])).multiple()],
    ),
    ..ADD
};

const INCREASE: SeriesHandler =
    |store, args, reply| shift(store, args, reply, "ts.incrby", parse_amount(args)?);
const DECREASE: SeriesHandler =
    |store, args, reply| shift(store, args, reply, "ts.decrby", -parse_amount(args)?);

pub(super) const INCRBY: Command = row(
    head(
        "ts.incrby",
        pieces::shifted,
        |args, _| parse_amount(args).map(drop),
        &uses_related!(WRITE, INCREASE),
    ),
    Arity::AtLeast(3),
    WRITES,
    alone!(INCREASE),
    docs(
        PER_RULE,
        "Adds a sample that exceeds the newest one by an amount",
        syntax::INCREMENT,
    ),
);

pub(super) const DECRBY: Command = row(
    head(
        "ts.decrby",
        pieces::shifted,
        |args, _| parse_amount(args).map(drop),
        &uses_related!(WRITE, DECREASE),
    ),
    Arity::AtLeast(3),
    WRITES,
    alone!(DECREASE),
    docs(
        PER_RULE,
        "Adds a sample that is below the newest one by an amount",
        syntax::INCREMENT,
    ),
);

pub(super) const DEL: Command = row(
    head(
        "ts.del",
        pieces::deleted,
        |args, _| parse_span(args).map(drop),
        &uses_related!(WRITE, delete),
    ),
    Arity::Exactly(4),
    Flags::WRITE,
    alone!(delete),
    docs(
        "O(N) for N chunks",
        "Deletes the samples between two timestamps",
        &[KEY, FROM, TO],
    ),
);

/// The sample after the key with this index.
fn parse_sample(args: &Args<'_>, key: usize, now: u64) -> CommandResult<Sample> {
    Ok(Sample {
        value: options::value(args.at(key + 2))?,
        time: options::timestamp(args.at(key + 1), now)?,
    })
}

/// True if a TS.ADD that runs now needs no other key, as its sample stays within the open buckets.
fn spares_targets(args: &Args<'_>, shard: &Shard, db: DbIndex, now: UnixMillis) -> bool {
    shard
        .hot_value_as::<Series>(db, args.at(1))
        .zip(options::timestamp(args.at(2), now.0.max(0) as u64).ok())
        .is_some_and(|(series, time)| !series.may_write_targets(time))
}

fn parse_amount(args: &Args<'_>) -> CommandResult<f64> {
    options::number(args.at(2)).ok_or(CommandError::new(
        "ERR TSDB: invalid increase/decrease value",
    ))
}

pub(super) fn parse_span(args: &Args<'_>) -> CommandResult<Span> {
    Ok(options::span(args.at(2), args.at(3))?)
}

fn check_triples(args: &Args<'_>) -> CommandResult {
    if args.len() % 3 == 1 {
        Ok(())
    } else {
        Err(CommandError::arity("ts.madd"))
    }
}

/// A sample as the log gets it: with a fixed time, and in the syntax of JSON, as RedisTimeSeries refuses numbers such as `.5`.
struct Logged {
    time: String,
    value: DoubleText,
}

impl Logged {
    fn of(sample: Sample) -> Logged {
        Logged {
            time: sample.time.to_string(),
            value: DoubleText::new(sample.value),
        }
    }

    fn words(&self) -> [&[u8]; 2] {
        [self.time.as_bytes(), self.value.as_bytes()]
    }
}

/// A sample on its way into a series.
struct Addition<'a> {
    key: &'a [u8],
    sample: Sample,
    /// Replaces the policy of the series.
    policy: Option<Policy>,
    event: &'static str,
}

impl Addition<'_> {
    fn create(&self, store: &mut dyn Store, options: Words<'_>) -> CommandResult<u64> {
        let mut series = new_series(self.key, options, store.circumstances().defaults)?;
        series.add(self.sample, Policy::Last)?;
        store_new(store, self.event, &series)?;
        Ok(self.sample.time)
    }

    /// Returns the timestamp for the reply, or None if the key is missing.
    fn run(&self, store: &mut dyn Store) -> CommandResult<Option<u64>> {
        let Addition { key, sample, .. } = *self;
        let defaults = store.circumstances().defaults;
        let Some(series) = store.get(key).map_err(|_| NOT_A_SERIES)? else {
            return Ok(None);
        };
        if sample.time < series.retention_start() {
            return Err(CommandError::new(
                "ERR TSDB: Timestamp is older than retention",
            ));
        }
        let tuning = &series.settings().tuning;
        let policy = self.policy.unwrap_or(tuning.policy_with(&defaults));
        if policy == Policy::Last
            && series.settings().source().is_none()
            && let Some(newest) = series.newest()
            && sample
                .time
                .checked_sub(newest.time)
                .is_some_and(|later| later <= tuning.ignored_time)
            && (sample.value - newest.value).abs() <= tuning.ignored_value
        {
            return Ok(Some(newest.time));
        }
        if series.may_write_targets(sample.time)
            && !series
                .settings()
                .clone()
                .related()
                .all(|other| store.has_key(other))
        {
            return Err(RULE_OUT_OF_REACH);
        }
        let mut compacted = Vec::new();
        store.change(key, Event::module(self.event), &mut |series| {
            series
                .add(sample, policy)
                .map(|outputs| compacted = outputs)
        })?;
        write_targets(store, key, compacted)?;
        Ok(Some(sample.time))
    }
}

fn write_targets(store: &mut dyn Store, source: &[u8], compacted: Vec<Compacted>) -> CommandResult {
    for Compacted { target, output } in compacted {
        if is_in_force(store, source, &target)? {
            store.change(&target, Event::module("ts.add:dest"), &mut |series| {
                series.take_output(output)
            })?;
        }
    }
    Ok(())
}

fn add(store: &mut dyn Store, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> CommandResult {
    let circumstances = store.circumstances();
    let words = words_from(args, 4);
    let addition = Addition {
        key: args.at(1),
        sample: parse_sample(args, 1, circumstances.now)?,
        policy: options::policy(&words, "on_duplicate")?,
        event: "ts.add",
    };
    let added = addition.run(store)?;
    reply.integer(added.map_or_else(|| addition.create(store, &words), Ok)? as i64);
    if circumstances.is_logged {
        let sample = Logged::of(addition.sample);
        let mut logged = [[b"TS.ADD", args.at(1)], sample.words()].concat();
        if let Some(policy) = addition.policy {
            logged.extend([b"ON_DUPLICATE", policy.name().as_bytes()]);
        }
        store.log(&logged);
    }
    Ok(())
}

fn add_many(store: &mut dyn Store, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> CommandResult {
    check_triples(args)?;
    let circumstances = store.circumstances();
    let mut added = Vec::new();
    reply.array(args.len() / 3);
    for at in (1..args.len()).step_by(3) {
        let key = args.at(at);
        let add = |sample| {
            let addition = Addition {
                key,
                sample,
                policy: None,
                event: "ts.add",
            };
            let time = addition.run(store)?.ok_or(NOT_A_SERIES)?;
            if circumstances.is_logged {
                added.push((key, Logged::of(sample)));
            }
            Ok(time)
        };
        match parse_sample(args, at, circumstances.now).and_then(add) {
            Ok(time) => reply.integer(time as i64),
            Err(error) => reply.error(error.line()),
        }
    }
    if !added.is_empty() {
        let mut logged = vec![&b"TS.MADD"[..]];
        for (key, sample) in &added {
            logged.push(key);
            logged.extend(sample.words());
        }
        store.log(&logged);
    }
    Ok(())
}

fn shift(
    store: &mut dyn Store,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    name: &'static str,
    amount: f64,
) -> CommandResult {
    let circumstances = store.circumstances();
    let words = words_from(args, 3);
    let given = options::after(&words, "timestamp")
        .map(|rest| rest.first().copied().unwrap_or_default())
        .filter(|word| *word != b"*");
    let newest = store
        .get(args.at(1))?
        .and_then(Series::newest)
        .unwrap_or_default();
    // Each core reads the clock once a tick, so a later command can see an earlier time. A counter must not fail for that.
    let is_just_ahead = newest.time.saturating_sub(circumstances.now) <= MAX_CLOCK_LAG;
    let now = if is_just_ahead {
        circumstances.now.max(newest.time)
    } else {
        circumstances.now
    };
    let time = options::timestamp(given.unwrap_or(b"*"), now)?;
    if time < newest.time {
        return Err(CommandError::new(
            "TSDB: timestamp must be equal to or higher than the maximum existing timestamp",
        ));
    }
    if newest.value.is_nan() {
        return Err(CommandError::new(
            "ERR TSDB: cannot increment/decrement NaN value",
        ));
    }
    let addition = Addition {
        key: args.at(1),
        sample: Sample {
            time,
            value: newest.value + amount,
        },
        policy: Some(Policy::Last),
        event: name,
    };
    reply.integer(
        addition
            .run(store)?
            .map_or_else(|| addition.create(store, &words), Ok)? as i64,
    );
    if circumstances.is_logged {
        store.log(&[
            name.as_bytes(),
            args.at(1),
            args.at(2),
            b"TIMESTAMP",
            time.to_string().as_bytes(),
        ]);
    }
    Ok(())
}

fn delete(store: &mut dyn Store, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> CommandResult {
    let span = parse_span(args)?;
    let before = pruned(store, args.at(1))?;
    if before
        .settings()
        .rules()
        .iter()
        .any(|rule| rule.grid.bucket(span.from).from < before.retention_start())
    {
        return Err(CommandError::new(
            "ERR TSDB: When a series has compactions, deleting samples or compaction buckets beyond the series retention period is not possible",
        ));
    }
    let mut compacted = Vec::new();
    store.change(args.at(1), Event::module("ts.del"), &mut |series| {
        compacted = series.delete(span)?;
        reply.integer((before.stored_samples() - series.stored_samples()) as i64);
        Ok(())
    })?;
    write_targets(store, args.at(1), compacted)
}
