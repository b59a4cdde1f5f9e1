//! Pauses: by CLIENT PAUSE, a shutdown or a failover, and for a transaction with administrative commands.

use super::flags::WRITES;
use super::{Candidate, Gate, Stop, When};
use crate::sessions::Hold;
use crate::sessions::pause::Paused;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::order::pipeline::runs_on_shards;

/// Holds the commands that a pause stops.
pub(super) const PAUSE: Gate = Gate {
    when: When::Core(|core| {
        core.sessions.pause.what(core.context.steady).is_some()
            || core.sessions.turns.holds_commands_on_keys()
    }),
    check,
};

/// True for the periodic message of a Sentinel.
fn is_hello(candidate: &Candidate<'_>) -> bool {
    candidate.row().flags.contains(Flags::PUBSUB)
        && candidate.args.is(1, "__sentinel__:hello")
        && candidate.has_any(WRITES)
        && !candidate.is_queued()
}

fn check(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let core = &candidate.core;
    let paused = core.sessions.pause.what(core.context.steady);
    let is_held = match paused {
        None => false,
        // Without its acknowledgements a replica would time out, and WAIT would not end.
        Some(Paused::All) => !candidate.connection.is_replica(),
        // Within MULTI, a write is held although it would only be queued.
        Some(Paused::Writes) => candidate.has_any(WRITES),
    };
    if is_held {
        // The Sentinel's PINGs would wait behind its hello message. This server would seem down, and be replaced by the replica that it
        // waits for. Hello messages also take other ways.
        if paused == Some(Paused::Writes) && is_hello(candidate) {
            return Err(Stop::Answered(b":0\r\n"));
        }
        return Err(Stop::Hold(Hold::Pause));
    }
    if core.sessions.turns.holds_commands_on_keys()
        && !candidate.is_queued()
        && runs_on_shards(candidate.command)
    {
        // The transaction may wait for a runaway script.
        if let Some(busy) = core.context.process.scripting.busy.error() {
            return Err(CommandError::new(busy).into());
        }
        return Err(Stop::Hold(
            candidate.core.sessions.turns.hold(candidate.connection),
        ));
    }
    Ok(())
}
