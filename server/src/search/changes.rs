//! Sends the requests of the [`Change`]s that this core's clients have begun.

use crate::core::ServerCore;
use crate::core::own_units::own_command;
use crate::forwarding::own_jobs::ask_primaries;
use crate::monitoring::note_time;
use crate::replication::refusals::{NO_WRITES, is_read_only};
use crate::sessions::Hold;
use cluster::definitions::wire::{answer_of, words_of};
use cluster::definitions::{Answer, Change, Extent, Progress, Request};
use cluster::forwarding::Reach;
use engine::command::args::OwnedArgs;
use engine::command::route::Merge;
use engine::command::table::CommandId;
use engine::order::block::Client;
use engine::ordered::OrderedMap;
use engine::shard::DbIndex;
use engine::shard::context::Caller;
use engine::time::SteadyMillis;
use runtime::net::ConnId;

/// Milliseconds after which a change looks again whether writes are still paused.
const PAUSE_CHECK: i64 = 10;

/// A client's command.
pub(super) struct Command {
    pub(super) id: CommandId,
    /// Its start, on the meter's clock.
    pub(super) began: u64,
    pub(super) client: Client,
    /// The client's connection and user, for the check of its permissions.
    pub(super) caller: Caller,
    pub(super) db: DbIndex,
    pub(super) words: OwnedArgs,
}

struct Running {
    command: Command,
    change: Change,
    /// The time of the next request; None while one is under way.
    due: Option<SteadyMillis>,
    /// The reply of FT.DICTADD and FT.DICTDEL, from their last check.
    changed_words: Option<i64>,
}

/// The changes of one core, the oldest first. They go on if their clients leave, so the gate limits their number.
#[derive(Default)]
pub(super) struct Changes {
    running: OrderedMap<u64, Running>,
    last: u64,
}

impl Changes {
    pub(super) fn begin(&mut self, command: Command, change: Change, now: SteadyMillis) {
        self.last += 1;
        let running = Running {
            command,
            change,
            due: Some(now),
            changed_words: None,
        };
        self.running.insert(self.last, running);
    }

    pub(super) fn len(&self) -> usize {
        self.running.len()
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    /// The changes that may send a request, each with its time. Only one of several competing
    /// changes can win, so the others wait for their turn.
    fn turns(&self) -> impl Iterator<Item = (u64, SteadyMillis)> {
        let mut is_taken = false;
        let has_turn = move |(_, running): &(&u64, &Running)| {
            !running.change.competes() || !std::mem::replace(&mut is_taken, true)
        };
        let turns = self.running.iter().filter(has_turn);
        turns.filter_map(|(id, running)| Some((*id, running.due?)))
    }

    pub(super) fn is_due(&self, now: SteadyMillis) -> bool {
        self.deadline().is_some_and(|due| due <= now)
    }

    /// The time of the next request.
    pub(super) fn deadline(&self) -> Option<SteadyMillis> {
        self.turns().map(|(_, due)| due).min()
    }
}

/// Sends the requests that are due.
#[cold]
pub(super) fn continue_changes(core: &mut ServerCore) {
    let now = core.context.steady;
    let turns = core.search.changes.turns().filter(|(_, due)| *due <= now);
    for (id, _) in Vec::from_iter(turns) {
        send(core, id);
    }
    core.take_finished();
}

fn send(core: &mut ServerCore, id: u64) {
    let context = &mut core.context;
    let Some(running) = core.search.changes.running.get_mut(&id) else {
        return;
    };
    let request = running.change.request();
    let is_local = running.change.extent() == Extent::Server;
    // Commands of the server pass no gates, so a pause or a failover has to stop them here.
    if is_local && is_read_only(&context.process, &context.settings) {
        return take(core, id, Answer::Error(NO_WRITES.to_owned()));
    }
    if is_local
        && context.engine.shard_ref().keeps_expired(context.now)
        && !context.process.replication.following.is_replica()
    {
        return running.due = Some(SteadyMillis(context.steady.0 + PAUSE_CHECK));
    }
    running.due = None;
    let words = words_of(request, &running.command.words);
    let words = words.as_args();
    let owners = core
        .cluster
        .as_ref()
        .map_or(0, |cluster| cluster.view.digest_of_owners());
    let then = move |core: &mut ServerCore, reply: &[u8]| {
        if let (Request::Check { .. }, Some(running)) =
            (request, core.search.changes.running.get_mut(&id))
        {
            running.changed_words =
                cluster::definitions::wire::changed_words(reply).or(running.changed_words);
        }
        take(core, id, answer_of(request, reply, owners))
    };
    match request {
        _ if is_local || matches!(request, Request::Check { .. }) => {
            let name = String::from_utf8_lossy(words.at(0));
            let arguments = Vec::from_iter(words.skip(1).iter());
            let command = own_command(&name, running.command.db, &arguments);
            let caller = running.command.caller;
            context.run_for(caller, command, move |core, reply| then(core, &reply));
        }
        Request::Decide { .. } => {
            ask_primaries(core, &words, (Merge::First, Reach::FirstOwner), then)
        }
        Request::Purge { .. } => ask_primaries(core, &words, (Merge::Sum, Reach::Primaries), then),
        Request::Survey | Request::Spread { .. } | Request::Check { .. } => {
            ask_primaries(core, &words, (Merge::Concat, Reach::Primaries), then)
        }
    }
}

fn take(core: &mut ServerCore, id: u64, answer: Answer) {
    let all = &mut core.search.changes.running;
    let Some(mut running) = all.remove(&id) else {
        return;
    };
    let reply = match running.change.take(answer, core.context.steady) {
        Progress::ContinueAt(time) => {
            running.due = Some(time);
            all.insert(id, running);
            return;
        }
        Progress::End(Err(why)) => format!("-{why}\r\n"),
        Progress::End(Ok(())) => match running.changed_words {
            Some(count) => format!(":{count}\r\n"),
            None => "+OK\r\n".to_owned(),
        },
    };
    let command = running.command;
    let client = command.client;
    let conn = ConnId::from_bits(client.connection);
    let context = &mut core.context;
    let took = context
        .engine
        .shard()
        .meter
        .record_since(command.id, command.began);
    if let Some(mut connection) = context.connections.take(conn) {
        let args = command.words.as_args();
        note_time(
            context,
            &mut connection,
            command.id,
            took,
            reply.len(),
            &args,
        );
        context.connections.put(connection);
    }
    core.answer(client, reply.into_bytes());
    core.context.release(conn, Hold::Answer);
}
