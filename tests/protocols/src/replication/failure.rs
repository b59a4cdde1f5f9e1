//! Failures of a simulated run.

use std::fmt;

/// A violated guarantee, with its details.
#[derive(Clone, Debug)]
pub enum Failure {
    /// Two servers claim the same position in a history, but have different data, or one has a partial transaction.
    Diverged(String),
    /// The stream that a server passes on differs from the one that was written.
    BadStream(String),
    /// A replica got a partial resync although its data is from another history.
    WrongResync(String),
    /// A replica got a full resync although all missing bytes were available.
    NeedlessResync(String),
    /// A replica counted for a WAIT lacks the writes, or they were lost by a promotion.
    LostWait(String),
    /// A replica took over without all the data it had when it was chosen, or denies that it did.
    LostWrites(String),
    /// Some state grows without a limit.
    Unbounded(String),
    /// The servers did not reach equal data although the disturbances had ended.
    Restless(String),
    /// An assertion failed.
    Panic(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, what) = match self {
            Failure::Diverged(what) => ("diverged", what),
            Failure::BadStream(what) => ("bad stream", what),
            Failure::WrongResync(what) => ("wrong partial resync", what),
            Failure::NeedlessResync(what) => ("needless full resync", what),
            Failure::LostWait(what) => ("lost WAIT", what),
            Failure::LostWrites(what) => ("lost by FAILOVER", what),
            Failure::Unbounded(what) => ("unbounded", what),
            Failure::Restless(what) => ("no rest", what),
            Failure::Panic(what) => ("panic", what),
        };
        write!(f, "{kind}: {what}")
    }
}
