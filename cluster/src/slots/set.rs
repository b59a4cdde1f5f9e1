//! Set of slots, laid out as in messages of the bus: slot n is bit n mod 8 of byte n / 8.

use std::fmt;
use std::sync::Arc;

use super::Slot;

const WORDS: usize = Slot::COUNT as usize / 64;

/// Set of slots. Clones share their 2 KiB until one of them changes, because nearly every event copies or compares unchanged sets.
#[derive(Clone, PartialEq, Eq)]
pub struct SlotSet(Arc<[u64; WORDS]>);

impl Default for SlotSet {
    fn default() -> Self {
        SlotSet(Arc::new([0; WORDS]))
    }
}

impl SlotSet {
    /// Size in messages.
    pub const BYTES: usize = Slot::COUNT as usize / 8;

    /// Reads a set from a message.
    pub fn from_bytes(bytes: &[u8; SlotSet::BYTES]) -> Self {
        let mut set = SlotSet::default();
        for (word, bytes) in set.words().iter_mut().zip(bytes.as_chunks::<8>().0) {
            *word = u64::from_le_bytes(*bytes);
        }
        set
    }

    /// Appends the set to a message.
    pub fn write(&self, out: &mut Vec<u8>) {
        let start = out.len();
        out.resize(start + size_of_val(&self.0[..]), 0);
        for (bytes, word) in out[start..].as_chunks_mut().0.iter_mut().zip(&self.0[..]) {
            *bytes = word.to_le_bytes();
        }
    }

    /// The slots from `first` to `last`, both included.
    pub fn range(first: Slot, last: Slot) -> Self {
        let slots = first.index()..=last.index();
        slots.filter_map(|slot| Slot::new(slot as u16)).collect()
    }

    /// All slots.
    pub fn all() -> Self {
        SlotSet(Arc::new([u64::MAX; WORDS]))
    }

    /// True if the set contains `slot`.
    pub fn contains(&self, slot: Slot) -> bool {
        self.0[slot.index() / 64] >> (slot.index() % 64) & 1 != 0
    }

    /// Adds a slot. Returns false if the set contains it already.
    pub fn insert(&mut self, slot: Slot) -> bool {
        let is_new = !self.contains(slot);
        self.words()[slot.index() / 64] |= 1 << (slot.index() % 64);
        is_new
    }

    /// Removes a slot. Returns false if the set does not contain it.
    pub fn remove(&mut self, slot: Slot) -> bool {
        let is_there = self.contains(slot);
        self.words()[slot.index() / 64] &= !(1 << (slot.index() % 64));
        is_there
    }

    /// Number of slots.
    pub fn len(&self) -> usize {
        self.0.iter().map(|word| word.count_ones() as usize).sum()
    }

    /// True if there are no slots.
    pub fn is_empty(&self) -> bool {
        !self.has_any(self, |word, _| word)
    }

    /// True if `other` contains all slots of this set.
    pub fn is_subset(&self, other: &SlotSet) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || !self.has_any(other, |ours, theirs| ours & !theirs)
    }

    /// True if no slot is in both sets.
    pub fn is_disjoint(&self, other: &SlotSet) -> bool {
        !self.has_any(other, |ours, theirs| ours & theirs)
    }

    /// True if the combination of the sets has a slot. It does not stop at the first one, so that it can be vectorised.
    fn has_any(&self, other: &SlotSet, of_words: impl Fn(u64, u64) -> u64) -> bool {
        let words = self.0.iter().zip(other.0.iter());
        words.fold(0, |any, (ours, theirs)| any | of_words(*ours, *theirs)) != 0
    }

    /// Slots that are in either set.
    pub fn union(&self, other: &SlotSet) -> SlotSet {
        self.combined(other, |ours, theirs| ours | theirs)
    }

    /// The slots that both sets contain.
    pub fn intersection(&self, other: &SlotSet) -> SlotSet {
        if self.is_subset(other) {
            return self.clone();
        }
        self.combined(other, |ours, theirs| ours & theirs)
    }

    /// The slots of this set that `other` does not contain.
    pub fn difference(&self, other: &SlotSet) -> SlotSet {
        if self.is_disjoint(other) {
            return self.clone();
        }
        self.combined(other, |ours, theirs| ours & !theirs)
    }

    fn combined(&self, other: &SlotSet, of_words: impl Fn(u64, u64) -> u64) -> SlotSet {
        let mut set = self.clone();
        for (word, other) in set.words().iter_mut().zip(other.0.iter()) {
            *word = of_words(*word, *other);
        }
        set
    }

    fn words(&mut self) -> &mut [u64; WORDS] {
        Arc::make_mut(&mut self.0)
    }

    /// The slots in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = Slot> {
        self.0.iter().enumerate().flat_map(|(index, word)| {
            let mut rest = *word;
            std::iter::from_fn(move || {
                let bit = (rest != 0).then(|| rest.trailing_zeros())?;
                rest &= rest - 1;
                Slot::new((index * 64) as u16 + bit as u16)
            })
        })
    }

    /// Ranges of consecutive slots, in ascending order: the first and the last slot of each.
    pub fn ranges(&self) -> Vec<(Slot, Slot)> {
        let mut ranges = Vec::new();
        let mut end = 0;
        while let Some(first) = self.next(end, 0) {
            end = self.next(first, u64::MAX).unwrap_or(Slot::COUNT);
            ranges.extend(Slot::new(first).zip(Slot::new(end - 1)));
        }
        ranges
    }

    /// The ranges as text, such as `0-9,20-20`.
    pub fn text(&self, separator: &str) -> String {
        let range = |(first, last): (Slot, Slot)| format!("{}-{}", first.index(), last.index());
        Vec::from_iter(self.ranges().into_iter().map(range)).join(separator)
    }

    /// Parses slots and ranges that are separated by commas.
    pub fn parse(text: &str) -> Option<SlotSet> {
        let slot = |word: &str| Slot::new(word.parse().ok()?);
        text.split(',').try_fold(SlotSet::default(), |all, range| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            Some(all.union(&SlotSet::range(slot(first)?, slot(last)?)))
        })
    }

    /// First slot from `from` on that is in the set, or not in it if all bits of `flip` are set.
    fn next(&self, from: u16, flip: u64) -> Option<u16> {
        let mut index = usize::from(from / 64);
        let mut word = (self.0.get(index)? ^ flip) & (u64::MAX << (from % 64));
        while word == 0 {
            index += 1;
            word = self.0.get(index)? ^ flip;
        }
        Some(index as u16 * 64 + word.trailing_zeros() as u16)
    }
}

impl FromIterator<Slot> for SlotSet {
    fn from_iter<I: IntoIterator<Item = Slot>>(slots: I) -> Self {
        let mut set = SlotSet::default();
        set.extend(slots);
        set
    }
}

impl Extend<Slot> for SlotSet {
    fn extend<I: IntoIterator<Item = Slot>>(&mut self, slots: I) {
        let words = self.words();
        for slot in slots {
            words[slot.index() / 64] |= 1 << (slot.index() % 64);
        }
    }
}

impl fmt::Debug for SlotSet {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ranges = self.ranges();
        let ranges = ranges.iter().map(|(a, b)| a.index()..=b.index());
        formatter.debug_list().entries(ranges).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(slots: &[u16]) -> SlotSet {
        slots.iter().filter_map(|slot| Slot::new(*slot)).collect()
    }

    #[test]
    fn the_lowest_bit_of_a_byte_is_its_first_slot() {
        let mut bytes = Vec::new();
        set(&[0, 9, 16383]).write(&mut bytes);
        assert_eq!((bytes[0], bytes[1], bytes[2047]), (1, 2, 0x80));
        let bytes = bytes.try_into().unwrap();
        assert_eq!(SlotSet::from_bytes(&bytes), set(&[0, 9, 16383]));
    }

    #[test]
    fn consecutive_slots_form_a_range() {
        let some = set(&[3, 62, 63, 64, 65, 127, 128, 16383]);
        let ranges = some.ranges();
        let ranges: Vec<_> = ranges.iter().map(|(a, b)| (a.index(), b.index())).collect();
        assert_eq!(ranges, [(3, 3), (62, 65), (127, 128), (16383, 16383)]);
        assert_eq!(some.len(), 8);
        assert_eq!(SlotSet::all().ranges().len(), 1);
        assert!(SlotSet::default().ranges().is_empty());
    }

    #[test]
    fn sets_are_compared_and_combined() {
        let (some, more) = (set(&[1, 100]), set(&[1, 100, 200]));
        assert!(some.is_subset(&more) && !more.is_subset(&some));
        assert_eq!(more.difference(&some), set(&[200]));
        assert_eq!(more.intersection(&set(&[200, 300])), set(&[200]));
        assert_eq!(some.union(&set(&[200])), more);
        assert!(some.is_disjoint(&set(&[200])) && !some.is_disjoint(&more));
    }

    #[test]
    fn a_change_does_not_reach_clones() {
        let (first, slot) = (set(&[1, 100]), Slot::new(1).unwrap());
        let mut second = first.clone();
        assert!(second.remove(slot) && !second.remove(slot));
        assert!(!first.clone().insert(slot) && second.clone().insert(slot));
        assert_eq!((first, second), (set(&[1, 100]), set(&[100])));
    }
}
