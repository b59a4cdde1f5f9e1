//! The facts about a request that are found once, before it runs: its command, and the slot and hash of its first key.
//! Prefetching, the gates, routing and the handler all use them, also on another core.

use crate::command::args::Args;
use crate::command::execute::key_positions;
use crate::command::table::{CommandId, Registered};
use crate::keyspace::key::{HashSeed, Key};
use crate::shard::DbIndex;
use crate::shard::known_key::{KeyHash, KnownKey};

/// A request that is about to be submitted.
#[derive(Clone, Copy)]
pub struct Prepared {
    /// Its command.
    pub command: &'static Registered,
    /// Its first key, if that has a fixed position.
    pub key: Option<KeyHash>,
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

    /// The request, with this number of words, as a command of a [run](super::runs), if it is for a handler with one key.
    #[inline(always)]
    pub fn entry(&self, db: DbIndex, words: usize) -> Option<Entry> {
        let mut entry = Entry::of_key(self.command.id, db, self.key?);
        entry.words = words as u8;
        (words <= self.command.max_keyed_words).then_some(entry)
    }

    /// The next few keys after [`Prepared::key`], for prefetching.
    pub fn further_keys(&self, args: Args<'_>, seed: HashSeed) -> impl Iterator<Item = KeyHash> {
        const MOST: usize = 8;
        let specs = if self.command.has_further_keys {
            self.command.row.keys
        } else {
            &[]
        };
        let first = self.command.first_key_index;
        let further = key_positions(specs, &args)
            .into_iter()
            .filter(move |at| *at != first);
        further
            .take(MOST)
            .map(move |at| Key::new(args.at(at), seed).into())
    }

    /// The first key, for the handler.
    #[inline(always)]
    pub(super) fn known_key(&self, args: &Args<'_>) -> Option<KnownKey> {
        Some(KnownKey::new(self.command.first_key(args)?, self.key?))
    }
}

/// A hashed key with its command, as it travels in a block.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    /// The key.
    pub key: KeyHash,
    /// The command.
    pub command: CommandId,
    /// The low bits of the database's number, for prefetching.
    pub(super) db: u16,
    /// In a run: number of the command's words.
    pub(super) words: u8,
    /// In a run that travels: number of its earlier commands, for all holders together.
    pub(super) rank: u8,
}

const _: () = assert!(size_of::<Entry>() == 16);

impl Entry {
    #[inline(always)]
    pub(super) fn of_key(command: CommandId, db: DbIndex, key: KeyHash) -> Entry {
        Entry {
            key,
            command,
            db: db.0 as u16,
            words: 0,
            rank: 0,
        }
    }
}
