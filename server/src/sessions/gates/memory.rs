//! The memory limit `maxmemory`.

use super::flags::may_write;
use super::{Candidate, Gate, Stop, When};
use crate::core::context::CoreContext;
use crate::sessions::Hold;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::traits::Traits;
use engine::shard::eviction::{OUT_OF_MEMORY, Room, SMALL_VALUE};

/// Refuses commands that need memory if nothing can be evicted, and holds writers that outrun eviction.
pub(super) const MEMORY: Gate = Gate {
    when: When::Core(|core| core.context.engine.shard_ref().has_memory_limit()),
    check,
};

/// The usual case of [`MEMORY`], in which it admits any command with these arguments.
#[inline]
pub(super) fn has_room_for(context: &CoreContext, args: &Args<'_>) -> bool {
    context.engine.shard_ref().room() == Room::Available
        && args.iter().all(|word| word.len() as u64 <= SMALL_VALUE)
}

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let context = &candidate.core.context;
    match context.engine.shard_ref().room() {
        Room::Exhausted
            if needs_memory(candidate)
                && !memcached::is_plain_set(candidate.args)
                && !context.process.storage.loading.is_under_way() =>
        {
            match candidate.connection.pipeline.is_idle() {
                true => Err(context.engine.shard_ref().out_of_memory().clone().into()),
                // An earlier command of this client may free memory.
                false => Err(Stop::Hold(Hold::Earlier)),
            }
        }
        Room::Awaited
            if !candidate.is_queued()
                && candidate.any(|core, command, args| may_write(&core.context, command, args)) =>
        {
            candidate.core.evictor.has_waiting_writers = true;
            Err(Stop::Hold(Hold::Memory))
        }
        _ if can_never_fit(candidate) => Err(OUT_OF_MEMORY.clone().into()),
        _ => Ok(()),
    }
}

/// True if the command would store an argument that stays over the limit after all other keys are evicted.
fn can_never_fit(candidate: &Candidate<'_>) -> bool {
    let shard = candidate.core.context.engine.shard_ref();
    candidate.row().flags.contains(Flags::DENYOOM)
        && candidate
            .args
            .iter()
            .any(|word| shard.can_never_fit(word.len()))
        && !memcached::is_plain_set(candidate.args)
}

/// True if the command takes memory: by itself, or by one of its transaction's commands. Redis 7.2 also counts the queue of MULTI.
fn needs_memory(candidate: &Candidate<'_>) -> bool {
    let ends_queue = candidate.row().has(Traits::ENDS_MULTI);
    (candidate.connection.transaction.is_open()
        && !ends_queue
        && !config::identity::reports_redis_8())
        || candidate.has_any(Flags::DENYOOM)
}
