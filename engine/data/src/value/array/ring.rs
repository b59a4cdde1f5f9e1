//! An array as a ring: the newest element is before the cursor, and the one before index 0 is the last of the array.

use std::ops::Range;

use super::{Array, Node};

impl Array {
    /// True if [`Array::fit_ring`] would change nothing.
    pub fn fits_ring(&self, size: u64) -> bool {
        let end = self.end();
        let has_wrapped = (1..end).contains(&self.cursor);
        end == size || end < size && !has_wrapped
    }

    /// Prepares for writes to a ring of `size` elements. If the array is longer, or is shorter and has wrapped around, it keeps only
    /// its newest elements, back to the first gap. They move to the start, the oldest first.
    pub fn fit_ring(&mut self, size: u64) {
        if self.fits_ring(size) {
            return;
        }
        let end = self.end();
        let wanted = size.min(end);
        let after_newest = self
            .cursor
            .checked_sub(1)
            .map_or(end, |newest| newest % end + 1);
        let newer = self.run_before(after_newest, wanted);
        let mut ring = Array::default();
        if newer.start == 0 {
            ring.append_run(self, self.run_before(end, wanted - newer.end));
        }
        ring.append_run(self, newer);
        *self = ring;
    }

    /// The longest range of up to `max_len` indexes that has no gap and ends at `end`.
    fn run_before(&self, end: u64, max_len: u64) -> Range<u64> {
        let lowest = end.saturating_sub(max_len);
        let mut start = end;
        while start > lowest {
            let page = self.page(start - 1);
            if page.value.find(start - 1 - page.key).is_empty() {
                break;
            }
            start = if page.value.is_dense() {
                page.key.max(lowest)
            } else {
                start - 1
            };
        }
        start..end
    }

    /// Appends a range without gaps at the cursor. Whole pages only get another key.
    fn append_run(&mut self, source: &Array, mut run: Range<u64>) {
        while !run.is_empty() {
            // Each change of the size cuts pages. Small ones are copied, or they would pile up.
            let whole = source.later.floor(run.start).filter(|node| {
                let is_movable = match &*node.value {
                    Node::Hot(page) => page.is_dense() && !page.is_small(),
                    Node::Cold(cold) => cold.is_dense(),
                };
                node.key == run.start
                    && is_movable
                    && node.value.count() as u64 <= run.end - run.start
            });
            match whole {
                Some(node) if self.cursor > 0 => self.add_node(self.cursor, node.value.clone()),
                _ => {
                    let page = source.page(run.start);
                    self.put(
                        self.cursor,
                        page.value
                            .item(page.value.count_below(run.start - page.key)),
                    );
                }
            }
            run.start += self.count as u64 - self.cursor;
            self.cursor = self.count as u64;
        }
    }
}
