//! The history of a replica's data: a partial resync continues it, and a full sync replaces it.

use super::Followed;
use crate::core::context::CoreContext;
use crate::replication::lifecycle;
use crate::replication::primary::full_sync::at_replica;
use replication::ReplicationOffset;
use replication::members::Welcome;
use replication::replica::Known;
use storage::replication::members::on_replica::as_member;

/// Records that a snapshot of the history `id` will replace the data.
pub(super) fn expect_copy(
    context: &mut CoreContext,
    followed: &mut Followed,
    id: replication::ReplicationId,
) {
    followed.is_unrelated = true;
    // Subscribers outlast a failover or restart, in which they may miss messages.
    let own = context.process.replication.history().id();
    let mut followed_histories = [own].into_iter().chain(followed.left_history);
    if followed_histories.any(|history| id.has_primary_of(history)) {
        context.tell_all(crate::forwarding::note_skipped_stream);
    }
}

/// True if the history `id` comes from a stranger at the address of the primary.
pub(super) fn is_stranger(
    context: &CoreContext,
    followed: &Followed,
    id: replication::ReplicationId,
) -> bool {
    let state = &context.process.replication;
    let own = state.history().id();
    state.is_foreign(followed.was_joined.then_some(own), id)
}

pub(super) fn resume_history(
    context: &mut CoreContext,
    followed: &mut Followed,
    id: Option<replication::ReplicationId>,
) {
    continue_as_member(context, followed.welcome.as_ref());
    followed.applying.tell();
    followed.is_unrelated = false;
    let state = &context.process.replication;
    if let Some(source) = storage::log::json_source::of_info(followed.link.description()) {
        state.following.set_json_source(source);
    }
    let mut history = state.history();
    let is_renamed = id.is_some_and(|id| id != history.id());
    if let Some(id) = id {
        history.renamed(id);
    }
    let offset = history.offset();
    drop(history);
    if state.primary().backlog().is_none() {
        keep_stream_from(context, offset);
    }
    lifecycle::linked(context);
    if is_renamed {
        // The replicas reconnect, and get the new replication ID with a partial resync.
        dismiss_replicas(context);
    }
}

/// Starts a backlog at `offset` for replicas of this replica.
pub(in crate::replication::replica) fn keep_stream_from(
    context: &mut CoreContext,
    offset: ReplicationOffset,
) {
    let state = &context.process.replication;
    let mut primary = state.primary();
    primary.open_backlog(offset, context.settings.replication.backlog_size);
    state.note(&primary);
}

/// Replaces the history after a snapshot was loaded. `known` is its history and offset; None starts a history under a new
/// ID.
pub(in crate::replication::replica) fn replace_history(
    context: &mut CoreContext,
    known: Option<Known>,
) {
    let state = &context.process.replication;
    // No replica may continue from the old stream under the new replication ID.
    let mut primary = state.primary();
    let links = primary.dismiss_all();
    primary.drop_backlog();
    state.note(&primary);
    let mut history = state.history();
    match known {
        Some(known) => history.replace(known.id, known.offset),
        None => history.begin_anew(state.new_id()),
    }
    let offset = history.offset();
    drop((history, primary));
    // A primary starts its backlog only with the snapshot for its first replica.
    if state.following.is_replica() {
        keep_stream_from(context, offset);
    }
    close_replicas(context, links);
}

/// Closes the connections of all replicas of this server, so that they request a resync. They get no more of the old
/// stream.
pub(in crate::replication) fn dismiss_replicas(context: &mut CoreContext) {
    let links = context.process.replication.primary().dismiss_all();
    close_replicas(context, links);
}

fn close_replicas(context: &mut CoreContext, links: Vec<replication::primary::Link>) {
    for link in links {
        at_replica(context, link, |core, conn| core.kill(conn));
    }
}

/// Continues with the stream of the server that has answered with `welcome`.
pub(in crate::replication::replica) fn continue_as_member(
    context: &mut CoreContext,
    welcome: Option<&Welcome>,
) {
    if as_member(&context.process.replication, |it| it.go_on(welcome)) == Some(true) {
        dismiss_replicas(context);
    }
}
