//! A core's part in surviving a kill: it copies its log entries to the [journal](persistence::aof::journal), and decides when
//! its output may leave.
//!
//! Invariant: output leaves only when a start would restore every write that it may report. These are the writes of this core,
//! and those that other cores knew of when they sent their last messages to it. So the [horizon](storage::log::horizon) that covers them
//! is stored in the journal first. If the journal lacks entries, the append-only file must have those.
//!
//! Invariant: a block is counted for the horizon unless a start may leave out its writes without any others. That is so for whole
//! commands whose clients wait for them before they send more. A client that does send more is held until the answer. After a
//! script it always is.

use crate::core::context::CoreContext;
use crate::core::process::Process;
use engine::effect::log_form::ShardLog;
use engine::effect::readers::Reader;
use engine::effect::stream::Entry;
use engine::order::block::Block;
use engine::order::core::Core;
use engine::order::pipeline::Pipeline;
use engine::order::{LogPosition, ShardId, Stamp};
use persistence::aof::journal::Lane;
use storage::aof::state::AppendOnlyState;
use storage::log::horizon::Report;

/// State of the journal on one core.
#[derive(Debug)]
pub(crate) struct Journaling {
    me: ShardId,
    lane: Option<Lane>,
    /// Number of entries in the shard's stream that are journaled.
    copied: usize,
    /// Highest position among the entries that the lane lacks, until the append-only file has them.
    gap: Option<LogPosition>,
    /// Horizon that covers all writes which output may report from now on.
    needed: Stamp,
    /// The latest horizon that this core has stored.
    reached: Stamp,
    /// Number of counted blocks that this core has received, and their number at the last report that had finished all.
    blocks: (u64, u64),
    /// True if a command has followed an unanswered one of its client since the last flush.
    has_pipeline: bool,
    /// True between a report and the wake-up of cores that wait for it.
    has_reported: bool,
}

/// True if the shard records its writes for the append-only file.
#[inline]
pub(crate) fn is_on(log: &ShardLog) -> bool {
    log.readers().has(Reader::AppendOnlyFile)
}

impl Journaling {
    /// Creates the state of core `me`.
    pub(crate) fn new(me: ShardId) -> Self {
        Journaling {
            me,
            lane: None,
            copied: 0,
            gap: None,
            needed: Stamp(0),
            reached: Stamp(0),
            blocks: (0, 0),
            has_pipeline: false,
            has_reported: false,
        }
    }

    /// Notes the next command of the client that has this pipeline.
    #[inline]
    pub(crate) fn note_command(&mut self, pipeline: &Pipeline) {
        self.has_pipeline |= !pipeline.is_idle();
    }

    /// True if a client's next command must wait, as its unanswered one may have left in a block that was not counted.
    #[inline]
    pub(crate) fn must_wait(log: &ShardLog, pipeline: &Pipeline, now: Stamp) -> bool {
        is_on(log) && pipeline.depth() == 1 && !pipeline.has_travelled_at(now)
    }

    /// Begins a flush. Returns a function that counts its blocks, each for its receiver. `is_replica` is true if the core submits
    /// the stream of a primary, which is one long pipeline.
    #[inline]
    pub(crate) fn begin_flush<'s>(
        &mut self,
        log: &ShardLog,
        is_replica: bool,
        state: &'s AppendOnlyState,
    ) -> impl Fn(&mut Block, ShardId) + use<'s> {
        let has_pipeline = std::mem::take(&mut self.has_pipeline);
        let is_on = is_on(log);
        move |block, receiver| {
            let may_have_dependents = || {
                is_replica
                    || has_pipeline && !block.writes_only_in_scripts()
                    || !block.has_only_whole_commands()
            };
            if is_on && may_have_dependents() && block.may_write() {
                block.is_counted = true;
                state.horizon.count_block(receiver);
            }
        }
    }

    /// Counts a block that is about to run.
    #[inline]
    pub(crate) fn note_received(&mut self, block: &mut Block) {
        self.blocks.0 += u64::from(std::mem::take(&mut block.is_counted));
    }

    /// Holds the horizon back until this core's next report, as a counted block does. A loan begins with this, before its time is
    /// read: its writes on several cores belong together.
    #[inline]
    pub(crate) fn hold_horizon(&mut self, context: &CoreContext) {
        if is_on(&context.engine.shard_ref().log) {
            context
                .process
                .storage
                .append_only
                .horizon
                .count_block(self.me);
            self.blocks.0 += 1;
        }
    }

    /// Notes that output may now report what other cores have told this one. `needed` is the highest [`Journaling::needed`]
    /// among them.
    #[inline]
    pub(crate) fn learn(&mut self, needed: Stamp, context: &CoreContext) {
        if is_on(&context.engine.shard_ref().log) {
            self.needed = self.needed.max(needed);
        }
    }

    /// Notes that output may now report the writes of any core. It reads a cache line of each.
    #[inline]
    pub(crate) fn learn_from_all(&mut self, context: &CoreContext) {
        if is_on(&context.engine.shard_ref().log) {
            self.needed = self
                .needed
                .max(context.process.storage.append_only.horizon.needed());
        }
    }

    /// Journals the entries of a tick and reports the core's progress. It precedes the flush.
    #[inline]
    pub(crate) fn end_tick(&mut self, engine: &mut Core, state: &AppendOnlyState) {
        let (received, finished) = self.blocks;
        if is_on(&engine.shard_ref().log) || received != finished || self.lane.is_some() {
            self.report(engine, state);
        }
    }

    fn report(&mut self, engine: &mut Core, state: &AppendOnlyState) {
        self.lane.take_if(|lane| lane.is_closed());
        self.record(&engine.shard_ref().log, state);
        if std::mem::take(&mut engine.shard().log.has_writes_under_way) {
            self.needed = self.needed.max(engine.logged_own().stamp());
        }
        // A query finds the writes of all shards in shared memory, without a message of theirs.
        if std::mem::take(&mut engine.shard().indexes.were_read) {
            self.needed = self.needed.max(state.horizon.needed());
        }
        let finished = engine.is_unlocked().then_some(self.blocks.0);
        self.blocks.1 = finished.unwrap_or(self.blocks.1);
        let report = Report {
            needed: self.needed,
            complete: engine.logged_horizon(),
            finished,
        };
        state.horizon.report(self.me, report);
        self.has_reported = true;
        // The blocks of this tick are later than all its writes. Once they are counted, their receivers would seem to be behind.
        self.may_release(self.needed, state);
    }

    /// Journals the rest of the shard's stream, which is about to be shipped.
    pub(super) fn end_stream(&mut self, log: &ShardLog, state: &AppendOnlyState) {
        self.record(log, state);
        self.copied = 0;
    }

    fn record(&mut self, log: &ShardLog, state: &AppendOnlyState) {
        let entries = &log.stream().entries()[self.copied..];
        self.copied += entries.len();
        let horizon = entries.iter().map(|entry| entry.place.horizon()).max();
        let Some(horizon) = horizon.filter(|_| is_on(log)) else {
            return;
        };
        self.needed = self.needed.max(horizon);
        self.join(state);
        // Later entries may depend on those that the lane lacks, so it gets none before the file has these.
        self.gap.take_if(|last| *last < state.journal.written());
        let lane = self.lane.as_mut().filter(|_| self.gap.is_none());
        if lane.is_none_or(|lane| lane.append(entries, log.stream().bytes(), horizon).is_err()) {
            self.widen_gap(entries, state);
        }
    }

    #[cold]
    fn widen_gap(&mut self, entries: &[Entry], state: &AppendOnlyState) {
        self.gap = self.gap.max(entries.iter().map(|entry| entry.place).max());
        if let Some((lane, last)) = self.lane.as_ref().zip(self.gap) {
            lane.set_gap(last);
        }
        state.journal.note_gap(self.gap);
    }

    /// Begins a lane in the current journal, if this core has none.
    #[inline]
    fn join(&mut self, state: &AppendOnlyState) {
        if self.lane.as_ref().is_none_or(Lane::is_closed) {
            self.lane = state.journal.current().map(|it| Lane::new(it, self.me.0));
            if let Some(lane) = &self.lane {
                lane.set_horizon(self.reached);
                self.gap.into_iter().for_each(|last| lane.set_gap(last));
            }
        }
    }

    /// Wakes the cores that waited for this core's last report. It follows the flush, so that they find its messages, too.
    #[inline]
    pub(crate) fn wake_waiting(&mut self, process: &Process) {
        if std::mem::take(&mut self.has_reported) {
            let horizon = &process.storage.append_only.horizon;
            horizon.wake_waiting(self.me, |core| process.threads.wake(core));
        }
    }

    /// The horizon that output of this tick needs. Each flush carries it to its receivers.
    #[inline]
    pub(crate) fn needed(&self) -> Stamp {
        self.needed
    }

    /// True if output that needs this horizon may leave now. The journal has the horizon then.
    #[inline]
    pub(super) fn may_release(&mut self, needed: Stamp, state: &AppendOnlyState) -> bool {
        let is_new = needed > self.reached;
        if is_new && !state.horizon.is_reached(needed) {
            return false;
        }
        if !state.journal.covers(needed) {
            // Reads go on while the disk fails. The writers get an error, see `unlogged`.
            return state.has_failed();
        }
        if is_new {
            self.reached = needed;
            self.join(state);
            self.lane.iter().for_each(|lane| lane.set_horizon(needed));
        }
        true
    }

    /// True if [`Journaling::may_release`] is. Otherwise the core is woken when that may have changed.
    pub(super) fn is_due_or_wait(&self, needed: Stamp, state: &AppendOnlyState) -> bool {
        (needed <= self.reached || state.horizon.is_reached_or_wait(needed, self.me))
            && (state.journal.covers(needed) || state.has_failed())
    }

    /// Notes that no output waits any more.
    pub(super) fn stop_waiting(&self, state: &AppendOnlyState) {
        state.horizon.stop_waiting(self.me);
    }
}
