//! Begins and ends rewrites of the append-only file, on core 0. `rewrite.rs` explains them.

use super::Rewrite;
use crate::aof::load;
use crate::aof::orders::{Increment, Order, WholeBase};
use crate::aof::start;
use crate::aof::state::{Phase, Report};
use crate::core::ServerCore;
use crate::core::process::Process;
use crate::core::waiting::Waiting;
use crate::snapshot::job::{Destination, Job, Outcome, Purpose, record_from};
use engine::effect::readers::Reader;
use engine::order::ShardId;
use persistence::aof::translation::translate;
use replication::primary::Content;
use std::path::PathBuf;
use std::sync::mpsc::channel;
use std::time::Instant;

/// Result of a rewrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// The base is complete and listed.
    Good,
    /// Writing failed. The reason is in the server's log.
    Failed,
    /// The rewrite was cancelled.
    Unwanted,
}

impl ServerCore {
    /// Begins to record changes if the start has requested it. Called on every core, but only core 0 acts.
    pub(crate) fn run_log_tasks(&mut self) {
        if self.me() != ShardId(0) {
            return;
        }
        if self.process.append_only.take_start() {
            self.begin_log();
        }
    }

    /// Begins a scheduled rewrite once nothing prevents it.
    pub(crate) fn begin_due_rewrite(&mut self) {
        if self.me() != ShardId(0) {
            return;
        }
        let is_due = |report: &mut Report| {
            report.is_scheduled && report.rewriting.is_none() && report.may_retry()
        };
        if is_due(&mut self.process.append_only.report()) && self.may_snapshot() {
            self.begin_scheduled();
        }
    }

    /// Begins a rewrite, now or as soon as possible.
    pub(crate) fn rewrite_log(&mut self) -> Rewrite {
        let (may_begin, waits_for_save) = (self.may_snapshot(), self.is_saving_in_foreground());
        let mut report = self.process.append_only.report();
        if report.rewriting.is_some() {
            return Rewrite::UnderWay;
        }
        if waits_for_save {
            // In Redis, SAVE and FLUSHALL block all clients until their snapshot is complete, so no client sees one under way.
            // The rewrite therefore counts as begun, not as scheduled.
            report.rewriting = Some(Instant::now());
            drop(report);
            self.when_free(ServerCore::begin_scheduled);
            return Rewrite::Begun;
        }
        if !may_begin {
            report.is_scheduled = true;
            return Rewrite::Scheduled;
        }
        drop(report);
        self.begin_scheduled();
        Rewrite::Begun
    }

    /// Schedules a rewrite for one of the next ticks.
    pub(crate) fn schedule_log_rewrite(&mut self) -> Rewrite {
        let mut report = self.process.append_only.report();
        if report.rewriting.is_some() {
            return Rewrite::UnderWay;
        }
        report.is_scheduled = true;
        Rewrite::Scheduled
    }

    /// True if a snapshot may begin: no other one is under way, and all data is loaded.
    pub(crate) fn may_snapshot(&self) -> bool {
        self.process.saves.running().is_none() && !self.process.loading.is_under_way()
    }

    fn is_saving_in_foreground(&self) -> bool {
        let running = self.process.saves.running();
        running.is_some_and(|running| running.purpose == Purpose::Foreground)
    }

    fn begin_scheduled(&mut self) {
        match self.process.append_only.has_writer() {
            true => self.begin_base(),
            false => self.open_and_begin(),
        }
    }

    /// Opens the folder first, on another thread, as a slow disk may take long to create it.
    fn open_and_begin(&mut self) {
        let phase = {
            let mut report = self.process.append_only.report();
            report.is_scheduled = false;
            report.rewriting = Some(Instant::now());
            report.phase
        };
        let (process, settings) = (self.process.clone(), self.settings.clone());
        let open = move |_: &Process| {
            let manifest = load::manifest(&process, &settings)?;
            start::open_writer(&process, manifest.unwrap_or_default())
        };
        let then = move |core: &mut ServerCore, opened: Result<(), String>| match opened {
            Ok(()) if phase != Phase::Off && core.process.append_only.phase() == Phase::Off => {
                core.end_rewrite(End::Unwanted);
            }
            Ok(()) if core.may_snapshot() => core.begin_base(),
            Ok(()) => core.schedule_rewrite(),
            Err(why) => {
                tracing::warn!("{why}");
                core.end_rewrite(End::Failed);
            }
        };
        if let Err(error) = self.on_thread(open, then) {
            tracing::warn!("Can't start a thread: {error}");
            self.end_rewrite(End::Failed);
        }
    }

    fn begin_base(&mut self) {
        let increment = match self.process.append_only.phase() {
            Phase::Off => None,
            Phase::Beginning => Some(Increment::Apart),
            Phase::On => Some(Increment::Listed),
        };
        let state = &self.process.append_only;
        let mark = state.next_mark();
        if let Some(increment) = increment {
            state.order(Order::At { mark, increment });
        }
        let target = start::target(&self.settings);
        let path = target.path.clone();
        let job = Job {
            purpose: Purpose::Rewrite,
            destination: Destination::File(target),
            content: Content::Everything,
            at_cut: increment.map(|_| record_from(mark, Reader::AppendOnlyFile)),
        };
        {
            let mut report = state.report();
            report.is_scheduled = false;
            report.rewriting = Some(Instant::now());
            report.rewrites += 1;
        }
        let began = |_: &mut ServerCore| {
            let pid = std::process::id();
            tracing::info!("Background append only file rewriting started by pid {pid}");
        };
        let is_begun = self.begin_save(job, began, move |core, ended| match ended.outcome {
            Outcome::Saved => core.translate_and_adopt(path, increment.map(|_| mark)),
            Outcome::Failed | Outcome::TooLarge => {
                core.list_and_end(increment.map(|_| mark), Err(End::Failed))
            }
            Outcome::GivenUp => core.list_and_end(increment.map(|_| mark), Err(End::Unwanted)),
        });
        if !is_begun {
            self.schedule_rewrite();
        }
    }

    /// Schedules the rewrite again, as another snapshot began before it.
    fn schedule_rewrite(&self) {
        let mut report = self.process.append_only.report();
        report.rewriting = None;
        report.is_scheduled = true;
    }

    /// Converts the snapshot to commands first if `aof-use-rdb-preamble` is off.
    fn translate_and_adopt(&mut self, snapshot: PathBuf, mark: Option<u64>) {
        let wanted = &self.settings.append_only;
        if wanted.aof_use_rdb_preamble {
            let base = WholeBase {
                temp: snapshot,
                is_snapshot: true,
            };
            return self.list_and_end(mark, Ok(base));
        }
        let commands = snapshot.with_extension("aof");
        let second = wanted
            .aof_timestamp_enabled
            .then(|| self.now.seconds() as u64);
        let path = commands.clone();
        let work = move |process: &Process| {
            let result = translate(&*process.disk, &snapshot, &path, second);
            // A file that cannot be deleted is overwritten by the next rewrite.
            let _ = process.disk.remove(&snapshot);
            result
        };
        let then = move |core: &mut ServerCore, result| match result {
            Ok(()) => {
                let base = WholeBase {
                    temp: commands,
                    is_snapshot: false,
                };
                core.list_and_end(mark, Ok(base));
            }
            Err(fault) => {
                tracing::warn!("Can't write the AOF base file as commands: {fault}");
                core.list_and_end(mark, Err(End::Failed));
            }
        };
        if let Err(error) = self.on_thread(work, then) {
            tracing::warn!("Can't start a thread: {error}");
            self.end_rewrite(End::Failed);
        }
    }

    /// Ends the rewrite after the writer thread has listed its files. So a client that sees the end finds them in the folder.
    fn list_and_end(&mut self, mark: Option<u64>, written: Result<WholeBase, End>) {
        let (done, is_done) = channel();
        let (base, otherwise) = match written {
            Ok(base) => (Some(base), End::Failed),
            Err(end) => (None, end),
        };
        let end = Order::EndRewrite { mark, base, done };
        self.process.append_only.order(end);
        let wait = move |_: &Process| match is_done.recv() {
            Ok(true) => End::Good,
            Ok(false) => otherwise,
            // The file was closed meanwhile.
            Err(_) => End::Unwanted,
        };
        if let Err(error) = self.on_thread(wait, ServerCore::end_rewrite) {
            tracing::warn!("Can't start a thread: {error}");
            self.end_rewrite(End::Failed);
        }
    }

    fn end_rewrite(&mut self, end: End) {
        match end {
            End::Good => tracing::info!("Background AOF rewrite finished successfully"),
            End::Failed => tracing::warn!("Background AOF rewrite terminated with error"),
            End::Unwanted => tracing::info!("Background AOF rewrite was given up"),
        }
        let is_begun_again = end == End::Unwanted
            && self.process.append_only.phase() == Phase::Beginning
            && self.may_snapshot();
        if is_begun_again {
            // The file was turned on again meanwhile. Begins the next rewrite at once: INFO shows one under way all the time.
            self.process.append_only.order(Order::Abandon);
            return self.begin_scheduled();
        }
        let mut report = self.process.append_only.report();
        let took = report.rewriting.take().map(|since| since.elapsed());
        report.last_rewrite = took;
        if end != End::Unwanted {
            report.count_end(end == End::Good);
        }
        if end == End::Good {
            report.base_size = report.size;
        }
        if report.phase == Phase::Beginning {
            // A rewrite that began while the file was off has no increment that continues its base.
            if end == End::Good && self.process.append_only.takes_log() {
                report.phase = Phase::On;
                return;
            }
            // The file stays turned on, so another rewrite follows until one succeeds.
            report.is_scheduled = true;
            drop(report);
            self.process.append_only.order(Order::Abandon);
        }
    }

    /// Applies CONFIG SET appendonly.
    pub(crate) fn turn_log(&mut self, on: bool) {
        match on {
            true => self.turn_log_on(),
            false => self.turn_log_off(),
        }
    }

    fn turn_log_on(&mut self) {
        self.process.append_only.report().phase = Phase::Beginning;
        match self.rewrite_log() {
            Rewrite::Begun => {}
            Rewrite::Scheduled => tracing::info!(
                "AOF was enabled but there is already another background operation. An AOF background was scheduled to start \
                 when possible."
            ),
            Rewrite::UnderWay => {
                tracing::info!(
                    "AOF was enabled but there is already an AOF rewriting in background. Stopping it."
                );
                self.process.saves.give_up(|it| it == Purpose::Rewrite);
            }
        }
    }

    fn turn_log_off(&mut self) {
        if self.process.saves.give_up(|it| it == Purpose::Rewrite) {
            tracing::info!("Killing running AOF rewrite child: {}", std::process::id());
        }
        let mut report = self.process.append_only.report();
        report.phase = Phase::Off;
        report.is_scheduled = false;
        drop(report);
        let stop = |core: &mut ServerCore| {
            core.ship_log();
            let log = &mut core.engine.shard().log;
            log.set_reader(Reader::AppendOnlyFile, false);
        };
        let cores = self.process.all_cores();
        self.ask(cores, Waiting::NoReply, stop, |core, _, _: Vec<()>| {
            core.keep_log();
            if !core.engine.shard_ref().log.is_read {
                core.forget_log();
            }
            core.process.append_only.order(Order::Close);
        });
    }

    /// Begins a rewrite if the file has grown by the percentage that the parameters set.
    pub(crate) fn rewrite_grown_log(&mut self) {
        let wanted = &self.settings.append_only;
        let (percent, least) = (
            u64::from(wanted.auto_aof_rewrite_percentage),
            wanted.auto_aof_rewrite_min_size,
        );
        if percent == 0 || self.me() != ShardId(0) || !self.may_snapshot() {
            return;
        }
        let report = self.process.append_only.report().clone();
        let is_possible = report.phase == Phase::On && report.rewriting.is_none();
        if !is_possible || report.size <= least {
            return;
        }
        let base = report.base_size.max(1);
        let growth = (report.size * 100 / base).saturating_sub(100);
        if growth >= percent && self.process.append_only.report().may_retry() {
            tracing::info!("Starting automatic rewriting of AOF on {growth}% growth");
            self.rewrite_log();
        }
    }
}
