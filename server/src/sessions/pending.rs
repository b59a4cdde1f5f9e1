//! The last command of a client that was answered later: because other cores had to answer first, or because it was blocked.

use engine::command::args::{Args, OwnedArgs};

/// The command that a client waits for.
#[derive(Debug, Default)]
pub(crate) struct PendingCommand {
    args: OwnedArgs,
    /// Time at which it began to wait for other cores, on the clock of the shard's latency meter.
    since: u64,
}

impl PendingCommand {
    /// Notes a command that began to wait for other cores at `since`.
    pub(super) fn begin(&mut self, args: OwnedArgs, since: u64) {
        *self = PendingCommand { args, since };
    }

    /// Notes a blocked command.
    pub(super) fn block(&mut self, args: OwnedArgs) {
        self.args = args;
    }

    /// Arguments of the command.
    pub(crate) fn args(&self) -> Args<'_> {
        self.args.as_args()
    }

    /// Takes the arguments of the command, and the time at which it began to wait for other cores.
    pub(crate) fn take(&mut self) -> (OwnedArgs, u64) {
        (std::mem::take(&mut self.args), self.since)
    }
}
