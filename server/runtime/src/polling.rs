//! Polling before sleep, for a core on a machine with free processors.
//!
//! A local client with many connections sends in bursts, and the core is faster than the client. If it slept between two requests
//! of a burst, the client would have to wake it again, or the last requests would wait for the end of a
//! [gathering](super::gathering).

use std::time::Duration;

use super::load;
use crate::clock::Instant;

/// Time without events after which a burst is over. A client needs a third of it for one request.
const LONGEST: Duration = Duration::from_micros(20);

/// The current period of polling, if there is one.
#[derive(Debug, Default)]
pub(super) struct Polling(Option<Period>);

#[derive(Debug)]
struct Period {
    since: Instant,
    /// Last time at which there was nothing to do.
    until: Instant,
}

impl Polling {
    /// Notes that there is nothing to do at the time `now`. Returns true if the core shall look again instead of sleeping.
    #[inline]
    pub(super) fn goes_on(&mut self, now: Instant) -> bool {
        let period = self.0.get_or_insert(Period {
            since: now,
            until: now,
        });
        period.until = now;
        now - period.since < LONGEST
    }

    /// Ends the period, as there is work. Its time does not count as load.
    #[inline]
    pub(super) fn end(&mut self) {
        if let Some(period) = self.0.take() {
            load::count_polling((period.until - period.since).min(LONGEST));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::ThreadTimes;

    #[test]
    fn polling_is_limited_until_there_is_work_again() {
        let (mut polling, now) = (Polling::default(), Instant::now());
        assert!(polling.goes_on(now) && polling.goes_on(now + LONGEST / 2));
        assert!(!polling.goes_on(now + LONGEST) && !polling.goes_on(now + 9 * LONGEST));
        polling.end();
        assert!(polling.goes_on(now + 9 * LONGEST));
        polling.end();
        assert_eq!(ThreadTimes::now().polling, LONGEST);
    }
}
