//! TS.GET, TS.RANGE, TS.REVRANGE and TS.INFO: reads of one series.

use super::define::form_name;
use super::output::{write_labels, write_newest, write_samples};
use super::selection::Selection;
use super::*;
use engine::command::head::{Needs, Route};
use engine::command::task::{DataAccess, Pace};
use engine::resp::reply::ReplyWriter;
use engine::series::Span;
use engine::series::cursor::{Chunks, Cursor};
use engine::series::options;
use engine::series::range::{Direction, MAX_EMPTY_VALUES, Reader};
use engine::series::rule::{OpenBucket, Rule};
use engine::shard::context::ShardContext;
use engine::value::collection::Collection;

/// Most samples in the chunks of a range that runs without a pause.
const SHORT_RANGE: usize = 4096;

pub(super) const GET: Command = row(
    Head::read("ts.get", Needs::Value, Route::ByKey)
        .relating(&for_latest(uses_related!(READ, get))),
    Arity::AtLeast(2),
    Flags::READONLY.union(Flags::FAST),
    alone!(get),
    docs(
        "O(1)",
        "Returns the newest sample of a time series",
        &[KEY, Argument::word("latest", "LATEST").optional()],
    ),
);

const DETAILS: &[Argument] = &[
    Argument::word("debug", "DEBUG"),
    Argument::word("buckets", "BUCKETS"),
];

pub(super) const INFO: Command = row(
    Head::read("ts.info", Needs::Series(pieces::described), Route::ByKey)
        .relating(&uses_related!(READ, info)),
    Arity::AtLeast(2),
    Flags::READONLY.union(Flags::FAST),
    alone!(info),
    docs(
        "O(1); with DEBUG O(N) for N chunks",
        "Describes a time series",
        &[
            KEY,
            Argument::new("details", ArgumentKind::OneOf(DETAILS)).optional(),
        ],
    ),
);

const FORWARD: SeriesHandler = |store, args, reply| range(store, args, reply, Direction::Forward);
const REVERSE: SeriesHandler = |store, args, reply| range(store, args, reply, Direction::Reverse);

pub(super) const RANGE: Command = row(
    Head::read(
        "ts.range",
        Needs::Series(|series, key, wants| {
            pieces::in_range(series, key, Direction::Forward, wants)
        }),
        Route::ByKey,
    )
    .relating(&for_latest(uses_related!(READ, FORWARD)))
    .paced(|context, args, access| pace(context, args, access, Direction::Forward)),
    Arity::AtLeast(4),
    Flags::READONLY,
    alone!(FORWARD),
    docs(
        "O(N) for N samples, in steps",
        "Returns or aggregates a range of a time series",
        syntax::RANGE,
    ),
);

pub(super) const REVRANGE: Command = row(
    Head::read(
        "ts.revrange",
        Needs::Series(|series, key, wants| {
            pieces::in_range(series, key, Direction::Reverse, wants)
        }),
        Route::ByKey,
    )
    .relating(&for_latest(uses_related!(READ, REVERSE)))
    .paced(|context, args, access| pace(context, args, access, Direction::Reverse)),
    Arity::AtLeast(4),
    Flags::READONLY,
    alone!(REVERSE),
    docs(
        "O(N) for N samples, in steps",
        "Returns or aggregates a range of a time series, newest first",
        syntax::RANGE,
    ),
);

fn has_latest(args: &Args<'_>) -> bool {
    (2..args.len()).any(|at| args.is(at, "latest"))
}

/// Only LATEST reads the source of a series.
const fn for_latest(relation: Relation) -> Relation {
    Relation {
        widens: Widens::IfRelated(has_latest),
        ..relation
    }
}

/// A range runs at once if it is known to be short. Otherwise the client's core reads a clone of the series.
fn pace(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    access: DataAccess,
    direction: Direction,
) -> CommandResult<Pace> {
    let range = options::range(&words_from(args, 2), direction)?;
    let db = context.db();
    if access == DataAccess::Direct
        && let series = context.shard().hot_value_as::<Series>(db, args.at(1))
        && series.is_none_or(|series| !range.may_exceed(series, SHORT_RANGE))
    {
        return Ok(Pace::AtOnce);
    }
    let selection = Selection::of_key(args.at(1), range, db, context.caller());
    Ok(Pace::InSteps(selection))
}

/// A clone of the command's series. With LATEST it ends with the open bucket of its source's rule.
fn read_series(store: &mut dyn Store, args: &Args<'_>) -> CommandResult<Series> {
    let series = store.read(args.at(1))?.ok_or(MISSING)?.clone();
    match series.settings().source() {
        Some(source) if has_latest(args) => Ok(series.with_latest(
            related_series(store, source)?.and_then(|source| source.latest_for(args.at(1))),
        )),
        _ => Ok(series),
    }
}

fn get(store: &mut dyn Store, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> CommandResult {
    let newest = match args.len() {
        2 => store.read(args.at(1))?.ok_or(MISSING)?.newest(),
        3 if args.is(2, "latest") => read_series(store, args)?.newest(),
        3 => return Err(CommandError::new("ERR TSDB: wrong 3rd argument")),
        _ => return Err(CommandError::arity("ts.get")),
    };
    write_newest(newest, reply);
    Ok(())
}

fn range(
    store: &mut dyn Store,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    direction: Direction,
) -> CommandResult {
    let range = options::range(&words_from(args, 2), direction)?;
    let series = read_series(store, args)?;
    let mut reader = Reader::new(&range, &series, MAX_EMPTY_VALUES);
    while reader.step(&range, &series)?.is_some() {}
    reply.array(reader.table.times.len());
    write_samples(&reader.table, 0..reader.table.times.len(), reply);
    Ok(())
}

fn write_figures(figures: &[(&str, u64)], reply: &mut ReplyWriter<'_>) {
    for (name, figure) in figures {
        reply.simple(name);
        reply.integer(*figure as i64);
    }
}

fn info(store: &mut dyn Store, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> CommandResult {
    if args.len() > 3 {
        return Err(CommandError::arity("ts.info"));
    }
    store.read(args.at(1))?;
    let series = pruned(store, args.at(1))?;
    let settings = series.settings();
    let tuning = settings.tuning;
    reply.map(if args.is(2, "debug") {
        16
    } else if args.is(2, "buckets") {
        15
    } else {
        14
    });
    write_figures(
        &[
            ("totalSamples", series.retained_samples()?),
            ("memoryUsage", series.allocated() as u64),
            (
                "firstTimestamp",
                Cursor::default()
                    .first_in(&series, series.retained())?
                    .unwrap_or_default()
                    .time,
            ),
            ("lastTimestamp", series.newest().unwrap_or_default().time),
            ("retentionTime", tuning.retention),
            ("chunkCount", series.len() as u64),
            ("chunkSize", tuning.chunk_size.into()),
        ],
        reply,
    );
    reply.simple("chunkType");
    reply.simple(form_name(tuning.form));
    reply.simple("duplicatePolicy");
    reply.simple(tuning.policy_with(&store.circumstances().defaults).name());
    reply.simple("labels");
    write_labels(&settings.labels, reply);
    reply.simple("sourceKey");
    match settings.source() {
        Some(source) => reply.bulk(source),
        None => reply.null(),
    }
    reply.simple("rules");
    write_rules(settings.rules(), reply);
    write_figures(&[("ignoreMaxTimeDiff", tuning.ignored_time)], reply);
    reply.simple("ignoreMaxValDiff");
    reply.double(tuning.ignored_value);
    if args.is(2, "debug") {
        reply.simple("keySelfName");
        reply.bulk(&settings.key);
        reply.simple("Chunks");
        write_chunks(&series, reply);
    }
    if args.is(2, "buckets") {
        reply.simple("openBuckets");
        reply.array(series.buckets().len());
        for bucket in series.buckets() {
            match bucket {
                Some(bucket) => write_open_bucket(bucket, reply),
                None => reply.null(),
            }
        }
    }
    Ok(())
}

/// The state of a rule. The samples can't tell it: some may be older than the rule, or have left the retention.
fn write_open_bucket(bucket: &OpenBucket, reply: &mut ReplyWriter<'_>) {
    let totals = &bucket.totals;
    let figures = [
        ("startTimestamp", bucket.span.from),
        ("count", totals.count),
        ("countNan", totals.nans),
        ("firstTimestamp", totals.first.time),
        ("lastTimestamp", totals.last.time),
    ];
    let doubles = [
        ("first", totals.first.value),
        ("last", totals.last.value),
        ("min", totals.min),
        ("max", totals.max),
        ("sum", totals.sum),
        ("scaledSum", totals.scaled_sum),
        ("sumOfSquares", totals.squares),
        ("area", totals.area),
    ];
    reply.map(figures.len() + doubles.len());
    write_figures(&figures, reply);
    for (name, value) in doubles {
        reply.simple(name);
        reply.double(value);
    }
}

fn write_rules(rules: &[Rule], reply: &mut ReplyWriter<'_>) {
    output::begin_entries(rules.len(), reply);
    for rule in rules {
        output::begin_entry(&rule.target, 3, reply);
        reply.integer(rule.grid.duration as i64);
        reply.simple(&rule.aggregator.name().to_ascii_uppercase());
        reply.integer(rule.grid.alignment as i64);
    }
}

/// As in Redis, the open chunk is reported with its full size, and an empty series has one whose times are -1.
fn write_chunks(series: &Series, reply: &mut ReplyWriter<'_>) {
    reply.array(series.len());
    let mut write = |span: Span, samples: u32, size: usize| {
        reply.map(5);
        write_figures(
            &[
                ("startTimestamp", span.from),
                ("endTimestamp", span.to),
                ("samples", samples.into()),
                ("size", size as u64),
            ],
            reply,
        );
        reply.simple("bytesPerSample");
        reply.double(if samples == 0 {
            0.0
        } else {
            (size as f32 / samples as f32).into()
        });
    };
    let full_size = series.settings().tuning.chunk_size as usize;
    if series.newest().is_none() {
        write(Span::at(u64::MAX), 0, full_size);
    }
    for head in series.chunks(Span::ALL).map(|chunk| chunk.head()) {
        write(
            head.span(),
            head.count,
            if series.is_newest(head.last.time + 1) {
                full_size
            } else {
                head.used_bytes()
            },
        );
    }
}
