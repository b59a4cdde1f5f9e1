//! An array as a ring: the newest element is before the cursor, and the one before index 0 is the last of the array.

use std::ops::Range;

use super::Array;

impl Array {
    /// Prepares for writes to a ring of `size` elements. If the array is longer, or is shorter and has wrapped around, it keeps only
    /// its newest elements, back to the first gap. They move to the start, the oldest first.
    pub fn fit_ring(&mut self, size: u64) {
        let end = self.end();
        let has_wrapped = (1..end).contains(&self.cursor);
        if end == size || end < size && !has_wrapped {
            return;
        }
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
            let whole = source.later.floor(run.start).filter(|page| {
                page.key == run.start
                    && page.value.is_dense()
                    && page.value.count() as u64 <= run.end - run.start
            });
            match whole {
                // Each change of the size cuts pages. Small ones are copied, or they would pile up.
                Some(page) if self.cursor > 0 && !page.value.is_small() => {
                    self.add_page(self.cursor, page.value.clone())
                }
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
