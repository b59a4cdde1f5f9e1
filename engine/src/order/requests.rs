//! Operations that a core has collected for each core, itself included, until the next flush.

use std::ops::{Index, IndexMut};

use super::block::{Block, Op};
use super::stamp::ShardId;
use crate::spares::Spares;

/// Total size in bytes of the empty blocks that are kept for reuse: enough for some ten thousand commands in
/// flight. Blocks that the load does not need are freed soon.
const SPARE_BLOCKS: usize = 8 << 20;

/// One block for each core. New operations carry the current submission number.
pub(super) struct Requests {
    /// By core. None if nothing is collected for that core.
    blocks: Vec<Option<Box<Block>>>,
    /// The cores that have a block.
    receivers: Vec<ShardId>,
    /// The cores whose blocks have words that belong to no operation yet.
    loose: Vec<ShardId>,
    /// Empty blocks.
    pub(super) spare: Spares<Box<Block>>,
    submission: u32,
}

impl Requests {
    /// Empty blocks for `shards` cores.
    pub(super) fn new(shards: u16) -> Self {
        let blocks = std::iter::repeat_with(|| None);
        Requests {
            blocks: blocks.take(usize::from(shards)).collect(),
            receivers: Vec::new(),
            loose: Vec::new(),
            spare: Spares::new(SPARE_BLOCKS),
            submission: 0,
        }
    }

    /// Begins a new submission and returns its number. Operations pushed from now on carry it.
    #[inline]
    pub(super) fn begin(&mut self) -> u32 {
        self.submission = self.submission.wrapping_add(1);
        self.submission
    }

    /// Takes `count` further numbers for the current submission.
    #[inline]
    pub(super) fn skip(&mut self, count: u32) {
        self.submission = self.submission.wrapping_add(count);
    }

    /// The block of a core, to which the caller adds words. [`Requests::next_loose`] returns it later, for their operation.
    #[inline(always)]
    pub(super) fn loose(&mut self, core: ShardId) -> &mut Block {
        let block = self.blocks[core.index()]
            .get_or_insert_with(|| open(core, &mut self.receivers, &mut self.spare));
        if !block.has_loose_words() {
            self.loose.push(core);
        }
        block
    }

    #[inline(always)]
    pub(super) fn next_loose(&mut self) -> Option<(ShardId, &mut Block)> {
        self.loose.pop().map(|core| (core, &mut self[core]))
    }

    /// Resets the submission number, and returns the last one. To be called when all blocks leave with one position.
    pub(super) fn restart(&mut self) -> u32 {
        std::mem::take(&mut self.submission)
    }

    /// The blocks that have operations, with their receivers.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ShardId, &Block)> {
        let all = self
            .receivers
            .iter()
            .filter_map(|to| Some((*to, self.blocks[to.index()].as_deref()?)));
        all.filter(|(_, block)| !block.is_empty())
    }

    /// The block of a core, if it has one.
    pub(super) fn get(&self, core: ShardId) -> Option<&Block> {
        self.blocks[core.index()].as_deref()
    }

    /// The last operation that is collected for a core.
    pub(super) fn last_for(&self, core: ShardId) -> Option<&Op> {
        self.get(core)?.ops.last()
    }

    /// True if all blocks are empty.
    #[inline]
    pub(super) fn are_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Takes a block with operations.
    #[inline]
    pub(super) fn take_next(&mut self) -> Option<(ShardId, Box<Block>)> {
        loop {
            let to = self.receivers.pop()?;
            match self.blocks[to.index()].take()? {
                block if block.is_empty() => self.spare.keep(block),
                block => return Some((to, block)),
            }
        }
    }
}

impl Index<ShardId> for Requests {
    type Output = Block;

    fn index(&self, shard: ShardId) -> &Block {
        self.get(shard)
            .expect("only the block of a receiver is read")
    }
}

impl IndexMut<ShardId> for Requests {
    #[inline(always)]
    fn index_mut(&mut self, shard: ShardId) -> &mut Block {
        let block = self.blocks[shard.index()]
            .get_or_insert_with(|| open(shard, &mut self.receivers, &mut self.spare));
        block.submission = self.submission;
        block
    }
}

#[cold]
fn open(core: ShardId, receivers: &mut Vec<ShardId>, spare: &mut Spares<Box<Block>>) -> Box<Block> {
    receivers.push(core);
    spare.take()
}
