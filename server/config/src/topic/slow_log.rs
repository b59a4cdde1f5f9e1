//! Slow log and latency statistics.

use super::WIDE_NATURAL;
use crate::value::{Kind, Reason, Value, ValueLine, not_a_choice};

const THRESHOLD: Kind = Kind::Integer(-1, i64::MAX as i128);

topic! {
    /// Slow log and latency statistics.
    pub struct SlowLog in slow_log {
        /// Time in microseconds above which commands are recorded in the slow log; -1 disables it, 0 records all.
        log_slower_than: i64 = 10_000, "slowlog-log-slower-than", THRESHOLD;
        /// Largest number of entries in the slow log.
        max_len: u64 = 128, "slowlog-max-len", WIDE_NATURAL;
        /// Largest number of arguments in an entry of the slow log.
        entry_max_argc: u32 = 32, "slowlog-entry-max-argc", Kind::Integer(2, i32::MAX as i128), [OWN];
        /// Largest number of bytes that the slow log keeps of an argument.
        entry_max_string_len: u64 = 128, "slowlog-entry-max-string-len", Kind::Integer(1, i64::MAX as i128), [OWN];
        /// Size in bytes from which COMMANDLOG records a request; -1 disables it.
        request_larger_than: i64 = 1 << 20, "commandlog-request-larger-than", THRESHOLD, [OWN];
        /// Largest number of large requests in COMMANDLOG.
        large_request_max_len: u64 = 128, "commandlog-large-request-max-len", WIDE_NATURAL, [OWN];
        /// Size in bytes from which COMMANDLOG records a reply; -1 disables it.
        reply_larger_than: i64 = 1 << 20, "commandlog-reply-larger-than", THRESHOLD, [OWN];
        /// Largest number of large replies in COMMANDLOG.
        large_reply_max_len: u64 = 128, "commandlog-large-reply-max-len", WIDE_NATURAL, [OWN];
        /// Figures that CLUSTER SLOT-STATS reports besides the number of keys. `mem` adds none.
        slot_stats: SlotFigures = SlotFigures::default(), "cluster-slot-stats-enabled", Kind::Choice(SlotFigures::WORDS), [MULTI | OWN];
        /// Counts commands, time and bytes for each user, client name and host, for `INFO clientstats`.
        client_stats: bool = false, "client-stats", Kind::Switch, [DARTER];
        /// Time in milliseconds above which LATENCY records an event; 0 disables it.
        latency_monitor_threshold: i64 = 0, "latency-monitor-threshold", WIDE_NATURAL;
        /// Records the latency distribution of every command.
        latency_tracking: bool = true, "latency-tracking", Kind::Switch;
        /// Percentiles of the latency distribution that INFO shows.
        latency_tracking_info_percentiles: Percentiles = Percentiles(vec![50.0, 99.0, 99.9]),
            "latency-tracking-info-percentiles", Kind::Special("percentile .."), [MULTI];
    }
}

impl SlowLog {
    /// True if a duration reaches `latency-monitor-threshold`.
    pub fn is_latency_event(&self, took: std::time::Duration) -> bool {
        let threshold = u64::try_from(self.latency_monitor_threshold);
        threshold.is_ok_and(|threshold| threshold > 0 && took.as_millis() as u64 >= threshold)
    }
}

/// Percentiles from 0 to 100, in the order given.
#[derive(Debug, Clone, PartialEq)]
pub struct Percentiles(pub Vec<f64>);

impl Value for Percentiles {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let words = if matches!(words, [word] if word.is_empty()) {
            &[]
        } else {
            words
        };
        let read = |word: &&[u8]| -> Result<f64, Reason> {
            let number: Option<f64> = std::str::from_utf8(word)
                .ok()
                .and_then(|word| word.parse().ok());
            match number.filter(|number| !number.is_nan()) {
                None => Err("Invalid latency-tracking-info-percentiles parameters".into()),
                Some(number) if (0.0..=100.0).contains(&number) => Ok(number),
                Some(_) => Err(
                    "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]"
                        .into(),
                ),
            }
        };
        self.0 = words.iter().map(read).collect::<Result<_, _>>()?;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.0
            .iter()
            .map(|number| short(*number))
            .collect::<Vec<_>>()
            .join(" ")
            .into_bytes()
    }

    fn lines(&self, _default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        let text = if self.0.is_empty() {
            b"\"\"".to_vec()
        } else {
            self.show()
        };
        vec![ValueLine::needed(text)]
    }
}

/// Formats a number with at most six decimals, without trailing zeros.
fn short(number: f64) -> String {
    let digits = format!("{number:.6}");
    digits
        .trim_end_matches('0')
        .trim_end_matches('.')
        .to_owned()
}

/// Figures that are counted for each slot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SlotFigures {
    /// The time of commands.
    pub cpu: bool,
    /// The bytes of requests and replies.
    pub net: bool,
}

impl SlotFigures {
    const WORDS: &'static [&'static str] = &["no", "yes", "cpu", "net", "mem"];
}

impl Value for SlotFigures {
    fn assign(&mut self, words: &[&[u8]], _: &Kind) -> Result<(), Reason> {
        let is = |word: &[u8], name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        if words.is_empty()
            || !words
                .iter()
                .all(|word| Self::WORDS.iter().any(|name| is(word, name)))
        {
            return Err(not_a_choice(Self::WORDS));
        }
        let has = |name| words.iter().any(|word| is(word, name) || is(word, "yes"));
        (self.cpu, self.net) = (has("cpu"), has("net"));
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        match (self.cpu, self.net) {
            (false, false) => "no",
            (true, true) => "yes",
            (true, false) => "cpu",
            (false, true) => "net",
        }
        .into()
    }
}
