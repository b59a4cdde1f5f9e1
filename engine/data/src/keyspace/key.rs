//! A key prepared for lookups: its bytes, slot and hash, each computed once.

use crate::key::slot::Slot;
pub use crate::table::hash::HashSeed;
use crate::table::hash::Probe;

/// Key with its slot and its hash.
#[derive(Clone, Copy, Debug)]
pub struct Key<'a> {
    probe: Probe<'a>,
    slot: Slot,
}

impl<'a> Key<'a> {
    /// Computes slot and hash of the key.
    #[inline(always)]
    pub fn new(bytes: &'a [u8], seed: HashSeed) -> Key<'a> {
        Key::in_slot(bytes, Slot::of(bytes), seed)
    }

    /// Creates a key if the caller knows its slot already. Invariant: `slot` is `Slot::of(bytes)`.
    #[inline]
    pub fn in_slot(bytes: &'a [u8], slot: Slot, seed: HashSeed) -> Key<'a> {
        debug_assert_eq!(slot, Slot::of(bytes));
        Key {
            probe: Probe::new(bytes, seed),
            slot,
        }
    }

    /// Creates a key if the caller knows its slot and its hash. Invariant: both are those of [`Key::new`].
    #[inline]
    pub fn with_hash(bytes: &'a [u8], slot: Slot, hash: u64) -> Key<'a> {
        debug_assert_eq!(slot, Slot::of(bytes));
        Key {
            probe: Probe::with_hash(bytes, hash),
            slot,
        }
    }

    /// Returns the bytes of the key.
    #[inline]
    pub fn bytes(&self) -> &'a [u8] {
        self.probe.bytes()
    }

    /// Returns the hash slot.
    #[inline]
    pub fn slot(&self) -> Slot {
        self.slot
    }

    /// Returns the hash. Its top 48 bits determine the key's position in SCAN order.
    #[inline]
    pub fn hash(&self) -> u64 {
        self.probe.hash()
    }

    /// Returns the key as the slot's table takes it.
    #[inline]
    pub(super) fn probe(&self) -> Probe<'a> {
        self.probe
    }
}
