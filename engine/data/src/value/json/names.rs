//! The index of a wide object: a hash table from names to the positions of their members, with linear probing.
//!
//! A cell has up to 4 bytes: the position in as few bits as the table's size needs, and a part of the name's hash in the others.
//! Names are not stored. Cells are in pages, which copies of the document share.

use std::sync::Arc;

use super::parts::ARC_BYTES;
use crate::defrag::Mover;
use crate::table::hash::{HashSeed, hash};
use crate::table::size_class::size_class;

const PAGE_CELLS: usize = if cfg!(test) { 16 } else { 4096 };
/// Number of hash bits in a cell that make most comparisons of names unnecessary.
const HASH_BITS: u32 = 6;
const FREE: u32 = u32::MAX;
const REMOVED: u32 = u32::MAX - 1;

#[derive(Clone, Debug)]
pub(super) struct Names {
    pages: Vec<Arc<Vec<u8>>>,
    /// Number of bytes in a cell. The higher bytes of a `u32` are not stored, and have all bits set.
    width: usize,
    cells: usize,
    /// Number of cells that are not `FREE`. Invariant: it is less than `cells`.
    used: usize,
    /// The bits of a cell that hold the position. No position looks like `FREE` or `REMOVED`.
    mask: u32,
    seed: HashSeed,
}

impl Names {
    /// An empty table of `cells` cells.
    pub(super) fn new(cells: usize, seed: HashSeed) -> Names {
        let positions = (cells + 2).next_power_of_two();
        let width = (positions.ilog2() + HASH_BITS).div_ceil(8).min(4) as usize;
        let sizes = std::iter::repeat_n(PAGE_CELLS, cells / PAGE_CELLS).chain([cells % PAGE_CELLS]);
        let mask = u32::try_from(positions - 1);
        Names {
            pages: sizes
                .map(|size| Arc::new(vec![u8::MAX; size * width]))
                .collect(),
            width,
            cells,
            used: 0,
            mask: mask.expect("the size of a document is limited"),
            seed,
        }
    }

    /// True if the table has a good size for this number of members, and room for one more.
    pub(super) fn suits(&self, members: usize) -> bool {
        self.used + 1 < self.cells * 9 / 10 && members > self.cells / 4
    }

    pub(super) fn memory(&self) -> usize {
        let rest = self.cells % PAGE_CELLS;
        let full = self.cells - rest;
        let page = size_of::<usize>() + ARC_BYTES + size_of::<Vec<u8>>();
        size_class(ARC_BYTES + size_of::<Self>())
            + self.pages.len() * page
            + full * self.width
            + size_class(rest * self.width)
    }

    /// The hash bits of a name's cell, and the indices and contents of the cells in which it may be.
    fn probe(&self, name: &[u8]) -> (u32, impl Iterator<Item = (usize, u32)> + use<'_>) {
        let hash = hash(name, self.seed);
        let home = (((hash >> 32) * self.cells as u64) >> 32) as usize;
        let order = (home..self.cells).chain(0..home);
        (
            (hash | u64::MAX << (8 * self.width)) as u32 & !self.mask,
            order.map(|at| (at, self.get(at))),
        )
    }

    fn get(&self, at: usize) -> u32 {
        let bytes = &self.pages[at / PAGE_CELLS][at % PAGE_CELLS * self.width..][..self.width];
        bytes
            .iter()
            .rfold(u32::MAX, |cell, byte| cell << 8 | u32::from(*byte))
    }

    fn set(&mut self, at: usize, cell: u32) {
        let page = Arc::make_mut(&mut self.pages[at / PAGE_CELLS]);
        page[at % PAGE_CELLS * self.width..][..self.width]
            .copy_from_slice(&cell.to_le_bytes()[..self.width]);
    }

    /// Positions of the members that may have this name.
    pub(super) fn candidates(&self, name: &[u8]) -> impl Iterator<Item = usize> + use<'_> {
        let (bits, cells) = self.probe(name);
        let cells = cells.map(|(_, cell)| cell).take_while(|cell| *cell != FREE);
        let alike = cells.filter(move |cell| cell & !self.mask == bits && *cell != REMOVED);
        alike.map(|cell| (cell & self.mask) as usize)
    }

    pub(super) fn insert(&mut self, name: &[u8], position: usize) {
        let (bits, cells) = self.probe(name);
        let (at, old) = { cells }
            .find(|(_, cell)| *cell >= REMOVED)
            .expect("a cell is free");
        self.used += usize::from(old == FREE);
        self.set(at, bits | position as u32);
    }

    /// Records that the member at `from` has moved, or was removed.
    pub(super) fn relocate(&mut self, name: &[u8], from: usize, to: Option<usize>) {
        let (bits, cells) = self.probe(name);
        let (at, _) = { cells }
            .find(|(_, cell)| *cell == bits | from as u32)
            .expect("each member has a cell");
        self.set(at, to.map_or(REMOVED, |to| bits | to as u32));
    }

    /// Only the last page is small enough to share memory pages with other allocations.
    pub(super) fn defrag(&mut self, mover: &mut Mover<'_>) {
        mover.vec(&mut self.pages);
        if let Some(page) = self.pages.last_mut() {
            mover.counted(page, Vec::new(), |page, mover| mover.vec(page));
        }
    }
}
