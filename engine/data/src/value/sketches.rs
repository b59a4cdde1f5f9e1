//! Sketches as values of keys.

pub use sketches::*;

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
                self.show(show);
                Ok(())
            }
        }
    )*};
}

paged_types!(Cuckoo, CountMin, TopK, TDigest);
