//! Pinning of processes to processors.

use std::io;
use std::process::{Child, Command};

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// Set of processor numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Processors(Vec<usize>);

impl Processors {
    /// Only `processor`.
    pub fn one(processor: usize) -> Self {
        Processors(vec![processor])
    }

    /// The first `count` processors.
    pub fn first(count: usize) -> Self {
        Processors((0..count).collect())
    }

    /// The processors that the calling thread may use.
    ///
    /// # Errors
    /// The kernel does not report them.
    pub fn allowed() -> io::Result<Self> {
        let set = sched_getaffinity(None)?;
        let all = (0..CpuSet::MAX_CPU).filter(|processor| set.is_set(*processor));
        Ok(Processors(all.collect()))
    }

    /// Number of processors.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// The first `count` processors and the others; None if there are no others.
    pub fn split(&self, count: usize) -> Option<(Self, Self)> {
        let (first, others) = self.0.split_at_checked(count)?;
        (!others.is_empty()).then(|| (Processors(first.into()), Processors(others.into())))
    }

    /// A separate set for each processor.
    pub fn each(&self) -> Vec<Self> {
        self.0.iter().copied().map(Processors::one).collect()
    }

    /// Processors for the clients of a server that runs on this set: the other one of the first two, or the same ones if the
    /// server uses both.
    pub fn of_clients(&self) -> Self {
        match self.0[..] {
            [only] => Processors::one(usize::from(only == 0)),
            _ => self.clone(),
        }
    }

    /// Starts `command` on these processors.
    ///
    /// # Errors
    /// The program can't be started, or one of the processors does not exist.
    pub fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        // A child inherits the processors of the thread that starts it.
        self.run(|| command.spawn())
    }

    /// Runs `work` on these processors. It gets a thread of its own, so that the caller is not pinned afterwards.
    ///
    /// # Errors
    /// Those of `work` and of [`Processors::stay`].
    pub fn run<T: Send, E: From<io::Error> + Send>(
        &self,
        work: impl FnOnce() -> Result<T, E> + Send,
    ) -> Result<T, E> {
        on_own_thread(|| {
            self.stay()?;
            work()
        })
    }

    /// Pins the calling thread to these processors.
    ///
    /// # Errors
    /// None of the processors exists, or this process may use none of them.
    pub fn stay(&self) -> io::Result<()> {
        let mut set = CpuSet::new();
        self.0.iter().for_each(|processor| set.set(*processor));
        Ok(sched_setaffinity(None, &set)?)
    }
}

/// Runs `work` on a new thread, whose processors and namespace it may change, and waits for its result.
pub(crate) fn on_own_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| joined(scope.spawn(work)))
}

/// Result of a thread. Its panic continues in the caller.
pub(crate) fn joined<T>(thread: std::thread::ScopedJoinHandle<'_, T>) -> T {
    thread
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
