//! Durations of commands on one core, by command number.
//!
//! One clock reading ends a command and starts the next, so timing costs one reading per command. For a command on
//! several shards the durations of its parts are added up, and each part is a sample of the latency histogram.
//!
//! Long durations are reported separately ([`Meter::is_notable`]). Nothing of a command is stored otherwise.
//!
//! Invariant: this module has no clock of its own. The caller provides one, and chooses its unit.

use crate::command::id::CommandId;

/// A clock that counts up from any point in time, in any unit.
pub type Clock = fn() -> u64;

/// The durations of all commands on one core.
pub struct Meter {
    clock: Clock,
    /// True if durations are counted in histograms. Their sums are always kept.
    counts: bool,
    /// True if each duration is also added to the time of its client.
    pub times_clients: bool,
    /// Durations from this value on are notable.
    notable: u64,
    /// Size in bytes from which replies are large.
    large_reply: usize,
    /// Size of a reply from which its command is reported: that of large ones, or 0 while all commands are.
    reported_reply: usize,
    /// Duration of the last command.
    took: u64,
    /// End of the last command.
    ended: u64,
    /// End of a command that is not recorded yet, as the commands that it unblocked ran directly after it; otherwise 0.
    cut: u64,
    /// The last clock reading.
    last: u64,
    times: Vec<CommandTime>,
    /// Sum of all durations, also of those before a reset.
    total: u64,
}

/// A command that has ended and is not recorded yet.
#[derive(Clone, Copy, Debug)]
pub struct Paused {
    took: u64,
    ended: u64,
}

/// The durations of one command.
#[derive(Clone, Debug, Default)]
pub struct CommandTime {
    /// Sum of all durations, in the clock's unit.
    pub total: u64,
    /// Histogram of the single durations; `None` before the first.
    pub spread: Option<Box<Spread>>,
}

impl CommandTime {
    /// Adds the durations of another core.
    pub fn add(&mut self, other: &CommandTime) {
        self.total += other.total;
        if let Some(spread) = &other.spread {
            self.spread.get_or_insert_default().merge(spread);
        }
    }
}

impl Default for Meter {
    /// A meter whose clock stands still.
    fn default() -> Self {
        Meter {
            clock: || 0,
            counts: false,
            times_clients: false,
            notable: u64::MAX,
            large_reply: usize::MAX,
            reported_reply: usize::MAX,
            took: 0,
            ended: 0,
            cut: 0,
            last: 0,
            times: Vec::new(),
            total: 0,
        }
    }
}

impl Meter {
    /// A meter with a clock. With `counts`, durations are counted in histograms.
    pub fn new(clock: Clock, counts: bool) -> Self {
        Meter {
            clock,
            counts,
            ..Meter::default()
        }
    }

    /// Switches the counting on or off, without a reset of the counters. Durations of at least `notable` units are
    /// notable from now on; `u64::MAX` means none.
    pub fn turn(&mut self, counts: bool, notable: u64) {
        self.counts = counts;
        self.notable = notable;
    }

    /// True if a duration is notable, which means that the slow log or the latency monitor needs it.
    #[inline]
    pub fn is_notable(&self, took: u64) -> bool {
        took >= self.notable && self.notable != u64::MAX
    }

    /// After [`Meter::turn`]: sets the size of large replies, and whether all commands are reported, for a profile.
    pub fn report_sizes(&mut self, large_reply: usize, reports_all: bool) {
        self.large_reply = large_reply;
        self.reported_reply = if reports_all { 0 } else { large_reply };
    }

    /// True if a log or a profile needs a command with this duration and this size of its reply.
    #[inline]
    pub fn is_reported(&self, took: u64, replied: usize) -> bool {
        self.is_notable(took) || replied >= self.reported_reply
    }

    /// The duration, and the size of a reply, below which no command [is reported](Meter::is_reported).
    #[inline]
    pub fn reported_from(&self) -> (u64, usize) {
        (self.notable, self.reported_reply)
    }

    /// True if a log needs it.
    pub fn is_logged(&self, took: u64, replied: usize) -> bool {
        self.is_notable(took) || replied >= self.large_reply
    }

    /// True if there is a limit for notable durations.
    pub fn has_notable(&self) -> bool {
        self.notable != u64::MAX
    }

    /// Duration of the last command.
    #[inline]
    pub fn took(&self) -> u64 {
        self.took
    }

    /// End of the last command that was measured.
    pub fn ended(&self) -> u64 {
        self.ended
    }

    /// The time in all commands since the start.
    #[inline]
    pub fn total(&self) -> u64 {
        self.total
    }

    /// The time of a run's commands since the [total](Meter::total) was `before`. An unusual last one reports its time itself.
    #[inline]
    pub fn time_of_usual(&self, before: u64, is_last_unusual: bool) -> u64 {
        let last = if is_last_unusual { self.took } else { 0 };
        self.total.wrapping_sub(before).wrapping_sub(last)
    }

    /// Resets all counters.
    pub fn reset(&mut self) {
        self.times = Vec::new();
    }

    /// Adds all counters to those of `other`, and resets them.
    pub(crate) fn move_times_to(&mut self, other: &mut Meter) {
        other.times.resize_with(
            other.times.len().max(self.times.len()),
            CommandTime::default,
        );
        for (sum, time) in other.times.iter_mut().zip(std::mem::take(&mut self.times)) {
            sum.add(&time);
        }
    }

    /// Reads the clock.
    #[inline]
    pub fn now(&self) -> u64 {
        (self.clock)()
    }

    /// Starts a command.
    #[inline]
    pub fn start(&mut self) {
        self.last = (self.clock)();
        self.cut = 0;
    }

    /// Ends the current command before the commands that it has unblocked run. They run before it is recorded.
    pub fn pause(&self) -> Paused {
        let now = self.now();
        let took = now.wrapping_sub(self.last);
        Paused { took, ended: now }
    }

    /// Continues with the paused command, after the commands that it has unblocked. The next lap records it.
    pub fn resume(&mut self, paused: Paused) {
        self.last = self.now().wrapping_sub(paused.took);
        self.cut = paused.ended;
    }

    /// Ends the current command and starts the next. Returns the duration.
    #[inline(always)]
    pub fn lap(&mut self, command: CommandId) -> u64 {
        self.end();
        self.add(command, self.took);
        self.took
    }

    /// As [`Meter::lap`], for a step of a command. It adds to the sum but not to the histogram.
    pub fn step(&mut self, command: CommandId) -> u64 {
        self.end();
        self.time_of(command).total += self.took;
        self.took
    }

    #[inline]
    fn end(&mut self) {
        let now = (self.clock)();
        self.took = now.wrapping_sub(self.last);
        self.total = self.total.wrapping_add(self.took);
        self.last = now;
        self.ended = match std::mem::take(&mut self.cut) {
            0 => now,
            cut => cut,
        };
    }

    /// The clock's reading at the start of the current command.
    #[inline]
    pub fn started(&self) -> u64 {
        self.last
    }

    /// Records a run of `command` that ends now, and during which other commands have run. Returns its duration.
    pub fn record_since(&mut self, command: CommandId, began: u64) -> u64 {
        let took = self.now().wrapping_sub(began);
        self.record(command, took);
        took
    }

    /// Records a run of `command` that was measured elsewhere, in the same unit.
    pub fn record(&mut self, command: CommandId, took: u64) {
        self.ended = self.now();
        self.total = self.total.wrapping_add(took);
        self.add(command, took);
    }

    #[inline(always)]
    fn add(&mut self, command: CommandId, took: u64) {
        let keeps_histograms = self.counts;
        let time = self.time_of(command);
        time.total += took;
        if keeps_histograms {
            time.spread.get_or_insert_default().add(took);
        }
    }

    #[inline(always)]
    fn time_of(&mut self, command: CommandId) -> &mut CommandTime {
        let index = command.index();
        if index >= self.times.len() {
            return self.first_time_of(index);
        }
        &mut self.times[index]
    }

    #[cold]
    fn first_time_of(&mut self, index: usize) -> &mut CommandTime {
        self.times.resize_with(index + 1, CommandTime::default);
        &mut self.times[index]
    }

    /// The durations by command number. Commands with higher numbers have not run yet.
    pub fn times(&self) -> &[CommandTime] {
        &self.times
    }
}

/// Number of buckets for each power of two, as a logarithm. It determines the precision of the histogram.
const STEPS_BITS: u32 = 5;
const STEPS: usize = 1 << STEPS_BITS;
/// Values of 2^44 and more share the last bucket. In nanoseconds that is about five hours.
const DOUBLINGS: usize = 44 - STEPS_BITS as usize;

/// A histogram with buckets that grow with the values.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Spread {
    /// Number of the first bucket in `counts`.
    first: usize,
    /// The buckets from the lowest used one to the highest. INFO copies and searches them for each command.
    counts: Vec<u64>,
}

impl std::fmt::Debug for Spread {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.values()).finish()
    }
}

impl Spread {
    /// Adds a value.
    #[inline]
    pub fn add(&mut self, value: u64) {
        debug_assert!(
            value <= greatest(place(value)) || value >> (DOUBLINGS + STEPS_BITS as usize) > 0,
            "a value is in its step"
        );
        *self.bucket(place(value)) += 1;
    }

    #[inline]
    fn bucket(&mut self, place: usize) -> &mut u64 {
        let index = place.wrapping_sub(self.first);
        if index < self.counts.len() {
            return &mut self.counts[index];
        }
        self.widen(place);
        &mut self.counts[place - self.first]
    }

    /// Adds empty buckets up to the one with this number.
    #[cold]
    fn widen(&mut self, place: usize) {
        if self.counts.is_empty() {
            self.first = place;
        }
        let below = self.first.saturating_sub(place);
        self.counts.splice(..0, std::iter::repeat_n(0, below));
        self.first -= below;
        self.counts
            .resize(self.counts.len().max(place - self.first + 1), 0);
    }

    /// Adds the values of another histogram.
    pub fn merge(&mut self, other: &Spread) {
        if other.counts.is_empty() {
            return;
        }
        self.widen(other.first);
        self.widen(other.first + other.counts.len() - 1);
        for (count, more) in self.counts[other.first - self.first..]
            .iter_mut()
            .zip(&other.counts)
        {
            *count += *more;
        }
    }

    /// Number of values.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The non-empty buckets: the largest value of each, and the number of values in it.
    pub fn values(&self) -> impl Iterator<Item = (u64, u64)> + '_ {
        let held = self
            .counts
            .iter()
            .enumerate()
            .filter(|(_, count)| **count > 0);
        held.map(|(place, count)| (greatest(self.first + place), *count))
    }

    /// The value that `percent` of all values do not exceed, to the precision of a bucket; 0 without values.
    pub fn percentile(&self, percent: f64) -> u64 {
        let all = self.count();
        let wanted = ((all as f64 * percent / 100.0).ceil() as u64).max(1);
        let mut seen = 0;
        let found = self.counts.iter().position(|count| {
            seen += *count;
            seen >= wanted
        });
        found.map_or(0, |index| greatest(self.first + index))
    }
}

/// The bucket of a value. Values below [`STEPS`] have buckets of their own; for larger ones, the highest bits decide.
#[inline]
fn place(value: u64) -> usize {
    let doubling = (value | STEPS as u64).ilog2() - STEPS_BITS;
    (doubling as usize * STEPS + (value >> doubling) as usize).min(STEPS * (DOUBLINGS + 1) - 1)
}

fn greatest(place: usize) -> u64 {
    if place < STEPS {
        return place as u64;
    }
    let (doubling, step) = (place / STEPS - 1, place % STEPS);
    (((STEPS + step + 1) as u64) << doubling) - 1
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::cell::Cell;

    thread_local! {
        static TIME: Cell<u64> = const { Cell::new(0) };
    }

    #[test]
    fn one_clock_reading_ends_a_command_and_starts_the_next() {
        let (get, set) = (CommandId::from_index(1), CommandId::from_index(3));
        let mut meter = Meter::new(|| TIME.get(), true);
        let at = |time| TIME.set(time);
        at(100);
        meter.start();
        at(107);
        meter.lap(get);
        at(110);
        meter.lap(set);
        at(111);
        meter.step(set);
        meter.turn(false, u64::MAX);
        at(500);
        meter.lap(get);
        meter.record(get, 9);
        let times = meter.times();
        assert_eq!([times[1].total, times[3].total], [7 + 389 + 9, 4]);
        assert_eq!(times[1].spread.as_ref().unwrap().count(), 1);
        assert_eq!(
            times[3].spread.as_ref().unwrap().count(),
            1,
            "a step is not a sample"
        );
        assert!(times[2].spread.is_none());
        meter.reset();
        assert!(meter.times().is_empty());
    }

    #[test]
    fn the_time_of_unblocked_commands_does_not_count() {
        let (push, pop) = (CommandId::from_index(1), CommandId::from_index(2));
        let mut meter = Meter::new(|| TIME.get(), true);
        TIME.set(10);
        meter.start();
        TIME.set(15);
        let paused = meter.pause();
        meter.start();
        TIME.set(35);
        assert_eq!((meter.lap(pop), meter.ended()), (20, 35));
        TIME.set(36);
        meter.resume(paused);
        assert_eq!((meter.lap(push), meter.ended()), (5, 15));
        TIME.set(40);
        assert_eq!((meter.lap(push), meter.ended()), (4, 40));
    }

    #[test]
    fn notable_durations_are_measured_without_counting() {
        let get = CommandId::from_index(1);
        let mut meter = Meter::new(|| TIME.get(), false);
        TIME.set(10);
        meter.start();
        TIME.set(40);
        assert_eq!(meter.lap(get), 30, "the time of commands follows the meter");
        assert!(!meter.is_notable(u64::MAX) && !meter.has_notable());
        meter.turn(false, 30);
        meter.start();
        TIME.set(70);
        assert_eq!((meter.lap(get), meter.took()), (30, 30));
        assert!(meter.is_notable(30) && !meter.is_notable(29));
        assert!(meter.times()[1].spread.is_none());
        meter.turn(false, 0);
        assert!(meter.is_notable(0));
    }

    #[test]
    fn percentiles_are_exact_for_small_values() {
        let mut spread = Spread::default();
        assert_eq!(spread.percentile(50.0), 0);
        (1..=20).for_each(|value| spread.add(value));
        assert_eq!(
            [0.0, 50.0, 99.0, 100.0].map(|percent| spread.percentile(percent)),
            [1, 10, 20, 20]
        );
        let copy = spread.clone();
        spread.merge(&copy);
        assert_eq!((spread.count(), spread.percentile(50.0)), (40, 10));
        (0..32).for_each(|_| spread.merge(&spread.clone()));
        assert_eq!(spread.count(), 40 << 32, "hours of load fit into a bucket");
    }

    proptest! {
        #[test]
        fn a_bucket_is_precise(value in 0_u64..1 << 44) {
            let greatest = greatest(place(value));
            prop_assert!(greatest >= value);
            prop_assert!(greatest - value <= value / STEPS as u64);
            prop_assert_eq!(place(greatest), place(value));
        }

        #[test]
        fn any_value_has_a_bucket(value: u64) {
            prop_assert!(place(value) < STEPS * (DOUBLINGS + 1));
        }
    }
}
