//! The facts about a request that are found once, before it runs: its command, and the slot and hash of its first key.
//! Prefetching, the gates, routing and the handler all use them, also on another core.

use crate::command::args::Args;
use crate::command::table::Registered;
use crate::keyspace::key::{HashSeed, Key};
use crate::shard::known_key::{KeyHash, KnownKey};

/// A request that is about to be submitted.
#[derive(Clone, Copy)]
pub struct Prepared {
    /// Its command.
    pub command: &'static Registered,
    /// Its first key, if that has a fixed position.
    pub key: Option<KeyHash>,
}

/// A request for a handler with one key. It can be part of a [run](super::runs).
#[derive(Clone, Copy)]
pub struct Keyed {
    pub(super) command: &'static Registered,
    pub(super) key: KeyHash,
}

impl Prepared {
    /// Examines a request.
    #[inline(always)]
    pub fn new(command: &'static Registered, args: &Args<'_>, seed: HashSeed) -> Prepared {
        let key = command.first_key(args).map(
            #[inline(always)]
            |word| Key::new(word, seed).into(),
        );
        Prepared { command, key }
    }

    /// The request, if it is of this simplest kind.
    #[inline(always)]
    pub fn as_keyed(&self, args: &Args<'_>) -> Option<Keyed> {
        let (command, key) = (self.command, self.key?);
        (args.len() <= command.max_keyed_words).then_some(Keyed { command, key })
    }

    /// The first key, for the handler.
    #[inline(always)]
    pub(super) fn known_key(&self, args: &Args<'_>) -> Option<KnownKey> {
        Some(KnownKey::new(self.command.first_key(args)?, self.key?))
    }
}
