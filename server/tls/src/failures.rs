//! Logs failures of TLS, without filling the log with repetitions.

use std::fmt::Display;
use std::time::Duration;

use parking_lot::Mutex;
use runtime::clock::Instant;

/// Time in which the same failure of the same host is a warning only once. Peers try again many times a second.
const PERIOD: Duration = Duration::from_secs(60);
/// Largest number of warnings in that time.
const MOST: usize = 64;

/// The recent warnings.
#[derive(Default)]
pub struct FailureLog(Mutex<Vec<(String, Instant)>>);

impl FailureLog {
    /// Logs a failure as a warning, and its repetitions at the level `verbose`. `doing` ends before the peer's address.
    pub fn report(&self, doing: &str, peer: impl Display, why: &str) {
        let line = format!("Error {doing} {peer}: {why}");
        match self.is_news(&line) {
            true => tracing::warn!(peer = %peer, "{line}"),
            false => tracing::debug!(peer = %peer, "{line}"),
        }
    }

    fn is_news(&self, line: &str) -> bool {
        let mut recent = self.0.lock();
        recent.retain(|(_, at)| at.elapsed() < PERIOD);
        let is_news = recent.len() < MOST && recent.iter().all(|(logged, _)| logged != line);
        if is_news {
            recent.push((line.to_owned(), Instant::now()));
        }
        is_news
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_and_countless_failures_do_not_fill_the_log() {
        let log = FailureLog::default();
        assert!(log.is_news("0") && !log.is_news("0"));
        assert_eq!(
            (0..1000).filter(|it| log.is_news(&it.to_string())).count(),
            MOST - 1
        );
    }
}
