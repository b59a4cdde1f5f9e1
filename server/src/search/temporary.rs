//! The end of temporary indexes, on core 0. As in Redis, their documents go with them.
//!
//! ```text
//!   unused for its lifetime ─> BEGIN: clients no longer see it ─> DELETE, in batches ─> DROP, which is logged
//! ```
//!
//! Invariant: no key that was written after the index's last use is deleted.

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::own_units::own_command;
use engine::ordered::OrderedMap;
use engine::resp::elements::integer;
use engine::search::schema::{Index, Serial};
use engine::shard::DbIndex;
use engine::shard::context::Caller;
use engine::time::SteadyMillis;

/// The last use of an index.
#[derive(Clone, Copy)]
struct LastUse {
    stamp: u64,
    /// The time at which this stamp was first seen.
    seen_at: SteadyMillis,
}

/// The state of the deletion. It takes one index at a time.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Deletion {
    /// It has nothing to do, or waits until writes are allowed.
    #[default]
    Idle,
    /// The next step is for the next tick, so that clients are served in between.
    Due,
    UnderWay,
}

#[derive(Default)]
pub(super) struct Temporary {
    last_uses: OrderedMap<Serial, LastUse>,
    deletion: Deletion,
}

impl Temporary {
    #[inline]
    pub(super) fn has_work(&self) -> bool {
        self.deletion == Deletion::Due
    }

    fn wake(&mut self) {
        if self.deletion == Deletion::Idle {
            self.deletion = Deletion::Due;
        }
    }
}

/// Ends the indexes whose lifetime is over.
pub(super) fn check_lifetimes(core: &mut ServerCore) {
    let catalog = core.context.engine.shard_ref().catalog();
    let state = &mut core.search.temporary;
    state
        .last_uses
        .retain(|serial, _| catalog.get(*serial).is_some());
    if catalog.temporary().any(|index| index.ended_at.is_some()) {
        state.wake();
    }
    let edition = core.context.engine.shard_ref().edition();
    for index in catalog.temporary().filter(|index| index.ended_at.is_none()) {
        // The building of an index counts as a use.
        let built = edition
            .shared(index.serial)
            .filter(|shared| !shared.is_scanning());
        end_if_idle(core, index, built.map(|shared| shared.last_use()));
    }
}

fn end_if_idle(core: &mut ServerCore, index: &Index, last_use: Option<u64>) {
    let now = core.context.steady;
    let last_uses = &mut core.search.temporary.last_uses;
    let Some(stamp) = last_use.filter(|_| may_expire(&core.context)) else {
        last_uses.remove(&index.serial);
        return;
    };
    let fresh = LastUse {
        stamp,
        seen_at: now,
    };
    let seen = last_uses.entry(index.serial).or_insert(fresh);
    if seen.stamp != stamp {
        *seen = fresh;
    } else if Some(now.since(seen.seen_at).as_millis() as u64) >= index.definition.lifetime_ms {
        last_uses.remove(&index.serial);
        run_step(
            core,
            index.serial,
            &["BEGIN", &stamp.to_string()],
            |core, _| core.search.temporary.wake(),
        );
    }
}

/// True if this node may drop a temporary index now. With several primaries it may not, as it does
/// not see the writes on the other nodes.
fn may_expire(context: &CoreContext) -> bool {
    let shard = context.engine.shard_ref();
    !shard.keeps_expired(context.now)
        && !context.process.storage.loading.is_under_way()
        && !shard.host.has_other_nodes()
        && crate::replication::lifecycle::may_write_unasked(context)
}

/// Takes the next step in the deletion of an index that has ended.
#[cold]
pub(super) fn continue_deletion(core: &mut ServerCore) {
    let (context, state) = (&core.context, &mut core.search.temporary);
    let shard = context.engine.shard_ref();
    let ended = shard
        .catalog()
        .all()
        .find(|index| index.ended_at.is_some())
        .map(|index| index.serial);
    // Other servers still have the index, and go on using it.
    let is_cancelled =
        context.process.replication.following.is_replica() || shard.host.has_other_nodes();
    let Some(serial) = ended.filter(|_| is_cancelled || may_expire(context)) else {
        return state.deletion = Deletion::Idle;
    };
    state.deletion = Deletion::UnderWay;
    let next = |core: &mut ServerCore, reply: Option<i64>| {
        // After an error, the next check of the lifetimes tries again.
        core.search.temporary.deletion = reply.map_or(Deletion::Idle, |_| Deletion::Due);
    };
    if is_cancelled {
        run_step(core, serial, &["CANCEL"], next);
    } else {
        run_step(core, serial, &["DELETE"], move |core, unfinished| {
            if unfinished == Some(0) && may_expire(&core.context) {
                run_step(core, serial, &["DROP"], next);
            } else {
                next(core, unfinished);
            }
        });
    }
    core.take_finished();
}

/// Runs `_FT.EXPIRE`. `then` gets the number of shards that have further documents.
fn run_step(
    core: &mut ServerCore,
    serial: Serial,
    step: &[&str],
    then: impl FnOnce(&mut ServerCore, Option<i64>) + 'static,
) {
    let serial = serial.0.to_string();
    let mut words = vec![serial.as_bytes()];
    words.extend(step.iter().map(|word| word.as_bytes()));
    let command = own_command("_ft.expire", DbIndex(0), &words);
    core.context
        .run_for(Caller::default(), command, |core, reply| {
            then(core, integer(&reply))
        });
}
