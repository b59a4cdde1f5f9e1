//! Handlers of session commands, and the context in which they run: connection, core and ways to answer.

use crate::core::ServerCore;
use crate::info::collect::{core_metrics, info_report};
use crate::monitoring::loads::count_client;
use crate::sessions::Connection;
use acl::commands::{AclCall, OnUsers};
use config::commands::OnSettings;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::help::{Help, help};
use engine::command::spec::{HandlerKind, Run, SessionHandler};
use engine::command::table::{CommandId, table};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use engine::session::Stateless;
use engine::session::client::OnOptions;
use reports::commands::{OnRecords, OnReport, RecordsCall};
use runtime::waiting::Waiting;
use std::any::Any;

/// Way in which a session command is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answered {
    /// The handler has written the reply.
    Now,
    /// The handler has written a reply that is sent even after CLIENT REPLY OFF.
    Unmuted,
    /// Other cores have to answer first. The connection runs no further commands until then.
    Later,
    /// The reply follows at the command's position in the pipeline. Further commands of the connection may run before.
    InTurn,
    /// There is no reply.
    Nothing,
}

/// Context of a session handler.
pub struct Call<'a> {
    /// Core of the connection. `core.context.connections` does not contain the connection while its command runs.
    pub core: &'a mut ServerCore,
    /// The connection.
    pub connection: &'a mut Connection,
    /// Receiver of the reply, for handlers that answer later.
    pub waiting: Waiting,
}

impl Call<'_> {
    /// Runs `task` on every core, then replies with the result of `join`. The handler has to return the returned value.
    pub fn ask_all<T: Send + 'static>(
        &mut self,
        task: impl Fn(&mut ServerCore) -> T + Clone + Send + 'static,
        join: impl FnOnce(&mut ServerCore, Vec<T>, &mut ReplyWriter<'_>) -> Result<(), CommandError>
        + 'static,
    ) -> Answered {
        self.core.context.ask_all(self.waiting, task, join);
        Answered::Later
    }

    /// Runs `task` on every core, then replies OK. The handler has to return the returned value.
    pub fn on_all_cores(
        &mut self,
        task: impl Fn(&mut ServerCore) + Clone + Send + 'static,
    ) -> Answered {
        let (context, waiting) = (&mut self.core.context, self.waiting);
        context.ask_each(task, move |core, _| core.reply_ok(waiting));
        Answered::Later
    }
}

/// Handler of a session command that needs the core, as its row names it: `Run::Session(&Handler(ping))`.
pub struct Handler(pub Function);

type Function = fn(&mut Call<'_>, &Args<'_>, &mut ReplyWriter<'_>) -> Done;

/// Result of a handler. An error becomes the reply.
pub(crate) type Done = Result<Answered, CommandError>;

impl SessionHandler for Handler {
    fn kind(&self) -> HandlerKind {
        HandlerKind::OnCore
    }
}

impl Call<'_> {
    /// Runs a session command.
    pub(crate) fn run(
        &mut self,
        command: CommandId,
        args: &Args<'_>,
        reply: &mut ReplyWriter<'_>,
    ) -> Done {
        let row = table().row(command);
        let Run::Session(handler) = row.run else {
            unreachable!("{} is no session command", row.name())
        };
        if row.has(Traits::IDENTIFIES) {
            count_client(&self.core.context, self.connection);
        }
        match (handler as &dyn Any).downcast_ref() {
            Some(Handler(run)) => run(self, args, reply),
            None => self.run_without_core(command, handler, args, reply),
        }
    }

    /// Runs a handler of a crate below the server, which gets only the state of its subject.
    #[cold]
    fn run_without_core(
        &mut self,
        command: CommandId,
        handler: &dyn SessionHandler,
        args: &Args<'_>,
        reply: &mut ReplyWriter<'_>,
    ) -> Done {
        let context = &self.core.context;
        let (process, settings, now) = (&context.process, &context.settings, context.now);
        match handler.kind() {
            HandlerKind::OnCore => unreachable!("`run` calls these handlers"),
            HandlerKind::Help => {
                let Help(lines) = concrete(handler);
                let container = table().row(table().parent(command).unwrap_or(command));
                help(&container.name().to_string().to_uppercase(), lines, reply);
            }
            HandlerKind::Stateless => {
                let Stateless(run) = concrete(handler);
                run(args, reply)?;
            }
            HandlerKind::OnOptions => {
                let OnOptions(run) = concrete(handler);
                run(&mut self.connection.options, args, reply)?;
            }
            HandlerKind::OnSettings => {
                let OnSettings(run) = concrete(handler);
                run(settings, args, reply)?;
            }
            HandlerKind::OnUsers => {
                let OnUsers(run) = concrete(handler);
                let call = AclCall {
                    users: &context.users.users,
                    shared: &process.acl,
                    settings,
                    user: self.connection.login.user(),
                    db: self.connection.db,
                    now,
                };
                run(&call, args, reply)?;
            }
            HandlerKind::OnRecords => {
                let OnRecords(run) = concrete(handler);
                let call = RecordsCall {
                    records: &process.records,
                    threads: &process.threads,
                    settings,
                    now,
                };
                run(&call, args, reply)?;
            }
            HandlerKind::OnReport => {
                let &OnReport { detail, write } = concrete(handler);
                let args = OwnedArgs::copy(args);
                return Ok(self.ask_all(
                    move |core| core_metrics(core, detail),
                    move |core, cores, reply| {
                        write(&info_report(core, cores), &args.as_args(), reply);
                        Ok(())
                    },
                ));
            }
        }
        Ok(Answered::Now)
    }
}

/// Converts a handler back to the type of its kind.
fn concrete<T: SessionHandler>(handler: &dyn SessionHandler) -> &T {
    let handler: &dyn Any = handler;
    handler.downcast_ref().expect("each kind has one type")
}
