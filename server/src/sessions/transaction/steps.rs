//! EXEC with commands that read or change the state of the server or of the connection.
//!
//! ```text
//!   all locks ──> isolation ──> [ commands and scripts on shards | a command of this core ] .. ──> release ──> reply
//! ```
//!
//! Each step begins when the one before has ended, with the user, database and protocol that the connection has by then. The locks
//! keep other clients from the keys, and the [isolation](crate::sessions::turns) from all else. A command that changes the role of
//! the server or loads its data needs the locks itself, so the transaction gives them up for that step. Its commands on
//! keys are all [on one side](super::sequence) of that step.
//!
//! A transaction with administrative commands first [closes the gates](crate::sessions::admitted), so that no admitted command waits
//! behind its locks. It does not wait for a query or SCAN that has begun, as these may wait for other servers.

use super::assembly::{Assembly, Locks, administers};
use super::exec::{admit_for_shards, is_answered_here, is_session, plan};
use super::queue::QueuedCommand;
use super::sequence::awaits_locks;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::replication::refusals::{NO_WRITES, is_read_only};
use crate::sessions::Connection;
use crate::sessions::dispatch::next_request;
use crate::sessions::gates::flags::may_write;
use crate::sessions::turns::{begin_administration, end_administration, end_isolation, isolate};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::order::core::{Request, Watching};
use runtime::net::ConnId;

const PAUSED: CommandError = CommandError::new(
    "TRYAGAIN writes were paused while an earlier command of this transaction ran",
);

/// Gets all locks for the EXEC of `request`, which has the commands `queue`, and continues when it has the locks.
pub(super) fn lock(
    context: &mut CoreContext,
    request: Request,
    watching: Option<Watching>,
    queue: &[QueuedCommand],
) -> Locks {
    if !administers(queue) {
        return request_locks(context, request, watching.as_ref());
    }
    begin_administration(context, move |core| {
        let locks = request_locks(&mut core.context, request, watching.as_ref());
        if let Some(assembly) = core.assembly_of(ConnId::from_bits(request.client.connection)) {
            assembly.locks = locks;
        }
    });
    Locks::AfterGates
}

fn request_locks(
    context: &mut CoreContext,
    request: Request,
    watching: Option<&Watching>,
) -> Locks {
    let conn = ConnId::from_bits(request.client.connection);
    Locks::Requested(
        context.lock_everything_if(request, watching, move |core, locks, _| {
            isolate(&mut core.context, move |core| {
                core.continue_exec(conn, |assembly| assembly.locks = Locks::Held(locks))
            });
        }),
    )
}

impl ServerCore {
    /// Begins what has to happen before this core can answer the command at index `next`, or the EXEC itself if that is None.
    /// Returns false if nothing has to.
    pub(super) fn begin_step(
        &mut self,
        connection: &mut Connection,
        assembly: &mut Assembly,
        next: Option<usize>,
    ) -> bool {
        if matches!(assembly.locks, Locks::Held(_)) && std::mem::take(&mut assembly.has_gap) {
            self.refuse_late_writes(&mut assembly.queue[next.unwrap_or_default()..]);
        }
        let context = &mut self.context;
        let place = assembly.place;
        let request = |context: &CoreContext, connection: &mut Connection| {
            let mut request = next_request(context, connection);
            request.client.place = place;
            request
        };
        let under_locks = next.filter(|next| !awaits_locks(&assembly.queue[*next]));
        match (assembly.locks, under_locks) {
            (Locks::Held(locks), None) => {
                let conn = connection.conn;
                assembly.locks = Locks::Released;
                context.unlock_everything(
                    locks,
                    |_| None,
                    move |core| core.continue_exec(conn, |_| ()),
                );
                end_isolation(context);
                if administers(&assembly.queue) {
                    end_administration(context);
                }
            }
            (Locks::Released, Some(_)) => {
                assembly.has_gap = true;
                assembly.locks = lock(context, request(context, connection), None, &assembly.queue)
            }
            (Locks::Held(locks), Some(next)) if !is_answered_here(&assembly.queue[next]) => {
                let rest = &mut assembly.queue[next..];
                let count = rest.iter().take_while(|queued| !is_session(queued)).count();
                admit_for_shards(context, connection, &mut rest[..count]);
                let units = plan(context, &rest[..count], connection.db);
                self.scripting.run_step(
                    locks,
                    request(context, connection),
                    units,
                    assembly.refusals.clone(),
                );
            }
            _ => return false,
        }
        true
    }

    /// Refuses the writes among `commands` if the server takes none any more. A failover that has begun while the transaction had no
    /// locks does not wait for them, so they would be acknowledged and lost.
    fn refuse_late_writes(&self, commands: &mut [QueuedCommand]) {
        let context = &self.context;
        let is_replica = is_read_only(&context.process, &context.settings);
        if !is_replica && self.sessions.pause.what(context.steady).is_none() {
            return;
        }
        for queued in commands {
            let row = queued.prepared.command.row;
            if is_replica {
                // A script checks the role itself.
                if row.flags.contains(Flags::WRITE) {
                    queued.refusal = Some(CommandError::new(NO_WRITES));
                }
            } else if may_write(context, queued.command, &queued.args.as_args()) {
                queued.refusal = Some(PAUSED);
            }
        }
    }
}
