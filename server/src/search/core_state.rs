//! The work of search on one core.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::sessions::Hold;
use acl::log::{Context, Denied, Reason};
use cluster::forwarding::Reach;
use cluster::view::View;
use engine::command::args::{Args, OwnedArgs};
use engine::command::route::Merge;
use engine::key::placement::ShardId;
use engine::resp::elements::integer;
use engine::search::Slots;
use engine::search::schema::Index;
use engine::shard::DbIndex;
use engine::time::SteadyMillis;
use runtime::clock::{Instant, uptime};
use runtime::net::ConnId;

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::own_units::own_command;
use crate::forwarding::own_jobs::ask_primaries;
use crate::scripting::trace_report::record_denial;
use crate::scripting::traces::DeniedTo;

/// Pause of work that waits for the disk.
const DISK_PAUSE: Duration = Duration::from_micros(150);
/// Pause of an index that waits for memory.
const MEMORY_PAUSE: Duration = Duration::from_millis(5);
/// Pause of a query in a cluster, where it may wait for slots to settle.
const CLUSTER_PAUSE: Duration = Duration::from_millis(2);

/// The deletion of an index's documents.
pub(super) enum Purge {
    ByClient(ConnId),
    OfTemporary(Arc<Index>),
}

#[derive(Default)]
pub(crate) struct CoreSearch {
    /// The end of the pause of work that waits.
    pub(super) pause: Option<Instant>,
    /// For each client that drops an index with its documents: the number of batches so far, or None after the last.
    pub(super) purges: BTreeMap<u64, Option<u64>>,
    /// The deletions that go on in the next tick.
    pub(super) between_batches: Vec<Purge>,
    /// Number of reads from clients at the last step of indexing. None if the last tick has left its step out.
    reads_at_step: Option<u64>,
    /// Time before which full memory is not logged again.
    next_warning: SteadyMillis,
    /// On core 0, for each temporary index: the stamp of its last use, and the time at which that was seen.
    last_uses: BTreeMap<Vec<u8>, (u64, SteadyMillis)>,
    /// On core 0: the last node that was sent all definitions.
    informed: Option<cluster::view::Target>,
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
        let is_busy = !context.process.loading.is_under_way()
            && context.engine.shard().index_some(context.now);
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
        let users = context.process.users(&context.settings).newest().users;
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
    core.search
        .last_uses
        .retain(|name, _| catalog.find(name).is_some());
    let temporary: Arc<[_]> = catalog
        .all()
        .filter(|it| it.definition.lifetime_ms.is_some())
        .cloned()
        .collect();
    if temporary.is_empty() {
        return;
    }
    let asked = temporary.clone();
    let last_uses = move |core: &mut ServerCore| {
        let stores = core.context.engine.shard_ref().indexes.stores();
        Vec::from_iter(asked.iter().map(|index| {
            stores
                .iter()
                .map(|it| it.last_use(index.serial))
                .max()
                .unwrap_or(0)
        }))
    };
    core.context.ask_each(last_uses, move |core, cores| {
        for (at, index) in temporary.iter().enumerate() {
            drop_if_idle(
                core,
                index,
                cores.iter().map(|it| it[at]).max().unwrap_or(0),
            );
        }
    });
}

/// As in Redis, the documents of a temporary index go with it.
fn drop_if_idle(core: &mut ServerCore, index: &Arc<Index>, last_use: u64) {
    let (now, name) = (core.context.steady, &index.definition.name);
    let seen = core
        .search
        .last_uses
        .entry(name.clone())
        .or_insert((last_use, now));
    if seen.0 != last_use || !may_expire(&core.context, index) {
        *seen = (last_use, now);
    } else if Some(now.since(seen.1).as_millis() as u64) >= index.definition.lifetime_ms {
        core.search.last_uses.remove(name);
        core.search
            .between_batches
            .push(Purge::OfTemporary(index.clone()));
    }
}

/// True if this node may drop a temporary index now. With several primaries it may not, as it does
/// not see the writes on the other nodes.
fn may_expire(context: &CoreContext, index: &Index) -> bool {
    let shard = context.engine.shard_ref();
    !shard.keeps_expired(context.now)
        && !context.process.loading.is_under_way()
        && !shard.indexes.are_on_several_nodes()
        && shard
            .catalog()
            .get(index.serial)
            .is_some_and(|it| it.definition == index.definition)
}

/// Begins the next batch of each deletion.
#[cold]
pub(super) fn continue_purges(core: &mut ServerCore) {
    for purge in std::mem::take(&mut core.search.between_batches) {
        match purge {
            Purge::ByClient(conn) => core.context.release(conn, Hold::Answer),
            Purge::OfTemporary(index) if may_expire(&core.context, &index) => {
                purge_temporary(core, index)
            }
            Purge::OfTemporary(_) => {}
        }
    }
    core.take_finished();
}

fn purge_temporary(core: &mut ServerCore, index: Arc<Index>) {
    let batch = own_command(
        "_ft.purge",
        DbIndex(0),
        &[b"16", b"FT.DROPINDEX", &index.definition.name, b"DD"],
    );
    core.context.run_for(None, batch, move |core, reply| {
        if integer(&reply) > Some(0) {
            core.search.between_batches.push(Purge::OfTemporary(index));
        } else if may_expire(&core.context, &index) {
            let drop = own_command("ft.dropindex", DbIndex(0), &[&index.definition.name, b"DD"]);
            core.context.run_for(None, drop, |_, _| ());
        }
    });
}

/// Tells the shard for which slots it answers. A node that gets keys one by one is sent all definitions.
pub(crate) fn take_view(core: &mut ServerCore, view: &View) {
    let mut slots = Slots {
        is_open: !view.migrating.is_empty()
            || !view.importing.is_empty()
            || !view.leaving.is_empty(),
        in_cluster: view.owned(),
        ..Slots::default()
    };
    view.mine
        .iter()
        .chain(view.copied.iter())
        .for_each(|slot| _ = slots.served.insert(slot.index() as u32));
    core.context.engine.shard().indexes.slots = Some(Arc::new(slots));
    let target = view
        .migrating
        .values()
        .next()
        .filter(|_| core.context.me() == ShardId(0) && view.replica_of.is_none());
    if target.is_some() && core.search.informed.as_ref() != target {
        core.search.informed = target.cloned();
        spread_all(core, super::definitions(&core.context).into_iter());
    }
}

fn spread_all(core: &mut ServerCore, mut commands: std::vec::IntoIter<OwnedArgs>) {
    let Some(next) = commands.next() else { return };
    spread(core, &next.as_args(), move |core, result| match result {
        Ok(()) => spread_all(core, commands),
        Err(why) => {
            tracing::warn!("Can't send the search indexes to the other primaries: {why}");
            core.search.informed = None;
        }
    });
}

/// Repeats a change of this node on all primaries.
pub(super) fn spread(
    core: &mut ServerCore,
    change: &Args<'_>,
    then: impl FnOnce(&mut ServerCore, Result<(), String>) + 'static,
) {
    let words: OwnedArgs = [&b"_FT.APPLY"[..]]
        .into_iter()
        .chain(change.iter())
        .collect();
    ask_primaries(
        core,
        &words.as_args(),
        (Merge::First, Reach::Primaries),
        move |core, reply| {
            then(
                core,
                reply.strip_prefix(b"-").map_or(Ok(()), |why| {
                    Err(String::from_utf8_lossy(why.trim_ascii_end()).into_owned())
                }),
            );
        },
    );
}
