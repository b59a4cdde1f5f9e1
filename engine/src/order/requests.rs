//! Operations that a core has collected for each core, itself included, until the next flush.

use std::ops::{Index, IndexMut};

use super::block::{Block, Op};
use super::stamp::ShardId;
use crate::spares::Spares;

/// One block for each core. New operations carry the current submission number.
pub(super) struct Requests {
    /// By core. None if that core has got no request lately.
    blocks: Vec<Option<Box<Block>>>,
    /// The cores whose blocks were changed since they last left.
    receivers: Vec<ShardId>,
    /// By core: true if it is among those.
    is_listed: Vec<bool>,
    submission: u32,
}

impl Requests {
    /// Empty blocks for `shards` cores.
    pub(super) fn new(shards: u16) -> Self {
        let blocks = std::iter::repeat_with(|| None);
        Requests {
            blocks: blocks.take(usize::from(shards)).collect(),
            receivers: Vec::new(),
            is_listed: vec![false; shards.into()],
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
    pub(super) fn release_empty(&mut self, keep: impl FnMut(Box<Block>)) {
        let blocks = self.blocks.iter_mut();
        blocks
            .filter_map(|block| block.take_if(|block| block.is_empty()))
            .for_each(keep);
    }

    /// The blocks that have operations, with their receivers.
    pub(super) fn iter(&self) -> impl Iterator<Item = (ShardId, &Block)> {
        let all = self
            .receivers
            .iter()
            .filter_map(|to| Some((*to, self.blocks[to.index()].as_deref()?)));
        all.filter(|(_, block)| !block.is_empty())
    }

    /// The last operation that is collected for a core.
    pub(super) fn last_for(&self, core: ShardId) -> Option<&Op> {
        self.blocks[core.index()].as_ref()?.ops.last()
    }

    /// True if all blocks are empty.
    pub(super) fn are_empty(&self) -> bool {
        self.iter().next().is_none()
    }

    /// Takes a block with operations, and leaves one of the `spare` blocks in its place.
    #[inline]
    pub(super) fn take_next(
        &mut self,
        spare: &mut Spares<Box<Block>>,
    ) -> Option<(ShardId, Box<Block>)> {
        loop {
            let to = self.receivers.pop()?;
            self.is_listed[to.index()] = false;
            if let Some(block) = &mut self.blocks[to.index()]
                && !block.is_empty()
            {
                return Some((to, std::mem::replace(block, spare.take())));
            }
        }
    }
}

impl Index<ShardId> for Requests {
    type Output = Block;

    fn index(&self, shard: ShardId) -> &Block {
        self.blocks[shard.index()]
            .as_ref()
            .expect("only the block of a receiver is read")
    }
}

impl IndexMut<ShardId> for Requests {
    #[inline(always)]
    fn index_mut(&mut self, shard: ShardId) -> &mut Block {
        if !std::mem::replace(&mut self.is_listed[shard.index()], true) {
            self.receivers.push(shard);
        }
        let block = self.blocks[shard.index()].get_or_insert_default();
        block.submission = self.submission;
        block
    }
}
