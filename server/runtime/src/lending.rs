//! Lending of tasks: while a core waits in the kernel, another core may run its task for a moment instead of waking it.
//!
//! ```text
//!   owner     announce sleep · check for messages · lend · wait in the kernel · take back at the first event
//!   borrower  take several tasks · work with all of them · give them back
//! ```
//!
//! A request for a sleeping core otherwise costs two wake-ups, one for the request and one for its answer, and each takes as
//! long as fifty commands. A core with work keeps its task, so under load all cores run in parallel.
//!
//! Invariants:
//! - A task is used by one thread at a time, which holds the lock of its seat.
//! - Only one borrower at a time waits for a task, and only briefly. So no two cores wait for each other.
//! - A borrower has no access to the owner's sockets. It notifies the owner if there is work left.
//! - Memory that a task allocates or frees on another thread counts for the owner, see [`allocator::thread_allocated`].

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::allocator;
use super::event_loop::{CoreId, CoreTask};
use super::park::Waker;
use super::thread::{self, Point};

/// Longest wait of a borrower for the end of a tick. A longer tick runs a slow command.
const TIMEOUT: Duration = Duration::from_millis(1);

/// The cores that a borrower takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Taking {
    /// Those that sleep.
    Asleep,
    /// Those that have no work, although they may still be sending replies.
    Resting,
    /// Those that are between two ticks.
    Lent,
    /// All, at the end of their current tick.
    Any,
}

/// The tasks of all cores, for loans.
pub struct Peers<T> {
    seats: Box<[Seat<T>]>,
    /// Held by the borrower that waits for a task.
    waiting: Mutex<()>,
}

/// Aligned, so that cores lock their own seats without disturbing each other.
#[repr(align(128))]
struct Seat<T> {
    place: Mutex<Lendable<T>>,
    waker: Waker,
    /// True if no borrower waits for the end of the current tick: one has waited in vain, or it is the owner's turn to borrow.
    is_left_alone: AtomicBool,
}

struct Lendable<T> {
    /// None before the core's start and after its end.
    task: Option<Box<T>>,
    /// Bytes that the owner's thread had allocated when it lent the task.
    allocated: i64,
    /// Bytes that borrowers have allocated since then, less those that they have freed.
    added: i64,
    /// True if the owner had no work when it lent the task.
    is_resting: bool,
}

impl<T: CoreTask> Peers<T> {
    /// Empty seats for the cores of these wakers.
    pub(super) fn new(wakers: &[Waker]) -> Self {
        let seat = |waker: &Waker| Seat {
            place: Mutex::new(Lendable {
                task: None,
                allocated: 0,
                added: 0,
                is_resting: false,
            }),
            waker: waker.clone(),
            is_left_alone: AtomicBool::new(false),
        };
        Peers {
            seats: wakers.iter().map(seat).collect(),
            waiting: Mutex::new(()),
        }
    }

    /// Takes the task of `core` until the result is dropped. None if that core is not among those that `taking` names.
    pub fn borrow(&self, core: CoreId, taking: Taking) -> Option<Lent<'_, T>> {
        let seat = &self.seats[usize::from(core.0)];
        let place = match taking {
            Taking::Lent => seat.place.try_lock(),
            _ if is_found_busy(core) => return None,
            Taking::Asleep if !seat.waker.is_asleep() => return None,
            Taking::Asleep | Taking::Resting => seat.place.try_lock().filter(|it| it.is_resting),
            Taking::Any => seat.place.try_lock().or_else(|| self.wait_for(seat)),
        };
        let place = place.filter(|place| place.task.is_some())?;
        Some(Lent { seat, place })
    }

    #[cold]
    fn wait_for<'a>(&self, seat: &'a Seat<T>) -> Option<MutexGuard<'a, Lendable<T>>> {
        if seat.is_left_alone.load(Ordering::Relaxed) {
            return None;
        }
        let _only = self.waiting.try_lock()?;
        let place = thread::lock_within(&seat.place, TIMEOUT);
        seat.is_left_alone.store(place.is_none(), Ordering::Relaxed);
        place
    }
}

/// True if the simulation refuses this loan, as if `_core` were busy. Otherwise false.
#[inline(always)]
fn is_found_busy(_core: CoreId) -> bool {
    thread::may_interrupt(Point::BeforeLoan);
    simulated!(|machine| machine.is_busy(_core));
    false
}

impl<T: CoreTask> Lendable<T> {
    /// Works with the task on another thread than its owner's.
    #[inline]
    fn with<R>(&mut self, work: impl FnOnce(&mut T) -> R) -> R {
        let task = self.task.as_mut().expect("only a present task is lent");
        let owners = self.allocated + self.added;
        let own = allocator::replace_thread_allocated(owners);
        let result = work(task);
        self.added += allocator::replace_thread_allocated(own) - owners;
        result
    }
}

/// The task of another core, which waits for it meanwhile.
pub struct Lent<'a, T> {
    seat: &'a Seat<T>,
    place: MutexGuard<'a, Lendable<T>>,
}

impl<T: CoreTask> Lent<'_, T> {
    /// Works with the task.
    #[inline]
    pub fn with<R>(&mut self, work: impl FnOnce(&mut T) -> R) -> R {
        self.place.with(work)
    }

    /// The task. Memory that it allocates or frees counts for the borrower.
    pub fn task(&mut self) -> &mut T {
        self.place
            .task
            .as_mut()
            .expect("only a present task is lent")
    }

    /// Gives the lender a turn at borrowing: until its next tick has ended, no other core waits to borrow it. Only one core may wait
    /// for a loan at a time, and the present borrower is awake, so it would otherwise always take that place first.
    pub fn yield_next_turn(&self) {
        self.seat.is_left_alone.store(true, Ordering::Relaxed);
    }

    /// Returns the task to its owner, which is woken if it `has_work`.
    pub fn give_back(self, has_work: bool) {
        // The state that a tick touches has come from the cache of its owner, and will return there.
        thread::count_transfer(40, 0);
        thread::may_interrupt(Point::AfterLoan);
        // An owner that waits must get its turn before the next loan.
        MutexGuard::unlock_fair(self.place);
        if has_work {
            self.seat.waker.notify();
        }
    }
}

/// A core's access to its own task.
pub(super) struct Owner<'a, T> {
    seat: &'a Seat<T>,
    /// None while the task is lent.
    held: Option<MutexGuard<'a, Lendable<T>>>,
}

impl<'a, T> Owner<'a, T> {
    /// Puts `task` into the seat of `core`.
    pub(super) fn new(peers: &'a Peers<T>, core: CoreId, task: T) -> Self {
        let seat = &peers.seats[usize::from(core.0)];
        let mut owner = Owner { seat, held: None };
        owner.place().task = Some(Box::new(task));
        owner
    }

    /// The task. If it is lent, waits for the end of the loan.
    #[inline]
    pub(super) fn task(&mut self) -> &mut T {
        let task = self.place().task.as_mut();
        task.expect("the task stays in its seat until the owner is dropped")
    }

    /// Lends the task until the next call of [`Owner::task`]. A borrower that waits gets it first.
    pub(super) fn lend(&mut self, is_resting: bool) {
        if let Some(mut place) = self.held.take() {
            place.allocated = allocator::thread_allocated();
            place.is_resting = is_resting;
            self.seat.is_left_alone.store(false, Ordering::Relaxed);
            MutexGuard::unlock_fair(place);
        }
    }

    #[inline]
    fn place(&mut self) -> &mut Lendable<T> {
        self.held.get_or_insert_with(|| self.seat.take_back())
    }
}

impl<T> Seat<T> {
    #[inline(never)]
    fn take_back(&self) -> MutexGuard<'_, Lendable<T>> {
        let mut place = thread::lock(&self.place);
        let added = std::mem::take(&mut place.added);
        if added != 0 {
            allocator::replace_thread_allocated(allocator::thread_allocated() + added);
        }
        place
    }
}

impl<T> Drop for Owner<'_, T> {
    fn drop(&mut self) {
        self.place().task = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Instant;
    use crate::event_loop::Next;
    use crate::net::{NetEvent, NetOps};

    struct Idle;

    impl CoreTask for Idle {
        fn on_event(&mut self, _: &mut NetOps, _: NetEvent<'_>) {}

        fn tick(&mut self, _: &mut NetOps, _: Instant, _: &Peers<Self>) -> Next {
            Next::Stop
        }

        fn has_mail(&self) -> bool {
            false
        }
    }

    const CORE: CoreId = CoreId(0);

    #[test]
    fn a_task_is_borrowed_only_while_it_is_lent() {
        let peers = Peers::new(&[Waker::new().unwrap()]);
        assert!(
            peers.borrow(CORE, Taking::Resting).is_none(),
            "before the start"
        );
        let mut owner = Owner::new(&peers, CORE, Idle);
        assert!(peers.borrow(CORE, Taking::Resting).is_none());
        owner.lend(true);
        owner.task();
        assert!(peers.borrow(CORE, Taking::Resting).is_none(), "taken back");
        owner.lend(true);
        assert!(peers.borrow(CORE, Taking::Resting).is_some());
        drop(owner);
        assert!(peers.seats[0].place.lock().task.is_none());
    }

    #[test]
    fn a_core_with_work_is_lent_only_to_a_borrower_that_takes_any() {
        let peers = Peers::new(&[Waker::new().unwrap()]);
        let mut owner = Owner::new(&peers, CORE, Idle);
        owner.lend(false);
        assert!(peers.borrow(CORE, Taking::Resting).is_none());
        assert!(peers.borrow(CORE, Taking::Any).is_some());
        owner.task();
        owner.lend(true);
        assert!(peers.borrow(CORE, Taking::Asleep).is_none());
        assert!(peers.borrow(CORE, Taking::Resting).is_some());
    }

    #[test]
    fn a_slow_tick_is_waited_for_once() {
        let peers = Peers::new(&[Waker::new().unwrap()]);
        let mut owner = Owner::new(&peers, CORE, Idle);
        let is_left_alone = || peers.seats[0].is_left_alone.load(Ordering::Relaxed);
        assert!(peers.borrow(CORE, Taking::Any).is_none() && is_left_alone());
        owner.lend(false);
        assert!(!is_left_alone());
    }
}
