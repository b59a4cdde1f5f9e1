//! Gives keys of the target the state that they have on the source now.

use super::comparison::Comparison;
use super::streams::{Scope, Streams};
use crate::live::dump::{self, Dump, Life};
use crate::live::losses::Losses;
use crate::live::pieces::{Kind, Pieces};
use crate::live::reply::printable;
use crate::live::scan::Scanner;
use crate::live::side::Side;
use crate::live::{Key, Result, Trouble};
use crate::progress::ProgressLine;
use data::value::Type;
use engine::time::UnixMillis;
use runtime::clock::Instant;
use std::collections::HashMap;
use std::time::Duration;

/// Work that is repeated for as long as the source changes rests this many times as long as it has taken.
pub(super) const REST: u32 = 10;
/// Least time between two copies of a large value, before the switch.
const LARGE_REST: Duration = Duration::from_secs(10);

pub(super) struct Copier<'c> {
    pub(super) source: Side,
    pub(super) target: Side,
    pub(super) losses: &'c mut Losses,
    pub(super) streams: Streams,
    /// The large values that were copied lately.
    resting: HashMap<Key, Rest>,
}

struct Rest {
    until: Instant,
    took: Duration,
    has_changed: bool,
}

/// Names a type that Darter lacks.
fn lacking(type_name: &[u8]) -> Option<String> {
    let name = printable(type_name);
    (Kind::named(type_name).is_none() && name != "none" && Type::named(&name).is_none())
        .then(|| format!("values of the type {name}"))
}

/// Finds the keys that can't be brought, without copying any.
pub(super) fn survey(source: &mut Side, losses: &mut Losses) -> Result<()> {
    let mut progress = ProgressLine::new();
    let mut scanner = Scanner::begin(source)?;
    while let Some(keys) = scanner.next(source)? {
        source.pace(keys.len());
        // For these keys only DUMP shows whether Darter can read their format.
        let mut doubtful = Vec::new();
        for (name, key) in dump::types(source, &keys)?.into_iter().zip(keys) {
            match Kind::named(&name) {
                Some(Kind::Set) if source.is_dragonfly => doubtful.push(key),
                Some(_) => {}
                None => match lacking(&name) {
                    Some(what) => losses.add(what, Some(&key)),
                    None => doubtful.push(key),
                },
            }
        }
        let sorted = dump::sort_by_size(source, doubtful)?;
        for batch in sorted.all_batches() {
            dump::request(source, batch)?;
            for key in batch {
                if let Dump::Unreadable(what) = dump::receive(source)? {
                    losses.add(what, Some(key));
                }
            }
        }
        scanner.show("looking at the types", &mut progress);
    }
    Ok(())
}

impl<'c> Copier<'c> {
    pub(super) fn new(source: Side, target: Side, losses: &'c mut Losses) -> Self {
        Copier {
            source,
            target,
            losses,
            streams: Streams::default(),
            resting: HashMap::new(),
        }
    }

    /// Returns the keys whose value or expiry differs between the source and the target.
    pub(super) fn differing(&mut self, keys: Vec<Key>) -> Result<Vec<Key>> {
        Comparison {
            source: &mut self.source,
            target: &mut self.target,
            streams: &mut self.streams,
        }
        .differing(keys)
    }

    /// Replaces or deletes the keys. A large one that was copied lately is put off, see [`Copier::copy_put_off`].
    pub(super) fn copy(&mut self, keys: Vec<Key>) -> Result<()> {
        let sorted = dump::sort_by_size(&mut self.source, keys)?;
        for batch in sorted.batches {
            dump::request(&mut self.source, &batch)?;
            // The target has worked on the last batch while the source was asked.
            self.target.settle()?;
            let mut unreadable = Vec::new();
            for key in batch {
                if self.restore_next(&key)?.is_some() {
                    unreadable.push(key);
                }
            }
            self.target.flush()?;
            unreadable
                .iter()
                .try_for_each(|key| self.copy_by_type(key))?;
        }
        sorted
            .large
            .into_iter()
            .try_for_each(|key| self.copy_large(key))
    }

    pub(super) fn delete(&mut self, key: &Key) -> Result<()> {
        self.streams.forget(key);
        self.target.write(key, &[b"UNLINK", &key.name])
    }

    /// Passes on the next reply to DUMP. Returns the reason if it can't.
    fn restore_next(&mut self, key: &Key) -> Result<Option<String>> {
        match dump::receive(&mut self.source)? {
            Dump::Missing => self.delete(key)?,
            Dump::Unreadable(what) => return Ok(Some(what)),
            Dump::Value { payload, expiry } => self.restore(key, &payload, expiry)?,
        }
        Ok(None)
    }

    pub(super) fn restore(
        &mut self,
        key: &Key,
        payload: &[u8],
        expiry: Option<UnixMillis>,
    ) -> Result<()> {
        self.streams.note_payload(key, payload);
        let at = expiry.map_or(0, |UnixMillis(at)| at.max(1)).to_string();
        self.target.write(
            key,
            &[
                b"RESTORE",
                &key.name,
                at.as_bytes(),
                payload,
                b"REPLACE",
                b"ABSTTL",
            ],
        )
    }

    fn copy_large(&mut self, key: Key) -> Result<()> {
        if let Some(rest) = self.resting.get_mut(&key) {
            rest.has_changed = true;
            return Ok(());
        }
        let began = Instant::now();
        self.copy_by_type(&key)?;
        let took = began.elapsed();
        self.resting.entry(key).or_insert(Rest {
            until: began + LARGE_REST.max(took * REST),
            took,
            has_changed: false,
        });
        Ok(())
    }

    fn copy_by_type(&mut self, key: &Key) -> Result<()> {
        self.delete(key)?;
        match self.build(key) {
            // It may have expired, which not every source announces.
            Err(Trouble::Replaced) => {
                self.resting.insert(
                    key.clone(),
                    Rest {
                        until: Instant::now(),
                        took: Duration::ZERO,
                        has_changed: true,
                    },
                );
                self.delete(key)
            }
            result => result,
        }
    }

    fn build(&mut self, key: &Key) -> Result<()> {
        let only = std::slice::from_ref(key);
        let Some(pieces) = Pieces::open(&mut self.source, key)? else {
            let mut loss = lacking(&dump::types(&mut self.source, only)?[0]);
            if loss.is_none() {
                dump::request(&mut self.source, only)?;
                loss = self.restore_next(key)?;
            }
            if let Some(what) = loss {
                self.losses.add(what, Some(key));
            }
            return Ok(());
        };
        self.streams.note_kind(key, pieces.kind());
        pieces.copy(&mut self.source, &mut self.target)?;
        match dump::life(&mut self.source, key)? {
            Life::Gone => self.delete(key),
            Life::Until(None) => Ok(()),
            Life::Until(Some(UnixMillis(at))) => self
                .target
                .write(key, &[b"PEXPIREAT", &key.name, at.to_string().as_bytes()]),
        }
    }

    /// Copies the large values that have changed during their rest: those whose rest is over, or `all`.
    pub(super) fn copy_put_off(&mut self, all: bool) -> Result<()> {
        let now = Instant::now();
        let due = self.resting.extract_if(|_, rest| all || rest.until <= now);
        let keys = due
            .filter(|(_, rest)| rest.has_changed)
            .map(|(key, _)| key)
            .collect();
        self.copy(keys)
    }

    /// The time that the values which are put off will take. None if there are none.
    pub(super) fn put_off_time(&self) -> Option<Duration> {
        self.resting
            .values()
            .filter(|rest| rest.has_changed)
            .map(|rest| rest.took)
            .reduce(|sum, took| sum + took)
    }

    /// Reads streams again.
    pub(super) fn refresh_streams(&mut self, scope: Scope) -> Result<()> {
        let keys = self.streams.names(scope);
        for keys in keys.chunks(self.source.batch_keys()) {
            let sorted = dump::sort_by_size(&mut self.source, keys.to_vec())?;
            self.copy(sorted.batches.concat())?;
            // Changes of entries are announced.
            for key in sorted.large {
                let is_equal = Pieces::open(&mut self.source, &key).and_then(|pieces| {
                    pieces.map_or(Ok(false), |pieces| {
                        pieces.has_equal_outline(&mut self.source, &mut self.target)
                    })
                });
                match is_equal {
                    Ok(true) => {}
                    Ok(false) | Err(Trouble::Replaced) => self.copy_large(key)?,
                    Err(trouble) => return Err(trouble),
                }
            }
        }
        Ok(())
    }
}
