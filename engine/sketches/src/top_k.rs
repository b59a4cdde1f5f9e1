//! The most frequent items, by HeavyKeeper (Gong and others, 2018).
//!
//! A cell counts for one item. Each addition of another item lowers that count by one, with the probability `decay` to the power of
//! the count, and takes over the cell at 0. So only frequent items keep their cells.

use std::sync::Arc;

use crate::heap::{Heap, Leader};
use crate::murmur::{murmur, murmur_32};
use crate::pages::leading;
use crate::{Element, Grid, MOST_BYTES, Pages, Sketch};

const FINGERPRINT_SEED: u32 = 1919;
const CELL_BYTES: usize = 8;

/// Stored as two little-endian numbers.
#[derive(Clone, Copy, PartialEq)]
struct Cell {
    fingerprint: u32,
    count: u32,
}

/// A top-k list.
#[derive(Clone, Debug, Default)]
pub struct TopK {
    grid: Grid,
    decay: f64,
    /// Number of random draws so far, from which the next one follows. If a draw followed only from item and cell, an item that has
    /// lost it once would lose it for ever.
    pub draws: u32,
    cells: Pages<u8>,
    heap: Box<Heap>,
}

impl TopK {
    /// An empty list. None if a size is 0 or too large, or `decay` is not above 0 and at most 1.
    pub fn new(k: u32, grid: Grid, decay: f64) -> Option<TopK> {
        let bytes = grid.bytes(CELL_BYTES)?;
        let is_valid = (1..=MOST_BYTES / size_of::<Leader>()).contains(&(k as usize))
            && decay > 0.0
            && decay <= 1.0;
        is_valid.then(|| TopK {
            grid,
            decay,
            draws: 0,
            cells: Pages::blank(bytes),
            heap: Box::new(Heap {
                places: Pages::blank(k as usize),
                item_bytes: 0,
            }),
        })
    }

    /// Number of places.
    pub fn k(&self) -> usize {
        self.heap.places.len()
    }

    /// Dimensions of the cells.
    pub fn grid(&self) -> Grid {
        self.grid
    }

    /// The base of the probability with which a count is lowered.
    pub fn decay(&self) -> f64 {
        self.decay
    }

    /// A place below k, in the stored order.
    pub fn leader(&self, place: usize) -> &Leader {
        self.heap.at(place)
    }

    /// Fills a place below k with what was stored for it.
    pub fn restore_leader(&mut self, place: usize, leader: Leader) {
        self.heap.replace(place, leader);
    }

    /// Most work for adding or finding an item.
    pub fn work(&self, item: &[u8]) -> usize {
        self.grid.work(item).saturating_add(self.k())
    }

    fn cell(&self, index: usize) -> Cell {
        let bits = u64::from_le_bytes(leading(self.cells.run(index * CELL_BYTES)));
        Cell {
            fingerprint: bits as u32,
            count: (bits >> 32) as u32,
        }
    }

    /// Adds an item `increment` times. Returns the item that it has expelled from the list.
    pub fn add(&mut self, item: &[u8], increment: u32) -> Option<Arc<[u8]>> {
        let fingerprint = murmur_32(item, FINGERPRINT_SEED);
        let mut count = 0;
        for index in self.grid.cells_of(item) {
            let old = self.cell(index);
            let new = match old.count == 0 || old.fingerprint == fingerprint {
                true => Cell {
                    fingerprint,
                    count: old.count.saturating_add(increment),
                },
                false => self.contest(
                    old,
                    Cell {
                        fingerprint,
                        count: increment,
                    },
                ),
            };
            if new != old {
                let bits = u64::from(new.count) << 32 | u64::from(new.fingerprint);
                self.cells.run_mut(index * CELL_BYTES)[..CELL_BYTES]
                    .copy_from_slice(&bits.to_le_bytes());
            }
            if new.fingerprint == fingerprint {
                count = count.max(new.count);
            }
        }
        if count < self.heap.at(0).count {
            return None;
        }
        if let Some(place) = self.heap.find(fingerprint, item) {
            let leader = self.heap.take(place);
            self.heap.sink(place, Leader { count, ..leader });
            return None;
        }
        let expelled = self.heap.take(0);
        self.heap.sink(
            0,
            Leader {
                fingerprint,
                count,
                item: Some(item.into()),
            },
        );
        expelled.item
    }

    /// The cell after the additions of a rival. The time does not depend on their number: each decrement uses up the additions that it
    /// takes on average, and only the remainder is left to chance.
    fn contest(&mut self, holder: Cell, rival: Cell) -> Cell {
        let mut count = holder.count;
        let mut additions = f64::from(rival.count);
        let mut chance = power(self.decay, count);
        if self.decay == 1.0 {
            count = count.saturating_sub(rival.count);
            additions -= f64::from(holder.count - count);
        } else if additions * chance >= 1.0 {
            // A geometric series: n decrements take (1 - decay^n) / rate additions.
            let rate = chance * (1.0 - self.decay);
            let affordable = (-additions * rate).max(-1.0).ln_1p() / self.decay.ln();
            let decrements = count.min(affordable as u32);
            additions -= (1.0 - power(self.decay, decrements)) / rate;
            count -= decrements;
            chance = power(self.decay, count);
        }
        if count > 0 && self.draw(rival.fingerprint) < additions * chance {
            count -= 1;
            additions = 0.0;
        }
        match count {
            // The addition that empties the cell is the first to count for the rival.
            0 => Cell {
                count: (additions as u32).saturating_add(1).min(rival.count),
                ..rival
            },
            _ => Cell { count, ..holder },
        }
    }

    /// A number from 0 to below 1.
    fn draw(&mut self, fingerprint: u32) -> f64 {
        self.draws = self.draws.wrapping_add(1);
        let bits = murmur(&u64::from(self.draws).to_le_bytes(), fingerprint.into());
        (bits >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// True if the item is in the list.
    pub fn contains(&self, item: &[u8]) -> bool {
        self.heap
            .find(murmur_32(item, FINGERPRINT_SEED), item)
            .is_some()
    }

    /// Estimates an item's count from its cells. As in RedisBloom, a listed item counts as 0 once they have fallen below all places.
    pub fn count(&self, item: &[u8]) -> u32 {
        let fingerprint = murmur_32(item, FINGERPRINT_SEED);
        let cells = self.grid.cells_of(item).map(|index| self.cell(index));
        let own = cells.filter(|cell| cell.fingerprint == fingerprint);
        match own.map(|cell| cell.count).max() {
            Some(count) if count >= self.heap.at(0).count || !self.contains(item) => count,
            _ => 0,
        }
    }

    /// The items of the list, the highest count first.
    pub fn ranking(&self) -> Vec<&Leader> {
        let places = (0..self.k()).map(|place| self.leader(place));
        let mut leaders: Vec<_> = places.filter(|leader| leader.count > 0).collect();
        leaders.sort_by_key(|leader| std::cmp::Reverse(leader.count));
        leaders
    }
}

/// A power of a number up to 1. Unlike that of `powi`, its rounding is the same in each build.
fn power(mut base: f64, mut exponent: u32) -> f64 {
    /// No draw can tell this from 0, and subnormal numbers are slow.
    const NEGLIGIBLE: f64 = 1e-30;
    let mut result = 1.0;
    while exponent > 0 {
        if base < NEGLIGIBLE {
            return 0.0;
        }
        if exponent % 2 == 1 {
            result *= base;
        }
        base *= base;
        exponent /= 2;
    }
    result
}

impl Sketch for TopK {
    fn cells(&self) -> &Pages<u8> {
        &self.cells
    }

    fn cells_mut(&mut self) -> &mut Pages<u8> {
        &mut self.cells
    }

    fn show(&self, show: &mut dyn FnMut(&[u8])) -> std::io::Result<()> {
        let header = [
            self.k() as u64,
            self.grid.width.into(),
            self.grid.depth.into(),
            self.decay.to_bits(),
        ];
        show(header.map(u64::to_le_bytes).as_flattened());
        self.cells.show(show)?;
        for place in 0..self.k() {
            let leader = self.leader(place);
            let numbers = [leader.fingerprint, leader.count].map(u32::to_le_bytes);
            show(&[numbers.as_flattened(), leader.name()].concat());
        }
        Ok(())
    }

    fn allocations(&self) -> usize {
        self.cells.page_count() + self.k()
    }

    fn reserved_bytes(&self) -> usize {
        self.cells.reserved_bytes()
            + size_of::<Heap>()
            + self.heap.places.reserved_bytes()
            + self.heap.item_bytes
    }

    fn release(&mut self, count: usize) -> bool {
        self.cells.release(count) && self.heap.places.release(count / Leader::PER_PAGE)
    }
}
