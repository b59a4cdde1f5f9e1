//! The pause of work that waits for a disk or for another core, neither of which wakes this core.

use super::modules::earlier;
use runtime::clock::Instant;
use std::time::Duration;

/// A pause grows by an eighth of the time that the work has waited already, up to this much.
const MAX_GROWTH: Duration = Duration::from_millis(2);

/// A pause that grows while the work does not advance.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    /// The end of the present pause.
    end: Option<Instant>,
    /// Sum of the pauses since the work has last advanced.
    waited: Duration,
}

impl Backoff {
    /// The end of the present pause, if there is one.
    #[inline]
    pub(crate) fn end(&self) -> Option<Instant> {
        self.end
    }

    /// Begins a pause of at least this length. A present pause that ends earlier goes on.
    pub(crate) fn begin(&mut self, least: Duration) {
        let length = least + (self.waited / 8).min(MAX_GROWTH);
        if self.end.is_none() {
            self.waited += length;
        }
        self.end = earlier(self.end, Some(Instant::now() + length));
    }

    /// Ends the pause if its time is over. Returns true if it did.
    pub(crate) fn take_if_over(&mut self) -> bool {
        self.end.take_if(|end| *end <= Instant::now()).is_some()
    }
}
