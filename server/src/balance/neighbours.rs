//! Finds the number of processors that other programs leave to the server. A busy client on the same machine, or under the same
//! quota, needs its processor more than the server needs another core.

use engine::time::SteadyMillis;
use std::time::Duration;

/// Milliseconds for which a measurement runs. The kernel counts the time of other programs coarsely.
const MEASURING_TIME: i64 = 200;

/// Part of a processor that does not count as taken. A second core pays beside a client that needs half a processor.
const SHARED_PART: f64 = 0.15;

/// The use that other programs make of the server's processors.
#[derive(Debug, Default)]
pub(super) struct Neighbours {
    /// The start of the running measurement, and their total time then.
    start: Option<(SteadyMillis, Duration)>,
    /// Number of processors that they take. None before the first measurement has ended.
    taken: Option<u16>,
}

impl Neighbours {
    /// Continues the measurement. `read` returns the total time that other programs have taken.
    pub(super) fn measure(
        &mut self,
        now: SteadyMillis,
        processors: u16,
        read: impl FnOnce() -> Duration,
    ) {
        // A second core may be waiting for the first result.
        let length = MEASURING_TIME / if self.taken.is_none() { 2 } else { 1 };
        if self
            .start
            .is_some_and(|(since, _)| now.0 - since.0 < length)
        {
            return;
        }
        let total = read();
        let Some((since, before)) = self.start.replace((now, total)) else {
            return;
        };
        let taken = total
            .saturating_sub(before)
            .div_duration_f64(now.since(since));
        let taken = (taken - SHARED_PART).max(0.0);
        // Small differences must not change the layout.
        let tolerance = (f64::from(processors) / 16.0).max(0.6);
        let former = self.taken(processors);
        let has_changed = (taken - f64::from(former)).abs() > tolerance;
        self.taken = Some(if has_changed {
            taken.round() as u16
        } else {
            former
        });
    }

    /// Of two processors the second is half of the machine, so it counts as taken until it is known to be free.
    fn taken(&self, processors: u16) -> u16 {
        self.taken.unwrap_or(if processors == 2 { 1 } else { 0 })
    }

    /// The number of `processors` that the server may use. Half of them are its share, whatever others want.
    pub(super) fn leave(&self, processors: u16) -> u16 {
        processors - self.taken(processors).min(processors / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The processors that are left after each second, in which others take these numbers of processors.
    fn left<const N: usize>(processors: u16, taken: [f64; N]) -> [u16; N] {
        let mut neighbours = Neighbours::default();
        let mut now = SteadyMillis(0);
        let mut total = Duration::ZERO;
        taken.map(|taken| {
            now.0 += 1000;
            total += Duration::from_secs_f64(taken);
            neighbours.measure(now, processors, || total);
            neighbours.leave(processors)
        })
    }

    #[test]
    fn the_second_processor_is_taken_only_while_others_leave_much_of_it() {
        assert_eq!(
            left(2, [0.0, 0.65, 0.5, 0.65, 0.85, 2.0]),
            [1, 1, 2, 2, 1, 1]
        );
    }

    #[test]
    fn a_large_machine_ignores_small_programs_and_keeps_half_of_its_processors() {
        assert_eq!(
            left(64, [0.0, 3.0, 10.0, 12.0, 60.0, 0.0]),
            [64, 64, 54, 54, 32, 64]
        );
    }
}
