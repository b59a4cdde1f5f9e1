//! `# Persistence`.

use std::time::Duration;

use super::progress::Progress;
use super::{Report, Text};
use engine::resp::fixed_point::FixedPoint;
use engine::time::UnixMillis;

/// State of loads, snapshots and the append-only file.
pub struct PersistenceFigures {
    /// True while clients get LOADING.
    pub load_holds_clients: bool,
    /// True during any load, also while clients still see the former data.
    pub is_loading: bool,
    /// The running load.
    pub load: Option<Progress>,
    /// Unix time at which it began, in seconds.
    pub load_began: i64,
    /// Keys that the last load has kept.
    pub loaded_keys: u64,
    /// Keys that it has dropped.
    pub expired_at_load: u64,
    /// The running snapshot.
    pub snapshot: Option<Progress>,
    /// True if Redis would count that snapshot as a BGSAVE.
    pub is_bgsave: bool,
    /// End of the last successful snapshot.
    pub saved_at: Option<UnixMillis>,
    /// The reply of LASTSAVE.
    pub last_save: i64,
    /// Number of changes since the start that the last successful snapshot contains.
    pub saved_changes: u64,
    /// Number of snapshots begun.
    pub saves: u64,
    /// Duration of the last background snapshot.
    pub bgsave_took: Option<Duration>,
    /// True if that snapshot failed.
    pub bgsave_failed: bool,
    /// The append-only file.
    pub aof: AofFigures,
}

/// State of the append-only file.
pub struct AofFigures {
    /// True from `appendonly yes` on.
    pub is_on: bool,
    /// Duration so far of the running rewrite.
    pub rewriting: Option<Duration>,
    /// True if a rewrite waits for another snapshot.
    pub is_scheduled: bool,
    /// Duration of the last rewrite.
    pub last_rewrite: Option<Duration>,
    /// True if that rewrite failed.
    pub rewrite_failed: bool,
    /// Number of rewrites begun.
    pub rewrites: u64,
    /// Number of failed rewrites since the last successful one.
    pub failures: u64,
    /// True if the last write or sync failed.
    pub write_failed: bool,
    /// Bytes of all its files.
    pub size: u64,
    /// Value of `size` after the last rewrite or load.
    pub base_size: u64,
    /// Bytes that wait for the writer thread.
    pub waiting: u64,
    /// True while clients that write wait for the disk.
    pub is_full: bool,
    /// Bytes of the journal.
    pub journal_size: u64,
    /// Number of syncs that were late.
    pub delayed_syncs: u64,
}

pub(super) fn write(report: &Report, text: &mut Text) {
    let figures = &*report.persistence;
    text.switch("loading", figures.load_holds_clients)
        .gauge("redis_loading_dump_file");
    let is_beside = figures.is_loading && !figures.load_holds_clients;
    text.switch("async_loading", is_beside)
        .gauge("redis_async_loading");
    text.zeros(&[
        "current_cow_peak",
        "current_cow_size",
        "current_cow_size_age",
    ]);
    let snapshot = figures.snapshot;
    text.line(
        "current_fork_perc",
        FixedPoint::new(snapshot.map_or(0.0, Progress::percent), 2),
    );
    if let Some(seconds) = snapshot.and_then(Progress::seconds_left) {
        text.line("current_save_eta_seconds", seconds);
    }
    write_saves(report, text);
    text.line("rdb_last_cow_size", 0)
        .gauge("redis_rdb_last_cow_size_bytes");
    text.line("rdb_last_load_keys_expired", figures.expired_at_load)
        .gauge("redis_rdb_last_load_expired_keys");
    text.line("rdb_last_load_keys_loaded", figures.loaded_keys)
        .gauge("redis_rdb_last_load_loaded_keys");
    write_log(&figures.aof, text);
    write_loading(figures, text);
}

fn write_saves(report: &Report, text: &mut Text) {
    let figures = &*report.persistence;
    let (done, all) = figures
        .snapshot
        .map_or((0, 0), |keys| (keys.done, keys.total));
    text.line("current_save_keys_processed", done);
    text.line("current_save_keys_total", all);
    // With save points, FLUSHALL writes a snapshot of its own. Changes before it count as saved even if that snapshot is not
    // finished.
    let saved = match report.settings.snapshot.save.0.is_empty() {
        true => figures.saved_changes,
        false => figures
            .saved_changes
            .max(report.sum.gauges.changes_at_flush),
    };
    let changes = report.sum.gauges.changes.saturating_sub(saved);
    text.line("rdb_changes_since_last_save", changes)
        .gauge("redis_rdb_changes_since_last_save");
    let dump = figures.snapshot.filter(|_| figures.is_bgsave);
    text.switch("rdb_bgsave_in_progress", dump.is_some())
        .gauge("redis_rdb_bgsave_in_progress");
    text.line("rdb_last_save_time", figures.last_save)
        .gauge("redis_rdb_last_save_timestamp_seconds");
    text.line("rdb_last_bgsave_status", status(figures.bgsave_failed))
        .gauge("redis_rdb_last_bgsave_status");
    text.line(
        "rdb_last_bgsave_time_sec",
        figures.bgsave_took.map_or(-1, seconds),
    )
    .gauge("redis_rdb_last_bgsave_duration_sec");
    let since = dump.map_or(-1, |running| seconds(running.elapsed));
    text.line("rdb_current_bgsave_time_sec", since)
        .gauge("redis_rdb_current_bgsave_duration_sec");
    text.line("rdb_saves", figures.saves)
        .counter("redis_rdb_saves_total");
}

/// Writes the progress of loading, if data is being loaded.
fn write_loading(figures: &PersistenceFigures, text: &mut Text) {
    let Some(progress) = figures.load else {
        return;
    };
    let (read, percent) = (progress.done, progress.percent());
    text.line("loading_start_time", figures.load_began);
    text.line("loading_total_bytes", progress.total);
    text.line("loading_rdb_used_mem", 0);
    text.line("loading_loaded_bytes", read);
    text.line("loading_loaded_perc", format_args!("{percent:.2}"));
    text.line("loading_eta_seconds", progress.seconds_left().unwrap_or(1));
}

fn write_log(log: &AofFigures, text: &mut Text) {
    text.switch("aof_enabled", log.is_on)
        .gauge("redis_aof_enabled");
    text.switch("aof_rewrite_in_progress", log.rewriting.is_some())
        .gauge("redis_aof_rewrite_in_progress");
    text.switch("aof_rewrite_scheduled", log.is_scheduled)
        .gauge("redis_aof_rewrite_scheduled");
    let took = log.last_rewrite.map_or(-1, seconds);
    text.line("aof_last_rewrite_time_sec", took)
        .gauge("redis_aof_last_rewrite_duration_sec");
    let since = log.rewriting.map_or(-1, seconds);
    text.line("aof_current_rewrite_time_sec", since)
        .gauge("redis_aof_current_rewrite_duration_sec");
    text.line("aof_last_bgrewrite_status", status(log.rewrite_failed))
        .gauge("redis_aof_last_bgrewrite_status");
    text.line("aof_rewrites", log.rewrites);
    text.line("aof_rewrites_consecutive_failures", log.failures);
    text.line("aof_last_write_status", status(log.write_failed))
        .gauge("redis_aof_last_write_status");
    text.line("aof_last_cow_size", 0)
        .gauge("redis_aof_last_cow_size_bytes");
    text.line("module_fork_in_progress", 0)
        .gauge("redis_module_fork_in_progress");
    text.line("module_fork_last_cow_size", 0)
        .gauge("redis_module_fork_last_cow_size");
    if log.is_on {
        text.line("aof_current_size", log.size)
            .gauge("redis_aof_current_size_bytes");
        text.line("aof_base_size", log.base_size)
            .gauge("redis_aof_base_size_bytes");
        text.switch("aof_pending_rewrite", log.is_scheduled)
            .gauge("redis_aof_pending_rewrite");
        text.line("aof_buffer_length", log.waiting)
            .gauge("redis_aof_buffer_length");
        text.switch("aof_writers_wait_for_disk", log.is_full)
            .gauge("darter_aof_writers_wait_for_disk");
        text.line("aof_journal_size", log.journal_size);
        text.line("aof_pending_bio_fsync", 0)
            .gauge("redis_aof_pending_bio_fsync");
        text.line("aof_delayed_fsync", log.delayed_syncs)
            .gauge("redis_aof_delayed_fsync");
    }
}

fn seconds(time: Duration) -> i64 {
    time.as_secs() as i64
}

fn status(has_failed: bool) -> &'static str {
    if has_failed { "err" } else { "ok" }
}
