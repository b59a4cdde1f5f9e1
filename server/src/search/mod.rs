//! The adapter of search and of time series: gives indexing its time in a tick, and connects the indexes with
//! users and with the other nodes of a cluster. The rest is in [`engine::search`].

mod changes;
mod core_state;
pub(crate) mod gates;
mod new_rules;
mod slice;
mod temporary;

use crate::core::ServerCore;
use crate::core::modules::Module;
use acl::check::{may_read_key, may_use_prefix};
pub(crate) use core_state::{CoreSearch, announce_view, take_view};
use engine::command::args::Args;
use engine::order::Stamp;
use engine::search::Cursors;
use engine::shard::indexes::Common;
use runtime::clock;
use runtime::mesh::{Clock, MonotonicClock};
use std::sync::Arc;

pub(crate) use slice::SliceTimer;

pub(crate) const MODULE: Module = Module {
    start: connect_shard,
    background: |core| {
        if has_denials(core) {
            core_state::log_denials(&mut core.context);
        }
        if can_index(core) {
            core.search.index_some(&mut core.context)
        }
    },
    periodic: core_state::run_periodic,
    before_clients: |core| {
        if !core.search.changes.is_empty() {
            changes::continue_changes(core);
        }
        if core.search.temporary.has_work() {
            temporary::continue_deletion(core);
        }
        if core.context.engine.shard_ref().indexes.has_work() || core.search.holds_writers.is_some()
        {
            core_state::apply_updates(core);
        }
    },
    has_work: |core| {
        has_denials(core)
            || core.search.temporary.has_work()
            || !core.search.changes.is_empty() && core.search.changes.is_due(core.context.steady)
            || may_have_work(core) && core.search.pause.end().is_none()
    },
    deadline: |core| match core.search.changes.is_empty() {
        true => None,
        false => core.search.changes.deadline(),
    },
    short_deadline: |core| core.search.pause.end().filter(|_| may_have_work(core)),
    is_needed: |core| !core.search.changes.is_empty(),
    ..Module::IDLE
};

#[inline]
fn has_denials(core: &ServerCore) -> bool {
    !core.context.engine.shard_ref().host.denials.is_empty()
}

/// True if there is work for the next tick, or for the end of the pause.
#[inline]
fn may_have_work(core: &ServerCore) -> bool {
    let indexes = &core.context.engine.shard_ref().indexes;
    core.search.holds_writers.is_some()
        || indexes.has_work()
            && (can_index(core) && !core.cron.paused || indexes.registry.has_updates())
}

/// True if there is indexing to do now. It reads cold values, so a tier would never come to rest for a reassignment.
#[inline]
fn can_index(core: &ServerCore) -> bool {
    core.context.engine.shard_ref().indexes.has_work()
        && !(core.tier.is_some() && core.context.is_paused())
}

/// The state of search that all cores share.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) cursors: Arc<Cursors>,
    /// See [`Common::epoch`].
    epoch: u64,
}

impl Default for Shared {
    fn default() -> Self {
        Shared {
            cursors: Arc::default(),
            epoch: (clock::since_epoch().as_nanos() as u64).wrapping_sub(clock::nanos()),
        }
    }
}

fn connect_shard(core: &mut ServerCore) {
    let (process, settings) = (core.context.process.clone(), core.context.settings.clone());
    let permits_key = {
        let process = process.clone();
        let settings = settings.clone();
        move |ticket, args: &Args<'_>, db, key: &[u8]| {
            let users = process.acl.users(&settings).newest().users;
            users
                .of_ticket(ticket)
                .is_some_and(|user| may_read_key(user, args, db, key))
        }
    };
    let with_horizon = process.clone();
    let shard = core.context.engine.shard();
    shard.indexes.common = Common {
        cursors: process.search.cursors.clone(),
        epoch: process.search.epoch,
        passed_by_others: Box::new(move |holders, me| {
            // With a coarse clock, an idle core could still take the present reading as its time.
            let past = Stamp(MonotonicClock.now().0.saturating_sub(1));
            with_horizon
                .pubsub
                .horizon
                .passed_among(holders.into(), me, past)
        }),
    };
    shard.host.clock = clock::uptime;
    shard.host.permits_key = Box::new(permits_key);
    shard.host.permits_prefix = Box::new(move |ticket, args, prefix, writes| {
        let users = process.acl.users(&settings).newest().users;
        users
            .of_ticket(ticket)
            .is_some_and(|user| may_use_prefix(user, args, prefix, writes))
    });
}
