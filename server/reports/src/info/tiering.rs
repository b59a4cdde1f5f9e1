//! `# Tiering`: the values on a disk. Redis does not have this section.

use super::Report;
use super::text::Text;
use std::sync::atomic::Ordering::Relaxed;
use storage::tier::shared::Trouble;

impl Report {
    /// The reason why the tier can't make room, if there is one.
    pub(crate) fn tier_trouble(&self) -> Option<Trouble> {
        self.storage.tier.trouble(self.steady)
    }
}

pub(super) fn write(report: &Report, text: &mut Text) {
    let (storage, tier) = (&report.storage, &report.sum.tier);
    if report.settings.tier.dir.is_none() {
        text.line("tier_status", "off");
        return;
    }
    text.line(
        "tier_status",
        report.tier_trouble().map_or("ok", Trouble::name),
    );
    text.line(
        "tier_io",
        if storage.tier.reads_on_threads.load(Relaxed) {
            "threads"
        } else if report.instance.on_epoll.load(Relaxed) > 0 {
            "aio"
        } else {
            "io_uring"
        },
    );
    text.switch("tier_direct", storage.tier.is_direct.load(Relaxed));
    for (name, value) in [
        ("tier_keys", tier.keys),
        ("tier_live_bytes", tier.live_bytes),
        ("tier_file_bytes", tier.file_bytes),
        ("tier_max_bytes", report.settings.tier_max_bytes()),
    ] {
        text.line(name, value).gauge(format_args!("darter_{name}"));
    }
    for (name, value) in [
        ("tier_reads", tier.reads),
        ("tier_read_bytes", tier.read_bytes),
        ("tier_written_bytes", tier.written_bytes),
        ("tier_promotions", tier.promotions),
        ("tier_compacted_bytes", tier.compacted_bytes),
        ("tier_write_waits", tier.write_waits),
        ("tier_blocking_reads", tier.blocking_reads),
        ("tier_errors", tier.errors),
    ] {
        text.line(name, value)
            .counter(format_args!("darter_{name}_total"));
    }
}
