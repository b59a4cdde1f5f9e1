//! Failures of a simulated run.

use std::fmt;

/// A violated guarantee, with its details.
#[derive(Clone, Debug)]
pub enum Failure {
    /// Two nodes claim a slot under the same epoch.
    SharedEpoch(String),
    /// A node has voted twice in an epoch.
    SecondVote(String),
    /// Two nodes served a slot at the same time for too long.
    ServedTwice(String),
    /// An acknowledged write is gone although all replicas had it, or although nothing but planned failovers happened.
    LostWrite(String),
    /// A replica copies another server than its primary.
    WrongSource(String),
    /// Clients can't reach the target of a move, or it has left keys or paused slots behind.
    BrokenMove(String),
    /// The nodes do not agree although the troubles are over.
    Disagreement(String),
    /// The search indexes of the primaries differ, or a change of them has broken a rule.
    Definitions(String),
    /// An assertion failed.
    Panic(String),
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, what) = match self {
            Failure::SharedEpoch(what) => ("two owners in one epoch", what),
            Failure::SecondVote(what) => ("second vote", what),
            Failure::ServedTwice(what) => ("served by two nodes", what),
            Failure::LostWrite(what) => ("lost write", what),
            Failure::WrongSource(what) => ("wrong source", what),
            Failure::BrokenMove(what) => ("broken move", what),
            Failure::Disagreement(what) => ("no agreement", what),
            Failure::Definitions(what) => ("wrong definitions", what),
            Failure::Panic(what) => ("panic", what),
        };
        write!(f, "{kind}: {what}")
    }
}
