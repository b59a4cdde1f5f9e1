//! The segments to which no lane writes.
//!
//! A lane gets its own former segments back, the last freed first, as they are still in the cache of its processor. Each line of
//! another lane's segment would have to come from that core. Segments that were never used take no memory, so a lane only begins
//! one while no other lane has more than one to spare.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use engine::order::Stamp;

use super::format::Layout;
use super::lane::Full;

/// A segment with entries that the append-only file may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Filled {
    /// The highest horizon among its lane's entries up to its end.
    pub horizon: Stamp,
    /// Its number in the lane.
    pub number: u64,
    pub segment: u32,
    pub lane: u16,
}

#[derive(Debug)]
pub(super) struct Pool {
    unused: Range<u32>,
    /// Reusable segments, by the lane that has written them last.
    free: Vec<Vec<u32>>,
    /// Number of unused and reusable segments.
    available: usize,
    filled: BinaryHeap<Reverse<Filled>>,
}

impl Pool {
    pub(super) fn new(layout: Layout) -> Pool {
        Pool {
            unused: 0..layout.segments,
            free: vec![Vec::new(); layout.lanes.into()],
            available: layout.segments as usize,
            filled: BinaryHeap::new(),
        }
    }

    /// Adds `count` segments for `lane` to `taken`, or none.
    pub(super) fn take(
        &mut self,
        lane: u16,
        count: usize,
        taken: &mut Vec<u32>,
    ) -> Result<(), Full> {
        self.available = self.available.checked_sub(count).ok_or(Full)?;
        taken.extend((0..count).map(|_| self.take_one(lane).expect("it is available")));
        Ok(())
    }

    fn take_one(&mut self, lane: u16) -> Option<u32> {
        self.free[usize::from(lane)].pop().or_else(|| {
            let longest = self.free.iter_mut().max_by_key(|free| free.len())?;
            match longest.len() > 1 || self.unused.is_empty() {
                true => longest.pop(),
                false => self.unused.next(),
            }
        })
    }

    pub(super) fn retire(&mut self, filled: impl Iterator<Item = Filled>) {
        self.filled.extend(filled.map(Reverse));
    }

    /// Frees the segments whose entries are all older than `stamp`.
    pub(super) fn release_below(&mut self, stamp: Stamp) {
        while let Some(&Reverse(oldest)) = self.filled.peek()
            && oldest.horizon < stamp
        {
            self.filled.pop();
            self.free[usize::from(oldest.lane)].push(oldest.segment);
            self.available += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lane_prefers_its_own_segments_but_can_have_all() {
        let mut pool = Pool::new(Layout {
            lanes: 2,
            segments: 5,
        });
        let mut cycle = |lane, count| {
            let mut taken = Vec::new();
            pool.take(lane, count, &mut taken)?;
            pool.retire(taken.iter().map(|&segment| Filled {
                horizon: Stamp(0),
                number: 0,
                segment,
                lane,
            }));
            pool.release_below(Stamp(1));
            Ok(taken)
        };
        assert_eq!(cycle(0, 1), Ok(vec![0]));
        assert_eq!(cycle(1, 2), Ok(vec![1, 2]));
        assert_eq!(cycle(0, 1), Ok(vec![0]));
        assert_eq!(cycle(0, 6), Err(Full));
        assert_eq!(cycle(0, 5), Ok(vec![0, 2, 3, 4, 1]));
    }
}
