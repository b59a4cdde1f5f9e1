//! Questions to other cores, mostly to all of them: INFO adds up the answers, CLIENT LIST collects them, and CONFIG SET spreads
//! a change. Questions are part of the global order, so all cores answer at the same point of it. Work without a result is sent
//! by [`CoreContext::tell`], as answers would wake the sender for nothing.

use super::ServerCore;
use super::context::CoreContext;
use super::mail::{Mail, Request, TaskResult};
use super::waiting::Waiting;
use crate::monitoring::note_time;
use crate::scripting::cross_shard::take_script_reply;
use crate::sessions::Hold;
use engine::command::error::CommandError;
use engine::order::ShardId;
use engine::resp::reply::ReplyWriter;
use runtime::net::ConnId;
use std::any::Any;
use std::collections::HashMap;

type Then = Box<dyn FnOnce(&mut ServerCore, Waiting, Vec<TaskResult>)>;

struct Ask {
    waiting: Waiting,
    /// Answers by core; None for cores that were not asked or have not answered yet.
    results: Vec<Option<TaskResult>>,
    missing: usize,
    then: Then,
}

/// Questions of this core that are not fully answered.
#[derive(Default)]
pub struct Asks {
    open: HashMap<u64, Ask>,
    next: u64,
}

impl CoreContext {
    /// Runs `task` on every core. After the last answer, `join` writes the reply from the results, in the order of the cores.
    pub fn ask_all<T: Send + 'static>(
        &mut self,
        waiting: Waiting,
        task: impl Fn(&mut ServerCore) -> T + Clone + Send + 'static,
        join: impl FnOnce(&mut ServerCore, Vec<T>, &mut ReplyWriter<'_>) -> Result<(), CommandError>
        + 'static,
    ) {
        let cores = self.process.all_cores();
        self.ask(cores, waiting, task, |core, waiting, results| {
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

    /// Runs `task` on one core, without an answer.
    pub(crate) fn tell_one(
        &mut self,
        core: ShardId,
        task: impl FnOnce(&mut ServerCore) + Send + 'static,
    ) {
        let (submission, word) = (self.engine.begin_question(), Box::new(task));
        self.send_mail(core, Mail::Request(Request::Tell { submission, word }));
    }

    /// Runs `task` on `cores`. After the last answer, `then` is called with the results, in the order of the cores. It either
    /// asks another question for `waiting`, or ends with [`ServerCore::reply_to`].
    pub fn ask<T: Send + 'static>(
        &mut self,
        cores: impl Iterator<Item = ShardId>,
        waiting: Waiting,
        task: impl Fn(&mut ServerCore) -> T + Clone + Send + 'static,
        then: impl FnOnce(&mut ServerCore, Waiting, Vec<T>) + 'static,
    ) {
        let ask = self.tasks.asks.next;
        self.tasks.asks.next += 1;
        let then: Then = Box::new(move |core, waiting, results| {
            let results = results
                .into_iter()
                .filter_map(|result| (result as Box<dyn Any>).downcast().ok());
            then(
                core,
                waiting,
                results.map(|result: Box<T>| *result).collect(),
            );
        });
        let submission = self.engine.begin_question();
        let mut missing = 0;
        for core in cores {
            let task = task.clone();
            let task = Box::new(move |core: &mut ServerCore| Box::new(task(core)) as TaskResult);
            let request = Request::Ask {
                ask,
                submission,
                task,
            };
            self.send_mail(core, Mail::Request(request));
            missing += 1;
        }
        let results = std::iter::repeat_with(|| None)
            .take(self.process.cores as usize)
            .collect();
        self.tasks.asks.open.insert(
            ask,
            Ask {
                waiting,
                results,
                missing,
                then,
            },
        );
    }
}

impl ServerCore {
    pub(super) fn take_ask_answer(&mut self, ask: u64, from: ShardId, result: TaskResult) {
        let Some(open) = self.context.tasks.asks.open.get_mut(&ask) else {
            return;
        };
        open.results[from.index()] = Some(result);
        open.missing -= 1;
        if open.missing > 0 {
            return;
        }
        let Some(Ask {
            waiting,
            results,
            then,
            ..
        }) = self.context.tasks.asks.open.remove(&ask)
        else {
            return;
        };
        then(self, waiting, results.into_iter().flatten().collect());
    }

    /// Sends the reply that `write` creates to `waiting`. An error of `write` becomes the reply.
    pub fn reply_to(
        &mut self,
        waiting: Waiting,
        write: impl FnOnce(&mut ServerCore, &mut ReplyWriter<'_>) -> Result<(), CommandError>,
    ) {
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
        record_answer(&mut self.context, waiting);
        self.settle(waiting, conn, bytes);
    }

    fn settle(&mut self, waiting: Waiting, conn: ConnId, bytes: Vec<u8>) {
        match waiting {
            Waiting::Client(client) => {
                self.answer(client, bytes);
                self.context.release(conn, Hold::Answer);
            }
            Waiting::Piece(conn, piece) => self.take_piece(conn, piece, bytes),
            Waiting::Script(exclusive, _) => take_script_reply(self, exclusive, bytes),
            Waiting::NoReply => {}
        }
    }
}

/// Records the duration of a command that other cores have answered. It includes the time until the last answer.
fn record_answer(context: &mut CoreContext, waiting: Waiting) {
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
        if let Some(connection) = context.connections.take(conn) {
            note_time(context, &connection, command, took, &args.as_args());
            context.connections.put(connection);
        }
    }
}
