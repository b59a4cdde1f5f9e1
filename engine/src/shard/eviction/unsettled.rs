//! The growth of data under locks. A script or transaction may yet delete or undo it, so it causes no eviction and no
//! refusal before the unlock. The tier and compression do count it, as they lose nothing.

use crate::ordered::OrderedMap;
use crate::shard::Shard;

#[derive(Default)]
pub(super) struct Unsettled {
    /// Net growth in bytes, by the number of the holder of the locks.
    growth: OrderedMap<u64, i64>,
    /// The sum of the positive ones.
    bytes: u64,
}

impl Shard {
    /// Notes an operation of `holder`, before which [`Shard::limited_bytes`] was `before`.
    pub(crate) fn note_unsettled(&mut self, holder: u64, before: u64) {
        let change = self.limited_bytes() as i64 - before as i64;
        if change != 0 {
            let growth = self.settle_growth(holder) + change;
            let unsettled = &mut self.eviction.unsettled;
            unsettled.growth.insert(holder, growth);
            unsettled.bytes += growth.max(0) as u64;
        }
    }

    /// Lets the growth of `holder` count, and returns it.
    pub(crate) fn settle_growth(&mut self, holder: u64) -> i64 {
        let unsettled = &mut self.eviction.unsettled;
        let growth = unsettled.growth.remove(&holder).unwrap_or(0);
        unsettled.bytes -= growth.max(0) as u64;
        growth
    }

    #[inline]
    pub(super) fn settled_bytes(&self) -> u64 {
        self.data_bytes()
            .saturating_sub(self.eviction.unsettled.bytes)
    }

    /// [`Shard::used_memory`] without the growth of unfinished transactions.
    #[inline]
    pub(crate) fn settled_memory(&self) -> u64 {
        self.eviction.settled_others + self.settled_bytes()
    }
}
