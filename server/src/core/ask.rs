//! Questions to other cores, mostly to all of them: INFO adds up the answers, CLIENT LIST collects them, and CONFIG SET spreads
//! a change. Questions are part of the global order, so all cores answer at the same point of it. Work without a result is sent
//! by [`CoreContext::tell`], as answers would wake the sender for nothing.
//!
//! Parked cores are left out. State that a message changes on all cores needs a step `activate` in its module.

use super::ServerCore;
use super::context::CoreContext;
use super::mail::{Answer, Mail, Request, Task, TaskResult};
use crate::monitoring::note_time;
use crate::scripting::cross_shard::take_script_reply;
use crate::sessions::Hold;
use engine::command::error::CommandError;
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;
use runtime::net::ConnId;
use runtime::waiting::Waiting;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

type Then = Box<dyn FnOnce(&mut ServerCore, Vec<TaskResult>)>;
type Write<'a> =
    Box<dyn FnOnce(&mut ServerCore, &mut ReplyWriter<'_>) -> Result<(), CommandError> + 'a>;

struct Ask {
    results: Vec<(ShardId, TaskResult)>,
    missing: usize,
    then: Then,
}

/// A question that this core could not answer at once.
struct Deferred {
    from: ShardId,
    ask: u64,
    task: Task,
}

/// Questions from and to this core that are not fully answered.
#[derive(Default)]
pub struct Asks {
    open: HashMap<u64, Ask>,
    next: u64,
    deferred: Vec<Deferred>,
}

impl Asks {
    /// True while a core waits for an answer of this one. The layout must not change then, as with a question on its way.
    pub(crate) fn owes_answers(&self) -> bool {
        !self.deferred.is_empty()
    }
}

impl CoreContext {
    /// Runs `task` on every active core. After the last answer, `join` writes the reply from the results, in the order of the cores.
    pub fn ask_all<T: Send + 'static>(
        &mut self,
        waiting: Waiting,
        task: impl Fn(&mut ServerCore) -> T + Clone + Send + 'static,
        join: impl FnOnce(&mut ServerCore, Vec<T>, &mut ReplyWriter<'_>) -> Result<(), CommandError>
        + 'static,
    ) {
        self.ask_each(task, move |core, results| {
            core.reply_to(waiting, |core, reply| join(core, results, reply));
        });
    }

    /// Runs `task` on `cores`, without an answer.
    pub fn tell(
        &mut self,
        cores: impl Iterator<Item = ShardId>,
        task: impl Fn(&mut ServerCore) + Clone + Send + 'static,
    ) {
        let submission = self.engine.begin_question();
        for core in cores {
            let word = Box::new(task.clone());
            self.send_mail(core, Mail::Request(Request::Tell { submission, word }));
        }
    }

    /// Runs `task` on every active core, without an answer.
    pub(crate) fn tell_all(&mut self, task: impl Fn(&mut ServerCore) + Clone + Send + 'static) {
        self.tell(self.active_cores(), task);
    }

    /// Runs `task` on one core, without an answer.
    pub(crate) fn tell_one(
        &mut self,
        core: ShardId,
        task: impl FnOnce(&mut ServerCore) + Send + 'static,
    ) {
        let (submission, word) = (self.engine.begin_question(), Box::new(task));
        self.send_mail(core, Mail::Request(Request::Tell { submission, word }));
    }

    /// As [`CoreContext::tell_one`], for work on behalf of a client of `core`. If the core was parked meanwhile, the client has left.
    pub(crate) fn tell_unless_parked(
        &mut self,
        core: ShardId,
        task: impl FnOnce(&mut ServerCore) + Send + 'static,
    ) {
        if self.engine.active().contains(core) {
            self.tell_one(core, task);
        }
    }

    /// Runs `task` on every active core, then calls `then` with the results, in the order of the cores.
    pub(crate) fn ask_each<T: Send + 'static>(
        &mut self,
        task: impl Fn(&mut ServerCore) -> T + Clone + Send + 'static,
        then: impl FnOnce(&mut ServerCore, Vec<T>) + 'static,
    ) {
        let copy_task = || -> Task {
            let task = task.clone();
            Box::new(move |core| Some(Box::new(task(core))))
        };
        let then: Then = Box::new(move |core, results| then(core, downcast_all(results)));
        self.ask_untyped(&mut self.active_cores(), &copy_task, then);
    }

    /// Runs `task` on one core, which may be this one, then calls `then` with the result.
    pub(crate) fn ask_one<T: Send + 'static>(
        &mut self,
        core: ShardId,
        task: impl Fn(&mut ServerCore) -> T + Clone + Send + 'static,
        then: impl FnOnce(&mut ServerCore, T) + 'static,
    ) {
        self.await_one(core, move |core| Some(task(core)), then);
    }

    /// As [`CoreContext::ask_one`], but `task` runs again after each tick of that core until it has a result.
    pub(crate) fn await_one<T: Send + 'static>(
        &mut self,
        core: ShardId,
        task: impl FnMut(&mut ServerCore) -> Option<T> + Clone + Send + 'static,
        then: impl FnOnce(&mut ServerCore, T) + 'static,
    ) {
        let copy_task = || -> Task {
            let mut task = task.clone();
            Box::new(move |core| Some(Box::new(task(core)?)))
        };
        let then: Then = Box::new(move |core, results| {
            let result = downcast_all(results).pop();
            then(core, result.expect("the core has answered"))
        });
        self.ask_untyped(&mut std::iter::once(core), &copy_task, then);
    }

    /// Runs `is_done` on every active core, and again after each of that core's ticks until it returns true. Calls `then` when it has
    /// on all cores.
    pub(crate) fn await_each(
        &mut self,
        is_done: impl FnMut(&mut ServerCore) -> bool + Clone + Send + 'static,
        then: impl FnOnce(&mut ServerCore) + 'static,
    ) {
        let copy_task = || -> Task {
            let mut is_done = is_done.clone();
            Box::new(move |core| is_done(core).then(|| Box::new(()) as TaskResult))
        };
        let then: Then = Box::new(move |core, _| then(core));
        self.ask_untyped(&mut self.active_cores(), &copy_task, then);
    }

    /// The part of a question that is compiled once, instead of once for each type of task.
    fn ask_untyped(
        &mut self,
        cores: &mut dyn Iterator<Item = ShardId>,
        copy_task: &dyn Fn() -> Task,
        then: Then,
    ) {
        let ask = self.tasks.asks.next;
        self.tasks.asks.next += 1;
        let mut open = Ask {
            results: Vec::new(),
            missing: 0,
            then,
        };
        let submission = self.engine.begin_question();
        for core in cores {
            let task = copy_task();
            let request = Request::Ask {
                ask,
                submission,
                task,
            };
            self.send_mail(core, Mail::Request(request));
            open.missing += 1;
        }
        self.tasks.asks.open.insert(ask, open);
    }
}

fn downcast_all<T: 'static>(results: Vec<TaskResult>) -> Vec<T> {
    let mut typed = Vec::with_capacity(results.len());
    for result in results {
        typed.push(*result.downcast().expect("the task returns this type"));
    }
    typed
}

impl ServerCore {
    pub(super) fn answer_ask(&mut self, asker: ShardId, ask: u64, mut task: Task) {
        let Some(result) = task(self) else {
            let deferred = Deferred {
                from: asker,
                ask,
                task,
            };
            return self.context.tasks.asks.deferred.push(deferred);
        };
        let from = self.context.me();
        let answer = Mail::Answer(Answer::Ask { ask, from, result });
        self.context.outgoing.mail.push_back((asker, answer));
    }

    #[cold]
    pub(super) fn repeat_deferred_asks(&mut self) {
        for deferred in std::mem::take(&mut self.context.tasks.asks.deferred) {
            self.answer_ask(deferred.from, deferred.ask, deferred.task);
        }
    }

    pub(super) fn take_ask_answer(&mut self, ask: u64, from: ShardId, result: TaskResult) {
        let Entry::Occupied(mut open) = self.context.tasks.asks.open.entry(ask) else {
            return;
        };
        open.get_mut().results.push((from, result));
        open.get_mut().missing -= 1;
        if open.get().missing == 0 {
            let Ask {
                mut results, then, ..
            } = open.remove();
            results.sort_unstable_by_key(|(core, _)| *core);
            then(
                self,
                results.into_iter().map(|(_, result)| result).collect(),
            );
        }
    }

    /// Replies OK to `waiting`.
    pub(crate) fn reply_ok(&mut self, waiting: Waiting) {
        self.reply_to(waiting, |_, reply| {
            reply.ok();
            Ok(())
        });
    }

    /// Sends the reply that `write` creates to `waiting`. An error of `write` becomes the reply.
    pub fn reply_to(
        &mut self,
        waiting: Waiting,
        write: impl FnOnce(&mut ServerCore, &mut ReplyWriter<'_>) -> Result<(), CommandError>,
    ) {
        self.reply_by(waiting, Box::new(write));
    }

    /// The part of [`ServerCore::reply_to`] that is compiled once, instead of once for each reply.
    fn reply_by(&mut self, waiting: Waiting, write: Write<'_>) {
        let conn = match waiting {
            Waiting::Client(client) => ConnId::from_bits(client.connection),
            Waiting::Piece(conn, _) => conn,
            Waiting::Script(..) | Waiting::NoReply => ConnId::from_bits(u64::MAX),
        };
        let protocol = self
            .context
            .connections
            .get(conn)
            .map(|connection| connection.protocol)
            .unwrap_or_default();
        let mut bytes = Vec::new();
        let mut reply = ReplyWriter::new(&mut bytes, protocol);
        if let Err(error) = write(self, &mut reply) {
            reply.truncate(0);
            reply.error(error.line());
        }
        record_answer(&mut self.context, waiting, bytes.len());
        self.settle(waiting, conn, bytes);
    }

    fn settle(&mut self, waiting: Waiting, conn: ConnId, bytes: Vec<u8>) {
        match waiting {
            Waiting::Client(client) => {
                self.answer(client, bytes);
                self.context.release(conn, Hold::Answer);
            }
            Waiting::Piece(conn, piece) => self.take_piece(conn, piece, bytes),
            Waiting::Script(exclusive) => take_script_reply(self, exclusive, bytes),
            Waiting::NoReply => {}
        }
    }
}

/// Records the duration of a command that other cores have answered. It includes the time until the last answer.
fn record_answer(context: &mut CoreContext, waiting: Waiting, replied: usize) {
    let (conn, piece) = match waiting {
        Waiting::Client(client) => (ConnId::from_bits(client.connection), None),
        Waiting::Piece(conn, piece) => (conn, Some(piece)),
        Waiting::Script(..) | Waiting::NoReply => return,
    };
    let Some(connection) = context.connections.get_mut(conn) else {
        return;
    };
    let (args, since) = connection.pending.take();
    let command = match piece {
        Some(piece) => connection.transaction.running_command(piece),
        None => connection.last_command,
    };
    if let Some(command) = command {
        let meter = &mut context.engine.shard().meter;
        let took = meter.now().wrapping_sub(since);
        meter.record(command, took);
        context.statistics.called(command);
        if let Some(mut connection) = context.connections.take(conn) {
            note_time(
                context,
                &mut connection,
                command,
                took,
                replied,
                &args.as_args(),
            );
            context.connections.put(connection);
        }
    }
}
