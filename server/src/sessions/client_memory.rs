//! Memory use of clients, and eviction of the largest ones when their total exceeds `maxmemory-clients`.
//!
//! Each core measures a client after activity on its connection. It shares the total of its clients and the size class of its
//! largest client with all cores, so that the largest client of the server is closed first. Size classes are powers of two, as
//! in Redis. Within a class the order is not defined.
//!
//! Invariant: only one core at a time closes clients. It checks the total before each of them, so that none is closed
//! needlessly.

use super::Connection;
use super::budgets::{BufferSizes, SharedBuffers};
use super::core_state::CoreSessions;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use engine::order::ShardId;
use engine::ordered::OrderedSet;
use parking_lot::{Mutex, MutexGuard};
use runtime::net::ConnId;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};

/// Size class of a client: the binary logarithm of its memory use in bytes, or 0 if it must not be evicted.
type Class = u8;

/// Clients that use less memory than this, in bytes, are all in the lowest class.
const LIGHT: usize = 32 << 10;

/// With `maxmemory`, the clients of a core keep these bytes of empty buffers together, in equal parts. A large pool of
/// connections would otherwise keep the room for a pipeline in each.
const SPARE_BYTES_OF_CORE: usize = 1 << 20;
/// Bytes of empty buffers that a client may keep in any case, so that single commands need no new ones.
const SPARE_BYTES_OF_CLIENT: usize = 512;

/// Memory use of a client when it was last measured.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClientSize {
    bytes: usize,
    class: Class,
    pub(super) buffers: BufferSizes,
}

/// Clients of one core, ordered by size class, and their total memory use.
#[derive(Debug, Default)]
pub struct ClientsBySize {
    /// False until a limit is set for the first time. No client is measured meanwhile.
    is_kept: bool,
    total: usize,
    by_class: OrderedSet<(Class, u64)>,
}

impl ClientsBySize {
    fn change(&mut self, conn: ConnId, from: ClientSize, to: ClientSize) {
        self.total = self.total - from.bytes + to.bytes;
        if from.class != to.class {
            self.by_class.remove(&(from.class, conn.bits()));
            if to.class > 0 {
                self.by_class.insert((to.class, conn.bits()));
            }
        }
    }

    fn largest(&self) -> Option<(Class, ConnId)> {
        let (class, conn) = self.by_class.iter().next_back()?;
        Some((*class, ConnId::from_bits(*conn)))
    }
}

#[derive(Debug, Default)]
#[repr(align(64))]
struct Share {
    total: AtomicUsize,
    /// Size class of the largest client that may be evicted, or 0 if there is none.
    largest: AtomicU8,
}

/// Memory use of the clients of all cores.
#[derive(Debug)]
pub struct SharedClientSizes {
    shares: Box<[Share]>,
    /// Locked by the core that closes clients.
    turn: Mutex<()>,
    pub(super) buffers: SharedBuffers,
}

impl SharedClientSizes {
    /// Creates the state for `cores` cores without clients.
    pub fn new(cores: u16) -> Self {
        SharedClientSizes {
            shares: (0..cores).map(|_| Share::default()).collect(),
            turn: Mutex::default(),
            buffers: SharedBuffers::default(),
        }
    }

    fn publish(&self, core: ShardId, by_size: &ClientsBySize) {
        let share = &self.shares[core.index()];
        // Most ticks change neither, and these stores are fences.
        if share.total.load(Ordering::Relaxed) != by_size.total {
            share.total.store(by_size.total, Ordering::SeqCst);
        }
        let largest = by_size.largest().map_or(0, |(class, _)| class);
        if share.largest.load(Ordering::Relaxed) != largest {
            share.largest.store(largest, Ordering::SeqCst);
        }
    }

    fn total(&self) -> usize {
        let totals = self.shares.iter();
        totals.map(|share| share.total.load(Ordering::SeqCst)).sum()
    }

    /// Returns the core with the largest client that may be evicted, or `None` if there is no such client. Among equals `me` is
    /// preferred.
    fn largest(&self, me: ShardId) -> Option<ShardId> {
        let class = |core: ShardId| self.shares[core.index()].largest.load(Ordering::SeqCst);
        let cores = ShardId::first(self.shares.len() as u16);
        let largest = cores.max_by_key(|core| (class(*core), *core == me))?;
        (class(largest) > 0).then_some(largest)
    }

    fn turn(&self) -> MutexGuard<'_, ()> {
        self.turn.lock()
    }
}

fn class(connection: &Connection, bytes: usize) -> Class {
    match connection.options.no_evict() || connection.is_replica() {
        true => 0,
        false => bytes.max(LIGHT).ilog2() as Class,
    }
}

impl Connection {
    /// Frees the empty buffers if they exceed the client's part.
    #[inline]
    pub(super) fn limit_spares(&mut self, context: &CoreContext) {
        let spare = self.input.spare_bytes() + self.pipeline.spare_bytes();
        if spare > SPARE_BYTES_OF_CLIENT && spare * context.connections.len() > SPARE_BYTES_OF_CORE
        {
            self.free_spares();
        }
    }

    /// Frees the buffers that are empty.
    #[cold]
    pub(super) fn free_spares(&mut self) {
        self.input.free_spares();
        self.pipeline.free_spares();
    }
}

impl CoreSessions {
    /// Removes the memory use of a connection that closes or moves from the total.
    pub(super) fn forget_memory(&mut self, context: &CoreContext, connection: &mut Connection) {
        let client_size = std::mem::take(&mut connection.client_size);
        self.buffers
            .change(context, client_size.buffers, BufferSizes::default());
        self.by_size
            .change(connection.conn, client_size, ClientSize::default());
        // A client that moves must not count on both cores, or another one would be evicted for it.
        context
            .process
            .client_sizes
            .publish(context.me(), &self.by_size);
    }

    /// Measures the memory use of `connection` after activity on it, if a limit depends on that.
    #[inline]
    pub(crate) fn measure_memory(&mut self, context: &CoreContext, connection: &mut Connection) {
        if self.by_size.is_kept {
            self.update_size(context, connection);
        }
    }

    /// As [`CoreSessions::measure_memory`], for a client in the registry.
    pub(super) fn measure_client(&mut self, context: &mut CoreContext, conn: ConnId) {
        if let Some(mut connection) = context.connections.take(conn) {
            self.measure_memory(context, &mut connection);
            context.connections.put(connection);
        }
    }

    fn update_size(&mut self, context: &CoreContext, connection: &mut Connection) {
        // The buffers of a link count for its clients, on their own server. No client here could make up for them.
        let bytes = if connection.forwarding.is_link() {
            0
        } else {
            connection.memory()
        };
        let class = class(connection, bytes);
        let buffers = BufferSizes::of(connection);
        self.buffers
            .change(context, connection.client_size.buffers, buffers);
        let client_size = ClientSize {
            bytes,
            class,
            buffers,
        };
        let before = std::mem::replace(&mut connection.client_size, client_size);
        self.by_size.change(connection.conn, before, client_size);
    }
}

impl ServerCore {
    /// Closes clients, the largest first, while their total memory use exceeds `maxmemory-clients`.
    #[inline]
    pub(crate) fn limit_clients(&mut self) {
        let memory = &self.context.settings.memory;
        if self.sessions.by_size.is_kept
            || memory.maxmemory.bytes() > 0
            || memory.maxmemory_clients.of(0) > 0
        {
            self.apply_client_limit();
        }
    }

    fn apply_client_limit(&mut self) {
        let context = &mut self.context;
        if !std::mem::replace(&mut self.sessions.by_size.is_kept, true) {
            for conn in Vec::from_iter(context.connections.iter().map(|client| client.conn)) {
                self.sessions.measure_client(context, conn);
            }
        }
        for place in 0..context.outgoing.dirty.len() {
            let conn = context.outgoing.dirty[place];
            self.sessions.measure_client(context, conn);
        }
        let client_sizes = &context.process.client_sizes;
        client_sizes.publish(context.engine.me(), &self.sessions.by_size);
        let memory = &context.settings.memory;
        let limit = memory.maxmemory_clients.of(memory.maxmemory.bytes()) as usize;
        if limit > 0 && client_sizes.total() > limit {
            self.close_largest(limit);
        }
    }

    fn close_largest(&mut self, limit: usize) {
        // Clients that exceed their own output buffer limit are closed first, and counted as such.
        self.close_slow_readers();
        let me = self.context.me();
        let process = self.context.process.clone();
        let client_sizes = &process.client_sizes;
        let _turn = client_sizes.turn();
        client_sizes.publish(me, &self.sessions.by_size);
        while client_sizes.total() > limit {
            match (client_sizes.largest(me), self.sessions.by_size.largest()) {
                (Some(core), Some((_, conn))) if core == me => {
                    // A client whose command is running is evicted at the end of the tick.
                    if self.context.connections.get(conn).is_none() {
                        return;
                    }
                    self.evict_client(conn);
                }
                (Some(core), _) if core != me => {
                    // An empty message is enough: the other core processes it and checks its clients afterwards.
                    return self.context.tell_one(core, |_| ());
                }
                _ => return,
            }
            client_sizes.publish(me, &self.sessions.by_size);
        }
    }

    fn evict_client(&mut self, conn: ConnId) {
        if let Some(connection) = self.context.connections.get(conn) {
            tracing::info!(
                client = connection.id, peer = %connection.socket.peer, "Evicting client: {} tot-mem={}",
                connection.identity().logged(),
                connection.client_size.bytes
            );
        }
        self.context.statistics.counts.evicted_clients += 1;
        self.kill(conn);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client_size(bytes: usize) -> ClientSize {
        let class = bytes.max(LIGHT).ilog2() as Class;
        ClientSize {
            bytes,
            class,
            ..ClientSize::default()
        }
    }

    #[test]
    fn the_largest_client_of_all_cores_is_found() {
        let client_sizes = SharedClientSizes::new(2);
        let mut by_core = [ClientsBySize::default(), ClientsBySize::default()];
        let conn = ConnId::from_bits;
        by_core[0].change(conn(1), ClientSize::default(), client_size(100_000));
        by_core[1].change(conn(1), ClientSize::default(), client_size(10));
        by_core[1].change(conn(2), ClientSize::default(), client_size(5_000_000));
        for (core, by_size) in ShardId::first(2).zip(&by_core) {
            client_sizes.publish(core, by_size);
        }
        assert_eq!(client_sizes.total(), 5_100_010);
        assert_eq!(client_sizes.largest(ShardId(0)), Some(ShardId(1)));
        assert_eq!(by_core[1].largest().map(|(_, conn)| conn), Some(conn(2)));
        by_core[1].change(conn(2), client_size(5_000_000), ClientSize::default());
        client_sizes.publish(ShardId(1), &by_core[1]);
        assert_eq!(client_sizes.largest(ShardId(1)), Some(ShardId(0)));
    }

    #[test]
    fn exempt_clients_are_not_evicted() {
        let client_sizes = SharedClientSizes::new(1);
        let mut by_size = ClientsBySize::default();
        let kept = ClientSize {
            bytes: 1 << 30,
            ..ClientSize::default()
        };
        by_size.change(ConnId::from_bits(1), ClientSize::default(), kept);
        client_sizes.publish(ShardId(0), &by_size);
        assert_eq!(
            (client_sizes.total(), client_sizes.largest(ShardId(0))),
            (1 << 30, None)
        );
    }
}
