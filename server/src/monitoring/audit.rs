//! Passes the commands of clients to `audit-log`. A command is logged before it runs, so SHUTDOWN is, too.

use crate::sessions::Connection;
use crate::sessions::database_number::database_number;
use crate::sessions::gates::Stop;
use crate::sessions::transaction::QueuedCommand;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::table::{CommandId, table};
use engine::shard::DbIndex;
use reports::records::audit::{self, is_audited};

/// The audited commands of one request. They are described before the gates, as those may take a transaction to another server.
pub(crate) struct Attempt {
    commands: Vec<String>,
    /// Number of commands before AUTH or HELLO. The others are logged after that login, as their user is not known yet.
    before_login: Option<usize>,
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
        let is_exec = command.is(Known::Exec);
        if is_exec
            && let Some(queue) = client.transaction.queue()
            && !queue.has_failed
        {
            return Attempt::of_queue(&queue.commands, client.db, databases);
        }
        let described = is_audited(command).then(|| audit::describe(command, client.db, args));
        Attempt {
            commands: Vec::from_iter(described),
            before_login: None,
            is_queued: client.transaction.is_open() && !is_exec,
        }
    }

    /// The commands of a transaction, or its rest after a login.
    pub(crate) fn of_queue(queue: &[QueuedCommand], mut db: DbIndex, databases: u32) -> Self {
        let mut commands = Vec::new();
        let mut before_login = None;
        for queued in queue {
            let args = queued.args.as_args();
            if queued.command.is(Known::Select) {
                db = database_number(args.at(1), databases).unwrap_or(db);
            } else if is_login(queued.command) {
                before_login = before_login.or(Some(commands.len()));
            } else if is_audited(queued.command) {
                commands.push(audit::describe(queued.command, db, &args) + " in a transaction");
            }
        }
        Attempt {
            commands,
            before_login,
            is_queued: false,
        }
    }

    /// Logs the commands with the decision of the gates.
    pub(crate) fn log(self, client: &Connection, decision: &Result<(), Stop>) {
        let count = self.before_login.filter(|_| decision.is_ok());
        for command in self.commands.into_iter().take(count.unwrap_or(usize::MAX)) {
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

/// True if a command may change the user.
pub(crate) fn is_login(command: CommandId) -> bool {
    table().row(command).flags.contains(Flags::NO_AUTH)
}
