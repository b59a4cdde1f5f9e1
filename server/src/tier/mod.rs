//! Values on a disk (`tier-dir`). The engine moves them; this module decides when, does the I/O, and slows writers down.
//!
//! ```text
//!   memory in use:   85 %                          90 %                      100 % of maxmemory
//!                    reads promote selectively     all cores offload         writers wait; if the tier can't help,
//!                    loads store cold              down to 89 %              maxmemory-policy applies
//! ```

mod core_state;
mod deferred_reads;
pub(crate) mod gates;
pub(crate) mod io;
mod stall;

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::modules::Module;
pub(crate) use core_state::CoreTier;
use engine::order::block::Client;
use engine::shard::tiering::{Fill, Policy};
use engine::tier::TierFiles;
use persistence::tier::CODEC;
use runtime::net::ConnId;

/// Continues the commands whose values have arrived, and offloads in time slices.
pub(crate) const MODULE: Module = Module {
    before_clients: |core| {
        if core.tier.is_some() {
            continue_commands(core);
            stall::check(core);
        }
    },
    before_flush: |core| {
        if let Some(tier) = &mut core.tier {
            deferred_reads::announce(&mut core.context);
            tier.deferred.resume(&mut core.context, &mut core.sessions);
            tier.end_tick(&mut core.context);
            core.sessions.forget_gates();
        }
    },
    has_work: |core| {
        core.tier.as_ref().is_some_and(|tier| {
            tier.has_work(&core.context) || core.context.engine.has_scripts_to_repeat()
        })
    },
    deadline: |core| core.tier.as_ref()?.deadline(&core.context),
    is_needed: |core| {
        core.tier
            .as_ref()
            .is_some_and(|tier| !tier.deferred.is_empty())
    },
    reassigned: |core| {
        if let Some(tier) = &mut core.tier {
            tier.follow_placement(&mut core.context);
        }
    },
    ..Module::IDLE
};

/// Gives a new core its tier. The caller runs the jobs of the shard from now on.
fn open(core: &mut ServerCore, files: TierFiles) {
    core.context
        .engine
        .shard()
        .open_tier(files, CODEC, Policy::default());
    core.tier.insert(Box::default()).assess(&mut core.context);
}

#[inline(never)]
fn continue_commands(core: &mut ServerCore) {
    if let Some(tier) = &mut core.tier {
        tier.continue_commands(&mut core.context);
    }
    let context = &mut core.context;
    // A gate that closes waits only for the scripts of connected clients, so no other one may take a new place in the order.
    let is_gone = |client: Client| {
        context
            .connections
            .get(ConnId::from_bits(client.connection))
            .is_none()
    };
    for (shard, client) in context.engine.drop_repeats(is_gone) {
        let from = context.me();
        context.tell_one(shard, move |core| {
            core.context.engine.forget_script(from, client)
        });
    }
    context.engine.repeat_scripts();
}

/// True while no data should be added, as the disk has yet to make room for it. All cores are woken when that ends.
pub(crate) fn holds_data(context: &CoreContext) -> bool {
    context.process.storage.tier.holds_writes()
}

/// As [`holds_data`], for a load. It also pauses while its values can't be stored cold at once.
pub(crate) fn holds_load(context: &CoreContext) -> bool {
    let shard = context.engine.shard_ref();
    shard.tier.as_ref().is_some_and(|tier| {
        holds_data(context)
            || tier.policy.files != Fill::Exceeded && !tier.is_failing() && !tier.has_room()
    })
}

/// True if the disk has to be given work. A long slice should end then, so that both work at the same time.
pub(crate) fn has_jobs(context: &CoreContext) -> bool {
    context
        .engine
        .shard_ref()
        .tier
        .as_ref()
        .is_some_and(|tier| tier.has_work())
}

/// True if the snapshot of this shard can't go on before a read has ended.
pub(crate) fn holds_snapshot(context: &CoreContext) -> bool {
    context
        .engine
        .shard_ref()
        .tier
        .as_ref()
        .is_some_and(|tier| tier.scan_waits())
}
