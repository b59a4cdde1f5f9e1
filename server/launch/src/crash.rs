//! Crash report in the log, after a processor fault, abort(3) or a panic.
//!
//! ```text
//! === DARTER BUG REPORT START: Cut & paste starting from here ===
//! Darter 1.0.0 crashed by signal: 11, si_code: 1, accessing address 0x0, in thread darter-1
//! ------ STACK TRACE ------
//! darter(+0x1f03b2)                          addr2line -Cfipe darter 0x1f03b2, with a build of packages/build
//! ------ FUNCTIONS ------
//! server::driver::Driver::begin at server/src/driver.rs:81:9
//! === DARTER BUG REPORT END ===
//! ```
//!
//! The parts that need no memory allocation come first. Finding the names of functions needs some, and the heap may be damaged:
//! this happens in a separate thread, and an alarm ends the process if that hangs.
//!
//! Invariant: before it sets that alarm, the handler only accesses existing memory and makes system calls.

use crate::logging::{self, Target};
use corosensei::stack::DefaultStack;
use rustix::fs::{Mode, OFlags, open};
use std::backtrace::Backtrace;
use std::ffi::{CString, c_int, c_void};
use std::fmt::{self, Write as _};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Largest number of stack frames in a report.
const MOST: usize = 100;
/// Size of the stack for a report. That for signals has 8 KiB, of which the processor's registers may take half.
const STACK: usize = 256 << 10;
/// A longer line takes several writes.
const MAX_WRITE_BYTES: usize = 1024;
/// Time limit in seconds for finding names of functions.
const TIMEOUT: u32 = 10;
const SIGNALS: [c_int; 5] = [
    libc::SIGSEGV,
    libc::SIGBUS,
    libc::SIGFPE,
    libc::SIGILL,
    libc::SIGABRT,
];

/// Log file; None for standard output.
static LOG: OnceLock<Option<CString>> = OnceLock::new();
/// Address at which the program is loaded.
static BASE: AtomicUsize = AtomicUsize::new(0);
static SURVIVES_BUS_ERROR: OnceLock<fn(usize) -> bool> = OnceLock::new();
static IS_ON: AtomicBool = AtomicBool::new(true);
static HAS_CRASHED: AtomicBool = AtomicBool::new(false);

type Frames = [usize; MOST];

/// Installs the handlers that write crash reports. After SIGBUS the handler calls `survives_bus_error` with the address, and goes on if
/// that returns true: a mapped file on a full disk is no reason to crash.
///
/// # Errors
/// A handler can't be installed.
pub fn install(target: &Target, survives_bus_error: fn(usize) -> bool) -> io::Result<()> {
    SURVIVES_BUS_ERROR.get_or_init(|| survives_bus_error);
    let path = match target {
        Target::Stdout => None,
        Target::File(path) => CString::new(path.as_os_str().as_bytes()).ok(),
    };
    let _ = LOG.set(path);
    BASE.store(first_address().unwrap_or(0), Ordering::Relaxed);
    // The first stack trace loads the code for it.
    let _ = frames();
    std::panic::set_hook(Box::new(|panic| tracing::error!("{panic}")));
    SIGNALS.into_iter().try_for_each(handle)
}

/// Turns crash reports on or off (`crash-log-enabled`).
pub fn turn(is_on: bool) {
    IS_ON.store(is_on, Ordering::Relaxed);
}

/// Crashes the process, for DEBUG SEGFAULT.
pub fn fault() {
    // SAFETY: raising a signal touches no memory.
    unsafe { libc::raise(libc::SIGSEGV) };
}

fn first_address() -> Option<usize> {
    let maps = std::fs::read_to_string("/proc/self/maps").ok()?;
    usize::from_str_radix(maps.split('-').next()?, 16).ok()
}

fn handle(signal: c_int) -> io::Result<()> {
    // SAFETY: sigaction is plain data for which zeros are an empty mask and no flags.
    let mut wanted: libc::sigaction = unsafe { std::mem::zeroed() };
    let handler: extern "C" fn(c_int, *const libc::siginfo_t, *const c_void) = on_fault;
    wanted.sa_sigaction = handler as libc::sighandler_t;
    // The stack may have overflowed, so the handler uses another one.
    wanted.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
    // SAFETY: `wanted` outlives the call; the handler keeps this file's invariant.
    match unsafe { libc::sigaction(signal, &raw const wanted, std::ptr::null_mut()) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

extern "C" fn on_fault(signal: c_int, info: *const libc::siginfo_t, _: *const c_void) {
    // SAFETY: the kernel passes a complete siginfo_t, which is valid while the handler runs. It contains an address for
    // faults, and an arbitrary number for other signals.
    let (code, address) = unsafe { ((*info).si_code, (*info).si_addr() as usize) };
    if signal == libc::SIGBUS
        && SURVIVES_BUS_ERROR
            .get()
            .is_some_and(|survives| survives(address))
    {
        return;
    }
    // SAFETY: the call accesses no memory. A second signal of the same kind ends the process.
    unsafe { libc::signal(signal, libc::SIG_DFL) };
    if IS_ON.load(Ordering::Relaxed) && !HAS_CRASHED.swap(true, Ordering::SeqCst) {
        match DefaultStack::new(STACK) {
            Ok(stack) => corosensei::on_stack(stack, || report(signal, code, address)),
            Err(_) => report(signal, code, address),
        }
    }
    // SAFETY: the call accesses no memory. The signal is delivered when the handler returns, and its default action ends the
    // process.
    unsafe { libc::raise(signal) };
}

/// Not inlined, as its variables would then be on the stack for signals.
#[inline(never)]
fn report(signal: c_int, code: c_int, address: usize) {
    // A shutdown would cut the report short, and save data that may be damaged.
    for request in [libc::SIGTERM, libc::SIGINT] {
        // SAFETY: the call accesses no memory.
        unsafe { libc::signal(request, libc::SIG_IGN) };
    }
    let frames = frames();
    let mut log = Log::open();
    let version = env!("CARGO_PKG_VERSION");
    log.heading("=== DARTER BUG REPORT START: Cut & paste starting from here ===");
    log.line(format_args!(
        "Darter {version} crashed by signal: {signal}, si_code: {code}, accessing address {address:#x}"
    ));
    log.heading("------ STACK TRACE ------");
    let base = BASE.load(Ordering::Relaxed);
    for frame in shown(&frames) {
        log.line(format_args!("darter(+{:#x})", frame.wrapping_sub(base)));
    }
    // SAFETY: these calls access no memory. Without a handler the alarm ends the process.
    unsafe {
        libc::signal(libc::SIGALRM, libc::SIG_DFL);
        libc::alarm(TIMEOUT);
    }
    log.heading("------ FUNCTIONS ------");
    let stack = Backtrace::force_capture();
    let names = std::thread::Builder::new().spawn(move || write_names(&stack));
    let _ = names.map(std::thread::JoinHandle::join);
    log.heading("=== DARTER BUG REPORT END ===");
}

// The unwinder that the standard library links. Unlike `Backtrace`, it allocates no memory and tells the addresses.
unsafe extern "C" {
    fn _Unwind_Backtrace(
        visit: extern "C" fn(*mut c_void, &mut Frames) -> c_int,
        frames: &mut Frames,
    ) -> c_int;
    fn _Unwind_GetIP(context: *mut c_void) -> usize;
}

fn frames() -> Frames {
    const GO_ON: c_int = 0;
    const END_OF_STACK: c_int = 5;
    extern "C" fn note(context: *mut c_void, frames: &mut Frames) -> c_int {
        let Some(free) = frames.iter_mut().find(|frame| **frame == 0) else {
            return END_OF_STACK;
        };
        // SAFETY: the unwinder's context is valid during this call.
        *free = unsafe { _Unwind_GetIP(context) };
        GO_ON
    }
    let mut frames = [0; MOST];
    // SAFETY: the unwinder only passes `frames` on to `note`, before it returns.
    unsafe { _Unwind_Backtrace(note, &mut frames) };
    frames
}

fn shown(frames: &Frames) -> impl Iterator<Item = usize> {
    frames.iter().copied().take_while(|frame| *frame != 0)
}

fn write_names(stack: &Backtrace) {
    let mut log = Log::open();
    // The text numbers the functions, and with debug information has a second line for the file of each.
    let text = stack.to_string();
    let mut lines = text.lines().map(str::trim_start).take(2 * MOST).peekable();
    while let Some(line) = lines.next() {
        let function = line.split_once(": ").map_or(line, |(_, name)| name);
        match lines.next_if(|next| next.starts_with("at ")) {
            Some(place) => log.line(format_args!("{function} {place}")),
            None => log.line(format_args!("{function}")),
        }
    }
}

/// The log file, written without allocating memory.
struct Log {
    /// None for standard output.
    file: Option<OwnedFd>,
    /// Other threads still log, so a line that took several writes could have their lines within it.
    pending: [u8; MAX_WRITE_BYTES],
    pending_bytes: usize,
}

impl Log {
    fn open() -> Log {
        let flags = OFlags::WRONLY | OFlags::APPEND | OFlags::CREATE | OFlags::CLOEXEC;
        let path = LOG.get().and_then(Option::as_ref);
        Log {
            file: path
                .and_then(|path| open(path.as_c_str(), flags, Mode::from_raw_mode(0o644)).ok()),
            pending: [0; MAX_WRITE_BYTES],
            pending_bytes: 0,
        }
    }

    fn descriptor(&self) -> BorrowedFd<'_> {
        self.file
            .as_ref()
            .map_or(rustix::stdio::stdout(), OwnedFd::as_fd)
    }

    fn heading(&mut self, text: &str) {
        if logging::is_legacy() {
            self.line(format_args!(""));
        }
        self.line(format_args!("{text}"));
    }

    fn line(&mut self, text: fmt::Arguments<'_>) {
        // `write_str` never fails.
        let _ = if logging::is_legacy() {
            writeln!(self, "{text}")
        } else {
            logging::write_warning(self, text)
        };
        self.flush();
    }

    fn flush(&mut self) {
        // There is no other place to report a failed write.
        let _ = rustix::io::write(self.descriptor(), &self.pending[..self.pending_bytes]);
        self.pending_bytes = 0;
    }
}

impl fmt::Write for Log {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for byte in text.bytes() {
            if self.pending_bytes == MAX_WRITE_BYTES {
                self.flush();
            }
            self.pending[self.pending_bytes] = byte;
            self.pending_bytes += 1;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixDatagram;

    #[test]
    fn a_line_takes_one_write_unless_it_is_very_long() {
        let (writer, reader) = UnixDatagram::pair().expect("a pair of sockets");
        let mut log = Log {
            file: Some(writer.into()),
            ..Log::open()
        };
        let next_write = || {
            let mut bytes = [0; 2 * MAX_WRITE_BYTES];
            let length = reader.recv(&mut bytes).expect("a datagram");
            String::from_utf8_lossy(&bytes[..length]).into_owned()
        };
        let signal = libc::SIGABRT;
        log.line(format_args!("signal {signal}, in a thread"));
        let line = next_write();
        assert!(line.contains("signal 6, in a thread") && line.ends_with('\n'));

        let long = "x".repeat(MAX_WRITE_BYTES + 1);
        log.line(format_args!("{long}"));
        assert!((next_write() + &next_write()).contains(&long));
    }
}
