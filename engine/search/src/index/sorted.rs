//! Small items in ascending order: the postings of a frequent term, numbers, terms. A B-tree would be half
//! empty, and could not compare items by data that is stored elsewhere, such as the text of a term.

use data::defrag::Mover;
use data::table::size_class::buffer_bytes;

use super::tight;

/// Most items in a block, and so the most that a change moves.
pub(super) const BLOCK: usize = 256;

/// An id in the order of a number: the value of a field, the start of a text, or a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(C, packed(4))]
pub(crate) struct Numbered {
    pub number: u64,
    pub id: u32,
}

/// A sorted sequence. Callers name a place by `is_before`, which is true for exactly the items before it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sorted<T> {
    blocks: Vec<Block<T>>,
    len: usize,
    /// Sum of the memory of the blocks' items.
    item_bytes: usize,
}

#[derive(Clone, Debug)]
struct Block<T> {
    /// A copy of the last item, which spares a search a cache miss for each block.
    last: T,
    items: Vec<T>,
}

#[derive(Clone, Copy)]
struct Place {
    block: usize,
    item: usize,
}

impl<T: Copy> Sorted<T> {
    /// Invariant: `items` are sorted, and not empty.
    pub(super) fn of_block(items: Vec<T>) -> Self {
        Sorted {
            len: items.len(),
            item_bytes: buffer_bytes(&items),
            blocks: vec![Block {
                last: items[items.len() - 1],
                items,
            }],
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn bytes(&self) -> usize {
        self.item_bytes + buffer_bytes(&self.blocks)
    }

    /// None for the place after all items.
    #[inline]
    fn find(&self, is_before: impl Fn(&T) -> bool) -> Option<Place> {
        self.blocks.last().filter(|block| !is_before(&block.last))?;
        let block = self.blocks.partition_point(|block| is_before(&block.last));
        let item = self.blocks[block].items.partition_point(is_before);
        Some(Place { block, item })
    }

    /// Replaces the item at a place if it `is_same`, and otherwise adds `new` there. Returns true if it was added.
    #[inline]
    pub(crate) fn put_by(
        &mut self,
        new: T,
        is_before: impl Fn(&T) -> bool,
        is_same: impl Fn(&T) -> bool,
    ) -> bool {
        let Some(place) = self.find(is_before) else {
            self.push(new);
            return true;
        };
        let Block { last, items } = &mut self.blocks[place.block];
        if is_same(&items[place.item]) {
            items[place.item] = new;
            if place.item + 1 == items.len() {
                *last = new;
            }
            return false;
        }
        self.insert_at(place, new);
        true
    }

    fn push(&mut self, new: T) {
        if self.blocks.is_empty() {
            self.blocks.reserve_exact(1);
        }
        if self
            .blocks
            .last()
            .is_none_or(|block| block.items.len() >= BLOCK)
        {
            self.blocks.push(Block {
                last: new,
                items: Vec::new(),
            });
        }
        let Block { last, items } = self.blocks.last_mut().expect("there is a block");
        *last = new;
        tight::insert(items, items.len(), new, &mut self.item_bytes);
        self.len += 1;
    }

    fn insert_at(&mut self, place: Place, new: T) {
        let block = &mut self.blocks[place.block];
        tight::insert(&mut block.items, place.item, new, &mut self.item_bytes);
        self.len += 1;
        if block.items.len() > BLOCK {
            let items = tight::split_off(&mut block.items, BLOCK / 2, &mut self.item_bytes);
            let last = std::mem::replace(&mut block.last, block.items[BLOCK / 2 - 1]);
            self.blocks.insert(place.block + 1, Block { last, items });
        }
    }

    /// Removes the item at a place if it `is_same`, and then returns true.
    pub(crate) fn remove_by(
        &mut self,
        is_before: impl Fn(&T) -> bool,
        is_same: impl Fn(&T) -> bool,
    ) -> bool {
        let found = self
            .find(is_before)
            .filter(|place| is_same(&self.blocks[place.block].items[place.item]));
        found.map(|place| self.remove_at(place)).is_some()
    }

    fn remove_at(&mut self, place: Place) {
        let block = &mut self.blocks[place.block];
        tight::remove(&mut block.items, place.item, &mut self.item_bytes);
        self.len -= 1;
        match block.items.last() {
            Some(last) => block.last = *last,
            None => _ = self.blocks.remove(place.block),
        }
        self.join_with_previous(place.block + 1);
        self.join_with_previous(place.block);
        if self.blocks.len() * 2 < self.blocks.capacity() {
            self.blocks.shrink_to(self.blocks.len() * 3 / 2);
        }
    }

    /// Joins two blocks if both are small.
    fn join_with_previous(&mut self, block: usize) {
        if block > 0
            && let Some([lower, upper]) = self.blocks.get(block - 1..=block)
            && lower.items.len() + upper.items.len() <= BLOCK / 2
        {
            let upper = self.blocks.remove(block);
            let lower = &mut self.blocks[block - 1];
            lower.last = upper.last;
            tight::append(&mut lower.items, upper.items, &mut self.item_bytes);
        }
    }

    /// A reader before the first item.
    #[inline]
    pub(crate) fn reader(&self) -> Reader<'_, T> {
        Reader {
            items: &[],
            later: &self.blocks,
        }
    }

    /// Frees about `count` allocations of a sequence that is being dropped. Returns true if none is left.
    pub(crate) fn release_some(&mut self, count: usize) -> bool {
        (0..count).any(|_| self.blocks.pop().is_none())
    }

    /// See [`data::ids::Column::defrag`].
    pub(crate) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        if step == 0 {
            mover.vec(&mut self.blocks);
        }
        let block = self.blocks.get_mut(step as usize);
        block.map(|block| mover.vec(&mut block.items)).is_some()
    }
}

impl<T: Copy + Ord> Sorted<T> {
    /// Returns true if the item is new.
    pub(crate) fn insert(&mut self, new: T) -> bool {
        self.put_by(new, |item| *item < new, |item| *item == new)
    }

    /// Returns true if the item was there.
    pub(crate) fn remove(&mut self, old: T) -> bool {
        self.remove_by(|item| *item < old, |item| *item == old)
    }

    /// The items from `first` on.
    pub(crate) fn from(&self, first: T) -> Reader<'_, T> {
        let mut reader = self.reader();
        reader.seek_by(|item| *item < first);
        reader
    }
}

impl Sorted<Numbered> {
    /// The ids with a number from `min` to `max`.
    pub(crate) fn ids_within(&self, min: u64, max: u64) -> impl Iterator<Item = u32> {
        let items = self.from(Numbered { number: min, id: 0 });
        items
            .take_while(move |item| item.number <= max)
            .map(|item| item.id)
    }
}

/// A position in a sorted sequence, which only moves forward.
#[derive(Clone)]
pub(crate) struct Reader<'a, T> {
    /// The items of the present block that have not been passed.
    pub items: &'a [T],
    later: &'a [Block<T>],
}

impl<'a, T: Copy> Reader<'a, T> {
    pub(super) fn of_block(items: &'a [T]) -> Self {
        Reader { items, later: &[] }
    }

    /// Moves to a place, and returns its item without passing it.
    #[inline]
    pub(crate) fn seek_by(&mut self, is_before: impl Fn(&T) -> bool) -> Option<T> {
        // The place is usually near.
        match self.items.iter().take(4).position(|item| !is_before(item)) {
            Some(at) => self.items = &self.items[at..],
            None => self.leap(is_before),
        }
        self.items.first().copied()
    }

    #[inline(never)]
    fn leap(&mut self, is_before: impl Fn(&T) -> bool) {
        if self.items.last().is_none_or(&is_before) {
            self.later = gallop(self.later, |block| is_before(&block.last));
            self.items = self
                .later
                .split_off_first()
                .map_or(&[], |block| &block.items);
        }
        self.items = gallop(self.items, is_before);
    }
}

/// The items from a place on. The search takes the less time the nearer that is.
#[inline]
fn gallop<T>(mut items: &[T], is_before: impl Fn(&T) -> bool) -> &[T] {
    let mut stride = 8;
    while items.get(stride).is_some_and(&is_before) {
        items = &items[stride..];
        stride *= 4;
    }
    &items[items[..stride.min(items.len())].partition_point(is_before)..]
}

impl<T: Copy> Iterator for Reader<'_, T> {
    type Item = T;

    #[inline]
    fn next(&mut self) -> Option<T> {
        if self.items.is_empty() {
            self.items = &self.later.split_off_first()?.items;
        }
        self.items.split_off_first().copied()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use data::random::Random;

    use super::*;

    #[test]
    fn items_are_those_of_a_set_and_memory_follows_their_number() {
        let mut sorted = Sorted::default();
        let mut model = BTreeSet::new();
        let mut random = Random::new(1);
        for percent in [100, 2, 60, 0] {
            for _ in 0..40_000 {
                let item = random.below(2000);
                if random.below(100) < percent {
                    assert_eq!(sorted.insert(item), model.insert(item));
                } else {
                    assert_eq!(sorted.remove(item), model.remove(&item));
                }
                assert!(
                    sorted
                        .from(item)
                        .take(3)
                        .eq(model.range(item..).take(3).copied())
                );
            }
            assert_eq!(sorted.len(), model.len());
            assert!((8 * model.len()..=16 * model.len()).contains(&sorted.bytes()));
        }
    }
}
