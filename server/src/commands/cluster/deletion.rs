//! TRIMSLOTS of Redis 8 and CLUSTER FLUSHSLOT of Valkey 9: delete the keys of slots. Both run as DEBUG TRIM-SLOTS.

use super::{Done, require_cluster, served_slots};
use crate::commands::call::{Answered, Call, Handler};
use crate::core::ServerCore;
use cluster::commands::deletion::{deletion_of, flushed_slot, trimmed_slots};
use cluster::slots::SlotSet;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Known, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::{Databases, Release, Requires};
use engine::order::ShardId;
use engine::order::core::Queued;
use engine::resp::reply::ReplyWriter;

/// The deletion is a unit of its own, so it could not keep its place in a transaction or script.
const FLAGS: Flags = Flags::WRITE.union(Flags::NO_MULTI).union(Flags::NOSCRIPT);
const COMPLEXITY: &str = "O(N) with N keys in the slots";

const EFFECT: WriteEffect = WriteEffect {
    undo: Undo::Impossible,
    removes: Removes::Anything,
    check: None,
};

pub(super) const TRIMSLOTS: Command = Command {
    acl: Acl::KEYSPACE.union(Acl::DANGEROUS),
    ..row(
        Head::write("trimslots", Needs::Nothing, Route::ByKey)
            .effect(EFFECT)
            .known_as(Known::TrimSlots)
            .databases(Databases::All),
        &Handler(trim),
        Arity::AtLeast(5),
        FLAGS,
        Docs::new(
            "server",
            "8.4.0",
            COMPLEXITY,
            "Deletes the keys of slots that this node does not serve",
        )
        .arguments(&[
            Argument::new("numranges", ArgumentKind::Integer).token("RANGES"),
            Argument::new("slots", ArgumentKind::Block(RANGE)).multiple(),
        ]),
    )
};
pub(super) const RANGE: &[Argument] = &[
    Argument::new("first", ArgumentKind::Integer),
    Argument::new("last", ArgumentKind::Integer),
];

pub(super) const FLUSHSLOT: Command = Command {
    acl: Acl::KEYSPACE,
    ..row(
        Head::write("flushslot", Needs::Nothing, Route::Cluster)
            .effect(EFFECT)
            .known_as(Known::ClusterFlushSlot)
            .databases(Databases::All)
            .requires(Requires::Always(Release::Valkey9)),
        &Handler(flush),
        Arity::AtLeast(3),
        FLAGS.union(Flags::ADMIN),
        Docs::new("cluster", "9.0.0", COMPLEXITY, "Deletes the keys of a slot").arguments(&[
            Argument::new("slot", ArgumentKind::Integer),
            Argument::new(
                "mode",
                ArgumentKind::OneOf(&[
                    Argument::word("async", "ASYNC"),
                    Argument::word("sync", "SYNC"),
                ]),
            )
            .optional(),
        ]),
    )
};

fn trim(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    require_cluster(call)?;
    let slots = trimmed_slots(args)?;
    require_unserved(call.core, &slots)?;
    let unit = deletion(call, &slots);
    let (home, waiting) = (call.core.context.me(), call.waiting);
    // Views begin on core 0. So its deletion precedes each write that a later view admits.
    call.core.context.tell_one(ShardId(0), move |core| {
        match require_unserved(core, &slots) {
            Ok(()) => core.context.run_as_one(vec![unit], None, move |core, _| {
                core.context
                    .tell_one(home, move |core| core.reply_ok(waiting));
            }),
            Err(error) => core.context.tell_one(home, move |core| {
                core.reply_to(waiting, |_, _| Err(error));
            }),
        }
    });
    Ok(Answered::Later)
}

fn require_unserved(core: &ServerCore, slots: &SlotSet) -> Result<(), CommandError> {
    let mut served = served_slots(core);
    let cluster = core.cluster.as_ref();
    // This node may already have the only copy of keys in slots that are arriving.
    if let Some(view) = cluster.and_then(|cluster| cluster.newest_view.as_ref()) {
        served = served
            .union(&view.mine)
            .union(&view.copied)
            .union(&view.claiming);
        served.extend(view.importing.keys().copied());
    }
    match slots.iter().find(|slot| served.contains(*slot)) {
        Some(slot) => Err(CommandError::with(format!(
            "ERR the slot {} is served by this node",
            slot.index()
        ))),
        None => Ok(()),
    }
}

fn flush(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    require_cluster(call)?;
    let (unit, waiting) = (deletion(call, &flushed_slot(args)?), call.waiting);
    call.core
        .context
        .run_as_one(vec![unit], None, move |core, _| core.reply_ok(waiting));
    Ok(Answered::Later)
}

fn deletion(call: &Call<'_>, slots: &SlotSet) -> Queued {
    let (id, args) = deletion_of(slots);
    Queued {
        command: Some(id),
        db: call.connection.db,
        args,
    }
}
