//! Server logic of one core, without its sockets. The input is bytes from clients and messages from other cores; the output is
//! replies and messages. Only the [driver](crate::driver) moves them, and calls the steps of a tick.
//!
//! Invariant: no client is served while messages wait for room in the mesh.

mod answers;
pub mod ask;
pub mod background;
pub(crate) mod backoff;
pub(crate) mod borrowing;
pub mod context;
pub mod cron;
pub mod defrag;
pub(crate) mod eviction;
pub mod exclusive;
pub mod hanging;
mod huge_pages;
pub(crate) mod limits;
pub mod mail;
pub(crate) mod modules;
pub(crate) mod outgoing;
pub mod output;
mod output_stages;
pub(crate) mod own_units;
mod parking;
pub mod process;
pub mod reconfigure;
mod reply_buffers;
mod residency;
pub mod shutdown;
pub(crate) mod tasks;
#[cfg(test)]
pub(crate) mod testing;
pub(crate) mod tick_time;

use crate::balance::CoreBalance;
use crate::cluster::core_state::CoreCluster;
use crate::forwarding::core_state::CoreForwarding;
use crate::log::core_state::CoreLog;
use crate::log::shipping::{holds_replies, ship_writes};
use crate::migration::core_state::CoreMigration;
use crate::monitoring::core_state::CoreMonitoring;
use crate::monitoring::monitor::refresh_monitored;
use crate::peers::links::Links;
use crate::pubsub::core_state::CorePubsub;
use crate::replication::core_state::CoreReplication;
use crate::scripting::core_state::CoreScripts;
use crate::sentinel::core_state::CoreSentinel;
use crate::sessions::core_state::CoreSessions;
use crate::snapshot::core_state::CoreSnapshots;
use crate::tracking::core_state::CoreTracking;
use crate::tracking::invalidation::notify_readers;
use config::Settings;
use context::CoreContext;
use engine::order::block::Block;
use engine::order::{ShardId, Stamp, Tag};
use engine::time::{SteadyMillis, UnixMillis};
use mail::{Answer, Mail, Request};
pub use output::Output;
use process::Process;
use runtime::net::{ConnId, Stream};
use std::sync::Arc;

/// Smallest step back of the wall clock, in milliseconds, that counts as a change by hand. Smaller steps are corrections by
/// time synchronization.
const SET_BACK: i64 = 1000;

/// One core of the server: the context that all modules use, and the state of each module.
pub struct ServerCore {
    /// Shard, clients, configuration and time.
    pub context: CoreContext,
    pub(crate) sessions: CoreSessions,
    pub(crate) balance: CoreBalance,
    pub(crate) log: CoreLog,
    pub(crate) snapshot: CoreSnapshots,
    pub(crate) replication: CoreReplication,
    pub(crate) scripting: CoreScripts,
    pub(crate) pubsub: CorePubsub,
    pub(crate) tracking: CoreTracking,
    pub(crate) monitoring: CoreMonitoring,
    pub(crate) migration: CoreMigration,
    pub(crate) import: crate::import::CoreImport,
    pub(crate) search: crate::search::CoreSearch,
    /// The pause of long commands that wait.
    pub(crate) task_pause: backoff::Backoff,
    pub(crate) peers: Links,
    /// On core 0: time of memcached's delayed `flush_all`.
    pub(crate) delayed_flush: Option<UnixMillis>,
    /// The runs of `flush_all` that wait for their next batch.
    pub(crate) flushes: Vec<crate::memcached::flush::Flush>,
    /// Set in Sentinel mode.
    pub(crate) sentinel: Option<Box<CoreSentinel>>,
    /// Set in cluster mode.
    pub(crate) cluster: Option<Box<CoreCluster>>,
    /// Set once a client of `plain-port` has needed it.
    pub(crate) forwarding: Option<Box<CoreForwarding>>,
    /// Set with `tier-dir`.
    pub(crate) tier: Option<Box<crate::tier::CoreTier>>,
    pub(crate) compression: crate::compression::CoreCompression,
    pub(crate) cron: cron::Cron,
    pub(crate) evictor: eviction::Evictor,
    defrag: defrag::CoreDefrag,
    residency: residency::CoreResidency,
    huge_pages: huge_pages::HugePages,
    pub(crate) checks: hanging::Checks,
    pub(crate) reconfigured: reconfigure::Reconfigured,
}

impl ServerCore {
    /// Creates the core of shard `me`.
    pub(crate) fn new(me: ShardId, process: Arc<Process>, settings: Arc<Settings>) -> Self {
        process.storage.append_only.set_settings(&settings);
        process.replication.set_settings(&settings.replication);
        let mut context = CoreContext::new(me, process, settings);
        let mut core = ServerCore {
            sessions: CoreSessions::default(),
            balance: CoreBalance::new(&context),
            log: CoreLog::new(&mut context),
            snapshot: CoreSnapshots::default(),
            replication: CoreReplication::default(),
            scripting: CoreScripts::new(&mut context),
            pubsub: CorePubsub::default(),
            tracking: CoreTracking::default(),
            monitoring: CoreMonitoring::default(),
            search: Default::default(),
            task_pause: Default::default(),
            migration: CoreMigration::default(),
            import: Default::default(),
            peers: Links::default(),
            delayed_flush: None,
            flushes: Vec::new(),
            sentinel: None,
            cluster: None,
            forwarding: None,
            tier: None,
            compression: Default::default(),
            cron: Default::default(),
            evictor: Default::default(),
            defrag: Default::default(),
            residency: Default::default(),
            huge_pages: Default::default(),
            checks: Default::default(),
            reconfigured: Default::default(),
            context,
        };
        borrowing::prepare(&mut core.context);
        modules::run(&mut core, |module| module.start);
        core
    }

    /// Starts a tick at logical time `logical`. `now` and `steady` are the current wall-clock and monotonic time.
    pub(crate) fn begin_tick(&mut self, logical: Stamp, now: UnixMillis, steady: SteadyMillis) {
        let context = &mut self.context;
        context.clock.logical = logical;
        (context.now, context.steady) = (now, steady);
        if now > context.clock.latest {
            context.clock.latest = now;
        } else if context.clock.latest.0 - now.0 >= SET_BACK {
            context.clock.latest = now;
            context.engine.shard().clock_was_set_back(now);
        }
        self.sessions.forget_gates();
        if context.settings.memory.maxmemory.bytes() > 0 {
            context.engine.shard().read_ledger();
        }
        context.outgoing.is_paused = context.process.balance.is_paused();
        context.engine.begin_tick(logical);
        context.engine.shard().log.is_awaited = holds_replies(context);
        let shard = context.engine.shard();
        shard.log.has_subscribers =
            context.process.pubsub.has_listeners() || shard.indexes.is_active();
        refresh_monitored(self);
        if self.context.clock.tick_began.is_none() {
            self.context.clock.tick_began = Some(self.context.engine.shard_ref().meter.now());
        }
    }

    /// Continues a tick at a later logical time, after the messages that precede it. They may have changed what
    /// [`Self::begin_tick`] derives. `needed` is the journal's horizon that their senders need, or None if there were no messages.
    pub(crate) fn continue_tick(&mut self, logical: Stamp, needed: Option<Stamp>) {
        if let Some(needed) = needed {
            self.context.update_time();
            self.begin_tick(logical, self.context.now, self.context.steady);
            self.log.journaling.learn(needed, &self.context);
        } else {
            self.context.clock.logical = logical;
            self.context.engine.begin_tick(logical);
        }
    }

    /// Handles the next request of a core in the global order. This core sends requests to itself, too. `adopt` takes over the
    /// socket of a client that arrives from another core.
    pub(crate) fn take_request(
        &mut self,
        tag: Tag,
        request: Request,
        adopt: &mut dyn FnMut(Stream) -> ConnId,
    ) {
        match request {
            Request::Block(block) => {
                self.run_block(tag, block);
                self.take_own_answers();
                notify_readers(&mut self.context, None);
            }
            Request::Handover(handover) => self.take_over(*handover, adopt),
            Request::TellLog => self.log.request_shipment(),
            Request::Tell { submission, word } => {
                self.context.engine.take_question(tag, submission);
                word(self);
            }
            Request::Ask {
                ask,
                submission,
                task,
            } => {
                self.context.engine.take_question(tag, submission);
                self.answer_ask(tag.sender, ask, task);
            }
        }
    }

    /// Runs a block of operations on the shard.
    #[inline]
    fn run_block(&mut self, tag: Tag, mut block: Box<Block>) {
        let context = &mut self.context;
        context.statistics.blocks += 1;
        self.log.journaling.note_received(&mut block);
        self.pubsub.progress.note_received(&mut block);
        context.engine.run_block(tag, block);
    }

    /// Runs background work in its time slice, and resumes the clients that may continue. Deliveries may follow.
    #[inline]
    pub(crate) fn work_on(&mut self) {
        self.run_cron();
        modules::run(self, |module| module.before_clients);
        // Clients that the commands of this tick have unblocked would otherwise need another tick.
        self.take_own_answers();
        self.serve_ready(None);
        self.take_own_answers();
        self.take_finished();
        self.publish_effects();
        modules::run(self, |module| module.after_clients);
    }

    /// Ends a tick before its flush: passes its writes to the log.
    #[inline]
    pub(crate) fn conclude_tick(&mut self) {
        self.record_effects();
        if self.context.tasks.asks.owes_answers() {
            self.repeat_deferred_asks();
        }
        modules::run(self, |module| module.before_flush);
        self.context.statistics.counts.ticks += 1;
        self.context.clock.is_heavy = false;
        self.context.count_tick();
    }

    /// Tells subscribers and tracking clients about the changes of this tick.
    #[inline]
    fn publish_effects(&mut self) {
        modules::run(self, |module| module.publish);
    }

    /// Writes warnings, and passes the writes of this tick to the log. Both precede any reply about the same events.
    #[inline]
    fn record_effects(&mut self) {
        if self.context.engine.shard_ref().has_warnings() {
            for warning in self.context.engine.shard().take_warnings() {
                tracing::warn!("{warning}");
            }
        }
        let state = &self.context.process.storage.append_only;
        self.log
            .journaling
            .end_tick(&mut self.context.engine, state);
        ship_writes(self);
    }

    /// Passes the pending messages for other cores to `send`.
    pub(crate) fn take_mail(&mut self, mut send: impl FnMut(ShardId, Mail)) {
        let context = &mut self.context;
        borrowing::note_flush(context);
        let (log, state) = (
            &context.engine.shard_ref().log,
            &context.process.storage.append_only,
        );
        let is_replica = self.replication.is_following();
        let count = self.log.journaling.begin_flush(log, is_replica, state);
        let holds_messages = crate::pubsub::progress::is_counted(context);
        let indexes = &context.process.ledger.indexes;
        let mut holding_queries = 0;
        context.engine.take_requests(|to, mut block| {
            count(&mut block, to);
            if holds_messages {
                block.holds_messages = true;
                context.process.pubsub.horizon.count_block(to);
                if indexes.was_used() && block.may_have_unawaited_writes() {
                    block.holds_queries = true;
                    holding_queries += 1;
                }
            }
            send(to, Mail::Request(Request::Block(block)));
        });
        if holding_queries > 0 {
            indexes.note_sent_writes(holding_queries);
        }
        context
            .engine
            .take_returns(|to, block| send(to, Mail::Answer(Answer::Block(block))));
        while let Some((to, mail)) = context.outgoing.mail.pop_front() {
            send(to, mail);
        }
    }

    /// Wakes the cores whose output has waited for this tick. To be called after the flush.
    #[inline]
    pub(crate) fn wake_waiting_cores(&mut self) {
        self.log.journaling.wake_waiting(&self.context.process);
    }

    /// True if this core has more work at once, without further input.
    pub(crate) fn has_work(&self) -> bool {
        self.cron.has_more() || self.evictor.has_more() || modules::has_work(self)
    }

    /// True if output that has waited for other cores or for the disk can leave now.
    pub(crate) fn has_output_to_release(&self) -> bool {
        self.log.has_output_to_release(&self.context) || self.pubsub.has_due_messages(&self.context)
    }
}
