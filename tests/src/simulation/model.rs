//! Sequential model of a server with a single thread, against which histories are checked.

use super::command::{Command, KEYS, KeyNumber, Operation};
use super::following::{HOPS, number};
use super::message::{Message, Notice, Topics};
use super::program::{FAILED, Program, Step};
use super::server_command::{DIGEST, PARAMETER, ServerCommand};

/// Largest number of clients that contend for the keys.
pub(super) const CLIENTS: usize = 4;
/// Largest number of subscribers. Their numbers follow those of the other clients.
pub(super) const SUBSCRIBERS: usize = 3;

/// All that clients get from a unit.
#[derive(Default)]
pub(super) struct Output {
    pub reply: Vec<u8>,
    pub notices: Vec<Notice>,
}

impl Output {
    pub(super) fn clear(&mut self) {
        self.reply.clear();
        self.notices.clear();
    }

    fn announce(&mut self, key: KeyNumber, event: &'static str) {
        self.notices.push(Notice::Change { key, event });
    }
}

/// The keys, watches, blocked clients, subscriptions, and the registers of [`ServerCommand`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub(super) struct Model {
    values: [Option<i64>; KEYS],
    watches: [Watches; CLIENTS],
    /// Blocked clients in order of arrival.
    waiting: Queue<CLIENTS>,
    /// Keys that the current unit has written, and whose waiting clients were not served yet.
    ready: Queue<KEYS>,
    /// For each of these keys, the bits of those that the same MSET has added.
    ready_together: [u8; KEYS],
    topics: [Topics; CLIENTS + SUBSCRIBERS],
    parameter: i64,
    function: Option<i64>,
    is_script_loaded: bool,
    /// True while the current unit has selected the database without keys.
    is_elsewhere: bool,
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

    /// Version of the function, if it is loaded.
    pub(super) fn function(&self) -> Option<i64> {
        self.function
    }

    /// Subscriptions of a client.
    pub(super) fn topics(&self, client: usize) -> Topics {
        self.topics[client]
    }

    /// Runs `operation` for `client`, and appends its reply and its notices to `out`.
    pub(super) fn apply(&mut self, client: usize, operation: &Operation, out: &mut Output) {
        match operation {
            Operation::Run(Command::Server(ServerCommand::Subscribe(topic))) => {
                self.topics[client].add(*topic);
                integer(self.topics[client].reported_count(*topic).into(), out);
            }
            Operation::Run(Command::Server(ServerCommand::Unsubscribe(topic))) => {
                self.topics[client].remove(*topic);
                integer(self.topics[client].reported_count(*topic).into(), out);
            }
            Operation::Run(command) => self.run(command, out),
            Operation::Watch(keys) => {
                keys.iter()
                    .for_each(|key| self.watches[client].keys |= 1 << key);
                out.reply.extend_from_slice(b"+OK\r\n");
            }
            Operation::Unwatch => {
                self.watches[client] = Watches::default();
                out.reply.extend_from_slice(b"+OK\r\n");
            }
            Operation::Exec(commands) => {
                if std::mem::take(&mut self.watches[client]).changed {
                    return out.reply.extend_from_slice(b"*-1\r\n");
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

    fn run(&mut self, command: &Command, out: &mut Output) {
        match command {
            Command::Server(command) => self.run_server_command(*command, out),
            Command::Get(_) if self.is_elsewhere => bulk(None, out),
            Command::Get(key) => bulk_number(self.values[*key], out),
            Command::Set(key, value) => {
                self.write(*key, *value, "set", out);
                ok(out);
            }
            Command::Incr(key) => {
                let value = self.values[*key].unwrap_or(0) + 1;
                self.write(*key, value, "incrby", out);
                integer(value, out);
            }
            Command::Del(keys) => {
                let gone = keys
                    .iter()
                    .filter(|key| self.delete(**key, "del", out))
                    .count();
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
                self.set_together(pairs, out);
                ok(out);
            }
            Command::MSetNx(pairs) => {
                let free = pairs.iter().all(|(key, _)| self.values[*key].is_none());
                if free {
                    self.set_together(pairs, out);
                }
                integer(free.into(), out);
            }
            Command::Rename(from, _) | Command::RenameNx(from, _)
                if self.values[*from].is_none() =>
            {
                out.reply.extend_from_slice(b"-ERR no such key\r\n");
            }
            Command::RenameNx(_, to) if self.values[*to].is_some() => integer(0, out),
            Command::Rename(from, to) => {
                self.rename(*from, *to, out);
                ok(out);
            }
            Command::RenameNx(from, to) => {
                self.rename(*from, *to, out);
                integer(1, out);
            }
            Command::Copy(from, to) => match (self.values[*from], self.values[*to]) {
                (Some(value), None) => {
                    self.write(*to, value, "copy_to", out);
                    integer(1, out);
                }
                _ => integer(0, out),
            },
            Command::Follow(key) => self.follow(*key, out),
            // Blocking commands don't wait within MULTI.
            Command::Take(_) | Command::Look(_) => {
                if !self.attempt(command, out) {
                    out.reply.extend_from_slice(b"*-1\r\n");
                }
            }
            Command::Shift(..) => {
                if !self.attempt(command, out) {
                    out.reply.extend_from_slice(b"$-1\r\n");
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

    fn rename(&mut self, from: KeyNumber, to: KeyNumber, out: &mut Output) {
        let value = self.take(from).expect("the key exists");
        self.put(to, value);
        // In Redis the target is new even if it replaces a key.
        out.announce(to, "new");
        out.announce(from, "rename_from");
        out.announce(to, "rename_to");
    }

    fn follow(&mut self, key: KeyNumber, out: &mut Output) {
        let mut value = self.values[key];
        array(HOPS + 1, out);
        bulk_number(value, out);
        for _ in 0..HOPS {
            value = value.and_then(|value| self.values[number(value, KEYS)]);
            bulk_number(value, out);
        }
        if let Some(value) = value {
            self.write(key, value, "set", out);
        }
    }

    fn run_server_command(&mut self, command: ServerCommand, out: &mut Output) {
        match command {
            ServerCommand::Publish { channel, payload } => {
                let message = Message::Published { channel, payload };
                out.notices.push(Notice::Message(message));
                let receivers = self
                    .topics
                    .iter()
                    .flat_map(|topics| topics.covering(message));
                integer(receivers.count() as i64, out);
            }
            ServerCommand::Subscribe(_) | ServerCommand::Unsubscribe(_) => {
                unreachable!("no transaction or script subscribes")
            }
            ServerCommand::Ping => out.reply.extend_from_slice(b"+PONG\r\n"),
            ServerCommand::InfoKeyspace => self.run(&Command::DbSize, out),
            ServerCommand::Scan => {
                let keys = (0..KEYS).filter(|key| self.values[*key].is_some());
                array(keys.clone().count(), out);
                keys.for_each(|key| bulk(Some(name(key)), out));
            }
            ServerCommand::SelectEmpty | ServerCommand::SelectContended => {
                self.is_elsewhere = command == ServerCommand::SelectEmpty;
                ok(out);
            }
            ServerCommand::ConfigSet(value) => {
                self.parameter = value;
                ok(out);
            }
            ServerCommand::ConfigGet => {
                array(2, out);
                bulk(Some(PARAMETER.into()), out);
                bulk_number(Some(self.parameter), out);
            }
            ServerCommand::FunctionLoad(version) => {
                self.function = Some(version);
                bulk(Some("versioned".into()), out);
            }
            ServerCommand::FCall(_) => match self.function {
                Some(version) => integer(version, out),
                None => out.reply.extend_from_slice(b"-ERR Function not found\r\n"),
            },
            ServerCommand::ScriptLoad => {
                self.is_script_loaded = true;
                bulk(Some(DIGEST.into()), out);
            }
            ServerCommand::ScriptFlush => {
                self.is_script_loaded = false;
                ok(out);
            }
            ServerCommand::EvalSha(key) if self.is_script_loaded => {
                bulk_number(self.values[key], out)
            }
            ServerCommand::EvalSha(_) => {
                out.reply
                    .extend_from_slice(b"-NOSCRIPT No matching script. Please use EVAL.\r\n");
            }
        }
    }

    /// Runs the steps of a program. If one fails, the previous changes stay.
    fn run_program(&mut self, program: &Program, out: &mut Output) {
        let start = out.reply.len();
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
                    out.reply.truncate(start);
                    return out.reply.extend_from_slice(FAILED);
                }
            }
        }
    }

    /// Deletes a key with this keyspace event. Returns false if it does not exist.
    pub(super) fn delete(&mut self, key: KeyNumber, event: &'static str, out: &mut Output) -> bool {
        let existed = self.take(key).is_some();
        if existed {
            out.announce(key, event);
        }
        existed
    }

    /// Runs a blocking command. Returns false if it has to wait.
    pub(super) fn attempt(&mut self, command: &Command, out: &mut Output) -> bool {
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
                    self.delete(found[0], "del", out);
                }
                true
            }
            Command::Shift(from, to) => {
                let Some(value) = self.values[*from] else {
                    return false;
                };
                if from != to {
                    self.delete(*from, "del", out);
                    self.write(*to, value, "set", out);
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

    fn set_together(&mut self, pairs: &[(KeyNumber, i64)], out: &mut Output) {
        let earlier = self.ready.numbers().count();
        for (key, value) in pairs {
            self.write(*key, *value, "set", out);
        }
        let ready = self.ready;
        let added = || ready.numbers().skip(earlier);
        let bits = added().fold(0, |bits, key| bits | 1 << key);
        added().for_each(|key| self.ready_together[key] = bits);
    }

    /// The keys of which any one may be the next to serve its waiting clients.
    pub(super) fn next_ready(&self) -> impl Iterator<Item = KeyNumber> {
        let first = self.ready.numbers().next();
        let bits = first.map_or(0, |key| self.ready_together[key] | 1 << key);
        self.ready.numbers().filter(move |key| bits & 1 << key != 0)
    }

    pub(super) fn take_ready(&mut self, key: KeyNumber) {
        self.ready.remove(key);
        self.ready_together[key] = 0;
        for bits in &mut self.ready_together {
            *bits &= !(1 << key);
        }
    }

    fn write(&mut self, key: KeyNumber, value: i64, event: &'static str, out: &mut Output) {
        if self.values[key].is_none() {
            out.announce(key, "new");
        }
        self.put(key, value);
        out.announce(key, event);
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

fn ok(out: &mut Output) {
    out.reply.extend_from_slice(b"+OK\r\n");
}

fn integer(value: i64, out: &mut Output) {
    out.reply
        .extend_from_slice(format!(":{value}\r\n").as_bytes());
}

fn array(len: usize, out: &mut Output) {
    out.reply
        .extend_from_slice(format!("*{len}\r\n").as_bytes());
}

/// Name of a key in replies.
pub(super) fn name(key: KeyNumber) -> String {
    format!("k{key}")
}

fn bulk_number(value: Option<i64>, out: &mut Output) {
    bulk(value.map(|value| value.to_string()), out);
}

fn bulk(value: Option<String>, out: &mut Output) {
    match value {
        Some(text) => out
            .reply
            .extend_from_slice(format!("${}\r\n{text}\r\n", text.len()).as_bytes()),
        None => out.reply.extend_from_slice(b"$-1\r\n"),
    }
}
