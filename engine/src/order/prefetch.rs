//! Prefetching for the commands of blocks. A long block prefetches its keys in portions while it runs. With many cores most
//! blocks are short, so those of a tick are prefetched together.

use super::block::{Block, Entry};
use super::core::Core;
use crate::shard::{MOST_PREFETCHED, Shard};
use crate::table::cell::prefetch;

/// Most keys of a short block.
const SHORT: usize = MOST_PREFETCHED / 2;

impl Core {
    /// Prefetches for the first commands of `blocks`, which will run soon.
    pub fn prefetch_blocks<'b>(&self, blocks: impl Iterator<Item = &'b Block> + Clone) {
        blocks.clone().for_each(Block::prefetch_first_requests);
        let short = blocks
            .map(|block| &block.entries)
            .filter(|entries| entries.len() <= SHORT);
        // A single lookup has no other one to overlap with.
        if short.clone().map(Vec::len).sum::<usize>() > 1 {
            prefetch_keys(self.shard_ref(), short.flatten());
        }
    }
}

impl Block {
    /// Prefetches the keys of the entries before `end`, and some more, unless that is done. Returns true if it was not.
    #[inline(always)]
    pub(super) fn prefetch_until(&mut self, end: usize, shard: &Shard) -> bool {
        let is_due = self.prefetched < end && self.entries.len() > SHORT;
        if is_due {
            let end = end
                .max(self.prefetched + MOST_PREFETCHED)
                .min(self.entries.len());
            prefetch_keys(shard, self.entries[self.prefetched..end].iter());
            self.prefetched = end;
        }
        is_due
    }
}

#[inline(never)]
fn prefetch_keys<'e>(shard: &Shard, entries: impl Iterator<Item = &'e Entry> + Clone) {
    entries.clone().for_each(|entry| {
        prefetch(
            std::ptr::from_ref(entry)
                .wrapping_add(MOST_PREFETCHED)
                .cast(),
        );
        shard
            .database(entry.likely_db())
            .prefetch_table(entry.key.slot);
    });
    shard.prefetch(entries.map(|entry| (entry.likely_db(), entry.key)));
}
