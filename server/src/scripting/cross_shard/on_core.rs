//! Methods of [`ServerCore`] for `cross_shard.rs`, which has the state and its invariants.

use super::{CrossShardRun, State};
use crate::commands::context::Answered;
use crate::commands::listing::is_script;
use crate::core::ServerCore;
use crate::core::waiting::Waiting;
use crate::scripting::call_context::Pause;
use crate::scripting::pool::{Called, Step, SuspendedScript};
use engine::command::args::{Args, OwnedArgs};
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::order::block::Client;
use engine::order::borrowing::{Borrowed, NoShards};
use engine::order::core::{Queued, Request, Watching};
use engine::order::script::Start;
use engine::order::{Exclusive, ExecReply};
use engine::resp::reply::ReplyWriter;
use engine::resp::reply_bound::ReplyBound;
use engine::shard::context::{Caller, UserTicket};
use runtime::net::ConnId;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Time that a tick spends on resuming scripts; the others follow in the next tick. A core that resumed all of them at once
/// would keep locks for which other cores wait, and then wait for those cores itself. With 50 clients that halved the
/// throughput of two cores.
const TURN: Duration = Duration::from_micros(50);

impl ServerCore {
    /// Runs `units` under all locks, for a transaction or a single script. A transaction runs nothing if a watched key has
    /// changed.
    pub(crate) fn run_under_all_locks(
        &mut self,
        request: Request,
        units: Vec<Queued>,
        is_exec: bool,
        watching: Option<Watching>,
    ) {
        let exclusive = self.engine.submit_exclusive_if(request, watching.as_ref());
        let run = CrossShardRun::new(request, units, is_exec);
        self.scripting.cross_shard.put(exclusive, run);
    }

    /// Runs a transaction with scripts under all locks. `users` are the users with whose permissions its scripts run.
    pub(crate) fn run_exec_under_all_locks(
        &mut self,
        request: Request,
        units: Vec<Queued>,
        users: Vec<Option<UserTicket>>,
        watching: Option<Watching>,
    ) {
        let exclusive = self.engine.submit_exclusive_if(request, watching.as_ref());
        let mut run = CrossShardRun::new(request, units, true);
        run.users = users.into();
        self.scripting.cross_shard.put(exclusive, run);
    }

    /// Runs a script under the locks of its declared keys.
    pub(crate) fn run_declared(&mut self, request: Request, command: CommandId, args: &Args<'_>) {
        let exclusive = self.engine.submit_declared(request, command, args);
        let unit = Queued {
            command: Some(command),
            db: request.db,
            args: OwnedArgs::copy(args),
        };
        let mut run = CrossShardRun::new(request, vec![unit], false);
        run.is_undoable = true;
        self.scripting.cross_shard.put(exclusive, run);
    }

    /// Handles a script that needed more than the locks of its keys: rolls back its changes and runs it again under all locks.
    pub(crate) fn begin_anew(&mut self, exclusive: Exclusive) {
        let Some(run) = self.scripting.cross_shard.open.remove(&exclusive) else {
            return;
        };
        let CrossShardRun {
            state, mut units, ..
        } = *run;
        if let State::Script(_, waits) = state {
            self.scripting.pool.borrow_mut().undo(waits);
        }
        if let Some(unit) = run
            .begun
            .map(|(unit, _)| unit)
            .or_else(|| units.pop_front())
        {
            self.run_again_under_all_locks(run.client, run.caller, unit);
        }
    }

    /// Runs a script again under all locks, after a shard has found that it needs more than its declared keys.
    pub(crate) fn run_again_under_all_locks(
        &mut self,
        client: Client,
        caller: Caller,
        unit: Queued,
    ) {
        let request = Request {
            client,
            caller,
            db: unit.db,
            must_travel: true,
            now: self.now,
        };
        self.run_script_under_all_locks(request, unit);
    }

    /// Runs a script under all locks and records which of its arguments are keys.
    pub(crate) fn run_script_under_all_locks(&mut self, request: Request, unit: Queued) {
        if let Some(command) = unit.command {
            let args = unit.args.as_args();
            self.scripting.pool.borrow_mut().watch(command, &args);
        }
        self.run_under_all_locks(request, vec![unit], false, None);
    }

    /// Drops a transaction that was aborted before it got its locks.
    pub(crate) fn forget_cross_shard_run(&mut self, client: Client) {
        self.scripting
            .cross_shard
            .open
            .retain(|_, run| run.client != client);
    }

    /// Queues the holder of these locks to continue, as it has got them or its commands have run. Returns `pieces` if the locks
    /// belong to something else.
    pub(crate) fn queue_cross_shard_run(
        &mut self,
        exclusive: Exclusive,
        pieces: Vec<ExecReply>,
    ) -> Option<Vec<ExecReply>> {
        if !self.scripting.cross_shard.open.contains_key(&exclusive) {
            return Some(pieces);
        }
        self.scripting
            .cross_shard
            .next
            .push_back((exclusive, pieces));
        None
    }

    /// Resumes scripts and transactions until the time of this turn is used up.
    pub(crate) fn take_turns(&mut self, borrowed: &mut dyn Borrowed) {
        if self.scripting.cross_shard.next.is_empty() {
            return;
        }
        let end = Instant::now() + TURN;
        while let Some((exclusive, pieces)) = self.scripting.cross_shard.next.pop_front() {
            self.resume_cross_shard_run(exclusive, pieces, borrowed);
            if Instant::now() >= end {
                return;
            }
        }
    }

    /// Continues one of them with the replies of its commands.
    fn resume_cross_shard_run(
        &mut self,
        exclusive: Exclusive,
        pieces: Vec<ExecReply>,
        borrowed: &mut dyn Borrowed,
    ) {
        let Some(mut run) = self.scripting.cross_shard.open.remove(&exclusive) else {
            return;
        };
        if run.command().is_some() && self.process.busy.is_abandoned() {
            let is_undoable = run.is_undoable;
            self.scripting.cross_shard.open.insert(exclusive, run);
            return match is_undoable {
                true => self.engine.give_up(exclusive),
                // The script keeps all locks, so the log ends before its first write.
                false => self.end_under_all_locks(),
            };
        }
        match std::mem::replace(&mut run.state, State::Between) {
            State::Between => {
                let ran = run.pieces.len();
                run.pieces
                    .extend(pieces.into_iter().map(|piece| match piece {
                        ExecReply::Session(index) => ExecReply::Session(ran + index),
                        piece => piece,
                    }));
            }
            State::Script(command, waits) => {
                let reply = pieces.into_iter().find_map(|piece| match piece {
                    ExecReply::Reply(_, reply) => Some(reply),
                    ExecReply::Session(_) => None,
                });
                let step = self.resume_script(exclusive, &run, waits, reply.as_deref(), borrowed);
                run.take(command, step, &mut self.engine);
            }
        }
        self.run_units(exclusive, run, borrowed);
    }

    /// Runs units until one has to wait, or all have run.
    fn run_units(
        &mut self,
        exclusive: Exclusive,
        mut run: Box<CrossShardRun>,
        borrowed: &mut dyn Borrowed,
    ) {
        loop {
            let (command, mut waits) = match std::mem::replace(&mut run.state, State::Between) {
                State::Script(command, waits) => (command, waits),
                State::Between => match run.units.front() {
                    Some(Queued {
                        command: Some(command),
                        ..
                    }) if is_script(*command) => {
                        let command = *command;
                        self.begin_script(exclusive, &mut run, command, borrowed);
                        continue;
                    }
                    Some(_) => {
                        let batch = plain_units(&mut run.units);
                        let caller = run.caller;
                        self.scripting.cross_shard.put(exclusive, run);
                        return self.engine.run_under_for(exclusive, caller, batch);
                    }
                    None => {
                        self.scripting.cross_shard.put(exclusive, run);
                        return self.engine.release(exclusive, |_| None);
                    }
                },
            };
            let called = match waits.pause {
                Pause::Command(called) => waits.call(called),
                Pause::Long => return self.wait(exclusive, run, command, waits),
            };
            let args = called.args.as_args();
            if !self.engine.covers(exclusive, called.command, &args) {
                self.wait(exclusive, run, command, waits);
                return self.engine.give_up(exclusive);
            }
            if !matches!(table().row(called.command).run, Run::Session(_)) {
                let queued = Queued {
                    command: Some(called.command),
                    db: called.db,
                    args: called.args,
                };
                let mut caller = run.caller.from_script(called.readers);
                caller.protocol = called.protocol;
                caller.bound = ReplyBound::default();
                self.wait(exclusive, run, command, waits);
                return self.engine.run_under_for(exclusive, caller, vec![queued]);
            }
            let Some(reply) = self.answer_script(exclusive, run.client, called) else {
                return self.wait(exclusive, run, command, waits);
            };
            let step = self.resume_script(exclusive, &run, waits, Some(&reply), borrowed);
            run.take(command, step, &mut self.engine);
        }
    }

    fn wait(
        &mut self,
        exclusive: Exclusive,
        mut run: Box<CrossShardRun>,
        command: CommandId,
        waits: SuspendedScript,
    ) {
        run.state = State::Script(command, waits);
        self.scripting.cross_shard.put(exclusive, run);
    }

    fn begin_script(
        &mut self,
        exclusive: Exclusive,
        run: &mut CrossShardRun,
        command: CommandId,
        borrowed: &mut dyn Borrowed,
    ) {
        let Some(unit) = run.units.pop_front() else {
            return;
        };
        run.now = self.now;
        let mut caller = run.caller;
        caller.user = run.users.pop_front().unwrap_or(caller.user);
        let start = Start {
            command,
            args: unit.args.as_args(),
            db: unit.db,
            caller,
        };
        let (scripting, began) = (
            self.scripting.pool.clone(),
            self.engine.shard_ref().meter.now(),
        );
        let Some(mut script_shard) = self.engine.shard_for_script(exclusive, run.now, borrowed)
        else {
            return;
        };
        let step = scripting.borrow_mut().begin(start, &mut script_shard);
        run.begun = Some((unit, began));
        run.take(command, step, &mut self.engine);
    }

    fn resume_script(
        &mut self,
        exclusive: Exclusive,
        run: &CrossShardRun,
        waits: SuspendedScript,
        reply: Option<&[u8]>,
        borrowed: &mut dyn Borrowed,
    ) -> Step {
        let scripting = self.scripting.pool.clone();
        let mut pool = scripting.borrow_mut();
        match self.engine.shard_for_script(exclusive, run.now, borrowed) {
            Some(mut script_shard) => pool.go_on(waits, reply, &mut script_shard),
            None => pool.abandon(waits),
        }
    }

    /// Runs a command that a script calls and that this core answers itself. Returns None if other cores have to be asked
    /// first.
    fn answer_script(
        &mut self,
        exclusive: Exclusive,
        client: Client,
        called: Called,
    ) -> Option<Vec<u8>> {
        let mut reply = Vec::new();
        let conn = ConnId::from_bits(client.connection);
        if let Some(mut connection) = self.connections.take(conn) {
            let own = connection.protocol;
            connection.set_protocol(called.protocol);
            let (waiting, args) = (
                Waiting::Script(exclusive, called.readers),
                called.args.as_args(),
            );
            let command = called.command;
            let answered = self.call_session(&mut connection, command, &args, waiting, &mut reply);
            connection.set_protocol(own);
            connection.send_own_messages(client.place.wrapping_add(1));
            self.connections.put(connection);
            if answered == Answered::Later {
                return None;
            }
        }
        if reply.is_empty() {
            ReplyWriter::new(&mut reply, called.protocol).null();
        }
        Some(reply)
    }

    /// Receives the reply of such a command after other cores were asked.
    pub(crate) fn take_script_reply(&mut self, exclusive: Exclusive, reply: Vec<u8>) {
        let command = self
            .scripting
            .cross_shard
            .open
            .get(&exclusive)
            .and_then(|run| run.command());
        if let Some(command) = command {
            let pieces = vec![ExecReply::Reply(command, reply)];
            self.resume_cross_shard_run(exclusive, pieces, &mut NoShards);
        }
    }

    /// Sends the reply after all units have run and the locks are released. Returns false if the locks belonged to something
    /// else.
    pub(crate) fn end_roaming(&mut self, exclusive: Exclusive) -> bool {
        let Some(mut run) = self.scripting.cross_shard.open.remove(&exclusive) else {
            return false;
        };
        if run.is_exec {
            self.assemble(run.client, run.pieces);
        } else if let Some(ExecReply::Reply(_, reply)) = run.pieces.pop() {
            self.answer(run.client, reply);
        }
        true
    }

    /// Resumes scripts that wait for their next time slice; called once per tick.
    pub(crate) fn resume_scripts(&mut self) {
        if self.engine.has_paused() {
            self.engine.go_on_paused(self.now);
        }
        self.take_turns(&mut NoShards);
        self.publish_script_traces(None);
    }

    /// True if a script waits for its next time slice.
    pub(crate) fn has_waiting_script(&self) -> bool {
        self.engine.has_paused() || !self.scripting.cross_shard.next.is_empty()
    }
}

/// Takes the units before the next script.
fn plain_units(units: &mut VecDeque<Queued>) -> Vec<Queued> {
    let is_plain = |unit: &Queued| !unit.command.is_some_and(is_script);
    let count = units.iter().take_while(|unit| is_plain(unit)).count();
    units.drain(..count).collect()
}
