//! EXEC: checks the permissions again, and divides the transaction between shards and the connection's core.

use super::assembly::{Assembly, ShardsPart};
use super::local;
use super::queue::QueuedCommand;
use super::replies::begin_to_fill_in;
use super::watch::end_watch;
use crate::commands::call::Answered;
use crate::commands::connection::auth::login;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use crate::sessions::database_number::database_number;
use crate::sessions::users::admit_queued_as;
use acl::check::may_run;
use acl::start::new_channels;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::listing::is_script;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::command::traits::Traits;
use engine::order::core::{Queued, Request, Watching};
use engine::resp::reply::ReplyWriter;
use engine::shard::DbIndex;
use engine::shard::context::UserTicket;
use std::sync::Arc;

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
        let mut request = request_of(context, connection);
        // CLIENT TRACKING and CLIENT CACHING change which reads are tracked from their position on. Tracking the reads before
        // them, too, causes unnecessary invalidations, but misses none.
        request.caller.tracks |= queue.commands.iter().any(changes_tracking);
        let watching = connection.transaction.state().watching.take();
        check_again(context, connection, &mut queue.commands);
        count_calls(context, &queue.commands);
        if watching.is_none()
            && !connection.pubsub.is_subscribed()
            && !self.monitoring.is_active
            && let Some(exec) = local::begin(context, request, &queue.commands)
        {
            return Ok(local::run(context, connection, exec, queue.commands, reply));
        }
        let users = scripts_run_as(&queue.commands);
        let databases = context.settings.general.databases;
        let (units, is_mixed) = plan(&queue.commands, connection.db, databases);
        if !users.is_empty() {
            crate::scripting::client_state::note_script_under_way(connection);
        }
        let waits = watching.is_none() && begins_with_administration(&queue.commands);
        let place = request.client.place;
        let mut part = Some(ShardsPart {
            request,
            units,
            users,
        });
        // MONITOR reports the commands in order, and only once it is certain that the transaction runs.
        let is_mixed = is_mixed || self.monitoring.is_active;
        if is_mixed {
            connection.transaction.state().assembly = Some(Assembly {
                place,
                pieces: vec![None; queue.commands.len()],
                later: part.take_if(|_| waits),
                queue: queue.commands,
                shown: 0,
                has_run_locally: false,
                exec: OwnedArgs::copy(args),
            });
        }
        match part {
            Some(part) => self.submit_part(part, watching),
            None => begin_to_fill_in(&mut self.context, connection.conn),
        }
        // Session commands may change the state of the connection, so its next requests wait until they have run.
        Ok(match is_mixed {
            true => Answered::Later,
            false => Answered::InTurn,
        })
    }

    pub(super) fn submit_part(&mut self, part: ShardsPart, watching: Option<Watching>) {
        let ShardsPart {
            request,
            units,
            users,
        } = part;
        // `users` has one entry for each queued script.
        match users.is_empty() {
            false => self.scripting.run_exec_under_all_locks(
                &mut self.context,
                request,
                units,
                users,
                watching,
            ),
            true => self.context.engine.submit_exec(request, units, watching),
        }
    }
}

/// Creates the request for a command of `connection` that is submitted now.
pub(super) fn request_of(context: &CoreContext, connection: &mut Connection) -> Request {
    Request {
        client: connection.next_client(),
        caller: connection.caller(&context.settings.memory.client_output_buffer_limit),
        db: connection.db,
        must_travel: connection.pipeline.must_travel(context.clock.logical),
        now: context.now,
    }
}

fn changes_tracking(queued: &QueuedCommand) -> bool {
    table().row(queued.command).has(Traits::CHANGES_TRACKING)
}

/// Checks the permissions for the shards' commands again, as earlier commands of the transaction may authenticate as another
/// user or change the user's rules. Commands of this core are checked when they run.
fn check_again(
    context: &mut CoreContext,
    connection: &mut Connection,
    commands: &mut [QueuedCommand],
) {
    let changes = |queued: &QueuedCommand| {
        changes_users(queued.command) || login(queued.command, &queued.args.as_args()).is_some()
    };
    if !connection.login.is_checked() && !commands.iter().any(changes) {
        return;
    }
    let (mut user, mut users) = (connection.login.user().clone(), context.users.users.clone());
    let mut db = connection.db;
    for queued in commands {
        let args = queued.args.as_args();
        if changes_users(queued.command) {
            if may_run(&user, db, queued.command, &args).is_ok() {
                let channels = new_channels(&context.settings);
                let users = Arc::make_mut(&mut users);
                // An invalid ACL SETUSER changes nothing, neither here nor when it runs.
                let _ = users.set(
                    args.at(2),
                    &args.skip(3).iter().collect::<Vec<_>>(),
                    channels,
                );
                user = users.find(user.name()).cloned().unwrap_or(user);
            }
        } else if queued.command.is(Known::Select) {
            queued.refusal =
                admit_queued_as(context, &user, db, connection, queued.command, &args).err();
            db = database_after(queued, db, context.settings.general.databases);
        } else if is_session(queued) {
            let next = login(queued.command, &args).and_then(|(name, password)| {
                let user = users.find(name);
                user.filter(|user| user.admits(password)).cloned()
            });
            user = next.unwrap_or(user);
        } else if !user.is_unrestricted() {
            let admitted = admit_queued_as(context, &user, db, connection, queued.command, &args);
            queued.refusal = admitted.err();
            queued.user = user.ticket();
        }
    }
}

/// Users with whose permissions the queued scripts run, one for each script.
fn scripts_run_as(commands: &[QueuedCommand]) -> Vec<Option<UserTicket>> {
    let scripts = commands
        .iter()
        .filter(|queued| is_script(queued.command) && queued.refusal.is_none());
    scripts.map(|queued| queued.user).collect()
}

fn changes_users(command: CommandId) -> bool {
    command.is(Known::AclSetUser)
}

fn is_session(queued: &QueuedCommand) -> bool {
    matches!(table().row(queued.command).run, Run::Session(_))
}

pub(super) fn is_administration(queued: &QueuedCommand) -> bool {
    is_session(queued) && table().row(queued.command).flags.contains(Flags::ADMIN)
}

/// True if the shards' commands have to wait for administrative commands before them.
fn begins_with_administration(commands: &[QueuedCommand]) -> bool {
    let is_for_shards = |queued: &QueuedCommand| !is_answered_here(queued);
    commands.first().is_some_and(is_administration) && commands.iter().any(is_for_shards)
}

/// True if this core provides the reply, because it runs the command or the command was refused.
pub(super) fn is_answered_here(queued: &QueuedCommand) -> bool {
    queued.refusal.is_some() || is_session(queued)
}

/// Counts the calls of commands that run on shards. Calls on this core are counted when they run.
fn count_calls(context: &mut CoreContext, commands: &[QueuedCommand]) {
    for queued in commands.iter().filter(|queued| !is_answered_here(queued)) {
        context.statistics.called(queued.command);
    }
}

/// Prepares the shards' part of the transaction: each command with the database selected at its position. The second value is
/// true if there are also commands that this core answers.
fn plan(commands: &[QueuedCommand], selected: DbIndex, databases: u32) -> (Vec<Queued>, bool) {
    let mut db = selected;
    let mut is_mixed = false;
    let queued = commands.iter().map(|queued| {
        let is_answered_here = is_answered_here(queued);
        is_mixed |= is_answered_here;
        db = database_after(queued, db, databases);
        let command = (!is_answered_here).then_some(queued.command);
        Queued {
            command,
            db,
            args: if is_answered_here {
                Default::default()
            } else {
                queued.args.clone()
            },
        }
    });
    (queued.collect(), is_mixed)
}

/// The database that is selected after a command, if `db` was before.
fn database_after(queued: &QueuedCommand, db: DbIndex, databases: u32) -> DbIndex {
    match queued.command.is(Known::Select) && queued.refusal.is_none() {
        true => database_number(queued.args.as_args().at(1), databases).unwrap_or(db),
        false => db,
    }
}
