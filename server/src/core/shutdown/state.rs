//! The state of the shutdown, which every thread can read.
//!
//! Invariant: only core 0 changes the state, except that any thread may enter [`State::Ended`], which is final.

use super::ShutdownOptions;
use engine::order::ShardId;
use engine::order::block::Client;
use engine::time::SteadyMillis;
use launch::shutdown_signals::Signal;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

/// The steps of a shutdown, in their order. A shutdown skips the steps that it does not need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    /// There is no shutdown.
    #[default]
    Running,
    /// A primary serves until a replica has taken over.
    FailingOver {
        /// The shutdown.
        attempt: Attempt,
        /// End of this step. A quarter of `shutdown-timeout` remains for the replicas to receive the last writes.
        limit: SteadyMillis,
    },
    /// Writes are paused until the replicas have all data.
    AwaitingReplicas {
        /// The shutdown.
        attempt: Attempt,
        /// True once the replication stream contains all writes.
        is_stream_complete: bool,
    },
    /// The last snapshot waits for the end of another snapshot, as only one can run.
    AwaitingSnapshot(Attempt),
    /// The last snapshot waits for the locks of all keys, or is being written.
    Saving(Attempt),
    /// The log receives the last writes. The shutdown can't be aborted any more.
    Ending,
    /// The cores were told to stop.
    Ended,
}

/// One shutdown, from its request until the process ends or the shutdown is cancelled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// Distinguishes the results of this attempt from late results of cancelled ones.
    pub number: u64,
    pub(super) options: ShutdownOptions,
    /// End of `shutdown-timeout`.
    pub(super) deadline: SteadyMillis,
}

/// A client that has sent SHUTDOWN. It gets a reply only if the process does not end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller {
    pub(crate) core: ShardId,
    pub(crate) client: Client,
}

/// The state of the shutdown, with the requests that belong to it.
#[derive(Debug, Default)]
pub struct Shutdown {
    state: Mutex<State>,
    /// A signal that core 0 has not handled yet.
    signal: Mutex<Option<Signal>>,
    callers: Mutex<Vec<Caller>>,
    /// False only while there is neither a shutdown nor a signal. Ticks then need no lock.
    is_active: AtomicBool,
}

impl Shutdown {
    /// The present state.
    pub fn state(&self) -> State {
        *self.state.lock()
    }

    /// True if writes are paused until the replicas have all data.
    pub fn awaits_replicas(&self) -> bool {
        self.is_active() && matches!(self.state(), State::AwaitingReplicas { .. })
    }

    /// Milliseconds until the wait for replicas ends; None if there is no such wait.
    pub fn remaining(&self, now: SteadyMillis) -> Option<i64> {
        match self.state() {
            State::AwaitingReplicas { attempt, .. } => Some((attempt.deadline.0 - now.0).max(0)),
            _ => None,
        }
    }

    /// Leaves a signal for the next tick of core 0, which the caller has to wake.
    pub(crate) fn post_signal(&self, signal: Signal) {
        let mut posted = self.signal.lock();
        *posted = Some(signal);
        self.is_active.store(true, Ordering::Release);
    }

    pub(super) fn take_signal(&self) -> Option<Signal> {
        self.signal.lock().take()
    }

    pub(super) fn add_caller(&self, caller: Caller) {
        self.callers.lock().push(caller);
    }

    pub(super) fn take_callers(&self) -> Vec<Caller> {
        std::mem::take(&mut self.callers.lock())
    }

    #[inline]
    pub(super) fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Acquire)
    }

    pub(crate) fn enter(&self, next: State) {
        let mut state = self.state.lock();
        if *state == State::Ended {
            return;
        }
        *state = next;
        // The lock is kept, so that a signal that arrives now is not left without the flag.
        let signal = self.signal.lock();
        let is_active = next != State::Running || signal.is_some();
        self.is_active.store(is_active, Ordering::Release);
    }
}
