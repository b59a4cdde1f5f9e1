//! Deletes the keys of slots that another node has taken over. It works in small batches, so other clients don't wait for it, and
//! by ordinary commands, so replicas, the append-only file, watchers and tracking clients learn of it.

use super::core_state::node;
use super::slot_keys::keys_in;
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use cluster::slots::{Slot, SlotSet};
use engine::shard::DbIndex;

/// Number of keys that are deleted at once, by all cores together.
const BATCH: usize = 1024;

/// On core 0: looks for the next keys to delete, if there may be any.
pub(super) fn delete_lost_keys(core: &mut ServerCore) {
    if node(&mut core.cluster).is_deleting {
        return;
    }
    let Some(slots) = slots_to_clear(core) else {
        return;
    };
    node(&mut core.cluster).is_deleting = true;
    let (most, searched) = (
        BATCH.div_ceil(core.context.process.cores.into()),
        slots.clone(),
    );
    let find = move |core: &mut ServerCore| {
        let (database, mut keys) = (
            core.context.engine.shard_ref().database(DbIndex(0)),
            Vec::new(),
        );
        for slot in slots.iter() {
            keys.extend(keys_in(database, slot, most - keys.len()));
        }
        keys
    };
    core.context.ask_each(find, move |core, found| {
        delete_found(core, &searched, &found.concat());
    });
}

/// The slots whose keys may be deleted now. None while there are none, or while this node must not write.
fn slots_to_clear(core: &mut ServerCore) -> Option<SlotSet> {
    node(&mut core.cluster).lost.as_ref()?;
    let is_paused = core.sessions.pause.what(core.context.steady).is_some();
    let is_loading = core.context.process.loading.is_under_way();
    let cluster = node(&mut core.cluster);
    if is_paused || is_loading || cluster.is_on_duty || cluster.spreading > 0 {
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

fn delete_found(core: &mut ServerCore, searched: &SlotSet, keys: &[Box<[u8]>]) {
    node(&mut core.cluster).is_deleting = false;
    if keys.is_empty() {
        let lost = &mut node(&mut core.cluster).lost;
        *lost = lost.as_ref().map(|lost| lost.difference(searched));
        return;
    }
    // The view or the role may have changed during the search.
    let Some(slots) = slots_to_clear(core) else {
        return;
    };
    let keys = keys.iter().filter(|key| slots.contains(Slot::of(key)));
    let keys: Vec<&[u8]> = keys.map(|key| &**key).collect();
    if !keys.is_empty() {
        node(&mut core.cluster).is_deleting = true;
        let unlink = own_command("unlink", DbIndex(0), &keys);
        core.context.run_as_one(vec![unlink], None, |core, _| {
            node(&mut core.cluster).is_deleting = false
        });
    }
}
