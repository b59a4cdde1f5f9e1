//! Counters of one core. INFO adds up those of all cores.

use super::stats::Counts;
use acl::log::Reason;
use engine::command::error::CommandError;
use engine::command::table::{CommandId, table};
use engine::counters;
use engine::ordered::OrderedMap;
use engine::resp::elements::is_error;
use engine::time::SteadyMillis;

counters! {
    /// Number of calls of a command, by result.
    pub struct CommandCount {
        /// Calls that ran.
        calls,
        /// Calls refused before they ran.
        rejected,
        /// Calls that ran and returned an error.
        failed,
    }
}

/// Maximum number of different error codes that are counted, as in Redis.
const MOST_ERROR_KINDS: usize = 128;
/// Number of samples that rates are averaged over: 1.6 seconds, at one sample every 100 ms.
const SAMPLES: usize = 16;

/// Counters since the start or the last CONFIG RESETSTAT.
#[derive(Clone, Debug)]
pub struct Statistics {
    /// Counters of section Stats.
    pub counts: Counts,
    /// Their recent rates per second.
    pub rates: Rates,
    /// Blocks of operations that ran here for clients of any core.
    pub blocks: u64,
    /// Time during which memory use exceeded `maxmemory`.
    pub over_limit: OverLimit,
    /// Calls of each command, indexed by command number.
    pub by_command: Vec<CommandCount>,
    /// Number of error replies by error code.
    pub errors: OrderedMap<String, u64>,
    /// The code of the last error reply. The audit log clears it before a command.
    pub last_error_code: String,
}

impl Statistics {
    /// Creates counters of zero.
    pub fn new() -> Self {
        Statistics {
            counts: Counts::default(),
            rates: Rates::default(),
            blocks: 0,
            over_limit: OverLimit::default(),
            by_command: vec![CommandCount::default(); table().len()],
            errors: OrderedMap::new(),
            last_error_code: String::new(),
        }
    }

    /// As [`Statistics::called`], for several commands.
    #[inline]
    pub fn called_all(&mut self, commands: impl ExactSizeIterator<Item = CommandId>) {
        self.counts.commands += commands.len() as u64;
        let counts = &mut self.by_command[..];
        commands.for_each(|id| counts[id.index()].calls += 1);
    }

    /// Counts a command that starts to run.
    #[inline]
    pub fn called(&mut self, id: CommandId) {
        self.counts.commands += 1;
        self.by_command[id.index()].calls += 1;
    }

    /// Counts a command that has run, and its error if `reply` is one.
    #[inline]
    pub fn ran(&mut self, id: CommandId, reply: &[u8]) {
        self.called(id);
        self.check_reply(id, reply);
    }

    /// Number of commands and blocks so far. It grows whenever this core does work for clients of any core.
    #[inline]
    pub fn served(&self) -> u64 {
        self.counts.commands + self.blocks
    }

    /// Counts a command that was refused before it ran.
    pub fn rejected(&mut self, id: Option<CommandId>, error: &CommandError) {
        if let Some(id) = id {
            self.by_command[id.index()].rejected += 1;
        }
        self.count_errors(error.code(), 1);
    }

    /// Counts a blocked command as refused. It was counted as a call before, but has not run.
    pub fn refused_late(&mut self, id: Option<CommandId>, error: &CommandError) {
        if let Some(id) = id {
            let calls = &mut self.by_command[id.index()].calls;
            *calls = calls.saturating_sub(1);
            self.counts.commands = self.counts.commands.saturating_sub(1);
        }
        self.rejected(id, error);
    }

    /// Counts an error if `reply`, the reply of a command that ran at once, is one.
    #[inline]
    pub fn check_reply(&mut self, id: CommandId, reply: &[u8]) {
        if is_error(reply) {
            self.failed(id, reply);
        }
    }

    /// Counts an error if `reply`, the reply of a command that was pending, is one.
    #[inline]
    pub fn answered(&mut self, id: Option<CommandId>, reply: &[u8]) {
        if let Some(id) = id {
            self.check_reply(id, reply);
        }
    }

    #[cold]
    fn failed(&mut self, id: CommandId, reply: &[u8]) {
        self.by_command[id.index()].failed += 1;
        self.count_errors_like(reply, 1);
    }

    /// Counts `times` errors with the code of this error reply.
    pub fn count_errors_like(&mut self, reply: &[u8], times: u64) {
        // An error reply has no code if it is a single word or its first word is too long.
        let code = reply[1..]
            .iter()
            .take(32)
            .position(|byte| *byte == b' ')
            .map(|len| &reply[1..=len]);
        let mut code = String::from_utf8_lossy(code.unwrap_or(b"ERR"));
        // Scripts choose their codes, and these characters would break a line of INFO.
        let separators = ['#', ':', '\r', '\n'];
        if code.contains(separators) {
            code = code.replace(separators, "_").into();
        }
        self.count_errors(&code, times);
    }

    fn count_errors(&mut self, code: &str, times: u64) {
        self.counts.error_replies += times;
        code.clone_into(&mut self.last_error_code);
        if let Some(count) = self.errors.get_mut(code) {
            *count += times;
        } else if self.errors.len() < MOST_ERROR_KINDS || code == "OOM" {
            // An alert depends on OOM, so the codes of scripts must not crowd it out.
            self.errors.insert(code.to_owned(), times);
        }
    }

    /// Counts requests that ACL rules denied.
    pub fn denied(&mut self, reason: Reason, times: u64) {
        *match reason {
            Reason::Certificate => &mut self.counts.denied_certificates,
            Reason::Auth => &mut self.counts.denied_logins,
            Reason::Command => &mut self.counts.denied_commands,
            Reason::Key => &mut self.counts.denied_keys,
            Reason::Channel => &mut self.counts.denied_channels,
            Reason::Database => &mut self.counts.denied_databases,
        } += times;
    }

    /// Takes a sample of the counters for the rates.
    pub fn sample(&mut self, now: SteadyMillis) {
        self.rates.sample(now, self.counts);
    }

    /// Adds the counters of a core that is parked. They are no new work, so the rates stay.
    pub fn absorb(&mut self, other: Statistics) {
        self.counts.add(other.counts);
        self.rates
            .last
            .iter_mut()
            .for_each(|(_, counts)| counts.add(other.counts));
        for (sum, count) in self.by_command.iter_mut().zip(other.by_command) {
            sum.add(count);
        }
        for (code, count) in other.errors {
            *self.errors.entry(code).or_default() += count;
        }
    }

    /// Resets all counters to zero (CONFIG RESETSTAT).
    pub fn reset(&mut self) {
        *self = Self::new();
    }
}

impl Default for Statistics {
    fn default() -> Self {
        Self::new()
    }
}

/// Time during which memory use exceeded `maxmemory`, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct OverLimit {
    /// Sum of the finished periods.
    total: i64,
    since: Option<SteadyMillis>,
}

impl OverLimit {
    /// Records whether memory use exceeds the limit at `now`.
    #[inline]
    pub fn note(&mut self, is_over: bool, now: SteadyMillis) {
        if is_over {
            self.since.get_or_insert(now);
        } else if let Some(since) = self.since.take() {
            self.total += now.0 - since.0;
        }
    }

    /// Returns the length of the current period, and the sum of all periods including it.
    pub fn current_and_total(&self, now: SteadyMillis) -> (i64, i64) {
        let current = self.since.map_or(0, |since| now.0 - since.0);
        (current, self.total + current)
    }
}

/// Number of seconds that [`Peaks`] covers.
const PEAK_SECONDS: usize = 8;

/// Largest input and output buffers of clients in each of the last seconds.
#[derive(Clone, Debug, Default)]
pub struct Peaks {
    seconds: [(i64, usize, usize); PEAK_SECONDS],
}

impl Peaks {
    /// Records the buffer sizes of a client at `now`, in bytes.
    #[inline]
    pub fn note(&mut self, now: SteadyMillis, input: usize, output: usize) {
        let second = now.0 / 1000;
        let slot = &mut self.seconds[second as usize % PEAK_SECONDS];
        if slot.0 != second {
            *slot = (second, 0, 0);
        }
        (slot.1, slot.2) = (slot.1.max(input), slot.2.max(output));
    }

    /// Returns the largest input and output buffer of the last seconds.
    pub fn recent(&self, now: SteadyMillis) -> (usize, usize) {
        let oldest = now.0 / 1000 - PEAK_SECONDS as i64;
        let recent = self.seconds.iter().filter(|(second, ..)| *second > oldest);
        recent.fold((0, 0), |(inputs, outputs), (_, input, output)| {
            (inputs.max(*input), outputs.max(*output))
        })
    }
}

/// Rates of all counters per second, over the last samples.
#[derive(Clone, Debug, Default)]
pub struct Rates {
    last: Option<(SteadyMillis, Counts)>,
    samples: [Counts; SAMPLES],
    next: usize,
}

impl Rates {
    fn sample(&mut self, now: SteadyMillis, counts: Counts) {
        if let Some((then, before)) = self.last {
            let millis = (now.0 - then.0).max(1) as u64;
            let rate = |now: u64, before| now.saturating_sub(before) * 1000 / millis;
            self.samples[self.next] = counts.each(before, rate);
            self.next = (self.next + 1) % SAMPLES;
        }
        self.last = Some((now, counts));
    }

    /// Returns the rate of each counter.
    pub fn per_second(&self) -> Counts {
        let mut sum = Counts::default();
        self.samples.iter().for_each(|sample| sum.add(*sample));
        sum.each(sum, |sum, _| sum / SAMPLES as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peaks_are_forgotten_after_some_seconds() {
        let mut peaks = Peaks::default();
        peaks.note(SteadyMillis(90_000), 5, 100);
        peaks.note(SteadyMillis(91_000), 7, 10);
        assert_eq!(peaks.recent(SteadyMillis(91_500)), (7, 100));
        assert_eq!(peaks.recent(SteadyMillis(98_500)), (7, 10));
        assert_eq!(peaks.recent(SteadyMillis(99_500)), (0, 0));
    }

    #[test]
    fn time_over_the_limit_adds_up() {
        let (mut over, at) = (OverLimit::default(), SteadyMillis);
        over.note(false, at(10));
        over.note(true, at(20));
        over.note(true, at(30));
        assert_eq!(over.current_and_total(at(50)), (30, 30));
        over.note(false, at(60));
        over.note(true, at(100));
        assert_eq!(over.current_and_total(at(101)), (1, 41));
    }

    #[test]
    fn rates_are_means_of_the_last_samples() {
        engine::command::table::install(&data_commands::rows());
        let mut statistics = Statistics::new();
        for tenth in 0..=SAMPLES as i64 {
            statistics.sample(SteadyMillis(tenth * 100));
            statistics.counts.bytes_sent += 10;
        }
        let expected = Counts {
            bytes_sent: 100,
            ..Counts::default()
        };
        assert_eq!(statistics.rates.per_second(), expected);
        statistics.reset();
        assert_eq!(statistics.rates.per_second(), Counts::default());
    }

    #[test]
    fn errors_count_by_command_and_by_code() {
        engine::command::table::install(&data_commands::rows());
        let mut statistics = Statistics::new();
        let get = table().top(b"get").unwrap();
        statistics.called(get);
        statistics.check_reply(get, b"$-1\r\n");
        statistics.called(get);
        statistics.check_reply(get, b"-WRONGTYPE no\r\n");
        statistics.rejected(Some(get), &CommandError::SYNTAX);
        statistics.rejected(None, &CommandError::SYNTAX);
        let count = statistics.by_command[get.index()];
        assert_eq!((count.calls, count.failed, count.rejected), (2, 1, 1));
        statistics.check_reply(get, b"-word\r\n");
        assert_eq!(
            (statistics.errors["ERR"], statistics.errors["WRONGTYPE"]),
            (3, 1)
        );
        assert_eq!(
            (statistics.counts.commands, statistics.counts.error_replies),
            (2, 4)
        );
    }
}
