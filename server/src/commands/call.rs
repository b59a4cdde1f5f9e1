//! Handlers of session commands, and the context in which they run: connection, core and ways to answer.

use std::any::Any;

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::spec::{Run, SessionHandler};
use engine::command::table::{CommandId, table};
use engine::resp::reply::ReplyWriter;

use crate::core::ServerCore;
use crate::core::waiting::Waiting;
use crate::sessions::Connection;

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

/// Handler of a session command, as its row names it: `Run::Session(&Handler(ping))`.
pub struct Handler(pub Function);

type Function =
    fn(&mut Call<'_>, &Args<'_>, &mut ReplyWriter<'_>) -> Result<Answered, CommandError>;

impl SessionHandler for Handler {}

impl Handler {
    /// Finds the handler in the row of a session command.
    pub fn of(command: CommandId) -> &'static Handler {
        let row = table().row(command);
        let Run::Session(handler) = row.run else {
            unreachable!("{} is no session command", row.name())
        };
        let handler: &dyn Any = handler;
        let handler = handler.downcast_ref();
        handler.expect("`Handler` is the only type of session handlers")
    }

    /// Runs the command.
    ///
    /// # Errors
    /// The error that becomes the reply.
    pub fn run(
        &self,
        call: &mut Call<'_>,
        args: &Args<'_>,
        reply: &mut ReplyWriter<'_>,
    ) -> Result<Answered, CommandError> {
        (self.0)(call, args, reply)
    }
}
