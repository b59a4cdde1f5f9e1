//! Reads whole values with DUMP, in batches whose replies have a bounded size.

use super::pieces::Kind;
use super::reply::{bytes, integer, printable};
use super::series::with_rules;
use super::side::Side;
use super::{Key, Result};
use data::resp::value::Value;
use engine::time::UnixMillis;
use persistence::rdb::payload::adopt;
use runtime::clock::unix_now;

/// Size in bytes from which a value is read in pieces, as its DUMP would hold up the server's other clients.
const LARGE: u64 = 1 << 20;
const BATCH_BYTES: u64 = 8 << 20;
/// The assumed size of an element, if the server tells only their number.
const ELEMENT_BYTES: u64 = 256;

#[derive(Default)]
pub(crate) struct Sorted {
    pub(crate) batches: Vec<Vec<Key>>,
    pub(crate) large: Vec<Key>,
}

impl Sorted {
    /// The batches, and then each large key as a batch of its own.
    pub(crate) fn all_batches(&self) -> impl Iterator<Item = &[Key]> {
        self.batches
            .iter()
            .map(Vec::as_slice)
            .chain(self.large.chunks(1))
    }
}

pub(crate) enum Dump {
    Missing,
    /// The server refuses it, or Darter does not know its format. Names the kind of such values.
    Unreadable(String),
    Value {
        payload: Vec<u8>,
        expiry: Option<UnixMillis>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Life {
    Gone,
    Until(Option<UnixMillis>),
}

/// The replies to TYPE.
pub(crate) fn types(side: &mut Side, keys: &[Key]) -> Result<Vec<Vec<u8>>> {
    for key in keys {
        side.send(key, &[b"TYPE", &key.name]);
    }
    keys.iter().map(|_| bytes(side.reply()?)).collect()
}

/// Estimates in bytes. A key that is gone, or has another type by now, gets 0.
fn sizes(side: &mut Side, keys: &[Key]) -> Result<Vec<u64>> {
    let mut units = vec![1; keys.len()];
    if side.has_memory_usage {
        for key in keys {
            side.send(key, &[b"MEMORY", b"USAGE", &key.name]);
        }
    } else {
        for ((name, key), unit) in types(side, keys)?.iter().zip(keys).zip(&mut units) {
            let kind = Kind::named(name);
            if kind != Some(Kind::String) {
                *unit = ELEMENT_BYTES;
            }
            side.send(
                key,
                &[kind.map_or(b"EXISTS", Kind::length_command), &key.name],
            );
        }
    }
    units
        .iter()
        .map(|unit| {
            Ok(integer(side.reply()?)
                .map_or(0, i64::unsigned_abs)
                .saturating_mul(*unit))
        })
        .collect()
}

pub(crate) fn sort_by_size(side: &mut Side, keys: Vec<Key>) -> Result<Sorted> {
    let mut sorted = Sorted::default();
    let mut room = 0;
    for (size, key) in sizes(side, &keys)?.into_iter().zip(keys) {
        match sorted.batches.last_mut() {
            _ if size >= LARGE => sorted.large.push(key),
            Some(batch) if size <= room => {
                batch.push(key);
                room -= size;
            }
            _ => {
                sorted.batches.push(vec![key]);
                room = BATCH_BYTES - size;
            }
        }
    }
    Ok(sorted)
}

/// Asks for values. [`receive`] then returns one after the other.
pub(crate) fn request(side: &mut Side, keys: &[Key]) -> Result<()> {
    side.pace(keys.len());
    side.rules.expect(keys);
    for key in keys {
        side.send(key, &[b"DUMP", &key.name]);
        request_life(side, key);
    }
    side.flush()
}

pub(crate) fn receive(side: &mut Side) -> Result<Dump> {
    let dumped = side.reply()?;
    let info = side.rules.info_for(&dumped, &side.endpoint)?;
    let complete = |payload| match info {
        Some(info) => with_rules(payload, info)
            .ok_or_else(|| "time series whose rules TS.INFO does not tell".to_owned()),
        None => Ok(payload),
    };
    Ok(match (dumped, receive_life(side)?) {
        (Value::Null, _) | (_, Life::Gone) => Dump::Missing,
        (Value::Error(why), _) => {
            // The rest of the error may name the key.
            let code = why.split(|byte| *byte == b' ').next().unwrap_or_default();
            Dump::Unreadable(format!("values whose DUMP fails with {}", printable(code)))
        }
        (reply, Life::Until(expiry)) => adopt(bytes(reply)?)
            .and_then(complete)
            .map_or_else(Dump::Unreadable, |payload| Dump::Value { payload, expiry }),
    })
}

pub(crate) fn life(side: &mut Side, key: &Key) -> Result<Life> {
    request_life(side, key);
    receive_life(side)
}

fn request_life(side: &mut Side, key: &Key) {
    side.send(
        key,
        &[
            if side.has_exact_expiries {
                b"PEXPIRETIME"
            } else {
                b"PTTL"
            },
            &key.name,
        ],
    );
}

fn receive_life(side: &mut Side) -> Result<Life> {
    Ok(match integer(side.reply()?)? {
        ..-1 => Life::Gone,
        -1 => Life::Until(None),
        at if side.has_exact_expiries => Life::Until(Some(UnixMillis(at))),
        left => Life::Until(Some(UnixMillis(unix_now().0.saturating_add(left)))),
    })
}
