//! The time that a switch would take, from the measured times of its steps, and the lines that tell the user.

use super::{Compared, Session};
use crate::import::streams::Scope;
use crate::live::Result;
use runtime::clock::Instant;
use std::time::Duration;

/// Least time between two lines about the state, unless the switch would take far longer than the last one has said.
const REMINDER: Duration = Duration::from_secs(10);
/// The time of a switch that has nothing to do: its waits for the feed and for the next round.
const WAITS: Duration = Duration::from_millis(400);

#[derive(Default)]
pub(super) struct Forecast {
    /// The time of a pass that compares the values, and finds many different.
    pass: Duration,
    /// The time and the number of the announced keys that were copied. Older ones count less and less.
    announced_seconds: f64,
    announced_keys: f64,
    /// The longest recent time for reading the streams again.
    streams: Duration,
    checks: Option<Duration>,
    told: Option<Told>,
}

/// The last message about the switch, kept so that it is not repeated.
struct Told {
    at: Instant,
    was_waiting: bool,
    switch_seconds: u64,
}

impl Forecast {
    pub(super) fn note_snapshot(&mut self, took: Duration) {
        self.pass = 4 * took;
    }

    /// A comparison takes about twice as long as a copy.
    pub(super) fn note_pass(&mut self, compared: Compared, took: Duration) {
        self.pass = if compared == Compared::Nothing {
            2 * took
        } else {
            took
        };
    }

    pub(super) fn note_announced(&mut self, keys: usize, took: Duration) {
        self.announced_seconds = 0.9 * self.announced_seconds + took.as_secs_f64();
        self.announced_keys = 0.9 * self.announced_keys + keys as f64;
    }

    pub(super) fn note_streams(&mut self, took: Duration) {
        self.streams = took.max(self.streams / 2);
    }

    pub(super) fn note_checks(&mut self, took: Duration) {
        self.checks = Some(took);
    }

    /// The time for copying this many keys that have changed.
    fn time_for(&self, keys: usize) -> Duration {
        Duration::from_secs_f64(keys as f64 * self.announced_seconds / self.announced_keys.max(1.0))
    }
}

impl Session<'_> {
    fn switch_time(&self) -> Duration {
        let forecast = &self.forecast;
        let writes = self.counters.writes_since(&self.review.counters);
        let streams = Scope::of(&writes, self.feed.way)
            .map_or(0, |scope| self.copier.notes.streams.len(scope));
        let backlog = self.feed.changes().len();
        let pass = if self.needs_pass() || self.depth.is_none() {
            forecast.pass
        } else {
            Duration::ZERO
        };
        WAITS
            + forecast.time_for(backlog)
            + forecast
                .time_for(streams)
                .max(forecast.streams)
                .max(self.review.took)
            + self.copier.resting.put_off_time().unwrap_or_default()
            + pass
            + forecast.checks.unwrap_or_default()
    }

    /// Tells the user what to do next, unless that was just said. `writes` are those that hold up the switch.
    pub(super) fn tell_state(&mut self, writes: &[String]) -> Result<()> {
        let is_waiting = !writes.is_empty();
        if !is_waiting && (self.switch.is_requested() || self.last_pass.is_none()) {
            return Ok(());
        }
        if !is_waiting && self.forecast.checks.is_none() {
            self.rehearse_checks()?;
        }
        let switch_seconds = self.switch_time().as_secs() + 1;
        let is_news = self.forecast.told.as_ref().is_none_or(|told| {
            let has_changed =
                told.switch_seconds.abs_diff(switch_seconds) > told.switch_seconds / 4;
            told.was_waiting != is_waiting
                || told.at.elapsed() > REMINDER && (is_waiting || has_changed)
                || !is_waiting && 2 * switch_seconds > 3 * told.switch_seconds
        });
        if !is_news {
            return Ok(());
        }
        self.switch.offer();
        self.progress.say(if is_waiting {
            format!("The switch waits, as the source still runs {}: stop those writers", writes.join(", ").to_uppercase())
        } else {
            let pass = if self.needs_pass() { "one pass of " } else { "" };
            let process = std::process::id();
            format!("Ready to switch, which takes {pass}about {switch_seconds} s. Stop the writers, then press Enter or run: kill -USR1 {process}")
        });
        self.forecast.told = Some(Told {
            at: Instant::now(),
            was_waiting: is_waiting,
            switch_seconds,
        });
        Ok(())
    }
}
