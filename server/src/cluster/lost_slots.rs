//! Deletes the keys of slots that another node has taken over. It works in small batches, so other clients don't wait for it, and
//! by ordinary commands, so replicas, the append-only file, watchers and tracking clients learn of it.

use super::core_state::node;
use super::slot_keys::keys_in;
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use cluster::slots::{Slot, SlotSet};
use engine::effect::notice::Notified;
use engine::shard::DbIndex;
use engine::time::SteadyMillis;

/// Number of keys that each core deletes at once in a short tick, and at most once in a millisecond.
const BATCH: usize = 64;

/// Some keys of a core, in the order of their slots.
type Found = Vec<Box<[u8]>>;

/// On core 0: looks for the next keys to delete, if there may be any.
pub(super) fn delete_lost_keys(core: &mut ServerCore) {
    let cluster = node(&mut core.cluster);
    if cluster.is_deleting || cluster.importing > 0 || core.context.steady < cluster.deletes_from {
        return;
    }
    let Some(slots) = slots_to_clear(core) else {
        return;
    };
    let cluster = node(&mut core.cluster);
    (cluster.is_deleting, cluster.deletes_from) = (true, SteadyMillis(core.context.steady.0 + 1));
    let searched = slots.clone();
    let find = move |core: &mut ServerCore| {
        let (database, mut keys) = (
            core.context.engine.shard_ref().database(DbIndex(0)),
            Vec::new(),
        );
        // A key takes about a microsecond.
        let batch = BATCH.max(core.context.share_of_tick().as_micros() as usize);
        let mut slots = slots.iter();
        while keys.len() < batch
            && let Some(slot) = slots.next()
        {
            keys.extend(keys_in(database, slot, batch - keys.len()));
        }
        keys
    };
    core.context.ask_each(find, move |core, found| {
        delete_found(core, &searched, &found)
    });
}

/// The slots whose keys may be deleted now. None while there are none, or while this node must not write.
fn slots_to_clear(core: &mut ServerCore) -> Option<SlotSet> {
    node(&mut core.cluster).lost.as_ref()?;
    let is_paused = core.sessions.pause.what(core.context.steady).is_some();
    let is_loading = core.context.process.storage.loading.is_under_way();
    let is_comparing = !crate::replication::lifecycle::may_write_unasked(&core.context);
    let cluster = node(&mut core.cluster);
    if is_paused || is_loading || is_comparing || cluster.is_on_duty || cluster.spreading > 0 {
        return None;
    }
    // A replica gets the data of its primary anyway. Slots that have returned keep their keys.
    let view = &cluster.view;
    let lost = cluster.lost.take().filter(|_| view.replica_of.is_none())?;
    let mut lost = lost.difference(&view.mine).difference(&view.claiming);
    view.importing
        .keys()
        .for_each(|slot| _ = lost.remove(*slot));
    cluster.lost = Some(lost).filter(|lost| !lost.is_empty());
    cluster.lost.clone()
}

fn delete_found(core: &mut ServerCore, searched: &SlotSet, found: &[Found]) {
    node(&mut core.cluster).is_deleting = false;
    let first = found
        .iter()
        .filter_map(|keys| Some(Slot::of(keys.first()?)))
        .min();
    let empty = searched
        .iter()
        .take_while(|slot| Some(*slot) != first)
        .collect();
    let lost = &mut node(&mut core.cluster).lost;
    *lost = lost.as_ref().map(|lost| lost.difference(&empty));
    // The view or the role may have changed during the search.
    let Some(slots) = slots_to_clear(core) else {
        return;
    };
    let keys = found
        .iter()
        .flatten()
        .filter(|key| slots.contains(Slot::of(key)));
    let keys: Vec<&[u8]> = keys.map(|key| &**key).collect();
    if !keys.is_empty() {
        node(&mut core.cluster).is_deleting = true;
        let unlink = own_command("unlink", DbIndex(0), &keys);
        core.context
            .delete_moved(unlink, Notified::Nobody, None, |core, _| {
                node(&mut core.cluster).is_deleting = false
            });
    }
}
