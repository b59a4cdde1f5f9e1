//! TS.CREATE, TS.ALTER, TS.CREATERULE and TS.DELETERULE: the properties of a series.

use super::related::OnShard;
use super::*;
use engine::command::head::{Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::Run;
use engine::effect::event::Event;
use engine::limits::Limits;
use engine::resp::reply::ReplyWriter;
use engine::series::chunk::Form;
use engine::series::options::{self, Words};
use engine::series::rule::{MAX_RULES, Rule};
use engine::series::settings::{Settings, Tuning};

pub(super) const CREATE: Command = row(
    Head::write("ts.create", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(Some(check_options))),
    Arity::AtLeast(2),
    WRITES,
    alone!(create),
    docs("O(N) for N labels", "Creates a time series", syntax::CREATE),
)
.in_category(Acl::FAST);

pub(super) const ALTER: Command = row(
    Head::write("ts.alter", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(Some(check_options))),
    Arity::AtLeast(2),
    WRITES,
    alone!(alter),
    docs(
        "O(N) for N labels",
        "Changes the retention, policies or labels of a time series",
        syntax::ALTER,
    ),
);

const SOURCE: Argument = Argument::new("sourceKey", ArgumentKind::Key(0));
const TARGET: Argument = Argument::new("destKey", ArgumentKind::Key(1));

pub(super) const CREATERULE: Command = Command {
    head: Head::write("ts.createrule", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(Some(|args, _| {
            parse_rule(args).map(drop)
        })))
        .relating(&Relation {
            creates: |directory, args| vec![directory.register(args.at(1), args.at(2))],
            widens: Widens::Always,
            ..uses_related!(WRITE, create_rule)
        }),
    arity: Arity::AtLeast(6),
    flags: WRITES.union(Flags::RELATES_KEYS),
    // The target shows what the source holds.
    keys: &[
        KeySpec::at(1, KeyFlags::RW_ACCESS_UPDATE),
        KeySpec::at(2, KeyFlags::RW.union(KeyFlags::UPDATE)),
    ],
    run: Run::Joint(
        |context, args, reply| {
            create_rule(&mut OnShard::with(context, args.few(1, 2)), args, reply)
        },
        wide_steps!(create_rule),
    ),
    docs: docs(
        "O(N) for N rules",
        "Creates a rule that writes aggregated samples to another time series",
        &[
            SOURCE,
            TARGET,
            text("aggregator").token("AGGREGATION"),
            text("bucketDuration"),
            text("alignTimestamp").optional(),
        ],
    ),
    ..CREATE
};

pub(super) const DELETERULE: Command = Command {
    head: Head::write("ts.deleterule", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(None))
        .relating(&Relation {
            widens: Widens::Always,
            ..uses_related!(WRITE, delete_rule)
        }),
    arity: Arity::Exactly(3),
    flags: Flags::WRITE,
    run: Run::Joint(
        |context, args, reply| {
            delete_rule(&mut OnShard::with(context, args.few(1, 2)), args, reply)
        },
        wide_steps!(delete_rule),
    ),
    docs: docs(
        "O(N) for N rules",
        "Deletes a compaction rule, and keeps its target",
        &[SOURCE, TARGET],
    ),
    ..CREATERULE
};

fn check_options(args: &Args<'_>, _: &Limits) -> CommandResult {
    new_series(b"", &words_from(args, 2), Tuning::USUAL).map(drop)
}

pub(super) fn new_series(key: &[u8], words: Words<'_>, defaults: Tuning) -> CommandResult<Series> {
    let labels = options::labels(words)?.unwrap_or_default();
    Ok(Series::new(key, options::tuning(words, defaults)?, labels))
}

fn put(store: &mut dyn Store, event: &'static str, series: &Series) -> CommandResult {
    store.change(
        &series.settings().key,
        Event::module(event),
        &mut |stored| {
            stored.clone_from(series);
            Ok(())
        },
    )
}

/// Stores a new series, and logs all its properties, as the log's reader may have other defaults.
pub(super) fn store_new(
    store: &mut dyn Store,
    event: &'static str,
    series: &Series,
) -> CommandResult {
    put(store, event, series)?;
    if store.circumstances().is_logged {
        let Settings {
            key,
            labels,
            tuning,
            ..
        } = &**series.settings();
        let options = format!(
            "RETENTION {} CHUNK_SIZE {} ENCODING {} DUPLICATE_POLICY {} IGNORE {} {:?} LABELS",
            tuning.retention,
            tuning.chunk_size,
            form_name(tuning.form),
            tuning.policy_with(tuning).name(),
            tuning.ignored_time,
            tuning.ignored_value
        );
        let mut words = vec![&b"TS.CREATE"[..], key];
        words.extend(options.split(' ').map(str::as_bytes));
        words.extend(labels.iter().flat_map(|label| [label.name, label.value]));
        store.log(&words);
    }
    Ok(())
}

pub(super) fn form_name(form: Form) -> &'static str {
    match form {
        Form::Compressed => "compressed",
        Form::Plain => "uncompressed",
    }
}

fn create(store: &mut dyn Store, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> CommandResult {
    let series = new_series(
        args.at(1),
        &words_from(args, 2),
        store.circumstances().defaults,
    )?;
    if !matches!(store.get(args.at(1)), Ok(None)) {
        return Err(CommandError::new("ERR TSDB: key already exists"));
    }
    reply.ok();
    store_new(store, "ts.create", &series)
}

fn alter(store: &mut dyn Store, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> CommandResult {
    let words = words_from(args, 2);
    let labels = options::labels(&words)?;
    let mut series = store.get(args.at(1))?.ok_or(MISSING)?.clone();
    let old = series.settings().tuning;
    series.alter(
        Tuning {
            form: old.form,
            ..options::tuning(&words, old)?
        },
        labels,
    );
    reply.ok();
    put(store, "ts.alter", &series)
}

fn parse_rule(args: &Args<'_>) -> CommandResult<Rule> {
    if args.len() > 7 || !args.is(3, "aggregation") {
        return Err(CommandError::arity("ts.createrule"));
    }
    Ok(Rule {
        target: args.at(2).into(),
        grid: options::grid(args.at(5), args.get(6).unwrap_or(b"0"))?,
        aggregator: options::aggregator(args.at(4))?,
    })
}

fn create_rule(
    store: &mut dyn Store,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let refuse_if = |is_wrong, line| {
        if is_wrong {
            Err(CommandError::new(line))
        } else {
            Ok(())
        }
    };
    let rule = parse_rule(args)?;
    if may_part(store.circumstances(), args.at(1), args.at(2)) {
        return Err(RULE_ACROSS_SLOTS);
    }
    refuse_if(
        args.at(1) == args.at(2),
        "ERR TSDB: the source key and destination key should be different",
    )?;
    let mut source = pruned(store, args.at(1))?;
    refuse_if(
        source.settings().source().is_some(),
        "ERR TSDB: the source key already has a source rule",
    )?;
    let mut target = pruned(store, args.at(2))?;
    refuse_if(
        !target.settings().rules().is_empty(),
        "ERR TSDB: the destination key already has a dst rule",
    )?;
    refuse_if(
        target.settings().source().is_some(),
        "ERR TSDB: the destination key already has a src rule",
    )?;
    refuse_if(
        source.settings().rules().len() >= MAX_RULES,
        "ERR TSDB: a time series has at most 1024 compaction rules",
    )?;
    source.add_rule(rule, None);
    target.set_source(args.at(1));
    reply.ok();
    put(store, "ts.createrule:src", &source)?;
    put(store, "ts.createrule:dest", &target)
}

fn delete_rule(
    store: &mut dyn Store,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let mut source = pruned(store, args.at(1))?;
    source
        .settings()
        .rule_for(args.at(2))
        .ok_or(CommandError::new(
            "ERR TSDB: compaction rule does not exist",
        ))?;
    let mut target = pruned(store, args.at(2))?;
    source.forget(args.at(2));
    target.forget(args.at(1));
    reply.ok();
    put(store, "ts.deleterule:src", &source)?;
    put(store, "ts.deleterule:dest", &target)
}
