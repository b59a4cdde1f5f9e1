//! The user's request for the switch, and the watch over the source after it.

use super::changes::ANY_DB;
use super::copier::Copier;
use super::counters::Counters;
use super::feed::{Feed, Way};
use super::streams::Scope;
use crate::key_list::KeyList;
use crate::live::Result;
use crate::{complain, say};
use nix::sys::signal::{SigSet, Signal};
use runtime::clock::Instant;
use std::io::{IsTerminal, stdin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub(super) struct Switch {
    is_requested: Arc<AtomicBool>,
    /// True once the user was asked.
    is_offered: Arc<AtomicBool>,
}

impl Switch {
    /// Waits for SIGUSR1 or an empty line in the background. Must be called before any other thread starts.
    pub(super) fn listen(is_requested: bool) -> Result<Switch, String> {
        // A background job that reads from its terminal then gets an error, instead of being stopped.
        (Signal::SIGUSR1 | Signal::SIGTTIN | Signal::SIGTSTP)
            .thread_block()
            .map_err(|error| format!("can't handle signals: {error}"))?;
        std::thread::spawn(|| {
            while SigSet::from(Signal::SIGTSTP).wait().is_ok() {
                complain(
                    "A suspended import would fill the source's memory with messages. End it instead: the same command continues it",
                );
            }
        });
        let switch = Switch {
            is_requested: Arc::new(is_requested.into()),
            is_offered: Arc::default(),
        };
        if !is_requested {
            let is_offered = switch.is_offered.clone();
            // People also press Enter to see whether a program is alive.
            let is_piped = !stdin().is_terminal();
            let counts = move || is_piped || is_offered.load(Ordering::Relaxed);
            switch.request_after(|| SigSet::from(Signal::SIGUSR1).wait().is_ok());
            switch.request_after(move || {
                stdin()
                    .lines()
                    .map_while(Result::ok)
                    .any(|line| line.trim().is_empty() && counts())
            });
        }
        Ok(switch)
    }

    fn request_after(&self, wait: impl FnOnce() -> bool + Send + 'static) {
        let is_requested = self.is_requested.clone();
        std::thread::spawn(move || {
            if wait() {
                say("Switching");
                is_requested.store(true, Ordering::Relaxed);
            }
        });
    }

    pub(super) fn offer(&self) {
        self.is_offered.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_requested(&self) -> bool {
        self.is_requested.load(Ordering::Relaxed)
    }
}

/// Reports the writes that the source gets within `time`. Returns true if there were any. They are not copied, as the target
/// may have newer ones.
pub(super) fn report_late_writes(
    copier: &mut Copier,
    feed: &Feed,
    mut counters: Counters,
    time: Duration,
) -> bool {
    // The verdict has said that such a source shows no writes.
    if !counters.are_known && feed.way == Way::Passes {
        return false;
    }
    if !time.is_zero() {
        say(format_args!(
            "Watching the source for later writes, for {} s",
            time.as_secs()
        ));
    }
    let began = Instant::now();
    let mut has_writes = false;
    while began.elapsed() < time {
        std::thread::sleep(Duration::from_secs(1));
        match report_new_writes(copier, feed, &mut counters) {
            Ok(has_new) => has_writes |= has_new,
            Err(trouble) => {
                complain(format_args!(
                    "{}. The source is not watched any more",
                    String::from(trouble)
                ));
                break;
            }
        }
    }
    has_writes
}

fn report_new_writes(copier: &mut Copier, feed: &Feed, counters: &mut Counters) -> Result<bool> {
    let now = counters.read_again(&mut copier.source)?;
    let commands = now.writes_since(counters);
    *counters = now;
    // Keys are also announced when they expire.
    if counters.are_known && commands.is_empty() {
        return Ok(false);
    }
    feed.catch_up()?;
    let mut keys = feed.changes().take(usize::MAX);
    if !copier.source.selection.is_whole() && feed.way != Way::Passes {
        // The writers of the other keys go on.
        keys = copier.changed(&keys, Scope::of(&commands, feed.way))?;
        if keys.is_empty() && !commands.iter().any(|name| feed.way.misses_keys_of(name)) {
            return Ok(false);
        }
    }
    let mut list = KeyList::default();
    keys.iter()
        .for_each(|key| list.add(&key.name, if key.db == ANY_DB { 0 } else { key.db }));
    match counters.are_known {
        true => say(format_args!(
            "NOT COPIED: the source ran {} after the switch{list}",
            commands.join(", ").to_uppercase()
        )),
        false if keys.is_empty() => return Ok(false),
        false => say(format_args!(
            "NOT COPIED: changed or expired on the source after the switch{list}"
        )),
    }
    Ok(true)
}
