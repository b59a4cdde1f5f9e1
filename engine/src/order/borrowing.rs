//! Delivery of requests without messages, to shards that a core has borrowed.
//!
//! ```text
//!   borrow the receivers ──> all take one logical time ──> deliver ──> answers ──> next hop ──> deliver .. ──> give back
//! ```
//!
//! A delivery is a flush whose blocks run at once, at a position among the core's own operations. So every protocol of this
//! folder works as it does with messages, and a hop costs a function call. A script that holds its locks needs no hop at all: it
//! calls its commands on the borrowed shards.
//!
//! Invariants, of which the caller guarantees the first two:
//! - The borrower and all lenders have the same logical time, and have run all messages below it. It is later than any that a
//!   lender has had before, and was read after the borrower last took an answer of a core that it has not borrowed.
//! - The borrower has taken all answers that its lenders have sent, so those of a delivery don't overtake them.
//! - A delivery takes all collected requests or none. So the requests of one core keep their order.

use std::collections::VecDeque;

use super::CoreSet;
use super::block::{Block, Op, OpKind};
use super::core::Core;
use super::stamp::ShardId;
use super::transaction::{Stage, Transaction};
use crate::time::UnixMillis;

/// Largest number of words in the plain commands for one shard. More take longer to run than a wake-up does, and can run in
/// parallel.
pub const MOST_WORDS: usize = 512;
/// Largest number of operations for one shard if transactions are among the requests, as each of their hops would need a wake-up.
const MOST_OPERATIONS: usize = 1024;

/// The shards that a core has borrowed.
pub trait Borrowed {
    /// Calls `work` with the core of `shard`. Returns false if that is not borrowed.
    fn with(&mut self, shard: ShardId, work: &mut dyn FnMut(&mut Core)) -> bool;
}

/// No shard is borrowed.
pub struct NoShards;

impl Borrowed for NoShards {
    fn with(&mut self, _: ShardId, _: &mut dyn FnMut(&mut Core)) -> bool {
        false
    }
}

/// A core's part in a loan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LoanRole {
    /// It has no part.
    #[default]
    None,
    /// It has borrowed others, which wait meanwhile. A script pauses soon.
    Borrower,
    /// It runs on the thread of its borrower. A script can't continue on another thread, so it is undone instead of pausing.
    Lender,
}

/// The kind of the collected requests. Each kind gains more from a delivery than the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Errand {
    /// Commands with one hop.
    Commands,
    /// Among them are scripts or blocking commands, whose clients can't go on before the answer.
    Held,
    /// Among them are transactions with several hops.
    Locks,
}

/// Pace at which a core takes the commands of its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Intake {
    /// All at once, as its transactions travel as messages and should share them.
    #[default]
    Batches,
    /// Up to the next request for locks, as its transactions are delivered. One after the other they cost less than queued
    /// behind each other's locks.
    UntilLocks,
    /// No commands until the core has tried to borrow the shards of the next command, which can then run directly.
    AwaitsLoan,
    /// None before the collected requests have left.
    Stopped,
}

impl Intake {
    /// True if no command may be submitted now.
    #[inline]
    pub fn is_stopped(self) -> bool {
        matches!(self, Intake::AwaitsLoan | Intake::Stopped)
    }
}

/// Recent duration of the scripts that a core has sent to shards. Long ones are worth a wake-up, as shards run them in parallel.
#[derive(Debug)]
pub(super) struct ScriptTimes {
    /// Moving average, in the meter's unit.
    usual: u64,
    long: u64,
    /// True if a script that was undone on a lender is among the requests.
    has_repeat: bool,
}

impl Default for ScriptTimes {
    fn default() -> Self {
        ScriptTimes {
            usual: 0,
            long: u64::MAX,
            has_repeat: false,
        }
    }
}

impl ScriptTimes {
    /// Adds a duration. A single outlier, such as a preempted run, does not make the average long.
    pub(super) fn add(&mut self, took: u64) {
        self.usual = self.usual - self.usual / 8 + took.min(self.long.saturating_mul(4)) / 8;
    }

    /// Notes a script that is requested again, because it has to run on its shard's own thread.
    pub(super) fn note_repeat(&mut self) {
        self.has_repeat = true;
    }

    /// Notes that all requests have left as messages.
    pub(super) fn flushed(&mut self) {
        self.has_repeat = false;
    }

    pub(super) fn are_long(&self) -> bool {
        self.has_repeat || self.usual >= self.long
    }
}

impl Core {
    /// Sets the usual duration, in the meter's unit, from which scripts for other shards are sent as messages.
    pub fn set_long_script(&mut self, long: u64) {
        self.script_times.long = long;
    }

    /// Sets this core's part in a loan.
    pub fn set_loan(&mut self, loan: LoanRole) {
        self.participant.loan = loan;
    }

    /// The pace at which the caller should submit commands of clients.
    #[inline]
    pub fn intake(&self) -> Intake {
        self.intake
    }

    /// Sets that pace. A request for locks stops [`Intake::UntilLocks`].
    pub fn set_intake(&mut self, intake: Intake) {
        self.intake = intake;
        if intake == Intake::Batches {
            self.loan_wait = None;
        }
    }

    /// True if a transaction will keep its locks beyond the next delivery. New ones would only queue behind it.
    pub fn has_further_hops(&self) -> bool {
        let keeps_locks = |it: &Transaction| !it.locked.is_empty() && it.stage != Stage::Settling;
        !self.requests.are_empty() && self.transactions.values().any(|it| keeps_locks(it))
    }

    /// The kind of the collected requests. `None` if there are none, or if they are better sent as messages.
    pub fn errand(&self) -> Option<Errand> {
        let mut errand = (!self.wanted_lenders.is_empty()).then_some(Errand::Locks);
        let mut most_words = 0;
        for (to, block) in self.requests.iter() {
            let (is_own, mut words) = (to == self.me(), 0);
            if !is_own && block.commands() > MOST_OPERATIONS {
                return None;
            }
            for (index, op) in block.ops.iter().enumerate() {
                match op.kind {
                    // Deliveries follow each other at once, so no client would be served between the steps.
                    OpKind::Gather { .. } if block.has_task(index) => return None,
                    // It may depend on the thread of its core.
                    OpKind::ShardTask => return None,
                    // The thread that reads recorded commands is the bottleneck.
                    OpKind::Entries if !is_own && op.caller.origin().is_none() => return None,
                    OpKind::Script(_) if !is_own && self.script_times.are_long() => return None,
                    OpKind::Step(_) if !is_own && !self.tasks.are_brief() => return None,
                    OpKind::Run(_) | OpKind::Entries if !is_own => words += op.words(),
                    _ => {}
                }
                errand = errand.max(Some(errand_of(block, op)));
            }
            most_words = most_words.max(words);
        }
        errand.filter(|errand| *errand == Errand::Locks || most_words <= MOST_WORDS)
    }

    /// The other cores that a delivery needs: those for which requests are collected, and those of a command that awaits a loan.
    pub fn receivers(&self) -> impl Iterator<Item = ShardId> {
        let with_requests = self.requests.iter().map(|(to, _)| to);
        let others =
            with_requests.filter(|to| *to != self.me() && !self.wanted_lenders.contains(*to));
        others.chain(self.wanted_lenders.iter())
    }

    /// Runs the collected requests, for which [`Core::errand`] has returned `errand`. Their answers are then those of
    /// [`Core::next_local_answers`]. Returns false, and runs nothing, if a receiver is not borrowed or would need long.
    pub fn deliver(
        &mut self,
        errand: Errand,
        borrowed: &mut dyn Borrowed,
        now: UnixMillis,
    ) -> bool {
        let me = self.me();
        let is_deliverable = |to: ShardId| {
            let mut is_short = false;
            let block = self.requests.get(to);
            borrowed.with(to, &mut |lender| {
                is_short = block.is_none_or(|block| lender.is_short(block, errand))
            });
            is_short
        };
        if !self.receivers().all(is_deliverable) {
            return false;
        }
        self.wanted_lenders = CoreSet::default();
        let first = self.participant.take_positions(self.requests.restart());
        while let Some((to, mut block)) = self.requests.take_next() {
            if to == me {
                self.participant.run(me, first, &mut block, now);
                self.local_answers.push_back(block);
                self.collect_late();
                continue;
            }
            let answers = &mut self.local_answers;
            let mut undelivered = Some(block);
            borrowed.with(to, &mut |lender| {
                let mut block = undelivered.take().expect("a lender is called once");
                lender.prefetch_short(std::iter::once(&*block));
                lender.participant.run(me, first, &mut block, now);
                lender.take_returns_for(me, answers);
                answers.push_back(block);
                lender.collect_late();
                lender.take_returns_for(me, answers);
            });
        }
        true
    }

    #[inline]
    pub(super) fn take_returns_for(&mut self, sender: ShardId, answers: &mut VecDeque<Box<Block>>) {
        if !self.returns.is_empty() {
            let for_sender = self.returns.extract_if(.., |(to, _)| *to == sender);
            answers.extend(for_sender.map(|(_, block)| block));
        }
    }
}

fn errand_of(block: &Block, op: &Op) -> Errand {
    match op.kind {
        OpKind::Group(group) if block.group(group).keep_for.is_some() => Errand::Locks,
        OpKind::Run(_)
        | OpKind::Entries
        | OpKind::Group(_)
        | OpKind::Watch(_)
        | OpKind::Unwatch(_) => Errand::Commands,
        OpKind::Script(_) | OpKind::TryBlocking { .. } => Errand::Held,
        _ => Errand::Locks,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_count_as_long_when_several_are() {
        let mut times = ScriptTimes {
            long: 100,
            ..ScriptTimes::default()
        };
        times.add(1_000_000);
        assert!(!times.are_long(), "one outlier");
        (0..4).for_each(|_| times.add(250));
        assert!(times.are_long());
        (0..8).for_each(|_| times.add(20));
        assert!(!times.are_long());
    }
}
