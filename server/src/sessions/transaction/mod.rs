//! MULTI, EXEC and WATCH of one client, on top of the engine's transactions.
//!
//! Each queued command takes effect between its neighbours, with the one exception of `sequence.rs`. EXEC chooses the cheapest way
//! that ensures this:
//!
//! | The queue has | It runs |
//! |---|---|
//! | commands whose keys have one holder | at once, or as one group on that holder |
//! | other commands on keys, PUBLISH, scripts | as one transaction of the engine |
//! | also private commands, such as PING and SELECT | the same; the connection's core then adds their replies |
//! | any other command, such as INFO, HELLO or SCRIPT LOAD | in steps, under all locks (`steps.rs`) |

mod assembly;
mod exec;
mod queue;
mod replies;
mod sequence;
mod steps;
pub(crate) mod watch;

use crate::sessions::Connection;
use assembly::{Assembly, Locks};
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::table::CommandId;
use engine::order::Exclusive;
use engine::order::core::Watching;
use engine::session::client::options::ReplyMode;
use engine::shard::DbIndex;
pub(crate) use queue::{Queue, QueueSpares, QueuedCommand, leaves_queue};
use std::collections::BTreeSet;

/// State of a client's transactions. Most clients use none, so it is allocated at the first MULTI or WATCH.
#[derive(Default)]
pub struct ClientTransaction(Option<Box<State>>);

#[derive(Default)]
struct State {
    /// Commands queued since MULTI. `None` outside of a transaction.
    queue: Option<Queue>,
    /// Keys watched by WATCH.
    watching: Option<Watching>,
    /// Approximate memory in bytes that the watched keys take on the shards.
    watch_bytes: usize,
    /// Hashes of the keys that count in `watch_bytes`, except for the first few.
    counted_keys: BTreeSet<u64>,
    /// Number of keys that WATCH has named.
    watched_keys: usize,
    /// Incomplete reply of a running EXEC.
    assembly: Option<Assembly>,
}

impl State {
    fn take_watching(&mut self) -> Option<Watching> {
        let watching = self.watching.take()?;
        self.counted_keys.clear();
        Some(watching)
    }
}

impl ClientTransaction {
    fn state(&mut self) -> &mut State {
        self.0.get_or_insert_default()
    }

    /// Notes that a SELECT is queued.
    pub(crate) fn note_select(&mut self, db: DbIndex) {
        if let Some(queue) = &mut self.state().queue {
            queue.selected = Some(db);
        }
    }

    /// Number of watched keys.
    pub(crate) fn watched_keys(&self) -> usize {
        let state = self.0.as_ref().filter(|state| state.watching.is_some());
        state.map_or(0, |state| state.watched_keys)
    }

    /// Commands queued since MULTI. `None` outside of a transaction.
    #[inline]
    pub(crate) fn queue(&self) -> Option<&Queue> {
        self.0.as_ref()?.queue.as_ref()
    }

    pub(super) fn queue_mut(&mut self) -> Option<&mut Queue> {
        self.0.as_mut()?.queue.as_mut()
    }

    /// True between MULTI and EXEC.
    #[inline]
    pub(crate) fn is_open(&self) -> bool {
        self.queue().is_some()
    }

    fn assembly(&mut self) -> Option<&mut Assembly> {
        self.0.as_mut()?.assembly.as_mut()
    }

    /// The locks of all keys, while a running EXEC holds them.
    pub(crate) fn held_locks(&mut self) -> Option<Exclusive> {
        match self.assembly()?.locks {
            Locks::Held(locks) => Some(locks),
            _ => None,
        }
    }

    /// True while an EXEC runs commands that the connection's core answers.
    #[inline]
    pub(crate) fn is_running(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|state| state.assembly.is_some())
    }

    /// The locks of all shards, if a running EXEC holds them.
    pub(crate) fn locks(&self) -> Option<Exclusive> {
        match self.0.as_ref()?.assembly.as_ref()?.locks {
            Locks::Held(locks) => Some(locks),
            Locks::Unneeded | Locks::AfterGates | Locks::Requested(_) | Locks::Released => None,
        }
    }

    /// The remaining commands of an EXEC that runs in steps, while it does not hold the locks.
    pub(crate) fn waiting_commands(&self) -> impl Iterator<Item = (CommandId, Args<'_>)> {
        self.0
            .iter()
            .filter_map(|state| state.assembly.as_ref())
            .filter(|assembly| !matches!(assembly.locks, Locks::Unneeded | Locks::Held(_)))
            .flat_map(|assembly| assembly.queue.iter().zip(&assembly.pieces))
            .filter(|(_, reply)| reply.is_none())
            .map(|(queued, _)| (queued.command, queued.args.as_args()))
    }

    /// True while an EXEC runs in steps.
    pub(super) fn needs_connection(&mut self) -> bool {
        self.assembly()
            .is_some_and(|assembly| assembly.locks != Locks::Unneeded)
    }

    /// True if no transaction is open or running, and no key is watched.
    pub(super) fn is_idle(&self) -> bool {
        self.0.as_ref().is_none_or(|state| {
            state.queue.is_none() && state.watching.is_none() && state.assembly.is_none()
        })
    }

    /// A copy for CLIENT LIST and INFO while the client moves, without the arguments of queued commands.
    pub(super) fn stand_in(&self) -> Self {
        let outline = |queue: &Queue| {
            let mut copy = Queue::default();
            for queued in &queue.commands {
                let (words, spares) = (Args::new(&[], &[]), &mut QueueSpares::default());
                copy.push(&queued.prepared, Flags::empty(), &words, spares);
            }
            copy
        };
        ClientTransaction(self.0.as_ref().map(|state| {
            Box::new(State {
                queue: state.queue.as_ref().map(outline),
                watching: state.watching.clone(),
                watched_keys: state.watched_keys,
                ..State::default()
            })
        }))
    }

    /// Makes EXEC fail, as a command was refused instead of being queued.
    pub(super) fn note_refusal(&mut self) {
        if let Some(queue) = self.queue_mut() {
            queue.has_failed = true;
        }
    }

    /// The command that a running EXEC runs in this place.
    pub(crate) fn running_command(&self, place: usize) -> Option<CommandId> {
        let assembly = self.0.as_ref()?.assembly.as_ref()?;
        assembly.queue.get(place).map(|queued| queued.command)
    }

    /// Memory use in bytes, with that of watched keys on the shards.
    pub(super) fn memory(&self) -> usize {
        self.0.as_ref().map_or(0, |state| {
            size_of::<State>()
                + state.queue.as_ref().map_or(0, Queue::memory)
                + state.watching.as_ref().map_or(0, |_| state.watch_bytes)
        })
    }
}

impl Connection {
    /// True under CLIENT REPLY OFF. SKIP can't apply to EXEC or its commands, as MULTI queues it.
    fn is_muted(&self) -> bool {
        self.options.reply_mode == ReplyMode::Off
    }

    /// Begins to queue commands, after MULTI.
    pub(crate) fn begin_queue(&mut self) {
        self.transaction.state().queue = Some(Queue::default());
    }

    /// Ends the queue of MULTI, and returns it.
    pub(crate) fn end_queue(&mut self) -> Option<Queue> {
        self.options.fieldsets.end_queue();
        self.transaction.0.as_mut()?.queue.take()
    }
}
