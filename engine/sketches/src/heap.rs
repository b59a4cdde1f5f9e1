//! The k places of a top-k list: a binary heap with the lowest count first.

use std::sync::Arc;

use crate::{Element, Pages};

/// A place of the list.
#[derive(Clone, Debug, Default)]
pub struct Leader {
    /// Hash of the item.
    pub fingerprint: u32,
    /// The item's estimate at its last addition.
    pub count: u32,
    /// None while the place is vacant.
    pub item: Option<Arc<[u8]>>,
}

impl Leader {
    /// The item; empty for a vacant place.
    pub fn name(&self) -> &[u8] {
        self.item.as_deref().unwrap_or_default()
    }

    fn item_bytes(&self) -> usize {
        self.item.as_ref().map_or(0, |item| {
            // The allocator's size classes add up to a quarter, and an eighth on average.
            (2 * size_of::<usize>() + item.len() + item.len() / 8).next_multiple_of(8)
        })
    }
}

impl Element for Leader {
    const PER_PAGE: usize = if cfg!(test) { 4 } else { 128 };

    fn blank_page() -> &'static [Leader] {
        static VACANT: [Leader; Leader::PER_PAGE] = [const {
            Leader {
                fingerprint: 0,
                count: 0,
                item: None,
            }
        }; Leader::PER_PAGE];
        &VACANT
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Heap {
    pub(crate) places: Pages<Leader>,
    /// Memory of all items.
    pub(crate) item_bytes: usize,
}

impl Heap {
    pub(crate) fn at(&self, place: usize) -> &Leader {
        &self.places.run(place)[0]
    }

    pub(crate) fn find(&self, fingerprint: u32, item: &[u8]) -> Option<usize> {
        self.places.find(0..self.places.len(), |leader| {
            leader.fingerprint == fingerprint && leader.item.as_deref() == Some(item)
        })
    }

    /// Exchanges the holder of a place, whatever the order.
    pub(crate) fn replace(&mut self, place: usize, leader: Leader) -> Leader {
        self.item_bytes += leader.item_bytes();
        let former = std::mem::replace(&mut self.places.run_mut(place)[0], leader);
        self.item_bytes -= former.item_bytes();
        former
    }

    pub(crate) fn take(&mut self, place: usize) -> Leader {
        self.replace(place, Leader::default())
    }

    /// Puts a leader at the vacant place `start`, or below it.
    pub(crate) fn sink(&mut self, start: usize, leader: Leader) {
        let mut place = start;
        while let Some(child) = self.lower_child(place) {
            let count = self.at(child).count;
            // Ties decide which item is expelled next. RedisBloom's replies show that only the first step passes an equal count.
            if count > leader.count || count == leader.count && place != start {
                break;
            }
            let risen = self.take(child);
            self.replace(place, risen);
            place = child;
        }
        self.replace(place, leader);
    }

    fn lower_child(&self, place: usize) -> Option<usize> {
        (2 * place + 1..self.places.len().min(2 * place + 3))
            .min_by_key(|child| self.at(*child).count)
    }
}
