//! Runs programs on a simulated core, in place of the server's Lua interpreters. The simulation covers how the engine handles
//! programs on shards, and for that a program is only a sequence of commands.

use engine::command::args::Args;
use engine::command::table::{CommandId, table};
use engine::order::script::{Called, Needs, ScriptResult, ScriptRunner, ScriptShard, Start};
use engine::shard::DbIndex;
use engine::shard::context::Caller;

use super::fault::Fault;
use super::program::{Execution, Next, needs};

/// Runs programs in place of the Lua interpreters.
pub(super) struct StandIn {
    fault: Fault,
    paused: Option<Execution>,
}

impl StandIn {
    pub(super) fn new(fault: Fault) -> Self {
        StandIn {
            fault,
            paused: None,
        }
    }

    fn go(
        &mut self,
        mut execution: Execution,
        script_shard: &mut ScriptShard<'_>,
        out: &mut Vec<u8>,
    ) -> ScriptResult {
        match call_here(&mut execution, script_shard) {
            // Injected fault: the program counts as complete and is not rolled back.
            Next::Call(_) if self.fault == Fault::NotUndone => ScriptResult::Ended,
            Next::Call(_) => ScriptResult::NeedsAllLocks,
            Next::Pause => {
                self.paused = Some(execution);
                ScriptResult::Pauses
            }
            Next::End(reply) => {
                out.extend(reply);
                ScriptResult::Ended
            }
        }
    }
}

impl ScriptRunner for StandIn {
    fn needs(&mut self, _: CommandId, args: &Args<'_>) -> Needs {
        needs(args)
    }

    fn run(
        &mut self,
        start: Start<'_>,
        script_shard: &mut ScriptShard<'_>,
        out: &mut Vec<u8>,
    ) -> ScriptResult {
        self.go(Execution::new(&start.args), script_shard, out)
    }

    fn go_on(&mut self, script_shard: &mut ScriptShard<'_>, out: &mut Vec<u8>) -> ScriptResult {
        let execution = self.paused.take().expect("an execution is paused");
        self.go(execution, script_shard, out)
    }

    fn cancel(&mut self) {
        self.paused = None;
    }
}

/// Runs commands on `script_shard` until one needs another shard, or there is another action.
pub(super) fn call_here(execution: &mut Execution, script_shard: &mut ScriptShard<'_>) -> Next {
    loop {
        let words = match execution.next() {
            Next::Call(words) => words,
            other => return other,
        };
        let command = table()
            .resolve(&words.as_args())
            .unwrap_or_else(|_| panic!("a simulated command does not exist"));
        let (db, caller, mut reply) = (DbIndex(0), Caller::default(), Vec::new());
        match script_shard.call(command, db, caller, &words.as_args(), &mut reply) {
            Called::Done => execution.take(reply),
            Called::Elsewhere => return Next::Call(words),
        }
    }
}
