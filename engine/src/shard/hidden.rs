//! Hidden slots: their keys are a copy of another server's. Commands on the whole keyspace skip them, and they neither expire nor
//! are evicted, because only that server decides about them. Commands that name such a key are not affected.

use crate::key::slot::Slot;
use crate::keyspace::database::Database;
use crate::random::Random;

/// The hidden slots of a shard.
#[derive(Debug, Default)]
pub struct HiddenSlots {
    /// In ascending order.
    pub slots: Vec<Slot>,
    /// Set when a command deletes hidden keys without naming them. The server clears it.
    pub was_flushed: bool,
}

impl HiddenSlots {
    /// True if the key is hidden.
    #[inline]
    pub fn hides(&self, key: &[u8]) -> bool {
        !self.slots.is_empty() && self.contains(Slot::of(key))
    }

    /// True if the keys of this slot are hidden.
    pub fn contains(&self, slot: Slot) -> bool {
        self.slots.binary_search(&slot).is_ok()
    }

    /// Number of keys that are not hidden.
    pub fn visible_len(&self, database: &Database) -> usize {
        database.len()
            - self
                .slots
                .iter()
                .map(|slot| database.slot_len(*slot))
                .sum::<usize>()
    }

    /// A random key that is not hidden. If nearly all are, it is the first key of a random slot.
    pub fn random_key(&self, database: &Database, random: &mut Random) -> Option<Vec<u8>> {
        const TRIES: usize = 100;
        for _ in 0..TRIES {
            let entry = database.random(|| random.next_u64())?;
            if !self.hides(entry.key()) {
                return Some(entry.key().to_vec());
            }
        }
        let start = random.below(Slot::COUNT.into()) as u16;
        let mut slots = (start..Slot::COUNT).chain(0..start).filter_map(Slot::new);
        let slot = slots.find(|slot| database.slot_len(*slot) > 0 && !self.contains(*slot))?;
        let (mut key, number) = (None, slot.index() as u16);
        database.scan(u64::from(number) << 48, number + 1, &mut |entry| {
            key = Some(entry.key().to_vec())
        });
        key
    }
}
