//! CLUSTERSCAN: iterates over the keys of a whole cluster, slot by slot.
//!
//! [`cluster::commands::scan`] explains the cursors.

use super::{Done, require_cluster, served_slots};
use crate::commands::call::{Answered, Call, Handler};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use cluster::commands::scan::{Progress, Request, WITHIN_SLOT, start_of};
use cluster::slots::SlotSet;
use engine::command::args::Args;
use engine::command::common_arguments::COUNT;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Known, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::row::row;
use engine::command::scan_options::{MATCH, ScanOptions};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::table::hash::hash;
use runtime::waiting::Waiting;
use std::sync::Arc;

pub(super) const CLUSTERSCAN: Command = Command {
    acl: Acl::KEYSPACE,
    keys: &[KeySpec::at(1, KeyFlags::NOT_KEY)],
    tips: &[
        "nondeterministic_output",
        "request_policy:special",
        "response_policy:special",
    ],
    ..row(
        Head::read("clusterscan", Needs::Value, Route::Cluster).known_as(Known::ClusterScan),
        &Handler(scan),
        Arity::AtLeast(2),
        Flags::READONLY.union(Flags::NOSCRIPT),
        Docs::new(
            "cluster",
            "9.1.0",
            "O(1) for each call",
            "Iterates over the keys of all nodes",
        )
        .arguments(&[
            Argument::new("cursor", ArgumentKind::String),
            MATCH,
            COUNT,
            Argument::new("type", ArgumentKind::String)
                .token("TYPE")
                .optional(),
            Argument::new("slot", ArgumentKind::Integer)
                .token("SLOT")
                .optional(),
        ]),
    )
};

fn scan(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    require_cluster(call)?;
    let request = Request::parse(
        args,
        call.connection.db,
        &call.core.context.process.instance.run_id,
    )?;
    begin_scan(call, request)
}

/// SCAN for a client of `plain-port`. It stops before a slot of which some keys have left.
pub(crate) fn scan_by_slots(call: &mut Call<'_>, args: &Args<'_>) -> Done {
    let run_id = &call.core.context.process.instance.run_id;
    let request = Request::parse_numeric(args, call.connection.db, run_id)?;
    begin_scan(call, request)
}

fn begin_scan(call: &mut Call<'_>, request: Request) -> Done {
    let (context, progress) = (&mut call.core.context, request.start);
    continue_scan(
        context,
        Arc::new(request),
        progress,
        Vec::new(),
        call.waiting,
    );
    Ok(Answered::Later)
}

/// Lets the core of the next slot visit keys, and then the next core, until the call is over.
fn continue_scan(
    context: &mut CoreContext,
    request: Arc<Request>,
    progress: Progress,
    mut keys: Vec<Box<[u8]>>,
    waiting: Waiting,
) {
    let home = progress.slot().map_or(context.me(), |slot| {
        context.engine.placement().of_slot(slot)
    });
    let shared = request.clone();
    let task = move |core: &mut ServerCore| visit(core, &shared, progress);
    context.ask_one(home, task, move |core, (progress, found)| {
        keys.extend(found);
        if progress.left > 0 {
            return continue_scan(&mut core.context, request, progress, keys, waiting);
        }
        let cursor = request.cursor(progress, &core.context.process.instance.run_id);
        core.reply_to(waiting, |_, reply| {
            reply.array(2);
            reply.bulk(cursor.as_bytes());
            reply.array(keys.len());
            keys.iter().for_each(|key| reply.bulk(key));
            Ok(())
        });
    });
}

/// The slots that this call may visit now. Each core decides that anew, as a slot may have left
/// since the call began.
fn slots_to_visit(request: &Request, core: &ServerCore) -> SlotSet {
    let mut slots = served_slots(core);
    if request.is_numeric {
        if core.context.process.replication.following.is_replica() {
            return SlotSet::default();
        }
        let moving = core.cluster.iter().flat_map(|it| it.view.migrating.keys());
        moving.for_each(|slot| _ = slots.remove(*slot));
    }
    match request.only {
        Some(only) => slots.intersection(&SlotSet::range(only, only)),
        None => slots,
    }
}

/// Visits keys while their slots belong to this core.
fn visit(
    core: &ServerCore,
    request: &Request,
    mut progress: Progress,
) -> (Progress, Vec<Box<[u8]>>) {
    let (context, slots) = (&core.context, slots_to_visit(request, core));
    let options = ScanOptions::parse(&request.options.as_args(), 0, true).unwrap_or_default();
    let (shard, mut keys) = (context.engine.shard_ref(), Vec::new());
    while let Some(slot) = progress.slot().filter(|slot| slots.contains(*slot)) {
        let last_step = (progress.left == 0).then(|| request.round_up(progress.position));
        if last_step == Some(progress.position)
            || context.engine.placement().of_slot(slot) != context.me()
        {
            return (progress, keys);
        }
        let end = slot.index() + 1;
        let position_of =
            |key: &[u8]| start_of(slot.index()) | hash(key, shard.seed()) >> (64 - WITHIN_SLOT);
        let next = shard
            .database(request.db)
            .scan(progress.position, end as u16, &mut |entry| {
                progress.left = progress.left.saturating_sub(1);
                if last_step.is_none_or(|until| position_of(entry.key()) < until)
                    && entry.expiry().is_none_or(|at| at > context.now)
                    && options.matches(entry.key())
                    && options.matches_type(entry.value_type().name())
                {
                    keys.push(entry.key().into());
                }
            });
        let until = last_step.unwrap_or(start_of(end));
        progress.position = if next == 0 { until } else { next.min(until) };
    }
    (
        Progress {
            left: 0,
            ..progress
        },
        keys,
    )
}
