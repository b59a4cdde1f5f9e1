//! Operations that hold locks across several steps, driven as in the server: programs with keys on several shards, EXEC with
//! programs in it, and operations that end by reading all keys on every shard. Some hold the locks of their keys, others those
//! of all shards.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use engine::command::spec::Run;
use engine::command::table::table;
use engine::order::borrowing::Borrowed;
use engine::order::core::{Core, Queued, Request, Watching};
use engine::order::{Exclusive, ExecReply, ShardTask};
use engine::resp::elements::bulk;
use engine::shard::context::Caller;
use engine::shard::{DbIndex, Shard};

use super::client::NOW;
use super::command::KEYS;
use super::disk::get_directly;
use super::program::{Execution, Next};
use super::stand_in::call_here;

/// An operation that holds locks across several steps.
pub(super) struct CrossShardRun {
    exclusive: Exclusive,
    /// Place in its client's pipeline.
    place: u32,
    left: VecDeque<Queued>,
    replies: Vec<Vec<u8>>,
    /// Program that waits for the reply of a command.
    running: Option<Execution>,
    ending: Ending,
    /// Program that only holds the locks of its declared keys.
    spread: Option<Queued>,
}

/// End of an operation, which determines its reply.
pub(super) enum Ending {
    /// Reply of its only program.
    Program,
    /// Replies of all commands.
    Exec,
    /// Replies of all commands, and the final values of the keys.
    Look(Arc<[String]>, Seen),
}

type Seen = Arc<Mutex<[Option<Vec<u8>>; KEYS]>>;

impl Ending {
    /// An ending that reads the keys with these names.
    pub(super) fn look(names: &[String]) -> Self {
        Ending::Look(names.into(), Seen::default())
    }
}

impl CrossShardRun {
    pub(super) fn begin(
        core: &mut Core,
        request: Request,
        queue: Vec<Queued>,
        watching: Option<Watching>,
        ending: Ending,
    ) -> Self {
        CrossShardRun {
            exclusive: core.submit_exclusive(request, watching.as_ref()),
            place: request.client.place,
            left: queue.into(),
            replies: Vec::new(),
            running: None,
            ending,
            spread: None,
        }
    }

    /// Starts a program that holds the locks of its declared keys.
    pub(super) fn begin_spread(core: &mut Core, request: Request, unit: Queued) -> Self {
        let command = unit.command.expect("the unit has a command");
        CrossShardRun {
            exclusive: core.submit_declared(request, command, &unit.args.as_args()),
            place: request.client.place,
            left: VecDeque::from([unit.clone()]),
            replies: Vec::new(),
            running: None,
            ending: Ending::Program,
            spread: Some(unit),
        }
    }

    /// The same program, for running it again with all locks.
    pub(super) fn into_spread(self) -> Option<Queued> {
        self.spread
    }

    pub(super) fn holds(&self, exclusive: Exclusive) -> bool {
        self.exclusive == exclusive
    }

    pub(super) fn is_at(&self, place: u32) -> bool {
        self.place == place
    }

    /// Continues after the locks were granted, or after the last command has run.
    pub(super) fn go_on(
        &mut self,
        core: &mut Core,
        pieces: Vec<ExecReply>,
        borrowed: &mut dyn Borrowed,
    ) {
        for piece in pieces {
            let ExecReply::Reply(_, reply) = piece else {
                unreachable!("only commands on data are queued here")
            };
            match &mut self.running {
                Some(execution) => execution.take(reply),
                None => self.replies.push(reply),
            }
        }
        loop {
            if let Some(command) = self.program_goes_on(core, borrowed) {
                let called = command.command.expect("every simulated command exists");
                if !core.covers(self.exclusive, called, &command.args.as_args()) {
                    return core.give_up(self.exclusive);
                }
                let caller = Caller::default();
                return core.run_under_for(self.exclusive, caller, vec![command]);
            }
            let Some(unit) = self.left.pop_front() else {
                return self.end(core);
            };
            if !is_program(&unit) {
                return core.run_under(self.exclusive, vec![unit]);
            }
            self.running = Some(Execution::new(&unit.args.as_args()));
        }
    }

    /// Continues the running program. Returns the next command for another shard.
    fn program_goes_on(&mut self, core: &mut Core, borrowed: &mut dyn Borrowed) -> Option<Queued> {
        let mut execution = self.running.take()?;
        loop {
            let mut script_shard = core.shard_for_script(self.exclusive, NOW, borrowed);
            let script_shard = script_shard.as_mut().expect("the locks are held");
            match call_here(&mut execution, script_shard) {
                Next::Call(args) => {
                    self.running = Some(execution);
                    return Some(Queued {
                        command: table().resolve(&args.as_args()).ok(),
                        db: DbIndex(0),
                        args,
                    });
                }
                Next::Pause => {}
                Next::End(reply) => {
                    self.replies.push(reply);
                    return None;
                }
            }
        }
    }

    fn end(&self, core: &mut Core) {
        core.release(self.exclusive, |_| {
            let Ending::Look(names, seen) = &self.ending else {
                return None;
            };
            let (names, seen) = (names.clone(), seen.clone());
            Some(ShardTask::new(move |shard, _| {
                look_at(shard, &names, &seen)
            }))
        });
    }

    /// Reply for the client.
    pub(super) fn reply(self) -> Vec<u8> {
        let count = match self.ending {
            Ending::Program => return self.replies.concat(),
            Ending::Exec => self.replies.len(),
            Ending::Look(..) => self.replies.len() + 1,
        };
        let mut reply = format!("*{count}\r\n").into_bytes();
        reply.extend(self.replies.into_iter().flatten());
        if let Ending::Look(_, seen) = self.ending {
            reply.extend_from_slice(format!("*{KEYS}\r\n").as_bytes());
            let seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
            let missing = b"$-1\r\n".to_vec();
            for value in seen.iter() {
                reply.extend_from_slice(value.as_ref().unwrap_or(&missing));
            }
        }
        reply
    }
}

/// True if a queued command is a program.
pub(super) fn is_program(unit: &Queued) -> bool {
    let row = unit.command.map(|command| table().row(command));
    row.is_some_and(|row| matches!(row.run, Run::Script))
}

/// Stores the values of all existing keys on this shard.
fn look_at(shard: &mut Shard, names: &[String], seen: &Seen) {
    let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
    for (name, seen) in names.iter().zip(seen.iter_mut()) {
        let reply = get_directly(shard, name.as_bytes());
        if bulk(&reply).is_some() {
            *seen = Some(reply);
        }
    }
}
