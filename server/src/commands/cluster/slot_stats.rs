//! CLUSTER SLOT-STATS: the keys and the load of each slot that this node serves.

use cluster::slots::{Slot, SlotSet};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;

use super::deletion::RANGE;
use super::{Done, read_range, require_cluster, served_slots};
use crate::commands::call::{Call, Handler};
use crate::commands::row::row;
use crate::core::ServerCore;
use crate::monitoring::to_micros;

pub(super) const SLOT_STATS: Command = Command {
    tips: &["nondeterministic_output", "request_policy:all_shards"],
    ..row(
        Head::server("slot-stats", Route::Cluster),
        &Handler(slot_stats),
        Arity::AtLeast(4),
        Flags::LOADING.union(Flags::STALE),
        Docs::new(
            "cluster",
            "8.2.0",
            "O(N) for N slots",
            "Returns the keys and the load of slots",
        )
        .arguments(&[Argument::new("filter", ArgumentKind::OneOf(FILTERS))]),
    )
};
const FILTERS: &[Argument] = &[
    Argument::new("slotsrange", ArgumentKind::Block(RANGE)).token("SLOTSRANGE"),
    Argument::new("orderby", ArgumentKind::Block(ORDER)).token("ORDERBY"),
];
const ORDER: &[Argument] = &[
    Argument::new("metric", ArgumentKind::String),
    Argument::new("limit", ArgumentKind::Integer)
        .token("LIMIT")
        .optional(),
    Argument::new(
        "order",
        ArgumentKind::OneOf(&[Argument::word("asc", "ASC"), Argument::word("desc", "DESC")]),
    )
    .optional(),
];

const FIGURES: [&str; 4] = [
    "key-count",
    "cpu-usec",
    "network-bytes-in",
    "network-bytes-out",
];

/// The options after ORDERBY.
struct Order {
    /// Index in [`FIGURES`].
    figure: usize,
    limit: usize,
    ascends: bool,
}

impl Order {
    fn read(args: &Args<'_>, shown: &[usize]) -> Result<Order, CommandError> {
        const LIMIT: CommandError = CommandError::new(
            "ERR Limit has to lie in between 1 and 16384 (maximum number of slots).",
        );
        let figure = shown.iter().find(|figure| args.is(3, FIGURES[**figure]));
        let figure = *figure.ok_or(CommandError::new(
            "ERR Unrecognized sort metric for ORDERBY.",
        ))?;
        let (mut limit, mut ascends, mut words) = (None, None, args.skip(4).iter());
        while let Some(word) = words.next() {
            let is_repeated = match &word.to_ascii_lowercase()[..] {
                word @ (b"asc" | b"desc") => ascends.replace(word == b"asc").is_some(),
                b"limit" => match integer(words.next().ok_or(CommandError::SYNTAX)?) {
                    Ok(count @ 1..=16384) => limit.replace(count as usize).is_some(),
                    _ => return Err(LIMIT),
                },
                _ => return Err(CommandError::SYNTAX),
            };
            if is_repeated {
                return Err(CommandError::new(
                    "ERR Multiple filters of the same type are disallowed.",
                ));
            }
        }
        Ok(Order {
            figure,
            limit: limit.unwrap_or(16),
            ascends: ascends.unwrap_or(false),
        })
    }
}

fn slot_stats(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    require_cluster(call)?;
    let counted = call.core.context.settings.slow_log.slot_stats;
    let shown: Vec<usize> = (0..FIGURES.len())
        .filter(|figure| [true, counted.cpu, counted.net, counted.net][*figure])
        .collect();
    let (range, order) = match args.len() {
        5 if args.is(2, "slotsrange") => (read_range(args.at(3), args.at(4))?, None),
        _ if args.is(2, "orderby") => (SlotSet::all(), Some(Order::read(args, &shown)?)),
        _ => return Err(CommandError::subcommand_syntax("CLUSTER", args.at(1))),
    };
    Ok(call.ask_all(used_slots, move |core, cores, reply| {
        let mut sums = vec![[0; FIGURES.len()]; Slot::COUNT.into()];
        for (slot, figures) in cores.into_iter().flatten() {
            sums[slot.index()]
                .iter_mut()
                .zip(figures)
                .for_each(|(sum, figure)| *sum += figure);
        }
        let mut slots: Vec<usize> = served_slots(core)
            .iter()
            .filter(|slot| range.contains(*slot))
            .map(Slot::index)
            .collect();
        if let Some(Order {
            figure,
            limit,
            ascends,
        }) = order
        {
            slots.sort_by_key(|slot| {
                if ascends {
                    sums[*slot][figure]
                } else {
                    !sums[*slot][figure]
                }
            });
            slots.truncate(limit);
        }
        reply.array(slots.len());
        for slot in slots {
            reply.array(2);
            reply.count(slot);
            reply.map(shown.len());
            for figure in &shown {
                reply.bulk(FIGURES[*figure].as_bytes());
                reply.count(sums[slot][*figure] as usize);
            }
        }
        Ok(())
    }))
}

/// The figures of one core, for the slots that have any.
fn used_slots(core: &mut ServerCore) -> Vec<(Slot, [u64; FIGURES.len()])> {
    let engine = &core.context.engine;
    let figures = |slot: Slot| {
        let keys = engine.shard_ref().database(DbIndex(0)).slot_len(slot) as u64;
        let costs = engine
            .profile
            .slots
            .get(slot.index())
            .copied()
            .unwrap_or_default();
        (keys + costs.received > 0).then(|| {
            (
                slot,
                [
                    keys,
                    to_micros(&core.context, costs.time),
                    costs.received,
                    costs.sent,
                ],
            )
        })
    };
    SlotSet::all().iter().filter_map(figures).collect()
}
