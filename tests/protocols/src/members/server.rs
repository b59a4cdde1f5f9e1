//! A simulated server: its log, and what it remembers as a member.

use std::collections::VecDeque;

use replication::members::{MemberId, Membership, Notice, Term, Welcome};

use super::files::Files;

/// Entry of a log. Entries with the same number are the same, and so are all entries before them.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) number: u32,
    /// Notice of the primary. None for writes, and for notices in parts of the stream that come from files.
    pub(super) notice: Option<Notice>,
}

#[derive(Debug)]
pub(super) struct Server {
    pub(super) membership: Membership,
    pub(super) log: Vec<Entry>,
    /// Server that it replicates. None: it is a primary.
    pub(super) follows: Option<usize>,
    pub(super) is_up: bool,
    /// Full copy that it has received and not loaded yet, and the answer of its source.
    pub(super) loading: Option<(Vec<Entry>, Option<Welcome>)>,
    /// State that would survive a power cut.
    pub(super) files: Files,
    /// Unanswered writes of its clients: the end of each in the log, and its number.
    pub(super) unanswered: VecDeque<(usize, u32)>,
    /// True for the first primary. A server that has restarted must not found a group.
    pub(super) may_found: bool,
}

impl Server {
    pub(super) fn new(me: MemberId, follows: Option<usize>) -> Server {
        Server {
            membership: Membership::new(me),
            log: Vec::new(),
            follows,
            is_up: true,
            loading: None,
            files: Files::default(),
            unanswered: VecDeque::new(),
            may_found: false,
        }
    }

    pub(super) fn me(&self) -> MemberId {
        self.membership.me()
    }

    /// True if it has a write, also if it still loads it.
    pub(super) fn has(&self, at: usize, number: u32) -> bool {
        let log = self.loading.as_ref().map_or(&self.log, |(copy, _)| copy);
        has(log, at, number)
    }

    /// Term of an elected primary.
    pub(super) fn term(&self) -> Option<Term> {
        let (leading, roster) = (self.membership.leading()?, self.membership.roster()?);
        let is_alone = roster.group == self.me() && roster.members.len() == 1;
        let is_elected = leading.is_elected() && (self.may_found || !is_alone);
        (self.is_up && is_elected).then_some(roster.term)
    }
}

/// True if the log has this entry, which ends at `at`.
pub(super) fn has(log: &[Entry], at: usize, number: u32) -> bool {
    log.get(at - 1).is_some_and(|entry| entry.number == number)
}

/// A log as files and snapshots have it.
pub(super) fn without_notices(log: &[Entry]) -> Vec<Entry> {
    let plain = |entry: &Entry| Entry {
        notice: None,
        ..*entry
    };
    log.iter().map(plain).collect()
}
