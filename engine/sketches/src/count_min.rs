//! The count-min sketch (Cormode and Muthukrishnan, 2005). The least of an item's counters is never below its true count.

use crate::pages::leading;
use crate::{Element, Grid, Pages, Sketch};

/// A counter is a little-endian `u32`.
const CELL_BYTES: usize = 4;

/// A count-min sketch.
#[derive(Clone, Debug, Default)]
pub struct CountMin {
    grid: Grid,
    /// Sum of all increments. It wraps, as in RedisBloom.
    pub total: u64,
    cells: Pages<u8>,
}

/// A source of a merge.
pub struct Weighted<'a> {
    /// The sketch.
    pub sketch: &'a CountMin,
    /// The factor for its counters.
    pub weight: i64,
}

impl CountMin {
    /// An empty sketch. None if it would have no cells, or too many.
    pub fn new(grid: Grid) -> Option<CountMin> {
        Some(CountMin {
            grid,
            total: 0,
            cells: Pages::blank(grid.bytes(CELL_BYTES)?),
        })
    }

    /// Its dimensions.
    pub fn grid(&self) -> Grid {
        self.grid
    }

    /// Adds to an item's count, and returns the new estimate. Counters stay at `u32::MAX`.
    pub fn add(&mut self, item: &[u8], increment: u64) -> u32 {
        self.total = self.total.wrapping_add(increment);
        let increment = u32::try_from(increment).unwrap_or(u32::MAX);
        let mut least = u32::MAX;
        for index in self.grid.cells_of(item) {
            let cell = self.cells.run_mut(index * CELL_BYTES);
            let count = u32::from_le_bytes(leading(cell)).saturating_add(increment);
            cell[..CELL_BYTES].copy_from_slice(&count.to_le_bytes());
            least = least.min(count);
        }
        least
    }

    /// Estimates an item's count.
    pub fn count(&self, item: &[u8]) -> u32 {
        let counter = |index| u32::from_le_bytes(leading(self.cells.run(index * CELL_BYTES)));
        self.grid.cells_of(item).map(counter).min().unwrap_or(0)
    }

    /// Work for using the sketch as a source of a merge.
    pub fn merge_work(&self) -> usize {
        self.cells.len() / CELL_BYTES * 3
    }

    /// Begins the weighted sum of sketches, which must all have this `grid`. [`CountMin::merge_page`] has to add its pages. None if
    /// the total would be negative or too large.
    pub fn begin_merge(grid: Grid, sources: &[Weighted<'_>]) -> Option<CountMin> {
        let mut result = CountMin {
            grid,
            ..CountMin::default()
        };
        let mut total = 0_i64;
        for Weighted { sketch, weight } in sources {
            assert_eq!(sketch.grid, grid);
            total = total.checked_add((sketch.total as i64).checked_mul(*weight)?)?;
        }
        result.total = total.try_into().ok()?;
        Some(result)
    }

    /// Appends the next page of the weighted sum. None if a counter would be negative or too large.
    #[must_use]
    pub fn merge_page(&mut self, sources: &[Weighted<'_>]) -> Option<()> {
        let start = self.cells.len();
        self.cells
            .resize(self.grid.bytes(CELL_BYTES)?.min(start + u8::PER_PAGE));
        let mut sums = Vec::new();
        for Weighted { sketch, weight } in sources {
            let run = sketch.cells.run(start);
            if u8::blank_page().starts_with(run) {
                continue;
            }
            sums.resize(sums.len().max(run.len() / CELL_BYTES), 0_i64);
            for (sum, cell) in sums.iter_mut().zip(run.as_chunks().0) {
                *sum = sum.checked_add(weight.checked_mul(u32::from_le_bytes(*cell).into())?)?;
            }
        }
        // A page that is blank in all sources needs no memory.
        if !sums.is_empty() {
            let cells = self.cells.run_mut(start).as_chunks_mut::<CELL_BYTES>().0;
            for (cell, sum) in cells.iter_mut().zip(sums) {
                *cell = u32::try_from(sum).ok()?.to_le_bytes();
            }
        }
        Some(())
    }
}

impl Sketch for CountMin {
    fn cells(&self) -> &Pages<u8> {
        &self.cells
    }

    fn cells_mut(&mut self) -> &mut Pages<u8> {
        &mut self.cells
    }

    fn show(&self, show: &mut dyn FnMut(&[u8])) -> std::io::Result<()> {
        let header = [self.grid.width.into(), self.grid.depth.into(), self.total];
        show(header.map(u64::to_le_bytes).as_flattened());
        self.cells.show(show)
    }
}
