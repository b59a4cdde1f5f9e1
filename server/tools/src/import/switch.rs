//! The user's request for the switch, and the watch over the source after it.

use super::changes::ANY_DB;
use super::copier::Copier;
use super::feed::{Feed, Way};
use super::fingerprints::{Fingerprints, Written};
use super::streams::Scope;
use crate::key_list::KeyList;
use crate::live::counters::{Counters, changes_definitions};
use crate::live::{Key, Result};
use crate::{complain, say};
use data::ordered::OrderedSet;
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
    let at_switch = AtSwitch {
        fingerprints: copier.notes.fingerprints.take(),
        evictions: counters.evictions,
    };
    while began.elapsed() < time {
        std::thread::sleep(Duration::from_secs(1));
        match report_new_writes(copier, feed, &at_switch, &mut counters) {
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

/// The source's state at the switch.
struct AtSwitch {
    fingerprints: Fingerprints,
    evictions: u64,
}

fn report_new_writes(
    copier: &mut Copier,
    feed: &Feed,
    at_switch: &AtSwitch,
    counters: &mut Counters,
) -> Result<bool> {
    let now = counters.read_again(&mut copier.source)?;
    let commands = now.writes_since(counters);
    *counters = now;
    // Keys are also announced when they expire.
    if counters.are_known && commands.is_empty() {
        return Ok(false);
    }
    feed.catch_up()?;
    let announced = feed.changes().take(usize::MAX);
    let tell = |verdict: &str, keys: &[Key]| {
        let mut list = KeyList::default();
        keys.iter()
            .for_each(|key| list.add(&key.name, if key.db == ANY_DB { 0 } else { key.db }));
        if counters.are_known {
            let commands = commands.join(", ").to_uppercase();
            say(format_args!(
                "{verdict}: the source ran {commands} after the switch{list}"
            ));
        } else {
            say(format_args!(
                "{verdict}: changed or expired on the source after the switch{list}"
            ));
        }
    };
    if copier.source.selection.is_whole() {
        let has_writes = counters.are_known || !announced.is_empty();
        if has_writes {
            tell("NOT COPIED", &announced);
        }
        return Ok(has_writes);
    }
    // The writers of the other keys go on.
    let suspects = copier.suspects(&announced, Scope::of(&commands, feed.way))?;
    let differing = OrderedSet::from_iter(copier.changed(&suspects)?);
    let present = copier.notes.fingerprints.take();
    let names = OrderedSet::from_iter(announced.iter().map(|key| &key.name));
    let has_evicted = counters.evictions != at_switch.evictions;
    let mut written = Vec::new();
    let mut doubtful = Vec::new();
    for key in suspects {
        let is_announced = names.contains(&&key.name);
        match present.written_since(&at_switch.fingerprints, &key, is_announced, has_evicted) {
            Written::No => {}
            Written::Yes if differing.contains(&key) => written.push(key),
            // Equal sides may each have got the same write, or have only expired the same field.
            Written::Yes | Written::Perhaps => doubtful.push(key),
        }
    }
    if !written.is_empty() {
        tell("NOT COPIED", &written);
    }
    let has_doubts = !doubtful.is_empty()
        || feed.way == Way::Passes
        || commands
            .iter()
            .any(|name| feed.way.misses_keys_of(name) || changes_definitions(name));
    if has_doubts {
        tell("PERHAPS NOT COPIED", &doubtful);
    }
    Ok(has_doubts || !written.is_empty())
}
