//! Starting threads, and all ways in which they wait for each other. These are the functions of the
//! standard library, except that a simulation can schedule the threads.

use std::io;
use std::sync::mpsc::{Receiver, RecvError, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use crate::processors::{Work, place_thread};
#[cfg(feature = "simulation")]
use crate::simulation::Signal;

/// A place at which a simulation may interrupt a core. The core holds no lock there, except those
/// of its own task and of borrowed ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Point {
    /// Before it reads its next logical time.
    BeforeTime,
    /// Between that reading and the collection of its messages.
    AfterTime,
    /// Before it publishes messages.
    BeforeFlush,
    /// After a letter has entered its mailbox, and before the flush has ended.
    WithinFlush,
    /// Before it tries to borrow another core.
    BeforeLoan,
    /// Before it gives a borrowed core back.
    AfterLoan,
    /// Between its check that no snapshot is running, and its claim of the next one.
    BeforeClaim,
    /// After a tick, before it may announce its sleep.
    AfterTick,
}

/// Marks a place at which other threads can notice that this one is delayed.
#[inline(always)]
pub fn may_interrupt(_point: Point) {
    simulated!(|machine| machine.interrupt(_point));
}

/// Lets a script that has just ended take its simulated time. Does nothing on a real machine.
#[inline(always)]
pub fn count_script() {
    simulated!(|machine| {
        if !machine.conditions.script_time.is_zero() {
            machine.sleep(machine.conditions.script_time);
        }
    });
}

/// Tells a simulated machine with costs that the caller uses memory which another core has written: `misses` cache lines one
/// after the other, and `bytes` more that are prefetched. Does nothing on a real machine.
#[inline(always)]
pub fn count_transfer(_misses: usize, _bytes: usize) {
    simulated!(|machine| {
        let further_sockets = machine.conditions.further_sockets;
        machine.charge(|costs| costs.transfer(_misses, _bytes, further_sockets));
    });
}

/// Tells a simulated machine with costs that the caller takes the mutex of `_place`, and changes one cache line under it. Does
/// nothing on a real machine.
#[inline(always)]
pub fn count_lock<T>(_place: &T) {
    simulated!(|machine| machine.access(_place, crate::simulation::Access::Lock));
}

/// One round of a loop that waits for another core.
#[inline(always)]
pub(crate) fn pause() {
    simulated!(|machine| machine.pause());
    std::hint::spin_loop();
}

/// Keeps the processor for up to a microsecond, without touching memory.
pub(crate) fn spin_briefly() {
    simulated!(|machine| machine.spin());
    (0..12).for_each(|_| std::hint::spin_loop());
}

/// A thread that others can unpark.
#[derive(Clone, Debug)]
pub struct Thread(Unparker);

#[derive(Clone, Debug)]
enum Unparker {
    System(std::thread::Thread),
    #[cfg(feature = "simulation")]
    Simulated(Signal),
}

impl Thread {
    /// The calling thread.
    pub(crate) fn current() -> Thread {
        simulated!(|machine| Thread(Unparker::Simulated(machine.unparker())));
        Thread(Unparker::System(std::thread::current()))
    }

    /// Ends the current or the next [`park_timeout`] of the thread.
    pub fn unpark(&self) {
        match &self.0 {
            Unparker::System(thread) => thread.unpark(),
            #[cfg(feature = "simulation")]
            Unparker::Simulated(signal) => signal.wake(),
        }
    }
}

/// Starts a detached thread on the processors for background work, and returns a handle that can unpark it.
///
/// # Errors
/// The system can't create another thread.
pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<Thread> {
    let placed = || {
        place_thread(Work::Background);
        work();
    };
    spawn_joinable(name, Box::new(placed)).map(|(thread, _)| thread)
}

/// As [`spawn`], but on the processors of the caller. Also returns the join handle. A simulated thread has none.
pub(crate) fn spawn_joinable(
    name: &str,
    work: Box<dyn FnOnce() + Send>,
) -> io::Result<(Thread, Option<JoinHandle<()>>)> {
    simulated!(|machine| Ok((Thread(Unparker::Simulated(machine.spawn(name, work))), None)));
    let handle = std::thread::Builder::new().name(name.into()).spawn(work)?;
    let thread = Thread(Unparker::System(handle.thread().clone()));
    Ok((thread, Some(handle)))
}

/// Sleeps for at least `span`.
pub fn sleep(span: Duration) {
    simulated!(|machine| machine.sleep(span));
    std::thread::sleep(span);
}

/// Offers the processor to other threads.
pub fn yield_now() {
    simulated!(|machine| machine.offer_processor());
    std::thread::yield_now();
}

/// Sleeps until [`Thread::unpark`], for at most `span`.
pub fn park_timeout(span: Duration) {
    simulated!(|machine| {
        let signal = machine.unparker();
        machine.wait_for(Some(span), || signal.take().then_some(()));
    });
    std::thread::park_timeout(span);
}

/// Waits for the next item of a channel.
///
/// # Errors
/// All senders are gone.
pub fn receive<T>(channel: &Receiver<T>) -> Result<T, RecvError> {
    simulated!(|machine| machine.receive(channel, None).map_err(|_| RecvError));
    channel.recv()
}

/// As [`receive`], for at most `span`.
///
/// # Errors
/// The time is over, or all senders are gone.
pub fn receive_within<T>(channel: &Receiver<T>, span: Duration) -> Result<T, RecvTimeoutError> {
    simulated!(|machine| machine.receive(channel, Some(span)));
    channel.recv_timeout(span)
}

/// Locks a mutex whose holder may wait for a disk, or be interrupted at a [`Point`].
#[inline]
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    simulated!(|machine| {
        let guard = mutex.try_lock();
        let guard = guard.or_else(|| machine.wait_for(None, || mutex.try_lock()));
        guard.expect("no thread unwinds while another has its lock")
    });
    mutex.lock()
}

/// As [`lock`], but gives up after `span`.
pub fn lock_within<T>(mutex: &Mutex<T>, span: Duration) -> Option<MutexGuard<'_, T>> {
    simulated!(|machine| machine.wait_for(Some(span), || mutex.try_lock()));
    mutex.try_lock_for(span)
}

/// A condition variable. As usual, a wait may end although its condition does not hold.
#[derive(Debug, Default)]
pub struct Condvar {
    system: parking_lot::Condvar,
    #[cfg(feature = "simulation")]
    waiters: crate::simulation::Waiters,
}

impl Condvar {
    /// Wakes one waiting thread.
    pub fn notify_one(&self) {
        simulated!(|_| self.waiters.wake(1));
        self.system.notify_one();
    }

    /// Wakes all waiting threads.
    pub fn notify_all(&self) {
        simulated!(|_| self.waiters.wake(usize::MAX));
        self.system.notify_all();
    }

    /// Releases the lock until this thread is woken.
    pub fn wait<T>(&self, guard: &mut MutexGuard<'_, T>) {
        simulated!(|machine| MutexGuard::unlocked(guard, || self.waiters.wait(&machine, None)));
        self.system.wait(guard);
    }

    /// As [`Condvar::wait`], for at most `span`.
    pub fn wait_for<T>(&self, guard: &mut MutexGuard<'_, T>, span: Duration) {
        simulated!(|machine| MutexGuard::unlocked(guard, || self
            .waiters
            .wait(&machine, Some(span))));
        self.system.wait_for(guard, span);
    }
}
