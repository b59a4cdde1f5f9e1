//! Ids in the order of a number: the value of a field, the start of a term, or a time.

use std::collections::BTreeMap;

use super::tight;

/// A block splits at this many pairs.
const BLOCK: usize = 128;

/// Pairs of a number and an id. A B-tree of single pairs would be half empty.
#[derive(Default)]
pub(crate) struct Ordered {
    /// Sorted blocks, each under the lowest pair that may be in it. None is empty.
    blocks: BTreeMap<Pair, Vec<Pair>>,
    len: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(C, packed(4))]
struct Pair(u64, u32);

impl Ordered {
    pub(super) fn insert(&mut self, number: u64, id: u32) {
        let pair = Pair(number, id);
        let block = match self.blocks.range_mut(..=pair).next_back() {
            Some((_, block)) => block,
            None => self.blocks.entry(Pair(0, 0)).or_default(),
        };
        let Err(at) = block.binary_search(&pair) else {
            return;
        };
        tight::insert(block, at, pair);
        self.len += 1;
        if block.len() == BLOCK {
            let upper = block.split_off(BLOCK / 2);
            block.shrink_to_fit();
            self.blocks.insert(upper[0], upper);
        }
    }

    pub(super) fn remove(&mut self, number: u64, id: u32) {
        let pair = Pair(number, id);
        if let Some((&lowest, block)) = self.blocks.range_mut(..=pair).next_back()
            && let Ok(at) = block.binary_search(&pair)
        {
            tight::remove(block, at);
            self.len -= 1;
            if block.is_empty() {
                self.blocks.remove(&lowest);
            }
        }
    }

    /// The pairs from `first` on, up to the number `last`.
    pub(crate) fn range(&self, first: (u64, u32), last: u64) -> impl Iterator<Item = (u64, u32)> {
        let first = Pair(first.0, first.1);
        let start = self
            .blocks
            .range(..=first)
            .next_back()
            .map_or(first, |it| *it.0);
        self.blocks
            .range(start..)
            .flat_map(move |(_, block)| &block[block.partition_point(|it| *it < first)..])
            .map(|it| (it.0, it.1))
            .take_while(move |it| it.0 <= last)
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn bytes(&self) -> usize {
        self.len * size_of::<Pair>() * 9 / 8
            + self.blocks.len() * 2 * size_of::<(Pair, Vec<Pair>)>()
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        (0..count).any(|_| self.blocks.pop_last().is_none())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use data::random::Random;

    use super::*;

    #[test]
    fn ranges_are_those_of_a_set_while_it_grows_and_shrinks() {
        let (mut ordered, mut model, mut random) =
            (Ordered::default(), BTreeSet::new(), Random::new(1));
        for turn in 0..30_000 {
            let pair = (random.below(300), random.below(3) as u32);
            if turn / 5000 % 2 == 0 {
                ordered.insert(pair.0, pair.1);
                model.insert(pair);
            } else {
                ordered.remove(pair.0, pair.1);
                model.remove(&pair);
            }
            let expected = model.range(pair..(pair.0 + 9, 0)).copied();
            assert!(ordered.range(pair, pair.0 + 8).eq(expected), "{turn}");
            assert_eq!(ordered.len(), model.len());
        }
    }
}
