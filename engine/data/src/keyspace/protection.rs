//! The keys that are never evicted: the value of `maxmemory-protect`.

use std::sync::Arc;

use super::DbIndex;

/// Databases and key prefixes that eviction spares.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Protection {
    /// All keys of these databases are protected. In ascending order.
    pub databases: Vec<DbIndex>,
    /// Keys with these prefixes are protected in every database.
    pub prefixes: Prefixes,
}

impl Protection {
    /// True if no key is protected.
    pub fn is_empty(&self) -> bool {
        self.databases.is_empty() && self.prefixes.is_empty()
    }

    /// True if all keys of the database are protected.
    pub fn covers_database(&self, db: DbIndex) -> bool {
        self.databases.binary_search(&db).is_ok()
    }

    /// True if the key is protected.
    #[inline(never)]
    pub fn covers(&self, db: DbIndex, key: &[u8]) -> bool {
        self.covers_database(db) || self.prefixes.cover(key)
    }
}

/// A set of key prefixes.
///
/// Invariant: they are sorted, and none begins with another. So a key can only have the last prefix that is not greater than it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Prefixes(Arc<[Vec<u8>]>);

impl Prefixes {
    /// Leaves out each prefix that a shorter one includes.
    pub fn new(mut prefixes: Vec<Vec<u8>>) -> Prefixes {
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
        Prefixes(prefixes.into())
    }

    /// True if there is no prefix.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The prefixes in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(Vec::as_slice)
    }

    /// True if the key begins with one of the prefixes.
    pub fn cover(&self, key: &[u8]) -> bool {
        let end = self.0.partition_point(|prefix| prefix.as_slice() <= key);
        self.0[..end]
            .last()
            .is_some_and(|prefix| key.starts_with(prefix))
    }
}
