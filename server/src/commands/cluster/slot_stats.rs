//! CLUSTER SLOT-STATS: the keys and the load of each slot that this node serves.

use super::deletion::RANGE;
use super::{Done, require_cluster, served_slots};
use crate::commands::call::{Call, Handler};
use crate::core::ServerCore;
use crate::monitoring::to_micros;
use cluster::commands::slot_stats::{Figures, SlotStats};
use cluster::slots::{Slot, SlotSet};
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;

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

fn slot_stats(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    require_cluster(call)?;
    let counted = call.core.context.settings.slow_log.slot_stats;
    let query = SlotStats::parse(args, counted.cpu, counted.net)?;
    Ok(call.ask_all(used_slots, move |core, cores, reply| {
        query.reply(cores.into_iter().flatten(), &served_slots(core), reply);
        Ok(())
    }))
}

/// The figures of one core, for the slots that have any.
fn used_slots(core: &mut ServerCore) -> Vec<(Slot, Figures)> {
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
