//! The lines of `redis.log` wait until their run has ended, as the run may be undone and repeated.
//!
//! A run that takes long or logs much writes its lines earlier: an operator needs them most if it never ends.

use std::time::Duration;

use tracing::Level;
use tracing::level_filters::LevelFilter;

/// Time for which a line waits at most.
const MAX_DELAY: Duration = Duration::from_secs(1);
/// Memory in bytes from which the lines are written.
const MAX_BYTES: usize = 1 << 20;

struct Line {
    level: Level,
    text: String,
}

/// The unwritten lines of a run.
#[derive(Default)]
pub(crate) struct HeldLog {
    lines: Vec<Line>,
    bytes: usize,
    /// Time of the first line.
    since: Duration,
    is_muted: bool,
}

impl HeldLog {
    /// A log that drops all lines.
    pub(crate) fn muted() -> Self {
        HeldLog {
            is_muted: true,
            ..HeldLog::default()
        }
    }

    /// Adds a line, unless the log omits its level.
    pub(crate) fn add(&mut self, level: Level, text: &[u8], now: fn() -> Duration) {
        if self.is_muted || level > LevelFilter::current() {
            return;
        }
        if self.lines.is_empty() {
            self.since = now();
        }
        let text = String::from_utf8_lossy(text).into_owned();
        self.bytes += size_of::<Line>() + text.len();
        self.lines.push(Line { level, text });
        self.write_if_due(now);
    }

    /// Writes the lines if they may not wait any longer.
    #[inline]
    pub(crate) fn write_if_due(&mut self, now: fn() -> Duration) {
        if !self.lines.is_empty() && (self.bytes >= MAX_BYTES || now() >= self.since + MAX_DELAY) {
            self.write();
        }
    }

    /// Writes the lines to the server's log.
    pub(crate) fn write(&mut self) {
        for Line { level, text } in std::mem::take(self).lines {
            match level {
                Level::TRACE => tracing::trace!("{text}"),
                Level::DEBUG => tracing::debug!("{text}"),
                Level::INFO => tracing::info!("{text}"),
                _ => tracing::warn!("{text}"),
            }
        }
    }
}
