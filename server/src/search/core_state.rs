//! The work of search on one core.

use super::changes::Changes;
use super::temporary::{self, Temporary};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::forwarding::own_jobs::ask_primaries;
use crate::scripting::trace_report::record_denial;
use crate::scripting::traces::DeniedTo;
use acl::log::{Context, Denied, Reason};
use cluster::forwarding::Reach;
use cluster::view::View;
use engine::command::route::Merge;
use engine::key::placement::ShardId;
use engine::search::Slots;
use engine::time::SteadyMillis;
use runtime::clock::{Instant, uptime};
use std::sync::Arc;
use std::time::Duration;

/// Pause of work that waits for the disk.
const DISK_PAUSE: Duration = Duration::from_micros(150);
/// Pause of an index that waits for memory.
const MEMORY_PAUSE: Duration = Duration::from_millis(5);
/// Pause of a query in a cluster, where it may wait for slots to settle.
const CLUSTER_PAUSE: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(crate) struct CoreSearch {
    /// The end of the pause of work that waits.
    pub(super) pause: Option<Instant>,
    pub(super) changes: Changes,
    pub(super) temporary: Temporary,
    /// Number of reads from clients at the last step of indexing. None if the last tick has left its step out.
    reads_at_step: Option<u64>,
    /// Time before which full memory is not logged again.
    next_warning: SteadyMillis,
}

/// Takes one step of indexing, or more in a long tick. Returns true if the last one has used up its work.
fn index_for_share(context: &mut CoreContext) -> bool {
    let end = Instant::now() + context.share_of_tick();
    while context.engine.shard().index_some(context.now) {
        if Instant::now() >= end {
            return true;
        }
    }
    false
}

impl CoreSearch {
    /// Takes a step of indexing.
    #[inline(never)]
    pub(super) fn index_some(&mut self, context: &mut CoreContext) {
        self.end_pause(context);
        log_denials(context);
        // The replies of this tick leave first, but only every other time.
        let reads = context.statistics.counts.reads;
        if self.reads_at_step.take().is_some_and(|it| it != reads) {
            return;
        }
        self.reads_at_step = Some(reads);
        // Graphs can wait until the data is loaded.
        let is_busy = !context.process.storage.loading.is_under_way() && index_for_share(context);
        let shard = context.engine.shard_ref();
        if is_busy || !shard.indexes.has_work() {
            return;
        }
        let is_full = shard.lacks_room_for_scans();
        if is_full && !shard.tier_makes_room() && context.steady >= self.next_warning {
            tracing::warn!("The building of a search index waits, as maxmemory is reached");
            self.next_warning = SteadyMillis(context.steady.0 + 60_000);
        }
        self.pause.get_or_insert_with(|| {
            Instant::now() + if is_full { MEMORY_PAUSE } else { DISK_PAUSE }
        });
    }

    fn end_pause(&mut self, context: &mut CoreContext) {
        if self.pause.take_if(|end| *end <= Instant::now()).is_some() {
            context.engine.queries.wake();
        }
    }
}

fn log_denials(context: &mut CoreContext) {
    for (caller, object) in std::mem::take(&mut context.engine.shard().indexes.denials) {
        let users = context.process.acl.users(&context.settings).newest().users;
        let Some(user) = caller.user.and_then(|it| users.of_ticket(it)) else {
            continue;
        };
        let what = Denied {
            reason: Reason::Key,
            context: if caller.is_script() {
                Context::Script
            } else {
                Context::TopLevel
            },
            object,
            user: user.name().to_vec(),
        };
        record_denial(
            context,
            None,
            DeniedTo {
                client: caller.origin(),
                what,
            },
            1,
        );
    }
}

#[inline(never)]
pub(super) fn continue_queries(core: &mut ServerCore) {
    core.search.end_pause(&mut core.context);
    if !core.context.is_paused() {
        core.context.engine.continue_queries(core.context.now);
    }
    for (id, words) in std::mem::take(&mut core.context.engine.queries.questions) {
        ask_primaries(
            core,
            &words.as_args(),
            (Merge::Concat, Reach::Owners),
            move |core, reply| {
                core.context.engine.take_replies_of_nodes(id, reply);
                core.take_finished();
            },
        );
    }
    if core.context.engine.queries.are_resting() {
        core.search.pause.get_or_insert_with(|| {
            Instant::now()
                + if core.tier.is_some() {
                    DISK_PAUSE
                } else {
                    CLUSTER_PAUSE
                }
        });
    }
    core.take_finished();
}

/// Ends the queries, cursors and temporary indexes whose time is over.
pub(super) fn drop_unused(core: &mut ServerCore) {
    if core.cluster.is_some() {
        core.context.engine.time_out_questions();
        core.take_finished();
    }
    if core.context.me() != ShardId(0)
        || core.context.engine.shard_ref().indexes.stores().is_empty()
    {
        return;
    }
    let catalog = core.context.engine.shard_ref().catalog();
    core.context
        .process
        .search
        .cursors
        .drop_unused(uptime(), &catalog);
    temporary::check_lifetimes(core);
}

/// Tells the shard for which slots it answers.
pub(crate) fn take_view(core: &mut ServerCore, view: &View) {
    let mut slots = Slots {
        is_open: !view.migrating.is_empty()
            || !view.importing.is_empty()
            || !view.leaving.is_empty(),
        in_cluster: view.owned(),
        owners: view.digest_of_owners(),
        ..Slots::default()
    };
    view.mine
        .iter()
        .chain(view.copied.iter())
        .for_each(|slot| _ = slots.served.insert(slot.index() as u32));
    core.context.engine.shard().indexes.slots = Some(Arc::new(slots));
}
