//! Processors that threads share: first come, first served, each for at most one time slice while others wait.

use std::collections::VecDeque;

/// Time slice in microseconds: Linux's default on two processors.
const SLICE: f64 = 1400.0;

/// Assigns processors to threads.
pub(super) struct Scheduler {
    free: usize,
    waiting: VecDeque<usize>,
    /// Time at which each thread last got a processor.
    since: Vec<f64>,
}

impl Scheduler {
    /// Free processors, and threads that all sleep.
    pub(super) fn new(processors: usize, threads: usize) -> Self {
        Scheduler {
            free: processors,
            waiting: VecDeque::new(),
            since: vec![0.0; threads],
        }
    }

    /// Returns true if `thread` gets a processor at once. Otherwise it waits for a [`Scheduler::release`].
    pub(super) fn request(&mut self, thread: usize, now: f64) -> bool {
        if self.free == 0 {
            self.waiting.push_back(thread);
            return false;
        }
        self.free -= 1;
        self.since[thread] = now;
        true
    }

    /// Frees a processor. Returns the thread that gets it.
    pub(super) fn release(&mut self, now: f64) -> Option<usize> {
        let next = self.waiting.pop_front();
        match next {
            Some(thread) => self.since[thread] = now,
            None => self.free += 1,
        }
        next
    }

    /// True if the running `thread` must leave its processor to a waiting one.
    pub(super) fn must_yield(&self, thread: usize, now: f64) -> bool {
        !self.waiting.is_empty() && now - self.since[thread] >= SLICE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_yields_after_its_slice_only_if_another_one_waits() {
        let mut scheduler = Scheduler::new(1, 2);
        assert!(scheduler.request(0, 0.0) && !scheduler.must_yield(0, SLICE));
        assert!(!scheduler.request(1, 1.0));
        assert!(!scheduler.must_yield(0, 2.0) && scheduler.must_yield(0, SLICE));
        assert_eq!(scheduler.release(SLICE), Some(1));
        assert_eq!(scheduler.release(SLICE), None);
        assert!(scheduler.request(0, SLICE));
    }
}
