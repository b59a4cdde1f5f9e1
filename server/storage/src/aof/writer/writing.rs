//! Writes pending bytes to the file.
//!
//! Invariant: bytes that the disk refused are written again, completely, before any later ones.

use crate::aof::repair;
use crate::aof::writer::refusal::Step;
use crate::aof::writer::{SECOND, Writer};
use persistence::aof::commands::END_OF_TIMESTAMPS;
use runtime::clock::{Instant, since_epoch};
use std::sync::atomic::Ordering;
use std::time::Duration;

impl Writer {
    /// Writes all pending bytes, until the disk refuses some.
    pub(super) fn write_pending(&mut self) {
        self.complete_repair();
        if self.repair.is_some() {
            return;
        }
        if !self.pending.is_empty() {
            self.group_commit.begin(Instant::now());
            self.note_write_beside_sync();
            let sleep = self.storage.append_only.flush_sleep.load(Ordering::Relaxed);
            if sleep > 0 {
                let sleep = Duration::from_micros(sleep);
                runtime::thread::sleep(sleep);
                self.speed.note(0, sleep);
            }
        }
        while !self.pending.is_empty() {
            if self.failed_at.is_some_and(|at| at.elapsed() < SECOND) {
                return;
            }
            self.annotate();
            if self.is_open
                && let Err(error) = self.write()
            {
                let is_first = self.failed_at.replace(Instant::now()).is_none();
                self.drop_failed_journal();
                return self.refused(Step::Write, is_first, &error);
            }
            self.note_successful_write();
            if self.pending.front().is_some_and(|it| it.begins.is_some()) {
                self.note_change_of_files();
                self.await_sync();
                self.begin_increment();
                self.note_progress();
            }
            if let Some(pending) = self.pending.pop_front() {
                // Only the last piece of a batch has a position.
                if pending.below > self.written_below {
                    (self.written_below, self.selected) = (pending.below, pending.selected);
                    self.set_checkpoint();
                }
                let shipped_bytes = pending.shipped_bytes;
                drop(pending);
                // Updates `used_memory` first: clients that continue must find the memory of the written bytes released.
                self.storage.threads.allocations.note_thread();
                self.note_progress();
                if self.storage.append_only.pressure.remove(shipped_bytes) {
                    self.storage.threads.wake_all();
                }
            }
        }
        self.drop_failed_journal();
    }

    /// Tries a postponed repair again, once a second. No acknowledged write depends on it, so the
    /// process continues even with `appendfsync always`.
    pub(super) fn complete_repair(&mut self) {
        let is_due = self.failed_at.is_none_or(|at| at.elapsed() >= SECOND);
        let Some(postponed) = self.repair.as_mut().filter(|_| is_due) else {
            return;
        };
        if let Err(error) = repair::apply(&*self.storage.disk, postponed) {
            if self.failed_at.replace(Instant::now()).is_none() {
                let state = &self.storage.append_only;
                state.is_failure_harmless.store(true, Ordering::Relaxed);
            }
            return self.refuse_writes(&error);
        }
        self.repair = None;
        self.open();
        self.note_successful_write();
    }

    fn note_successful_write(&mut self) {
        if self.failed_at.take().is_some() {
            tracing::warn!(file = %self.file(), "AOF write error looks solved. The server can write again.");
            self.report_success();
        }
    }

    /// Adds their note and their label to the next pending bytes, once.
    fn annotate(&mut self) {
        let Some(pending) = self.pending.front_mut().filter(|it| !it.is_annotated) else {
            return;
        };
        pending.is_annotated = true;
        self.notes.pass(pending.bytes.len());
        if let Some(attached) = &mut pending.note {
            let lines = self.notes.write(attached.note.take());
            pending.bytes.extend_from_slice(lines.as_bytes());
        }
        if let Some(label) = pending.label {
            let line = label.line_after(self.label);
            pending.bytes.extend_from_slice(line.as_bytes());
            self.label = label;
        }
    }

    /// Writes the next pending bytes.
    fn write(&mut self) -> std::io::Result<()> {
        self.append()?;
        let Some(pending) = self.pending.front_mut() else {
            return Ok(());
        };
        // Taken out here, so that the bytes are not written twice if a later step fails.
        let bytes = std::mem::take(&mut pending.bytes);
        let excerpt = pending.excerpt.take();
        self.lengthen_trail(bytes.len(), excerpt);
        Ok(())
    }

    fn append(&mut self) -> std::io::Result<()> {
        let settings = self.settings();
        let now = since_epoch().as_secs();
        let Some(pending) = self.pending.front_mut().filter(|it| !it.bytes.is_empty()) else {
            return Ok(());
        };
        let is_enabled = settings.append_only.aof_timestamp_enabled;
        let is_open = &self.storage.append_only.has_open_timestamp;
        if is_enabled != is_open.load(Ordering::Relaxed) || is_enabled && self.noted_at != now {
            is_open.store(is_enabled, Ordering::Relaxed);
            let end = if is_enabled { "" } else { END_OF_TIMESTAMPS };
            let note = format!("#TS:{now}\r\n{end}").into_bytes();
            if let Some(excerpt) = &mut pending.excerpt {
                excerpt.shift(note.len());
            }
            let commands = std::mem::replace(&mut pending.bytes, note.into());
            pending.bytes.append(&commands);
            self.noted_at = now;
        }
        let (began, len) = (Instant::now(), pending.bytes.len());
        let mut slices: Vec<_> = pending
            .bytes
            .slices(0..len)
            .map(std::io::IoSlice::new)
            .collect();
        self.appender.append_slices(&mut slices)?;
        self.note_write(len, began.elapsed());
        Ok(())
    }

    /// Updates the speed of the disk after a write of `bytes` bytes, and reports a slow write to LATENCY.
    fn note_write(&mut self, bytes: usize, took: Duration) {
        self.speed.note(bytes, took);
        let speed = (!self.syncs_always()).then(|| self.speed.get());
        self.storage.append_only.pressure.set_speed(speed);
        if self.settings().slow_log.is_latency_event(took) {
            let kind = if self.sync_under_way.is_some() {
                "aof-write-pending-fsync"
            } else if self.storage.saves.is_running() {
                "aof-write-active-child"
            } else {
                "aof-write-alone"
            };
            self.storage.note_latency(kind, took);
            self.storage.note_latency("aof-write", took);
        }
    }
}
