//! Sequential model of a server with a single thread, against which histories are checked.

use super::command::{Command, KEYS, KeyNumber, Operation};
use super::following::{HOPS, number};
use super::program::{FAILED, Program, Step};

/// Largest number of clients in a run.
pub(super) const CLIENTS: usize = 4;

/// The keys, watches and blocked clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub(super) struct Model {
    values: [Option<i64>; KEYS],
    watches: [Watches; CLIENTS],
    /// Blocked clients in order of arrival.
    waiting: Queue<CLIENTS>,
    /// Keys that the current unit has written, and whose waiting clients were not served yet.
    ready: Queue<KEYS>,
}

/// Distinct numbers below `N`, in the order in which they were first added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Queue<const N: usize>([Option<u8>; N]);

impl<const N: usize> Default for Queue<N> {
    fn default() -> Self {
        Queue([None; N])
    }
}

impl<const N: usize> Queue<N> {
    fn numbers(self) -> impl Iterator<Item = usize> {
        self.0
            .into_iter()
            .map_while(|number| number.map(usize::from))
    }

    fn contains(self, number: usize) -> bool {
        self.0.contains(&Some(number as u8))
    }

    fn add(&mut self, number: usize) {
        if !self.contains(number) {
            self.0[self.numbers().count()] = Some(number as u8);
        }
    }

    fn remove(&mut self, number: usize) {
        if let Some(place) = self.numbers().position(|other| other == number) {
            self.0.copy_within(place + 1.., place);
            self.0[N - 1] = None;
        }
    }
}

/// Watched keys of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
struct Watches {
    /// One bit for each key.
    keys: u8,
    changed: bool,
}

impl Model {
    /// Values of the keys.
    pub(super) fn values(&self) -> [Option<i64>; KEYS] {
        self.values
    }

    /// Runs `operation` for `client`, and appends the reply to `out`.
    pub(super) fn apply(&mut self, client: usize, operation: &Operation, out: &mut Vec<u8>) {
        match operation {
            Operation::Run(command) => self.run(command, out),
            Operation::Watch(keys) => {
                keys.iter()
                    .for_each(|key| self.watches[client].keys |= 1 << key);
                out.extend_from_slice(b"+OK\r\n");
            }
            Operation::Unwatch => {
                self.watches[client] = Watches::default();
                out.extend_from_slice(b"+OK\r\n");
            }
            Operation::Exec(commands) => {
                if std::mem::take(&mut self.watches[client]).changed {
                    return out.extend_from_slice(b"*-1\r\n");
                }
                array(commands.len(), out);
                commands.iter().for_each(|command| self.run(command, out));
            }
            Operation::StandStill(commands) => {
                array(commands.len() + 1, out);
                commands.iter().for_each(|command| self.run(command, out));
                self.run(&Command::MGet((0..KEYS).collect()), out);
            }
        }
    }

    fn run(&mut self, command: &Command, out: &mut Vec<u8>) {
        match command {
            Command::Get(key) => bulk_number(self.values[*key], out),
            Command::Set(key, value) => {
                self.put(*key, *value);
                ok(out);
            }
            Command::Incr(key) => {
                let value = self.values[*key].unwrap_or(0) + 1;
                self.put(*key, value);
                integer(value, out);
            }
            Command::Del(keys) => {
                let gone = keys.iter().filter(|key| self.take(**key).is_some()).count();
                integer(gone as i64, out);
            }
            Command::Exists(keys) => {
                integer(
                    keys.iter()
                        .filter(|key| self.values[**key].is_some())
                        .count() as i64,
                    out,
                );
            }
            Command::MGet(keys) => {
                array(keys.len(), out);
                keys.iter()
                    .for_each(|key| bulk_number(self.values[*key], out));
            }
            Command::MSet(pairs) => {
                pairs.iter().for_each(|(key, value)| self.put(*key, *value));
                ok(out);
            }
            Command::MSetNx(pairs) => {
                let free = pairs.iter().all(|(key, _)| self.values[*key].is_none());
                if free {
                    pairs.iter().for_each(|(key, value)| self.put(*key, *value));
                }
                integer(free.into(), out);
            }
            Command::Rename(from, to) => match self.take(*from) {
                Some(value) => {
                    self.put(*to, value);
                    ok(out);
                }
                None => out.extend_from_slice(b"-ERR no such key\r\n"),
            },
            Command::RenameNx(from, to) => match self.values[*from] {
                None => out.extend_from_slice(b"-ERR no such key\r\n"),
                Some(value) => {
                    let free = self.values[*to].is_none();
                    if free {
                        self.take(*from);
                        self.put(*to, value);
                    }
                    integer(free.into(), out);
                }
            },
            Command::Copy(from, to) => match (self.values[*from], self.values[*to]) {
                (Some(value), None) => {
                    self.put(*to, value);
                    integer(1, out);
                }
                _ => integer(0, out),
            },
            Command::Follow(key) => {
                let mut value = self.values[*key];
                array(HOPS + 1, out);
                bulk_number(value, out);
                for _ in 0..HOPS {
                    value = value.and_then(|value| self.values[number(value, KEYS)]);
                    bulk_number(value, out);
                }
                if let Some(value) = value {
                    self.put(*key, value);
                }
            }
            // Blocking commands don't wait within MULTI.
            Command::Take(_) | Command::Look(_) => {
                if !self.attempt(command, out) {
                    out.extend_from_slice(b"*-1\r\n");
                }
            }
            Command::Shift(..) => {
                if !self.attempt(command, out) {
                    out.extend_from_slice(b"$-1\r\n");
                }
            }
            Command::Program(program) => self.run_program(program, out),
            Command::DbSize => integer(self.values.iter().flatten().count() as i64, out),
            Command::FlushDb => {
                for key in 0..KEYS {
                    self.take(key);
                }
                ok(out);
            }
        }
    }

    /// Runs the steps of a program. If one fails, the previous changes stay.
    fn run_program(&mut self, program: &Program, out: &mut Vec<u8>) {
        let start = out.len();
        let replies = program.steps.iter().filter(|step| **step != Step::Pause);
        array(replies.count(), out);
        for step in &program.steps {
            match step {
                Step::Run(command) => self.run(command, out),
                Step::Named(key) => match self.values[*key] {
                    Some(value) => self.run(&Command::Incr(number(value, KEYS)), out),
                    None => bulk(None, out),
                },
                Step::Pause => {}
                Step::Fail => {
                    out.truncate(start);
                    return out.extend_from_slice(FAILED);
                }
            }
        }
    }

    /// Evicts a key. Returns false if it does not exist.
    pub(super) fn evict(&mut self, key: KeyNumber) -> bool {
        self.take(key).is_some()
    }

    /// Runs a blocking command. Returns false if it has to wait.
    pub(super) fn attempt(&mut self, command: &Command, out: &mut Vec<u8>) -> bool {
        match command {
            Command::Take(keys) | Command::Look(keys) => {
                let mut found = keys.clone();
                found.retain(|key| self.values[*key].is_some());
                if found.is_empty() {
                    return false;
                }
                let takes = matches!(command, Command::Take(_));
                if takes {
                    found.truncate(1);
                }
                array(2 * found.len(), out);
                for key in &found {
                    bulk(Some(name(*key)), out);
                    bulk_number(self.values[*key], out);
                }
                if takes {
                    self.take(found[0]);
                }
                true
            }
            Command::Shift(from, to) => {
                let Some(value) = self.values[*from] else {
                    return false;
                };
                if from != to {
                    self.take(*from);
                    self.put(*to, value);
                }
                bulk_number(Some(value), out);
                true
            }
            _ => false,
        }
    }

    /// True if a client is blocked.
    pub(super) fn waits(&self, client: usize) -> bool {
        self.waiting.contains(client)
    }

    /// The blocked clients in order of arrival.
    pub(super) fn waiting(&self) -> impl Iterator<Item = usize> + use<> {
        self.waiting.numbers()
    }

    pub(super) fn begin_wait(&mut self, client: usize) {
        self.waiting.add(client);
    }

    pub(super) fn end_wait(&mut self, client: usize) {
        self.waiting.remove(client);
    }

    /// Takes the next key whose waiting clients have to be served.
    pub(super) fn take_ready(&mut self) -> Option<KeyNumber> {
        let key = self.ready.numbers().next()?;
        self.ready.remove(key);
        Some(key)
    }

    fn put(&mut self, key: KeyNumber, value: i64) {
        self.values[key] = Some(value);
        self.ready.add(key);
        self.touch(key);
    }

    fn take(&mut self, key: KeyNumber) -> Option<i64> {
        let taken = self.values[key].take();
        if taken.is_some() {
            self.touch(key);
        }
        taken
    }

    fn touch(&mut self, key: KeyNumber) {
        for watches in &mut self.watches {
            watches.changed |= watches.keys & 1 << key != 0;
        }
    }
}

fn ok(out: &mut Vec<u8>) {
    out.extend_from_slice(b"+OK\r\n");
}

fn integer(value: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(format!(":{value}\r\n").as_bytes());
}

fn array(len: usize, out: &mut Vec<u8>) {
    out.extend_from_slice(format!("*{len}\r\n").as_bytes());
}

/// Name of a key in replies.
pub(super) fn name(key: KeyNumber) -> String {
    format!("k{key}")
}

fn bulk_number(value: Option<i64>, out: &mut Vec<u8>) {
    bulk(value.map(|value| value.to_string()), out);
}

fn bulk(value: Option<String>, out: &mut Vec<u8>) {
    match value {
        Some(text) => out.extend_from_slice(format!("${}\r\n{text}\r\n", text.len()).as_bytes()),
        None => out.extend_from_slice(b"$-1\r\n"),
    }
}
