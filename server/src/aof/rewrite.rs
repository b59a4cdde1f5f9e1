//! Rewrites of the append-only file: when it is turned on, on BGREWRITEAOF, and when it has grown. Each writes a new base.
//!
//! Core 0 controls them. A base is a snapshot of all shards at one position of the log, its cut. The log gets a mark there, and
//! at that mark the writer thread begins a new increment. So the increment continues the base exactly, whatever is written
//! meanwhile.

use crate::core::ServerCore;
use crate::core::background::thread_result;
use crate::core::context::CoreContext;
use crate::core::exclusive::NO_CLIENT;
use crate::core::process::Process;
use crate::log::shipping::merge_log;
use crate::snapshot::save::{begin_save, claim_snapshot};
use engine::effect::readers::Reader;
use engine::order::{ShardId, ShardTask};
use engine::shard::Shard;
use engine::shard::context::Caller;
use persistence::aof::translation::translate;
use replication::primary::SnapshotForm;
use runtime::clock::Instant;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::channel;
use storage::aof::orders::{Increment, Order, WholeBase};
use storage::aof::state::{Phase, Report};
use storage::aof::{load, start};
use storage::snapshot::job::{AtCut, Destination, Job, Outcome, Purpose, record_from};

/// Result of a request for a rewrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rewrite {
    /// The rewrite has begun.
    Begun,
    /// The rewrite begins when another snapshot has ended.
    Scheduled,
    /// Another rewrite is under way.
    UnderWay,
}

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

/// Begins to record changes if the start has requested it. Called on every core, but only core 0 acts.
pub(super) fn run_log_tasks(context: &mut CoreContext) {
    if context.me() != ShardId(0) {
        return;
    }
    if context.process.storage.append_only.take_start() {
        begin_log(context);
    }
}

/// Begins a scheduled rewrite once nothing prevents it.
pub(super) fn begin_due_rewrite(context: &mut CoreContext) {
    if context.me() != ShardId(0) {
        return;
    }
    let is_due = |report: &mut Report| {
        report.is_scheduled && report.rewriting.is_none() && report.may_retry()
    };
    if is_due(&mut context.process.storage.append_only.report()) && may_snapshot(context) {
        begin_scheduled(context);
    }
}

/// Begins a rewrite, now or as soon as possible.
pub(crate) fn rewrite_log(context: &mut CoreContext) -> Rewrite {
    let (may_begin, waits_for_save) = (may_snapshot(context), is_saving_in_foreground(context));
    let mut report = context.process.storage.append_only.report();
    if report.rewriting.is_some() {
        return Rewrite::UnderWay;
    }
    if waits_for_save {
        // In Redis, SAVE and FLUSHALL block all clients until their snapshot is complete, so no client sees one under way.
        // The rewrite therefore counts as begun, not as scheduled.
        report.rewriting = Some(Instant::now());
        drop(report);
        context.when_free(|core| begin_scheduled(&mut core.context));
        return Rewrite::Begun;
    }
    if !may_begin {
        report.schedule_requested();
        return Rewrite::Scheduled;
    }
    drop(report);
    begin_scheduled(context);
    Rewrite::Begun
}

/// Schedules a rewrite for one of the next ticks.
pub(crate) fn schedule_log_rewrite(context: &mut CoreContext) -> Rewrite {
    let mut report = context.process.storage.append_only.report();
    if report.rewriting.is_some() {
        return Rewrite::UnderWay;
    }
    report.schedule_requested();
    Rewrite::Scheduled
}

/// True if a snapshot may begin: no other one is under way, and all data is loaded.
pub(crate) fn may_snapshot(context: &CoreContext) -> bool {
    context.process.storage.saves.running().is_none()
        && !context.process.storage.loading.is_under_way()
}

fn is_saving_in_foreground(context: &CoreContext) -> bool {
    let running = context.process.storage.saves.running();
    running.is_some_and(|running| running.purpose == Purpose::Foreground)
}

fn begin_scheduled(context: &mut CoreContext) {
    match context.process.storage.append_only.has_writer() {
        true => begin_base(context),
        false => open_and_begin(context),
    }
}

/// Opens the folder first, on another thread, as a slow disk may take long to create it.
fn open_and_begin(context: &mut CoreContext) {
    let phase = {
        let mut report = context.process.storage.append_only.report();
        report.is_scheduled = false;
        report.rewriting = Some(Instant::now());
        report.phase
    };
    let settings = context.settings.clone();
    let open = move |process: &Process| {
        let manifest = load::manifest(&process.storage, &settings)?;
        start::open_writer(&process.storage, manifest.unwrap_or_default())
    };
    let then = move |core: &mut ServerCore, opened| match thread_result(opened) {
        Some(Ok(()))
            if phase != Phase::Off
                && core.context.process.storage.append_only.phase() == Phase::Off =>
        {
            end_rewrite(&mut core.context, End::Unwanted);
        }
        Some(Ok(())) if may_snapshot(&core.context) => begin_base(&mut core.context),
        Some(Ok(())) => schedule_rewrite(&core.context),
        Some(Err(why)) => {
            tracing::warn!(file = %core.context.settings.append_only.appenddirname, "{why}");
            end_rewrite(&mut core.context, End::Failed);
        }
        None => end_rewrite(&mut core.context, End::Failed),
    };
    context.on_thread(open, then);
}

/// The AOF may be switched off while the snapshot waits for its cores or locks.
fn record_while_on(process: &Arc<Process>, mark: u64) -> AtCut {
    let (process, record) = (process.clone(), record_from(mark, Reader::AppendOnlyFile));
    Arc::new(move |shard, me| {
        record(shard, me);
        if process.storage.append_only.phase() == Phase::Off {
            shard.log.set_reader(Reader::AppendOnlyFile, false);
        }
    })
}

fn begin_base(context: &mut CoreContext) {
    let Ok(claim) = claim_snapshot(context, Purpose::Rewrite) else {
        return schedule_rewrite(context);
    };
    let increment = match context.process.storage.append_only.phase() {
        Phase::Off => None,
        Phase::Beginning => Some(Increment::Apart),
        Phase::On => Some(Increment::Listed),
    };
    let state = &context.process.storage.append_only;
    let mark = state.next_mark();
    if let Some(increment) = increment {
        state.order(Order::At { mark, increment });
    }
    let target = start::target(&context.settings);
    let path = target.path.clone();
    let job = Job {
        purpose: Purpose::Rewrite,
        destination: Destination::File(target),
        form: SnapshotForm::default(),
        at_cut: increment.map(|_| record_while_on(&context.process, mark)),
    };
    {
        let mut report = state.report();
        report.is_scheduled = false;
        report.rewriting = Some(Instant::now());
        report.rewrites += 1;
    }
    let began = |_: &mut ServerCore| {
        let pid = runtime::host::process_id();
        tracing::info!("Background append only file rewriting started by pid {pid}");
    };
    begin_save(context, claim, job, began, move |core, ended| {
        match ended.outcome {
            Outcome::Saved => translate_and_adopt(&mut core.context, path, increment.map(|_| mark)),
            Outcome::Failed | Outcome::TooLarge => {
                list_and_end(&mut core.context, increment.map(|_| mark), Err(End::Failed))
            }
            Outcome::GivenUp => list_and_end(
                &mut core.context,
                increment.map(|_| mark),
                Err(End::Unwanted),
            ),
        }
    });
}

/// Schedules the rewrite again, as another snapshot began before it.
fn schedule_rewrite(context: &CoreContext) {
    let mut report = context.process.storage.append_only.report();
    report.rewriting = None;
    report.is_scheduled = true;
}

/// Converts the snapshot to commands first if `aof-use-rdb-preamble` is off.
fn translate_and_adopt(context: &mut CoreContext, snapshot: PathBuf, mark: Option<u64>) {
    let wanted = &context.settings.append_only;
    if wanted.aof_use_rdb_preamble {
        let base = WholeBase {
            temp: snapshot,
            is_snapshot: true,
        };
        return list_and_end(context, mark, Ok(base));
    }
    let commands = snapshot.with_extension("aof");
    let second = wanted
        .aof_timestamp_enabled
        .then(|| context.now.seconds() as u64);
    let (path, has_tier) = (commands.clone(), context.settings.tier.dir.is_some());
    let work = move |process: &Process| {
        let result = translate(&*process.storage.disk, &snapshot, &path, second, has_tier);
        // A file that cannot be deleted is overwritten by the next rewrite.
        let _ = process.storage.disk.remove(&snapshot);
        result
    };
    let then = move |core: &mut ServerCore, result| match thread_result(result) {
        None => end_rewrite(&mut core.context, End::Failed),
        Some(Ok(())) => {
            let base = WholeBase {
                temp: commands,
                is_snapshot: false,
            };
            list_and_end(&mut core.context, mark, Ok(base));
        }
        Some(Err(fault)) => {
            tracing::warn!(file = %commands.display(), "Can't write the AOF base file as commands: {fault}");
            list_and_end(&mut core.context, mark, Err(End::Failed));
        }
    };
    context.on_thread(work, then);
}

/// Ends the rewrite after the writer thread has listed its files. So a client that sees the end finds them in the folder.
fn list_and_end(context: &mut CoreContext, mark: Option<u64>, written: Result<WholeBase, End>) {
    let (done, is_done) = channel();
    let (base, otherwise) = match written {
        Ok(base) => (Some(base), End::Failed),
        Err(end) => (None, end),
    };
    let end = Order::EndRewrite { mark, base, done };
    context.process.storage.append_only.order(end);
    let wait = move |_: &Process| match runtime::thread::receive(&is_done) {
        Ok(true) => End::Good,
        Ok(false) => otherwise,
        // The file was closed meanwhile.
        Err(_) => End::Unwanted,
    };
    context.on_thread(wait, |core, end| {
        end_rewrite(&mut core.context, thread_result(end).unwrap_or(End::Failed));
    });
}

fn end_rewrite(context: &mut CoreContext, end: End) {
    let file = &context.settings.append_only.appenddirname;
    match end {
        End::Good => tracing::info!(%file, "Background AOF rewrite finished successfully"),
        End::Failed => tracing::warn!(%file, "Background AOF rewrite terminated with error"),
        End::Unwanted => tracing::info!(%file, "Background AOF rewrite was given up"),
    }
    let is_begun_again = end == End::Unwanted
        && context.process.storage.append_only.phase() == Phase::Beginning
        && may_snapshot(context);
    if is_begun_again {
        // The file was turned on again meanwhile. Begins the next rewrite at once: INFO shows one under way all the time.
        context.process.storage.append_only.order(Order::Abandon);
        return begin_scheduled(context);
    }
    let mut report = context.process.storage.append_only.report();
    let took = report.rewriting.take().map(|since| since.elapsed());
    report.last_rewrite = took;
    if end != End::Unwanted {
        report.count_end(end == End::Good);
    }
    if end == End::Good {
        report.base_size = report.size;
    }
    report.is_scheduled |= report.needs_base && report.phase != Phase::Off;
    if report.phase == Phase::Beginning {
        // A rewrite that began while the file was off has no increment that continues its base.
        if end == End::Good && context.process.storage.append_only.takes_log() {
            report.phase = Phase::On;
            return;
        }
        // The file stays turned on, so another rewrite follows until one succeeds.
        report.is_scheduled = true;
        drop(report);
        context.process.storage.append_only.order(Order::Abandon);
    }
}

/// Applies CONFIG SET appendonly.
pub(crate) fn switch_log(context: &mut CoreContext, on: bool) {
    match on {
        true => switch_log_on(context),
        false => switch_log_off(context),
    }
}

fn switch_log_on(context: &mut CoreContext) {
    context.process.storage.append_only.report().phase = Phase::Beginning;
    match rewrite_log(context) {
        Rewrite::Begun => {}
        Rewrite::Scheduled => tracing::info!(
            "AOF was enabled but there is already another background operation. An AOF background was scheduled to start \
             when possible."
        ),
        Rewrite::UnderWay => {
            tracing::info!(
                "AOF was enabled but there is already an AOF rewriting in background. Stopping it."
            );
            context
                .process
                .storage
                .saves
                .give_up(|it| it == Purpose::Rewrite);
        }
    }
}

fn switch_log_off(context: &mut CoreContext) {
    if context
        .process
        .storage
        .saves
        .give_up(|it| it == Purpose::Rewrite)
    {
        tracing::info!(
            "Killing running AOF rewrite child: {}",
            runtime::host::process_id()
        );
    }
    let mut report = context.process.storage.append_only.report();
    report.phase = Phase::Off;
    report.is_scheduled = false;
    drop(report);
    let stop = |core: &mut ServerCore| {
        core.log.ship_log(&mut core.context);
        let log = &mut core.context.engine.shard().log;
        log.set_reader(Reader::AppendOnlyFile, false);
    };
    context.ask_each(stop, |core, _| {
        merge_log(core);
        if !core.context.engine.shard_ref().log.is_read {
            core.log.forget_log(&mut core.context);
        }
        core.context.process.storage.append_only.order(Order::Close);
    });
}

/// Begins a rewrite if the file has grown by the percentage that the parameters set.
pub(super) fn rewrite_grown_log(context: &mut CoreContext) {
    let wanted = &context.settings.append_only;
    let (percent, least) = (
        u64::from(wanted.auto_aof_rewrite_percentage),
        wanted.auto_aof_rewrite_min_size,
    );
    if percent == 0 || context.me() != ShardId(0) || !may_snapshot(context) {
        return;
    }
    let report = context.process.storage.append_only.report().clone();
    let is_possible = report.phase == Phase::On && report.rewriting.is_none();
    if !is_possible || report.size <= least {
        return;
    }
    let base = report.base_size.max(1);
    let growth = (report.size * 100 / base).saturating_sub(100);
    if growth >= percent && context.process.storage.append_only.report().may_retry() {
        tracing::info!("Starting automatic rewriting of AOF on {growth}% growth");
        rewrite_log(context);
    }
}

/// Begins to record changes on all shards, after everything is loaded.
fn begin_log(context: &mut CoreContext) {
    context.lock_everything(NO_CLIENT, Caller::default(), |core, locks, _| {
        // A member continues the stream that its AOF has noted.
        let state = &core.context.process.replication;
        let has_stream = !state.following.is_replica() && state.primary().backlog().is_some();
        let record = move |_| {
            Some(ShardTask::new(move |shard: &mut Shard, _| {
                shard.log.set_reader(Reader::Replicas, has_stream);
                shard.log.set_reader(Reader::AppendOnlyFile, true);
            }))
        };
        core.context.unlock_everything(locks, record, |core| {
            core.context.process.storage.append_only.report().phase = Phase::On;
            core.context.process.storage.append_only.note_started();
        });
    });
}
