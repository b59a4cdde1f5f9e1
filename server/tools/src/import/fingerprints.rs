//! The state that the selected keys had when they were last read from the source.
//!
//! After the switch of a partial import both sides have writers, so a difference does not show which side has changed. Nor does
//! the feed: tracking names no database, and consumer groups change without an announcement.

use super::comparison::{TOLERANCE, horizon};
use crate::live::Key;
use crate::live::dump::{Dump, Life};
use crate::live::stream_head::StreamHead;
use engine::time::UnixMillis;
use persistence::rdb::payload::consumer_groups;
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

/// Number of keys from which only streams are added, up to twice as many. Each takes about 50 bytes.
const MAX_KEYS: usize = 400_000;

/// The default records nothing.
#[derive(Default)]
pub(super) struct Fingerprints {
    /// By the hash of the key.
    known: HashMap<u64, Fingerprint>,
    max_keys: usize,
    /// True if a key without a fingerprint may exist.
    has_overflowed: bool,
    hasher: RandomState,
}

enum Fingerprint {
    Whole {
        hash: u64,
        expiry: Option<UnixMillis>,
    },
    LargeStream(Box<StreamHead>),
    Unknown,
}

/// Tells whether a client has written a key on the source.
pub(super) enum Written {
    No,
    Perhaps,
    Yes,
}

impl Fingerprints {
    pub(super) fn recording() -> Fingerprints {
        Fingerprints {
            max_keys: MAX_KEYS,
            ..Fingerprints::default()
        }
    }

    /// Returns the fingerprints so far, and begins anew with comparable ones.
    pub(super) fn take(&mut self) -> Fingerprints {
        let empty = Fingerprints {
            max_keys: self.max_keys,
            hasher: self.hasher.clone(),
            ..Fingerprints::default()
        };
        std::mem::replace(self, empty)
    }

    fn set(&mut self, key: &Key, is_stream: bool, make: impl FnOnce(&RandomState) -> Fingerprint) {
        let max_keys = self.max_keys * if is_stream { 2 } else { 1 };
        let id = self.hasher.hash_one(key);
        if self.known.len() < max_keys || self.known.contains_key(&id) {
            self.known.insert(id, make(&self.hasher));
        } else {
            self.has_overflowed = true;
        }
    }

    pub(super) fn note_dump(&mut self, key: &Key, dump: &Dump) {
        match dump {
            Dump::Missing => self.forget(key),
            Dump::Unreadable(_) => self.note_large(key, None),
            Dump::Value(dumped) => {
                let is_stream = consumer_groups(&dumped.payload).is_some();
                self.set(key, is_stream, |hasher| Fingerprint::Whole {
                    hash: hasher.hash_one(&dumped.payload),
                    expiry: dumped.expiry,
                });
            }
        }
    }

    /// Notes a value that is read in pieces.
    pub(super) fn note_large(&mut self, key: &Key, stream: Option<&StreamHead>) {
        self.set(key, stream.is_some(), |_| {
            stream.map_or(Fingerprint::Unknown, |head| {
                Fingerprint::LargeStream(Box::new(head.clone()))
            })
        });
    }

    pub(super) fn forget(&mut self, key: &Key) {
        self.known.remove(&self.hasher.hash_one(key));
    }

    fn get(&self, key: &Key) -> Option<&Fingerprint> {
        let found = self.known.get(&self.hasher.hash_one(key));
        found.or(self.has_overflowed.then_some(&Fingerprint::Unknown))
    }

    /// Compares a key that was just read with its `earlier` state. `has_evicted` tells whether the source has evicted any key since.
    pub(super) fn written_since(
        &self,
        earlier: &Fingerprints,
        key: &Key,
        is_announced: bool,
        has_evicted: bool,
    ) -> Written {
        use Fingerprint::{LargeStream, Whole};
        match (earlier.get(key), self.get(key)) {
            (None, None) => Written::No,
            (Some(Whole { expiry, .. }), None) if !Life::Until(*expiry).lasts_beyond(horizon()) => {
                Written::No
            }
            (
                Some(Whole { hash, expiry }),
                Some(Whole {
                    hash: new_hash,
                    expiry: new_expiry,
                }),
            ) => {
                let [old, new] = [expiry, new_expiry].map(|expiry| expiry.map_or(0, |at| at.0));
                if hash == new_hash && old.abs_diff(new) <= TOLERANCE {
                    Written::No
                } else {
                    Written::Yes
                }
            }
            (Some(LargeStream(old)), Some(LargeStream(new))) if !old.is_matched_by(new) => {
                Written::Yes
            }
            // Changes of entries are announced.
            (Some(LargeStream(_)), Some(LargeStream(_))) if !is_announced => Written::No,
            (Some(Whole { .. }), None) if !has_evicted => Written::Yes,
            (None, Some(Whole { .. } | LargeStream(_))) => Written::Yes,
            _ => Written::Perhaps,
        }
    }
}
