//! Scripts that need several shards, and transactions with scripts. The client's core runs them while it holds locks, usually
//! all locks of all shards.
//!
//! ```text
//!   locks ──> unit by unit: commands, sent to their shards ──> replies
//!                           a script, suspended while its command runs elsewhere
//!         ──> locks released ──> reply sent
//! ```
//!
//! A script that declares keys on several shards first gets only the locks of these keys, so other commands can run meanwhile.
//! If it accesses other keys, all its changes are rolled back and it runs again under all locks. That run records which
//! arguments are keys, see [`super::learned_keys`].

mod on_core;

use crate::scripting::call_context::Pause;
use crate::scripting::pool::{Step, SuspendedScript};
use engine::command::table::CommandId;
use engine::order::block::Client;
use engine::order::core::{Core, Queued, Request};
use engine::order::{Exclusive, ExecReply};
use engine::shard::context::{Caller, UserTicket};
use engine::time::UnixMillis;
use std::collections::{HashMap, VecDeque};

/// A script or transaction that runs under locks.
pub(super) struct CrossShardRun {
    client: Client,
    caller: Caller,
    is_exec: bool,
    /// Units that have not run yet.
    units: VecDeque<Queued>,
    /// Replies of the units that have run.
    pieces: Vec<ExecReply>,
    state: State,
    /// Time at which the current script began. It stays the same for the whole script.
    now: UnixMillis,
    /// True if the script holds only the locks of its keys, so that it may be rolled back.
    is_undoable: bool,
    /// The script that has begun, and its start on the clock of the meter.
    begun: Option<(Queued, u64)>,
    /// Users with whose permissions the remaining scripts of a transaction run. If it is empty, the caller's permissions apply.
    users: VecDeque<Option<UserTicket>>,
}

enum State {
    /// No script is running; commands may be running on their shards.
    Between,
    /// The script of this command is suspended.
    Script(CommandId, SuspendedScript),
}

impl CrossShardRun {
    fn new(request: Request, units: Vec<Queued>, is_exec: bool) -> Box<Self> {
        Box::new(CrossShardRun {
            client: request.client,
            caller: request.caller,
            is_exec,
            units: units.into(),
            pieces: Vec::new(),
            state: State::Between,
            now: request.now,
            is_undoable: false,
            begun: None,
            users: VecDeque::new(),
        })
    }

    fn take(&mut self, command: CommandId, step: Step, engine: &mut Core) {
        match step {
            Step::Ended(reply) => {
                if let Some((unit, began)) = self.begun.take() {
                    engine.note_script(self.client, command, began, &unit.args.as_args());
                }
                self.pieces.push(ExecReply::Reply(command, reply));
            }
            Step::Suspended(waits) => self.state = State::Script(command, waits),
        }
    }

    /// The command whose script is suspended.
    fn command(&self) -> Option<CommandId> {
        match self.state {
            State::Script(command, _) => Some(command),
            State::Between => None,
        }
    }
}

/// All running and waiting ones of this core, by their locks.
#[derive(Default)]
pub(crate) struct CrossShardRuns {
    open: HashMap<Exclusive, Box<CrossShardRun>, foldhash::fast::RandomState>,
    /// Those that can continue, with the replies of their commands: they have got their locks, or their time slice was over.
    /// Invariant: none of them has a command running elsewhere, so nothing else resumes them.
    next: VecDeque<(Exclusive, Vec<ExecReply>)>,
}

impl CrossShardRuns {
    /// True if one of them holds all locks or waits for them.
    pub(crate) fn need_all_locks(&self) -> bool {
        self.open.values().any(|run| !run.is_undoable)
    }

    /// Stores one that waits for its locks, for a command or for its next time slice.
    fn put(&mut self, exclusive: Exclusive, run: Box<CrossShardRun>) {
        if matches!(&run.state, State::Script(_, waits) if waits.pause == Pause::Long) {
            self.next.push_back((exclusive, Vec::new()));
        }
        self.open.insert(exclusive, run);
    }
}
