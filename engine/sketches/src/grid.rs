//! The rows of cells of count-min sketches and top-k lists. An item has one cell in each row.

use crate::MOST_BYTES;
use crate::murmur::murmur_32;

/// Work for finding and changing a cell.
const CELL_WORK: usize = 40;

/// Dimensions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Grid {
    /// Cells of a row.
    pub width: u32,
    /// Number of rows.
    pub depth: u32,
}

impl Grid {
    /// Bytes of all cells. None if there are none, or too many.
    pub(crate) fn bytes(self, cell_bytes: usize) -> Option<usize> {
        let bytes = (self.width as usize * self.depth as usize).checked_mul(cell_bytes)?;
        (1..=MOST_BYTES).contains(&bytes).then_some(bytes)
    }

    /// The indexes of an item's cells.
    pub(crate) fn cells_of(self, item: &[u8]) -> impl Iterator<Item = usize> {
        (0..self.depth).map(move |row| {
            row as usize * self.width as usize + (murmur_32(item, row) % self.width) as usize
        })
    }

    /// Work for visiting the cells of an item.
    pub fn work(self, item: &[u8]) -> usize {
        (self.depth as usize).saturating_mul(CELL_WORK + item.len() / 2)
    }
}
