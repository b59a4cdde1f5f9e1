//! The means by which one simulated thread wakes another.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::Mutex;

use super::Machine;

/// A flag that stays raised until it is taken. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Signal(Arc<AtomicBool>);

/// Clones of one flag are equal.
impl PartialEq for Signal {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Signal {
    pub(crate) fn raise(&self) {
        self.0.store(true, Relaxed);
    }

    /// Raises the flag by a system call.
    pub(crate) fn wake(&self) {
        self.raise();
        if let Some(machine) = super::current() {
            machine.count_wake_up();
        }
    }

    pub(crate) fn is_raised(&self) -> bool {
        self.0.load(Relaxed)
    }

    /// Lowers the flag. Returns true if it was raised.
    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, Relaxed)
    }
}

/// The threads that wait on a condition variable.
#[derive(Debug, Default)]
pub(crate) struct Waiters(Mutex<VecDeque<Signal>>);

impl Waiters {
    pub(crate) fn wait(&self, machine: &Machine, timeout: Option<Duration>) {
        let signal = Signal::default();
        self.0.lock().push_back(signal.clone());
        machine.wait_for(timeout, || signal.take().then_some(()));
        self.0.lock().retain(|other| *other != signal);
    }

    pub(crate) fn wake(&self, max_count: usize) {
        let mut waiters = self.0.lock();
        let count = waiters.len().min(max_count);
        waiters.drain(..count).for_each(|it| it.wake());
    }
}
