//! Lets an array or sketch give up as many bytes as its commands bring back. A short write makes whole pieces hot, and a pipeline
//! of such writes keeps its key locked, so the hand would come too late.

use std::collections::VecDeque;

use super::shedding::value_of;
use super::{Fill, Tier, tier_of};
use crate::keyspace::{DbIndex, Key};
use crate::shard::Shard;
use crate::value::piece::{Divisible, Progress};
use crate::value::{Value, ValueMut, ValueRef};

/// Number of keys whose positions are remembered. Other keys begin at their start.
const MAX_POSITIONS: usize = 64;
/// An exchange takes at most one step for this many lacking bytes. The value may have next to nothing in memory.
const BYTES_PER_STEP: usize = 4 << 10;

/// The positions at which the latest exchanges have ended, by key.
#[derive(Default)]
pub(super) struct Exchanges(VecDeque<(Box<[u8]>, Progress)>);

impl Exchanges {
    fn take(&mut self, key: &[u8]) -> (Box<[u8]>, Progress) {
        let at = self.0.iter().position(|(known, _)| **known == *key);
        at.and_then(|at| self.0.remove(at))
            .unwrap_or_else(|| (key.into(), Progress::default()))
    }

    fn keep(&mut self, key: Box<[u8]>, progress: Progress) {
        self.0.truncate(MAX_POSITIONS - 1);
        self.0.push_front((key, progress));
    }
}

impl Tier {
    /// True if the file takes pieces, now or when the disk has caught up.
    fn takes_pieces(&self) -> bool {
        !self.policy.is_stuck && !self.is_failing()
    }

    /// Ends the wait that an exchange has begun. During a pause no compaction could make room.
    pub(super) fn resume_piece_reads(&mut self) {
        if self.piece_reads.get_mut().await_writes
            && (self.has_room() || !self.takes_pieces() || self.policy.is_paused)
        {
            self.piece_reads.get_mut().await_writes = false;
        }
    }
}

impl Shard {
    /// Frees memory of a key for which a command is about to read `lacking` bytes of pieces. Invariant: no command is half done
    /// with the key.
    pub(crate) fn make_room_for_pieces(&mut self, db: DbIndex, name: &[u8], lacking: usize) {
        let key = Key::new(name, self.seed);
        let value = self
            .database(db)
            .get(key)
            .and_then(|entry| entry.hot_value());
        let hot_bytes = value
            .filter(|value| value.divisible().is_some())
            .map(|value| value.collection_bytes());
        let tier = tier_of(&mut self.tier);
        let Some(hot_bytes) = hot_bytes.filter(|_| tier.takes_pieces()) else {
            return self.unload_pieces_if_crowded(db, name);
        };
        let is_needed = match tier.policy.memory {
            Fill::Ample => false,
            // A smaller value may grow, while the hand takes values that are used less.
            Fill::Tight => (hot_bytes + tier.loaded_bytes()) as u64 > tier.max_spared_bytes(),
            Fill::Exceeded => true,
        };
        if !is_needed {
            return;
        }
        let Some(mut value) = value_of(&mut self.databases[db.0 as usize], key) else {
            return;
        };
        let partition = self
            .owned_slots
            .placement()
            .partitioning()
            .of_slot(key.slot());
        let (name, mut progress) = tier.exchanges.take(name);
        let backlog = tier.backlog();
        let mut total = 0;
        let mut laps = 0;
        for _ in 0..lacking.div_ceil(BYTES_PER_STEP) {
            let (freed, has_more) =
                tier.shed(partition, &mut value, &mut progress, tier.largest_node());
            total += freed;
            if !has_more {
                progress = Progress::default();
                laps += 1;
            }
            if total > lacking || laps == 2 {
                break;
            }
        }
        // Without this, the hand could find nothing left, and take memory for full of keys.
        tier.hand.movable += total as u64;
        tier.exchanges.keep(name, progress);
        if tier.backlog() > backlog && !tier.has_room() {
            tier.piece_reads.get_mut().await_writes = true;
        }
    }

    /// To be called after a command has given a sketch new cells from `start` on. They count as memory, so if they exceed
    /// `maxmemory` they go cold at once. Most are blank, and need no write.
    pub fn shed_new_cells(&mut self, db: DbIndex, key: &[u8], start: usize) {
        // A script that can be undone would miss other pieces in each of its runs.
        if !self.tier_makes_room()
            || self.undo.is_some()
            || !(1..self.used_memory()).contains(&self.limits.max_memory)
        {
            return;
        }
        let key = Key::new(key, self.seed);
        let partition = self
            .owned_slots
            .placement()
            .partitioning()
            .of_slot(key.slot());
        let tier = tier_of(&mut self.tier);
        if let Some(ValueMut::Paged(paged)) = value_of(&mut self.databases[db.0 as usize], key)
            && !tier.keeps_whole(ValueRef::Paged(paged))
            && let Some(cells) = paged
                .contents
                .cells_mut()
                .filter(|cells| !tier.is_beyond_index(cells))
        {
            let mut next = start as u64;
            tier.with_shedder(partition, tier.largest_node(), |shedder| {
                while cells.shed(&mut next, shedder) {}
            });
        }
    }

    /// Moves the new pieces of a value that is being made for a key out of memory, and waits for the disk if it is behind. Returns
    /// false if the file takes nothing. On another shard than that of the key, the value stays as it is.
    #[must_use]
    pub fn shed_blocking(
        &mut self,
        key: &[u8],
        value: &mut Value,
        progress: &mut Progress,
    ) -> bool {
        let placement = self.owned_slots.placement();
        let partition = placement.partitioning().of_key(key);
        if placement.holder(partition) != self.owned_slots.me() {
            return true;
        }
        while !tier_of(&mut self.tier).store.has_room()
            && let Some(job) = tier_of(&mut self.tier).next_job()
        {
            let result = job.run(&tier_of(&mut self.tier).files);
            self.finish_job(result);
        }
        let tier = tier_of(&mut self.tier);
        if let Some(mut value) = value.collection_mut().filter(|_| tier.takes_pieces()) {
            while tier
                .shed(partition, &mut value, progress, tier.largest_node())
                .1
            {}
        }
        tier.takes_pieces()
    }
}
