//! Programs that act like scripts: several commands with declared and undeclared keys, some of which are only known at run
//! time.
//!
//! `PROGRAM known numkeys key .. [count word ..] ..`: a sequence of steps, each preceded by the number of its words. A step is
//! a command, or:
//!
//! ```text
//!   named key name ..   increments one of the names, selected by the value of the key
//!   pause               interrupts the program, which must have no effect
//!   fail                ends the program with an error; its changes stay
//! ```
//!
//! The reply contains those of all steps. `known` says what the core knows about the program's keys in advance.

use std::collections::VecDeque;

use engine::command::args::{Args, OwnedArgs};
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route, ScriptBy};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Arity, Command as Row, Docs, Run};
use engine::order::script::Needs;
use engine::resp::elements::bulk;

use super::command::{Command, KeyNumber};
use super::following::number;

/// Reply of a program that fails.
pub(super) const FAILED: &[u8] = b"-ERR failed on the way\r\n";

/// Command that runs a program, like EVAL.
pub(super) static PROGRAM: Row = Row {
    head: Head::script("program", ScriptBy::Text, Route::ByKey),
    arity: Arity::AtLeast(3),
    flags: Flags::MOVABLE_KEYS,
    acl: Acl::empty(),
    keys: &[KeySpec::counted(2, KeyFlags::RW)],
    tips: &[],
    docs: Docs::new("scripting", "7.2.0", "O(N)", "Runs commands in a row"),
    run: Run::Script,
    subcommands: &[],
};

/// Advance knowledge about a program's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Known {
    /// The keys are the declared ones.
    Declared,
    /// Some of the other words are keys, too.
    Words,
    /// The program may need any key.
    Everything,
}

/// A program: the keys it declares and its steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Program {
    pub known: Known,
    pub declared: Vec<KeyNumber>,
    pub steps: Vec<Step>,
}

/// A step of a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Run(Command),
    Named(KeyNumber),
    Pause,
    Fail,
}

impl Program {
    /// Appends the words after the command's name.
    pub(super) fn push_words(&self, names: &[String], words: &mut OwnedArgs) {
        words.push(match self.known {
            Known::Declared => b"declared",
            Known::Words => b"words",
            Known::Everything => b"everything",
        });
        words.push(self.declared.len().to_string().as_bytes());
        for key in &self.declared {
            words.push(names[*key].as_bytes());
        }
        for step in &self.steps {
            let step = step.words(names);
            words.push(step.as_args().len().to_string().as_bytes());
            step.as_args().iter().for_each(|word| words.push(word));
        }
    }

    /// Commands among the steps.
    pub(super) fn commands(&self) -> impl Iterator<Item = &Command> {
        self.steps.iter().filter_map(Step::command)
    }
}

impl Step {
    pub(super) fn command(&self) -> Option<&Command> {
        match self {
            Step::Run(command) => Some(command),
            _ => None,
        }
    }

    fn words(&self, names: &[String]) -> OwnedArgs {
        match self {
            Step::Run(command) => command.words(names),
            Step::Named(key) => {
                let names = names.iter().map(String::as_bytes);
                let own = [b"named", names.clone().nth(*key).unwrap_or_default()];
                own.into_iter().chain(names).collect()
            }
            Step::Pause => [b"pause".as_slice()].into_iter().collect(),
            Step::Fail => [b"fail".as_slice()].into_iter().collect(),
        }
    }
}

/// Keys that the program needs, as far as its core knows in advance.
pub(super) fn needs(args: &Args<'_>) -> Needs {
    match args.at(1) {
        b"declared" => Needs::Declared,
        // Some of these words are no keys, and long programs have further keys.
        b"words" => Needs::Words((3..args.len().min(12)).collect()),
        _ => Needs::Everything,
    }
}

/// A running program.
pub(super) struct Execution {
    left: VecDeque<OwnedArgs>,
    replies: Vec<Vec<u8>>,
}

/// Next action of a program.
pub(super) enum Next {
    /// Run this command, and pass its reply to [`Execution::take`].
    Call(OwnedArgs),
    /// Interrupt the program.
    Pause,
    /// End with this reply.
    End(Vec<u8>),
}

impl Execution {
    /// Starts the program with these words.
    pub(super) fn new(args: &Args<'_>) -> Self {
        let count = |at: usize| -> usize {
            let digits = std::str::from_utf8(args.at(at)).ok();
            digits
                .and_then(|digits| digits.parse().ok())
                .expect("the argument is a number")
        };
        let mut left = VecDeque::new();
        let mut at = 3 + count(2);
        while at < args.len() {
            let words = at + 1..at + 1 + count(at);
            at = words.end;
            left.push_back(words.map(|word| args.at(word)).collect());
        }
        Execution {
            left,
            replies: Vec::new(),
        }
    }

    /// Returns the next action.
    pub(super) fn next(&mut self) -> Next {
        let Some(step) = self.left.front() else {
            let mut reply = format!("*{}\r\n", self.replies.len()).into_bytes();
            reply.extend(self.replies.drain(..).flatten());
            return Next::End(reply);
        };
        match step.as_args().at(0) {
            b"fail" => Next::End(FAILED.to_vec()),
            b"pause" => {
                self.left.pop_front();
                Next::Pause
            }
            b"named" => Next::Call([b"get", step.as_args().at(1)].into_iter().collect()),
            _ => Next::Call(step.clone()),
        }
    }

    /// Handles the reply of the last command.
    pub(super) fn take(&mut self, reply: Vec<u8>) {
        let step = self.left.pop_front().expect("a step is under way");
        let args = step.as_args();
        let value = bulk(&reply).and_then(|digits| std::str::from_utf8(digits).ok()?.parse().ok());
        match (args.at(0), value) {
            (b"named", Some(value)) => {
                let name = args.at(2 + number(value, args.len() - 2));
                self.left.push_front([b"incr", name].into_iter().collect());
            }
            _ => self.replies.push(reply),
        }
    }
}
