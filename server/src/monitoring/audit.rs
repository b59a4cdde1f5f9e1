//! Passes the commands of clients to `audit-log`. A command is described at the gates, and logged when its outcome is known.

use crate::core::context::CoreContext;
use crate::sessions::Connection;
use crate::sessions::database_number::database_number;
use crate::sessions::gates::Stop;
use crate::sessions::transaction::QueuedCommand;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::table::{CommandId, table};
use engine::shard::DbIndex;
use reports::records::audit::{AuditedCall, Outcome, Within, is_audited};
use reports::records::identity::ClientIdentity;

/// The audited commands of one request. They are described before the gates, as those may take a transaction to another server.
pub(crate) enum Attempt {
    /// A command that runs at once, if the gates admit it.
    Alone(CommandId, AuditedCall),
    /// A command that MULTI queues, or the commands of an EXEC. If they run, [`log_queued`] logs them.
    Queued(Vec<AuditedCall>),
}

/// An admitted command whose reply has not come yet.
#[derive(Clone, Debug)]
pub(super) struct Unanswered {
    /// The place of its reply in the client's pipeline.
    place: u32,
    call: AuditedCall,
    /// The client as it was when it sent the command, which may delete its user.
    client: ClientIdentity,
}

impl Attempt {
    pub(crate) fn new(
        client: &Connection,
        command: CommandId,
        args: &Args<'_>,
        databases: u32,
    ) -> Option<Self> {
        if command.is(Known::Exec) {
            let queue = client.transaction.queue().filter(|queue| !queue.has_failed);
            return queue.map(|queue| Attempt::of_queue(&queue.commands, client.db, databases));
        }
        let describe = |within| AuditedCall::new(command, client.db, args, within);
        is_audited(command).then(|| {
            if client.transaction.is_open() {
                Attempt::Queued(vec![describe(Within::Transaction)])
            } else {
                Attempt::Alone(command, describe(Within::Request))
            }
        })
    }

    fn of_queue(queue: &[QueuedCommand], mut db: DbIndex, databases: u32) -> Self {
        let mut calls = Vec::new();
        for queued in queue {
            let (command, args) = (queued.command, queued.args.as_args());
            if command.is(Known::Select) {
                db = database_number(args.at(1), databases).unwrap_or(db);
            } else if is_audited(command) {
                calls.push(AuditedCall::new(command, db, &args, Within::Transaction));
            }
        }
        Attempt::Queued(calls)
    }

    /// Logs the commands that the gates have stopped. An admitted command waits for its reply.
    pub(crate) fn follow(
        self,
        context: &mut CoreContext,
        client: &mut Connection,
        decision: &Result<(), Stop>,
    ) {
        let outcome = match decision {
            Ok(()) | Err(Stop::Admitted) => return self.admit(context, client),
            // Its reply takes the next place of the pipeline, like that of an admitted command.
            Err(Stop::Forwarded) if matches!(self, Attempt::Alone(..)) => {
                return self.admit(context, client);
            }
            // The request will come again.
            Err(Stop::Hold(_)) => return,
            // Otherwise a client without a login could fill the log with a pipeline of refused commands.
            Err(Stop::Error(_)) if !client.login.is_authenticated() => return,
            Err(Stop::Error(error) | Stop::Redirect(error)) => Outcome::refused(error),
            Err(Stop::Forwarded) => Outcome::Forwarded,
            Err(Stop::Answered(reply)) => Outcome::of_reply(reply),
            Err(Stop::Closing) => Outcome::Unknown,
        };
        let calls = match self {
            Attempt::Alone(_, call) => vec![call],
            Attempt::Queued(calls) => calls,
        };
        for call in calls {
            call.log(&outcome, &client.identity());
        }
    }

    fn admit(self, context: &mut CoreContext, client: &mut Connection) {
        let Attempt::Alone(command, call) = self else {
            return;
        };
        if may_end_process(command) {
            call.log(&Outcome::Begun, &client.identity());
        }
        context.statistics.last_error_code.clear();
        let unanswered = Unanswered {
            place: client.pipeline.next_place(),
            call,
            client: client.identity(),
        };
        client.monitoring.details().audited.push(unanswered);
    }
}

/// True for SHUTDOWN and DEBUG, whose outcome may never be logged.
fn may_end_process(command: CommandId) -> bool {
    let is_debug = table().row(command).flags.contains(Flags::PROTECTED);
    is_debug || table().by_original_name(b"shutdown") == Some(command)
}

/// Logs the command that has just been dispatched, if it was answered at once.
pub(crate) fn log_if_answered(context: &CoreContext, client: &mut Connection) {
    let pipeline = &client.pipeline;
    let audited = &mut client.monitoring.details().audited;
    if let Some(last) = audited.pop_if(|last| pipeline.command(last.place).is_none()) {
        // A muted reply is dropped at once, but its error has been counted.
        let outcome = match context.statistics.last_error_code.as_str() {
            "" => Outcome::Done,
            code => Outcome::Failed(code.to_owned()),
        };
        last.call.log(&outcome, &last.client);
    }
}

/// Logs the command at `place` of the pipeline with its reply, if it is audited.
#[cold]
pub(crate) fn log_reply(client: &mut Connection, place: u32, reply: &[u8]) {
    let audited = &mut client.monitoring.details().audited;
    if let Some(index) = audited.iter().position(|one| one.place == place) {
        let answered = audited.remove(index);
        let outcome = Outcome::of_reply(reply);
        answered.call.log(&outcome, &answered.client);
    }
}

/// Logs a command of a running transaction with its reply, if it is audited.
pub(crate) fn log_queued(client: &Connection, queued: &QueuedCommand, reply: &[u8]) {
    if is_audited(queued.command) {
        let args = queued.args.as_args();
        let call = AuditedCall::new(queued.command, client.db, &args, Within::Transaction);
        call.log(&Outcome::of_reply(reply), &client.identity());
    }
}

/// Logs the commands of a client that has left before their replies.
pub(super) fn log_abandoned(client: &mut Connection) {
    if client.monitoring.awaits_outcome() {
        for abandoned in std::mem::take(&mut client.monitoring.details().audited) {
            abandoned.call.log(&Outcome::Unknown, &abandoned.client);
        }
    }
}
