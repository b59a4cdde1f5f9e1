//! A compressed value, which is stored within its entry like a short string.
//!
//! ```text
//! length | address of its dictionary 8 | flag and number of reads 1 | outline 5 | next field expiry 8, if flagged | compressed bytes
//! ```
//!
//! Invariants:
//! - The entry owns a reference to its dictionary. So it can be expanded wherever it goes, and a dictionary ends with its last value.
//! - Compressing and expanding are no changes of the key: snapshots and watchers don't learn of them.
//! - The alarm of a compressed hash is its next field expiry.

use std::ptr;
use std::sync::Arc;

use super::body::Body;
use super::kind::Kind;
use super::{Entry, EntryBox, EntryMut};
use crate::keyspace::cold::{OUTLINE_BYTES, Outline};
use crate::keyspace::slabs::Slabs;
use crate::table::cell::prefetch;
use crate::time::UnixMillis;
use crate::value::{NewValue, Value, ValueRef};

const READS_AT: usize = 8;
const OUTLINE_AT: usize = READS_AT + 1;
const REST_AT: usize = OUTLINE_AT + OUTLINE_BYTES;
const HAS_FIELD_EXPIRY: u8 = 0x80;
const MAX_READS: u8 = 0x7f;

/// Restores compressed values.
pub trait Expander: Send + Sync {
    /// Returns the value from which `bytes` were made.
    fn expand(&self, bytes: &[u8], outline: Outline) -> Value;
}

/// One shard's handle of an [`Expander`]. If all shards had the same, they would contend for its count of references.
pub struct Dictionary(pub Arc<dyn Expander>);

/// A copy of a compressed entry, with its value expanded.
pub struct PlainCopy(pub(in crate::keyspace) EntryBox);

impl PlainCopy {
    /// Borrows the copy.
    pub fn entry(&self) -> Entry<'_> {
        self.0.entry()
    }
}

impl<'a> Entry<'a> {
    /// True if the value is compressed.
    #[inline]
    pub fn is_compressed(&self) -> bool {
        self.header().kind() == Kind::Compressed
    }

    fn compressed_bytes(&self) -> &'a [u8] {
        assert!(self.is_compressed());
        self.inline_at(self.value_at())
    }

    fn dictionary(&self) -> *const Dictionary {
        let address = *self
            .compressed_bytes()
            .first_chunk()
            .expect("it begins with an address");
        ptr::with_exposed_provenance(u64::from_le_bytes(address) as usize)
    }

    pub(super) fn compressed_outline(&self) -> Outline {
        Outline::from_bytes(&self.compressed_bytes()[OUTLINE_AT..])
    }

    /// The earliest expiry of the fields of a compressed hash. Invariant: the value is compressed.
    #[cold]
    pub(super) fn compressed_field_expiry(&self) -> Option<UnixMillis> {
        let bytes = self.compressed_bytes();
        let time = *bytes[REST_AT..].first_chunk::<8>()?;
        (bytes[READS_AT] & HAS_FIELD_EXPIRY != 0).then_some(UnixMillis(i64::from_le_bytes(time)))
    }

    /// Returns a copy of the value. Invariant: it is not cold.
    pub fn copy_value(&self) -> Value {
        if !self.is_compressed() {
            return self.value().to_owned();
        }
        // Such a value is seldom in a cache, and is not read in the order of its bytes.
        self.compressed_bytes()
            .chunks(64)
            .for_each(|line| prefetch(line.as_ptr()));
        // SAFETY: the entry owns a reference to the dictionary.
        let Dictionary(expander) = unsafe { &*self.dictionary() };
        let start = REST_AT + self.compressed_field_expiry().map_or(0, |_| 8);
        expander.expand(&self.compressed_bytes()[start..], self.compressed_outline())
    }

    /// Returns a copy of the entry that can be read. Invariant: the value is not cold.
    pub fn plain_copy(&self) -> PlainCopy {
        let mut value = self.copy_value();
        if let Value::Hash(hash) = &mut value {
            hash.set_alarm(self.stored_alarm());
        }
        let mut value = NewValue::Owned(value);
        PlainCopy(self.repack(
            self.expiry(),
            self.mark(),
            Body::take(&mut value),
            &Slabs::default(),
        ))
    }

    /// # Safety
    /// The caller owns the entry, and frees it without using its value again.
    #[cold]
    pub(super) unsafe fn release_dictionary(&self) {
        // SAFETY: `set_compressed` has left this reference to the entry.
        drop(unsafe { Arc::from_raw(self.dictionary()) });
    }
}

impl EntryMut<'_> {
    /// Replaces a plain value by the `bytes` from which `dictionary` restores it. Invariant: no snapshot saves it in pieces,
    /// and a hash has had [`crate::keyspace::Database::make_alarm_exact`].
    pub fn set_compressed(&mut self, bytes: &[u8], dictionary: Arc<Dictionary>) {
        let entry = self.entry();
        let address = Arc::into_raw(dictionary).expose_provenance() as u64;
        let field_expiry = match entry.value() {
            ValueRef::Hash(hash) => hash.next_expiry().map(|at| at.0.to_le_bytes()),
            _ => None,
        };
        let body = [
            &address.to_le_bytes()[..],
            &[field_expiry.map_or(0, |_| HAS_FIELD_EXPIRY)],
            &entry.outline().to_bytes(),
            field_expiry.as_slice().as_flattened(),
            bytes,
        ]
        .concat();
        // Compressed values have too many sizes for slabs.
        let moved = entry.repack(
            entry.expiry(),
            entry.mark(),
            Body::Compressed(&body),
            &Slabs::default(),
        );
        drop(self.exchange(moved));
    }

    /// Makes a compressed value plain.
    #[cold]
    pub fn expand(&mut self) {
        let PlainCopy(plain) = self.entry().plain_copy();
        drop(self.exchange(plain));
    }

    /// Counts a read of a compressed value. Returns the number of all since it was compressed, up to 127.
    pub fn count_compressed_read(&mut self) -> u8 {
        let entry = self.entry();
        let byte = entry.compressed_bytes()[READS_AT];
        let reads = ((byte & MAX_READS) + 1).min(MAX_READS);
        let (start, _) = entry.run_at(entry.value_at());
        // SAFETY: this is the byte that was just read.
        unsafe { self.writer(start + READS_AT) }.bytes(&[(byte & HAS_FIELD_EXPIRY) | reads]);
        reads
    }
}
