//! Passes the commands of clients to `audit-log`. A command is logged before it runs, so SHUTDOWN is, too.

use crate::sessions::Connection;
use crate::sessions::database_number::database_number;
use crate::sessions::gates::Stop;
use engine::command::args::Args;
use engine::command::id::Known;
use engine::command::table::CommandId;
use reports::records::audit::{self, is_audited};

/// The audited commands of one request. They are described before the gates, as those may take a transaction to another server.
pub(crate) struct Attempt {
    commands: Vec<String>,
    /// True if MULTI only queues the command. Its EXEC logs it.
    is_queued: bool,
}

impl Attempt {
    pub(crate) fn new(
        client: &Connection,
        command: CommandId,
        args: &Args<'_>,
        databases: u32,
    ) -> Self {
        let mut commands = Vec::new();
        let mut db = client.db;
        let is_exec = command.is(Known::Exec);
        if is_exec
            && let Some(queue) = client.transaction.queue()
            && !queue.has_failed
        {
            for queued in &queue.commands {
                let args = queued.args.as_args();
                if queued.command.is(Known::Select) {
                    db = database_number(args.at(1), databases).unwrap_or(db);
                } else if is_audited(queued.command) {
                    commands.push(audit::describe(queued.command, db, &args) + " in a transaction");
                }
            }
        } else if is_audited(command) {
            commands.push(audit::describe(command, db, args));
        }
        Attempt {
            commands,
            is_queued: client.transaction.is_open() && !is_exec,
        }
    }

    /// Logs the commands with the decision of the gates.
    pub(crate) fn log(self, client: &Connection, decision: &Result<(), Stop>) {
        for command in self.commands {
            let event = match decision {
                // The request will come again.
                Err(Stop::Hold(_)) => return,
                // Otherwise a client without a login could fill the log with a pipeline of refused commands.
                Err(Stop::Error(_)) if !client.login.is_authenticated() => return,
                Err(Stop::Error(error) | Stop::Redirect(error)) => audit::refused(&command, error),
                _ if self.is_queued => return,
                _ => command,
            };
            audit::log(&event, &client.identity());
        }
    }
}
