//! Decides when the AOF gets a [`Label`].
//!
//! | Server | Gets a label |
//! |---|---|
//! | a replica in a Sentinel's group or in a cluster | with its writes, at a partial resync, and at a rewrite, which also follows each full sync |
//! | a trusted primary there | with its writes, at its promotion, and at a rewrite |
//! | a primary with an outdated snapshot | when it learns that, and at a rewrite. The label ends when it serves |

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::replication::members::held::waits_for_replicas;
use crate::replication::replica::link::Followed;
use persistence::log::Batch;
use replication::restart::{AofPosition, Label, Standing};
use storage::aof::orders::Order;
use storage::replication::guard::Stage;

/// The label that belongs after a batch of the log.
#[inline]
pub(crate) fn label_after(core: &ServerCore, batch: &Batch) -> Option<Label> {
    (batch.units > 0).then(|| current_label(core))?
}

/// Labels the AOF after the cut of a rewrite.
pub(crate) fn label_rewrite(core: &ServerCore) {
    write_label(&core.context, current_label(core));
    let state = core.context.process.replication.guard.lock();
    label_if_outdated(&core.context, &state.stage);
}

fn current_label(core: &ServerCore) -> Option<Label> {
    if let Some(followed) = core.replication.followed.as_deref() {
        return replica_label(&core.context, followed);
    }
    let cluster = core.cluster.as_ref();
    if cluster.is_some_and(|cluster| !cluster.view.may_be_copied) {
        return None;
    }
    primary_label(&core.context)
}

/// Adapts the label to a new standing. The caller holds the lock of `stage`, so that labels keep the order of the changes.
pub(super) fn label_standing(context: &CoreContext, stage: &Stage) {
    if matches!(stage.standing(), Standing::Open | Standing::Trusted) {
        end_snapshot_label(context);
    }
    label_if_outdated(context, stage);
}

/// To be called when a server begins to serve. Heartbeats alone take its replicas beyond its snapshot, so they would outdate it at
/// each restart.
pub(crate) fn end_snapshot_label(context: &CoreContext) {
    let append_only = &context.process.storage.append_only;
    if append_only.has_file() {
        append_only.order(Order::EndSnapshotLabel);
    }
}

fn label_if_outdated(context: &CoreContext, stage: &Stage) {
    if let Some(end) = stage.outdated_snapshot()
        && !context.process.replication.following.is_replica()
        && takes_labels(context)
    {
        write_label(context, Some(Label::Snapshot(end)));
    }
}

/// Labels the AOF as that of a primary, unless this server may have lost the data of its Sentinels' group.
pub(in crate::replication) fn label_as_primary(context: &CoreContext) {
    write_label(context, primary_label(context));
}

/// Labels the AOF with the position of this replica, if that is known.
pub(in crate::replication) fn label_as_replica(context: &CoreContext, followed: &Followed) {
    write_label(context, replica_label(context, followed));
}

fn write_label(context: &CoreContext, label: Option<Label>) {
    if let Some(label) = label {
        let append_only = &context.process.storage.append_only;
        append_only.order(Order::Label(label));
    }
}

fn primary_label(context: &CoreContext) -> Option<Label> {
    let replication = &context.process.replication;
    let is_trusted = takes_labels(context)
        && replication.guard.standing() == Standing::Trusted
        && !replication.following.is_replica();
    is_trusted.then(|| Label::Primary(Some(position(context, 0))))
}

fn replica_label(context: &CoreContext, followed: &Followed) -> Option<Label> {
    // Without a database to continue in, the data belongs to no known history.
    let (submitted, Some(_)) = followed.progress() else {
        return None;
    };
    takes_labels(context).then(|| Label::Replica(position(context, submitted)))
}

/// `submitted` is the number of bytes that a replica has applied beyond the offset of its history.
fn position(context: &CoreContext, submitted: usize) -> AofPosition {
    let history = context.process.replication.history();
    AofPosition {
        history: history.id(),
        offset: history.offset() + submitted,
    }
}

fn takes_labels(context: &CoreContext) -> bool {
    let process = &context.process;
    let is_guarded = process.replication.guard.group().is_some() || process.cluster.is_some();
    is_guarded && !waits_for_replicas(context) && process.storage.append_only.has_file()
}
