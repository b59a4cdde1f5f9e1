//! The parts of a time series that know no keys, shards or replies. `README.md` has the way of a sample and of a query.
//!
//! | Module | Holds |
//! |---|---|
//! | [`chunk`] | samples in the bits of RedisTimeSeries |
//! | [`aggregate`] | buckets, and what is computed of their samples |
//! | [`cursor`], [`range`], [`group`] | reads of one series and of a group, in steps |
//! | [`settings`], [`rule`] | the properties of a series; compaction |
//! | [`filter`], [`index`] | conditions on labels, and the series that meet them |
//! | [`directory`] | the keys that rules tie together, for all cores |
//! | [`options`] | the arguments of the commands |

#![forbid(unsafe_code)]

pub mod aggregate;
pub mod chunk;
pub mod cursor;
pub mod directory;
pub mod filter;
pub mod group;
pub mod index;
mod neighbour;
pub mod options;
pub mod range;
pub mod rule;
pub mod settings;
#[cfg(test)]
mod tests;

/// The greatest timestamp and duration. So the sum of two never overflows.
pub const MAX_TIME: u64 = i64::MAX as u64;

/// A value at a time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Sample {
    /// Usually milliseconds since 1970.
    pub time: u64,
    /// It may be NaN.
    pub value: f64,
}

/// The times from one to another, both included. It is empty if they are in the wrong order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// The first time.
    pub from: u64,
    /// The last time.
    pub to: u64,
}

impl Span {
    /// All times.
    pub const ALL: Span = Span {
        from: 0,
        to: MAX_TIME,
    };
    /// No time.
    pub const EMPTY: Span = Span { from: 1, to: 0 };

    /// Just this time.
    pub fn at(time: u64) -> Span {
        Span {
            from: time,
            to: time,
        }
    }

    /// True if it has no time.
    pub fn is_empty(self) -> bool {
        self.from > self.to
    }

    /// True if it has all times of `other`.
    pub fn covers(self, other: Span) -> bool {
        self.from <= other.from && other.to <= self.to
    }

    /// The times that both have.
    pub fn within(self, other: Span) -> Span {
        Span {
            from: self.from.max(other.from),
            to: self.to.min(other.to),
        }
    }

    /// Its times after `time`.
    pub fn after(self, time: u64) -> Span {
        Span {
            from: self.from.max(time + 1),
            ..self
        }
    }

    /// Its times before `time`.
    pub fn before(self, time: u64) -> Span {
        time.checked_sub(1).map_or(Span::EMPTY, |to| Span {
            to: self.to.min(to),
            ..self
        })
    }
}

/// The line of an error reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Error(pub &'static str);

/// A result with such an error.
pub type Done<T = ()> = Result<T, Error>;

/// The name of a key.
pub type Name = Box<[u8]>;
