//! A command that is about to run or to be queued, as gates see it.

use super::flags::gate_flags;
use crate::core::ServerCore;
use crate::sessions::Connection;
use crate::sessions::transaction::{Queue, leaves_queue};
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::spec::Command;
use engine::command::table::{CommandId, table};

/// A command before it runs, with its client and core. EXEC stands for the commands of its transaction: no gate has to read the
/// queue itself.
pub(crate) struct Candidate<'a> {
    /// Core of the client.
    pub(crate) core: &'a mut ServerCore,
    /// Connection of the client.
    pub(crate) connection: &'a mut Connection,
    /// The command.
    pub(crate) command: CommandId,
    /// Its arguments, beginning with the name.
    pub(crate) args: &'a Args<'a>,
}

impl Candidate<'_> {
    /// Row of the command.
    pub(crate) fn row(&self) -> &'static Command {
        table().row(self.command)
    }

    /// True if MULTI queues the command instead of running it.
    pub(crate) fn is_queued(&self) -> bool {
        self.connection.transaction.is_open() && !leaves_queue(self.row())
    }

    /// The transaction that the command runs, if it is EXEC.
    fn transaction(&self) -> Option<&Queue> {
        let queue = self.connection.transaction.queue();
        queue.filter(|_| self.command.is(Known::Exec))
    }

    /// True if the command has one of `flags`, or for EXEC, if any command of the transaction has one. The flags that a script
    /// declares replace those of EVAL.
    pub(crate) fn has_any(&self, flags: Flags) -> bool {
        match self.transaction() {
            Some(queue) => queue.any_flags().intersects(flags),
            None => self.own_flags().intersects(flags),
        }
    }

    /// True if the command has all of `flags`, and for EXEC, if all commands of the transaction have them.
    pub(crate) fn have_all(&self, flags: Flags) -> bool {
        let queue = self.transaction();
        queue.is_none_or(|queue| queue.common_flags().contains(flags))
            && self.own_flags().contains(flags)
    }

    /// True if the command is refused while the data can't be made durable.
    pub(crate) fn reports_disk_faults(&self) -> bool {
        self.command.is(Known::Ping) || self.has_any(Flags::WRITE)
    }

    fn own_flags(&self) -> Flags {
        gate_flags(&self.core.context, self.command, self.args)
    }

    /// Calls `visit` for the command, or for EXEC, for each command of the transaction.
    #[inline]
    pub(crate) fn for_each(&self, mut visit: impl FnMut(CommandId, &Args<'_>)) {
        match self.transaction() {
            Some(queue) => {
                for queued in &queue.commands {
                    visit(queued.command, &queued.args.as_args());
                }
            }
            None => visit(self.command, self.args),
        }
    }

    /// True if `test` is true for the command, or for EXEC, for any command of the transaction.
    pub(crate) fn any(&self, test: impl Fn(&ServerCore, CommandId, &Args<'_>) -> bool) -> bool {
        match self.transaction() {
            Some(queue) => queue
                .commands
                .iter()
                .any(|queued| test(self.core, queued.command, &queued.args.as_args())),
            None => test(self.core, self.command, self.args),
        }
    }
}
