//! The forwarded commands of one client, and the rule that keeps their order.
//!
//! A link keeps the order of its commands. Commands for different servers are under way together only if none of them writes. So
//! `SET job ..` and `LPUSH queue job` in one pipeline take effect in this order, as on one server.

use std::collections::VecDeque;

use engine::time::SteadyMillis;

use super::LinkId;
use super::Settings;
use super::topology::{Goal, Node};
use super::wire::{Redirection, with_last_ids};

/// With this many bytes of unanswered requests, a client's next command waits.
const MOST_BYTES: usize = 1 << 20;

/// Kind of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobKind {
    /// A command with one reply, which comes at once.
    Ordinary,
    /// FORWARD SCAN, whose cursor has to be shortened for the client.
    Scan,
    /// A transaction.
    Exec {
        /// Number of its commands.
        queued: usize,
        /// True if it depends on watched keys.
        is_watched: bool,
    },
    /// A command that adds to the watched keys.
    Watch,
    /// SCRIPT KILL or FUNCTION KILL, which must not wait behind the script.
    Kill,
    /// FORWARD RECEIPT, whose reply is not for the client.
    Receipt,
    /// A read of the last entry of a stream, for the blocked job that follows. Its reply is not for the client.
    LastId {
        /// The number of that job's words after the `$` that stands for this entry.
        later_words: usize,
    },
    /// A command that may block on keys.
    Blocking,
    /// WAIT or WAITAOF, with the reply which says that nothing is confirmed.
    Wait(&'static [u8]),
}

impl JobKind {
    /// True if the job needs a link of its own.
    pub fn needs_lease(self) -> bool {
        !matches!(
            self,
            JobKind::Ordinary
                | JobKind::Scan
                | JobKind::LastId { .. }
                | JobKind::Exec {
                    is_watched: false,
                    ..
                }
        )
    }

    /// True if the job has to use the link that watches the client's keys.
    pub fn needs_watch(self) -> bool {
        matches!(
            self,
            JobKind::Watch
                | JobKind::Exec {
                    is_watched: true,
                    ..
                }
        )
    }

    pub(super) fn blocks(self) -> bool {
        matches!(self, JobKind::Blocking | JobKind::Wait(_))
    }
}

/// A command or a transaction to forward.
#[derive(Clone, Debug)]
pub struct Command {
    /// Place of its reply in the client's pipeline.
    pub place: u32,
    /// The encoded request.
    pub request: Vec<u8>,
    /// Its data.
    pub goal: Goal,
    /// Its kind.
    pub kind: JobKind,
    /// True if it must not run twice.
    pub writes: bool,
}

/// Reason why a job that was sent needs another attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Setback {
    /// The owner has refused or skipped it.
    Refused,
    /// Its link has ended, so it may have run.
    Unanswered,
}

/// A [`Command`] with the state of its attempts.
#[derive(Debug)]
pub(super) struct Job {
    /// Slot of its reply in the client's pipeline.
    pub(super) place: u32,
    pub(super) request: Vec<u8>,
    pub(super) goal: Goal,
    pub(super) kind: JobKind,
    /// True if it must not run twice.
    pub(super) writes: bool,
    /// Start of its `plain-timeout`.
    pub(super) since: SteadyMillis,
    /// The link that carries it; None while it waits.
    pub(super) link: Option<LinkId>,
    /// Number of attempts that have failed.
    pub(super) failures: u32,
    /// The server for the next attempt, instead of the owner.
    pub(super) redirection: Option<Redirection>,
    /// True if the texts of its scripts are sent along.
    pub(super) with_scripts: bool,
    /// True if it may publish messages whose order has to be kept.
    pub(super) publishes: bool,
    /// True once jobs of the kind [`JobKind::LastId`] have been put before it.
    pub(super) has_asked_for_ids: bool,
}

impl Job {
    pub(super) fn new(command: Command, since: SteadyMillis) -> Job {
        Job {
            place: command.place,
            request: command.request,
            goal: command.goal,
            kind: command.kind,
            writes: command.writes,
            since,
            link: None,
            failures: 0,
            redirection: None,
            publishes: false,
            has_asked_for_ids: false,
            // A refusal for a missing script would end the watch.
            with_scripts: command.kind.needs_watch() && command.kind != JobKind::Watch,
        }
    }

    /// True for a blocked read of streams with `$`. Only its owner knows after which entry it waits.
    pub(super) fn lacks_last_ids(&self) -> bool {
        const WORD: &[u8] = b"\n$1\r\n$\r\n";
        self.kind == JobKind::Blocking
            && self.request.windows(WORD.len()).any(|bytes| bytes == WORD)
    }

    fn memory(&self) -> usize {
        size_of::<Job>() + self.request.capacity()
    }
}

/// Destinations of the jobs since the client last had none.
#[derive(Debug, Default, PartialEq, Eq)]
enum Lane {
    #[default]
    Empty,
    One(Node, LinkId),
    Several,
    /// A job has had to wait, or runs alone. No command follows until all jobs are answered.
    Closed,
}

/// The unanswered jobs of a client, by consecutive numbers.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    first: u64,
    /// None for an answered job, which is never the first.
    queue: VecDeque<Option<Job>>,
    /// Number of jobs that are on a link.
    sent: usize,
    bytes: usize,
    lane: Lane,
    has_write: bool,
    /// True if a job was added without `plain-ordered`, which may have been set since.
    is_order_waived: bool,
    /// Number of waiting jobs that may be sent together: 1 after a setback, and one more with each
    /// reply. Otherwise each refusal would have the whole rest of a pipeline sent again.
    window: Option<usize>,
    /// Version of the topology by which the jobs were sent.
    version: u64,
}

impl Jobs {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(super) fn has_sent(&self) -> bool {
        self.sent > 0
    }

    pub(super) fn is_window_full(&self) -> bool {
        self.window.is_some_and(|window| self.sent >= window)
    }

    pub(super) fn has_write(&self) -> bool {
        self.has_write
    }

    pub(super) fn memory(&self) -> usize {
        self.bytes
    }

    /// True if a command may go to `node` now. Without `plain-ordered` only the order on each node is kept.
    pub(super) fn admits(
        &self,
        node: &Node,
        writes: bool,
        version: u64,
        settings: &Settings,
    ) -> bool {
        match &self.lane {
            Lane::Empty => true,
            Lane::Closed => false,
            _ if version != self.version || self.bytes >= MOST_BYTES => false,
            // The write needs another link than the reads before it.
            _ if settings.delays_writes && writes && !self.has_write => false,
            Lane::One(own, _) if own == node => true,
            _ => !settings.is_ordered || !(writes || self.has_write),
        }
    }

    /// The link of all jobs, if they have gone to `node`.
    pub(super) fn link_to(&self, node: &Node) -> Option<LinkId> {
        match &self.lane {
            Lane::One(own, link) if own == node => Some(*link),
            _ => None,
        }
    }

    /// The numbers of the jobs. The next job gets the end of the range.
    pub(super) fn numbers(&self) -> std::ops::Range<u64> {
        self.first..self.first + self.queue.len() as u64
    }

    /// Adds a job that was sent at once.
    pub(super) fn push_sent(&mut self, mut job: Job, node: &Node, link: LinkId, version: u64) {
        match self.lane {
            Lane::Empty => self.lane = Lane::One(node.clone(), link),
            Lane::One(_, own) if own != link => self.lane = Lane::Several,
            _ => {}
        }
        job.link = Some(link);
        self.sent += 1;
        self.version = version;
        self.push(job);
    }

    /// Adds a job that is sent later.
    pub(super) fn push_waiting(&mut self, job: Job) {
        self.lane = Lane::Closed;
        self.push(job);
    }

    /// Adds a job that is sent before all waiting ones, which get new numbers.
    pub(super) fn push_first(&mut self, job: Job) {
        debug_assert!(
            !self.has_sent(),
            "3: a link knows its jobs by their numbers"
        );
        self.push_waiting(job);
        self.queue.rotate_right(1);
    }

    /// Puts `other` in the place of these jobs, with new numbers, and returns these.
    pub(super) fn replace(&mut self, other: Jobs) -> Jobs {
        debug_assert!(
            !self.has_sent(),
            "3: a link knows its jobs by their numbers"
        );
        let first = self.numbers().end;
        std::mem::replace(self, Jobs { first, ..other })
    }

    fn push(&mut self, job: Job) {
        self.has_write |= job.writes;
        self.bytes += job.memory();
        self.queue.push_back(Some(job));
    }

    fn slot(&mut self, number: u64) -> Option<&mut Option<Job>> {
        self.queue.get_mut(number.checked_sub(self.first)? as usize)
    }

    pub(super) fn get(&mut self, number: u64) -> Option<&mut Job> {
        self.slot(number)?.as_mut()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Job> {
        self.queue.iter().flatten()
    }

    pub(super) fn numbered(&self) -> impl Iterator<Item = (u64, &Job)> {
        let slots = self.numbers().zip(&self.queue);
        slots.filter_map(|(number, job)| Some((number, job.as_ref()?)))
    }

    pub(super) fn waive_order(&mut self) {
        self.is_order_waived = true;
    }

    pub(super) fn are_ordered(&self) -> bool {
        !self.is_order_waived
    }

    pub(super) fn assert_counts(&self) {
        let sent = self.iter().filter(|job| job.link.is_some()).count();
        let bytes = self.iter().map(Job::memory).sum();
        assert_eq!((self.sent, self.bytes), (sent, bytes), "5: counts of jobs");
    }

    pub(super) fn note_sent(&mut self, number: u64, link: LinkId) {
        if let Some(job) = self.get(number) {
            (job.link, job.redirection) = (Some(link), None);
            self.sent += 1;
        }
    }

    /// Lets a refused read of streams go on where it has waited.
    pub(super) fn take_last_ids(&mut self, number: u64, refusal: &[u8]) {
        self.change_request(number, |requests| with_last_ids(requests, refusal));
    }

    /// Replaces the request of a job, unless `change` returns None.
    pub(super) fn change_request(
        &mut self,
        number: u64,
        change: impl FnOnce(&[u8]) -> Option<Vec<u8>>,
    ) {
        if let Some(job) = self.get(number)
            && let Some(request) = change(&job.request)
        {
            let before = job.memory();
            job.request = request;
            let after = job.memory();
            self.bytes = self.bytes - before + after;
        }
    }

    /// Lets a sent job wait for another attempt.
    pub(super) fn take_back(&mut self, number: u64, setback: Setback) -> Option<&mut Job> {
        let job = self.get(number)?;
        debug_assert!(
            setback == Setback::Refused || !job.writes,
            "1: a write that may have run is not sent again"
        );
        job.link.take()?;
        self.sent -= 1;
        self.window = Some(1);
        self.lane = Lane::Closed;
        self.get(number)
    }

    /// Removes a job that is answered.
    pub(super) fn remove(&mut self, number: u64) -> Option<Job> {
        const KEPT: usize = 16;
        let job = self.slot(number)?.take()?;
        self.sent -= usize::from(job.link.is_some());
        self.bytes -= job.memory();
        self.window = self.window.map(|window| window + 1);
        while let Some(None) = self.queue.front() {
            self.queue.pop_front();
            self.first += 1;
        }
        if self.queue.is_empty() {
            (self.lane, self.has_write, self.is_order_waived) = (Lane::Empty, false, false);
            self.window = None;
            self.queue.shrink_to(KEPT);
        }
        Some(job)
    }
}
