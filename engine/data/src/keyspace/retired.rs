//! Contents that were removed from a database and are freed step by step: everything after FLUSHALL, or one large
//! value.

use super::chunk::{Chunk, SlotTable};
use super::cold::Extent;
use super::database::CandidateList;
use super::large_keys::Records;
use super::wheels::Wheels;
use crate::value::Value;

/// Number of elements of a large value that are freed before the limit of the caller is checked again.
const ELEMENTS_OF_A_SLICE: usize = 512;

/// Removed contents of a database, or a removed value. Dropping it frees everything at once. [`Retired::drop_some`]
/// frees it in steps, on any thread.
pub struct Retired {
    chunks: Vec<Chunk>,
    /// Tables of the chunk that is being freed.
    slots: Vec<SlotTable>,
    wheel: Wheels,
    large_keys: Vec<Records>,
    series: Vec<series::index::Index>,
    lists: Vec<CandidateList>,
    /// Large values, which are freed first.
    values: Vec<LargeValue>,
    /// Estimate of the memory that is left, in bytes.
    bytes: usize,
    /// Number of freed values that [`Retired::take_freed`] has not returned yet.
    freed: u64,
    /// Extents of the cold values among them.
    extents: Vec<Extent>,
}

/// A value that is freed in slices. It can't be measured after the first one.
struct LargeValue {
    value: Value,
    /// Estimate of the memory that is left, in bytes.
    bytes: usize,
    /// Average memory of an element in bytes.
    element_bytes: usize,
}

impl LargeValue {
    fn new(value: Value) -> Self {
        debug_assert!(value.as_ref().is_large(), "small values are freed at once");
        let bytes = value.as_ref().collection_bytes();
        LargeValue {
            element_bytes: bytes / value.as_ref().elements(),
            bytes,
            value,
        }
    }
}

impl Retired {
    pub(super) fn new(
        chunks: Vec<Chunk>,
        wheel: Wheels,
        large_keys: Vec<Records>,
        series: Vec<series::index::Index>,
        bytes: usize,
    ) -> Retired {
        Retired {
            bytes,
            chunks,
            slots: Vec::new(),
            wheel,
            large_keys,
            series,
            lists: Vec::new(),
            values: Vec::new(),
            freed: 0,
            extents: Vec::new(),
        }
    }

    pub(super) fn with_lists(self, lists: Vec<CandidateList>) -> Retired {
        Retired { lists, ..self }
    }

    /// Wraps the lists that a census has dropped, unless they are empty.
    pub(super) fn of_lists(lists: Vec<CandidateList>) -> Option<Retired> {
        let has_keys = lists.iter().any(|list| !list.is_empty());
        has_keys.then(|| {
            Retired::new(Vec::new(), Wheels::default(), Vec::new(), Vec::new(), 0).with_lists(lists)
        })
    }

    /// Wraps a large value that was removed from its key.
    pub fn of_value(value: Value) -> Retired {
        let value = LargeValue::new(value);
        let mut retired = Retired::new(
            Vec::new(),
            Wheels::default(),
            Vec::new(),
            Vec::new(),
            value.bytes,
        );
        retired.values.push(value);
        retired
    }

    /// Estimate of the memory that is left, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Number of values that were freed since the last call.
    pub fn take_freed(&mut self) -> u64 {
        std::mem::take(&mut self.freed)
    }

    /// True if entries are left, whose values may be cold.
    pub fn has_entries(&self) -> bool {
        !self.chunks.is_empty() || !self.slots.is_empty()
    }

    /// Extents of the cold values that were freed since the last call.
    pub fn take_extents(&mut self) -> Vec<Extent> {
        std::mem::take(&mut self.extents)
    }

    /// Frees at least `entries` entries or elements, and at most one segment (about 500) more. Returns true when
    /// nothing is left.
    pub fn drop_some(&mut self, entries: usize) -> bool {
        let mut freed = 0;
        while freed < entries {
            if let Some(value) = self.values.last_mut() {
                let slice = (entries - freed).min(ELEMENTS_OF_A_SLICE);
                let mut bytes = value.bytes.min(slice * value.element_bytes);
                if value.value.release_some(slice) {
                    bytes = value.bytes;
                    self.values.pop();
                    self.freed += 1;
                } else {
                    value.bytes -= bytes;
                }
                self.bytes = self.bytes.saturating_sub(bytes);
                freed += slice;
            } else if let Some(slot) = self.slots.last_mut() {
                freed += 1;
                if let Some(mut segment) = slot.pop_segment() {
                    freed += segment.len() as usize;
                    let large = self.values.len();
                    let values = &mut self.values;
                    segment.for_each_mut(&mut |mut entry| {
                        if let Some(cold) = entry.entry().cold() {
                            self.extents.push(cold.extent);
                        } else if entry.entry().has_large_value() {
                            values.push(LargeValue::new(entry.take_value()));
                        }
                        self.bytes = self.bytes.saturating_sub(entry.entry().allocated());
                    });
                    let large = self.values.len() - large;
                    self.freed += u64::from(segment.len()).saturating_sub(large as u64);
                } else {
                    self.slots.pop();
                }
            } else if let Some(chunk) = self.chunks.pop() {
                self.slots = chunk.into_tables();
            } else if self.wheel.len() > 0 {
                self.wheel.take_for_sweep(self.wheel.len());
                freed += 8;
            } else if let Some(records) = self.large_keys.last_mut() {
                match records.pop_last() {
                    Some(_) => freed += 1,
                    None => _ = self.large_keys.pop(),
                }
            } else if let Some(list) = self.lists.last_mut() {
                freed += 1;
                if list.pop_last().is_none() {
                    self.lists.pop();
                }
            } else if let Some(index) = self.series.last_mut() {
                freed += 1;
                if !index.release_one() {
                    self.series.pop();
                }
            } else {
                self.bytes = 0;
                return true;
            }
        }
        false
    }
}
