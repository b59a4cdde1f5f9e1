//! Limits for the memory and the time that a short command can ask for. Work is counted in units of about a nanosecond.
//!
//! They hold only for clients. A write from a primary or an AOF has happened, so refusing it would lose data.

use super::row::store;
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::shard::context::ShardContext;
use engine::value::Contents;

/// Most bytes that one command reserves.
const MOST_RESERVED_BYTES: u64 = 2 << 30;
/// Like any write, a command may exceed `maxmemory` by a little: by this many bytes.
const LEAST_ROOM_BYTES: u64 = 64 << 10;
/// Work that any command may do.
const COMMAND_WORK: usize = 100_000_000;
/// Further work for each argument, so that sketches of usual dimensions take any number of items.
const ARGUMENT_WORK: usize = 2_000;

pub(super) const TOO_MUCH_WORK: CommandError = CommandError::new(
    "ERR too much work for one command: use fewer items or sources, or smaller sketches",
);
pub(super) const TOO_LARGE: CommandError =
    CommandError::new("ERR Insufficient memory to create sketch");

/// Bytes that the command may reserve.
pub(super) fn room(context: &mut ShardContext<'_>) -> usize {
    if context.caller().applies() {
        return usize::MAX;
    }
    let limit = context.limits().max_memory;
    let shard = context.shard();
    let free = if !shard.has_memory_limit() {
        shard
            .limits
            .available_memory
            .saturating_sub(shard.used_memory())
    } else if shard.evicts() {
        limit
    } else {
        limit.saturating_sub(shard.used_memory())
    };
    free.clamp(LEAST_ROOM_BYTES, MOST_RESERVED_BYTES) as usize
}

/// Stores a new sketch at a missing key if there is room for all its pages, of which none is allocated yet.
pub(super) fn reserve(
    context: &mut ShardContext<'_>,
    key: &[u8],
    sketch: Contents,
    event: &'static str,
) -> CommandResult {
    if sketch.common().heap_bytes() > room(context) {
        return Err(TOO_LARGE);
    }
    store(context, key, sketch, event);
    Ok(())
}

/// The work that a command may still do.
pub(super) struct Allowance {
    pub(super) work: usize,
}

impl Allowance {
    pub(super) fn of(context: &ShardContext<'_>, args: &Args<'_>) -> Allowance {
        let work = match context.caller().applies() {
            true => usize::MAX,
            false => COMMAND_WORK + args.len() * ARGUMENT_WORK,
        };
        Allowance { work }
    }

    /// To be called before the work is done.
    pub(super) fn spend(&mut self, work: usize) -> CommandResult {
        self.work = self.work.checked_sub(work).ok_or(TOO_MUCH_WORK)?;
        Ok(())
    }

    /// Spends the work for each argument after the key.
    pub(super) fn spend_on_items(
        mut self,
        args: &Args<'_>,
        work: &dyn Fn(&[u8]) -> usize,
    ) -> CommandResult {
        args.skip(2)
            .iter()
            .try_for_each(|item| self.spend(work(item)))
    }
}
