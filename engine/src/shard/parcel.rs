//! Values that move between keys and shards.

use super::snapshot::Unsaved;
use crate::keyspace::{Detached, Entry};
use crate::time::UnixMillis;
use crate::value::{Value, ValueRef};

/// A value that moves to another shard, with its expiry and access clock.
#[derive(Debug)]
pub struct Parcel {
    /// The value.
    pub value: Value,
    /// Time at which it expires.
    pub expiry: Option<UnixMillis>,
    /// Its access clock, 24 bits; `None` starts a new one at the destination.
    pub access: Option<u32>,
    /// Set if a snapshot has yet to save the value. Dropping that cancels the snapshot.
    pub(crate) unsaved: Option<Box<Unsaved>>,
}

impl Parcel {
    /// Copies an entry. The bytes of a large string are shared instead.
    pub(crate) fn copy(entry: Entry<'_>) -> Parcel {
        Parcel::new(entry.share_value(), entry.expiry()).with_access(Some(entry.access()))
    }

    /// A new value, without an access clock.
    pub fn new(value: Value, expiry: Option<UnixMillis>) -> Parcel {
        Parcel {
            value,
            expiry,
            access: None,
            unsaved: None,
        }
    }

    /// Sets the access clock.
    pub fn with_access(self, access: Option<u32>) -> Parcel {
        Parcel { access, ..self }
    }
}

impl From<Detached> for Parcel {
    fn from(detached: Detached) -> Parcel {
        Parcel::new(detached.value, detached.expiry).with_access(Some(detached.access))
    }
}

/// A value that another shard reads.
#[derive(Debug)]
pub enum Loan {
    /// A copy of a small value, or one that shares the memory of a large one.
    Copy(Parcel),
    /// A large value, moved out of its shard. It must be returned with [`ShardContext::take_back`].
    ///
    /// [`ShardContext::take_back`]: crate::shard::context::ShardContext::take_back
    Taken(Parcel),
}

impl Loan {
    /// The value.
    pub fn value(&self) -> ValueRef<'_> {
        self.parcel().value.as_ref()
    }

    /// A copy of the value with its expiry, for another key.
    pub fn copy(&self) -> Parcel {
        Parcel::new(self.value().to_owned(), self.parcel().expiry)
    }

    fn parcel(&self) -> &Parcel {
        let (Loan::Copy(parcel) | Loan::Taken(parcel)) = self;
        parcel
    }
}
