//! WAIT: clients that are blocked until replicas have acknowledged their writes.
//!
//! ```text
//!   client's core ── requests the offset at which the stream holds all writes made so far ──> core 0
//!   client's core <── offset; core 0 also sends REPLCONF GETACK to the replicas ── core 0
//!   any core      ── a replica has sent an acknowledgement ──> cores with waiting clients
//! ```
//!
//! Invariant: a client is in the list of its core exactly while it is blocked for replicas.

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::log::copy_waits::check_copy_wait;
use crate::replication::client_state::Written;
use crate::replication::core_state::CoreReplication;
use crate::sessions::Connection;
use crate::sessions::unblock::UNBLOCKED;
use engine::order::block::Client;
use engine::order::{LogPosition, ShardId, UnblockReason};
use engine::ordered::OrderedMap;
use engine::time::SteadyMillis;
use replication::ReplicationOffset;
use runtime::net::ConnId;

/// A client in WAIT.
#[derive(Debug)]
struct ReplicaWait {
    client: Client,
    /// Number of replicas that must acknowledge `target`.
    wanted: usize,
    /// Offset at which the stream holds the client's writes; None until core 0 has sent it.
    target: Option<ReplicationOffset>,
}

/// The clients of one core that are blocked in WAIT, by connection.
#[derive(Debug, Default)]
pub struct ReplicaWaits(OrderedMap<u64, ReplicaWait>);

impl ReplicaWaits {
    /// True if no client is waiting.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Request of a client's core for the offset of the stream that corresponds to a position in the log.
#[derive(Debug)]
pub struct OffsetRequest {
    place: LogPosition,
    core: ShardId,
    client: Client,
    wanted: usize,
}

impl CoreReplication {
    /// On core 0: registers a request for the offset at which the stream holds all writes that `client` of `core` has made so
    /// far.
    pub(crate) fn request_offset(
        &mut self,
        context: &mut CoreContext,
        core: ShardId,
        client: Client,
        wanted: usize,
    ) {
        let place = context.engine.logged_own();
        self.offset_requests.push(OffsetRequest {
            place,
            core,
            client,
            wanted,
        });
        if !context.engine.shard_ref().log.is_read {
            self.grant_offsets(context, place);
        }
    }

    /// True if a core still waits for an offset of the stream.
    pub(crate) fn has_offset_requests(&self) -> bool {
        !self.offset_requests.is_empty()
    }

    /// Answers the requests for log positions up to `below`: the stream now holds all writes before them.
    pub(super) fn grant_offsets(&mut self, context: &mut CoreContext, below: LogPosition) {
        if self.offset_requests.is_empty() {
            return;
        }
        let offset = context.process.replication.history().offset();
        let granted = self
            .offset_requests
            .extract_if(.., |request| request.place <= below);
        let granted: Vec<OffsetRequest> = granted.collect();
        let count = count_acknowledged(context, offset);
        if granted.iter().any(|request| request.wanted > count) {
            self.request_acknowledgements(context);
        }
        for OffsetRequest { core, client, .. } in granted {
            let task = move |core: &mut ServerCore| learn_offset(core, client, offset);
            context.tell_one(core, task);
        }
    }
}

/// Blocks `connection` until `wanted` replicas have acknowledged its writes. If they already have, returns their number
/// instead.
pub(crate) fn wait_for_replicas(
    core: &mut ServerCore,
    connection: &mut Connection,
    wanted: usize,
    deadline: Option<SteadyMillis>,
) -> Option<usize> {
    let target = connection.replication.written();
    if let Some(target) = target {
        let count = count_acknowledged(&core.context, target);
        if count >= wanted {
            return Some(count);
        }
    }
    let client = connection.next_client();
    core.sessions.begin_wait_for_replicas(connection, deadline);
    let wait = ReplicaWait {
        client,
        wanted,
        target,
    };
    core.replication
        .waits
        .0
        .insert(connection.conn.bits(), wait);
    notify_replica_waits(core);
    let me = core.context.me();
    let request = move |core: &mut ServerCore| match target {
        Some(_) => core.replication.request_acknowledgements(&mut core.context),
        None => core
            .replication
            .request_offset(&mut core.context, me, client, wanted),
    };
    core.context.tell_one(ShardId(0), request);
    None
}

/// Number of replicas that have acknowledged `offset`.
pub(crate) fn count_acknowledged(context: &CoreContext, offset: ReplicationOffset) -> usize {
    let replication = &context.process.replication;
    replication.primary().count_acknowledged(offset)
}

fn learn_offset(core: &mut ServerCore, client: Client, offset: ReplicationOffset) {
    let conn = ConnId::from_bits(client.connection);
    // The client is still blocked in this WAIT, so it has written nothing since.
    let waits = |connection: &&mut Connection| {
        let blocked = connection.blocked.as_ref();
        blocked.is_some_and(|blocked| blocked.place() == client.place)
    };
    let Some(connection) = core.context.connections.get_mut(conn).filter(waits) else {
        return;
    };
    connection.replication.written = Written::Before(offset);
    if let Some(wait) = core.replication.waits.0.get_mut(&client.connection) {
        wait.target = Some(offset);
        let count = count_acknowledged(&core.context, offset);
        if count >= wait.wanted {
            core.replication.waits.0.remove(&client.connection);
            notify_replica_waits(core);
            answer_wait(core, client, count);
        }
    } else {
        check_copy_wait(core, client.connection);
    }
}

/// Unblocks the clients whose writes enough replicas have acknowledged.
pub(super) fn end_replica_waits(core: &mut ServerCore) {
    if core.replication.waits.is_empty() {
        return;
    }
    let primary = core.context.process.replication.primary();
    let mut done = Vec::new();
    core.replication.waits.0.retain(|_, wait| {
        let count = wait.target.map(|target| primary.count_acknowledged(target));
        let is_done = count.is_some_and(|count| count >= wait.wanted);
        if let Some(count) = count.filter(|_| is_done) {
            done.push((wait.client, count));
        }
        !is_done
    });
    drop(primary);
    notify_replica_waits(core);
    for (client, count) in done {
        answer_wait(core, client, count);
    }
}

fn answer_wait(core: &mut ServerCore, client: Client, count: usize) {
    core.answer(client, format!(":{count}\r\n").as_bytes());
}

/// Ends the wait of `conn` for replicas. Returns false if it had none.
pub(crate) fn cancel_replica_wait(core: &mut ServerCore, conn: ConnId, why: UnblockReason) -> bool {
    let Some(wait) = core.replication.waits.0.remove(&conn.bits()) else {
        return false;
    };
    notify_replica_waits(core);
    match why {
        UnblockReason::Disconnected => {}
        // A WAIT for no replicas only looks up its count, and must not end the pipeline of a client that has closed.
        UnblockReason::HalfClosed if wait.wanted > 0 => core.answer(wait.client, b""),
        UnblockReason::Timeout | UnblockReason::HalfClosed => {
            let count = wait
                .target
                .map_or(0, |it| count_acknowledged(&core.context, it));
            answer_wait(core, wait.client, count);
        }
        UnblockReason::Unblocked => core.answer(wait.client, UNBLOCKED),
    }
    true
}

pub(crate) fn notify_replica_waits(core: &ServerCore) {
    let waits = core.replication.waits.0.len() + core.log.copy_waits();
    let context = &core.context;
    context.process.replication.set_waits(context.me(), waits);
}
