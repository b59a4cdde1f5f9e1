//! `# Tiering`: the values on a disk. Redis does not have this section.

use std::sync::atomic::Ordering::Relaxed;

use super::Report;
use super::text::Text;
use engine::tier::trouble::Trouble;

/// State of all tiers together.
pub struct TierState {
    /// The reason why the tier can't make room, if there is one.
    pub trouble: Option<Trouble>,
    /// True if the kernel takes no reads from some core.
    pub reads_on_threads: bool,
    /// True if the files bypass the system's cache.
    pub is_direct: bool,
}

pub(super) fn write(report: &Report, text: &mut Text) {
    let tier = &report.sum.tier;
    if report.settings.tier.dir.is_none() {
        text.line("tier_status", "off");
        return;
    }
    text.line(
        "tier_status",
        report.tier.trouble.map_or("ok", Trouble::name),
    );
    text.line(
        "tier_io",
        if report.tier.reads_on_threads {
            "threads"
        } else if report.instance.on_epoll.load(Relaxed) > 0 {
            "aio"
        } else {
            "io_uring"
        },
    );
    text.switch("tier_direct", report.tier.is_direct);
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
