//! Lending of tasks: while a core waits in the kernel, another core may run its task for a moment instead of waking it.
//!
//! ```text
//!   owner     announce sleep · check for messages · lend · wait in the kernel · take back at the first event
//!   visitor   publish messages · borrow · run them · give back            (or wake the owner, if any step is refused)
//! ```
//!
//! A request for a sleeping core otherwise costs two wake-ups, one for the request and one for its answer, and each takes as
//! long as fifty commands. A core with work keeps its task, so under load all cores run in parallel.
//!
//! Invariants:
//! - A task is used by one thread at a time, which holds the lock of its seat.
//! - A visitor never waits for a lock, so no two cores wait for each other.
//! - A visitor has no access to the owner's sockets. It notifies the owner if there is work left.
//! - Memory that a visitor allocates or frees counts for the owner, see [`allocator::thread_allocated`].

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::allocator;
use super::event_loop::{CoreId, CoreTask};
use super::park::Waker;

/// Duration of a visit from which the work is worth a wake-up, because both cores could have run in parallel.
const LONG: Duration = Duration::from_micros(200);
/// Factor: after a long visit, the core is woken for this many times its duration.
const PAUSE: u32 = 20;
/// Longest time without visits after a long one.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// Result of [`CoreTask::visit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visit {
    /// All messages are handled, and the owner may sleep as long as it had planned.
    Complete,
    /// The messages are handled, but the owner has to run a tick.
    WorkLeft,
    /// Nothing has run. The owner has to be woken for its messages.
    Refused,
}

/// The tasks of all cores, for visits.
pub struct Peers<T> {
    seats: Box<[Seat<T>]>,
}

/// Aligned, so that cores lock their own seats without disturbing each other.
#[repr(align(128))]
struct Seat<T> {
    place: Mutex<Place<T>>,
    waker: Waker,
}

struct Place<T> {
    /// None before the core's start and after its end.
    task: Option<Box<T>>,
    /// Bytes that the owner's thread had allocated when it lent the task.
    allocated: i64,
    /// Bytes that visitors have allocated since then, less those that they have freed.
    added: i64,
    /// Time before which no visit begins.
    paused_until: Instant,
}

impl<T: CoreTask> Peers<T> {
    /// Empty seats for the cores of these wakers.
    pub(super) fn new(wakers: &[Waker]) -> Self {
        let seat = |waker: &Waker| Seat {
            place: Mutex::new(Place {
                task: None,
                allocated: 0,
                added: 0,
                paused_until: Instant::now(),
            }),
            waker: waker.clone(),
        };
        Peers {
            seats: wakers.iter().map(seat).collect(),
        }
    }

    /// True if `core` sleeps, as opposed to working or sending replies. Only a hint.
    pub fn is_asleep(&self, core: CoreId) -> bool {
        self.seats[usize::from(core.0)].waker.is_asleep()
    }

    /// Lets the task of `core` handle its messages on the calling thread, if that core has lent it. Returns false if the caller
    /// has to wake the core instead.
    pub fn visit(&self, core: CoreId) -> bool {
        let seat = &self.seats[usize::from(core.0)];
        let Ok(mut place) = seat.place.try_lock() else {
            return false;
        };
        let visit = place.visit();
        drop(place);
        if visit == Visit::WorkLeft {
            seat.waker.notify();
        }
        visit != Visit::Refused
    }
}

impl<T: CoreTask> Place<T> {
    fn visit(&mut self) -> Visit {
        let began = Instant::now();
        let Some(task) = self.task.as_mut().filter(|_| began >= self.paused_until) else {
            return Visit::Refused;
        };
        let owners = self.allocated + self.added;
        let own = allocator::replace_thread_allocated(owners);
        let visit = task.visit();
        self.added += allocator::replace_thread_allocated(own) - owners;
        let took = began.elapsed();
        if took >= LONG {
            self.paused_until = began + took + (took * PAUSE).min(LONGEST_PAUSE);
        }
        visit
    }
}

/// A core's access to its own task.
pub(super) struct Owner<'a, T> {
    seat: &'a Seat<T>,
    /// None while the task is lent.
    held: Option<MutexGuard<'a, Place<T>>>,
}

impl<'a, T> Owner<'a, T> {
    /// Puts `task` into the seat of `core`.
    pub(super) fn new(peers: &'a Peers<T>, core: CoreId, task: T) -> Self {
        let seat = &peers.seats[usize::from(core.0)];
        let mut owner = Owner { seat, held: None };
        owner.place().task = Some(Box::new(task));
        owner
    }

    /// The task. If it is lent, waits for the end of a visit.
    #[inline]
    pub(super) fn task(&mut self) -> &mut T {
        let task = self.place().task.as_mut();
        task.expect("the task stays in its seat until the owner is dropped")
    }

    /// Allows visits until the next call of [`Owner::task`].
    pub(super) fn lend(&mut self) {
        if let Some(mut place) = self.held.take() {
            place.allocated = allocator::thread_allocated();
        }
    }

    #[inline]
    fn place(&mut self) -> &mut Place<T> {
        self.held.get_or_insert_with(|| self.seat.take_back())
    }
}

impl<T> Seat<T> {
    #[inline(never)]
    fn take_back(&self) -> MutexGuard<'_, Place<T>> {
        // After a visitor's panic all cores are stopped, and this one only has to reach its end.
        let mut place = self.place.lock().unwrap_or_else(PoisonError::into_inner);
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
    use crate::event_loop::Next;
    use crate::net::{NetEvent, NetOps};

    /// A task whose visits take this long.
    struct Slow(Duration);

    impl CoreTask for Slow {
        fn on_event(&mut self, _: &mut NetOps, _: NetEvent<'_>) {}

        fn tick(&mut self, _: &mut NetOps, _: Instant, _: &Peers<Self>) -> Next {
            Next::Stop
        }

        fn visit(&mut self) -> Visit {
            std::thread::sleep(self.0);
            Visit::Complete
        }

        fn has_mail(&self) -> bool {
            false
        }
    }

    const CORE: CoreId = CoreId(0);

    #[test]
    fn a_task_is_visited_only_while_it_is_lent() {
        let peers = Peers::new(&[Waker::new().unwrap()]);
        assert!(!peers.visit(CORE), "before the start");
        let mut owner = Owner::new(&peers, CORE, Slow(Duration::ZERO));
        assert!(!peers.visit(CORE));
        owner.lend();
        owner.task();
        assert!(!peers.visit(CORE), "taken back");
        owner.lend();
        assert!(peers.visit(CORE));
        drop(owner);
        assert!(peers.seats[0].place.lock().unwrap().task.is_none());
    }

    #[test]
    fn a_long_visit_is_followed_by_a_pause() {
        let (peers, began) = (Peers::new(&[Waker::new().unwrap()]), Instant::now());
        let mut owner = Owner::new(&peers, CORE, Slow(LONG));
        owner.lend();
        assert!(peers.visit(CORE));
        assert!(owner.place().paused_until >= began + PAUSE * LONG);
        owner.place().paused_until += Duration::from_secs(3600);
        owner.lend();
        assert!(!peers.visit(CORE));
    }
}
