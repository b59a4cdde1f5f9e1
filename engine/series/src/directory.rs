//! The pairs of keys that rules tie together, in any database. Every core looks here for the further keys that a command needs.
//!
//! Invariant: a pair is here from the planning of the command that relates its keys, for as long as either series names the other.
//! A pair too many only costs a lock.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Number of locks, so that cores seldom meet at one.
const STRIPES: usize = 256;

type Key = Arc<[u8]>;

#[derive(Debug)]
struct Partner {
    key: Key,
    registrations: usize,
}

#[derive(Debug, Default)]
#[repr(align(64))]
struct Stripe {
    partners: Mutex<BTreeMap<Key, Vec<Partner>>>,
}

/// The directory of a server.
#[derive(Debug, Default)]
pub struct Directory {
    stripes: std::sync::OnceLock<Box<[Stripe]>>,
    registrations: AtomicUsize,
}

impl Directory {
    /// True if there is no pair. Commands check only this on a server without rules.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.registrations.load(SeqCst) == 0
    }

    fn stripe(&self, key: &[u8]) -> MutexGuard<'_, BTreeMap<Key, Vec<Partner>>> {
        let stripes = self
            .stripes
            .get_or_init(|| (0..STRIPES).map(|_| Stripe::default()).collect());
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(key);
        stripes[hash as usize % STRIPES]
            .partners
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends the keys that are related to `key`.
    pub fn related(&self, key: &[u8], out: &mut Vec<Arc<[u8]>>) {
        if let Some(partners) = self.stripe(key).get(key) {
            out.extend(partners.iter().map(|partner| partner.key.clone()));
        }
    }

    /// Relates two keys until the result is dropped.
    pub fn register(self: &Arc<Self>, one: &[u8], other: &[u8]) -> Registration {
        self.registrations.fetch_add(1, SeqCst);
        let keys = [Key::from(one), Key::from(other)];
        for (key, other) in keys.iter().zip(keys.iter().rev()) {
            let mut stripe = self.stripe(key);
            let partners = stripe
                .entry(key.clone())
                .or_insert_with(|| Vec::with_capacity(1));
            match partners.binary_search_by(|partner| partner.key.cmp(other)) {
                Ok(at) => partners[at].registrations += 1,
                Err(at) => partners.insert(
                    at,
                    Partner {
                        key: other.clone(),
                        registrations: 1,
                    },
                ),
            }
        }
        Registration {
            directory: self.clone(),
            keys,
        }
    }
}

/// Keeps a pair in the directory.
#[derive(Debug)]
pub struct Registration {
    directory: Arc<Directory>,
    keys: [Key; 2],
}

impl Registration {
    /// The pair.
    pub fn keys(&self) -> &[Arc<[u8]>; 2] {
        &self.keys
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        for (key, other) in self.keys.iter().zip(self.keys.iter().rev()) {
            let mut stripe = self.directory.stripe(key);
            let partners = stripe.get_mut(key).expect("the key is registered");
            let at = partners
                .binary_search_by(|partner| partner.key.cmp(other))
                .expect("the pair is registered");
            partners[at].registrations -= 1;
            if partners[at].registrations == 0 {
                partners.remove(at);
            }
            if partners.is_empty() {
                stripe.remove(key);
            }
        }
        self.directory.registrations.fetch_sub(1, SeqCst);
    }
}
