//! The last command of a client that was answered later: because other cores had to answer first, or because it was blocked.

use engine::command::args::{Args, OwnedArgs};

/// The command that a client waits for. Most clients never do, so it is allocated at the first.
#[derive(Debug, Default)]
pub(crate) struct PendingCommand(Option<Box<Command>>);

#[derive(Debug, Default)]
struct Command {
    args: OwnedArgs,
    /// Time at which it began to wait for other cores, on the clock of the shard's latency meter.
    since: u64,
}

impl PendingCommand {
    /// Notes a command that began to wait for other cores at `since`.
    pub(super) fn begin(&mut self, args: OwnedArgs, since: u64) {
        **self.0.get_or_insert_default() = Command { args, since };
    }

    /// Notes a blocked command.
    pub(crate) fn block(&mut self, args: OwnedArgs) {
        self.0.get_or_insert_default().args = args;
    }

    /// Approximate bytes that the command takes while it waits for keys. Its core and the shards keep further copies of its
    /// words, and each key has a queue.
    pub(super) fn memory_of_wait(&self) -> usize {
        const COPIES: usize = 3;
        const BYTES_PER_WORD: usize = 32;
        let words = self
            .0
            .as_ref()
            .map_or(0, |command| command.args.allocated());
        COPIES * words + BYTES_PER_WORD * self.args().len()
    }

    /// Arguments of the command.
    pub(crate) fn args(&self) -> Args<'_> {
        self.0
            .as_ref()
            .map_or(Args::new(&[], &[]), |it| it.args.as_args())
    }

    /// Takes the arguments of the command, and the time at which it began to wait for other cores.
    pub(crate) fn take(&mut self) -> (OwnedArgs, u64) {
        let taken = self
            .0
            .as_mut()
            .map(|it| (std::mem::take(&mut it.args), it.since));
        taken.unwrap_or_default()
    }
}
