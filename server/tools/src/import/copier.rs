//! Gives keys of the target the state that they have on the source now.

use super::changes::ANY_DB;
use super::comparison::{Comparison, Notes, unless_replaced};
use super::resting::Resting;
use super::streams::Scope;
use crate::live::dump::{self, Batch, Dump, Life, Weighed};
use crate::live::losses::Losses;
use crate::live::pieces::{Kind, Pieces};
use crate::live::scan::Scanner;
use crate::live::side::{Existing, Side};
use crate::live::types::row_named;
use crate::live::{Key, Result, Trouble, census};
use crate::progress::ProgressLine;
use crate::reach::reply::printable;
use crate::upload::check_database;
use data::ordered::{ColdSort, OrderedSet};
use engine::time::UnixMillis;
use runtime::clock::Instant;
use std::collections::VecDeque;

/// Number of the keys that were copied last, and are remembered for the sample.
const RECENT_KEYS: usize = 200;

pub(super) struct Copier {
    pub(super) source: Side,
    pub(super) target: Side,
    pub(super) notes: Notes,
    pub(super) resting: Resting,
    /// The databases that have had keys on the source. The target has them all.
    pub(super) databases: OrderedSet<u32>,
    /// The newest is last.
    pub(super) recent: VecDeque<Key>,
    /// The keys that the writes to those of the last copy may have changed, too.
    related: Vec<Key>,
}

/// Names a type that Darter lacks.
fn lacking(type_name: &[u8]) -> Option<String> {
    (type_name != b"none" && row_named(type_name).is_none())
        .then(|| format!("values of the type {}", printable(type_name)))
}

/// Finds the keys that can't be brought, without copying any.
pub(super) fn survey(source: &mut Side, losses: &mut Losses) -> Result<()> {
    let mut progress = ProgressLine::new();
    let mut scanner = Scanner::begin(source)?;
    while let Some(keys) = scanner.next(source)? {
        source.begin_batch(&keys)?;
        let types = dump::types(source, &keys)?;
        source.throttle.pay(keys.len() as u64);
        // For these keys only DUMP shows whether Darter can read their format.
        let mut doubtful = Vec::new();
        for (name, key) in types.into_iter().zip(keys) {
            match (lacking(&name), row_named(&name).and_then(|row| row.pieces)) {
                (Some(what), _) => losses.add(what, &key),
                (_, Some(kind)) if kind != Kind::Set || !source.features.is_dragonfly => {}
                _ => doubtful.push(key),
            }
        }
        let mut sorted = dump::sort_by_size(source, doubtful)?;
        while let Some(batch) = sorted.next_batch_of_any(source)? {
            for (dump, key) in dump::read(source, &batch)?.into_iter().zip(&batch.keys) {
                if let Dump::Unreadable(what) = dump {
                    losses.add(what, key);
                }
            }
        }
        scanner.show("looking at the types", &mut progress);
    }
    Ok(())
}

impl Copier {
    pub(super) fn new(source: Side, target: Side) -> Self {
        Copier {
            notes: Notes::new(&source),
            source,
            target,
            resting: Resting::new(),
            databases: OrderedSet::new(),
            recent: VecDeque::new(),
            related: Vec::new(),
        }
    }

    pub(super) fn comparison(&mut self) -> Comparison<'_> {
        Comparison {
            source: &mut self.source,
            target: &mut self.target,
            notes: &mut self.notes,
        }
    }

    /// Must precede the first key of a database.
    pub(super) fn admit_database(&mut self, db: u32) -> Result<()> {
        if self.databases.insert(db) {
            check_database(&mut self.target, db)?;
        }
        Ok(())
    }

    /// The selected keys that announcements may mean. One without a database may mean the key in any.
    pub(super) fn keys_named(&mut self, announced: &[Key]) -> Result<Vec<Key>> {
        for db in census::databases(&mut self.source)?.keys() {
            self.admit_database(*db)?;
        }
        let mut keys = Vec::new();
        for db in self.databases.iter().copied() {
            let possible = announced
                .iter()
                .filter(|key| key.db == ANY_DB || key.db == db);
            keys.extend(possible.map(|key| Key {
                db,
                name: key.name.clone(),
            }));
        }
        keys.retain(|key| self.source.selection.has(key));
        Ok(keys)
    }

    /// The selected keys that announcements may mean, and these streams.
    pub(super) fn suspects(
        &mut self,
        announced: &[Key],
        streams: Option<Scope>,
    ) -> Result<Vec<Key>> {
        let mut keys = OrderedSet::from_iter(self.keys_named(announced)?);
        keys.extend(
            streams
                .into_iter()
                .flat_map(|scope| self.notes.streams.names(scope)),
        );
        Ok(Vec::from_iter(keys))
    }

    /// The keys that differ between the sides, among any number of `keys`.
    pub(super) fn changed(&mut self, keys: &[Key]) -> Result<Vec<Key>> {
        let mut changed = Vec::new();
        for batch in keys.chunks(self.source.throttle.batch_keys()) {
            changed.extend(self.comparison().differing(batch.to_vec())?);
        }
        Ok(changed)
    }

    /// Replaces or deletes keys that writes have named, and the further keys that those writes may have changed.
    pub(super) fn copy_changed(&mut self, keys: Vec<Key>) -> Result<()> {
        self.copy(keys)?;
        let related = OrderedSet::from_iter(std::mem::take(&mut self.related));
        self.copy(related.into_iter().collect())
    }

    /// Replaces or deletes the keys. Those that rest are put off.
    pub(super) fn copy(&mut self, mut keys: Vec<Key>) -> Result<()> {
        self.related.clear();
        keys.retain(|key| !self.resting.puts_off(key));
        if !keys.is_sorted_by_key(|key| key.db) {
            keys.cold_sort_by_key(|key| key.db);
        }
        for keys in keys.chunks(self.source.throttle.batch_keys()) {
            let mut sorted = dump::sort_by_size(&mut self.source, keys.to_vec())?;
            while let Some(batch) = sorted.next_batch(&mut self.source)? {
                let unreadable = self.copy_batch(&batch)?;
                sorted.large.extend(
                    unreadable
                        .into_iter()
                        .map(|(key, _)| Weighed { key, bytes: 0 }),
                );
            }
            sorted
                .large
                .into_iter()
                .try_for_each(|large| self.copy_large(large))?;
        }
        Ok(())
    }

    /// Returns the keys whose DUMP is of no use, each with the reason.
    fn copy_batch(&mut self, batch: &Batch) -> Result<Vec<(Key, String)>> {
        let began = Instant::now();
        let dumps = dump::read(&mut self.source, batch)?;
        // The target has worked on the last batch while the source was asked.
        self.target.settle()?;
        let size = |dump: &Dump| match dump {
            Dump::Value(dumped) => dumped.payload.len() as u64,
            _ => 0,
        };
        let took = began.elapsed();
        let all_bytes = dumps.iter().map(size).sum::<u64>().max(1);
        let mut unreadable = Vec::new();
        for (dump, key) in dumps.into_iter().zip(&batch.keys) {
            self.notes.add(key, &dump);
            self.resting.begin(
                key,
                size(&dump),
                took.mul_f64(size(&dump) as f64 / all_bytes as f64),
            );
            match dump {
                Dump::Missing => self.delete(key)?,
                Dump::Unreadable(what) => unreadable.push((key.clone(), what)),
                Dump::Value(dumped) => {
                    self.restore(key, &dumped.payload, dumped.expiry)?;
                    self.related.extend(
                        dumped
                            .related
                            .into_iter()
                            .map(|name| Key { db: key.db, name }),
                    );
                }
            }
        }
        self.target.flush()?;
        Ok(unreadable)
    }

    fn remember(&mut self, key: &Key) {
        if self.recent.len() == RECENT_KEYS {
            self.recent.pop_front();
        }
        self.recent.push_back(key.clone());
    }

    pub(super) fn delete(&mut self, key: &Key) -> Result<()> {
        self.notes.forget(key);
        self.remember(key);
        self.target.write(key, &[b"UNLINK", &key.name])
    }

    pub(super) fn restore(
        &mut self,
        key: &Key,
        payload: &[u8],
        expiry: Option<UnixMillis>,
    ) -> Result<()> {
        self.remember(key);
        self.target.restore(key, payload, expiry, Existing::Replace)
    }

    fn copy_large(&mut self, large: Weighed) -> Result<()> {
        let began = Instant::now();
        let key = large.key.clone();
        let bytes = large.bytes;
        self.delete(&key)?;
        match self.build(large) {
            // It may have expired, which not every source announces.
            Err(Trouble::Replaced) => {
                self.resting.repeat_soon(&key);
                self.delete(&key)
            }
            Err(Trouble::NoRoom) => {
                self.delete(&key)?;
                self.notes.losses.add(dump::NO_ROOM.to_owned(), &key);
                Ok(())
            }
            result => result.map(|()| self.resting.begin(&key, bytes, began.elapsed())),
        }
    }

    fn build(&mut self, large: Weighed) -> Result<()> {
        let key = &large.key.clone();
        let Some(pieces) = Pieces::open(&mut self.source, &large)? else {
            let mut loss = lacking(&dump::types(&mut self.source, std::slice::from_ref(key))?[0]);
            if loss.is_none() {
                loss = self
                    .copy_batch(&Batch::of(large))?
                    .pop()
                    .map(|(_, what)| what);
            }
            loss.into_iter()
                .for_each(|what| self.notes.losses.add(what, key));
            return Ok(());
        };
        self.notes.add_large(key, &pieces);
        pieces.copy(&mut self.source, &mut self.target)?;
        match dump::life(&mut self.source, key)? {
            Life::Gone => self.delete(key),
            Life::Until(None) => Ok(()),
            Life::Until(Some(UnixMillis(at))) => self
                .target
                .write(key, &[b"PEXPIREAT", &key.name, at.to_string().as_bytes()]),
        }
    }

    /// Reads streams again.
    pub(super) fn refresh_streams(&mut self, scope: Scope) -> Result<()> {
        let mut keys = self.notes.streams.names(scope);
        keys.cold_sort_by_key(|key| key.db);
        for keys in keys.chunks(self.source.throttle.batch_keys()) {
            let sorted = dump::sort_by_size(&mut self.source, keys.to_vec())?;
            let mut changed = Vec::from_iter(sorted.small.into_iter().map(|small| small.key));
            // Changes of entries are announced.
            for large in sorted.large {
                let is_equal = Pieces::open(&mut self.source, &large).and_then(|pieces| {
                    pieces.map_or(Ok(false), |pieces| {
                        pieces.has_equal_outline(&mut self.source, &mut self.target)
                    })
                });
                if !unless_replaced(is_equal)? {
                    changed.push(large.key);
                }
            }
            self.copy(changed)?;
        }
        Ok(())
    }
}
