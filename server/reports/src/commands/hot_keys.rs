//! The options and the results of HOTKEYS.

use crate::instance::Instance;
use crate::records::hot_keys::{Clocks, Search, SearchOptions};
use cluster::commands::read_slot;
use cluster::slots::{Slot, SlotSet};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Acl;
use engine::command::help::{help, help_row};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Command};
use engine::profile::{Costs, HotKeys, Ranking};
use engine::resp::reply::ReplyWriter;

const COUNT: Argument = Argument::new("count", ArgumentKind::Integer);

/// The arguments of HOTKEYS START.
pub const OPTIONS: &[Argument] = &[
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

/// HOTKEYS HELP
pub const HELP: Command = help_row("server", "8.6.0", Acl::empty(), |_, _, reply| {
    help("HOTKEYS", &LINES, reply);
    Ok(())
});
const LINES: [&str; 8] = [
    "START METRICS <count> [CPU] [NET] [COUNT <keys>] [DURATION <seconds>] [SAMPLE <ratio>] [SLOTS <count> <slot> ...]",
    "    Begins to count the time and the bytes of commands by key.",
    "STOP",
    "    Ends the counting and keeps the results.",
    "GET",
    "    Returns the results so far.",
    "RESET",
    "    Deletes the results.",
];

/// Parses HOTKEYS START. `served` has the slots of this server, if it answers as a cluster.
pub fn read_options(
    args: &Args<'_>,
    served: Option<&SlotSet>,
) -> Result<SearchOptions, CommandError> {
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
            b"slots" => options.slots = read_slots(served, &mut words)?,
            _ => return Err(CommandError::SYNTAX),
        }
    }
    Ok(options)
}

fn read_slots<'a>(
    served: Option<&SlotSet>,
    words: &mut impl Iterator<Item = &'a [u8]>,
) -> Result<Vec<Slot>, CommandError> {
    let served = served.ok_or(CommandError::new(
        "ERR SLOTS parameter cannot be used in non-cluster mode",
    ))?;
    let count = up_to(
        words.next(),
        Slot::COUNT.into(),
        "ERR SLOTS count must be between 1 and 16384",
    )?;

    let slot = |_| match read_slot(words.next().ok_or(CommandError::SYNTAX)?)? {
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

/// Writes the reply of HOTKEYS GET from the counts of all cores. `served` has the slots of this server.
pub fn write_results(
    instance: &Instance,
    search: &Search,
    now: Clocks,
    served: &SlotSet,
    cores: &[HotKeys],
    reply: &mut ReplyWriter<'_>,
) {
    let (options, totals) = (&search.options, totals(instance, search, now, cores));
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
        true => served.iter().collect(),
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
            instance.micros(time)
        });
    }
    if options.net {
        rank(b"by-net-bytes", |core| &core.by_bytes, &|bytes| bytes);
    }
}

/// The figures that are not about single keys.
fn totals(
    instance: &Instance,
    search: &Search,
    now: Clocks,
    cores: &[HotKeys],
) -> Vec<(&'static str, u64)> {
    let sum = |part: fn(&HotKeys) -> Costs| {
        let mut sum = Costs::default();
        cores.iter().for_each(|core| sum.add(part(core)));
        (instance.micros(sum.time), sum.received + sum.sent)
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
    let end = stopped.unwrap_or(now);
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
