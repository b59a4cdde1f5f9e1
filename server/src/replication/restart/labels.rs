//! Decides when the AOF gets a [`Label`].
//!
//! | Server | Gets a label |
//! |---|---|
//! | a replica in a Sentinel's group | with its writes, at a partial resync, and at a rewrite, which also follows each full sync |
//! | a trusted primary in such a group or in a cluster | at its promotion, and at a rewrite |
//! | a primary with an outdated snapshot | when it learns that, and at a rewrite. The label ends when it serves |

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::replication::core_state::CoreReplication;
use crate::replication::members::held::waits_for_replicas;
use crate::replication::replica::link::Followed;
use persistence::log::Batch;
use replication::restart::{AofPosition, Label, Standing};
use storage::aof::orders::Order;
use storage::replication::guard::Stage;

impl CoreReplication {
    /// The label that belongs after a batch of the log.
    #[inline]
    pub(crate) fn label_after(&self, context: &CoreContext, batch: &Batch) -> Option<Label> {
        let followed = self.followed.as_deref().filter(|_| batch.units > 0)?;
        replica_label(context, followed)
    }
}

/// Labels the AOF after the cut of a rewrite.
pub(crate) fn label_rewrite(core: &ServerCore) {
    if let Some(followed) = core.replication.followed.as_deref() {
        label_as_replica(&core.context, followed);
    } else if core
        .cluster
        .as_ref()
        .is_none_or(|cluster| cluster.view.may_be_copied)
    {
        label_as_primary(&core.context);
        let state = core.context.process.replication.guard.lock();
        label_if_outdated(&core.context, &state.stage);
    }
}

/// Adapts the label to a new standing. The caller holds the lock of `stage`, so that labels keep the order of the changes.
pub(super) fn label_standing(context: &CoreContext, stage: &Stage) {
    let append_only = &context.process.storage.append_only;
    // Heartbeats alone take the replicas of a serving primary beyond its snapshot, so they would outdate it at each restart.
    if matches!(stage.standing(), Standing::Open | Standing::Trusted) && append_only.has_file() {
        append_only.order(Order::EndSnapshotLabel);
    }
    label_if_outdated(context, stage);
}

fn label_if_outdated(context: &CoreContext, stage: &Stage) {
    if let Some(end) = stage.outdated_snapshot()
        && !context.process.replication.following.is_replica()
        && takes_labels(context)
    {
        let append_only = &context.process.storage.append_only;
        append_only.order(Order::Label(Label::Snapshot(end)));
    }
}

/// Labels the AOF as that of a primary, unless this server may have lost the data of its Sentinels' group.
pub(in crate::replication) fn label_as_primary(context: &CoreContext) {
    let replication = &context.process.replication;
    let is_guarded = replication.guard.group().is_some() || context.process.cluster.is_some();
    let is_trusted =
        replication.guard.standing() == Standing::Trusted && !replication.following.is_replica();
    if is_guarded && is_trusted && takes_labels(context) {
        context
            .process
            .storage
            .append_only
            .order(Order::Label(Label::Primary));
    }
}

/// Labels the AOF with the position of this replica, if that is known.
pub(in crate::replication) fn label_as_replica(context: &CoreContext, followed: &Followed) {
    if let Some(label) = replica_label(context, followed) {
        context
            .process
            .storage
            .append_only
            .order(Order::Label(label));
    }
}

fn replica_label(context: &CoreContext, followed: &Followed) -> Option<Label> {
    let replication = &context.process.replication;
    // Without a database to continue in, the data belongs to no known history.
    let (submitted, Some(_)) = followed.progress() else {
        return None;
    };
    if replication.guard.group().is_none() || !takes_labels(context) {
        return None;
    }
    let history = replication.history();
    Some(Label::Replica(AofPosition {
        history: history.id(),
        offset: history.offset() + submitted,
    }))
}

fn takes_labels(context: &CoreContext) -> bool {
    !waits_for_replicas(context) && context.process.storage.append_only.has_file()
}
