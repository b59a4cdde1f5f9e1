//! Data of the LATENCY command: the time and duration of events that took at least `latency-monitor-threshold` milliseconds.
//!
//! Events of all cores are kept together behind a mutex. It is taken only to record an event and by LATENCY.
//!
//! | event | what took long |
//! |---|---|
//! | `command`, `fast-command` | one command; `fast-command` if it has the flag `fast` |
//! | `active-defrag-cycle` | one slice of defragmentation |
//! | `expire-cycle` | one slice of background work: deleting expired keys, freeing memory |
//! | `eviction-cycle` | all evictions for one command or in one tick |
//! | `eviction-del` | the longest deletion of a single key among them |
//! | `aof-write` | one write to the append-only file |
//! | `aof-write-pending-fsync`, `aof-write-active-child`, `aof-write-alone` | the same write, by what ran at the same time: an fsync, a snapshot or rewrite, or neither |
//! | `aof-fsync-always` | one fsync with `appendfsync always` |
//! | `aof-rename`, `aof-fstat` | one such call for the append-only file |

use engine::ordered::OrderedMap;
use std::collections::VecDeque;

/// Maximum number of samples per event; older ones are dropped.
const MOST_SAMPLES: usize = 160;

/// The longest occurrence of an event within one second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// Unix time in seconds.
    pub time: i64,
    /// Duration in milliseconds.
    pub millis: u64,
}

/// Samples of one event. Invariant: there is at least one.
#[derive(Clone, Debug, Default)]
pub struct History {
    samples: VecDeque<Sample>,
    /// Longest duration ever recorded, in milliseconds.
    pub worst: u64,
}

impl History {
    fn add(&mut self, sample: Sample) {
        self.worst = self.worst.max(sample.millis);
        if let Some(last) = self.samples.back_mut()
            && last.time == sample.time
        {
            last.millis = last.millis.max(sample.millis);
            return;
        }
        if self.samples.len() == MOST_SAMPLES {
            self.samples.pop_front();
        }
        self.samples.push_back(sample);
    }

    /// All samples, oldest first.
    pub fn samples(&self) -> impl ExactSizeIterator<Item = Sample> + '_ {
        self.samples.iter().copied()
    }

    /// The latest sample.
    pub fn last(&self) -> Sample {
        debug_assert!(!self.samples.is_empty(), "an event has at least one sample");
        let none = Sample { time: 0, millis: 0 };
        self.samples.back().copied().unwrap_or(none)
    }

    /// Statistics for LATENCY DOCTOR.
    pub fn figures(&self) -> Figures {
        let count = self.samples.len().max(1) as u64;
        let mean = self.samples().map(|sample| sample.millis).sum::<u64>() / count;
        let deviations = self.samples().map(|sample| sample.millis.abs_diff(mean));
        let first = self.samples.front().map_or(0, |sample| sample.time);
        Figures {
            samples: self.samples.len(),
            mean,
            deviation: deviations.sum::<u64>() / count,
            period: (self.last().time - first).max(1) as f64 / count as f64,
        }
    }
}

/// Statistics of an event's samples.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Figures {
    /// Number of samples.
    pub samples: usize,
    /// Mean duration in milliseconds.
    pub mean: u64,
    /// Mean absolute deviation in milliseconds.
    pub deviation: u64,
    /// Mean time between samples, in seconds.
    pub period: f64,
}

/// Samples of all events, by name.
#[derive(Debug, Default)]
pub struct Latency(OrderedMap<&'static str, History>);

impl Latency {
    /// Adds a sample of an event.
    pub fn add(&mut self, event: &'static str, sample: Sample) {
        self.0.entry(event).or_default().add(sample);
    }

    /// All recorded events, sorted by name.
    pub fn all(&self) -> impl ExactSizeIterator<Item = (&'static str, &History)> {
        self.0.iter().map(|(name, history)| (*name, history))
    }

    /// Samples of one event.
    pub fn of(&self, event: &[u8]) -> Option<&History> {
        self.0.get(std::str::from_utf8(event).ok()?)
    }

    /// Removes the samples of one event. Returns true if there were any.
    pub fn forget(&mut self, event: &[u8]) -> bool {
        let name = std::str::from_utf8(event).ok();
        name.is_some_and(|name| self.0.remove(name).is_some())
    }

    /// Removes the samples of all events. Returns the number of events.
    pub fn forget_all(&mut self) -> usize {
        std::mem::take(&mut self.0).len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_second_has_one_sample_and_old_ones_are_dropped() {
        let mut latency = Latency::default();
        let mut add = |time, millis| latency.add("command", Sample { time, millis });
        add(1, 5);
        add(1, 9);
        add(1, 7);
        add(2, 3);
        let history = latency.of(b"command").expect("added");
        let samples: Vec<_> = history.samples().map(|s| (s.time, s.millis)).collect();
        assert_eq!((samples, history.worst), (vec![(1, 9), (2, 3)], 9));
        let figures = history.figures();
        assert_eq!(
            (figures.mean, figures.deviation, figures.period),
            (6, 3, 0.5)
        );
        for time in 3..200 {
            latency.add("command", Sample { time, millis: 1 });
        }
        let history = latency.of(b"command").expect("added");
        assert_eq!(history.samples().len(), MOST_SAMPLES);
        assert_eq!((history.last().time, history.worst), (199, 9));
        assert!(!latency.forget(b"other") && latency.forget(b"command"));
        assert_eq!(latency.forget_all(), 0);
    }
}
