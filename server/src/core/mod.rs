//! Server logic of one core, without its sockets. The input is bytes from clients and messages from other cores; the output is
//! replies and messages. The runtime moves both, and tests drive a core by hand.
//!
//! Steps of a tick:
//! 1. [`ServerCore::begin_tick`] with the logical time, taken after the completions were reaped,
//! 2. messages of cores: [`ServerCore::take_request`] in timestamp order, [`ServerCore::take_answer`],
//! 3. clients: [`ServerCore::receive`] and related methods,
//! 4. [`ServerCore::end_tick`], after which the caller sends the messages of [`ServerCore::take_mail`] to other cores,
//! 5. [`ServerCore::take_output`]: the output goes to the sockets only after those messages were sent.
//!
//! Invariant: step 3 is skipped while messages wait for room in the mesh.

pub mod ask;
pub mod background;
pub(crate) mod borrowing;
pub mod budget;
pub mod clock;
pub mod cron;
pub mod defrag;
pub mod exclusive;
pub mod graceful_shutdown;
pub mod hanging;
pub mod mail;
pub(crate) mod outgoing;
pub mod output;
pub(crate) mod own_units;
pub mod process;
pub(crate) mod random;
pub mod reconfigure;
mod reply_buffers;
pub mod shutdown;
pub(crate) mod tasks;
pub(crate) mod tick_time;
mod visit;
pub mod waiting;
pub mod workers;
pub(crate) mod working_memory;

use crate::log::core_state::CoreLog;
use crate::migration::core_state::CoreMigration;
use crate::monitoring::core_state::CoreMonitoring;
use crate::pubsub::core_state::CorePubsub;
use crate::replication::core_state::CoreReplication;
use crate::scripting::core_state::CoreScripts;
use crate::sessions::core_state::CoreSessions;
use crate::snapshot::core_state::CoreSnapshots;
use crate::tracking::core_state::CoreTracking;
use outgoing::Outgoing;
pub use output::Output;
use std::borrow::Cow;
use std::cell::RefCell;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tasks::Tasks;
use tick_time::TickTime;

use engine::effect::readers::Reader;
use engine::limits::{AccessPolicy, Limits};
use engine::order::block::{Block, Client};
use engine::order::borrowing::Intake;
use engine::order::core::Core;
use engine::order::{Outcome, ShardId, Stamp, Tag};
use engine::resp::elements::is_error;
use engine::resp::reply::Protocol;
use engine::shard::Shard;
use engine::shard::eviction::{Among, Policy};
use engine::shard::meter::Meter;
use engine::shard::stats::ShardStats;
use engine::time::{SteadyMillis, UnixMillis};

use crate::acl::published::Version;
use crate::aof::state::Phase;
use crate::config::Settings;
use crate::config::topic::memory::EvictionPolicy;
use crate::info::statistics::Statistics;
use crate::log::replay::is_replay;
use crate::replication::replica::apply::is_stream;
use crate::scripting::pool::{Pool, Shared};
use crate::sessions::blocked::Refusal;
use crate::sessions::output::answer_shared;
use crate::sessions::registry::Registry;
use mail::{Answer, Mail, Request};
use own_units::is_own;
use process::Process;
use runtime::net::ConnId;

/// Smallest step back of the wall clock, in milliseconds, that counts as a change by hand. Smaller steps are corrections by
/// time synchronization.
const SET_BACK: i64 = 1000;

/// State and logic of one core; the module documentation lists the steps of a tick.
///
/// The first fields are the context that every module may use. Each later field is the state of one module, and only that
/// module accesses it.
pub struct ServerCore {
    /// This core's shard and its transactions.
    pub engine: Core,
    /// This core's clients.
    pub connections: Registry,
    /// State shared by all cores.
    pub process: Arc<Process>,
    /// The current configuration.
    pub settings: Arc<Settings>,
    /// The current ACL users.
    pub users: Version,
    /// This core's counters.
    pub statistics: Statistics,
    /// Wall-clock time of this tick, used for expiry and for the times that clients see.
    pub now: UnixMillis,
    /// Monotonic time of this tick, used for periodic work, timeouts and deadlines.
    pub steady: SteadyMillis,
    pub(crate) clock: TickTime,
    pub(crate) outgoing: Outgoing,
    pub(crate) tasks: Tasks,
    pub(crate) sessions: CoreSessions,
    pub(crate) log: CoreLog,
    pub(crate) snapshot: CoreSnapshots,
    pub(crate) replication: CoreReplication,
    pub(crate) scripting: CoreScripts,
    pub(crate) pubsub: CorePubsub,
    pub(crate) tracking: CoreTracking,
    pub(crate) monitoring: CoreMonitoring,
    pub(crate) migration: CoreMigration,
}

impl ServerCore {
    /// Creates the core of shard `me`.
    pub fn new(me: ShardId, process: Arc<Process>, settings: Arc<Settings>) -> Self {
        let placement = process.placement();
        let mut shard = Shard::new(
            process.seed,
            process.seed.0 ^ u64::from(me.0).wrapping_mul(0x9e37),
            limits(&settings),
        );
        let budget = process.clone();
        shard.set_gauge(Box::new(move |kept| {
            budget.saves.memory().set_kept(me, kept);
            let used = budget.budget.used(me);
            used.saturating_sub(budget.not_counted_for_eviction())
        }));
        shard.meter = Meter::new(clock::clock(), settings.slow_log.latency_tracking);
        let users = process.users(&settings).newest();
        let log = CoreLog::new(me, process.cores);
        process.append_only.set_settings(&settings);
        process.replication.set_settings(&settings.replication);
        let pool = Pool::new(process.clone(), me.0, settings.clone(), users.users.clone());
        let scripting = Rc::new(RefCell::new(pool));
        let mut engine = Core::new(me, placement, shard);
        engine.set_script_runner(Box::new(Shared(scripting.clone())));
        let mut core = ServerCore {
            engine,
            connections: Registry::default(),
            process,
            settings,
            users,
            statistics: Statistics::new(),
            now: UnixMillis(0),
            steady: SteadyMillis(0),
            clock: TickTime::default(),
            outgoing: Outgoing::default(),
            tasks: Tasks::default(),
            sessions: CoreSessions::default(),
            log,
            snapshot: CoreSnapshots::default(),
            replication: CoreReplication::default(),
            scripting: CoreScripts::new(scripting),
            pubsub: CorePubsub::default(),
            tracking: CoreTracking::default(),
            monitoring: CoreMonitoring::default(),
            migration: CoreMigration::default(),
        };
        let lua = core.scripting.pool.borrow().lua_bytes();
        core.tasks.working.count_lua(lua);
        core.set_slow_threshold();
        borrowing::prepare(&mut core);
        let records = core.process.append_only.phase() == Phase::On;
        let log = &mut core.engine.shard().log;
        log.set_reader(Reader::AppendOnlyFile, records);
        core.engine.shard().log.is_read = records;
        core.start_role();
        core.start_cluster();
        core
    }

    /// This core's number.
    pub fn me(&self) -> ShardId {
        self.engine.me()
    }

    /// Starts a tick at logical time `logical`. `now` and `steady` are the current wall-clock and monotonic time.
    pub fn begin_tick(&mut self, logical: Stamp, now: UnixMillis, steady: SteadyMillis) {
        self.clock.logical = logical;
        (self.now, self.steady) = (now, steady);
        if now > self.clock.latest {
            self.clock.latest = now;
        } else if self.clock.latest.0 - now.0 >= SET_BACK {
            self.clock.latest = now;
            self.engine.shard().clock_was_set_back(now);
        }
        self.forget_gates();
        self.engine.begin_tick(logical);
        self.engine.shard().log.is_awaited = self.holds_replies();
        self.refresh_monitored();
        if self.clock.tick_began.is_none() {
            self.clock.tick_began = Some(self.engine.shard_ref().meter.now());
        }
    }

    /// Continues a tick at a later logical time, after the messages that precede it. They may have changed what
    /// [`Self::begin_tick`] derives.
    pub fn continue_tick(&mut self, logical: Stamp, had_messages: bool) {
        if had_messages {
            self.begin_tick(logical, self.now, self.steady);
            self.learn_writes();
        } else {
            self.clock.logical = logical;
            self.engine.begin_tick(logical);
        }
    }

    /// Notes that output may report the writes of other cores from now on.
    #[inline]
    fn learn_writes(&mut self) {
        let (log, state) = (&self.engine.shard_ref().log, &self.process.append_only);
        self.log.journaling.learn(log, state);
    }

    /// Time at which commands run: the time of this tick, or 0 while a log is replayed (see [`Process::data_time`]).
    pub(crate) fn data_now(&self) -> UnixMillis {
        self.process.data_time(self.now)
    }

    /// Handles the next request of a core in the global order. This core sends requests to itself, too. `adopt` takes over the
    /// socket of a client that arrives from another core.
    pub fn take_request(
        &mut self,
        tag: Tag,
        request: Request,
        adopt: &mut dyn FnMut(OwnedFd) -> ConnId,
    ) {
        match request {
            Request::Block(block) => {
                self.run_block(tag, block);
                self.take_own_answers();
                self.notify_readers(None);
            }
            Request::Handover(handover) => self.take_over(*handover, adopt),
            Request::TellLog => self.ask_for_log(),
            Request::Tell { submission, word } => {
                self.engine.take_question(tag, submission);
                word(self);
            }
            Request::Ask {
                ask,
                submission,
                task,
            } => {
                self.engine.take_question(tag, submission);
                let result = task(self);
                let answer = Answer::Ask {
                    ask,
                    from: self.me(),
                    result,
                };
                self.outgoing
                    .mail
                    .push_back((tag.sender, Mail::Answer(answer)));
            }
        }
    }

    /// Runs a block of operations on the shard.
    #[inline]
    fn run_block(&mut self, tag: Tag, mut block: Block) {
        self.statistics.blocks += 1;
        self.log.journaling.note_received(&mut block);
        working_memory::publish(self);
        self.engine.run_block(tag, block, self.data_now());
    }

    /// Handles the answers of this core to its own requests.
    fn take_own_answers(&mut self) {
        while let Some(block) = self.engine.next_local_answers() {
            self.take_answer(Answer::Block(block));
        }
    }

    /// Handles the answer to an earlier request.
    pub fn take_answer(&mut self, answer: Answer) {
        match answer {
            Answer::Block(block) => {
                let ServerCore {
                    engine,
                    connections,
                    outgoing:
                        Outgoing {
                            dirty, resumable, ..
                        },
                    statistics,
                    ..
                } = self;
                let mut recorded = Vec::new();
                engine.take_answers(block, &mut |client, reply| {
                    if is_stream(client) || is_replay(client) {
                        let error = is_error(&reply).then(|| reply.to_vec());
                        recorded.push((client, error));
                    }
                    if let Some(connection) =
                        connections.get_mut(ConnId::from_bits(client.connection))
                    {
                        if is_error(&reply) {
                            statistics.answered(connection.pipeline.command(client.place), &reply);
                        }
                        let goes_on = connection.take_reply(client.place, reply);
                        mark_dirty(dirty, connection);
                        if let Some(hold) = goes_on {
                            resumable.push((connection.conn, hold));
                        }
                    }
                });
                for (client, error) in recorded {
                    self.answer(client, error.unwrap_or_default());
                }
                self.note_slow_on_shards();
                while let Some((conn, hold)) = self.outgoing.resumable.pop() {
                    self.release(conn, hold);
                }
                self.take_finished();
            }
            Answer::Log(shipment) => self.take_shipment(*shipment),
            Answer::Ask { ask, from, result } => self.take_ask_answer(ask, from, result),
        }
    }

    /// Delivers the outcomes of finished transactions to the clients that wait for them.
    pub(crate) fn take_finished(&mut self) {
        self.note_slow_on_shards();
        // Handling an outcome may finish further transactions.
        while self.engine.has_finished() {
            self.take_outcomes();
        }
    }

    fn take_outcomes(&mut self) {
        for (client, outcome) in self.engine.take_finished() {
            match outcome {
                outcome if is_own(client) => self.end_own_unit(client.place, outcome),
                Outcome::Executed(pieces) if is_stream(client) => {
                    self.applied_pieces(client.place, &pieces);
                }
                Outcome::Reply(reply) if is_stream(client) => self.applied(client.place, &reply),
                Outcome::Reply(reply) => self.answer(client, reply),
                Outcome::Shared(string) => answer_shared(self, client, string),
                Outcome::Executed(pieces) => self.assemble(client, pieces),
                Outcome::Aborted => {
                    self.forget_cross_shard_run(client);
                    self.abort_exec(client);
                }
                Outcome::Granted(exclusive, pieces) => {
                    if let Some(pieces) = self.queue_cross_shard_run(exclusive, pieces) {
                        self.resume_exclusive(exclusive, pieces);
                    }
                }
                Outcome::Released(exclusive) => {
                    if !self.end_roaming(exclusive) {
                        self.resume_exclusive(exclusive, Vec::new());
                    }
                }
                Outcome::Undone(exclusive) => self.begin_anew(exclusive),
                Outcome::NeedsAllLocks(caller, unit) => {
                    self.run_again_under_all_locks(client, caller, unit)
                }
            }
        }
    }

    /// Delivers the reply of a pending command. Does nothing if the client has disconnected.
    pub(crate) fn answer<'r>(&mut self, client: Client, reply: impl Into<Cow<'r, [u8]>>) {
        self.answer_with(client, reply.into());
    }

    fn answer_with(&mut self, client: Client, reply: Cow<'_, [u8]>) {
        match client {
            _ if is_replay(client) => return self.replayed(client.place, &reply),
            _ if is_stream(client) => return self.applied(client.place, &reply),
            _ => {}
        }
        let Some(connection) = self
            .connections
            .get_mut(ConnId::from_bits(client.connection))
        else {
            return;
        };
        let blocked = connection.blocked.as_ref();
        let refusal = blocked
            .filter(|blocked| blocked.place() == client.place)
            .and_then(|blocked| {
                let moved = || {
                    let cluster = self.tasks.cluster.as_ref()?;
                    cluster.redirect_reader(connection, &reply, &self.settings)
                };
                let refusal = blocked.refused(client.place, &reply).cloned();
                refusal.or_else(|| moved().map(Refusal::Redirect))
            });
        // A blocked command ends with an empty reply only if its client has closed the sending side.
        let is_dropped =
            reply.is_empty() && blocked.is_some_and(|blocked| blocked.place() == client.place);
        let command = connection.pipeline.command(client.place);
        let goes_on = match &refusal {
            Some(refusal) => {
                let error = match refusal {
                    Refusal::Role(error) | Refusal::Redirect(error) => error,
                    Refusal::Barred(refusal) => &refusal.error,
                };
                let line = format!("-{}\r\n", error.line());
                match refusal {
                    Refusal::Role(_) | Refusal::Redirect(_) => {
                        self.statistics.answered(command, line.as_bytes())
                    }
                    Refusal::Barred(_) => self.statistics.refused_late(command, error),
                }
                connection.take_reply(client.place, line.as_bytes().into())
            }
            None => {
                self.statistics.answered(command, &reply);
                connection.take_reply(client.place, reply)
            }
        };
        mark_dirty(&mut self.outgoing.dirty, connection);
        let conn = connection.conn;
        if let Some(hold) = goes_on {
            self.release(conn, hold);
        }
        self.end_wait(conn, client.place);
        if is_dropped || matches!(refusal, Some(Refusal::Role(_))) {
            self.close_after_reply(conn);
        }
        if let Some(Refusal::Barred(refusal)) = refusal
            && let Some(denied) = refusal.denied
            && let Some(connection) = self.connections.take(conn)
        {
            self.note_denied(&connection, denied, 1);
            self.connections.put(connection);
        }
    }

    /// Ends a tick: runs background work in its time slice, resumes clients that may continue, and publishes side effects.
    pub fn end_tick(&mut self) {
        self.work_on();
        self.conclude_tick();
    }

    /// The first half of [`ServerCore::end_tick`], after which no client is served. [Deliveries](borrowing) may follow.
    #[inline]
    pub fn work_on(&mut self) {
        self.run_cron();
        self.run_sentinel();
        self.end_waits_in_time();
        self.end_copy_waits();
        self.resume_scripts();
        self.take_finished();
        self.run_cluster();
        self.serve_ready();
        self.take_own_answers();
        self.take_finished();
        self.publish_effects();
        self.limit_clients();
        self.replay_some();
        self.follow_on();
        self.finish_takeovers();
    }

    /// The second half of [`ServerCore::end_tick`].
    #[inline]
    pub fn conclude_tick(&mut self) {
        self.record_effects();
        self.supply_replicas();
        if self.replication.has_replicas() {
            // Their stream comes from the backlog, not by messages.
            self.learn_writes();
        }
        working_memory::end_tick(self);
        self.statistics.counts.ticks += 1;
        self.count_tick_time();
    }

    /// Tells subscribers and tracking clients about the changes of this tick.
    #[inline]
    fn publish_effects(&mut self) {
        self.publish_notices();
        self.limit_tracking();
        self.notify_readers(None);
        self.broadcast_invalid();
    }

    /// Writes warnings, and passes the writes of this tick to the log. Both precede any reply about the same events.
    #[inline]
    fn record_effects(&mut self) {
        for warning in self.engine.shard().take_warnings() {
            tracing::warn!("{warning}");
        }
        let state = &self.process.append_only;
        self.log.journaling.end_tick(&mut self.engine, state);
        self.ship_writes();
    }

    #[inline]
    fn count_tick_time(&mut self) {
        if let Some(began) = self.clock.tick_began.take() {
            self.statistics.counts.tick_time +=
                self.engine.shard_ref().meter.now().wrapping_sub(began);
        }
    }

    /// Resets all counters of this core to zero (CONFIG RESETSTAT).
    pub fn reset_statistics(&mut self) {
        self.statistics.reset();
        if self.me() == ShardId(0) {
            self.process.replication.primary().counts = Default::default();
            self.process.defrag.reset_time();
        }
        let shard = self.engine.shard();
        shard.stats = ShardStats::default();
        shard.meter.reset();
    }

    /// Passes the pending messages for other cores to `send`.
    pub fn take_mail(&mut self, mut send: impl FnMut(ShardId, Mail)) {
        borrowing::note_flush(self);
        let (log, state) = (&self.engine.shard_ref().log, &self.process.append_only);
        let is_replica = self.replication.is_following();
        let count = self.log.journaling.begin_flush(log, is_replica, state);
        self.engine.take_requests(|to, mut block| {
            count(&mut block, to);
            send(to, Mail::Request(Request::Block(block)));
        });
        self.engine
            .take_returns(|to, block| send(to, Mail::Answer(Answer::Block(block))));
        for (to, mail) in self.outgoing.mail.drain(..) {
            send(to, mail);
        }
    }

    /// Wakes the cores whose output has waited for this tick. To be called after the flush.
    #[inline]
    pub fn wake_waiting_cores(&mut self) {
        self.log.journaling.wake_waiting(&self.process);
    }

    /// True if there are pending messages for other cores.
    pub fn has_mail_to_send(&self) -> bool {
        !self.outgoing.mail.is_empty() || self.engine.has_outgoing()
    }

    /// True if this core has more work at once, without further input.
    pub fn has_work(&self) -> bool {
        !self.outgoing.ready.is_empty()
            || self.sessions.departures.is_imminent()
            || self.tasks.cron.has_more()
            || self.tracking.has_more()
            || self.has_waiting_script()
            || self.pubsub.batching.is_sending()
            || self.replication.has_more_to_send()
            || self.tasks.sentinel.as_ref().is_some_and(|it| it.has_work())
            || self.tasks.cluster.as_ref().is_some_and(|it| it.has_work())
    }

    /// Time at which delayed messages to subscribers are due, if there are any.
    pub(crate) fn next_round(&self) -> Option<Instant> {
        self.pubsub.batching.next()
    }

    /// Passes the pending actions on sockets to `act`. Invariant: the messages of this tick were sent to the other cores
    /// before.
    pub(crate) fn collect_output(&mut self, mut act: impl FnMut(Output)) {
        for output in self.outgoing.output.drain(..) {
            act(output);
        }
        while let Some((since, conn)) = self.outgoing.coalescing.next_overdue(self.steady) {
            let connection = self.connections.get_mut(conn);
            if let Some(waiting) = connection.filter(|c| c.output.is_delayed_since(since)) {
                mark_dirty(&mut self.outgoing.dirty, waiting);
            }
        }
        let longest = self.settings.events.pubsub_gather_ms.into();
        for conn in self
            .pubsub
            .batching
            .begin(self.clock.moment, Duration::from_millis(longest))
        {
            if let Some(connection) = self.connections.get_mut(conn) {
                connection.pubsub.end_delay();
                mark_dirty(&mut self.outgoing.dirty, connection);
            }
        }
        let (mut over_limit, mut told) = (Vec::new(), 0);
        for conn in self.outgoing.dirty.drain(..) {
            let Some(connection) = self.connections.get_mut(conn) else {
                continue;
            };
            connection.output.unlist();
            if self.outgoing.coalescing.holds(connection, self.steady)
                || self.pubsub.batching.holds(connection)
            {
                continue;
            }
            if !connection.out.is_empty() {
                told += usize::from(connection.pubsub.note_sent());
                let len = connection.out.len();
                let fresh = self.outgoing.buffers.take();
                let full = connection.out.take_full();
                let bytes = std::mem::replace(&mut connection.out.tail, fresh);
                connection.output.note_sending(len);
                self.statistics.counts.bytes_sent += len as u64;
                self.statistics.counts.writes += 1;
                if connection.owes_too_much(
                    &self.settings.memory.client_output_buffer_limit,
                    self.steady,
                ) {
                    self.statistics.counts.output_buffer_limit_disconnections += 1;
                    over_limit.push(conn);
                    continue;
                }
                if !full.is_empty() {
                    let boxed = full.into_iter().map(Box::new);
                    boxed.for_each(|large| act(Output::SendSpliced(conn, large)));
                }
                act(Output::Send(conn, bytes));
            }
            if connection.output.closes() && connection.pipeline.is_idle() {
                act(Output::CloseAfterSend(conn));
            }
        }
        self.outgoing.coalescing.forget_sent(&self.connections);
        self.pubsub.batching.end(told, self.clock.moment);
        for conn in over_limit {
            self.closed(conn);
            act(Output::Close(conn));
        }
    }

    /// Takes back a buffer that was sent, for reuse.
    pub fn reuse(&mut self, buffer: Vec<u8>) {
        let has_limit = self.settings.memory.maxmemory > 0;
        self.outgoing
            .buffers
            .give_back(buffer, self.steady, has_limit);
    }

    /// Records whether messages wait for room in the mesh. No client is served meanwhile.
    pub fn set_flush_blocked(&mut self, blocked: bool) {
        self.outgoing.is_flush_blocked = blocked;
    }

    /// Schedules output for `connection`, which has something to send or is to be closed.
    pub(crate) fn mark(&mut self, connection: &mut crate::sessions::Connection) {
        mark_dirty(&mut self.outgoing.dirty, connection);
    }

    /// Applies `work` to a connection of this core and schedules its output. Returns None if the connection does not exist.
    /// `served` is the connection that runs the current command, if any; it is outside the registry meanwhile.
    pub(crate) fn visit<T>(
        &mut self,
        conn: ConnId,
        served: Option<&mut crate::sessions::Connection>,
        work: impl FnOnce(&mut crate::sessions::Connection) -> T,
    ) -> Option<T> {
        let connection = match served.filter(|served| served.conn == conn) {
            Some(served) => served,
            None => self.connections.get_mut(conn)?,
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
        self.outgoing.is_flush_blocked || self.engine.intake() == Intake::Stopped
    }

    /// Protocol version of a client; RESP2 if it has disconnected.
    pub fn protocol_of(&self, client: Client) -> Protocol {
        self.connections
            .get(ConnId::from_bits(client.connection))
            .map_or(Protocol::Resp2, |c| c.protocol)
    }
}

fn mark_dirty(dirty: &mut Vec<ConnId>, connection: &mut crate::sessions::Connection) {
    if !crate::pubsub::batching::is_awaited(connection) && connection.output.enlist() {
        dirty.push(connection.conn);
    }
}

fn eviction(policy: EvictionPolicy) -> Policy {
    match policy {
        EvictionPolicy::VolatileLru => Policy::Recency(Among::Volatile),
        EvictionPolicy::VolatileLfu => Policy::Frequency(Among::Volatile),
        EvictionPolicy::VolatileRandom => Policy::Random(Among::Volatile),
        EvictionPolicy::VolatileTtl => Policy::SoonestExpiry,
        EvictionPolicy::AllkeysLru => Policy::Recency(Among::All),
        EvictionPolicy::AllkeysLfu => Policy::Frequency(Among::All),
        EvictionPolicy::AllkeysRandom => Policy::Random(Among::All),
        EvictionPolicy::Noeviction => Policy::Never,
    }
}

/// Extracts the limits that commands use from the configuration.
pub(crate) fn limits(settings: &Settings) -> Limits {
    let policy = settings.memory.maxmemory_policy;
    let sizes = &settings.advanced;
    let replica = &settings.replication;
    let is_spared = replica.replicaof.is_some() && replica.ignore_maxmemory;
    Limits {
        databases: settings.general.databases,
        max_bulk: settings.memory.proto_max_bulk_len,
        access: if policy.counts_frequency() {
            AccessPolicy::Frequency
        } else {
            AccessPolicy::Recency
        },
        lfu_log_factor: settings.memory.lfu_log_factor,
        lfu_decay_minutes: settings.memory.lfu_decay_time,
        lazy_expire: settings.lazy_free.expire,
        lazy_eviction: settings.lazy_free.eviction,
        lazy_server_del: settings.lazy_free.server_del,
        lazy_user_flush: settings.lazy_free.user_flush,
        shared_integers: settings.memory.maxmemory == 0 || !policy.looks_at_use(),
        max_memory: match is_spared {
            true => 0,
            false => settings.memory.maxmemory,
        },
        eviction: eviction(policy),
        max_memory_samples: settings.memory.maxmemory_samples,
        notify: settings.events.notify_keyspace_events.mask(),
        values: data::limits::Limits {
            list_max_listpack_size: sizes.list_max_listpack_size,
            list_packed_threshold: 0,
            list_compress_depth: sizes.list_compress_depth,
            hash_max_listpack_entries: sizes.hash_max_listpack_entries,
            hash_max_listpack_value: sizes.hash_max_listpack_value,
            set_max_intset_entries: sizes.set_max_intset_entries,
            set_max_listpack_entries: sizes.set_max_listpack_entries,
            set_max_listpack_value: sizes.set_max_listpack_value,
            zset_max_listpack_entries: sizes.zset_max_listpack_entries,
            zset_max_listpack_value: sizes.zset_max_listpack_value,
            hll_sparse_max_bytes: sizes.hll_sparse_max_bytes,
            stream_node_max_bytes: sizes.stream_node_max_bytes,
            stream_node_max_entries: sizes.stream_node_max_entries,
        },
        rdb_version: settings.snapshot.rdb_version,
        rdb_compression: settings.snapshot.rdbcompression,
        skips_checksums: false,
    }
}
