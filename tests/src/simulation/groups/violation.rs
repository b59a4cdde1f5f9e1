//! The ways in which a run can fail.

use std::fmt;

/// A rule that a user may expect to hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// No process panics, hangs, or exits unless it is told to or its disk fails.
    NoCrash,
    /// The servers form their group or cluster when nothing disturbs them.
    Forms,
    /// Each server's data is a state that some primary had.
    PossibleState,
    /// A planned change loses no acknowledged write.
    PlannedChange,
    /// With `replicas-before-reply 1`, no write is lost while at most one server loses its data.
    ConfirmedWrite,
    /// A primary whose files have its writes comes back with them.
    DurableWrite,
    /// A failover loses nothing that a reachable and eligible server had.
    NewestTakesOver,
    /// A server that returns never replaces newer data with older.
    NoOlderData,
    /// Servers without persistence never bring back a key that all of them had deleted.
    NoStaleCache,
    /// A slot move leaves its keys on the running replicas of the new owner, too.
    MoveKeepsCopies,
    /// The replicas that WAIT has counted have the write.
    WaitIsTrue,
    /// When the faults have ended, each client's writes are accepted again.
    AcceptsWrites,
    /// Then each shard has one primary, and its replicas become equal to it.
    Converges,
    /// A planned switch interrupts writes only for a short time.
    ShortPause,
    /// Two servers never keep redirecting a client to each other.
    NoBouncing,
    /// `/readyz`, and the replies to different commands, agree on whether a server serves.
    OneAnswer,
    /// A subscriber gets the messages of one connection once each, and in their order.
    MessagesInOrder,
    /// A subscriber on a group's `plain-port` misses no message while the primary stays, or else is closed.
    NoSilentGap,
    /// A consumer that waits for the next entry of a stream gets that entry, and no later one.
    NoSkippedEntry,
}

impl Rule {
    pub(super) const ALL: [Rule; 19] = [
        Rule::NoCrash,
        Rule::Forms,
        Rule::PossibleState,
        Rule::PlannedChange,
        Rule::ConfirmedWrite,
        Rule::DurableWrite,
        Rule::NewestTakesOver,
        Rule::NoOlderData,
        Rule::NoStaleCache,
        Rule::MoveKeepsCopies,
        Rule::WaitIsTrue,
        Rule::AcceptsWrites,
        Rule::Converges,
        Rule::ShortPause,
        Rule::NoBouncing,
        Rule::OneAnswer,
        Rule::MessagesInOrder,
        Rule::NoSilentGap,
        Rule::NoSkippedEntry,
    ];

    pub(super) fn broken(self, evidence: String) -> Violation {
        Violation {
            rule: self,
            evidence,
        }
    }
}

/// A broken rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The rule.
    pub rule: Rule,
    /// One line that describes the observation which breaks the rule.
    pub evidence: String,
}

impl Violation {
    /// Reads a violation as it is displayed.
    pub(super) fn parse(line: &str) -> Option<Violation> {
        let (name, evidence) = line.split_once(": ")?;
        let mut rules = Rule::ALL.into_iter();
        let rule = rules.find(|rule| format!("{rule:?}") == name)?;
        Some(rule.broken(evidence.to_owned()))
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.rule, self.evidence)
    }
}
