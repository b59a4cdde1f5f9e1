//! Ends a wait of writers that compaction can't end. Deferred reads and snapshots keep dead values in the files, for as long as
//! a client or a replica takes to read.

use crate::core::ServerCore;
use engine::shard::tiering::Fill;
use engine::time::SteadyMillis;
use storage::snapshot::job::Purpose;

/// Milliseconds of one wait after which clients are closed whose reads were deferred that long ago.
const READERS_MILLIS: i64 = 2000;
/// The same for a snapshot, which costs more to repeat.
const SNAPSHOT_MILLIS: i64 = 3000;

/// A wait of all writers for a tier that reports no trouble.
#[derive(Clone, Copy)]
pub(super) struct Stall {
    /// See [`storage::tier::shared::SharedTier::hold`].
    hold: u64,
    since: SteadyMillis,
}

/// Closes late readers, and then aborts the snapshot, if writers have waited long for full files. To be called in each tick.
pub(super) fn check(core: &mut ServerCore) {
    let context = &core.context;
    let shard = context.engine.shard_ref();
    let (Some(state), Some(tier)) = (&mut core.tier, &shard.tier) else {
        return;
    };
    let hold = context.process.storage.tier.hold();
    let Some(hold) =
        hold.filter(|_| !tier.policy.is_stuck && !context.is_paused() && !context.is_parked())
    else {
        state.stall = None;
        return;
    };
    let now = context.steady;
    state.stall.take_if(|stall| stall.hold != hold);
    let waited = now.0
        - state
            .stall
            .get_or_insert(Stall { hold, since: now })
            .since
            .0;
    if waited < READERS_MILLIS || tier.policy.files != Fill::Exceeded {
        return;
    }
    if waited >= SNAPSHOT_MILLIS
        && shard.is_walking()
        && let Some(running) = context.process.storage.saves.running()
        && !matches!(
            running.purpose,
            Purpose::Foreground | Purpose::Final | Purpose::Reload
        )
    {
        running.transfer.give_up_for_tier();
    }
    for conn in state
        .deferred
        .waiting_since(SteadyMillis(now.0 - READERS_MILLIS))
    {
        if let Some(client) = core
            .context
            .connections
            .get(conn)
            .filter(|client| client.owed() > 0)
        {
            tracing::warn!(
                client = client.id, peer = %client.socket.peer, "Client {} is closed: writers wait, as its unread values fill tier-max-size",
                client.identity().logged()
            );
            core.kill(conn);
        }
    }
}
