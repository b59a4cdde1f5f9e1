//! The log that the shards write in a simulated run. It must result in the final values of the keys, and have an order that
//! agrees with the clients' observations. In some runs clients wait until their writes are in the log, and must not be answered
//! earlier.
//!
//! Each value is written only once, so it identifies the operation that wrote it and its position in the log.

use std::collections::HashMap;

use engine::command::args::Args;
use engine::command::execute::execute;
use engine::command::table::table;
use engine::keyspace::key::{HashSeed, Key};
use engine::limits::Limits;
use engine::order::core::Core;
use engine::order::{LogPosition, ShardId, Stamp};
use engine::random::Random;
use engine::resp::request::Span;
use engine::shard::context::Caller;
use engine::shard::{DbIndex, Shard};
use engine::value::ValueRef;
use persistence::aof::commands::{CommandReader, Next};
use persistence::log::{Keeper, Shipment};

use super::Failure;
use super::client::NOW;
use super::command::{Command, Operation};
use super::history::{Event, History, Moment};

/// The log of all shards.
pub(super) struct Log {
    keeper: Keeper,
    /// For each core, the position below which a start after a kill would take its log for complete.
    restorable: Vec<LogPosition>,
    bytes: Vec<u8>,
    cores: usize,
    /// True if clients wait for it.
    is_awaited: bool,
    /// Time at which each value was logged.
    told_at: HashMap<i64, Moment>,
    /// Separate random numbers, so that the log does not affect the rest of the run.
    dice: Random,
}

impl Log {
    pub(super) fn new(cores: usize, is_awaited: bool) -> Self {
        Log {
            keeper: Keeper::new(cores as u16),
            restorable: vec![LogPosition::default(); cores],
            bytes: Vec::new(),
            cores,
            is_awaited,
            told_at: HashMap::new(),
            dice: Random::new(cores as u64),
        }
    }

    /// Handles the end of a core's tick: ships its part of the log if clients wait for it, otherwise sometimes.
    pub(super) fn end_tick(&mut self, from: usize, engine: &mut Core, now: Moment) {
        if self.is_awaited || self.dice.below(3) == 0 {
            self.ship(from, engine, now);
        }
    }

    /// Appends the new entries of a core to the log.
    pub(super) fn ship(&mut self, from: usize, engine: &mut Core, now: Moment) {
        self.ship_below(engine.logged_below(), from, engine, now);
    }

    /// As [`Log::ship`], with the position below which the core's log counts as complete.
    pub(super) fn ship_below(
        &mut self,
        below: LogPosition,
        from: usize,
        engine: &mut Core,
        now: Moment,
    ) {
        let stream = engine.shard().log.take_stream();
        let horizon = LogPosition::after_all_local(engine.logged_horizon());
        let earlier =
            std::mem::replace(&mut self.restorable[from], horizon.min(engine.logged_own()));
        let late = stream.entries().iter().find(|entry| entry.place < earlier);
        assert_eq!(late, None, "a kill would have torn this unit");
        if self.is_awaited {
            for_each_command(&stream.bytes().to_vec(), |words| {
                self.told_at
                    .extend(numbers(words).map(|value| (value, now)));
            });
        }
        self.keeper.put(Shipment {
            from: ShardId(from as u16),
            below,
            stream,
        });
        self.bytes.extend(self.keeper.take().bytes.to_vec());
    }

    /// Marks the log as complete.
    pub(super) fn close(&mut self) {
        for from in 0..self.cores {
            self.keeper.put(Shipment {
                from: ShardId(from as u16),
                below: LogPosition::after_all_local(Stamp(u64::MAX)),
                stream: Default::default(),
            });
        }
        self.bytes.extend(self.keeper.take().bytes.to_vec());
    }

    /// Checks that clients that wait for the log were not answered before their writes were logged.
    pub(super) fn check_answers(&self, history: &History) -> Result<(), Failure> {
        for event in history.clients.iter().flatten() {
            let told = values(&event.operation).into_iter();
            let mut told = told.filter_map(|value| self.told_at.get(&value));
            if event.reply.is_some() && told.any(|told| *told > event.answered) {
                let what = format!("{} is answered before it is told", event.operation);
                return Err(self.fault(history, what));
            }
        }
        Ok(())
    }

    /// Checks the log against a history.
    ///
    /// # Errors
    /// The log does not result in the final values, or contradicts the order that clients observed.
    pub(super) fn check(&self, history: &History, names: &[String]) -> Result<(), Failure> {
        let told = Replay::read(&self.bytes);
        for (key, name) in names.iter().enumerate() {
            let value = told.value(name);
            if value != history.values[key] {
                let held = history.values[key];
                return Err(self.fault(history, format!("k{key} is {value:?}, held {held:?}")));
            }
        }
        let events = history.clients.iter().enumerate();
        let written: Vec<(usize, &Event, usize)> = events
            .flat_map(|(client, events)| events.iter().map(move |event| (client, event)))
            .flat_map(|(client, event)| {
                let unit = |value| Some((client, event, *told.unit_of.get(&value)?));
                values(&event.operation)
                    .into_iter()
                    .filter_map(unit)
                    .collect::<Vec<_>>()
            })
            .collect();
        for (at, (client, event, unit)) in written.iter().enumerate() {
            for (other, later, behind) in &written[at + 1..] {
                let is_in_order = match other == client {
                    true => behind >= unit,
                    false if event.answered < later.asked => behind > unit,
                    false if later.answered < event.asked => behind < unit,
                    false => true,
                };
                let is_whole = !std::ptr::eq(*event, *later) || behind == unit;
                if !is_in_order || !is_whole {
                    let (one, two) = (&event.operation, &later.operation);
                    return Err(self.fault(history, format!("{one} and {two} change places")));
                }
            }
        }
        Ok(())
    }

    fn fault(&self, history: &History, what: String) -> Failure {
        let log = String::from_utf8_lossy(&self.bytes).replace("\r\n*", "\n*");
        let log = log.replace("\r\n", " ");
        Failure::WrongLog(format!("{what}\n{history}\n{log}"))
    }
}

/// Values that an operation writes if it succeeds.
fn values(operation: &Operation) -> Vec<i64> {
    fn of(command: &Command) -> Vec<i64> {
        match command {
            Command::Program(program) => program.commands().flat_map(of).collect(),
            Command::Set(_, value) => vec![*value],
            // If a key occurs twice, only its last value can be seen.
            Command::MSet(pairs) | Command::MSetNx(pairs) => {
                pairs.iter().map(|(_, value)| *value).collect()
            }
            _ => Vec::new(),
        }
    }
    match operation {
        Operation::Run(command) => of(command),
        Operation::Exec(commands) => commands.iter().flat_map(of).collect(),
        // Its commands form a unit, too, but have no replies of their own here.
        _ => Vec::new(),
    }
}

fn for_each_command(bytes: &[u8], mut act: impl FnMut(&Args<'_>)) {
    let (mut reader, mut spans, mut at) = (CommandReader::default(), Vec::<Span>::new(), 0);
    while let Ok(Next::Command { consumed }) = reader.next(&bytes[at..], &mut spans) {
        act(&Args::new(&bytes[at..], &spans));
        at += consumed;
    }
    assert_eq!(at, bytes.len(), "the log has bytes after its last command");
}

/// Integers among the words of a command.
fn numbers(words: &Args<'_>) -> impl Iterator<Item = i64> {
    let number = |word| std::str::from_utf8(word).ok()?.parse().ok();
    words.iter().filter_map(number)
}

/// Result of replaying the log.
struct Replay {
    shard: Shard,
    /// Number of the unit in which each value was written.
    unit_of: HashMap<i64, usize>,
}

impl Replay {
    fn read(bytes: &[u8]) -> Replay {
        let mut told = Replay {
            shard: Shard::new(HashSeed(1), 1, Limits::default()),
            unit_of: HashMap::new(),
        };
        let (mut unit, mut is_open) = (0, false);
        for_each_command(bytes, |args| {
            match args.at(0) {
                b"MULTI" => is_open = true,
                b"EXEC" => is_open = false,
                b"SELECT" => {}
                _ => told.run(args, unit),
            }
            unit += usize::from(!is_open);
        });
        told
    }

    fn run(&mut self, args: &Args<'_>, unit: usize) {
        let name = args.at(0).to_ascii_lowercase();
        let row = table().row(table().top(&name).expect("only known commands are logged"));
        let (db, caller) = (DbIndex(0), Caller::default());
        execute(&mut self.shard, row, db, caller, NOW, args, &mut Vec::new());
        self.unit_of
            .extend(numbers(args).map(|value| (value, unit)));
    }

    fn value(&self, name: &str) -> Option<i64> {
        let key = Key::new(name.as_bytes(), self.shard.seed());
        match self.shard.database(DbIndex(0)).get(key)?.value() {
            ValueRef::String(string) => {
                string.with_bytes(|bytes| std::str::from_utf8(bytes).ok()?.parse().ok())
            }
            _ => None,
        }
    }
}
