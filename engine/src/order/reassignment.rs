//! Reassignment: partitions move between cores, and cores become active or are parked.
//!
//! It is no protocol. One thread has all cores at a moment at which nothing is under way between
//! them, and leaves them as if the new placement had always been in force. So no other file of this
//! folder has to know that placements change.

use super::CoreSet;
use super::core::Core;
use super::links::{Announcements, Links};
use crate::key::placement::Placement;
use crate::shard::owned_slots::OwnedSlots;
use crate::shard::waiting::Waiter;

impl Core {
    /// True if this core has no unfinished operation. Clients may be blocked, and keys watched.
    pub fn is_at_rest(&self) -> bool {
        let shard = self.shard_ref();
        let has_results = self.has_outgoing() || self.has_finished() || shard.has_notices();
        let is_running = self.open_transactions() > 0 || !self.repeats.is_empty();
        self.is_unlocked() && !has_results && !is_running && !shard.waiting.has_touched()
    }
}

/// Puts a placement into force. `cores` are all cores in their order.
///
/// Invariant: all are [at rest](Core::is_at_rest), and no message is on its way.
pub fn reassign(cores: &mut [&mut Core], placement: &Placement, active: &CoreSet) {
    let former = cores[0].placement.clone();
    if former == *placement && cores[0].active == *active {
        return;
    }
    for partition in placement.partitioning().all() {
        let ends = [&former, placement].map(|it| it.holder(partition).index());
        if let Ok([from, to]) = cores.get_disjoint_mut(ends) {
            from.shard().move_partition(partition, to.shard());
        }
    }
    let (first, others) = cores.split_first_mut().expect("there is a core");
    for core in others {
        core.shard().align_with(first.shard());
    }
    for core in cores.iter_mut() {
        debug_assert!(core.waits.keys().all(|id| core.stands_in_line(*id)));
        let owned_slots = OwnedSlots::new(core.me(), placement.clone());
        core.shard().set_owned_slots(owned_slots);
        core.shard().publish_memory();
        (core.placement, core.active) = (placement.clone(), active.clone());
    }
    move_watches(cores, placement);
    move_waiters(cores, active);
}

fn move_watches(cores: &mut [&mut Core], placement: &Placement) {
    let mut watches = Vec::new();
    for core in cores.iter_mut() {
        core.participant.watched.clear();
        core.shard().watch.take_all(&mut watches);
    }
    for watch in watches {
        let holder = &mut cores[placement.of_key(&watch.key).index()].participant;
        let lock = holder.lock_key(&watch.key);
        holder
            .watched
            .entry(watch.watcher)
            .or_default()
            .insert(lock);
        holder.shard.watch.resume(&watch);
    }
}

/// Lets all blocked commands block again, in their former order.
///
/// A command on several shards has entered all its queues under the locks of all its keys. So its
/// earliest entry is later than those of the commands that are ahead of it in any queue.
fn move_waiters(cores: &mut [&mut Core], active: &CoreSet) {
    let mut waiters: Vec<Waiter> = Vec::new();
    for core in cores.iter_mut() {
        core.participant.links = Links::default();
        core.announcements = Announcements::default();
        for waiter in core.shard().waiting.take_all() {
            core.participant.locks.untie(waiter.id);
            waiters.push(waiter);
        }
    }
    waiters.sort_unstable_by_key(|waiter| (waiter.id, waiter.since));
    waiters.dedup_by_key(|waiter| waiter.id);
    waiters.sort_by_key(|waiter| waiter.since);
    for former in waiters {
        let wait = cores[former.id.home().index()].place_again(&former);
        let (asker, is_local, link) = (wait.asker(former.id), wait.is_local, wait.link.clone());
        for shard in wait.shards.clone() {
            let holder = &mut cores[shard.index()].participant;
            holder.wait(asker, former.args.clone(), is_local);
            let waiter = holder
                .shard
                .waiting
                .get_mut(former.id)
                .expect("it was just added");
            (waiter.since, waiter.is_barred) = (former.since, former.is_barred);
        }
        let home = &mut cores[former.id.home().index()];
        if let Some(link) = link.filter(|link| home.announcements.join(link)) {
            for core in active.iter() {
                cores[core.index()].participant.links.add(link.clone());
            }
        }
    }
}
