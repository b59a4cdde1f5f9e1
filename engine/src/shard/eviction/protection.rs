//! `maxmemory-protect`: keys that are no candidates for eviction.
//!
//! A turn asks [`Eviction::protects`] about each key that it samples, so protection holds at once, however the key got its name or
//! its database. The census of the databases only tells how many candidates there are, and finds them where they are few.

use super::{Among, Eviction, Policy};
use crate::command::error::CommandError;
use crate::keyspace::database::CensusRule;
use crate::keyspace::protection::Protection;
use crate::keyspace::{Database, DbIndex};
use crate::memory::Allocated;
use crate::shard::Shard;

/// The command may need memory, and eviction could not free enough.
pub static OUT_OF_MEMORY: CommandError =
    CommandError::new("OOM command not allowed when used memory > 'maxmemory'.");
static ONLY_PROTECTED: CommandError = CommandError::new(
    "OOM command not allowed when used memory > 'maxmemory'. The remaining keys are protected by 'maxmemory-protect'.",
);
static ONLY_PROTECTED_OR_PERSISTENT: CommandError = CommandError::new(
    "OOM command not allowed when used memory > 'maxmemory'. The remaining keys are protected by 'maxmemory-protect', or have no expiry.",
);

/// The protected keys of a shard.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProtectedFigures {
    /// Number of keys.
    pub keys: u64,
    /// Their part of the memory that counts towards `maxmemory`.
    pub bytes: u64,
    /// True while both are too low, as the prefixes have just changed.
    pub is_counting: bool,
}

impl Eviction {
    /// True if the key is never evicted.
    #[inline]
    pub(super) fn protects(&self, db: DbIndex, key: &[u8]) -> bool {
        self.protection
            .as_ref()
            .is_some_and(|protection| protection.covers(db, key))
    }

    pub(super) fn protects_database(&self, db: DbIndex) -> bool {
        self.protection
            .as_ref()
            .is_some_and(|protection| protection.covers_database(db))
    }

    /// Bytes of a database that eviction can't free. Before the census knows, that may be all.
    pub(super) fn max_protected_bytes(&self, db: DbIndex, database: &Database) -> usize {
        if self.protection.is_none() {
            0
        } else if self.protects_database(db) || database.is_counting_protected() {
            database.allocated()
        } else {
            database.protected_bytes()
        }
    }
}

impl Shard {
    /// Sets the protected keys. To be called after each change of [`Shard::limits`], too, as the census depends on the policy.
    pub fn set_protection(&mut self, protection: &Protection) {
        self.eviction.protection = (!protection.is_empty()).then(|| Box::new(protection.clone()));
        let rule = (!protection.prefixes.is_empty()).then(|| CensusRule {
            prefixes: protection.prefixes.clone(),
            needs_expiry: self.limits.eviction.among() == Among::Volatile,
        });
        if rule != self.eviction.census_rule {
            let databases = self.databases.all_mut().chain(self.stage.all_mut());
            let garbage: Vec<_> = databases
                .filter_map(|database| database.set_census_rule(rule.as_ref()))
                .collect();
            garbage
                .into_iter()
                .for_each(|lists| self.add_garbage(lists));
            self.eviction.census_rule = rule;
        }
    }

    /// True if `maxmemory-protect` covers the key.
    pub fn protects(&self, db: DbIndex, key: &[u8]) -> bool {
        self.eviction.protects(db, key)
    }

    /// Takes a step of the census of protected keys. Returns false if it was complete.
    pub fn advance_census(&mut self) -> bool {
        if self.eviction.census_rule.is_none() {
            return false;
        }
        let mut garbage = Vec::new();
        let has_scanned = self
            .databases
            .in_use_mut()
            .any(|database| database.advance_census(&mut garbage));
        garbage
            .into_iter()
            .for_each(|lists| self.add_garbage(lists));
        has_scanned
    }

    /// The figures of the protected keys, for reports.
    pub fn protected_figures(&self) -> ProtectedFigures {
        let mut figures = ProtectedFigures::default();
        for (db, database) in self.databases.filled() {
            if self.eviction.protects_database(db) {
                figures.keys += database.len() as u64;
                figures.bytes += database.allocated() as u64;
            } else {
                figures.keys += database.protected().keys as u64;
                figures.bytes += database.protected_bytes() as u64;
                figures.is_counting |= database.is_counting_protected();
            }
        }
        figures
    }

    /// True if this shard has candidates, but has published that it has none. Other shards would refuse writes.
    pub(super) fn has_first_candidates(&self) -> bool {
        let among = self.limits.eviction.among();
        self.eviction.published.candidates[among as usize] == 0
            && self
                .databases
                .filled()
                .any(|(db, database)| self.candidates_in(db, database, among) > 0)
    }

    /// The error for a command that needs memory while it is [exhausted](super::Room::Exhausted).
    #[cold]
    pub fn out_of_memory(&self) -> &'static CommandError {
        let policy = self.limits.eviction;
        let has_protected = self.eviction.protection.is_some()
            && (self.eviction.ledger.protected_bytes() > 0 || self.protected_figures().keys > 0);
        // While the tier's disk fails, the remaining keys include all cold ones.
        if !has_protected || policy == Policy::Never || self.spares_cold {
            &OUT_OF_MEMORY
        } else if policy.among() == Among::Volatile {
            &ONLY_PROTECTED_OR_PERSISTENT
        } else {
            &ONLY_PROTECTED
        }
    }
}
