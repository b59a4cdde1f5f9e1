//! State of the append-only file that all threads share: its phase, its progress, and the figures that INFO reports.

use crate::aof::journal::SharedJournal;
use crate::aof::orders::Order;
use crate::log::horizon::Horizon;
use crate::log::pressure::Pressure;
use crate::log::progress::Progress;
use crate::log::replay::Replay;
use crate::replication::members::notes::PendingNote;
use config::Settings;
use engine::command::error::CommandError;
use engine::effect::readers::Reader;
use parking_lot::{Mutex, MutexGuard};
use persistence::aof::folder::Folder;
use persistence::disk::{Disk, FilesLock};
use persistence::log::Batch;
use replication::excerpt::Excerpt;
use replication::version::label::Label;
use runtime::clock::Instant;
use runtime::thread::{Condvar, Thread};
use std::io::ErrorKind::{NotADirectory, NotFound, PermissionDenied};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::Sender;
use std::time::Duration;

/// Interval at which a waiting thread checks again for the end of a rewrite, or for the lock of the folder.
const LOOK_AGAIN: Duration = Duration::from_millis(1);

/// Shared state of the append-only file.
#[derive(Debug, Default)]
pub struct AppendOnlyState {
    /// Log positions up to which writes are reported and durable.
    pub progress: Progress,
    /// The journal, in which writes outlive the process until the file has them.
    pub journal: SharedJournal,
    /// Progress of the cores in the journal.
    pub horizon: Horizon,
    /// Delay before each write to the file, set by DEBUG AOF-FLUSH-SLEEP, in microseconds.
    pub flush_sleep: AtomicU64,
    /// True while a finished rewrite waits until the log reaches its mark.
    pub awaits_mark: AtomicBool,
    /// Back-pressure: limits the bytes of the log that wait for the disk.
    pub pressure: Pressure,
    /// Number of clients that wait in WAITAOF.
    pub waiting: AtomicUsize,
    /// True while writes or syncs of the file fail.
    has_failed: AtomicBool,
    /// True while a repair is postponed, and no write has been refused for that.
    pub is_failure_harmless: AtomicBool,
    /// True if a reader would apply an earlier timestamp to the next command.
    pub(super) has_open_timestamp: AtomicBool,
    report: Mutex<Report>,
    settings: Mutex<Option<Arc<Settings>>>,
    /// Number of log marks handed out so far.
    marks: AtomicU64,
    /// Progress of the request to core 0 to record changes after a load. `started` is notified at its end.
    start: Mutex<Start>,
    started: Condvar,
    orders: Mutex<Option<(Sender<Order>, Thread)>>,
    /// True if the writer thread receives the log.
    takes_log: AtomicBool,
    /// Replay of an append-only file.
    pub replay: Replay,
    /// The folder that the start has not continued, or that was closed since. A snapshot with writes abandons it.
    pub(crate) left_behind: Mutex<Option<super::succession::LeftBehind>>,
    /// Lock that keeps other servers from appending to the same files.
    lock: Mutex<Option<FilesLock>>,
}

/// Longest time for which a start waits for the lock of the append-only files: after a restart the old process may still be
/// exiting.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Progress of the request to core 0 to record changes after a load.
#[derive(Debug, Default)]
enum Start {
    /// Not requested yet.
    #[default]
    Unasked,
    /// Requested, but not seen by core 0 yet.
    Asked,
    /// Core 0 is preparing to record.
    Begun,
    /// Changes are recorded, or the process is shutting down.
    Done,
}

/// State of the append-only file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// Turned off: no changes are appended.
    #[default]
    Off,
    /// Turned on, but the first base is not complete yet.
    Beginning,
    /// Changes are appended.
    On,
}

/// Figures for INFO, and the state of rewrites.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Off, on, or waiting for the first base.
    pub phase: Phase,
    /// Start time of the rewrite that is under way. None if there is none.
    pub rewriting: Option<Instant>,
    /// True if a rewrite begins as soon as no other snapshot is under way.
    pub is_scheduled: bool,
    /// True from a failed sync until a new base has replaced that file. No write becomes durable meanwhile.
    pub needs_base: bool,
    /// Duration of the last rewrite.
    pub last_rewrite: Option<Duration>,
    /// True if the last rewrite failed.
    pub rewrite_failed: bool,
    /// Number of failed rewrites since the last successful one.
    pub failures: u64,
    /// Set while automatic rewrites pause after repeated failures.
    put_off: Option<PutOff>,
    /// Number of rewrites begun so far.
    pub rewrites: u64,
    /// Size of all listed files in bytes.
    pub size: u64,
    /// Value of `size` after the last rewrite, or after the files were loaded.
    pub base_size: u64,
    /// Number of delayed syncs, as Redis counts them in `aof_delayed_fsync`.
    pub delayed_syncs: u64,
    /// Last error of the disk. None if the last write and sync succeeded.
    pub error: Option<String>,
}

/// Pause of automatic rewrites after repeated failures.
#[derive(Clone, Copy, Debug)]
struct PutOff {
    until: Instant,
    minutes: u64,
    /// True once a warning about the pause was logged, which happens when a rewrite is due.
    is_logged: bool,
}

/// Number of consecutive failed rewrites from which on automatic rewrites pause.
const MOST_FAILURES: u64 = 3;
/// Longest pause of automatic rewrites in minutes.
const MOST_MINUTES: u64 = 60;

impl Report {
    /// Schedules a rewrite that was requested. The pause of automatic rewrites does not delay it.
    pub fn schedule_requested(&mut self) {
        self.is_scheduled = true;
        self.put_off = None;
    }

    /// True if a due rewrite may begin, and false while automatic rewrites pause or syncs fail. Logs the pause once.
    pub fn may_retry(&mut self) -> bool {
        // Attempts on a disk that still fails would only earn the pause, and so delay the base that is needed.
        if self.needs_base && self.error.is_some() && self.phase == Phase::On {
            return false;
        }
        let Some(put_off) = self.put_off.as_mut().filter(|it| it.until > Instant::now()) else {
            return true;
        };
        if !std::mem::replace(&mut put_off.is_logged, true) {
            tracing::warn!(
                "Background AOF rewrite has repeatedly failed {} times and triggered the limit, will retry in {} minutes",
                self.failures,
                put_off.minutes
            );
        }
        false
    }

    /// Counts a rewrite that has ended. After the third consecutive failure automatic rewrites pause for a minute, and twice as
    /// long after each further one.
    pub fn count_end(&mut self, is_good: bool) {
        self.rewrite_failed = !is_good;
        self.failures = if is_good { 0 } else { self.failures + 1 };
        let further = self.failures.checked_sub(MOST_FAILURES);
        self.put_off = further.map(|further| {
            let minutes = MOST_MINUTES.min(1 << further.min(6));
            PutOff {
                until: Instant::now() + Duration::from_secs(minutes * 60),
                minutes,
                is_logged: false,
            }
        });
    }
}

impl AppendOnlyState {
    /// Creates the state of a server with `cores` cores.
    pub fn new(cores: u16) -> Self {
        AppendOnlyState {
            progress: Progress::new(cores),
            horizon: Horizon::new(cores),
            ..AppendOnlyState::default()
        }
    }

    /// Locks the report. Callers must release it quickly, as all threads use it.
    #[inline]
    pub fn report(&self) -> MutexGuard<'_, Report> {
        self.report.lock()
    }

    /// Returns the state of the file: off, on, or waiting for its first base.
    #[inline]
    pub fn phase(&self) -> Phase {
        self.report().phase
    }

    /// Blocks while the first base is being written.
    pub fn wait_for_first_base(&self) {
        self.wait_while(|report| report.phase == Phase::Beginning && report.rewriting.is_some());
    }

    /// Blocks while a rewrite is under way, which will replace the files that are listed now.
    pub fn wait_for_rewrite(&self) {
        self.wait_while(|report| report.rewriting.is_some());
    }

    /// Polls, as only DEBUG LOADAOF needs this.
    fn wait_while(&self, is_awaited: impl Fn(&Report) -> bool) {
        while is_awaited(&self.report()) {
            runtime::thread::sleep(LOOK_AGAIN);
        }
    }

    /// True while writes or syncs of the file fail.
    #[inline]
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    /// Sets the error of the disk. None means that the disk works again.
    pub(super) fn set_error(&self, error: Option<String>) {
        self.has_failed.store(error.is_some(), Ordering::Relaxed);
        self.is_failure_harmless
            .fetch_and(error.is_some(), Ordering::Relaxed);
        self.report().error = error;
    }

    /// Sets the channel to the writer thread. Setting None ends the thread.
    pub(super) fn set_writer(&self, orders: Option<(Sender<Order>, Thread)>) {
        *self.orders.lock() = orders;
    }

    /// True if there is a writer thread.
    pub fn has_writer(&self) -> bool {
        self.orders.lock().is_some()
    }

    /// Locks the folder's files against other servers, unless they are locked already or the folder does not exist yet. Errors:
    /// another server appends to them, or nothing would keep it from that.
    pub(crate) fn hold_folder(&self, disk: &dyn Disk, folder: &Folder) -> Result<(), String> {
        let mut lock = self.lock.lock();
        let is_held = |lock: &FilesLock| !lock.is_lost(folder.path());
        if lock.as_ref().is_some_and(is_held) {
            return Ok(());
        }
        let end = Instant::now() + TIMEOUT;
        loop {
            match folder.lock(disk) {
                Ok(None) if Instant::now() < end => runtime::thread::sleep(LOOK_AGAIN),
                Ok(None) => {
                    return Err(format!(
                        "The append-only folder {} is used by another server that runs. Give each server a `dir` of its own, or another \
                         appendfilename",
                        folder.path().display()
                    ));
                }
                Ok(held) => {
                    *lock = held;
                    return Ok(());
                }
                // No file in the folder can be used either, which the caller's next step reports or mends.
                Err(error)
                    if matches!(error.kind(), NotFound | NotADirectory | PermissionDenied) =>
                {
                    return Ok(());
                }
                Err(error) => {
                    return Err(format!(
                        "Can't lock the append-only folder {}: {error}. Two servers could append to the same file. Put `dir` on a file \
                         system with locks, or mount NFS with `nolock` if no other machine uses the folder",
                        folder.path().display()
                    ));
                }
            }
        }
    }

    /// Releases the lock of the folder, so that other servers may use its files.
    pub(crate) fn release_folder(&self) {
        *self.lock.lock() = None;
    }

    /// True if a client waits in WAITAOF, or a finished rewrite waits for its mark.
    pub(super) fn is_asked_for(&self) -> bool {
        self.waiting.load(Ordering::Acquire) > 0 || self.awaits_mark.load(Ordering::Relaxed)
    }

    /// True if the writer thread must not collect further writes before it carries out `order`.
    pub(super) fn is_urgent(&self, order: &Order) -> bool {
        !matches!(order, Order::Append(_, _, None, _))
            || self.is_asked_for()
            || self.journal.has_gap()
            || self.pressure.is_worth_a_write()
    }

    /// Sends an order to the writer thread. Orders are carried out one after the other.
    pub fn order(&self, order: Order) {
        match &order {
            Order::Open { .. } | Order::At { .. } => self.take_log(true),
            Order::Close => self.take_log(false),
            _ => {}
        }
        let is_urgent = self.is_urgent(&order);
        if let Some((orders, thread)) = &*self.orders.lock() {
            // A writer thread that has ended has logged the reason.
            let _ = orders.send(order);
            if is_urgent {
                thread.unpark();
            }
        }
    }

    /// Sets whether the writer thread receives the log.
    pub fn take_log(&self, takes: bool) {
        self.takes_log.store(takes, Ordering::Relaxed);
    }

    /// True if the writer thread receives the log.
    #[inline]
    pub fn takes_log(&self) -> bool {
        self.takes_log.load(Ordering::Relaxed)
    }

    /// True if the log goes to a file that is not being turned off.
    pub fn has_file(&self) -> bool {
        self.takes_log() && self.phase() != Phase::Off
    }

    /// Passes a merged batch of the log to the writer thread. Without a file, counts the batch as durable at once. Returns true
    /// if the cores must be woken because their clients may continue.
    pub fn append(
        &self,
        batch: Batch,
        excerpt: Option<Excerpt>,
        note: Option<PendingNote>,
        label: Label,
    ) -> bool {
        if self.takes_log() {
            let excerpt = excerpt.map(|it| it.without(&batch.only_for(Reader::Replicas)));
            self.order(Order::Append(batch.for_files(), excerpt, note, label));
            return false;
        }
        self.progress.note_safe(batch.below);
        let has_room = self.pressure.remove(batch.shipped_bytes);
        let had_gap = self.journal.note_written(batch.below);
        has_room || had_gap || self.progress.waiting(batch.below).next().is_some()
    }

    /// Returns the parameters in force, for the writer thread.
    pub(crate) fn settings(&self) -> Arc<Settings> {
        self.settings.lock().clone().unwrap_or_default()
    }

    /// Sets the parameters in force.
    pub fn set_settings(&self, settings: &Arc<Settings>) {
        let mut known = self.settings.lock();
        *known = Some(settings.clone());
        drop(known);
        self.order(Order::Adapt);
    }

    /// Returns a new, unique number for a mark in the log.
    pub fn next_mark(&self) -> u64 {
        self.marks.fetch_add(1, Ordering::Relaxed)
    }

    /// Asks core 0 to record changes, and blocks until it does. `wake` wakes core 0.
    pub(super) fn begin_and_wait(&self, wake: impl FnOnce()) {
        *self.start.lock() = Start::Asked;
        wake();
        let mut start = self.start.lock();
        while !matches!(*start, Start::Done) {
            self.started.wait(&mut start);
        }
    }

    /// True if core 0 has to begin to record changes. Returns true only once for each request.
    #[inline]
    pub fn take_start(&self) -> bool {
        let mut start = self.start.lock();
        let is_asked = matches!(*start, Start::Asked);
        if is_asked {
            *start = Start::Begun;
        }
        is_asked
    }

    /// Releases the thread that waits for core 0: changes are recorded, or the process is shutting down.
    pub fn note_started(&self) {
        *self.start.lock() = Start::Done;
        self.started.notify_all();
    }

    /// Ends the writer thread after it has carried out all earlier orders, and waits for its end.
    pub fn finish(&self) {
        let (done, is_done) = std::sync::mpsc::channel();
        self.order(Order::Finish { done });
        self.set_writer(None);
        let _ = runtime::thread::receive(&is_done);
    }

    /// True while the file fails, once that has affected a write. Until then a server that has started
    /// on a full disk passes health checks, as Redis does, so that clients reach it for their reads.
    pub fn has_failed_write(&self) -> bool {
        self.has_failed() && !self.is_failure_harmless.load(Ordering::Relaxed)
    }

    /// Returns the error for commands that write, while their changes would not become durable.
    pub fn refusal(&self) -> Option<CommandError> {
        self.has_failed().then(|| {
            let error = self.report().error.clone().unwrap_or_default();
            CommandError::with(format!("MISCONF Errors writing to the AOF file: {error}"))
        })
    }
}
