//! Mixes PUBLISH and the connection's commands into the contenders' operations on keys.

use engine::random::Random;

use super::plan::Plan;
use crate::seeds::one_of;
use crate::simulation::command::{Command, Operation, new_value};
use crate::simulation::message::SHARD_CHANNEL;
use crate::simulation::program::Step;
use crate::simulation::server_command::ServerCommand;

/// The commands beside PUBLISH that contenders add. A run has one family, so that its commands often meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    /// INFO, SCAN, SELECT and PING, in transactions and scripts.
    Views,
    Parameter,
    Function,
    ScriptCache,
}

/// Source of the added commands.
pub(super) struct Extras<'a> {
    pub plan: &'a Plan,
    pub dice: &'a mut Random,
    /// The last value of all clients' writes and messages.
    pub value: &'a mut i64,
}

impl Extras<'_> {
    /// Adds commands to an operation, or replaces it. The number of operations stays, as the cost of the search grows with it.
    pub(super) fn mix_into(&mut self, operation: Operation) -> Operation {
        if !self.plan.has_publishers && self.plan.events.is_none() && self.plan.family.is_none() {
            return operation;
        }
        match operation {
            Operation::Exec(commands) => self.transaction(commands),
            Operation::Run(command) => match self.dice.below(8) {
                0 => self.transaction(vec![command]),
                1 if self.plan.has_publishers => Operation::Run(self.publish()),
                2 => Operation::Run(self.register_command().unwrap_or(command)),
                // Most mixes have few commands whose events come from two shards in a later hop.
                3 if self.plan.events.is_some() => {
                    let (from, to) = self.plan.mix.two_keys(self.dice);
                    Operation::Run(Command::Rename(from, to))
                }
                4 if self.plan.family == Some(Family::Views) => {
                    let program = self.plan.mix.program(self.dice, self.value);
                    Operation::Run(self.mix_into_script(Command::Program(program)))
                }
                _ => Operation::Run(self.mix_into_script(command)),
            },
            other => other,
        }
    }

    fn transaction(&mut self, commands: Vec<Command>) -> Operation {
        let mut queue = Vec::new();
        for command in commands {
            self.push_for_transaction(&mut queue);
            queue.push(self.mix_into_script(command));
        }
        self.push_for_transaction(&mut queue);
        Operation::Exec(queue)
    }

    fn mix_into_script(&mut self, mut command: Command) -> Command {
        if let Command::Program(program) = &mut command {
            for place in (0..=program.steps.len()).rev() {
                let mut added = Vec::new();
                self.push_for_any_unit(&mut added);
                program
                    .steps
                    .splice(place..place, added.into_iter().map(Step::Run));
            }
        }
        command
    }

    fn push_for_transaction(&mut self, queue: &mut Vec<Command>) {
        self.push_for_any_unit(queue);
        while self.dice.below(3) == 0
            && let Some(command) = self.register_command()
        {
            queue.push(command);
        }
    }

    /// Appends commands that a script may call, too.
    fn push_for_any_unit(&mut self, commands: &mut Vec<Command>) {
        if self.plan.has_publishers && self.dice.below(3) == 0 {
            commands.push(self.publish());
        }
        if self.plan.family != Some(Family::Views) {
            return;
        }
        match self.dice.below(12) {
            0 => commands.push(Command::Server(ServerCommand::Ping)),
            1 => commands.push(Command::Server(ServerCommand::InfoKeyspace)),
            2 => commands.push(Command::Server(ServerCommand::Scan)),
            3 => commands.extend([
                Command::Server(ServerCommand::SelectEmpty),
                Command::Get(self.plan.mix.key(self.dice)),
                Command::Server(ServerCommand::SelectContended),
            ]),
            _ => {}
        }
    }

    fn publish(&mut self) -> Command {
        Command::Server(ServerCommand::Publish {
            channel: one_of(self.dice, &[0, 0, 0, 1, 1, SHARD_CHANNEL]),
            payload: new_value(self.value),
        })
    }

    /// A write or read of the family's register, if it has one.
    fn register_command(&mut self) -> Option<Command> {
        use ServerCommand::{
            ConfigGet, ConfigSet, EvalSha, FCall, FunctionLoad, ScriptFlush, ScriptLoad,
        };
        let key = self.plan.mix.key(self.dice);
        let choices: &[ServerCommand] = match self.plan.family? {
            Family::Views => return None,
            Family::Parameter => &[ConfigSet(new_value(self.value)), ConfigGet],
            Family::Function => &[FunctionLoad(new_value(self.value)), FCall(key), FCall(key)],
            Family::ScriptCache => &[ScriptLoad, ScriptFlush, EvalSha(key), EvalSha(key)],
        };
        Some(Command::Server(one_of(self.dice, choices)))
    }
}
