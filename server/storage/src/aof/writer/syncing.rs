//! Syncs the file, and handles failed syncs.
//!
//! With `everysec` another thread syncs while this one writes.
//!
//! Invariant: data whose sync failed counts as lost until a new base contains it. The system may forget which pages it could
//! not write, and then later syncs succeed without them.

use crate::aof::orders::Order;
use crate::aof::writer::refusal::Step;
use crate::aof::writer::{SECOND, Writer};
use config::topic::append_only::AppendFsync;
use engine::order::LogPosition;
use persistence::aof::appender::SeparateSync;
use runtime::clock::Instant;
use std::io;
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::time::Duration;

/// A sync on another thread counts as delayed if data is written this long after the first write during it. Redis postpones
/// such writes for the same time.
const LATE: Duration = Duration::from_secs(2);

/// Sync that runs on another thread.
pub(super) struct SyncUnderWay {
    result: Receiver<(SeparateSync, io::Result<()>)>,
    /// All writes below this position are durable when it succeeds.
    below: LogPosition,
    /// Time of the first write during this sync, or of the first one since the sync was last counted as delayed.
    written_beside: Option<Instant>,
}

impl Writer {
    pub(super) fn sync_if_due(&mut self) {
        self.end_sync(false);
        let settings = self.settings();
        let is_put_off =
            settings.append_only.no_appendfsync_on_rewrite && self.storage.saves.is_running();
        let is_due = self.synced_at.elapsed() >= SECOND;
        match settings.append_only.appendfsync {
            AppendFsync::Always if !is_put_off => self.sync(),
            AppendFsync::Everysec if is_due && !is_put_off => self.begin_sync(),
            policy => {
                if is_due {
                    // A postponed sync is considered again after a second.
                    self.synced_at = Instant::now();
                }
                if self.appender.unsynced() == 0 {
                    self.publish(self.written_below);
                } else if policy == AppendFsync::Always {
                    // Replies do not wait for a postponed sync. Wakes cores with replies that already wait, so that they send
                    // them.
                    let waiting = self
                        .storage
                        .append_only
                        .progress
                        .waiting(self.written_below);
                    waiting.for_each(|core| self.storage.threads.wake(core));
                }
            }
        }
    }

    /// Starts a sync of everything written so far on another thread, unless one is under way there.
    fn begin_sync(&mut self) {
        if self.sync_under_way.is_some() {
            return;
        }
        let Ok(Some(mut sync)) = self.appender.separate_sync() else {
            return self.sync();
        };
        let (sender, result) = channel();
        let storage = self.storage.clone();
        let work = move || {
            storage.threads.allocations.note_thread();
            let result = sync.run();
            // Sending fails only if the writer thread has ended, which then needs no result.
            let _ = sender.send((sync, result));
            storage.append_only.order(Order::Look);
        };
        if self.storage.threads.workers.run(work).is_err() {
            return self.sync();
        }
        self.synced_at = Instant::now();
        self.sync_under_way = Some(SyncUnderWay {
            result,
            below: self.written_below,
            written_beside: None,
        });
    }

    /// Waits for the end of a sync on another thread.
    pub(super) fn await_sync(&mut self) {
        self.end_sync(true);
    }

    /// Handles the result of the sync on another thread if it has ended. With `waits`, blocks until it has.
    fn end_sync(&mut self, waits: bool) {
        let Some(under_way) = &self.sync_under_way else {
            return;
        };
        let result = match waits {
            true => {
                runtime::thread::receive(&under_way.result).map_err(|_| TryRecvError::Disconnected)
            }
            false => under_way.result.try_recv(),
        };
        let below = under_way.below;
        match result {
            Err(TryRecvError::Empty) => return,
            // The thread panicked. The next sync covers the same data.
            Err(TryRecvError::Disconnected) => {}
            Ok((sync, Err(error))) => {
                self.appender.note_failed_sync(&sync);
                self.sync_failed(&error);
            }
            Ok((sync, Ok(()))) => {
                self.appender.note_synced(&sync);
                self.sync_went_well();
                self.publish(below);
            }
        }
        self.sync_under_way = None;
    }

    /// Records that data is written during a sync on another thread. Counts the sync as delayed in the cases in which Redis
    /// does, which postpones such writes for two seconds.
    pub(super) fn note_write_beside_sync(&mut self) {
        let Some(under_way) = &mut self.sync_under_way else {
            return;
        };
        let since = *under_way.written_beside.get_or_insert_with(Instant::now);
        if since.elapsed() >= LATE {
            under_way.written_beside = None;
            self.storage.append_only.report().delayed_syncs += 1;
            tracing::info!(
                file = %self.file(), "The disk is busy: an fsync of the AOF file takes longer than two seconds"
            );
        }
    }

    /// Syncs everything written so far, and waits for the result.
    pub(super) fn sync(&mut self) {
        self.await_sync();
        let began = Instant::now();
        let is_needed = self.appender.unsynced() > 0;
        let result = self.appender.sync();
        // A failed sync is tried again when the next one is due.
        self.synced_at = Instant::now();
        if let Err(error) = result {
            return self.sync_failed(&error);
        }
        if is_needed {
            if self.syncs_always() {
                self.storage
                    .note_latency("aof-fsync-always", began.elapsed());
            }
            self.announce_group_commit();
            self.sync_went_well();
        }
        self.publish(self.written_below);
    }

    fn sync_failed(&mut self, error: &io::Error) {
        let is_first = !std::mem::replace(&mut self.lacks_sync, true);
        // A replica must not catch up from bytes that the disk may lack.
        self.forget_trail();
        self.refused(Step::Sync, is_first, error);
        self.report();
    }

    fn sync_went_well(&mut self) {
        if std::mem::take(&mut self.lacks_sync) {
            self.sync_again();
        }
    }

    /// Announces to the cores whether the next sync waits for the clients that this one releases.
    fn announce_group_commit(&mut self) {
        let mut commit_delay = None;
        if self.syncs_always() {
            self.group_commit.sync(self.synced_at);
            commit_delay = self.group_commit.delay_for_last();
        }
        self.storage
            .append_only
            .progress
            .set_commit_delay(commit_delay);
    }

    fn sync_again(&mut self) {
        tracing::warn!(
            file = %self.file(), "AOF fsync works again. A new base is written, for the disk may lack some of what came before."
        );
        self.report_success();
    }

    /// Announces that all writes below this position are durable, and wakes the cores that wait for that.
    fn publish(&mut self, below: LogPosition) {
        if self.is_open && self.appender.needs_base() {
            return;
        }
        let progress = &self.storage.append_only.progress;
        progress.note_safe(below);
        match self.storage.append_only.is_asked_for() {
            true => self.storage.threads.wake_all(),
            false => progress
                .waiting(below)
                .for_each(|core| self.storage.threads.wake(core)),
        }
    }
}
