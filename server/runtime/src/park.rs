//! Sleeping and waking of cores, without losing messages.
//!
//! ```text
//! sleeping core                 other core
//! asleep = true                 put the message into the ring
//! fence                         fence
//! check for messages            read asleep
//! sleep in the kernel           write to the eventfd, if it was true
//! ```
//!
//! In any interleaving one side sees what the other did: the core finds the message, or the sender finds the core asleep and
//! ends its sleep through the eventfd. The core's own ring polls the eventfd, so that there is a single place to wait.
//!
//! A core may also doze: then only another thread ends its sleep, not an event of its sockets.
//!
//! Work that does not arrive as a message, such as the result of a helper thread, is announced with [`Waker::notify`]. It leaves
//! a mark that the core finds even if it was awake, and about to sleep.

use crate::counted::AtomicU8;
use crate::net::EventFd;
use crate::thread::{Thread, park_timeout};
use std::sync::Arc;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::time::Duration;

/// Wakes one core. Cheap to clone, and usable from any thread.
#[derive(Clone, Debug)]
pub struct Waker {
    shared: Arc<Shared>,
}

/// Aligned, as all senders read it, and the neighbours in memory belong to other cores.
#[derive(Debug)]
#[repr(align(128))]
struct Shared {
    /// [`AWAKE`], [`ASLEEP`] or [`DOZING`].
    state: AtomicU8,
    /// True from [`Waker::notify`] until the core's next tick.
    is_notified: AtomicBool,
    eventfd: EventFd,
    /// Thread of the core, set when it first dozes.
    thread: OnceLock<Thread>,
}

const AWAKE: u8 = 0;
/// The core waits for its ring, which polls the eventfd.
const ASLEEP: u8 = 1;
/// The core waits only for a call of [`Waker::wake`].
const DOZING: u8 = 2;

impl Waker {
    /// A waker for a core that is awake.
    ///
    /// # Errors
    /// Out of file descriptors.
    pub fn new() -> std::io::Result<Self> {
        let shared = Shared {
            state: AtomicU8::new(AWAKE),
            is_notified: AtomicBool::new(false),
            eventfd: EventFd::new()?,
            thread: OnceLock::new(),
        };
        Ok(Waker {
            shared: Arc::new(shared),
        })
    }

    /// Makes the core check its messages, including all sent before this call. Costs a fence and a load if the core is awake,
    /// and a system call for the first caller that finds it asleep.
    pub fn wake(&self) {
        fence(Ordering::SeqCst);
        if !self.is_asleep() {
            return;
        }
        match self.shared.state.swap(AWAKE, Ordering::Relaxed) {
            ASLEEP => self.shared.eventfd.wake(),
            DOZING => self
                .shared
                .thread
                .get()
                .into_iter()
                .for_each(Thread::unpark),
            _ => {}
        }
    }

    /// Makes the core run a tick, for work that it does not find among its messages.
    pub fn notify(&self) {
        self.shared.is_notified.store(true, Ordering::Release);
        self.wake();
    }

    /// True if [`Waker::notify`] was called since the last tick.
    pub(super) fn is_notified(&self) -> bool {
        self.shared.is_notified.load(Ordering::Relaxed)
    }

    /// Called before a tick, which does all work announced so far.
    #[inline]
    pub(super) fn begin_tick(&self) {
        if self.is_notified() {
            self.shared.is_notified.swap(false, Ordering::Acquire);
        }
    }

    /// True if the core sleeps or is about to. Only a hint, unless a SeqCst fence separates the message from this call.
    pub fn is_asleep(&self) -> bool {
        self.shared.state.load(Ordering::Relaxed) != AWAKE
    }

    pub(super) fn eventfd(&self) -> EventFd {
        self.shared.eventfd.clone()
    }

    /// Marks the calling core as asleep and checks for messages once more. Returns None if there are any. Otherwise the core
    /// counts as asleep until the guard is dropped.
    pub(super) fn fall_asleep(&self, has_mail: impl FnOnce() -> bool) -> Option<Asleep<'_>> {
        self.announce_sleep(ASLEEP, has_mail)
    }

    fn announce_sleep(&self, state: u8, has_mail: impl FnOnce() -> bool) -> Option<Asleep<'_>> {
        debug_assert!(!self.is_asleep(), "the core is already announced as asleep");
        self.shared.state.store(state, Ordering::Relaxed);
        fence(Ordering::SeqCst);
        let asleep = Asleep { waker: self };
        if has_mail() || self.is_notified() {
            None
        } else {
            Some(asleep)
        }
    }

    /// Puts the calling core to sleep until another thread wakes it, for at most `span`, whatever its sockets receive. Returns
    /// at once if there are messages.
    pub(super) fn doze(&self, span: Duration, has_mail: impl FnOnce() -> bool) {
        self.shared.thread.get_or_init(Thread::current);
        if let Some(_asleep) = self.announce_sleep(DOZING, has_mail) {
            park_timeout(span);
        }
    }
}

/// Guard that marks the core as asleep, so that wakers write to its eventfd.
pub(super) struct Asleep<'a> {
    waker: &'a Waker,
}

impl Drop for Asleep<'_> {
    fn drop(&mut self) {
        self.waker.shared.state.store(AWAKE, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Instant;

    fn wakeups(waker: &Waker) -> u64 {
        let mut count = [0; 8];
        match rustix::io::read(&waker.shared.eventfd, &mut count) {
            Ok(_) => u64::from_ne_bytes(count),
            Err(_) => 0,
        }
    }

    #[test]
    fn only_a_sleeping_core_is_woken_and_only_once() {
        let waker = Waker::new().unwrap();
        waker.wake();
        assert_eq!(wakeups(&waker), 0);
        let asleep = waker.fall_asleep(|| false);
        assert!(asleep.is_some() && waker.is_asleep());
        waker.clone().wake();
        waker.wake();
        drop(asleep);
        assert_eq!(wakeups(&waker), 1);
        assert!(!waker.is_asleep());
    }

    #[test]
    fn a_notified_core_does_not_sleep_before_its_next_tick() {
        let waker = Waker::new().unwrap();
        waker.notify();
        assert!(waker.fall_asleep(|| false).is_none());
        waker.begin_tick();
        assert!(waker.fall_asleep(|| false).is_some());
    }

    #[test]
    fn the_first_waker_ends_a_doze() {
        const LONG: Duration = Duration::from_secs(60);
        let (waker, began) = (Waker::new().unwrap(), Instant::now());
        std::thread::scope(|scope| {
            scope.spawn(|| waker.doze(LONG, || false));
            while !waker.is_asleep() {
                std::thread::yield_now();
            }
            waker.wake();
        });
        assert!(began.elapsed() < LONG && !waker.is_asleep());
        assert_eq!(wakeups(&waker), 0);
    }

    #[test]
    fn a_late_message_prevents_sleep() {
        let waker = Waker::new().unwrap();
        waker.doze(Duration::MAX, || true);
        assert!(waker.fall_asleep(|| true).is_none());
        assert!(!waker.is_asleep());
    }
}
