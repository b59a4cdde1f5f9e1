//! The facts about a request that are found once, before it runs: its command, and the slot, shard and hash of its first key.
//! Prefetching, the gates, routing and the handler all use them.
//!
//! Invariant: neither the words of the request nor the placement change until it is submitted.

use super::core::Core;
use crate::command::args::Args;
use crate::command::spec::{Command, Handler};
use crate::command::table::Registered;
use crate::key::slot::Slot;
use crate::keyspace::key::Key;
use crate::shard::DbIndex;
use crate::shard::known_key::KnownKey;

/// A request that is about to be submitted.
#[derive(Clone, Copy)]
pub struct Prepared {
    /// Its command.
    pub command: &'static Registered,
    /// Its first key.
    pub key: FirstKey,
}

/// A request for a handler with one key, which this shard has.
#[derive(Clone, Copy)]
pub struct Keyed<'a> {
    pub(super) row: &'static Command,
    pub(super) handler: Handler,
    pub(super) key: &'a KnownKey,
}

impl Prepared {
    /// The request, if it is of this simplest kind.
    #[inline(always)]
    pub fn as_keyed(&self) -> Option<Keyed<'_>> {
        let FirstKey::Here(key) = &self.key else {
            return None;
        };
        Some(Keyed {
            row: self.command.row,
            handler: self.command.keyed_handler?,
            key,
        })
    }
}

/// The first key of a request.
#[derive(Clone, Copy, Debug)]
pub enum FirstKey {
    /// A key of this shard.
    Here(KnownKey),
    /// A key in this slot, which another shard has.
    Elsewhere(Slot),
    /// The command has no key at a fixed position.
    Unknown,
}

impl FirstKey {
    /// The slot of the key.
    #[inline]
    pub fn slot(&self) -> Option<Slot> {
        match self {
            FirstKey::Here(key) => Some(key.slot),
            FirstKey::Elsewhere(slot) => Some(*slot),
            FirstKey::Unknown => None,
        }
    }

    /// The key, if this shard has it.
    #[inline]
    pub fn here(&self) -> Option<KnownKey> {
        match self {
            FirstKey::Here(key) => Some(*key),
            FirstKey::Elsewhere(_) | FirstKey::Unknown => None,
        }
    }
}

impl Core {
    /// Examines a request. `db` serves only for prefetching, so the request may still run in another database.
    #[inline(always)]
    pub fn prepare(&self, command: &'static Registered, db: DbIndex, args: &Args<'_>) -> Prepared {
        let Some(word) = command.first_key(args) else {
            return Prepared {
                command,
                key: FirstKey::Unknown,
            };
        };
        let slot = Slot::of(word);
        if self.placement.of_slot(slot) != self.me() {
            return Prepared {
                command,
                key: FirstKey::Elsewhere(slot),
            };
        }
        let shard = self.shard_ref();
        shard.database(db).prefetch_table(slot);
        let key = Key::in_slot(word, slot, shard.seed());
        Prepared {
            command,
            key: FirstKey::Here(KnownKey::new(key, db, 0)),
        }
    }
}
