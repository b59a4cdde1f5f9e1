//! Rules of the Sentinels, and their violations.

use std::fmt;

/// A rule that every run is checked against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// A Sentinel has one vote in a group and epoch, and its epochs never decrease, on disk neither.
    Votes,
    /// An epoch has one leader, and a config epoch one address.
    Leaders,
    /// A promotion needs agreement about the failure and a majority of votes, and selects the best eligible replica.
    Promotion,
    /// There is no failover while a majority of Sentinels receives valid replies.
    Needless,
    /// A planned switch loses no acknowledged write.
    PlannedSwitch,
    /// After the last disturbance all servers and Sentinels agree on one primary, and each change is published once.
    Rest,
    /// A Sentinel can start from its file at any time.
    File,
    /// A write that was acknowledged by enough replicas is never lost.
    Acknowledged,
    /// A Sentinel sends only commands that servers know, replies to each command once, and publishes an event only when its
    /// replies contain the new state.
    Protocol,
    /// No assertion fails.
    Panic,
}

/// A violated rule, with its details.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The rule.
    pub rule: Rule,
    /// What happened.
    pub what: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rule {:?}: {}", self.rule, self.what)
    }
}
