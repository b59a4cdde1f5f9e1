//! Sketches as values of keys.

pub use sketches::*;

use super::Contents;
use super::bloom::Bloom;
use super::paged::PagedType;
use crate::defrag::Mover;

/// Pages that one step of defragmentation examines.
const PAGES_PER_STEP: usize = 16;

fn move_pages(cells: &mut Pages<u8>, cursor: u64, mover: &mut Mover<'_>) -> u64 {
    let end = (cursor as usize).saturating_add(PAGES_PER_STEP);
    for number in cursor as usize..end.min(cells.page_count()) {
        if let Some(page) = cells.own_page(number) {
            mover.slice(page);
        }
    }
    if end < cells.page_count() {
        end as u64
    } else {
        0
    }
}

macro_rules! paged_types {
    ($($sketch:ty),*) => {$(
        impl PagedType for $sketch {
            fn parts(&self) -> usize {
                self.allocations().max(1)
            }

            fn heap_bytes(&self) -> usize {
                self.reserved_bytes()
            }

            fn release_parts(&mut self, count: usize) -> bool {
                self.release(count)
            }

            fn move_parts(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
                move_pages(self.cells_mut(), cursor, mover)
            }

            fn describe(&self, show: &mut dyn FnMut(&[u8])) -> std::io::Result<()> {
                self.show(show)
            }
        }
    )*};
}

paged_types!(Bloom, Cuckoo, CountMin, TopK, TDigest);

impl Contents {
    /// The cells of a sketch that can go cold in blocks. A t-digest can't, as its commands need all centroids.
    pub fn cells(&self) -> Option<&Pages<u8>> {
        match self {
            Contents::Bloom(sketch) => Some(sketch.cells()),
            Contents::Cuckoo(sketch) => Some(sketch.cells()),
            Contents::CountMin(sketch) => Some(sketch.cells()),
            Contents::TopK(sketch) => Some(sketch.cells()),
            Contents::TDigest(_) | Contents::Series(_) | Contents::Array(_) => None,
        }
    }

    /// The same, for changes.
    pub fn cells_mut(&mut self) -> Option<&mut Pages<u8>> {
        match self {
            Contents::Bloom(sketch) => Some(sketch.cells_mut()),
            Contents::Cuckoo(sketch) => Some(sketch.cells_mut()),
            Contents::CountMin(sketch) => Some(sketch.cells_mut()),
            Contents::TopK(sketch) => Some(sketch.cells_mut()),
            Contents::TDigest(_) | Contents::Series(_) | Contents::Array(_) => None,
        }
    }
}
