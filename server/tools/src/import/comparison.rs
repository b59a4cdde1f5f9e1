//! Finds the keys that differ between the two sides for a client: by their whole values and their expiries. What has expired does
//! not count, as each server removes it at its own time.

use super::fingerprints::Fingerprints;
use super::streams::Streams;
use crate::live::dump::{self, Batch, Dump, Life, Weighed};
use crate::live::losses::Losses;
use crate::live::pieces::Pieces;
use crate::live::side::Side;
use crate::live::{Key, Result, Trouble};
use crate::reach::reply::integer;
use engine::time::UnixMillis;
use persistence::rdb::comparison::{are_equal, differ_in_joins, has_expired};
use runtime::clock::unix_now;

/// The difference in milliseconds up to which expiries count as equal, if the source tells only the time that is left.
pub(super) const TOLERANCE: u64 = 2000;
/// Milliseconds by which a server's clock may be ahead of the tool's.
const CLOCK_SKEW: i64 = 250;

/// Facts that are collected while the source's keys are read: which keys are streams, and which data can't be copied.
#[derive(Default)]
pub(super) struct Notes {
    pub(super) streams: Streams,
    pub(super) losses: Losses,
    pub(super) fingerprints: Fingerprints,
    /// Number of hashes whose fields have all expired. Their server counts them as keys without an expiry until it removes them.
    pub(super) lapsed_hashes: u64,
}

impl Notes {
    /// The notes for a copy from this source.
    pub(super) fn new(source: &Side) -> Notes {
        let mut notes = Notes::default();
        if !source.selection.is_whole() {
            notes.fingerprints = Fingerprints::recording();
        }
        notes
    }

    /// Notes a key of the source that is read in pieces.
    pub(super) fn add_large(&mut self, key: &Key, pieces: &Pieces<'_>) {
        self.streams.note_hidden(key, pieces.hidden);
        self.fingerprints.note_large(key, pieces.stream.as_ref());
    }

    /// Notes the present state of a key of the source.
    pub(super) fn add(&mut self, key: &Key, dump: &Dump) {
        self.fingerprints.note_dump(key, dump);
        match dump {
            Dump::Missing => self.forget(key),
            Dump::Unreadable(_) => {}
            Dump::Value(dumped) => {
                self.streams.note_payload(key, &dumped.payload);
                self.losses.forget(key);
                dumped
                    .lacks
                    .iter()
                    .for_each(|what| self.losses.add((*what).to_owned(), key));
            }
        }
    }

    pub(super) fn forget(&mut self, key: &Key) {
        self.streams.forget(key);
        self.fingerprints.forget(key);
        self.losses.forget(key);
    }
}

pub(super) struct Comparison<'c> {
    pub(super) source: &'c mut Side,
    pub(super) target: &'c mut Side,
    pub(super) notes: &'c mut Notes,
}

/// The time up to which keys and fields count as expired.
pub(super) fn horizon() -> UnixMillis {
    UnixMillis(unix_now().0 + CLOCK_SKEW)
}

/// True if no client sees this value after `until`.
fn is_gone(dump: &Dump, until: UnixMillis) -> bool {
    match dump {
        Dump::Missing => true,
        Dump::Unreadable(_) => false,
        Dump::Value(dumped) => {
            !Life::Until(dumped.expiry).lasts_beyond(until) || has_expired(&dumped.payload, until)
        }
    }
}

impl Comparison<'_> {
    /// Returns the keys whose value or expiry differs between the source and the target.
    pub(super) fn differing(&mut self, keys: Vec<Key>) -> Result<Vec<Key>> {
        let mut sorted = dump::sort_by_size(self.source, keys)?;
        let mut differing = Vec::new();
        while let Some(batch) = sorted.next_batch(self.source)? {
            for (verdict, key) in self.compare_dumps(&batch)?.into_iter().zip(batch.keys) {
                match verdict {
                    Some(true) => {}
                    Some(false) => differing.push(key),
                    None => sorted.large.push(Weighed { key, bytes: 0 }),
                }
            }
        }
        for large in sorted.large {
            let key = large.key.clone();
            if !unless_replaced(self.compare_pieces(large))? {
                differing.push(key);
            }
        }
        Ok(differing)
    }

    /// For each key, true if it is equal. None if DUMP does not show that.
    fn compare_dumps(&mut self, batch: &Batch) -> Result<Vec<Option<bool>>> {
        dump::request(self.source, batch)?;
        dump::request(self.target, batch)?;
        let originals = dump::receive(self.source, batch)?;
        let copies = dump::receive(self.target, batch)?;
        let until = horizon();
        let are_darters = self.source.features.is_darter && self.target.features.is_darter;
        let mut verdicts = Vec::new();
        for ((original, copy), key) in originals.iter().zip(&copies).zip(&batch.keys) {
            self.notes.add(key, original);
            let is_lapsed = matches!(original, Dump::Value(dumped) if !matches!(copy, Dump::Value(_)) && has_expired(&dumped.payload, until));
            self.notes.lapsed_hashes += u64::from(is_lapsed);
            verdicts.push(match (original, copy) {
                (Dump::Value(one), Dump::Value(other))
                    if self.is_same_time(one.expiry, other.expiry)
                        && are_equal(&one.payload, &other.payload, until)
                        && !(are_darters && differ_in_joins(&one.payload, &other.payload)) =>
                {
                    Some(true)
                }
                (Dump::Unreadable(_), Dump::Unreadable(_) | Dump::Value(_))
                | (Dump::Value(_), Dump::Unreadable(_)) => None,
                _ => Some(is_gone(original, until) && is_gone(copy, until)),
            });
        }
        Ok(verdicts)
    }

    fn compare_pieces(&mut self, large: Weighed) -> Result<bool> {
        let Some(pieces) = Pieces::open(self.source, &large)? else {
            if large.bytes > self.source.max_reply_bytes(&large.key) {
                // No difference is known, and no copy is possible. The verdict names the key.
                self.notes.losses.add(dump::NO_ROOM.to_owned(), &large.key);
                return Ok(true);
            }
            return Ok(self.compare_dumps(&Batch::of(large))? == [Some(true)]);
        };
        self.notes.add_large(&large.key, &pieces);
        if !self.has_same_life(&large.key)? {
            return Ok(false);
        }
        match pieces.equals(self.source, self.target, horizon) {
            Err(Trouble::NoRoom) => {
                self.notes.losses.add(dump::NO_ROOM.to_owned(), &large.key);
                Ok(true)
            }
            is_equal => is_equal,
        }
    }

    /// True if a large value has the same expiry on both sides, and as far as its type shows that cheaply, the same length and state.
    pub(super) fn has_equal_outline(&mut self, large: &Weighed) -> Result<bool> {
        let mut compare = || {
            Ok(match Pieces::open(self.source, large)? {
                Some(pieces) => pieces.has_equal_outline(self.source, self.target)?,
                None => true,
            })
        };
        Ok(unless_replaced(compare())? && self.has_same_life(&large.key)?)
    }

    fn has_same_life(&mut self, key: &Key) -> Result<bool> {
        Ok(
            match (dump::life(self.source, key)?, dump::life(self.target, key)?) {
                (Life::Until(one), Life::Until(other)) => self.is_same_time(one, other),
                _ => false,
            },
        )
    }

    fn is_same_time(&self, one: Option<UnixMillis>, other: Option<UnixMillis>) -> bool {
        let is_exact =
            self.source.features.has_exact_expiries && self.target.features.has_exact_expiries;
        match one.zip(other) {
            Some((UnixMillis(one), UnixMillis(other))) if !is_exact => {
                one.abs_diff(other) <= TOLERANCE
            }
            _ => one == other,
        }
    }
}

/// A key that is replaced while it is compared counts as different.
pub(super) fn unless_replaced(is_equal: Result<bool>) -> Result<bool> {
    match is_equal {
        Err(Trouble::Replaced) => Ok(false),
        other => other,
    }
}

/// Returns the keys that do not exist on `side`. All `keys` must be of one database.
pub(super) fn missing(side: &mut Side, keys: Vec<Key>) -> Result<Vec<Key>> {
    if let Some(key) = keys.first()
        && !side.has_own_db(0, side.own_db(key.db))?
    {
        return Ok(keys);
    }
    let mut missing = Vec::new();
    for batch in keys.chunks(side.throttle.batch_keys()) {
        side.begin_batch(batch)?;
        batch
            .iter()
            .for_each(|key| side.send(key, &[b"EXISTS", &key.name]));
        for key in batch {
            if integer(side.reply()?)? == 0 {
                missing.push(key.clone());
            }
        }
        side.throttle.pay(batch.len() as u64);
    }
    Ok(missing)
}

/// A key of the target that the source lacks.
pub(super) struct Surplus {
    pub(super) key: Key,
    /// False if it has expired, so that no client sees the difference.
    pub(super) is_alive: bool,
}

pub(super) fn only_on_target(
    source: &mut Side,
    target: &mut Side,
    keys: Vec<Key>,
) -> Result<Vec<Surplus>> {
    let keys = missing(source, keys)?;
    let lives = dump::lives(target, &keys)?;
    let until = horizon();
    Ok(keys
        .into_iter()
        .zip(lives)
        .map(|(key, life)| Surplus {
            key,
            is_alive: life.lasts_beyond(until),
        })
        .collect())
}
