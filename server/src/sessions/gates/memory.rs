//! The memory limit `maxmemory`.

use super::{Candidate, Gate, Stop, When};
use crate::core::budget::OUT_OF_MEMORY;
use crate::tracking::invalidation::notify_readers;
use engine::command::flags::Flags;

/// Evicts keys if memory use exceeds `maxmemory`. Refuses commands that need memory if that is not enough.
pub(super) const MEMORY: Gate = Gate {
    when: When::Core(|core| core.context.engine.shard_ref().has_memory_limit()),
    check,
};

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let has_room = candidate.core.cron.make_room(&mut candidate.core.context);
    // If this client has cached an evicted key, the invalidation has to come before the reply to this command.
    notify_readers(&mut candidate.core.context, Some(candidate.connection));
    match has_room || !needs_memory(candidate) {
        true => Ok(()),
        false => Err(OUT_OF_MEMORY.into()),
    }
}

/// True if the command takes memory: by itself, by one of its transaction's commands, or because the queue of MULTI grows.
fn needs_memory(candidate: &Candidate<'_>) -> bool {
    let ends_queue = matches!(candidate.row().name, "exec" | "discard" | "quit" | "reset");
    (candidate.connection.transaction.is_open() && !ends_queue) || candidate.has_any(Flags::DENYOOM)
}
