//! Clients of this core that wait in WAITAOF until their writes are durable, here and on replicas.
//!
//! All writes of such a client are below a log position that core 0 returns. The request for it is ordered after the client's
//! writes, so its position is higher, even if these writes still wait for locks.
//!
//! Invariants:
//! - A client is in the list of its core exactly while it is blocked in WAITAOF.
//! - While a client waits, core 0 reports the progress of the log to the writer thread even if nothing more is written.

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::replication::primary::wait::notify_replica_waits;
use crate::sessions::Connection;
use engine::command::error::CommandError;
use engine::command::timeout::Timeout;
use engine::order::block::Client;
use engine::order::{LogPosition, ShardId, UnblockReason};
use engine::ordered::OrderedMap;
use engine::resp::reply::ReplyWriter;
use replication::ReplicationOffset;
use runtime::net::ConnId;
use std::sync::atomic::Ordering;
use storage::aof::state::Phase;

/// Error for a client that requires a copy in the local append-only file while that file is off.
pub(crate) const NO_FILE: CommandError = CommandError::new(
    "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.",
);

const UNBLOCKED: CommandError = CommandError::new("UNBLOCKED client unblocked via CLIENT UNBLOCK");

/// Durable copies that a client requires.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    /// True if the append-only file of this server must contain the writes.
    pub local: bool,
    /// Number of replicas whose append-only files must contain the writes.
    pub replicas: u64,
}

/// Durable copies that exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    local: bool,
    replicas: u64,
}

impl Found {
    fn satisfies(self, wanted: Wanted) -> bool {
        self.local >= wanted.local && self.replicas >= wanted.replicas
    }

    /// Writes the reply of WAITAOF.
    pub fn write(self, reply: &mut ReplyWriter<'_>) {
        reply.array(2);
        reply.integer(self.local.into());
        reply.integer(self.replicas as i64);
    }
}

#[derive(Clone, Copy, Debug)]
struct CopyWait {
    client: Client,
    wanted: Wanted,
    /// All writes of the client are below this log position. None until core 0 has returned it.
    below: Option<LogPosition>,
}

/// Clients of one core that wait in WAITAOF.
#[derive(Debug, Default)]
pub struct CopyWaits {
    /// By the number of their connection.
    all: OrderedMap<u64, CopyWait>,
    /// The state of the file for which they were last checked.
    checked: Option<FileState>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct FileState {
    phase: Phase,
    safe: LogPosition,
}

impl CopyWaits {
    /// Number of waiting clients.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// True if no client waits.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
}

/// Counts the durable copies of all writes below a log position and before an offset of the replication stream. An unknown
/// position or offset counts as no copy.
fn count_copies(
    context: &CoreContext,
    below: Option<LogPosition>,
    offset: Option<ReplicationOffset>,
) -> Found {
    let state = &context.process.storage.append_only;
    let is_durable =
        |below: LogPosition| state.phase() == Phase::On && state.progress.reach().safe >= below;
    let primary = context.process.replication.primary();
    Found {
        local: below.is_some_and(is_durable),
        replicas: offset.map_or(0, |offset| primary.count_durable(offset) as u64),
    }
}

/// Counts the durable copies of the writes of `connection`, without asking other cores. If the connection has written
/// something, there may be more copies than returned.
pub(crate) fn known_copies(context: &CoreContext, connection: &Connection) -> Found {
    count_copies(
        context,
        Some(written_below(context, connection)),
        connection.replication.written(),
    )
}

/// Returns a log position above all writes of `connection` that have run.
fn written_below(context: &CoreContext, connection: &Connection) -> LogPosition {
    if connection.replication.has_written() {
        context.engine.logged_own()
    } else {
        LogPosition::default()
    }
}

/// Blocks `connection` until its writes have the wanted copies. If they already do, returns the copies at once instead.
pub(crate) fn wait_for_copies(
    core: &mut ServerCore,
    connection: &mut Connection,
    wanted: Wanted,
    timeout: Timeout,
) -> Option<Found> {
    let context = &mut core.context;
    let found = known_copies(context, connection);
    if found.satisfies(wanted) {
        return Some(found);
    }
    let client = connection.next_client();
    let below = Some(written_below(context, connection)).filter(|at| *at == LogPosition::default());
    core.sessions.begin_wait_for_durable(connection, timeout);
    let wait = CopyWait {
        client,
        wanted,
        below,
    };
    core.log.copy_waits.all.insert(connection.conn.bits(), wait);
    if core.log.copy_waits.len() == 1 {
        // `follow_file` skips ticks without waiting clients, so its last reading of the AOF may be outdated.
        core.log.copy_waits.checked = None;
    }
    let waiting = &context.process.storage.append_only.waiting;
    waiting.fetch_add(1, Ordering::AcqRel);
    notify_replica_waits(core);
    ask_for_position(
        &mut core.context,
        client,
        wanted,
        connection.replication.written(),
    );
    None
}

/// Asks core 0 for a log position above all writes of `client`, and for the offset of the replication stream after them.
fn ask_for_position(
    context: &mut CoreContext,
    client: Client,
    wanted: Wanted,
    written: Option<ReplicationOffset>,
) {
    let (me, replicas) = (context.me(), wanted.replicas as usize);
    let place = move |core: &mut ServerCore| {
        match written {
            _ if replicas == 0 => {}
            Some(_) => core.replication.request_acknowledgements(&mut core.context),
            None => core
                .replication
                .request_offset(&mut core.context, me, client, replicas),
        }
        core.log.announce_log_end(&mut core.context)
    };
    context.ask_one(ShardId(0), place, move |core, below| {
        let wait = core.log.copy_waits.all.get_mut(&client.connection);
        if let Some(wait) = wait.filter(|wait| wait.client == client) {
            wait.below = wait.below.or(Some(below));
            check_copy_wait(core, client.connection);
        }
    });
}

/// Checks all waits if the append-only file has advanced, or was turned on or off.
pub(super) fn follow_file(core: &mut ServerCore) {
    if core.log.copy_waits.is_empty() {
        return;
    }
    let file = &core.context.process.storage.append_only;
    let state = FileState {
        phase: file.phase(),
        safe: file.progress.reach().safe,
    };
    if core.log.copy_waits.checked.replace(state) != Some(state) {
        end_copy_waits(core);
    }
}

/// Checks all waits.
pub(crate) fn end_copy_waits(core: &mut ServerCore) {
    for connection in Vec::from_iter(core.log.copy_waits.all.keys().copied()) {
        check_copy_wait(core, connection);
    }
}

/// Replies to a waiting client if its writes have the wanted copies, or can get none because the file is off.
pub(crate) fn check_copy_wait(core: &mut ServerCore, connection: u64) {
    let Some(wait) = core.log.copy_waits.all.get(&connection).copied() else {
        return;
    };
    let found = found_for(&core.context, wait);
    if wait.wanted.local && core.context.process.storage.append_only.phase() == Phase::Off {
        end_copy_wait(core, wait, Err(NO_FILE));
    } else if found.satisfies(wait.wanted) {
        end_copy_wait(core, wait, Ok(found));
    }
}

fn found_for(context: &CoreContext, wait: CopyWait) -> Found {
    let conn = ConnId::from_bits(wait.client.connection);
    let connection = context.connections.get(conn);
    count_copies(
        context,
        wait.below,
        connection.and_then(|it| it.replication.written()),
    )
}

fn end_copy_wait(core: &mut ServerCore, wait: CopyWait, answer: Result<Found, CommandError>) {
    forget_copy_wait(core, wait.client.connection);
    let (mut bytes, protocol) = (Vec::new(), core.context.protocol_of(wait.client));
    let mut reply = ReplyWriter::new(&mut bytes, protocol);
    match answer {
        Ok(found) => found.write(&mut reply),
        Err(error) => reply.error(error.line()),
    }
    core.answer(wait.client, &bytes);
}

fn forget_copy_wait(core: &mut ServerCore, connection: u64) -> Option<CopyWait> {
    let wait = core.log.copy_waits.all.remove(&connection)?;
    let waiting = &core.context.process.storage.append_only.waiting;
    waiting.fetch_sub(1, Ordering::AcqRel);
    notify_replica_waits(core);
    Some(wait)
}

/// Ends the wait of `conn` for the reason `why`. Returns false if it did not wait.
pub(crate) fn cancel_copy_wait(core: &mut ServerCore, conn: ConnId, why: UnblockReason) -> bool {
    let Some(wait) = core.log.copy_waits.all.get(&conn.bits()).copied() else {
        return false;
    };
    match why {
        UnblockReason::Disconnected => drop(forget_copy_wait(core, conn.bits())),
        UnblockReason::Timeout => end_copy_wait(core, wait, Ok(found_for(&core.context, wait))),
        UnblockReason::Unblocked => end_copy_wait(core, wait, Err(UNBLOCKED)),
        UnblockReason::HalfClosed => {
            forget_copy_wait(core, conn.bits());
            core.answer(wait.client, b"");
        }
    }
    true
}
