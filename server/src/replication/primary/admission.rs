//! PSYNC and SYNC: a replica gets a partial resync, or waits for a snapshot. The core of its connection decides under the lock
//! of [`Primary`]. Only the snapshot needs core 0.

use super::catching_up::supply_older;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::replication::core_state::CoreReplication;
use crate::replication::members::on_primary::member_gone;
use crate::sessions::Connection;
use engine::order::ShardId;
use replication::primary::screen::Screen;
use replication::primary::{Refusal, ResyncRequest};
use replication::{Backlog, Primary};
use storage::replication::primary::link::Supply;

impl CoreReplication {
    /// Makes `connection` a replica. `request` has the history and offset of its data, if it requests a partial resync.
    pub(in crate::replication) fn admit_replica(
        &mut self,
        context: &mut CoreContext,
        connection: &mut Connection,
        request: Option<ResyncRequest>,
    ) {
        let introduction = match &connection.replication.replica {
            Some(link) => link.introduction.clone(),
            None => return,
        };
        let (id, link) = (connection.replica_id(), connection.link());
        let name = introduction.name();
        tracing::info!(peer = %name, "Replica {name} asks for synchronization");
        let replica = Primary::newcomer(id, link, introduction.clone(), context.steady);
        let state = &context.process.replication;
        let mut primary = state.primary();
        let history = state.history().clone();
        let resumed =
            request.map(|request| (request, primary.resume(&history, request, replica.clone())));
        let mut older = Vec::new();
        let supply = match resumed {
            Some((_, Ok(resumed))) => {
                let end = primary.backlog().map(Backlog::end).unwrap_or_default();
                let bytes = end - resumed.from;
                let what = match resumed.older.is_empty() {
                    true => "backlog",
                    false => "append-only file and backlog",
                };
                tracing::info!(
                    peer = %name, "Partial resynchronization request from {name} accepted. Sending {bytes} bytes of {what} starting from \
                     offset {}.",
                    resumed.from.next_byte()
                );
                older = resumed.older;
                let answer = match introduction.knows_psync2 {
                    true => format!("+CONTINUE {}\r\n", history.id()),
                    false => "+CONTINUE\r\n".to_owned(),
                };
                connection.out.extend_from_slice(answer.as_bytes());
                Supply::Stream
            }
            other => {
                if let Some((request, Err(refusal))) = other {
                    primary.counts.refused += 1;
                    explain(refusal, request, &history, &name);
                }
                tracing::info!(peer = %name, "Full resync requested by replica {name}");
                primary.admit(replica);
                Supply::Nothing
            }
        };
        state.note(&primary);
        drop(primary);
        let supply = match older.is_empty() {
            true => supply,
            false => supply_older(context, id, introduction.name(), older),
        };
        if let Some(link) = &mut connection.replication.replica {
            link.screen = Screen::new(&introduction, matches!(supply, Supply::Nothing));
            link.supply = supply;
        }
        connection.update_gates();
        self.supplied.push(connection.conn);
        context.process.replication.announce(context.me());
        count_good_replicas(context);
        context.mark(connection);
        let look = |core: &mut ServerCore| core.replication.check_full_sync(&mut core.context);
        context.tell_one(ShardId(0), look);
    }

    /// Removes a replica after its connection was closed by either side.
    pub(crate) fn replica_gone(&mut self, context: &mut CoreContext, connection: &mut Connection) {
        if !connection.is_replica() {
            return;
        }
        self.supplied.retain(|conn| *conn != connection.conn);
        member_gone(context, connection);
        let state = &context.process.replication;
        let mut primary = state.primary();
        let gone = primary.remove(connection.replica_id(), context.steady);
        state.note(&primary);
        drop(primary);
        if let Some(replica) = gone {
            let name = replica.introduction.name();
            tracing::info!(peer = %name, "Connection with replica {name} lost.");
        }
        connection.replication.replica = None;
        connection.update_gates();
        count_good_replicas(context);
    }
}

/// Updates the number of replicas that count for `min-replicas-to-write`.
pub(crate) fn count_good_replicas(context: &CoreContext) {
    let lag = i64::from(context.settings.replication.min_replicas_max_lag);
    let state = &context.process.replication;
    let heard_until = super::heartbeat::replicas_heard_until(context);
    let good = state.primary().good(lag, heard_until);
    state.set_good(good);
}

/// Logs the reason why a partial resync was refused.
fn explain(refusal: Refusal, request: ResyncRequest, history: &replication::History, name: &str) {
    match refusal {
        Refusal::OtherHistory => {
            let former = history.former().map(|former| former.id);
            tracing::info!(
                peer = %name, "Partial resynchronization not accepted: Replication ID mismatch (Replica asked for '{}', my replication IDs \
                 are '{}' and '{}')",
                request.history,
                history.id(),
                former.unwrap_or(replication::ReplicationId::NONE)
            );
        }
        Refusal::Missing => tracing::info!(
            peer = %name, "Unable to partial resync with replica {name} for lack of backlog (Replica request was: {}).",
            request.offset.next_byte()
        ),
    }
}
