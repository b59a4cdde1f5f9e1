//! Thread that writes the append-only file, so that no core waits for the disk.

mod group_commit;
mod journal;
mod refusal;
mod rewriting;
mod syncing;
mod trail;
mod writing;

use crate::Storage;
use crate::aof::orders::{Increment, Order};
use crate::aof::succession::{self, LeftBehind};
use crate::aof::writer::group_commit::GroupCommit;
use crate::log::pressure;
use crate::log::pressure::Speed;
use crate::replication::members::notes::PendingNote;
use config::Settings;
use config::topic::append_only::AppendFsync;
use engine::order::LogPosition;
use engine::resp::spliced::Spliced;
use engine::shard::DbIndex;
use persistence::aof::appender::Appender;
use persistence::aof::journal::Journal;
use persistence::aof::repair::Repair;
use persistence::log::Batch;
use replication::excerpt::Excerpt;
use replication::members::stored::Notes;
use replication::version::label::Label;
use rewriting::Ending;
use runtime::clock::{Instant, steady_now};
use runtime::thread::Thread;
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvError, RecvTimeoutError, Sender, channel};
use std::time::Duration;
use syncing::SyncUnderWay;

/// Interval of syncs with `everysec`, and delay before a failed write is tried again.
const SECOND: Duration = Duration::from_secs(1);

/// Time that the thread may need to replace the current file before clients that write are held.
const CHANGE_OF_FILES: Duration = Duration::from_millis(20);

/// Time for which log entries are collected before they are written, if no client waits for them.
/// The journal has them meanwhile, and waking this thread costs as much as two requests.
const GATHERING: Duration = Duration::from_millis(10);
/// Size up to which batches are joined for one write. Copying more takes longer than a system call.
const MAX_JOINED_BYTES: usize = 32 << 10;

/// Bytes that wait to be written.
#[derive(Default)]
struct Pending {
    bytes: Spliced,
    /// Parts of the replication stream among these bytes.
    excerpt: Option<Excerpt>,
    /// Number of bytes that the back-pressure subtracts when these are written.
    shipped_bytes: usize,
    /// Mark that follows them in the log, and the increment that begins there.
    begins: Option<(u64, Increment)>,
    below: LogPosition,
    /// Database that is selected after them.
    selected: Option<DbIndex>,
    /// A member's note, which follows the commands.
    note: Option<PendingNote>,
    /// The label that follows the commands.
    label: Option<Label>,
    /// True once `bytes` includes the note and the label.
    is_annotated: bool,
}

impl Pending {
    /// True if one write can take these bytes and the `next` ones.
    fn can_join(&self, next: &Pending) -> bool {
        let is_open_ended = self.begins.is_none() && self.note.is_none() && !self.is_annotated;
        let has_same_trail =
            self.excerpt.as_ref().map(Excerpt::trail) == next.excerpt.as_ref().map(Excerpt::trail);
        is_open_ended && has_same_trail && self.bytes.len() + next.bytes.len() <= MAX_JOINED_BYTES
    }

    fn join(&mut self, next: Pending) {
        if let Some((excerpt, later)) = self.excerpt.as_mut().zip(next.excerpt) {
            excerpt.append(self.bytes.len(), later);
        }
        self.bytes.append(&next.bytes);
        self.shipped_bytes += next.shipped_bytes;
        self.label = next.label.or(self.label);
        (self.below, self.selected, self.note) = (next.below, next.selected, next.note);
    }
}

struct Writer {
    storage: Arc<Storage>,
    appender: Appender,
    is_open: bool,
    /// True if an order since the last write was urgent.
    is_hurried: bool,
    pending: VecDeque<Pending>,
    /// Marks in the log at which an increment begins.
    marks: Vec<(u64, Increment)>,
    /// Finished rewrite whose increment has not begun yet.
    ending: Option<Ending>,
    /// Last mark at which no increment could be created.
    refused_mark: Option<u64>,
    /// All writes below this position are in the file, but not always synced.
    written_below: LogPosition,
    /// Database that is selected at `written_below`.
    selected: Option<DbIndex>,
    /// None while the file is off, or if the journal can't be created.
    journal: Option<Arc<Journal>>,
    /// Postponed repair of the file. Nothing else is written before it has succeeded.
    repair: Option<Repair>,
    /// The last note of a member, which each new increment repeats.
    notes: Notes,
    /// The last label, which each new increment repeats.
    label: Label,
    synced_at: Instant,
    /// Sync that runs on another thread, with `everysec`.
    sync_under_way: Option<SyncUnderWay>,
    /// Recent speed of the disk.
    speed: Speed,
    /// True if the last sync failed.
    lacks_sync: bool,
    /// Unix time in seconds of the last `#TS` annotation.
    noted_at: u64,
    group_commit: GroupCommit,
    failed_at: Option<Instant>,
    /// Path of the current file, as stored in the trail.
    trail_file: Option<Arc<Path>>,
}

/// Starts the writer thread.
///
/// # Errors
/// The system cannot create a thread.
pub(super) fn start(
    storage: &Arc<Storage>,
    appender: Appender,
) -> std::io::Result<(Sender<Order>, Thread)> {
    let (orders, inbox) = channel();
    let mut writer = Writer {
        storage: storage.clone(),
        is_open: appender.is_open(),
        is_hurried: false,
        appender,
        pending: VecDeque::new(),
        marks: Vec::new(),
        ending: None,
        refused_mark: None,
        written_below: LogPosition::default(),
        selected: None,
        journal: None,
        repair: None,
        notes: Notes::default(),
        label: Label(None),
        synced_at: Instant::now(),
        sync_under_way: None,
        speed: Speed::default(),
        lacks_sync: false,
        noted_at: 0,
        group_commit: GroupCommit::new(Instant::now()),
        failed_at: None,
        trail_file: None,
    };
    if writer.is_open {
        writer.open_journal();
    }
    let thread = runtime::thread::spawn("darter-aof", move || writer.run(&inbox))?;
    Ok((orders, thread))
}

impl Writer {
    fn run(mut self, inbox: &Receiver<Order>) {
        self.adapt();
        loop {
            let Ok(order) = self.next_order(inbox) else {
                return;
            };
            self.is_hurried = order.is_none();
            let mut done = self.obey_all(order, inbox);
            if done.is_none() && !self.is_hurried && !self.syncs_always() {
                // An urgent order ends the wait.
                runtime::thread::park_timeout(GATHERING);
                done = self.obey_all(None, inbox);
            }
            if let Some(done) = done.or_else(|| self.await_company(inbox)) {
                return self.end(done);
            }
            self.note_progress();
            self.write_pending();
            self.end_rewrite();
            self.sync_if_due();
            self.storage.append_only.pressure.set_idle();
            self.report();
        }
    }

    /// Records that this thread makes progress. Clients that write are held if it makes none for a second. With `always` they
    /// wait for each sync anyway.
    fn note_progress(&self) {
        if !self.syncs_always() {
            let pressure = &self.storage.append_only.pressure;
            pressure.set_busy(steady_now(), pressure::TARGET);
        }
    }

    /// Records that the current file is being replaced. That takes several syncs, during which nothing can be written, so
    /// clients that write are held after only 20 ms.
    fn note_change_of_files(&self) {
        if !self.syncs_always() {
            let pressure = &self.storage.append_only.pressure;
            pressure.set_busy(steady_now(), CHANGE_OF_FILES);
        }
    }

    /// Returns the next order, or None when other work is due.
    fn next_order(&mut self, inbox: &Receiver<Order>) -> Result<Option<Order>, RecvError> {
        if let Ok(order) = inbox.try_recv() {
            self.group_commit.meet();
            return Ok(Some(order));
        }
        match runtime::thread::receive_within(inbox, self.timeout()) {
            Ok(order) => Ok(Some(order)),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => Err(RecvError),
        }
    }

    /// Group commit: carries out orders until the next sync need not wait for more writes. Returns the channel of
    /// [`Order::Finish`] if that order came.
    fn await_company(&mut self, inbox: &Receiver<Order>) -> Option<Sender<()>> {
        while self.syncs_always()
            && let Some(timeout) = self.delay_for_more()
        {
            if let Ok(order) = runtime::thread::receive_within(inbox, timeout) {
                let done = self.obey_all(Some(order), inbox);
                if done.is_some() {
                    return done;
                }
            }
        }
        self.storage.append_only.progress.end_offer();
        None
    }

    /// Returns how long the next sync waits for more writes, or for a client that needs it. None if it begins now.
    fn delay_for_more(&mut self) -> Option<Duration> {
        let below = self.pending.back().map(|pending| pending.below);
        let is_asked_for = self.storage.append_only.is_asked_for();
        let progress = &self.storage.append_only.progress;
        let is_awaited = || is_asked_for || below.is_none_or(|below| progress.is_awaited(below));
        self.group_commit.delay(Instant::now(), is_awaited)
    }

    /// Carries out this order and all queued ones. Returns the channel of [`Order::Finish`] if that order came.
    fn obey_all(&mut self, first: Option<Order>, inbox: &Receiver<Order>) -> Option<Sender<()>> {
        let mut next = first.or_else(|| inbox.try_recv().ok());
        while let Some(order) = next {
            if let Order::Finish { done } = order {
                return Some(done);
            }
            self.is_hurried |= self.storage.append_only.is_urgent(&order);
            self.obey(order);
            next = inbox.try_recv().ok();
        }
        None
    }

    /// Time until a sync or a repeated write is due. The end of a sync on another thread arrives as an order.
    fn timeout(&self) -> Duration {
        let is_synced = self.settings().append_only.appendfsync != AppendFsync::No;
        let awaits_sync =
            is_synced && self.appender.unsynced() > 0 && self.sync_under_way.is_none();
        let sync = awaits_sync.then_some(self.synced_at);
        let has_more = !self.pending.is_empty() || self.repair.is_some();
        let again = self.failed_at.filter(|_| has_more);
        let due = sync.into_iter().chain(again).min();
        due.map_or(Duration::from_secs(3600), |since| {
            let left = SECOND.saturating_sub(since.elapsed());
            left.max(Duration::from_millis(1))
        })
    }

    fn syncs_always(&self) -> bool {
        self.settings().append_only.appendfsync == AppendFsync::Always
    }

    fn settings(&self) -> Arc<Settings> {
        self.storage.append_only.settings()
    }

    fn obey(&mut self, order: Order) {
        match order {
            Order::Append(batch, excerpt, note, label) => self.take(batch, excerpt, note, label),
            Order::Note(note) => self.take_annotation(Some(note), None),
            Order::Label(label) => self.take_annotation(None, Some(label)),
            Order::Open { end, done } => {
                self.label = end.found.label;
                (self.repair, self.notes) = (end.repair, end.found.notes);
                self.open();
                self.complete_repair();
                let _ = done.send(());
            }
            Order::At { mark, increment } => {
                match increment {
                    Increment::Listed => self.check_journal(),
                    Increment::Apart => self.open_journal(),
                }
                self.marks.push((mark, increment));
            }
            Order::EndRewrite { mark, base, done } => {
                self.ending = Some(Ending { mark, base, done });
            }
            Order::Rebase { temp, done } => _ = done.send(self.rebase(&temp)),
            Order::Abandon => self.abandon_increment(),
            Order::Close => self.close(),
            Order::Adapt => self.adapt(),
            Order::CountAnew => {
                self.forget_trail();
                self.appender.count_anew();
            }
            Order::Sync { done } => {
                self.write_pending();
                self.sync();
                self.report();
                let _ = done.send(());
            }
            Order::Look | Order::Finish { .. } => {}
        }
    }

    fn adapt(&mut self) {
        let settings = self.settings();
        self.appender
            .keep_history(settings.testing.aof_disable_auto_gc);
        if !self.syncs_always() {
            self.storage.append_only.progress.set_commit_delay(None);
        }
    }

    /// Queues a note or a label without commands.
    fn take_annotation(&mut self, note: Option<PendingNote>, label: Option<Label>) {
        let last = self.pending.back();
        let below = last.map_or(self.written_below, |pending| pending.below);
        self.pending.push_back(Pending {
            below,
            note,
            label,
            ..Pending::default()
        });
    }

    /// Queues a batch for writing, cut at each mark where an increment begins.
    fn take(
        &mut self,
        batch: Batch,
        mut excerpt: Option<Excerpt>,
        note: Option<PendingNote>,
        label: Label,
    ) {
        let Batch {
            bytes,
            marks,
            below,
            shipped_bytes,
            units,
            selected,
            ..
        } = batch;
        self.group_commit.come(units, Instant::now());
        let mut from = 0;
        for (mark, at) in marks {
            let Some(index) = self.marks.iter().position(|(known, _)| *known == mark) else {
                continue;
            };
            let (_, increment) = self.marks.remove(index);
            let behind = excerpt.as_mut().map(|it| it.split_off(at - from));
            self.pending.push_back(Pending {
                bytes: bytes.part(from..at),
                excerpt: std::mem::replace(&mut excerpt, behind),
                begins: Some((mark, increment)),
                ..Pending::default()
            });
            from = at;
        }
        let bytes = if from == 0 {
            bytes
        } else {
            bytes.part(from..bytes.len())
        };
        let next = Pending {
            shipped_bytes,
            bytes,
            excerpt,
            below,
            selected,
            note,
            label: Some(label),
            ..Pending::default()
        };
        match self.pending.back_mut() {
            Some(last) if last.can_join(&next) => last.join(next),
            _ => self.pending.push_back(next),
        }
    }

    fn open(&mut self) {
        match self.appender.open() {
            Ok((name, is_new)) => {
                let how = if is_new { "Creating" } else { "Opening" };
                tracing::info!(file = %name, "{how} AOF incr file {name} on server start");
                if self.appender.needs_base() {
                    tracing::warn!(
                        file = %name, "An fsync of the AOF failed before this start. If the machine has restarted since, the last values in it may be damaged. A new base is written"
                    );
                }
                self.is_open = true;
                self.record_use();
                self.open_journal();
                self.storage.append_only.report().base_size = self.appender.size();
            }
            Err(error) => {
                tracing::warn!(file = %self.file(), "Can't open the append-only file {}: {error}", self.file());
                runtime::host::exit(1);
            }
        }
    }

    /// Records in the folder that its files have all data, and whether later writes are appended to them.
    fn record_use(&self) {
        let (disk, folder) = (&*self.storage.disk, self.appender.folder());
        succession::outdate(disk, folder, self.settings().snapshot.dbfilename.as_path());
        if self.appender.is_open() {
            succession::resume(disk, folder);
        } else {
            succession::abandon(disk, folder);
        }
    }

    fn close(&mut self) {
        // The file is also closed for a full sync, after which it goes on.
        let is_abandoned =
            self.appender.listed_position().is_some() && !self.settings().append_only.appendonly;
        self.write_pending();
        self.await_sync();
        self.label = Label(None);
        if let Err(error) = self.appender.close() {
            tracing::warn!(file = %self.file(), "Fail to fsync the AOF file: {error}");
        }
        if is_abandoned {
            let folder = self.appender.folder().clone();
            succession::abandon(&*self.storage.disk, &folder);
            // A full disk refuses the record, so each later snapshot tries again.
            *self.storage.append_only.left_behind.lock() = Some(LeftBehind {
                folder,
                is_later: false,
            });
        }
        self.is_open = false;
        self.notes.interrupt();
        self.close_journal();
        self.storage.append_only.journal.forget_gap();
        self.storage.append_only.release_folder();
        self.forget_trail();
        // Drops the channel, which tells core 0 that the rewrite was cancelled.
        self.ending = None;
        let left = self
            .pending
            .drain(..)
            .map(|pending| pending.shipped_bytes)
            .sum();
        self.storage.append_only.pressure.remove(left);
        self.marks.clear();
        (self.failed_at, self.repair) = (None, None);
        self.lacks_sync = false;
        self.storage.append_only.set_error(None);
        self.storage.append_only.progress.forget_unsafe();
        self.storage.threads.wake_all();
    }

    fn end(&mut self, done: Sender<()>) {
        self.write_pending();
        self.sync();
        self.report();
        // After a failed write the next start completes the file.
        if self.pending.is_empty() {
            self.close_journal();
        }
        let _ = done.send(());
    }

    /// Returns the path of the current file for messages.
    fn file(&self) -> String {
        let last = self.appender.manifest().increments.last();
        let path = last.map(|file| self.appender.folder().file(&file.name));
        let path = path.unwrap_or_else(|| self.appender.folder().path().to_owned());
        path.display().to_string()
    }

    fn report(&self) {
        let mut report = self.storage.append_only.report();
        report.size = self.appender.size();
        let needs_base = self.is_open && self.appender.needs_base();
        report.is_scheduled |= needs_base && !report.needs_base;
        report.needs_base = needs_base;
        drop(report);
        self.storage.threads.allocations.note_thread();
    }
}
