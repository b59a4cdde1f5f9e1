//! Operations that a core has collected for each core, itself included, until the next flush.

use std::ops::{Index, IndexMut};

use super::block::Block;
use super::stamp::ShardId;

/// One block for each core. New operations carry the current submission number.
pub(super) struct Requests {
    blocks: Vec<Block>,
    submission: u32,
}

impl Requests {
    /// Empty blocks for `shards` cores.
    pub(super) fn new(shards: u16) -> Self {
        let blocks = std::iter::repeat_with(Block::default);
        Requests {
            blocks: blocks.take(usize::from(shards)).collect(),
            submission: 0,
        }
    }

    /// Begins a new submission and returns its number. Operations pushed from now on carry it.
    #[inline]
    pub(super) fn begin(&mut self) -> u32 {
        self.submission = self.submission.wrapping_add(1);
        self.submission
    }

    /// Resets the submission number, and returns the last one. To be called when all blocks leave with one position.
    pub(super) fn restart(&mut self) -> u32 {
        std::mem::take(&mut self.submission)
    }

    /// Passes the empty blocks to `keep`. A block that was large once would otherwise stay so while its receiver gets nothing.
    pub(super) fn release_empty(&mut self, keep: impl FnMut(Block)) {
        let empty = self.blocks.iter_mut().filter(|block| block.is_empty());
        empty.map(std::mem::take).for_each(keep);
    }

    /// The blocks that have operations, with their receivers.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ShardId, &Block)> {
        let all = (0..).map(ShardId).zip(&self.blocks);
        all.filter(|(_, block)| !block.is_empty())
    }

    /// True if all blocks are empty.
    pub(super) fn are_empty(&self) -> bool {
        self.blocks.iter().all(Block::is_empty)
    }

    /// Every block with its receiver.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (ShardId, &mut Block)> {
        (0..).map(ShardId).zip(&mut self.blocks)
    }
}

impl Index<ShardId> for Requests {
    type Output = Block;

    fn index(&self, shard: ShardId) -> &Block {
        &self.blocks[shard.index()]
    }
}

impl IndexMut<ShardId> for Requests {
    #[inline]
    fn index_mut(&mut self, shard: ShardId) -> &mut Block {
        let block = &mut self.blocks[shard.index()];
        block.submission = self.submission;
        block
    }
}
