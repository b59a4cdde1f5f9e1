//! Sequences of requests, for ten times as many keys as a cache holds.

use crate::zipf::Zipf;

/// A kind of traffic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Trace {
    /// Zipf's law with the exponent 0.8.
    Flat,
    /// Zipf's law with the exponent 1, as in those below.
    Skewed,
    /// A quarter of the requests are runs of keys that never come again, each as long as the cache.
    Scans,
    /// Other keys are popular in each quarter.
    Shifts,
    /// Half of the keys have one hash tag.
    Tag,
}

impl Trace {
    pub(super) const ALL: [Trace; 5] = [
        Trace::Flat,
        Trace::Skewed,
        Trace::Scans,
        Trace::Shifts,
        Trace::Tag,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Trace::Flat => "zipf0.8",
            Trace::Skewed => "zipf1.0",
            Trace::Scans => "scans",
            Trace::Shifts => "shifts",
            Trace::Tag => "tag",
        }
    }

    /// The numbers of the keys of `len` requests to a cache of `capacity` keys.
    pub(super) fn requests(self, capacity: u64, len: u64) -> Vec<u64> {
        let keys = 10 * capacity;
        let mut zipf = Zipf::new(keys, if self == Trace::Flat { 0.8 } else { 1.0 }, 7);
        let number = |at: u64| match self {
            Trace::Scans if at / capacity % 4 == 3 => keys + at,
            Trace::Shifts => zipf.draw() + 4 * at / len * keys,
            _ => zipf.draw(),
        };
        (0..len).map(number).collect()
    }

    pub(super) fn key(self, number: u64) -> String {
        let has_tag = self == Trace::Tag && number.is_multiple_of(2);
        format!("{}:{number:012}", if has_tag { "{t}" } else { "key" })
    }
}
