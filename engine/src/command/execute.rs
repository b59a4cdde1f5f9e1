//! Execution of one command, or of one shard's part of it. All commands pass through here: those of clients,
//! transactions, blocks from other cores, and tests.

use hashbrown::HashSet;
use smallvec::SmallVec;

use super::args::{Args, OwnedArgs};
use super::error::CommandError;
use super::flags::Flags;
use super::keys::{Begin, KeySpec};
use super::look::look;
use super::payload::Payload;
use super::spec::{Command, Following, Handler, Join, Reach, Run, Steps};
use super::task::{DataAccess, run_at_once};
use super::traits::Traits;
use super::waits::Waits;
use crate::resp::reply::{Protocol, ReplyWriter};
use crate::resp::reply_bound::ReplyBound;
use crate::shard::context::{Caller, ShardContext};
use crate::shard::{DbIndex, Shard};
use crate::time::UnixMillis;

/// Runs `command` and appends its reply to `out`. Invariant: all its keys belong to this shard.
#[inline(always)]
pub fn execute(
    shard: &mut Shard,
    command: &Command,
    db: DbIndex,
    caller: Caller,
    now: UnixMillis,
    args: &Args<'_>,
    out: &mut Vec<u8>,
) {
    execute_in(
        &mut ShardContext::new(shard, db, now, caller, command.flags),
        command,
        args,
        out,
    );
}

/// As [`execute`], in a context that the caller has prepared.
#[inline(always)]
pub(crate) fn execute_in(
    context: &mut ShardContext<'_>,
    command: &Command,
    args: &Args<'_>,
    out: &mut Vec<u8>,
) {
    match command.run {
        Run::OneShard(handler) => {
            execute_handler(context, context.caller(), command, handler, args, out)
        }
        _ => execute_any(context, command, args, out),
    }
}

/// As [`execute_in`], for a command that is just this handler. A loop passes the same `caller` each time, so the bound of its
/// replies is computed once.
#[inline(always)]
pub(crate) fn execute_handler(
    context: &mut ShardContext<'_>,
    caller: Caller,
    command: &Command,
    handler: Handler,
    args: &Args<'_>,
    out: &mut Vec<u8>,
) {
    let mut reply = ReplyWriter::bounded(out, caller.protocol, caller.bound);
    let start = reply.position();
    if let Err(error) = handler(context, args, &mut reply) {
        replace_by_error(context, &mut reply, start, error);
    }
    context.shard().limit_reply(caller, out, start);
    remember_reads(context, command, args);
}

/// Replaces the part of a reply that a failed command has written from `start` on.
#[cold]
fn replace_by_error(
    context: &mut ShardContext<'_>,
    reply: &mut ReplyWriter<'_>,
    start: usize,
    error: CommandError,
) {
    if context.may_share_reply() {
        context.shard().shared_reply = None;
    }
    context.shard().log.note_failure();
    reply.truncate(start);
    reply.error(error.line());
}

fn execute_any(
    context: &mut ShardContext<'_>,
    command: &Command,
    args: &Args<'_>,
    out: &mut Vec<u8>,
) {
    let caller = context.caller();
    // If a function joins the parts, it reads them in RESP2, and not the client.
    let protocol = if is_joined_by_function(command) {
        Protocol::Resp2
    } else {
        caller.protocol
    };
    let bound = match command.run {
        // Parts from which the reply is computed must be complete.
        Run::PerKey { join, .. } | Run::EveryShard { join, .. }
            if !matches!(join, Join::ByKey | Join::Concat) =>
        {
            ReplyBound::default()
        }
        _ => caller.bound,
    };
    let mut reply = ReplyWriter::bounded(out, protocol, bound);
    let start = reply.position();
    let result = match command.run {
        Run::OneShard(handler) | Run::Joint(handler, _) => handler(context, args, &mut reply),
        Run::Walk(walk) => (walk.step)(context, args, &mut reply),
        Run::PerKey { part, width, .. } => {
            context.with_prefetched(args, (first_key_word(command), width), |context| {
                part(context, args, &mut reply)
            })
        }
        Run::EveryShard { part, .. } => part(context, args, &mut reply),
        Run::ReadThenWrite(steps) => {
            steps_in_a_row(command, steps, None, context, args, &mut reply)
        }
        Run::Follow(following) => steps_in_a_row(
            command,
            &following.steps,
            ((following.reach)(args) != Reach::Nowhere).then_some(following),
            context,
            args,
            &mut reply,
        ),
        Run::Blocking(waits) => {
            let result = steps_in_a_row(command, &waits.steps, None, context, args, &mut reply);
            if result.is_ok() && reply.position() == start {
                (waits.nothing)(&mut reply);
            }
            result
        }
        Run::Task(begin) => begin(context, args, DataAccess::Direct)
            .and_then(|mut task| run_at_once(&mut *task, context, args, reply.buffer())),
        Run::Publish(scope) => {
            let db = context.db();
            reply.count(context.shard().publish_message(scope, db, caller, args));
            Ok(())
        }
        Run::Script | Run::Session(_) => {
            Err(CommandError::new("ERR this command needs a connection"))
        }
        Run::Container => Err(CommandError::arity(command.name())),
    };
    remember_reads(context, command, args);
    if let Err(error) = result {
        replace_by_error(context, &mut reply, start, error);
    }
    // The next step of a walk begins at the cursor in this reply.
    if bound == caller.bound && !matches!(command.run, Run::Walk(_)) {
        context.shard().limit_reply(caller, out, start);
    }
}

/// Result of a blocking command that may block.
pub enum Attempt {
    /// Its reply is written.
    Answered,
    /// It found nothing, and blocks with these words.
    Waits(OwnedArgs),
}

/// Runs a blocking command on those of its keys for which `is_open` is true. The others count as missing.
pub fn attempt(
    context: &mut ShardContext<'_>,
    command: &Command,
    waits: &Waits,
    args: &Args<'_>,
    is_open: impl Fn(usize) -> bool,
    out: &mut Vec<u8>,
) -> Attempt {
    let steps = &waits.steps;
    let keys = key_positions(command.keys, args);
    context.may_repeat_keys = may_repeat_keys(command, args, keys.iter().copied());
    let mut payloads = gather_keys(command, &keys, |key| {
        if is_open(key) {
            gather_at_once(steps, context, args, key)
        } else {
            Payload::Nothing
        }
    });
    let mut reply = ReplyWriter::new(out, context.caller().protocol);
    let start = reply.position();
    if let Err(error) = (steps.decide)(args, &mut payloads, &mut reply) {
        reply.truncate(start);
        reply.error(error.line());
    }
    let attempt = match reply.position() == start {
        true => Attempt::Waits((waits.words)(args, &mut payloads)),
        false => Attempt::Answered,
    };
    for (key, payload) in keys.into_iter().zip(payloads) {
        (steps.apply)(context, args, key, payload);
    }
    remember_reads(context, command, args);
    attempt
}

/// Records for client-side caching that the caller has read a key. `key` is its index among the words of `command`.
#[inline]
pub(crate) fn remember_read(
    context: &mut ShardContext<'_>,
    command: &Command,
    args: &Args<'_>,
    key: usize,
) {
    if is_tracked_read(context, command) {
        context.remember_read(args.at(key));
    }
}

/// As [`remember_read`], for all keys of a command.
#[inline(always)]
pub(crate) fn remember_reads(context: &mut ShardContext<'_>, command: &Command, args: &Args<'_>) {
    if is_tracked_read(context, command) {
        remember_keys(context, command, args);
    }
}

fn remember_keys(context: &mut ShardContext<'_>, command: &Command, args: &Args<'_>) {
    for key in key_positions(command.keys, args) {
        context.remember_read(args.at(key));
    }
}

#[inline]
fn is_tracked_read(context: &ShardContext<'_>, command: &Command) -> bool {
    context.caller().tracks && command.flags.contains(Flags::READONLY)
}

fn is_joined_by_function(command: &Command) -> bool {
    matches!(
        command.run,
        Run::EveryShard {
            join: Join::With(_),
            ..
        } | Run::PerKey {
            join: Join::With(_),
            ..
        }
    )
}

/// Runs all steps of a command (gather, decide and apply) directly, as all its keys are on this shard.
fn steps_in_a_row(
    command: &Command,
    steps: &Steps,
    following: Option<&Following>,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let keys = key_positions(command.keys, args);
    context.may_repeat_keys = may_repeat_keys(command, args, keys.iter().copied());
    let mut payloads = gather_keys(command, &keys, |key| (steps.gather)(context, args, key));
    finish_gathered_task(&mut payloads, context, args);
    if let Some(following) = following {
        loop {
            let words = (following.next)(args, &mut payloads);
            if words.as_args().is_empty() {
                break;
            }
            payloads.push(Payload::Found(look(context, &words.as_args())));
        }
    }
    let result = (steps.decide)(args, &mut payloads, reply);
    for (key, payload) in keys.into_iter().zip(payloads) {
        (steps.apply)(context, args, key, payload);
    }
    result
}

/// One payload for each key.
fn gather_keys(
    command: &Command,
    keys: &[usize],
    mut gather: impl FnMut(usize) -> Payload,
) -> Vec<Payload> {
    let mut payloads = Vec::with_capacity(keys.len());
    for key in keys {
        payloads.push(gather_unless_ignored(command, payloads.last(), || {
            gather(*key)
        }));
    }
    payloads
}

/// Gathers a key, unless the command is certain to ignore it. `previous` is the payload of its previous key on this shard.
/// An ignored key counts as present, so that the keys after it are not read either.
pub(crate) fn gather_unless_ignored(
    command: &Command,
    previous: Option<&Payload>,
    gather: impl FnOnce() -> Payload,
) -> Payload {
    if command.has(Traits::TAKES_FIRST_KEY) && !matches!(previous, None | Some(Payload::Nothing)) {
        return Payload::Present;
    }
    gather()
}

/// Gathers a key, with all steps of the task that this may begin.
fn gather_at_once(
    steps: &Steps,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
) -> Payload {
    let mut payload = (steps.gather)(context, args, key);
    finish_gathered_task(std::slice::from_mut(&mut payload), context, args);
    payload
}

/// Runs all steps of the task that the first key has given, if there is one. An error takes its place.
#[inline]
pub(crate) fn finish_gathered_task(
    payloads: &mut [Payload],
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
) {
    if let [Payload::Task(task), others @ ..] = payloads {
        task.take_gathered(others);
        if let Err(error) = run_at_once(&mut **task, context, args, &mut Vec::new()) {
            payloads[0] = Payload::Refused(error);
        }
    }
}

/// False if a write is known to name no key twice. Some gather steps search the earlier keys for
/// their own, which would grow with the square. For a few keys that is cheaper than this check.
pub(crate) fn may_repeat_keys(
    command: &Command,
    args: &Args<'_>,
    mut keys: impl ExactSizeIterator<Item = usize>,
) -> bool {
    const FEW_KEYS: usize = 64;
    if keys.len() <= FEW_KEYS || !command.flags.contains(Flags::WRITE) {
        return true;
    }
    let mut seen =
        HashSet::with_capacity_and_hasher(keys.len(), foldhash::fast::RandomState::default());
    !keys.all(|at| seen.insert(args.at(at)))
}

/// Index of the first key of a split command: after the command's name, or after the subcommand.
pub(crate) fn first_key_word(command: &Command) -> usize {
    match command.keys.first().map(|spec| spec.begin) {
        Some(Begin::Index(at)) => at,
        _ => 1,
    }
}

/// Indices into the words of a command.
pub type Positions = SmallVec<usize, 4>;

/// The indices of all keys among the words, in the order of the specifications.
pub fn key_positions(specs: &[KeySpec], args: &Args<'_>) -> Positions {
    let mut positions = Positions::new();
    for spec in specs {
        match spec.only_index() {
            Some(at) if at < args.len() => positions.push(at),
            _ => _ = spec.each(args, &mut |at| positions.push(at)),
        }
    }
    positions
}
