//! Sends recorded writes to core 0, and merges them there. `shipping.rs` has the state and its invariants.

use crate::aof::state::Phase;
use crate::config::topic::append_only::AppendFsync;
use crate::core::ServerCore;
use crate::core::mail::{Answer, Mail, Request};
use crate::core::waiting::Waiting;
use engine::command::error::CommandError;
use engine::effect::readers::Reader;
use engine::order::{LogPosition, ShardId};
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;
use engine::time::SteadyMillis;
use persistence::log::{Keeper, Shipment};
use std::sync::atomic::Ordering;

/// Bytes of recorded writes that a core ships at once, without waiting for the next millisecond.
const MANY: usize = 32 << 10;

impl ServerCore {
    /// True if replies wait until the writes that they report are durable.
    #[inline]
    pub(crate) fn waits_for_disk(&self) -> bool {
        let append_only = &self.settings.append_only;
        let is_put_off =
            || append_only.no_appendfsync_on_rewrite && self.process.saves.is_running();
        append_only.appendfsync == AppendFsync::Always
            && !is_put_off()
            && self
                .engine
                .shard_ref()
                .log
                .readers()
                .has(Reader::AppendOnlyFile)
    }

    /// True if replies to writes wait for the disk or for replicas.
    #[inline]
    pub(crate) fn holds_replies(&self) -> bool {
        self.waits_for_disk() || self.waits_for_replicas()
    }

    /// True if output waits until the log is merged.
    fn is_log_awaited(&self) -> bool {
        self.holds_replies() || self.process.append_only.journal.has_gap()
    }

    /// Ends the log's part of a tick: sends the recorded writes to core 0 if enough bytes or a millisecond have passed, or if
    /// they are needed at once.
    pub(crate) fn ship_writes(&mut self) {
        let log = &self.engine.shard_ref().log;
        let is_time = || {
            self.is_log_awaited()
                || log.waiting_bytes() >= MANY
                || self.log.shipping.told_at != self.steady
        };
        let has_news =
            log.has_entries() && is_time() || log.is_read && self.log.shipping.desk.is_some();
        if has_news || std::mem::take(&mut self.log.shipping.is_asked) {
            self.ship_log();
        }
        self.keep_log();
    }

    pub(crate) fn ship_log(&mut self) {
        self.log.shipping.told_at = self.steady;
        let (log, state) = (&self.engine.shard_ref().log, &self.process.append_only);
        self.log.journaling.end_stream(log, state);
        let shipment = Shipment {
            from: self.me(),
            below: self.engine.logged_below(),
            stream: self.engine.shard().log.take_stream(),
        };
        let places = shipment.stream.entries().iter().map(|entry| entry.place);
        if let Some(last) = places.max() {
            state.progress.note_told(last);
        }
        state.pressure.add(shipment.stream.len(), self.steady);
        match &mut self.log.shipping.desk {
            Some(desk) => desk.keeper.put(shipment),
            None => {
                let shipment = Mail::Answer(Answer::Log(Box::new(shipment)));
                self.send_mail(ShardId(0), shipment);
            }
        }
    }

    /// Handles core 0's request for this core's log position. The answer is sent at the end of the tick.
    pub(crate) fn ask_for_log(&mut self) {
        self.log.shipping.is_asked = true;
    }

    /// On core 0: receives the writes that another core has recorded.
    pub(crate) fn take_shipment(&mut self, shipment: Shipment) {
        if let Some(desk) = &mut self.log.shipping.desk {
            desk.questions[shipment.from.index()].is_open = false;
            desk.keeper.put(shipment);
        }
    }

    /// On core 0: makes sure that the writer thread learns when it has all writes made so far, even if no others follow.
    /// Returns the log position above these writes.
    pub(crate) fn announce_log_end(&mut self) -> LogPosition {
        let all = self.engine.logged_own();
        if let Some(desk) = &mut self.log.shipping.desk {
            desk.wanted_below = all;
        }
        all
    }

    /// On core 0: passes completely merged writes to the writer thread and the replicas, and asks other cores for missing ones.
    pub(crate) fn keep_log(&mut self) {
        let state = &self.process.append_only;
        let wants_all = state.awaits_mark.load(Ordering::Relaxed)
            || self.awaits_any_mark()
            || self.has_offset_wishes();
        let (in_haste, is_confirmed) = (self.is_log_awaited(), self.waits_for_replicas());
        let own = self.engine.logged_own();
        let Some(desk) = &mut self.log.shipping.desk else {
            return;
        };
        // Only the writer thread of an append-only file and members need the position.
        let is_awaited = desk.told_below < desk.wanted_below
            && (state.phase() == Phase::On || is_confirmed && self.engine.shard_ref().log.is_read);
        let wants_all = wants_all || is_awaited;
        if !desk.keeper.is_waiting() && !wants_all {
            return;
        }
        let batch = desk.keeper.take();
        let is_further = batch.below > desk.told_below;
        let is_told = batch.units > 0 || wants_all && is_further;
        if is_told {
            desk.told_below = batch.below;
        }
        let missing = match wants_all {
            true => Some(own),
            false => desk.keeper.last_left(),
        };
        let is_time = desk.asked_at != self.steady;
        if let Some(upto) = missing
            && (is_time || wants_all || in_haste)
        {
            desk.asked_at = self.steady;
            for core in desk.ask(upto, is_time) {
                self.send_mail(core, Mail::Request(Request::TellLog));
            }
        }
        if is_told {
            let excerpt = self.feed_log(&batch);
            self.record_fed(batch.below);
            if self.process.append_only.append(batch, excerpt) {
                self.process.wake_all();
            }
        }
    }

    /// Merges all writes recorded so far and passes them on, then calls `then`. The caller holds all locks, so no writes are
    /// added.
    pub(crate) fn complete_log(&mut self, then: impl FnOnce(&mut ServerCore) + 'static) {
        let cores = self.process.all_cores();
        let ship = |core: &mut ServerCore| core.ship_log();
        self.ask(cores, Waiting::NoReply, ship, |core, _, _: Vec<()>| {
            let keep = |core: &mut ServerCore| core.keep_log();
            let keeper = std::iter::once(ShardId(0));
            core.ask(keeper, Waiting::NoReply, keep, |core, _, _: Vec<()>| {
                then(core)
            });
        });
    }

    /// True if the replication offset may not count all acknowledged writes yet: cores ship them only once a millisecond.
    pub(crate) fn may_lag_in_offset(&self) -> bool {
        let readers = self.engine.shard_ref().log.readers();
        self.process.cores > 1 && readers.has(Reader::Replicas)
    }

    /// As [`ServerCore::ask_all`], but `join` runs after core 0 has merged the writes that were finished before.
    pub(crate) fn ask_all_and_merge_log<T: Send + 'static>(
        &mut self,
        waiting: Waiting,
        task: impl Fn(&mut ServerCore) -> T + Clone + Send + 'static,
        join: impl FnOnce(&mut ServerCore, Vec<T>, &mut ReplyWriter<'_>) -> Result<(), CommandError>
        + 'static,
    ) {
        // Each core ships in the tick in which it answers, and core 0 merges in the tick in which it answers the second question.
        let ship = move |core: &mut ServerCore| {
            core.ask_for_log();
            task(core)
        };
        self.ask(
            self.process.all_cores(),
            waiting,
            ship,
            |core, waiting, results| {
                let keeper = std::iter::once(ShardId(0));
                core.ask(
                    keeper,
                    waiting,
                    |_| (),
                    |core, waiting, _| {
                        core.reply_to(waiting, |core, reply| join(core, results, reply));
                    },
                );
            },
        );
    }

    /// On core 0: the database that is selected at the end of the merged log.
    pub(crate) fn selected_in_log(&self) -> Option<DbIndex> {
        self.log.shipping.desk.as_ref()?.keeper.selected()
    }

    /// Discards writes that were received from cores but not merged yet.
    pub(crate) fn forget_log(&mut self) {
        let cores = self.process.cores;
        if let Some(desk) = &mut self.log.shipping.desk {
            let forgotten = std::mem::replace(&mut desk.keeper, Keeper::new(cores));
            let pressure = &self.process.append_only.pressure;
            if pressure.remove(forgotten.waiting_bytes()) {
                self.process.wake_all();
            }
        }
    }

    /// Time of the next shipment or merge if nothing else wakes this core. None if nothing waits for it.
    pub(crate) fn next_shipment(&self) -> Option<SteadyMillis> {
        let keeps = self.log.shipping.desk.as_ref();
        let is_waiting = keeps.is_some_and(|desk| desk.keeper.is_waiting());
        let has_more = is_waiting || self.engine.shard_ref().log.has_entries();
        has_more.then(|| SteadyMillis(self.steady.0 + 1))
    }
}
