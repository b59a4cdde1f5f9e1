//! For each shard, an estimate of the memory that compression can still free. One shard may need room while another has the
//! uncompressed values.
//!
//! All figures are hints, which guard no other memory.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8};

use crate::order::ShardId;

/// The compression that a shard has to do once memory is full.
#[derive(Clone, Copy)]
pub(crate) enum Backlog {
    /// It pauses.
    None,
    /// It may gain something, so no write is refused yet.
    Small,
    /// It may gain much, so no shard evicts yet. If eviction waited for small backlogs too, it would seldom run with many shards.
    Large,
}

/// The backlogs of all shards.
#[derive(Debug)]
pub(in crate::shard) struct Backlogs {
    by_shard: Box<[AtomicU8]>,
    /// True once any shard has compressed a value.
    pub(super) has_compressed: AtomicBool,
}

impl Backlogs {
    pub(in crate::shard) fn new(shards: u16) -> Backlogs {
        Backlogs {
            by_shard: (0..shards)
                .map(|_| AtomicU8::new(Backlog::None as u8))
                .collect(),
            has_compressed: AtomicBool::new(false),
        }
    }

    pub(super) fn set(&self, shard: ShardId, backlog: Backlog) {
        let published = &self.by_shard[shard.index()];
        // A store would take the cache line from all other cores.
        if published.load(Relaxed) != backlog as u8 {
            published.store(backlog as u8, Relaxed);
        }
    }

    /// The shards with at least this backlog.
    pub(super) fn shards_with(&self, least: Backlog) -> impl Iterator<Item = ShardId> {
        ShardId::first(self.by_shard.len() as u16)
            .filter(move |shard| self.by_shard[shard.index()].load(Relaxed) >= least as u8)
    }
}
