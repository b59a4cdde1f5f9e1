//! Blocks: aligned groups of pages that the owner of an array may keep elsewhere, such as on a disk.
//!
//! Invariants:
//! - A block is hot or cold as a whole. A write *thaws* it, so no cold block has outdated pages.
//! - Only complete blocks are cold.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use super::{Element, Node, Pages, SharedNode, child_index, set_len};

/// Pages of a block. A command holds a block for each cell that it touches, but smaller blocks need a larger index.
const BLOCK_PAGES: usize = 4;
/// Bytes of a block of cells.
pub const BLOCK_BYTES: usize = BLOCK_PAGES * u8::PER_PAGE;
/// About the bytes of memory that stay for a cold block, with the records of its owner.
pub(super) const BLOCK_OVERHEAD: usize = 640;

/// The elements of a block that is not in the tree.
pub trait ColdBlock<T>: Any + Debug + Send + Sync {
    /// True if the elements are in memory.
    fn is_loaded(&self) -> bool;

    /// The elements. Invariant: they are loaded.
    fn elements(&self) -> &[T];

    /// Reads a copy of the elements on the calling thread.
    fn read(&self) -> io::Result<Vec<T>>;
}

/// Cold blocks by their numbers.
type Blocks<T> = BTreeMap<usize, Arc<dyn ColdBlock<T>>>;

#[derive(Clone, Debug, Default)]
pub(super) struct ColdState<T> {
    blocks: usize,
    /// The blocks that a rehearsal has touched.
    touched: Option<Arc<Mutex<Blocks<T>>>>,
}

impl<T: Element> Pages<T> {
    pub(super) const PER_BLOCK: usize = BLOCK_PAGES * T::PER_PAGE;

    /// Number of complete blocks.
    pub fn blocks(&self) -> usize {
        self.len / Self::PER_BLOCK
    }

    /// Number of cold blocks.
    pub fn cold_blocks(&self) -> usize {
        self.cold.as_ref().map_or(0, |cold| cold.blocks)
    }

    /// The block with this number, if it is cold.
    pub fn cold_block(&self, number: usize) -> Option<&Arc<dyn ColdBlock<T>>> {
        match self.node(number * Self::PER_BLOCK) {
            Node::Cold(block) if number < self.blocks() => Some(block),
            _ => None,
        }
    }

    /// Replaces a complete block by a cold block with the same elements.
    pub fn set_cold(&mut self, number: usize, block: Arc<dyn ColdBlock<T>>) {
        assert!(number < self.blocks());
        if self.cold_block(number).is_none() {
            self.cold.get_or_insert_default().blocks += 1;
        }
        self.pages_of(number)
            .fill(Some(SharedNode::new(Node::Cold(block))));
    }

    /// Begins to note the cold blocks that are touched. Those that are not loaded seem blank from now on, so this is only for a clone.
    pub fn begin_rehearsal(&mut self) {
        self.cold.get_or_insert_default().touched = Some(Arc::default());
    }

    /// The cold blocks that the rehearsal has touched.
    pub fn touched_blocks(&self) -> Vec<Arc<dyn ColdBlock<T>>> {
        self.with_touched(|touched| touched.values().cloned().collect())
            .unwrap_or_default()
    }

    /// Returns None outside a rehearsal.
    fn with_touched<R>(&self, access: impl FnOnce(&mut Blocks<T>) -> R) -> Option<R> {
        let touched = self.cold.as_ref()?.touched.as_ref()?;
        Some(access(
            &mut touched.lock().unwrap_or_else(PoisonError::into_inner),
        ))
    }

    /// The elements of a cold block. None if a rehearsal lacks them.
    fn touch<'b>(&self, number: usize, block: &'b Arc<dyn ColdBlock<T>>) -> Option<&'b [T]> {
        let noted = self.with_touched(|touched| touched.insert(number, block.clone()));
        (noted.is_none() || block.is_loaded()).then(|| block.elements())
    }

    #[cold]
    pub(super) fn cold_run<'b>(&self, block: &'b Arc<dyn ColdBlock<T>>, at: usize) -> &'b [T] {
        let blank = &T::blank_page()[at % T::PER_PAGE..];
        self.touch(at / Self::PER_BLOCK, block)
            .map_or(blank, |elements| {
                &elements[at % Self::PER_BLOCK..][..blank.len()]
            })
    }

    /// The places of the pages of a complete block in their parent.
    fn pages_of(&mut self, number: usize) -> &mut [Option<SharedNode<T>>] {
        let mut node = &mut self.root;
        loop {
            let Node::Inner { shift, children } = node else {
                unreachable!("an array with a complete block has inner nodes")
            };
            let index = child_index(number * Self::PER_BLOCK, *shift);
            let is_parent = *shift == T::PER_PAGE.ilog2();
            let end = index + if is_parent { BLOCK_PAGES } else { 1 };
            if children.len() < end {
                set_len(children, end);
            }
            if is_parent {
                return &mut children[index..end];
            }
            node = SharedNode::make_mut(
                children[index].get_or_insert_with(|| SharedNode::new(Node::covering(*shift))),
            );
        }
    }

    /// Makes a block hot, if it is cold.
    #[cold]
    pub(super) fn thaw(&mut self, number: usize) {
        let Some(block) = self.cold_block(number).cloned() else {
            return;
        };
        let mut pages = self
            .touch(number, &block)
            .unwrap_or_default()
            .chunks(T::PER_PAGE);
        for place in self.pages_of(number) {
            *place = pages
                .next()
                .map(|page| SharedNode::new(Node::Page(page.into())));
        }
        self.cold.get_or_insert_default().blocks -= 1;
    }

    /// Prepares for a truncation to `len` elements.
    pub(super) fn drop_cold_from(&mut self, len: usize) {
        if self.cold_blocks() == 0 {
            return;
        }
        if !len.is_multiple_of(Self::PER_BLOCK) {
            self.thaw(len / Self::PER_BLOCK);
        }
        let dropped = (len / Self::PER_BLOCK..self.blocks())
            .filter_map(|number| self.cold_block(number))
            .count();
        self.cold.get_or_insert_default().blocks -= dropped;
    }
}

impl Pages<u8> {
    /// True if a range has only zeros.
    pub fn is_blank(&self, range: Range<usize>) -> bool {
        self.runs(range)
            .all(|run| u8::blank_page().starts_with(run))
    }

    /// True if no block of a range is cold.
    pub fn is_hot(&self, range: Range<usize>) -> bool {
        (range.start / BLOCK_BYTES..range.end.div_ceil(BLOCK_BYTES))
            .all(|number| self.cold_block(number).is_none())
    }

    /// Visits a range block by block. Cold blocks are read on the calling thread, and stay cold.
    ///
    /// # Errors
    /// A cold block can't be read.
    pub fn inspect(&self, mut range: Range<usize>, visit: &mut dyn FnMut(&[u8])) -> io::Result<()> {
        while !range.is_empty() {
            let offset = range.start % BLOCK_BYTES;
            let len = range.len().min(BLOCK_BYTES - offset);
            match self.cold_block(range.start / BLOCK_BYTES) {
                Some(block) => visit(&block.read()?[offset..][..len]),
                None => visit(&self.read(range.start..range.start + len)),
            }
            range.start += len;
        }
        Ok(())
    }
}
