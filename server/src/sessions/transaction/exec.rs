//! EXEC: checks the permissions again, and divides the transaction between shards and the connection's core.

use super::assembly::{Assembly, Locks};
use super::queue::QueuedCommand;
use super::sequence::{Circumstances, Sequence};
use super::steps;
use super::watch::end_watch;
use crate::commands::call::Answered;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::monitoring::note_slow_on_shards;
use crate::scripting::cross_shard::NextCommands;
use crate::scripting::restrictions::ExecRefusals;
use crate::sessions::Connection;
use crate::sessions::database_number::database_number;
use crate::sessions::dispatch::{next_request, note_unstoppable};
use crate::sessions::users::admit_queued_as;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::id::Known;
use engine::command::spec::Run;
use engine::command::traits::Traits;
use engine::order::core::Queued;
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;
use reports::records::audit;

impl ServerCore {
    /// Runs the transaction of `connection`. `args` are the arguments of EXEC.
    pub(crate) fn run_transaction(
        &mut self,
        connection: &mut Connection,
        args: &Args<'_>,
        reply: &mut ReplyWriter<'_>,
    ) -> Result<Answered, CommandError> {
        let mut queue = connection
            .end_queue()
            .ok_or(CommandError::new("ERR EXEC without MULTI"))?;
        let context = &mut self.context;
        if queue.has_failed {
            end_watch(context, connection);
            return Err(CommandError::new(
                "EXECABORT Transaction discarded because of previous errors.",
            ));
        }
        let has_steps = queue.commands.iter().any(needs_steps);
        let mut sequence = Sequence::default();
        if has_steps {
            let circumstances = Circumstances {
                is_watching: connection.transaction.watched_keys() > 0,
                is_replica: context.settings.replication.replicaof.is_some(),
            };
            sequence = Sequence::arrange(&mut queue.commands, circumstances)
                .inspect_err(|_| end_watch(context, connection))?;
        }
        let is_audited = self.monitoring.audits
            && (queue.commands.iter()).any(|queued| audit::is_audited(queued.command));
        let request = next_request(context, connection);
        let watching = connection.transaction.state().take_watching();
        let locks = if has_steps {
            steps::lock(context, request, watching, &queue.commands)
        } else {
            admit_for_shards(context, connection, &mut queue.commands);
            let commands = queue
                .commands
                .iter()
                .map(|queued| (queued.prepared, queued.args.as_args()));
            // MONITOR and the audit log report the commands in order, and only once it is certain that the transaction runs.
            let is_whole = !queue.commands.iter().any(is_answered_here)
                && !self.monitoring.is_active
                && !is_audited;
            let rows = commands.clone().map(|(prepared, _)| prepared.command.row);
            let engine = &mut context.engine;
            if is_whole && let Some(holder) = engine.only_holder(commands.clone()) {
                if watching.is_none() && engine.may_run_exec(holder, &request) {
                    reply.array(queue.commands.len());
                    let count = |command, piece: &[u8]| context.statistics.ran(command, piece);
                    engine.run_exec(&request, commands, reply.buffer(), count);
                    note_slow_on_shards(context, Some(connection));
                    self.sessions.queue_spares.keep(queue.commands);
                    return Ok(Answered::Now);
                }
                if engine.send_exec(holder, &request, commands, watching.as_ref()) {
                    if watching.is_some() {
                        note_unstoppable(context, connection, rows);
                    }
                    self.sessions.queue_spares.keep(queue.commands);
                    return Ok(Answered::InTurn);
                }
            }
            note_unstoppable(context, connection, rows);
            let units = plan(context, &queue.commands, connection.db);
            let next = self
                .scripting
                .submit_exec(context, request, units, watching);
            if is_whole && next == NextCommands::MayFollow {
                return Ok(Answered::InTurn);
            }
            Locks::Unneeded
        };
        connection.transaction.state().assembly = Some(Assembly {
            place: request.client.place,
            pieces: vec![None; queue.commands.len()],
            locks,
            has_gap: false,
            refusals: ExecRefusals::now(context, request.caller),
            queue: queue.commands,
            sequence,
            shown: 0,
            is_muted: connection.is_muted(),
            is_audited,
            exec: OwnedArgs::copy(args),
        });
        // Session commands may change the state of the connection, so its next requests wait until they have run.
        Ok(Answered::Later)
    }
}

/// Checks the permissions for the shards' commands again, which may have changed since these were queued.
/// Commands of this core are checked when they run.
pub(super) fn admit_for_shards(
    context: &mut CoreContext,
    connection: &mut Connection,
    commands: &mut [QueuedCommand],
) {
    if connection.login.is_checked() {
        let user = connection.login.user().clone();
        let mut db = connection.db;
        for queued in commands
            .iter_mut()
            .filter(|queued| queued.command.is(Known::Select) || !is_session(queued))
        {
            queued.refusal = admit_queued_as(
                context,
                &user,
                db,
                connection,
                queued.command,
                &queued.args.as_args(),
            )
            .err()
            .or(queued.refusal.take());
            db = database_after(queued, db, context.settings.general.databases);
        }
    }
}

pub(super) fn is_session(queued: &QueuedCommand) -> bool {
    matches!(queued.prepared.command.row.run, Run::Session(_))
}

/// True if the connection's core runs a command, and it matters when.
fn needs_steps(queued: &QueuedCommand) -> bool {
    is_session(queued) && !queued.prepared.command.row.has(Traits::PRIVATE)
}

/// True if this core provides the reply, because it runs the command or the command was refused.
pub(super) fn is_answered_here(queued: &QueuedCommand) -> bool {
    queued.refusal.is_some() || is_session(queued)
}

/// Prepares commands for the shards, each with the database selected at its position. Those that this core answers are empty.
pub(super) fn plan(
    context: &CoreContext,
    commands: &[QueuedCommand],
    mut db: DbIndex,
) -> Vec<Queued> {
    let unit = |queued: &QueuedCommand| {
        db = database_after(queued, db, context.settings.general.databases);
        match is_answered_here(queued) {
            true => Queued {
                command: None,
                db,
                args: OwnedArgs::new(),
            },
            false => Queued {
                command: Some(queued.command),
                db,
                args: queued.args.clone(),
            },
        }
    };
    commands.iter().map(unit).collect()
}

/// The database that is selected after a command, if `db` was before.
fn database_after(queued: &QueuedCommand, db: DbIndex, databases: u32) -> DbIndex {
    match queued.command.is(Known::Select) && queued.refusal.is_none() {
        true => database_number(queued.args.as_args().at(1), databases).unwrap_or(db),
        false => db,
    }
}
