//! Scripts that have run for longer than `busy-reply-threshold`, as all cores see them.
//!
//! Each core publishes the state of its slow script in an atomic byte. Any core can set the flag there that asks for its
//! termination.

use engine::command::args::OwnedArgs;
use parking_lot::Mutex;
use runtime::clock::Instant;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering};

/// Kind of command that runs Lua code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// EVAL, EVALSHA and their read-only variants.
    Script,
    /// FCALL and FCALL_RO.
    Function,
}

impl Origin {
    /// Error reply to other clients while such a script keeps the server busy.
    pub fn busy(self) -> &'static str {
        match self {
            Origin::Script => {
                "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
            }
            Origin::Function => {
                "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
            }
        }
    }
}

/// Bits of a core's published state.
mod shown {
    pub(super) const NOTHING: u8 = 0;
    pub(super) const SCRIPT: u8 = 1;
    pub(super) const FUNCTION: u8 = 2;
    /// The script has written, so SCRIPT KILL can't terminate it.
    pub(super) const WRITTEN: u8 = 4;
    /// A client has requested the script's termination.
    pub(super) const TO_END: u8 = 8;
}

/// Result of SCRIPT KILL or FUNCTION KILL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Killed {
    /// The script will terminate.
    Yes,
    /// No slow script is running.
    NotBusy,
    /// The script has written, so it can't be terminated.
    Unkillable,
    /// The running script is a function and SCRIPT KILL was called, or the reverse.
    Other,
}

/// The slow function that FUNCTION STATS reports.
#[derive(Clone)]
pub struct RunningFunction {
    /// The function's name.
    pub name: Vec<u8>,
    /// Arguments of the command.
    pub words: OwnedArgs,
    /// Start of the function.
    pub began: Instant,
}

/// Slow scripts of all cores.
pub struct Busy {
    running: Mutex<Option<RunningFunction>>,
    count: AtomicUsize,
    cores: Box<[AtomicU8]>,
    /// True if the process ends, and waits for the locks of all keys.
    is_ending: AtomicBool,
}

impl Busy {
    /// Creates the state for a number of cores.
    pub fn new(cores: u16) -> Busy {
        Busy {
            running: Mutex::new(None),
            count: AtomicUsize::new(0),
            is_ending: AtomicBool::new(false),
            cores: (0..cores).map(|_| AtomicU8::new(shown::NOTHING)).collect(),
        }
    }

    /// Kind of the slow script that keeps the server busy; None if there is none.
    pub fn origin(&self) -> Option<Origin> {
        if self.count.load(Ordering::Relaxed) == 0 {
            return None;
        }
        let mut shown = self.cores.iter().map(|core| core.load(Ordering::Acquire));
        shown
            .find(|state| *state != shown::NOTHING)
            .map(|state| match state & shown::FUNCTION {
                0 => Origin::Script,
                _ => Origin::Function,
            })
    }

    /// Records that the process ends. It does not wait for slow scripts.
    pub fn begin_end(&self) {
        self.is_ending.store(true, Ordering::Release);
    }

    /// True if suspended scripts must not continue, as the process ends while one is slow. None of their writes is logged.
    pub fn is_abandoned(&self) -> bool {
        self.origin().is_some() && self.is_ending.load(Ordering::Acquire)
    }

    /// Publishes that a script of `core` is slow. Returns true the first time for each script.
    pub fn show(&self, core: u16, origin: Origin, has_written: bool) -> bool {
        let state = match origin {
            Origin::Script => shown::SCRIPT,
            Origin::Function => shown::FUNCTION,
        };
        let written = if has_written { shown::WRITTEN } else { 0 };
        let former = self.cores[usize::from(core)].fetch_or(state | written, Ordering::AcqRel);
        let begins = former == shown::NOTHING;
        if begins {
            self.count.fetch_add(1, Ordering::AcqRel);
        }
        begins
    }

    /// The slow function, if one is running.
    pub fn running(&self) -> Option<RunningFunction> {
        let running = self.running.lock();
        running.clone()
    }

    /// Sets the function that FUNCTION STATS reports.
    pub fn set_running(&self, running: Option<RunningFunction>) {
        *self.running.lock() = running;
    }

    /// Clears the state of `core` when its script has ended.
    pub fn clear(&self, core: u16) {
        let shown = &self.cores[usize::from(core)];
        // Only this core leaves that state. A write after each script would move the cache line between the cores.
        if shown.load(Ordering::Acquire) == shown::NOTHING {
            return;
        }
        shown.store(shown::NOTHING, Ordering::Release);
        self.set_running(None);
        self.count.fetch_sub(1, Ordering::AcqRel);
    }

    /// True if a client has requested the termination of the script on `core`.
    pub fn is_to_end(&self, core: u16) -> bool {
        self.cores[usize::from(core)].load(Ordering::Acquire) & shown::TO_END != 0
    }

    /// Requests the termination of a slow script of this kind.
    pub fn kill(&self, origin: Origin) -> Killed {
        let wanted = match origin {
            Origin::Script => shown::SCRIPT,
            Origin::Function => shown::FUNCTION,
        };
        let mut came = Killed::NotBusy;
        for core in &self.cores {
            let state = core.load(Ordering::Acquire);
            if state == shown::NOTHING {
                continue;
            }
            came = match state {
                state if state & wanted == 0 => Killed::Other,
                state if state & shown::WRITTEN != 0 => Killed::Unkillable,
                state => {
                    let asked = state | shown::TO_END;
                    // The exchange fails if the script has ended or written meanwhile; then it is left alone.
                    let _ =
                        core.compare_exchange(state, asked, Ordering::AcqRel, Ordering::Acquire);
                    return Killed::Yes;
                }
            };
        }
        came
    }
}
