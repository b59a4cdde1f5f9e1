//! The commands between MULTI and EXEC.

use crate::pubsub::gates::is_subscription;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::spec::Command;
use engine::command::table::{CommandId, table};
use engine::command::traits::Traits;
use engine::order::prepared::Prepared;
use engine::shard::DbIndex;

/// A queued command.
pub(crate) struct QueuedCommand {
    /// The command.
    pub(crate) command: CommandId,
    pub(super) prepared: Prepared,
    /// Its arguments, beginning with the name.
    pub(crate) args: OwnedArgs,
    /// Error reply, if EXEC found that the user no longer has the permission.
    pub(super) refusal: Option<CommandError>,
}

/// Commands between MULTI and EXEC.
pub(crate) struct Queue {
    /// Commands in the order in which they were queued.
    pub(crate) commands: Vec<QueuedCommand>,
    /// True if a command was refused instead of being queued. Then EXEC fails.
    pub(crate) has_failed: bool,
    /// Database of the last queued SELECT, if the permissions of the client are checked.
    pub(crate) selected: Option<DbIndex>,
    bytes: usize,
    /// Size for `client-query-buffer-limit`: as in Redis, each argument and a pointer to it.
    pub(crate) input_bytes: usize,
    any_flags: Flags,
    common_flags: Flags,
}

/// The memory of a core's last short queue, for the next one. A pipelined transaction of five SETs takes 1.3 us of an AMD EPYC with
/// it, and 1.4 us without.
#[derive(Default)]
pub(crate) struct QueueSpares {
    commands: Vec<QueuedCommand>,
    args: Vec<OwnedArgs>,
}

impl QueueSpares {
    pub(super) fn keep(&mut self, mut commands: Vec<QueuedCommand>) {
        const MOST_COMMANDS: usize = 128;
        const MOST_BYTES: usize = 256;
        while let Some(QueuedCommand { args, .. }) = commands.pop() {
            if self.args.len() < MOST_COMMANDS && args.allocated() <= MOST_BYTES {
                self.args.push(args);
            }
        }
        if commands.capacity() <= MOST_COMMANDS {
            self.commands = commands;
        }
    }
}

impl Default for Queue {
    fn default() -> Self {
        Queue {
            commands: Vec::new(),
            has_failed: false,
            selected: None,
            bytes: 0,
            input_bytes: 0,
            any_flags: Flags::empty(),
            common_flags: Flags::all(),
        }
    }
}

impl Queue {
    /// Adds a command. `flags` are those that gates check.
    #[inline]
    pub(crate) fn push(
        &mut self,
        prepared: &Prepared,
        flags: Flags,
        words: &Args<'_>,
        spares: &mut QueueSpares,
    ) {
        self.any_flags |= flags;
        self.common_flags &= flags;
        if self.commands.is_empty() {
            std::mem::swap(&mut self.commands, &mut spares.commands);
        }
        let mut args = spares.args.pop().unwrap_or_default();
        args.assign(words);
        self.input_bytes += words.iter().map(|word| word.len() + 8).sum::<usize>();
        self.bytes += args.allocated() + size_of::<QueuedCommand>();
        self.commands.push(QueuedCommand {
            command: prepared.command.id,
            prepared: *prepared,
            args,
            refusal: None,
        });
    }

    /// Flags that any of the commands had when it was queued.
    pub(crate) fn any_flags(&self) -> Flags {
        self.any_flags
    }

    /// Flags that all commands had when they were queued.
    pub(crate) fn common_flags(&self) -> Flags {
        self.common_flags
    }

    /// True if one of the commands changes the client's subscriptions.
    pub(crate) fn has_subscription(&self) -> bool {
        self.any_flags.contains(Flags::PUBSUB)
            && self
                .commands
                .iter()
                .any(|queued| is_subscription(table().row(queued.command)))
    }

    /// Memory use in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.bytes
    }
}

/// True for commands that run within MULTI instead of being queued.
pub(crate) fn leaves_queue(row: &Command) -> bool {
    row.has(Traits::NOT_QUEUED)
}
