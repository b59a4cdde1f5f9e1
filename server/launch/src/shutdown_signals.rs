//! SIGTERM and SIGINT request a shutdown, which other threads notice through an eventfd.
//!
//! The first signal is stored and makes the eventfd readable. A second SIGINT during one request ends the process at once with
//! status 1, so that Ctrl+C can skip the orderly shutdown. Half-written files are deleted then. SIGHUP and SIGPIPE are
//! ignored, and so is SIGXFSZ: exceeding the file size limit is reported as a write error.
//!
//! Invariant: the handler only accesses atomics and calls write(2), unlink(2) and _exit(2), which are safe in signal handlers.

use rustix::event::{EventfdFlags, PollFd, PollFlags, eventfd, poll};
use std::ffi::CString;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

/// Pending signal; 0 means none.
static PENDING: AtomicI32 = AtomicI32::new(0);
/// True if a SIGINT belongs to the pending request.
static WAS_INTERRUPTED: AtomicBool = AtomicBool::new(false);
/// The eventfd; -1 before it exists. It is never closed.
static WAKE: AtomicI32 = AtomicI32::new(-1);
static EVENT: OnceLock<OwnedFd> = OnceLock::new();
/// File to delete, see [`ShutdownSignals::remove_at_once`].
static HALF_WRITTEN: OnceLock<CString> = OnceLock::new();

const SECOND_SIGNAL_TEXT: &[u8] = b"You insist... exiting now.\n";

/// A shutdown request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// SIGINT, usually from the keyboard.
    Interrupt,
    /// SIGTERM, usually from a supervisor.
    Terminate,
}

impl Signal {
    /// Log message for the start of the shutdown.
    pub fn message(self, loading: bool) -> &'static str {
        match self {
            _ if loading => "Received shutdown signal during loading, scheduling shutdown.",
            Self::Interrupt => "Received SIGINT scheduling shutdown...",
            Self::Terminate => "Received SIGTERM scheduling shutdown...",
        }
    }
}

/// Access to the installed handlers. All copies are equivalent.
#[derive(Debug, Clone, Copy)]
pub struct ShutdownSignals {
    event: &'static OwnedFd,
}

impl ShutdownSignals {
    /// Installs the handlers. Later calls return the same eventfd.
    ///
    /// # Errors
    /// The eventfd can't be created.
    pub fn install() -> io::Result<Self> {
        let event = match EVENT.get() {
            Some(event) => event,
            None => {
                let fresh = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
                EVENT.get_or_init(|| fresh)
            }
        };
        WAKE.store(event.as_raw_fd(), Ordering::SeqCst);
        for signal in [libc::SIGTERM, libc::SIGINT] {
            handle(
                signal,
                on_signal as extern "C" fn(libc::c_int) as libc::sighandler_t,
            )?;
        }
        for signal in [libc::SIGHUP, libc::SIGPIPE, libc::SIGXFSZ] {
            handle(signal, libc::SIG_IGN)?;
        }
        Ok(Self { event })
    }

    /// Sets a file that is deleted if the process ends at once, because it would be incomplete.
    pub fn remove_at_once(&self, file: CString) {
        let _ = HALF_WRITTEN.set(file);
    }

    /// Starts a thread that passes each request for a shutdown to `receive`.
    ///
    /// # Errors
    /// The system can't create another thread.
    pub fn forward(self, receive: impl Fn(Signal) + Send + 'static) -> Result<(), String> {
        let wait = move || loop {
            if let Some(signal) = self.wait() {
                receive(signal);
            }
        };
        let thread = std::thread::Builder::new().name("darter-signals".into());
        thread
            .spawn(wait)
            .map(drop)
            .map_err(|error| format!("Can't start a thread: {error}"))
    }

    /// Waits for a signal. None if the request was cancelled meanwhile.
    pub fn wait(&self) -> Option<Signal> {
        // An interrupted wait is handled like any other.
        let _ = poll(&mut [PollFd::new(self, PollFlags::IN)], None);
        // If there is nothing to read, no signal is pending either.
        let _ = rustix::io::read(self, &mut [0u8; 8]);
        pending()
    }
}

/// The pending request.
pub fn pending() -> Option<Signal> {
    match PENDING.load(Ordering::SeqCst) {
        libc::SIGINT => Some(Signal::Interrupt),
        libc::SIGTERM => Some(Signal::Terminate),
        _ => None,
    }
}

/// Cancels the request, as SHUTDOWN ABORT does: the next signal counts as the first one again. Returns true if there was one.
pub fn forget() -> bool {
    WAS_INTERRUPTED.store(false, Ordering::SeqCst);
    PENDING.swap(0, Ordering::SeqCst) != 0
}

/// The eventfd, which becomes readable (eight bytes) after a signal.
impl AsFd for ShutdownSignals {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.event.as_fd()
    }
}

fn handle(signal: libc::c_int, action: libc::sighandler_t) -> io::Result<()> {
    // SAFETY: sigaction is plain data for which zeros are an empty mask and no flags.
    let mut wanted: libc::sigaction = unsafe { std::mem::zeroed() };
    wanted.sa_sigaction = action;
    wanted.sa_flags = libc::SA_RESTART;
    // SAFETY: `wanted` outlives the call; the handler keeps this file's invariant.
    match unsafe { libc::sigaction(signal, &raw const wanted, std::ptr::null_mut()) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

extern "C" fn on_signal(signal: libc::c_int) {
    PENDING.store(signal, Ordering::SeqCst);
    if signal == libc::SIGINT && WAS_INTERRUPTED.swap(true, Ordering::SeqCst) {
        // SAFETY: write(2), unlink(2) and _exit(2) are safe in handlers; the text and the path are static.
        unsafe {
            if let Some(file) = HALF_WRITTEN.get() {
                libc::unlink(file.as_ptr());
            }
            libc::write(
                libc::STDOUT_FILENO,
                SECOND_SIGNAL_TEXT.as_ptr().cast(),
                SECOND_SIGNAL_TEXT.len(),
            );
            libc::_exit(1);
        }
    }
    let one = 1u64.to_ne_bytes();
    // SAFETY: write(2) is safe in handlers, and `one` outlives the call. It fails only if the counter is full, and then the
    // eventfd is readable already. The interrupted code may be about to read this thread's errno, so that is restored.
    unsafe {
        let errno = libc::__errno_location();
        let kept = *errno;
        libc::write(WAKE.load(Ordering::SeqCst), one.as_ptr().cast(), one.len());
        *errno = kept;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_is_pending_and_wakes_until_it_is_cleared() {
        let signals = ShutdownSignals::install().expect("eventfd is available");
        assert_eq!(pending(), None);
        for (number, signal) in [
            (libc::SIGTERM, Signal::Terminate),
            (libc::SIGINT, Signal::Interrupt),
        ] {
            // SAFETY: raising a signal accesses no memory; both have handlers since `install`.
            unsafe { libc::raise(number) };
            assert_eq!(pending(), Some(signal));
            let mut count = [0u8; 8];
            // SAFETY: the buffer has the eight bytes that an eventfd needs.
            let read = unsafe {
                libc::read(
                    signals.as_fd().as_raw_fd(),
                    count.as_mut_ptr().cast(),
                    count.len(),
                )
            };
            assert_eq!((read, u64::from_ne_bytes(count)), (8, 1));
            forget();
            assert_eq!(pending(), None);
        }
        for ignored in [libc::SIGHUP, libc::SIGPIPE] {
            // SAFETY: as above; both are ignored.
            unsafe { libc::raise(ignored) };
        }
        assert_eq!(pending(), None);
    }

    #[test]
    fn log_messages_are_those_of_redis() {
        assert_eq!(
            Signal::Terminate.message(false),
            "Received SIGTERM scheduling shutdown..."
        );
        assert_eq!(
            Signal::Interrupt.message(false),
            "Received SIGINT scheduling shutdown..."
        );
        assert!(Signal::Interrupt.message(true).contains("during loading"));
    }
}
