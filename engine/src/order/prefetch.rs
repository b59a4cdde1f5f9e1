//! Prefetching for the commands of blocks. A long block prefetches its keys in portions while it runs. With many cores most
//! blocks are short, so those of a tick are prefetched together.

use super::block::Block;
use super::core::Core;
use super::prepared::Entry;
use crate::keyspace::database::Lookups;
use crate::shard::{DbIndex, MOST_PREFETCHED, Shard};
use crate::table::cell::prefetch;

/// Most keys of a short block.
const SHORT: usize = MOST_PREFETCHED / 2;

impl Core {
    /// Prefetches for the first commands of `blocks`, which will run soon.
    pub fn prefetch_blocks<'b>(&self, blocks: impl Iterator<Item = &'b Block> + Clone) {
        blocks.clone().for_each(Block::prefetch_first_requests);
        self.prefetch_short(blocks);
    }

    pub(super) fn prefetch_short<'b>(&self, blocks: impl Iterator<Item = &'b Block>) {
        let short = blocks
            .map(|block| &block.entries[..])
            .filter(|entries| entries.len() <= SHORT);
        prefetch_keys(self.shard_ref(), short);
    }
}

impl Block {
    /// Prefetches the next portion of keys if the entries before `end` need that. Returns true if it has done so.
    #[inline(always)]
    pub(super) fn prefetch_until(&mut self, end: usize, shard: &Shard) -> bool {
        let is_due = self.prefetched < end && self.entries.len() > SHORT;
        if is_due {
            let end = end
                .max(self.prefetched + MOST_PREFETCHED)
                .min(self.entries.len());
            prefetch_keys(shard, std::iter::once(&self.entries[self.prefetched..end]));
            self.prefetched = end;
        }
        is_due
    }
}

#[inline(never)]
fn prefetch_keys<'e>(shard: &Shard, lists: impl Iterator<Item = &'e [Entry]>) {
    let mut lookups = Lookups::default();
    for entries in lists {
        for entry in entries {
            let later = std::ptr::from_ref(entry).wrapping_add(MOST_PREFETCHED);
            prefetch(later.cast());
            let database = shard.database(DbIndex(entry.db.into()));
            lookups.add(database, entry.key.slot, entry.key.hash);
        }
    }
    lookups.finish();
}
