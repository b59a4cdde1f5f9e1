//! Commands of simulated clients: few kinds and few keys, so that they often conflict.

use std::fmt;

use engine::command::args::OwnedArgs;
use engine::random::Random;

use super::message::Message;
use super::program::{Known, Program, Step};
use super::server_command::ServerCommand;
use super::world::MOST_CORES;

/// Largest number of keys in a run.
pub(super) const KEYS: usize = 5;

/// Number of a key.
pub(super) type KeyNumber = usize;

/// A command of a simulated client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Command {
    Get(KeyNumber),
    Set(KeyNumber, i64),
    Incr(KeyNumber),
    Del(Vec<KeyNumber>),
    Exists(Vec<KeyNumber>),
    MGet(Vec<KeyNumber>),
    MSet(Vec<(KeyNumber, i64)>),
    MSetNx(Vec<(KeyNumber, i64)>),
    Rename(KeyNumber, KeyNumber),
    RenameNx(KeyNumber, KeyNumber),
    Copy(KeyNumber, KeyNumber),
    /// Reads a key, and the keys that its value refers to.
    Follow(KeyNumber),
    DbSize,
    FlushDb,
    /// Waits until one of the keys exists, and deletes it.
    Take(Vec<KeyNumber>),
    /// Waits until one of the keys exists, and reads all that exist.
    Look(Vec<KeyNumber>),
    /// Waits until the first key exists, and moves it to the second.
    Shift(KeyNumber, KeyNumber),
    Program(Program),
    Server(ServerCommand),
}

/// A unit that a client requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Run(Command),
    Watch(Vec<KeyNumber>),
    Unwatch,
    /// MULTI, the commands, EXEC.
    Exec(Vec<Command>),
    /// The commands one after the other, then a read of all keys, while all other clients are blocked.
    StandStill(Vec<Command>),
}

impl Operation {
    /// The keys for which the operation waits, if it is a blocking one.
    pub(super) fn awaited_keys(&self) -> Option<&[KeyNumber]> {
        match self {
            Operation::Run(Command::Take(keys) | Command::Look(keys)) => Some(keys),
            Operation::Run(Command::Shift(from, _)) => Some(std::slice::from_ref(from)),
            _ => None,
        }
    }

    /// True for a single command that never changes anything, and never waits.
    pub(super) fn is_plain_read(&self) -> bool {
        match self {
            Operation::Run(
                Command::Get(_) | Command::MGet(_) | Command::Exists(_) | Command::DbSize,
            ) => true,
            Operation::Run(Command::Server(command)) => command.is_read(),
            _ => false,
        }
    }

    /// True if the operation only publishes or changes a subscription.
    pub(super) fn is_pubsub(&self) -> bool {
        use ServerCommand::{Publish, Subscribe, Unsubscribe};
        matches!(
            self,
            Operation::Run(Command::Server(
                Publish { .. } | Subscribe(_) | Unsubscribe(_)
            ))
        )
    }

    /// The messages that the operation publishes if it runs to its end.
    pub(super) fn published(&self) -> Vec<Message> {
        let message_of = |command: &Command| match *command {
            Command::Server(ServerCommand::Publish { channel, payload }) => {
                Some(Message::Published { channel, payload })
            }
            _ => None,
        };
        self.commands().into_iter().filter_map(message_of).collect()
    }

    /// The commands of the operation, with the steps of a program in place of the program.
    pub(super) fn commands(&self) -> Vec<&Command> {
        let outer = match self {
            Operation::Run(command) => std::slice::from_ref(command),
            Operation::Exec(commands) | Operation::StandStill(commands) => commands,
            Operation::Watch(_) | Operation::Unwatch => &[],
        };
        let mut commands = Vec::new();
        for command in outer {
            match command {
                Command::Program(program) => commands.extend(program.commands()),
                _ => commands.push(command),
            }
        }
        commands
    }
}

/// Distribution of commands in a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Mix {
    pub keys: usize,
    /// Percentage of transactions and WATCH among the operations.
    pub transactions: u64,
    /// Percentage of commands with several keys.
    pub many: u64,
    /// Percentage of commands with several keys that read before they write.
    pub hops: u64,
    /// Largest number of operations per client.
    pub longest: u64,
    /// True if writes always set all keys together, and most commands are reads.
    pub witnesses: bool,
    /// Percentage of blocking commands.
    pub waits: u64,
    /// Percentage of programs.
    pub programs: u64,
    /// True if keys are sometimes evicted.
    pub evicts: bool,
    /// Largest number of cores.
    pub most_cores: usize,
}

impl Mix {
    pub(super) fn draw(dice: &mut Random) -> Self {
        // Two keys that are written together and read separately, in long runs: this detects most faults of the mesh.
        if dice.below(3) == 0 {
            return Mix {
                keys: 2,
                transactions: 0,
                many: 35,
                hops: 0,
                longest: 40,
                witnesses: true,
                waits: 0,
                programs: 0,
                evicts: false,
                most_cores: 3,
            };
        }
        // Few cores with several keys each, and values that are moved along them: this detects blocked clients that are served
        // too early or too late.
        if dice.below(6) == 0 {
            return Mix {
                keys: KEYS,
                transactions: 15,
                many: 70,
                hops: 40,
                longest: 10,
                witnesses: false,
                waits: 55,
                programs: 0,
                evicts: false,
                most_cores: 3,
            };
        }
        let mut one_of = |choices: &[u64]| choices[dice.below(choices.len() as u64) as usize];
        Mix {
            keys: one_of(&[2, 3, 4, KEYS as u64]) as usize,
            transactions: one_of(&[0, 15, 40, 70]),
            many: one_of(&[10, 40, 80]),
            hops: one_of(&[0, 30, 80]),
            longest: 10,
            witnesses: false,
            waits: one_of(&[0, 0, 30, 60]),
            programs: one_of(&[0, 0, 25, 60]),
            evicts: one_of(&[0, 0, 1]) == 1,
            most_cores: MOST_CORES,
        }
    }

    /// A random operation. `value` is the last value written; all writes use different values.
    pub(super) fn operation(self, dice: &mut Random, value: &mut i64) -> Operation {
        if dice.below(100) >= self.transactions {
            return Operation::Run(self.command(dice, value));
        }
        match dice.below(10) {
            0 => Operation::Unwatch,
            1..=4 => Operation::Watch(self.some_keys(dice)),
            5 => Operation::StandStill(self.some_commands(dice, value)),
            _ => Operation::Exec(self.some_commands(dice, value)),
        }
    }

    fn some_commands(self, dice: &mut Random, value: &mut i64) -> Vec<Command> {
        (0..dice.below(4))
            .map(|_| self.command(dice, value))
            .collect()
    }

    fn command(self, dice: &mut Random, value: &mut i64) -> Command {
        if self.programs > 0 && dice.below(100) < self.programs {
            return Command::Program(self.program(dice, value));
        }
        if self.waits > 0 && dice.below(100) < self.waits {
            return self.blocking_command(dice);
        }
        if self.witnesses && dice.below(4) > 0 {
            return match dice.below(100) < self.many {
                true => Command::MSet((0..self.keys).map(|key| (key, new_value(value))).collect()),
                false => Command::Get(self.key(dice)),
            };
        }
        if dice.below(100) >= self.many {
            let key = self.key(dice);
            return match dice.below(8) {
                0..=2 => Command::Get(key),
                3..=5 => Command::Set(key, new_value(value)),
                6 => Command::Incr(key),
                _ => Command::Del(vec![key]),
            };
        }
        if dice.below(100) < self.hops {
            let (from, to) = self.two_keys(dice);
            return match dice.below(10) {
                8 | 9 => Command::Follow(from),
                0..=3 => Command::Rename(from, to),
                4 => Command::RenameNx(from, to),
                5 => Command::Copy(from, to),
                _ => Command::MSetNx(self.some_pairs(dice, value)),
            };
        }
        match dice.below(16) {
            0..=5 => Command::MGet(self.some_keys(dice)),
            6..=10 => Command::MSet(self.some_pairs(dice, value)),
            11 | 12 => Command::Del(self.some_keys(dice)),
            13 => Command::Exists(self.some_keys(dice)),
            14 => Command::DbSize,
            _ => Command::FlushDb,
        }
    }

    pub(super) fn blocking_command(self, dice: &mut Random) -> Command {
        match dice.below(5) {
            0 => Command::Take(vec![self.key(dice)]),
            1 => Command::Take(self.some_keys(dice)),
            2 => Command::Look(self.some_keys(dice)),
            _ => Command::Shift(self.key(dice), self.key(dice)),
        }
    }

    /// An MSET, a transaction or a program that sets several keys.
    pub(super) fn write_of_several_keys(self, dice: &mut Random, value: &mut i64) -> Operation {
        let pairs = [(); 2].map(|()| self.some_pairs(dice, value)).concat();
        let sets = pairs.iter().map(|(key, value)| Command::Set(*key, *value));
        match dice.below(3) {
            0 => Operation::Run(Command::MSet(pairs)),
            1 => Operation::Exec(sets.collect()),
            _ => Operation::Run(Command::Program(Program {
                steps: sets.map(Step::Run).collect(),
                ..self.program(dice, value)
            })),
        }
    }

    /// A program that mostly uses one key, which it often declares.
    pub(super) fn program(self, dice: &mut Random, value: &mut i64) -> Program {
        let home = self.key(dice);
        let plain = Mix {
            programs: 0,
            ..self
        };
        let steps = (0..1 + dice.below(4))
            .map(|_| match dice.below(20) {
                0 => Step::Fail,
                1 => Step::Pause,
                2 | 3 => Step::Named(home),
                4..=7 => Step::Run(Command::Set(home, new_value(value))),
                8 | 9 => Step::Run(Command::Get(home)),
                10 | 11 => Step::Run(Command::Incr(home)),
                _ => Step::Run(plain.command(dice, value)),
            })
            .collect();
        Program {
            known: match dice.below(8) {
                0 | 1 => Known::Everything,
                2..5 => Known::Words,
                _ => Known::Declared,
            },
            declared: match dice.below(10) {
                0..=5 => vec![home],
                6..=8 => self.some_keys(dice),
                _ => Vec::new(),
            },
            steps,
        }
    }

    pub(super) fn key(self, dice: &mut Random) -> KeyNumber {
        dice.below(self.keys as u64) as usize
    }

    pub(super) fn two_keys(self, dice: &mut Random) -> (KeyNumber, KeyNumber) {
        let from = self.key(dice);
        (
            from,
            (from + 1 + dice.below(self.keys as u64 - 1) as usize) % self.keys,
        )
    }

    fn some_keys(self, dice: &mut Random) -> Vec<KeyNumber> {
        (0..1 + dice.below(self.keys as u64))
            .map(|_| self.key(dice))
            .collect()
    }

    fn some_pairs(self, dice: &mut Random, value: &mut i64) -> Vec<(KeyNumber, i64)> {
        self.some_keys(dice)
            .into_iter()
            .map(|key| (key, new_value(value)))
            .collect()
    }
}

/// A new value that increments of earlier values can't reach.
pub(super) fn new_value(value: &mut i64) -> i64 {
    *value += 1000;
    *value
}

impl Command {
    /// Words of the command.
    pub(super) fn words(&self, names: &[String]) -> OwnedArgs {
        let mut words = OwnedArgs::new();
        words.push(self.name().as_bytes());
        let mut push = |word: &str| words.push(word.as_bytes());
        match self {
            Command::Get(key) | Command::Incr(key) => push(&names[*key]),
            Command::Follow(key) => {
                push(&names[*key]);
                names.iter().for_each(|name| push(name));
            }
            Command::Set(key, value) => {
                push(&names[*key]);
                push(&value.to_string());
            }
            Command::Del(keys)
            | Command::Exists(keys)
            | Command::MGet(keys)
            | Command::Take(keys)
            | Command::Look(keys) => {
                keys.iter().for_each(|key| push(&names[*key]));
            }
            Command::MSet(pairs) | Command::MSetNx(pairs) => {
                for (key, value) in pairs {
                    push(&names[*key]);
                    push(&value.to_string());
                }
            }
            Command::Rename(from, to)
            | Command::RenameNx(from, to)
            | Command::Copy(from, to)
            | Command::Shift(from, to) => {
                push(&names[*from]);
                push(&names[*to]);
            }
            Command::Program(program) => program.push_words(names, &mut words),
            Command::Server(command) => command.push_words(names, &mut words),
            Command::DbSize | Command::FlushDb => {}
        }
        words
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Command::Get(_) => "get",
            Command::Set(..) => "set",
            Command::Incr(_) => "incr",
            Command::Del(_) => "del",
            Command::Exists(_) => "exists",
            Command::MGet(_) => "mget",
            Command::MSet(_) => "mset",
            Command::MSetNx(_) => "msetnx",
            Command::Rename(..) => "rename",
            Command::RenameNx(..) => "renamenx",
            Command::Copy(..) => "copy",
            Command::Follow(_) => "follow",
            Command::DbSize => "dbsize",
            Command::FlushDb => "flushdb",
            Command::Take(_) => "take",
            Command::Look(_) => "look",
            Command::Shift(..) => "shift",
            Command::Program(_) => "program",
            Command::Server(command) => command.name(),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = (0..KEYS).map(|key| format!("k{key}")).collect();
        let words: Vec<String> = self
            .words(&names)
            .as_args()
            .iter()
            .map(|word| String::from_utf8_lossy(word).replace('\n', " "))
            .collect();
        write!(f, "{}", words.join(" "))
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operation::Run(command) => write!(f, "{command}"),
            Operation::Watch(keys) => write!(f, "watch {keys:?}"),
            Operation::Unwatch => write!(f, "unwatch"),
            Operation::Exec(commands) | Operation::StandStill(commands) => {
                let commands: Vec<String> = commands.iter().map(Command::to_string).collect();
                let name = match self {
                    Operation::Exec(_) => "exec",
                    _ => "stand still",
                };
                write!(f, "{name} {{ {} }}", commands.join("; "))
            }
        }
    }
}
