//! Deletes the keys of slots that another node has taken over. It works in small batches, so other clients don't wait for it, and
//! by ordinary commands, so replicas, the append-only file, watchers and tracking clients learn of it.

use cluster::slots::{Slot, SlotSet};
use engine::shard::DbIndex;

use super::slot_keys::keys_in;
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use crate::core::waiting::Waiting;

/// Number of keys that are deleted at once, by all cores together.
const BATCH: usize = 1024;

impl ServerCore {
    /// On core 0: looks for the next keys to delete, if there may be any.
    pub(super) fn delete_lost_keys(&mut self) {
        if self.cluster().is_deleting {
            return;
        }
        let Some(slots) = self.slots_to_clear() else {
            return;
        };
        self.cluster().is_deleting = true;
        let (most, searched) = (BATCH.div_ceil(self.process.cores.into()), slots.clone());
        let find = move |core: &mut ServerCore| {
            let (database, mut keys) = (core.engine.shard_ref().database(DbIndex(0)), Vec::new());
            for slot in slots.iter() {
                keys.extend(keys_in(database, slot, most - keys.len()));
            }
            keys
        };
        self.ask(
            self.process.all_cores(),
            Waiting::NoReply,
            find,
            move |core, _, found| {
                core.delete_found(&searched, &found.concat());
            },
        );
    }

    /// The slots whose keys may be deleted now. None while there are none, or while this node must not write.
    fn slots_to_clear(&mut self) -> Option<SlotSet> {
        self.cluster().lost.as_ref()?;
        let is_paused = self.sessions.pause.what(self.steady).is_some();
        let is_loading = self.process.loading.is_under_way();
        let cluster = self.cluster();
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

    fn delete_found(&mut self, searched: &SlotSet, keys: &[Box<[u8]>]) {
        self.cluster().is_deleting = false;
        if keys.is_empty() {
            let lost = &mut self.cluster().lost;
            *lost = lost.as_ref().map(|lost| lost.difference(searched));
            return;
        }
        // The view or the role may have changed during the search.
        let Some(slots) = self.slots_to_clear() else {
            return;
        };
        let keys = keys.iter().filter(|key| slots.contains(Slot::of(key)));
        let keys: Vec<&[u8]> = keys.map(|key| &**key).collect();
        if !keys.is_empty() {
            self.cluster().is_deleting = true;
            let unlink = own_command("unlink", DbIndex(0), &keys);
            self.run_as_one(vec![unlink], None, |core, _| {
                core.cluster().is_deleting = false
            });
        }
    }
}
