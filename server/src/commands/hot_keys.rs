//! HOTKEYS: finds the keys that cost the most time or bytes.

use cluster::slots::{Slot, SlotSet};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route};
use engine::command::help::{help, help_row};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::profile::{Costs, HotKeys, Ranking};
use engine::resp::reply::ReplyWriter;

use super::call::{Answered, Call, Handler};
use super::cluster::served_slots;
use super::row::{container, row};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::monitoring::hot_keys::{Clocks, Search, SearchOptions};
use crate::monitoring::to_micros;

pub(super) const HOTKEYS: Command = container(
    Head::server("hotkeys", Route::Local),
    Docs::new(
        "server",
        "8.6.0",
        "Depends on the subcommand",
        "Finds the keys that cost the most time or bytes",
    ),
    &[
        &Command {
            tips: &[
                "nondeterministic_output",
                "request_policy:special",
                "response_policy:special",
            ],
            ..subcommand(
                Head::server("get", Route::Local),
                &Handler(get),
                "Returns the results of the search",
                &[],
            )
        },
        &help_row("server", "8.6.0", Acl::empty(), |_, _, reply| {
            help("HOTKEYS", &HELP, reply);
            Ok(())
        }),
        &subcommand(
            Head::server("reset", Route::Local),
            &Handler(reset),
            "Deletes the results of the search",
            &[],
        ),
        &Command {
            arity: Arity::AtLeast(2),
            ..subcommand(
                Head::server("start", Route::Local),
                &Handler(start),
                "Starts a search for hot keys",
                OPTIONS,
            )
        },
        &subcommand(
            Head::server("stop", Route::Local),
            &Handler(stop),
            "Stops the search and keeps its results",
            &[],
        ),
    ],
);

const COUNT: Argument = Argument::new("count", ArgumentKind::Integer);
const OPTIONS: &[Argument] = &[
    Argument::new(
        "metrics",
        ArgumentKind::Block(&[
            COUNT,
            Argument::word("cpu", "CPU").optional(),
            Argument::word("net", "NET").optional(),
        ]),
    )
    .token("METRICS"),
    Argument::new("k", ArgumentKind::Integer)
        .token("COUNT")
        .optional(),
    Argument::new("seconds", ArgumentKind::Integer)
        .token("DURATION")
        .optional(),
    Argument::new("ratio", ArgumentKind::Integer)
        .token("SAMPLE")
        .optional(),
    Argument::new(
        "slots",
        ArgumentKind::Block(&[
            COUNT,
            Argument::new("slot", ArgumentKind::Integer).multiple(),
        ]),
    )
    .token("SLOTS")
    .optional(),
];
const HELP: [&str; 8] = [
    "START METRICS <count> [CPU] [NET] [COUNT <keys>] [DURATION <seconds>] [SAMPLE <ratio>] [SLOTS <count> <slot> ...]",
    "    Begins to count the time and the bytes of commands by key.",
    "STOP",
    "    Ends the counting and keeps the results.",
    "GET",
    "    Returns the results so far.",
    "RESET",
    "    Deletes the results.",
];

const fn subcommand(
    head: Head,
    handler: &'static Handler,
    summary: &'static str,
    arguments: &'static [Argument],
) -> Command {
    let docs = Docs::new("server", "8.6.0", "O(1)", summary).arguments(arguments);
    Command {
        tips: &["request_policy:special"],
        ..row(
            head,
            handler,
            Arity::Exactly(2),
            Flags::ADMIN.union(Flags::NOSCRIPT),
            docs,
        )
    }
}

type Done = Result<Answered, CommandError>;

fn start(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let search = Search {
        options: read_options(call.core, args)?,
        began: Clocks::now(&call.core.context),
        stopped: None,
    };
    replace(
        call,
        Some(search),
        "ERR hotkey tracking session already in progress",
    )
}

fn reset(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    replace(
        call,
        None,
        "ERR hotkey tracking session in progress, stop tracking first",
    )
}

fn replace(call: &mut Call<'_>, search: Option<Search>, refusal: &'static str) -> Done {
    follow(call.core);
    if !call
        .core
        .context
        .process
        .records
        .hot_keys
        .lock()
        .replace(search)
    {
        return Err(CommandError::new(refusal));
    }
    Ok(call.on_all_cores(follow))
}

fn stop(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let context = &call.core.context;
    match context.process.records.hot_keys.lock().running() {
        Some(search) => search.stopped = Some(Clocks::now(context)),
        None => {
            reply.null();
            return Ok(Answered::Now);
        }
    }
    Ok(call.on_all_cores(follow))
}

fn follow(core: &mut ServerCore) {
    core.monitoring.hot_keys.follow(&mut core.context);
}

fn read_options(core: &ServerCore, args: &Args<'_>) -> Result<SearchOptions, CommandError> {
    if args.len() < 4 || !args.is(2, "metrics") {
        return Err(CommandError::new("ERR METRICS parameter is required"));
    }
    let mut options = SearchOptions {
        count: 10,
        ratio: 1,
        ..SearchOptions::default()
    };
    let mut words = args.skip(3).iter();
    for _ in 0..up_to(words.next(), 2, "ERR METRICS count must be > 0 and <= 2")? {
        let (is_on, name) = match &words
            .next()
            .ok_or(CommandError::SYNTAX)?
            .to_ascii_lowercase()[..]
        {
            b"cpu" => (&mut options.cpu, "CPU"),
            b"net" => (&mut options.net, "NET"),
            _ => {
                return Err(CommandError::new(
                    "ERR METRICS no valid metrics passed. Supported: CPU|NET",
                ));
            }
        };
        if std::mem::replace(is_on, true) {
            return Err(CommandError::with(format!(
                "ERR METRICS {name} defined more than once!"
            )));
        }
    }
    while let Some(name) = words.next() {
        match &name.to_ascii_lowercase()[..] {
            b"count" => {
                options.count =
                    up_to(words.next(), 64, "ERR COUNT must be between 1 and 64")? as usize
            }
            b"duration" => {
                options.seconds = Some(up_to(
                    words.next(),
                    1_000_000,
                    "ERR DURATION must be between 1 and 1000000",
                )?)
            }
            b"sample" => {
                options.ratio = up_to(
                    words.next(),
                    i32::MAX.into(),
                    "ERR SAMPLE ratio must be positive",
                )?
            }
            b"slots" => options.slots = read_slots(core, &mut words)?,
            _ => return Err(CommandError::SYNTAX),
        }
    }
    Ok(options)
}

fn read_slots<'a>(
    core: &ServerCore,
    words: &mut impl Iterator<Item = &'a [u8]>,
) -> Result<Vec<Slot>, CommandError> {
    if !core.context.settings.cluster.answers_as_cluster() {
        return Err(CommandError::new(
            "ERR SLOTS parameter cannot be used in non-cluster mode",
        ));
    }
    let count = up_to(
        words.next(),
        Slot::COUNT.into(),
        "ERR SLOTS count must be between 1 and 16384",
    )?;
    let served = served_slots(core);
    let slot = |_| match super::cluster::read_slot(words.next().ok_or(CommandError::SYNTAX)?)? {
        slot if served.contains(slot) => Ok(slot),
        slot => Err(CommandError::with(format!(
            "ERR slot {} not handled by this node",
            slot.index()
        ))),
    };
    Ok((0..count)
        .map(slot)
        .collect::<Result<SlotSet, _>>()?
        .iter()
        .collect())
}

/// Parses a number from 1 to `most`.
fn up_to(word: Option<&[u8]>, most: i64, wrong: &'static str) -> Result<u64, CommandError> {
    match integer(word.ok_or(CommandError::SYNTAX)?) {
        Ok(number) if (1..=most).contains(&number) => Ok(number.unsigned_abs()),
        _ => Err(CommandError::new(wrong)),
    }
}

fn get(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let counts =
        |core: &mut ServerCore| core.monitoring.hot_keys.counts(&mut core.context).cloned();
    Ok(call.ask_all(counts, |core, counts, reply| {
        let counts: Vec<HotKeys> = counts.into_iter().flatten().map(|counts| *counts).collect();
        let search = core.context.process.records.hot_keys.lock().last().cloned();
        match search {
            Some(search) => write_results(core, &search, &counts, reply),
            None => reply.null(),
        }
        Ok(())
    }))
}

fn write_results(
    core: &ServerCore,
    search: &Search,
    cores: &[HotKeys],
    reply: &mut ReplyWriter<'_>,
) {
    let (options, totals) = (&search.options, totals(&core.context, search, cores));
    let pair = |reply: &mut ReplyWriter<'_>, name: &[u8], number: u64| {
        reply.bulk(name);
        reply.count(number as usize);
    };
    reply.array(1);
    reply.map(3 + totals.len() + usize::from(options.cpu) + usize::from(options.net));
    pair(reply, b"tracking-active", search.stopped.is_none().into());
    pair(reply, b"sample-ratio", options.ratio);
    reply.bulk(b"selected-slots");
    let slots: Vec<Slot> = match options.slots.is_empty() {
        true => served_slots(core).iter().collect(),
        false => options.slots.clone(),
    };
    let ranges: Vec<&[Slot]> = slots
        .chunk_by(|one, next| one.index() + 1 == next.index())
        .collect();
    reply.array(ranges.len());
    for range in ranges {
        reply.array(range.len().min(2));
        range[..1]
            .iter()
            .chain(range[1..].last())
            .for_each(|slot| reply.count(slot.index()));
    }
    totals
        .into_iter()
        .for_each(|(name, number)| pair(reply, name.as_bytes(), number));
    let mut rank = |name: &[u8], ranking: fn(&HotKeys) -> &Ranking, unit: &dyn Fn(u64) -> u64| {
        let top = Ranking::top(cores.iter().map(ranking), options.count);
        reply.bulk(name);
        reply.array(2 * top.len());
        top.into_iter()
            .for_each(|(key, sum)| pair(reply, key, unit(sum)));
    };
    if options.cpu {
        rank(b"by-cpu-time-us", |core| &core.by_time, &|time| {
            to_micros(&core.context, time)
        });
    }
    if options.net {
        rank(b"by-net-bytes", |core| &core.by_bytes, &|bytes| bytes);
    }
}

/// The figures that are not about single keys.
fn totals(context: &CoreContext, search: &Search, cores: &[HotKeys]) -> Vec<(&'static str, u64)> {
    let sum = |part: fn(&HotKeys) -> Costs| {
        let mut sum = Costs::default();
        cores.iter().for_each(|core| sum.add(part(core)));
        (to_micros(context, sum.time), sum.received + sum.sent)
    };
    let (all, selected, sampled) = (
        sum(|it| it.all),
        sum(|it| it.selected),
        sum(|it| it.sampled),
    );
    let Search {
        options,
        began,
        stopped,
    } = search;
    let end = stopped.unwrap_or_else(|| Clocks::now(context));
    let times = [
        end.steady.since(began.steady),
        end.cpu.user.saturating_sub(began.cpu.user),
        end.cpu.system.saturating_sub(began.cpu.system),
    ];
    let [wall, user, system] = times.map(|time| time.as_millis() as u64);
    let selects = !options.slots.is_empty();
    let samples = selects && options.ratio > 1;
    let rows = [
        (samples, "sampled-commands-selected-slots-us", sampled.0),
        (selects, "all-commands-selected-slots-us", selected.0),
        (true, "all-commands-all-slots-us", all.0),
        (
            samples,
            "net-bytes-sampled-commands-selected-slots",
            sampled.1,
        ),
        (selects, "net-bytes-all-commands-selected-slots", selected.1),
        (true, "net-bytes-all-commands-all-slots", all.1),
        (
            true,
            "collection-start-time-unix-ms",
            began.unix.0.unsigned_abs(),
        ),
        (true, "collection-duration-ms", wall),
        (options.cpu, "total-cpu-time-user-ms", user),
        (options.cpu, "total-cpu-time-sys-ms", system),
        (options.net, "total-net-bytes", sampled.1),
    ];
    rows.into_iter()
        .filter_map(|(is_shown, name, number)| is_shown.then_some((name, number)))
        .collect()
}
