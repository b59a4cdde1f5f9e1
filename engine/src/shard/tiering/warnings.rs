//! Warns of the commands and values whose memory a tier can't bound.

use std::cell::Cell;
use std::collections::VecDeque;

use super::fetch::shown;
use super::{Tier, tier_of};
use crate::command::spec::Command;
use crate::key::slot::Slot;
use crate::keyspace::Entry;
use crate::shard::Shard;
use crate::time::SteadyMillis;
use crate::value::piece::Wants;

/// A command or a value is large if it needs more than one part in this many of `maxmemory`.
const LARGE_SHARE: u64 = 4;
/// A command that loads fewer bytes is never large.
const MIN_LARGE_LOAD: u64 = 16 << 20;
/// Milliseconds between two warnings about commands.
const QUIET: i64 = 60_000;
/// Number of keys in a step of the search for large values.
const SEARCH_STEP: usize = 1024;
/// Number of large keys that are remembered, so that each is named once.
const MAX_NAMED: usize = 64;

/// The state of a shard's warnings.
#[derive(Default)]
pub(super) struct Warnings {
    /// The line about a command, until its first read. In a cell, as the check of a command can't change its shard.
    large_load: Cell<Option<String>>,
    quiet_until: Option<SteadyMillis>,
    /// The place of the search for large values: an index among the databases with keys, and a cursor in that database.
    database: usize,
    cursor: u64,
    /// The latest large keys, as the log has shown them.
    named: VecDeque<String>,
}

impl Tier {
    /// Bytes of pieces from which a command is large.
    pub(super) fn large_load(&self) -> usize {
        (self.policy.max_memory / LARGE_SHARE).max(MIN_LARGE_LOAD) as usize
    }

    /// Prepares a warning if a command needs many pieces of a key in memory together.
    pub(super) fn note_load(&self, row: &Command, key: &[u8], wants: &Wants) {
        let limit = self.large_load();
        if wants.exceeds(limit) && self.warnings.quiet_until <= Some(self.store.clock) {
            self.warnings.large_load.set(Some(format!(
                "The command '{}' reads more than {} MiB of \"{}\" from tier-dir at once, which may exceed the container's memory. \
                 Ask for fewer elements, or set tier-max-load to refuse such commands",
                row.name(), limit >> 20, shown(key)
            )));
        }
    }

    /// The warning about an entry, if its value is large, moves only as a whole, and has not been named.
    pub(super) fn warning_about(&mut self, db: u32, entry: Entry<'_>) -> Option<String> {
        let limit = self.policy.max_memory / LARGE_SHARE;
        if limit == 0 || entry.allocated() as u64 <= limit || self.goes_in_pieces(entry) {
            return None;
        }
        let name = format!("\"{}\" in database {db}", shown(entry.key()));
        if self.warnings.named.contains(&name) {
            return None;
        }
        let line = format!(
            "The key {name} ({}, {} bytes) takes over a quarter of maxmemory, and can move to tier-dir only as a whole. \
             From half of maxmemory on it stays in memory. Split it, or raise maxmemory",
            entry.value_type().name(),
            entry.allocated()
        );
        self.warnings.named.truncate(MAX_NAMED - 1);
        self.warnings.named.push_front(name);
        Some(line)
    }
}

impl Shard {
    /// Logs the warning of [`Tier::note_load`], if there is one.
    pub(super) fn log_large_load(&mut self) {
        let tier = tier_of(&mut self.tier);
        if let Some(line) = tier.warnings.large_load.take() {
            tier.warnings.quiet_until = Some(SteadyMillis(tier.store.clock.0 + QUIET));
            self.warn(|| line);
        }
    }

    /// Takes a step of the search for large values that move only as a whole. Offloading would find them only when memory is full.
    pub fn look_for_large_values(&mut self) {
        let bytes = self.data_bytes();
        let Some(tier) = &mut self.tier else { return };
        if !(1..bytes).contains(&(tier.policy.max_memory / LARGE_SHARE)) {
            return;
        }
        let Some((db, database)) = self.databases.filled().nth(tier.warnings.database) else {
            tier.warnings.database = 0;
            return;
        };
        let mut lines = Vec::new();
        let cursor = tier.warnings.cursor;
        let mut visit = |entry: Entry<'_>| lines.extend(tier.warning_about(db.0, entry));
        tier.warnings.cursor = database.scan_many(cursor, Slot::COUNT, SEARCH_STEP, &mut visit);
        if tier.warnings.cursor == 0 {
            tier.warnings.database += 1;
        }
        for line in lines {
            self.warn(|| line);
        }
    }
}
