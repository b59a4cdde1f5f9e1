//! The part of a core that every module may use: shard, clients, configuration, time, and the ways to send output.
//!
//! No method of the context runs code of a module. It only stores continuations, which receive the whole core later. So a function
//! that takes a context changes no module's state on this core except the one that it is given, and is never re-entered.

use super::limits::limits;
use super::mail::Mail;
use super::outgoing::Outgoing;
use super::output::Output;
use super::process::Process;
use super::tasks::Tasks;
use super::tick_time::TickTime;
use crate::monitoring::departed::Departed;
use crate::scripting::declared::Declarations;
use crate::sessions::Connection;
use crate::sessions::registry::Registry;
use acl::published::Version;
use config::Settings;
use engine::order::LinkDirectory;
use engine::order::ShardId;
use engine::order::block::Client;
use engine::order::core::Core;
use engine::resp::reply::Protocol;
use engine::shard::Shard;
use engine::shard::meter::Meter;
use engine::shard::stats::ShardStats;
use engine::time::{SteadyMillis, UnixMillis};
use reports::info::statistics::Statistics;
use reports::records::slow_log::LogKind;
use runtime::allocator::Retention;
use runtime::net::ConnId;
use runtime::stopwatch::clock;
use std::cell::RefCell;
use std::sync::Arc;

/// State of a core that belongs to no module.
pub struct CoreContext {
    /// This core's shard and its transactions.
    pub engine: Core,
    /// This core's clients.
    pub connections: Registry,
    /// Clients that have left while their commands still ran.
    pub(crate) departed: Departed,
    /// State shared by all cores.
    pub process: Arc<Process>,
    /// The current configuration.
    pub settings: Arc<Settings>,
    /// The current ACL users.
    pub users: Version,
    /// The flags of the scripts and functions that this core's clients call.
    pub(crate) declarations: RefCell<Declarations>,
    /// This core's counters.
    pub statistics: Statistics,
    /// Wall-clock time of this tick or of its latest command, used for expiry and for the times that clients see.
    pub now: UnixMillis,
    /// Monotonic time at which this tick has looked at the sockets, used for periodic work and to end timeouts. A command's timeout
    /// begins at [`runtime::clock::timeout_start`] instead, as a slow command may have run since.
    pub steady: SteadyMillis,
    pub(crate) clock: TickTime,
    pub(crate) outgoing: Outgoing,
    pub(crate) tasks: Tasks,
    /// Time for which the allocator keeps the memory that this core frees.
    pub(super) retention: Retention,
}

impl CoreContext {
    /// Creates the context of shard `me`.
    pub(super) fn new(me: ShardId, process: Arc<Process>, settings: Arc<Settings>) -> Self {
        let seed = process.seed.0 ^ u64::from(me.0).wrapping_mul(0x9e37);
        let mut shard = Shard::new(process.seed, seed, limits(&settings));
        shard.join_ledger(process.ledger.clone(), me);
        shard.set_protection(&settings.memory.protect);
        shard.meter = Meter::new(clock(), settings.slow_log.latency_tracking);
        let layout = process.balance.layout().clone();
        let no_links = || LinkDirectory::new(layout.placement.partitioning());
        let links = process.link_directory.get_or_init(no_links).clone();
        CoreContext {
            engine: Core::new(me, layout.placement, shard, links).among(layout.active),
            connections: Registry::default(),
            departed: Departed::default(),
            users: process.acl.users(&settings).newest(),
            declarations: RefCell::default(),
            process,
            settings,
            statistics: Statistics::new(),
            now: UnixMillis(0),
            steady: SteadyMillis(0),
            clock: TickTime::default(),
            outgoing: Outgoing::default(),
            tasks: Tasks::default(),
            retention: Retention::default(),
        }
    }

    /// This core's number.
    pub fn me(&self) -> ShardId {
        self.engine.me()
    }

    /// The cores that are not parked.
    pub(crate) fn active_cores(&self) -> impl Iterator<Item = ShardId> + use<> {
        self.engine.active().clone().into_members()
    }

    #[inline]
    pub(crate) fn is_parked(&self) -> bool {
        !self.engine.active().contains(self.me())
    }

    /// True while no new work should begin, as all cores are to come to rest.
    #[inline]
    pub(crate) fn is_paused(&self) -> bool {
        self.outgoing.is_paused
    }

    /// Ends the pause for the rest of this tick, for work that can't wait.
    pub(crate) fn override_pause(&mut self) {
        self.outgoing.is_paused = false;
    }

    /// True if messages wait for the flush.
    pub(crate) fn has_mail(&self) -> bool {
        !self.outgoing.mail.is_empty()
    }

    /// Sets [`CoreContext::now`] to the time of the command that the meter has just started.
    #[inline]
    pub(crate) fn update_time(&mut self) {
        self.now = self.engine.shard().time_of_command(self.now);
    }

    /// Ends a tick that has only taken a new time, without counting it.
    pub(crate) fn forget_tick(&mut self) {
        self.clock.tick_began = None;
    }

    /// Counts the time and publishes the memory of a tick or loan. This core may have freed much
    /// that another thread has allocated, which would otherwise show as a peak of `used_memory`.
    #[inline]
    pub(super) fn count_tick(&mut self) {
        self.process.threads.allocations.note(self.me());
        if let Some(began) = self.clock.tick_began.take() {
            let took = self.engine.shard_ref().meter.now().saturating_sub(began);
            self.statistics.counts.tick_time += took;
            self.clock.last_ticks = [took, self.clock.last_ticks[0]];
        }
    }

    /// Resets all counters of this core to zero (CONFIG RESETSTAT).
    pub fn reset_statistics(&mut self) {
        self.statistics.reset();
        if self.me() == ShardId(0) {
            self.process.replication.primary().counts = Default::default();
            self.process.defrag.reset_time();
            self.process.records.command_log(LogKind::Slow).totals = Default::default();
            self.process.scripting.cache.reset_evicted();
        }
        let shard = self.engine.shard();
        shard.stats = ShardStats::default();
        shard.meter.reset();
        if let Some(tier) = &mut shard.tier {
            tier.counts = Default::default();
        }
        self.engine.profile.slots.fill(Default::default());
    }

    /// Takes back a buffer that was sent, for reuse.
    pub fn reuse(&mut self, buffer: Vec<u8>) {
        let has_limit = self.settings.memory.maxmemory.bytes() > 0;
        self.outgoing
            .buffers
            .give_back(buffer, self.steady, has_limit);
    }

    /// Records whether messages wait for room in the mesh. No client is served meanwhile.
    pub fn set_flush_blocked(&mut self, blocked: bool) {
        self.outgoing.is_flush_blocked = blocked;
    }

    /// Schedules output for `connection`, which has something to send or is to be closed.
    pub(crate) fn mark(&mut self, connection: &mut Connection) {
        mark_dirty(&mut self.outgoing.dirty, connection);
    }

    /// Applies `work` to a connection of this core and schedules its output. Returns None if the connection does not exist.
    /// `served` is the connection that runs the current command, if any; it is outside the registry meanwhile.
    pub(crate) fn with_connection<T>(
        &mut self,
        conn: ConnId,
        served: Option<&mut Connection>,
        work: impl FnOnce(&mut Connection) -> T,
    ) -> Option<T> {
        let connection = match served.filter(|served| served.conn == conn) {
            Some(served) => served,
            None => self.connections.recipient(conn)?,
        };
        let result = work(connection);
        mark_dirty(&mut self.outgoing.dirty, connection);
        Some(result)
    }

    pub(crate) fn act(&mut self, output: Output) {
        self.outgoing.output.push(output);
    }

    pub(crate) fn send_mail(&mut self, to: ShardId, mail: Mail) {
        self.outgoing.mail.push_back((to, mail));
    }

    pub(crate) fn make_ready(&mut self, conn: ConnId) {
        self.outgoing.ready.push_back(conn);
    }

    /// Number of connections that may continue.
    pub(crate) fn ready_count(&self) -> usize {
        self.outgoing.ready.len()
    }

    pub(crate) fn next_ready(&mut self) -> Option<ConnId> {
        self.outgoing.ready.pop_front()
    }

    /// True while no client is served, as requests to other cores have to leave first.
    #[inline]
    pub(crate) fn is_input_stopped(&self) -> bool {
        self.outgoing.is_flush_blocked
            || self.outgoing.is_paused
            || self.engine.intake().is_stopped()
    }

    /// Protocol version of a client; RESP2 if it has disconnected.
    pub fn protocol_of(&self, client: Client) -> Protocol {
        self.connections
            .get(ConnId::from_bits(client.connection))
            .map_or(Protocol::Resp2, |c| c.protocol)
    }
}

/// Adds `connection` to those whose output the end of the tick collects.
pub(super) fn mark_dirty(dirty: &mut Vec<ConnId>, connection: &mut Connection) {
    if !crate::pubsub::batching::is_awaited(connection) && connection.output.enlist() {
        dirty.push(connection.conn);
    }
}
