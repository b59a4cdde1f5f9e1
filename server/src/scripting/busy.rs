//! Scripts that have run for longer than `busy-reply-threshold`, as all cores see them.
//!
//! A slow script has an entry in a shared list, and updates it whenever it is suspended. Any core can ask there for its
//! termination.
//!
//! Scripts that share cores count only their own time, so many runaways would take many times the threshold to become slow. A script
//! is **overdue** if it began longer ago than the threshold. Of the overdue scripts on several shards only one goes on, which has the
//! **precedence**. Once any script is slow, clients get BUSY anyway: then all overdue scripts go on, and are slow, too.

use engine::command::args::OwnedArgs;
use engine::order::Irreversible;
use engine::shard::tracking;
use parking_lot::Mutex;
use reports::records::identity::ClientIdentity;
use runtime::clock::Instant;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Kind of command that runs Lua code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// EVAL, EVALSHA and their read-only variants.
    Script,
    /// FCALL and FCALL_RO.
    Function,
}

impl Origin {
    /// The command that has the subcommands KILL and UNDO for such code.
    pub fn command(self) -> &'static str {
        match self {
            Origin::Script => "SCRIPT",
            Origin::Function => "FUNCTION",
        }
    }
}

/// A request to end a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kill {
    /// End it unless it has written.
    Plain,
    /// End it, and undo its writes.
    Undo,
}

/// Result of SCRIPT KILL or FUNCTION KILL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Killed {
    /// The script will terminate.
    Yes,
    /// No slow script is running.
    NotBusy,
    /// The script has written, so only UNDO can terminate it.
    NeedsUndo,
    /// The script has written, and nothing can terminate it.
    Unkillable,
    /// The script has written, and belongs to a user whose writes the client may not undo.
    Foreign,
    /// The script has written, and that can't be undone.
    Irreversible(Irreversible),
    /// The running script is a function and SCRIPT KILL was called, or the reverse. Holds the error for that.
    Other(&'static str),
}

/// The slow function that FUNCTION STATS reports.
#[derive(Clone)]
pub struct RunningFunction {
    /// Arguments of the command, of which the second is the function's name.
    pub words: OwnedArgs,
    /// Start of the function.
    pub began: Instant,
}

/// A script or function that has run for long.
#[derive(Clone, Debug)]
pub struct SlowScript {
    /// Script or function.
    pub origin: Origin,
    /// The script's digest, or the function's name.
    pub name: String,
    /// Start of its run.
    pub began: Instant,
    /// True once it has called a command that writes.
    pub has_written: bool,
    /// Reason why its writes can't be undone; None if they can, or if there are none.
    pub irreversible: Option<Irreversible>,
    /// Its client; None for a script from a primary or an AOF.
    pub client: Option<tracking::Origin>,
    /// That client, once its core has named it.
    pub identity: Option<ClientIdentity>,
    /// Name of its user; None if that user may do everything.
    pub user: Option<Box<[u8]>>,
}

impl SlowScript {
    /// Error reply to other clients. It names SHUTDOWN NOSAVE, as Redis does, only if nothing else ends the script.
    fn busy_error(&self) -> &'static str {
        match (self.origin, self.irreversible) {
            (Origin::Script, None) => {
                "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SCRIPT UNDO."
            }
            (Origin::Function, None) => {
                "BUSY Redis is busy running a script. You can only call FUNCTION KILL or FUNCTION UNDO."
            }
            (Origin::Script, Some(_)) => {
                "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
            }
            (Origin::Function, Some(_)) => {
                "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
            }
        }
    }
}

/// Identifies an entry of [`Busy`]. A core can have several suspended scripts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct SlowId(u64);

struct Entry {
    id: SlowId,
    script: SlowScript,
    function: Option<RunningFunction>,
    kill: Option<Kill>,
}

/// Slow scripts of all cores.
#[derive(Default)]
pub struct Busy {
    /// In the order in which they became slow, which is the order of their ids.
    entries: Mutex<Vec<Entry>>,
    /// Number of entries, so that no lock is needed while there are none.
    count: AtomicUsize,
    /// True if the process ends, and waits for the locks of all keys.
    is_ending: AtomicBool,
    /// True while an overdue script has the precedence.
    is_precedence_taken: AtomicBool,
}

impl Busy {
    /// Kind of the slow script that keeps the server busy; None if there is none.
    #[inline]
    pub fn origin(&self) -> Option<Origin> {
        if self.count.load(Ordering::Relaxed) == 0 {
            return None;
        }
        self.first_origin()
    }

    #[cold]
    fn first_origin(&self) -> Option<Origin> {
        self.entries.lock().first().map(|entry| entry.script.origin)
    }

    /// Error reply to other clients while a slow script keeps the server busy; None if there is none.
    pub fn error(&self) -> Option<&'static str> {
        self.origin()?;
        let entries = self.entries.lock();
        entries.first().map(|entry| entry.script.busy_error())
    }

    /// The scripts that have exceeded `busy-reply-threshold`, in that order. Any thread may call this.
    pub fn slow_scripts(&self) -> Vec<SlowScript> {
        self.entries
            .lock()
            .iter()
            .map(|entry| entry.script.clone())
            .collect()
    }

    /// Records that the process ends. It does not wait for slow scripts.
    pub fn begin_end(&self) {
        self.is_ending.store(true, Ordering::Release);
    }

    /// True if suspended scripts must not continue, as the process ends while one is slow. None of their writes is logged.
    pub fn is_abandoned(&self) -> bool {
        self.is_ending.load(Ordering::Acquire) && self.origin().is_some()
    }

    /// Returns false if another script has the precedence.
    pub(super) fn take_precedence(&self) -> bool {
        !self.is_precedence_taken.swap(true, Ordering::Relaxed)
    }

    /// For the end of the script that has the precedence.
    pub(super) fn release_precedence(&self) {
        self.is_precedence_taken.store(false, Ordering::Relaxed);
    }

    /// True while overdue scripts without the precedence have to wait.
    pub(super) fn defers_overdue(&self) -> bool {
        self.is_precedence_taken.load(Ordering::Relaxed) && self.origin().is_none()
    }

    /// Publishes that a script is slow, until [`Busy::remove`].
    pub(super) fn add(&self, script: SlowScript, function: Option<RunningFunction>) -> SlowId {
        let mut entries = self.entries.lock();
        let id = SlowId(entries.last().map_or(0, |last| last.id.0 + 1));
        entries.push(Entry {
            id,
            script,
            function,
            kill: None,
        });
        self.count.store(entries.len(), Ordering::Release);
        id
    }

    /// Lets a slow script update its entry. Returns the request to end it, if there is one.
    pub(super) fn update(&self, id: SlowId, update: impl FnOnce(&mut SlowScript)) -> Option<Kill> {
        let mut entries = self.entries.lock();
        let entry = entries.iter_mut().find(|entry| entry.id == id)?;
        update(&mut entry.script);
        entry.kill
    }

    /// Names the client of the slow scripts that come from this connection.
    pub(super) fn name_client(&self, client: Option<tracking::Origin>, identity: &ClientIdentity) {
        for entry in self.entries.lock().iter_mut() {
            if client.is_some() && entry.script.client == client {
                entry.script.identity = Some(identity.clone());
            }
        }
    }

    /// A slow function, if one is running.
    pub fn running(&self) -> Option<RunningFunction> {
        self.entries
            .lock()
            .iter()
            .find_map(|entry| entry.function.clone())
    }

    /// Removes a script that has ended.
    #[cold]
    pub(super) fn remove(&self, id: SlowId) {
        let mut entries = self.entries.lock();
        entries.retain(|entry| entry.id != id);
        self.count.store(entries.len(), Ordering::Release);
    }

    /// Requests the termination of the first slow script of this kind that allows it. `may_undo` tells whether the client may take
    /// back the writes of a script.
    pub fn kill(
        &self,
        origin: Origin,
        kill: Kill,
        may_undo: impl Fn(&SlowScript) -> bool,
    ) -> Killed {
        let mut entries = self.entries.lock();
        let mut answer = entries.first().map_or(Killed::NotBusy, |entry| {
            Killed::Other(entry.script.busy_error())
        });
        for entry in entries
            .iter_mut()
            .filter(|entry| entry.script.origin == origin)
        {
            // Without that permission UNDO acts as KILL, as the script may still write before it sees the request.
            let granted = if may_undo(&entry.script) {
                kill
            } else {
                Kill::Plain
            };
            answer = match (kill, entry.script.irreversible) {
                (Kill::Plain, Some(_)) => Killed::Unkillable,
                (Kill::Plain, None) if entry.script.has_written => Killed::NeedsUndo,
                (Kill::Undo, Some(reason)) => Killed::Irreversible(reason),
                _ if granted == Kill::Plain && entry.script.has_written => Killed::Foreign,
                // This script is ending already, so the request goes on to the next slow script.
                _ if entry.kill == Some(granted) => Killed::Yes,
                _ => {
                    entry.kill = Some(granted);
                    return Killed::Yes;
                }
            };
        }
        answer
    }
}
