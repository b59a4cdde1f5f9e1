//! `# Persistence`.

use super::progress::Progress;
use super::{Report, Text};
use engine::resp::fixed_point::FixedPoint;
use std::time::Duration;
use storage::Storage;
use storage::aof::state::Phase;
use storage::snapshot::job::Purpose;
use storage::snapshot::saves::Running;

pub(super) fn write(report: &Report, text: &mut Text) {
    let loading = &report.storage.loading;
    text.switch("loading", loading.keeps_clients())
        .gauge("redis_loading_dump_file");
    let is_beside = loading.is_under_way() && !loading.keeps_clients();
    text.switch("async_loading", is_beside)
        .gauge("redis_async_loading");
    text.zeros(&[
        "current_cow_peak",
        "current_cow_size",
        "current_cow_size_age",
    ]);
    let snapshot = Progress::of_snapshot(&report.storage);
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
    let summary = loading.summary();
    text.line("rdb_last_load_keys_expired", summary.expired)
        .gauge("redis_rdb_last_load_expired_keys");
    text.line("rdb_last_load_keys_loaded", summary.kept)
        .gauge("redis_rdb_last_load_loaded_keys");
    write_log(report, text);
    write_loading(&report.storage, text);
}

fn write_saves(report: &Report, text: &mut Text) {
    let saves = &report.storage.saves;
    let (running, last) = (saves.running(), saves.last());
    let keys = |running: &Running| (running.transfer.keys(), running.keys);
    let (done, all) = running.as_ref().map_or((0, 0), keys);
    text.line("current_save_keys_processed", done);
    text.line("current_save_keys_total", all);
    // With save points, FLUSHALL writes a snapshot of its own. Changes before it count as saved even if that snapshot is not
    // finished.
    let saved = match report.settings.snapshot.save.0.is_empty() {
        true => last.changes,
        false => last.changes.max(report.sum.gauges.changes_at_flush),
    };
    let changes = report.sum.gauges.changes.saturating_sub(saved);
    text.line("rdb_changes_since_last_save", changes)
        .gauge("redis_rdb_changes_since_last_save");
    let dump = running
        .filter(|running| matches!(running.purpose, Purpose::Background | Purpose::Replicas));
    text.switch("rdb_bgsave_in_progress", dump.is_some())
        .gauge("redis_rdb_bgsave_in_progress");
    text.line("rdb_last_save_time", report.instance.last_save(last.saved))
        .gauge("redis_rdb_last_save_timestamp_seconds");
    text.line(
        "rdb_last_bgsave_status",
        if last.has_failed { "err" } else { "ok" },
    )
    .gauge("redis_rdb_last_bgsave_status");
    let seconds = |time: Duration| time.as_secs() as i64;
    text.line("rdb_last_bgsave_time_sec", last.took.map_or(-1, seconds))
        .gauge("redis_rdb_last_bgsave_duration_sec");
    let since = dump.map_or(-1, |running| seconds(running.since.elapsed()));
    text.line("rdb_current_bgsave_time_sec", since)
        .gauge("redis_rdb_current_bgsave_duration_sec");
    text.line("rdb_saves", last.count)
        .counter("redis_rdb_saves_total");
    text.line("rdb_changes_since_start", report.sum.gauges.changes)
        .counter("darter_changes_total");
}

/// Writes the progress of loading, if data is being loaded.
fn write_loading(storage: &Storage, text: &mut Text) {
    let Some((began, progress)) = storage.loading.began().zip(Progress::of_load(storage)) else {
        return;
    };
    let (read, percent) = (storage.loading.progress(), progress.percent());
    text.line("loading_start_time", began.at);
    text.line("loading_total_bytes", began.size);
    text.line("loading_rdb_used_mem", 0);
    text.line("loading_loaded_bytes", read);
    text.line("loading_loaded_perc", format_args!("{percent:.2}"));
    text.line("loading_eta_seconds", progress.seconds_left().unwrap_or(1));
}

fn write_log(report: &Report, text: &mut Text) {
    let log = report.storage.append_only.report().clone();
    let seconds = |time: Duration| time.as_secs() as i64;
    let status = |has_failed| if has_failed { "err" } else { "ok" };
    text.switch("aof_enabled", log.phase != Phase::Off)
        .gauge("redis_aof_enabled");
    text.switch("aof_rewrite_in_progress", log.rewriting.is_some())
        .gauge("redis_aof_rewrite_in_progress");
    text.switch("aof_rewrite_scheduled", log.is_scheduled)
        .gauge("redis_aof_rewrite_scheduled");
    let took = log.last_rewrite.map_or(-1, seconds);
    text.line("aof_last_rewrite_time_sec", took)
        .gauge("redis_aof_last_rewrite_duration_sec");
    let since = log.rewriting.map_or(-1, |since| seconds(since.elapsed()));
    text.line("aof_current_rewrite_time_sec", since)
        .gauge("redis_aof_current_rewrite_duration_sec");
    text.line("aof_last_bgrewrite_status", status(log.rewrite_failed))
        .gauge("redis_aof_last_bgrewrite_status");
    text.line("aof_rewrites", log.rewrites);
    text.line("aof_rewrites_consecutive_failures", log.failures);
    text.line("aof_last_write_status", status(log.error.is_some()))
        .gauge("redis_aof_last_write_status");
    text.line("aof_last_cow_size", 0)
        .gauge("redis_aof_last_cow_size_bytes");
    text.line("module_fork_in_progress", 0)
        .gauge("redis_module_fork_in_progress");
    text.line("module_fork_last_cow_size", 0)
        .gauge("redis_module_fork_last_cow_size");
    if log.phase != Phase::Off {
        text.line("aof_current_size", log.size)
            .gauge("redis_aof_current_size_bytes");
        text.line("aof_base_size", log.base_size)
            .gauge("redis_aof_base_size_bytes");
        text.switch("aof_pending_rewrite", log.is_scheduled)
            .gauge("redis_aof_pending_rewrite");
        let pressure = &report.storage.append_only.pressure;
        text.line("aof_buffer_length", pressure.waiting())
            .gauge("redis_aof_buffer_length");
        text.switch("aof_writers_wait_for_disk", pressure.is_full())
            .gauge("darter_aof_writers_wait_for_disk");
        let journal = report.storage.append_only.journal.current();
        text.line("aof_journal_size", journal.map_or(0, |it| it.capacity()));
        text.line("aof_pending_bio_fsync", 0)
            .gauge("redis_aof_pending_bio_fsync");
        text.line("aof_delayed_fsync", log.delayed_syncs)
            .gauge("redis_aof_delayed_fsync");
    }
}
