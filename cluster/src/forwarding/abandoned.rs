//! Links that were given up with unanswered writes. Their owner may still have these writes in its
//! input, and would run them after later commands that come on another link.
//!
//! Invariant: once a client has got UNCERTAIN, each of its jobs for that process follows FORWARD
//! ABANDON on its link, until one of these jobs is answered.

use engine::time::SteadyMillis;

/// Number of links that a client remembers. Those of a dead process are never confirmed.
const MAX_ABANDONED: usize = 64;

/// A link as its owner knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct OwnerEnd {
    /// See [`process_number`](super::wire::process_number).
    pub(super) process: u64,
    /// The ID of the connection in that process.
    pub(super) connection: u64,
}

/// The links on which writes of a client may still run, with the times at which they were given up.
#[derive(Clone, Debug, Default)]
pub(super) struct AbandonedLinks(Vec<(OwnerEnd, SteadyMillis)>);

impl AbandonedLinks {
    pub(super) fn add(&mut self, end: OwnerEnd, now: SteadyMillis) {
        if self.0.len() == MAX_ABANDONED {
            self.0.remove(0);
        }
        self.0.push((end, now));
    }

    /// The connections that a process has to end before it runs a command of the client.
    #[inline]
    pub(super) fn connections_of(&self, process: u64) -> impl Iterator<Item = u64> {
        self.0
            .iter()
            .filter(move |(end, _)| end.process == process)
            .map(|(end, _)| end.connection)
    }

    #[inline]
    pub(super) fn lead_to(&self, process: u64) -> bool {
        self.connections_of(process).next().is_some()
    }

    /// Notes that a process has answered a job. So it has ended the links that were given up before `sent_at`.
    pub(super) fn confirm(&mut self, process: u64, sent_at: SteadyMillis) {
        self.0
            .retain(|(end, since)| end.process != process || *since >= sent_at);
    }
}
