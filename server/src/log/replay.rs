//! Replays commands from an append-only file. They run like the stream of a primary, in the global order, many at a time.
//!
//! A loader thread reads and parses the file; core 0 sends the commands to their shards. Keys do not expire during a replay:
//! the file itself deletes those that had expired when it was written.

use super::core_state::CoreLog;
use super::recorded::Refusal;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::scripting::cache::Retention;
use crate::scripting::library_change::{LibraryChange, Made};
use config::topic::replication::{JsonSource, PropagationError};
use engine::command::args::{Args, OwnedArgs};
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::listing::is_script;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::order::block::Client;
use engine::order::core::{Queued, Request, Submitted};
use engine::order::packed::{Packable, commands_answered};
use engine::order::{ExecReply, ShardId};
use engine::shard::DbIndex;
use engine::shard::context::Caller;
use engine::value::json::Source;
use parking_lot::{Mutex, MutexGuard};
use runtime::thread::Condvar;
use std::collections::VecDeque;
use std::iter::Peekable;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// Connection number of replayed commands; no connection has it. The place in the pipeline is the number of the command.
const REPLAY: u64 = u64::MAX - 1;

/// Largest number of steps that run at the same time.
const MOST_UNDER_WAY: u64 = 4096;

/// True if a reply belongs to a replayed command.
#[inline]
pub fn is_replay(client: Client) -> bool {
    client.connection == REPLAY
}

/// Longest time for which the loader thread sleeps before it checks the queue again.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// Command or transaction of a replay, which core 0 sends to the shards as a whole.
#[derive(Debug)]
pub enum Step {
    /// A single command.
    Command(CommandId, DbIndex, OwnedArgs),
    /// Commands with the lengths of their requests, and these requests.
    Packed(DbIndex, Vec<(Packable, u32)>, Vec<u8>),
    /// Commands between MULTI and EXEC.
    Exec(Vec<Queued>),
    /// A command that runs on no shard, such as FUNCTION LOAD. It runs after all earlier steps have ended.
    Session(CommandId, OwnedArgs),
    /// The following JSON writes have the meaning of this source.
    JsonSource(Source),
}

impl Step {
    /// Number of answers that it counts for.
    fn count(&self) -> u64 {
        match self {
            Step::Packed(_, commands, _) => commands.len() as u64,
            _ => 1,
        }
    }
}

/// State of a replay, shared by the loader thread and the cores.
#[derive(Debug, Default)]
pub struct Replay {
    is_under_way: AtomicBool,
    is_given_up: AtomicBool,
    queue: Mutex<VecDeque<Vec<Step>>>,
    /// Wakes the loader thread when core 0 has taken steps or finished one.
    progress: Condvar,
    sent: AtomicU64,
    answered: AtomicU64,
    /// The first failure of a command that must end the load.
    failure: Mutex<Option<Refusal>>,
}

impl Replay {
    /// True during a replay. No key may expire then.
    #[inline]
    pub fn is_under_way(&self) -> bool {
        self.is_under_way.load(Ordering::Relaxed)
    }

    /// Begins a replay, which [`Replay::end`] ends.
    pub(crate) fn begin(&self) {
        self.is_given_up.store(false, Ordering::Relaxed);
        *self.failure() = None;
        self.is_under_way.store(true, Ordering::Release);
    }

    fn queue(&self) -> MutexGuard<'_, VecDeque<Vec<Step>>> {
        self.queue.lock()
    }

    /// Queues steps for core 0, once at most `most_left` earlier ones have not run. Returns false if the process is shutting down.
    pub(crate) fn send(&self, steps: Vec<Step>, most_left: u64) -> bool {
        let is_free = |_: &VecDeque<_>, left| left <= most_left;
        let Some(mut queue) = self.wait_until(is_free) else {
            return false;
        };
        self.sent
            .fetch_add(steps.iter().map(Step::count).sum(), Ordering::AcqRel);
        queue.push_back(steps);
        true
    }

    /// Waits until all queued steps have run. Returns false if the process is shutting down.
    pub(crate) fn drain(&self) -> bool {
        let is_done = |queue: &VecDeque<_>, left| queue.is_empty() && left == 0;
        self.wait_until(is_done).is_some()
    }

    fn failure(&self) -> MutexGuard<'_, Option<Refusal>> {
        self.failure.lock()
    }

    /// Returns the first command that has failed and must end the load, if there is one.
    pub(crate) fn take_failure(&self) -> Option<Refusal> {
        self.failure().take()
    }

    /// Ends the replay. Keys may expire again.
    pub(crate) fn end(&self) {
        self.is_under_way.store(false, Ordering::Release);
    }

    fn wait_until(
        &self,
        is_enough: impl Fn(&VecDeque<Vec<Step>>, u64) -> bool,
    ) -> Option<MutexGuard<'_, VecDeque<Vec<Step>>>> {
        let mut queue = self.queue();
        loop {
            if self.is_given_up.load(Ordering::Relaxed) {
                return None;
            }
            if is_enough(&queue, self.left()) {
                return Some(queue);
            }
            self.progress.wait_for(&mut queue, LOOK_AGAIN);
        }
    }

    /// Number of queued steps that have not run yet.
    fn left(&self) -> u64 {
        let answered = self.answered.load(Ordering::Acquire);
        self.sent.load(Ordering::Acquire) - answered
    }

    /// Releases the waiting loader thread because the process is shutting down.
    pub fn give_up(&self) {
        self.is_given_up.store(true, Ordering::Relaxed);
        self.progress.notify_all();
    }

    /// Counts replayed steps that have run.
    fn answered(&self, count: u64) {
        self.answered.fetch_add(count, Ordering::AcqRel);
    }
}

/// Steps that core 0 has taken from the queue.
pub struct Replaying {
    steps: Peekable<std::vec::IntoIter<Step>>,
    under_way: u64,
    json_source: Source,
}

impl Default for Replaying {
    fn default() -> Self {
        Replaying {
            steps: Vec::new().into_iter().peekable(),
            under_way: 0,
            json_source: Source::Darter,
        }
    }
}

/// True if a command runs on no shard.
pub(crate) fn is_session(id: CommandId) -> bool {
    matches!(table().row(id).run, Run::Session(_))
}

/// Converts a command to a step. A blocking command runs as in MULTI, where it returns at once. So does a script, which then
/// has all locks: with fewer it might run again, after later steps.
pub(crate) fn step(id: CommandId, db: DbIndex, args: OwnedArgs) -> Step {
    if is_session(id) {
        return Step::Session(id, args);
    }
    if !table().row(id).flags.contains(Flags::BLOCKING) && !is_script(id) {
        return Step::Command(id, db, args);
    }
    Step::Exec(vec![queued(id, db, args)])
}

/// Converts a command to a part of a transaction.
pub(crate) fn queued(id: CommandId, db: DbIndex, args: OwnedArgs) -> Queued {
    Queued {
        command: Some(id),
        db,
        args,
    }
}

impl CoreLog {
    /// Handles the replies to the commands of a replayed transaction.
    pub(crate) fn replayed_pieces(&mut self, context: &mut CoreContext, pieces: &[ExecReply]) {
        for piece in pieces {
            if let ExecReply::Reply(command, reply) = piece
                && let Some(error) = reply.strip_prefix(b"-")
            {
                replay_failed(context, &table().full_name(*command).to_string(), error);
            }
        }
        self.replayed(context, 0, b"");
    }

    /// Counts a replayed step that has run. `command` is the number of its command.
    pub(crate) fn replayed(&mut self, context: &mut CoreContext, command: u32, reply: &[u8]) {
        if let Some(error) = reply.strip_prefix(b"-") {
            let id = table().ids().nth(command as usize);
            let name = id.map(|id| table().full_name(id).to_string());
            replay_failed(context, &name.unwrap_or_default(), error);
        }
        let count = commands_answered(command, reply);
        self.replaying.under_way -= count;
        let replay = &context.process.append_only.replay;
        replay.answered(count);
        replay.progress.notify_all();
    }
}

/// On core 0: starts queued steps, up to the limit of steps that run at the same time. The end of
/// each step leads to the next call.
pub(super) fn replay_some(core: &mut ServerCore) {
    if core.context.me() != ShardId(0) || !core.context.process.append_only.replay.is_under_way() {
        return;
    }
    let process = core.context.process.clone();
    while core.log.replaying.under_way < MOST_UNDER_WAY
        && !crate::tier::holds_data(&core.context)
        && !core.context.is_paused()
    {
        let is_early = matches!(core.log.replaying.steps.peek(), Some(Step::Session(..)));
        if is_early && core.log.replaying.under_way > 0 {
            break;
        }
        let Some(step) = core.log.replaying.steps.next() else {
            let Some(steps) = process.append_only.replay.queue().pop_front() else {
                break;
            };
            process.append_only.replay.progress.notify_all();
            core.log.replaying.steps = steps.into_iter().peekable();
            continue;
        };
        core.log.replaying.under_way += step.count();
        replay_step(core, step);
    }
}

fn replay_step(core: &mut ServerCore, step: Step) {
    let command = match &step {
        Step::Command(id, ..) | Step::Session(id, _) => Some(*id),
        Step::Exec(queue) => queue.first().and_then(|queued| queued.command),
        Step::Packed(..) | Step::JsonSource(_) => None,
    };
    let place = command.map_or(0, |id| id.index() as u32);
    let request = |db| Request {
        client: Client {
            connection: REPLAY,
            place,
        },
        caller: Caller::applying_from(core.log.replaying.json_source),
        db,
        must_travel: true,
        now: core.context.now,
    };
    match step {
        Step::Command(id, db, args) => {
            let mut reply = Vec::new();
            let request = request(db);
            match core
                .context
                .engine
                .submit(request, id, &args.as_args(), &mut reply)
            {
                Submitted::Done => core.log.replayed(&mut core.context, place, &reply),
                Submitted::NeedsAllLocks | Submitted::NeedsKeyLocks => {
                    core.scripting.run_under_all_locks(
                        &mut core.context,
                        request,
                        vec![queued(id, db, args)],
                        false,
                        None,
                    )
                }
                _ => {}
            }
        }
        Step::Packed(db, commands, bytes) => {
            let (request, mut start) = (request(db), 0);
            for (packable, len) in commands {
                core.context.engine.submit_packed(
                    request,
                    packable,
                    &bytes[start..][..len as usize],
                );
                start += len as usize;
            }
        }
        Step::Exec(queue) => {
            let request = request(DbIndex(0));
            let mut commands = queue.iter().filter_map(|queued| queued.command);
            if commands.any(is_script) {
                core.scripting
                    .run_under_all_locks(&mut core.context, request, queue, true, None);
            } else {
                core.context.engine.submit_exec(request, queue, None);
            }
        }
        Step::JsonSource(source) => {
            core.log.replaying.json_source = source;
            core.log.replayed(&mut core.context, place, b"");
        }
        Step::Session(id, args) => {
            replay_session(core, id, &args.as_args());
            core.log.replayed(&mut core.context, place, b"");
        }
    }
}

/// Runs a command that belongs to no shard. Those in files change function libraries or load scripts; others leave no
/// lasting effect.
fn replay_session(core: &mut ServerCore, id: CommandId, args: &Args<'_>) {
    let change = match table().row(id).known() {
        Some(Known::ScriptLoad) => core
            .scripting
            .pool
            .borrow_mut()
            .load(args.at(2), Retention::Permanent)
            .map(|_| None),
        _ => LibraryChange::of(id, args),
    };
    let libraries = &core.context.process.libraries;
    let made =
        change.and_then(|change| change.map_or(Ok(Made::Done), |change| change.make(libraries)));
    if let Err(error) = made {
        replay_failed(
            &mut core.context,
            &table().full_name(id).to_string(),
            error.line().as_bytes(),
        );
    }
}

/// Logs and counts a command that has failed. It ends the load if the cause is a limit of this server, or if
/// `propagation-error-behavior` says so.
#[cold]
fn replay_failed(context: &mut CoreContext, name: &str, error: &[u8]) {
    let text = String::from_utf8_lossy(error.trim_ascii_end());
    tracing::warn!(
        "== CRITICAL == This server is sending an error to its AOF-loading-client: '{text}' after processing the command \
         '{name}'"
    );
    context.statistics.counts.unexpected_errors += 1;
    if context.settings.replication.propagation_error_behavior == PropagationError::Panic {
        tracing::warn!("The process ends, as propagation-error-behavior says");
        std::process::exit(1);
    }
    // `json-source darter` reads a file exactly as earlier releases did.
    let is_exact = context.settings.replication.json_source != JsonSource::Darter;
    if let Some(refusal) = Refusal::after(name, error, is_exact) {
        let replay = &context.process.append_only.replay;
        replay.failure().get_or_insert(refusal);
    }
}
