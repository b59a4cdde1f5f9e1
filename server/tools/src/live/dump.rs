//! Reads whole values with DUMP, in batches that the source has room for.

use super::pieces::{Kind, Pieces};
use super::side::Side;
use super::throttle::rate_units;
use super::types::{Hidden, hidden_in, row_named};
use super::{Key, Result, Trouble, series};
use crate::reach::reply::{bytes, fixed, integer, printable};
use data::resp::value::Value;
use engine::time::UnixMillis;
use persistence::rdb::payload::adopt;
use runtime::clock::unix_now;
use std::collections::VecDeque;

/// The assumed size of an element, if the server tells only their number.
const ELEMENT_BYTES: u64 = 256;
/// Number of elements that MEMORY USAGE looks at. Its default of 5 overlooks one large field among small ones. A value with more
/// elements is large in any case, so all others are weighed exactly, and none holds up the server for long.
pub(super) const SAMPLES: u64 = 100_000;
/// Number of times that a changing value is read in pieces before one DUMP reads it whole.
const ATTEMPTS_IN_PIECES: usize = 3;
/// Number of times that a key is read before a backup gives up on getting all its parts from one moment.
const ATTEMPTS_AT_ONE_MOMENT: usize = 20;
/// Milliseconds by which PTTL may fall during a DUMP without counting as changed.
const MAX_DUMP_MILLIS: i64 = 2000;
const TORN: &str =
    "perhaps the right expiries or open buckets of keys that changed during each read";
/// The loss of the values for which the source would evict many other keys.
pub(crate) const NO_ROOM: &str =
    "values that must be read whole, and exceed the room below the source's maxmemory";

/// A key with the estimated size of its value.
pub(crate) struct Weighed {
    pub(crate) key: Key,
    pub(crate) bytes: u64,
}

#[derive(Default)]
pub(crate) struct Sorted {
    pub(crate) small: VecDeque<Weighed>,
    /// These should be read in pieces.
    pub(crate) large: Vec<Weighed>,
}

/// Keys whose values are asked for at once.
pub(crate) struct Batch {
    pub(crate) keys: Vec<Key>,
    estimated_bytes: u64,
}

impl Batch {
    pub(crate) fn of(Weighed { key, bytes }: Weighed) -> Batch {
        Batch {
            keys: vec![key],
            estimated_bytes: bytes,
        }
    }
}

impl Sorted {
    /// Takes the next small keys, at least one.
    pub(crate) fn next_batch(&mut self, source: &mut Side) -> Result<Option<Batch>> {
        source.look_at_memory()?;
        let Some(mut batch) = self.small.pop_front().map(Batch::of) else {
            return Ok(None);
        };
        let max_bytes = source.throttle.batch_bytes();
        while batch.keys.len() < source.throttle.batch_values()
            && self
                .small
                .front()
                .is_some_and(|next| batch.estimated_bytes + next.bytes <= max_bytes)
            && let Some(next) = self.small.pop_front()
        {
            batch.keys.push(next.key);
            batch.estimated_bytes += next.bytes;
        }
        Ok(Some(batch))
    }

    /// As [`Sorted::next_batch`], and then each large key as a batch of its own.
    pub(crate) fn next_batch_of_any(&mut self, source: &mut Side) -> Result<Option<Batch>> {
        Ok(self
            .next_batch(source)?
            .or_else(|| self.large.pop().map(Batch::of)))
    }
}

pub(crate) enum Dump {
    Missing,
    /// The server refuses it or has no room for it, or Darter does not know its format. Names the kind of such values.
    Unreadable(String),
    Value(Dumped),
}

impl Dump {
    fn of(payload: Vec<u8>, expiry: Option<UnixMillis>) -> Dump {
        Dump::Value(Dumped {
            payload,
            expiry,
            related: Vec::new(),
            lacks: None,
        })
    }
}

pub(crate) struct Dumped {
    pub(crate) payload: Vec<u8>,
    pub(crate) expiry: Option<UnixMillis>,
    /// The names of the keys that a write to this one may also change.
    pub(crate) related: Vec<Vec<u8>>,
    /// The kind of state that the payload lacks, as the server does not tell it.
    pub(crate) lacks: Option<&'static str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Life {
    Gone,
    Until(Option<UnixMillis>),
}

impl Life {
    /// False also for a key that has expired, and is not removed yet.
    pub(crate) fn lasts_beyond(self, time: UnixMillis) -> bool {
        matches!(self, Life::Until(expiry) if expiry.is_none_or(|expiry| expiry > time))
    }
}

/// The replies to TYPE.
pub(crate) fn types(side: &mut Side, keys: &[Key]) -> Result<Vec<Vec<u8>>> {
    for key in keys {
        side.send(key, &[b"TYPE", &key.name]);
    }
    keys.iter().map(|_| bytes(side.reply()?)).collect()
}

/// Estimates in bytes. A key that is gone, or has another type by now, gets 0.
pub(super) fn sizes(side: &mut Side, keys: &[Key]) -> Result<Vec<u64>> {
    let mut units = vec![1; keys.len()];
    if side.features.has_memory_usage {
        let samples = SAMPLES.to_string();
        let word_count = if side.features.has_samples { 5 } else { 3 };
        for key in keys {
            let words: [&[u8]; 5] = [
                b"MEMORY",
                b"USAGE",
                &key.name,
                b"SAMPLES",
                samples.as_bytes(),
            ];
            side.send(key, &words[..word_count]);
        }
    } else {
        for ((name, key), unit) in types(side, keys)?.iter().zip(keys).zip(&mut units) {
            let kind = row_named(name).and_then(|row| row.pieces);
            if kind != Some(Kind::String) {
                *unit = ELEMENT_BYTES;
            }
            side.send(
                key,
                &[kind.map_or(b"EXISTS", Kind::length_command), &key.name],
            );
        }
    }
    let mut size = |unit: &u64| {
        Ok(integer(side.reply()?)
            .map_or(0, i64::unsigned_abs)
            .saturating_mul(*unit))
    };
    units.iter().map(&mut size).collect()
}

/// Begins the work on at most [`super::throttle::Throttle::batch_keys`] keys.
pub(crate) fn sort_by_size(side: &mut Side, keys: Vec<Key>) -> Result<Sorted> {
    side.begin_batch(&keys)?;
    let mut sorted = Sorted::default();
    for (bytes, key) in sizes(side, &keys)?.into_iter().zip(keys) {
        if bytes >= side.throttle.large_bytes() {
            sorted.large.push(Weighed { key, bytes });
        } else {
            sorted.small.push_back(Weighed { key, bytes });
        }
    }
    Ok(sorted)
}

/// Asks for values, which [`receive`] then returns. DUMP comes last: a server evicts keys before a command, if a reply waits.
pub(crate) fn request(side: &mut Side, batch: &Batch) -> Result<()> {
    for key in &batch.keys {
        request_life(side, key);
        side.send(key, &[b"DUMP", &key.name]);
    }
    side.flush()
}

/// The replies about one key.
struct Reading {
    life: Life,
    /// The reply to DUMP.
    reply: Value,
}

pub(crate) fn receive(side: &mut Side, batch: &Batch) -> Result<Vec<Dump>> {
    let mut readings = Vec::new();
    for _ in &batch.keys {
        readings.push(Reading {
            life: receive_life(side)?,
            reply: side.reply()?,
        });
    }
    dumps_of(side, batch, readings)
}

fn dumps_of(side: &mut Side, batch: &Batch, readings: Vec<Reading>) -> Result<Vec<Dump>> {
    let mut dumps = Vec::new();
    let mut real_bytes = 0;
    let mut units = 0;
    for Reading { life, reply } in readings {
        let size = reply.text().map_or(0, <[u8]>::len) as u64;
        real_bytes += size;
        units += rate_units(size);
        dumps.push(match (reply, life) {
            (Value::Null, _) | (_, Life::Gone) => Dump::Missing,
            (Value::Error(why), _) => {
                // The rest of the error may name the key.
                let code = why.split(|byte| *byte == b' ').next().unwrap_or_default();
                Dump::Unreadable(format!("values whose DUMP fails with {}", printable(code)))
            }
            (reply, Life::Until(expiry)) => adopt(bytes(reply)?)
                .map_or_else(Dump::Unreadable, |payload| Dump::of(payload, expiry)),
        });
    }
    let with_rules = batch
        .keys
        .iter()
        .zip(&mut dumps)
        .filter_map(|(key, dump)| match dump {
            Dump::Value(dumped) if hidden_in(&dumped.payload) == Hidden::Rules => {
                Some((key, dumped))
            }
            _ => None,
        });
    series::add_rules(side, with_rules.collect())?;
    side.throttle
        .note_weight(batch.keys.len(), batch.estimated_bytes, real_bytes);
    side.throttle.pay(units);
    Ok(dumps)
}

fn lacks_room(side: &Side, batch: &Batch) -> bool {
    matches!(&batch.keys[..], [key] if batch.estimated_bytes > side.max_reply_bytes(key))
}

/// The values of a batch, in the order of its keys. The caller must read a key again that has changed meanwhile.
pub(crate) fn read(side: &mut Side, batch: &Batch) -> Result<Vec<Dump>> {
    if lacks_room(side, batch) {
        return Ok(vec![Dump::Unreadable(NO_ROOM.to_owned())]);
    }
    request(side, batch)?;
    receive(side, batch)
}

/// As [`read`], for a caller that learns of no changes: a key's value, expiry and rules are all of one moment.
pub(crate) fn read_atomically(side: &mut Side, batch: &Batch) -> Result<Vec<Dump>> {
    if lacks_room(side, batch) {
        return Ok(vec![Dump::Unreadable(NO_ROOM.to_owned())]);
    }
    let mut dumps = Vec::from_iter(batch.keys.iter().map(|_| Dump::Missing));
    let mut pending = Vec::from_iter(0..batch.keys.len());
    for _ in 0..ATTEMPTS_AT_ONE_MOMENT {
        let rest = Batch {
            keys: pending
                .iter()
                .map(|index| batch.keys[*index].clone())
                .collect(),
            estimated_bytes: batch.estimated_bytes,
        };
        let found = match read_in_transactions(side, &rest)? {
            Some(found) => found,
            None => read_between_expiries(side, &rest)?,
        };
        for (index, mut dump) in std::mem::take(&mut pending).into_iter().zip(found) {
            if let Dump::Value(new) = &mut dump {
                // Rules are read after the samples, so only a second read shows that no sample came in between.
                let is_confirmed = new.related.is_empty()
                    || matches!(&dumps[index], Dump::Value(old) if old.payload == new.payload);
                if !is_confirmed || new.lacks == Some(TORN) {
                    new.lacks = Some(TORN);
                    pending.push(index);
                }
            }
            dumps[index] = dump;
        }
        if pending.is_empty() {
            break;
        }
    }
    Ok(dumps)
}

/// None if a server refuses them. A full Redis that can't evict queues no command.
fn read_in_transactions(side: &mut Side, batch: &Batch) -> Result<Option<Vec<Dump>>> {
    if side.features.refuses_transactions {
        return Ok(None);
    }
    for key in &batch.keys {
        side.send(key, &[b"MULTI"]);
        request_life(side, key);
        side.send(key, &[b"DUMP", &key.name]);
        side.send(key, &[b"EXEC"]);
    }
    let mut readings = Vec::new();
    for _ in &batch.keys {
        // EXEC fails if one of the three commands before it was refused.
        for _ in 0..3 {
            side.reply()?;
        }
        match fixed::<2>(side.reply()?) {
            Ok([Value::Integer(expiry), reply]) => readings.push(Reading {
                life: life_of(side, expiry),
                reply,
            }),
            _ => side.features.refuses_transactions = true,
        }
    }
    if side.features.refuses_transactions {
        return Ok(None);
    }
    dumps_of(side, batch, readings).map(Some)
}

/// Marks a value as [`TORN`] if its expiries before and after the DUMP differ.
fn read_between_expiries(side: &mut Side, batch: &Batch) -> Result<Vec<Dump>> {
    for key in &batch.keys {
        request_life(side, key);
        side.send(key, &[b"DUMP", &key.name]);
        request_life(side, key);
    }
    let mut readings = Vec::new();
    let mut torn = Vec::new();
    for index in 0..batch.keys.len() {
        let before = integer(side.reply()?)?;
        let reply = side.reply()?;
        let after = integer(side.reply()?)?;
        let has_only_aged = !side.features.has_exact_expiries
            && (0..=before).contains(&after)
            && before - after <= MAX_DUMP_MILLIS;
        if before != after && !has_only_aged {
            torn.push(index);
        }
        readings.push(Reading {
            life: life_of(side, after),
            reply,
        });
    }
    let mut dumps = dumps_of(side, batch, readings)?;
    for index in torn {
        if let Dump::Value(dumped) = &mut dumps[index] {
            dumped.lacks = Some(TORN);
        }
    }
    Ok(dumps)
}

/// A whole value, as it was at one moment. If the source has no room for its DUMP, it is read in pieces, unless it keeps changing.
pub(crate) fn read_large(side: &mut Side, large: Weighed) -> Result<Dump> {
    side.look_at_memory()?;
    for _ in 0..ATTEMPTS_IN_PIECES {
        if side.throttle.has_room_for(large.bytes)
            || !is_done(side.ask(&large.key, &[b"WATCH", &large.key.name])?)
        {
            break;
        }
        // A new connection watches nothing.
        let reconnects = side.reconnects();
        let payload = match Pieces::open(side, &large)
            .and_then(|pieces| pieces.map_or(Ok(None), |pieces| pieces.payload(side)))
        {
            Err(Trouble::Replaced | Trouble::NoRoom) => None,
            other => other?,
        };
        let life = life(side, &large.key)?;
        let is_unchanged = is_done(side.ask(&large.key, &[b"MULTI"])?)
            && matches!(side.ask(&large.key, &[b"EXEC"])?, Value::Array(_))
            && side.reconnects() == reconnects;
        match (payload, life) {
            (Some(payload), Life::Until(expiry)) if is_unchanged => {
                return Ok(Dump::of(payload, expiry));
            }
            (Some(_), Life::Until(_)) => {}
            _ => break,
        }
    }
    Ok(read_atomically(side, &Batch::of(large))?.remove(0))
}

fn is_done(reply: Value) -> bool {
    reply.text() == Some(b"OK")
}

pub(crate) fn life(side: &mut Side, key: &Key) -> Result<Life> {
    request_life(side, key);
    receive_life(side)
}

pub(crate) fn lives(side: &mut Side, keys: &[Key]) -> Result<Vec<Life>> {
    keys.iter().for_each(|key| request_life(side, key));
    keys.iter().map(|_| receive_life(side)).collect()
}

fn request_life(side: &mut Side, key: &Key) {
    let command: &[u8] = if side.features.has_exact_expiries {
        b"PEXPIRETIME"
    } else {
        b"PTTL"
    };
    side.send(key, &[command, &key.name]);
}

fn receive_life(side: &mut Side) -> Result<Life> {
    let reply = integer(side.reply()?)?;
    Ok(life_of(side, reply))
}

fn life_of(side: &Side, reply: i64) -> Life {
    match reply {
        ..-1 => Life::Gone,
        -1 => Life::Until(None),
        at if side.features.has_exact_expiries => Life::Until(Some(UnixMillis(at))),
        left => Life::Until(Some(UnixMillis(unix_now().0.saturating_add(left)))),
    }
}
