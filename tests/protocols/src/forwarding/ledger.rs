//! The record of all commands, their runs and their replies, with the checks of these.

use std::collections::BTreeMap;

use engine::resp::elements::{array_elements, integer};

use super::changes::{KEYS, tag_of};
use super::{Failure, Violation};

/// Kind of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Read,
    /// Adds an element to each key.
    Write,
    /// A write that needs its text at the owner, and its whole slot.
    Script,
    /// A write in a transaction.
    Transaction {
        is_watched: bool,
    },
    /// Takes an element, and waits for one for this number of milliseconds, or for ever.
    Pop(Option<i64>),
    Watch,
    Unwatch,
    /// Counts the primaries.
    Everywhere,
    Wait,
}

impl Kind {
    pub(super) fn writes(self) -> bool {
        matches!(
            self,
            Kind::Write | Kind::Script | Kind::Transaction { .. } | Kind::Pop(_)
        )
    }
}

/// A server between two of its restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) server: usize,
    pub(super) restarts: u64,
}

/// A command of a client.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) client: usize,
    pub(super) kind: Kind,
    pub(super) keys: Vec<usize>,
    /// The keys that it has written.
    written: Vec<usize>,
    /// The processes that have run it, and have reported no copy to its client since.
    pub(super) uncopied: Vec<Process>,
    pub(super) reply: Option<Reply>,
}

/// The meaning of a reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// The numbers of its runs, one for each key.
    Ran(Vec<usize>),
    NoEffect,
    Uncertain,
}

/// The access of a command to a key.
#[derive(Clone, Copy, Debug)]
struct Run {
    command: usize,
    key: usize,
}

/// The past of a client, for each part of the data within which its order is kept.
#[derive(Clone, Default)]
struct Past {
    /// The latest command that has written.
    writer: [usize; KEYS],
    /// The last runs in the replies that it has read.
    last_run: [usize; KEYS],
    last_write: [usize; KEYS],
    /// For each key, the number of runs up to its last acknowledged write.
    acknowledged: [usize; KEYS],
}

#[derive(Default)]
pub(super) struct Ledger {
    /// `plain-ordered`. Without it only the order within each slot is checked.
    pub(super) is_ordered: bool,
    /// True if no server or link fails.
    pub(super) is_calm: bool,
    pub(super) commands: Vec<Entry>,
    runs: Vec<Run>,
    pasts: Vec<Past>,
    /// The latest command that has written, by client, server and scope.
    writers_on_servers: BTreeMap<(usize, usize, usize), usize>,
    pub(super) failure: Option<Failure>,
}

impl Ledger {
    pub(super) fn fail(&mut self, violation: Violation, details: String) {
        self.failure.get_or_insert(Failure { violation, details });
    }

    pub(super) fn blame(&mut self, violation: Violation, command: usize) {
        let details = format!("command {command}, {:?}", self.commands[command]);
        self.fail(violation, details);
    }

    /// Number of runs so far, which also serves as the replication offset.
    pub(super) fn offset(&self) -> usize {
        self.runs.len()
    }

    pub(super) fn add(&mut self, client: usize, kind: Kind, keys: Vec<usize>) -> usize {
        let clients = self.pasts.len().max(client + 1);
        self.pasts.resize_with(clients, Past::default);
        self.commands.push(Entry {
            client,
            kind,
            keys,
            written: Vec::new(),
            uncopied: Vec::new(),
            reply: None,
        });
        self.commands.len() - 1
    }

    fn scope(&self, key: usize) -> usize {
        if self.is_ordered { 0 } else { tag_of(key) }
    }

    /// Records that a command accesses a key. Returns the number of the run.
    pub(super) fn run(&mut self, command: usize, key: usize) -> usize {
        let (scope, entry) = (self.scope(key), &mut self.commands[command]);
        if entry.kind.writes() {
            let writer = &mut self.pasts[entry.client].writer[scope];
            *writer = command.max(*writer);
            let violation = match entry.reply {
                _ if entry.written.contains(&key) => Some(Violation::RepeatedWrite),
                Some(Reply::NoEffect) => Some(Violation::WrongReply),
                // It keeps its order only on its own server, see `check_late_write`.
                Some(Reply::Uncertain) => None,
                _ => (*writer > command).then_some(Violation::Overtaking),
            };
            entry.written.push(key);
            if let Some(violation) = violation {
                self.blame(violation, command);
            }
        }
        self.runs.push(Run { command, key });
        self.runs.len() - 1
    }

    /// Checks a write that a server is about to run.
    pub(super) fn check_late_write(&mut self, command: usize, key: usize, server: usize) {
        let entry = &self.commands[command];
        let place = (entry.client, server, self.scope(key));
        let writer = self.writers_on_servers.entry(place).or_default();
        *writer = command.max(*writer);
        if *writer > command && entry.reply == Some(Reply::Uncertain) {
            self.blame(Violation::LateWrite, command);
        }
    }

    /// Checks a read of a copy of `key` that has this number of runs.
    pub(super) fn check_copy(&mut self, command: usize, key: usize, offset: usize) {
        if offset < self.pasts[self.commands[command].client].acknowledged[key] {
            self.blame(Violation::StaleRead, command);
        }
    }

    /// Records that a process has answered a WAIT with 1.
    pub(super) fn note_copy(&mut self, wait: usize, process: Process) {
        let client = self.commands[wait].client;
        for entry in self.commands[..wait]
            .iter_mut()
            .filter(|entry| entry.client == client)
        {
            entry.uncopied.retain(|other| *other != process);
        }
    }

    /// True if an acknowledged write of the last series before a WAIT has no copy. An earlier WAIT
    /// may have reported the loss of older writes.
    fn lacks_copy(&self, wait: usize) -> bool {
        self.commands[..wait]
            .iter()
            .rev()
            .filter(|entry| entry.client == self.commands[wait].client)
            .skip_while(|entry| !entry.kind.writes())
            .take_while(|entry| entry.kind != Kind::Wait)
            .any(|entry| matches!(entry.reply, Some(Reply::Ran(_))) && !entry.uncopied.is_empty())
    }

    /// Records the reply to a command.
    pub(super) fn answer(&mut self, command: usize, bytes: &[u8]) {
        let entry = &self.commands[command];
        let has_code = |code: &str| bytes.starts_with(code.as_bytes());
        let reply = match entry.kind {
            _ if entry.reply.is_some() => return self.blame(Violation::SecondReply, command),
            Kind::Everywhere if has_code("-UNCERTAIN Slots have moved") => Some(Reply::NoEffect),
            _ if self.is_calm && (has_code("-UNCERTAIN") || has_code("-UNAVAILABLE")) => {
                return self.blame(Violation::NeedlessError, command);
            }
            _ if has_code("-UNCERTAIN") => Some(Reply::Uncertain),
            _ if has_code("-UNAVAILABLE") => Some(Reply::NoEffect),
            Kind::Pop(_) if has_code("-UNBLOCKED") => Some(Reply::NoEffect),
            Kind::Pop(Some(_)) | Kind::Transaction { is_watched: true } if has_code("*-1") => {
                Some(Reply::NoEffect)
            }
            Kind::Watch | Kind::Unwatch => has_code("+OK").then_some(Reply::NoEffect),
            Kind::Wait if has_code(":1") && self.lacks_copy(command) => {
                return self.blame(Violation::FalseConfirmation, command);
            }
            Kind::Everywhere | Kind::Wait => has_code(":").then_some(Reply::NoEffect),
            _ => self.runs_in(bytes, command).map(Reply::Ran),
        };
        if reply.is_none() || reply == Some(Reply::NoEffect) && !entry.written.is_empty() {
            let details = format!("{} for command {command}, {entry:?}", bytes.escape_ascii());
            return self.fail(Violation::WrongReply, details);
        }
        if let (Some(Reply::Ran(runs)), true) = (&reply, entry.kind.writes()) {
            for (run, key) in runs.iter().zip(&entry.keys) {
                self.pasts[entry.client].acknowledged[*key] = run + 1;
            }
        }
        self.commands[command].reply = reply;
    }

    /// The runs that a reply names, if they are those of the command's keys.
    fn runs_in(&self, reply: &[u8], command: usize) -> Option<Vec<usize>> {
        let (elements, keys) = (array_elements(reply), &self.commands[command].keys);
        let numbers = elements.iter().zip(keys).map(|(element, key)| {
            let number = integer(element)? as usize;
            let run = self.runs.get(number)?;
            (run.command == command && run.key == *key).then_some(number)
        });
        (elements.len() == keys.len()).then(|| numbers.collect())?
    }

    /// Checks a client's next reply against its earlier ones. A read may run several times, so only
    /// its reply shows which run counts.
    pub(super) fn check_order(&mut self, command: usize) {
        let entry = &self.commands[command];
        let Some(Reply::Ran(runs)) = &entry.reply else {
            return;
        };
        let (before, mut is_early) = (self.pasts[entry.client].clone(), false);
        for (run, key) in runs.iter().zip(&entry.keys) {
            let (scope, past) = (self.scope(*key), &mut self.pasts[entry.client]);
            is_early |= *run < before.last_write[scope];
            past.last_run[scope] = past.last_run[scope].max(*run);
            if entry.kind.writes() {
                is_early |= *run < before.last_run[scope];
                past.last_write[scope] = past.last_write[scope].max(*run);
            }
        }
        if is_early {
            self.blame(Violation::Overtaking, command);
        }
    }
}
