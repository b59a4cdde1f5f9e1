//! The numbers of a side's keys, as its servers count them: for each selected database, and for each slot.

use super::scan::Scanner;
use super::side::Side;
use super::{Result, Trouble};
use crate::reach::Answer;
use crate::reach::client::text_of;
use crate::reach::reply::{counts, integer};
use cluster::slots::{Slot, SlotSet};
use data::ordered::OrderedMap;
use data::resp::info::{field, part};
use data::resp::value::Value;

/// The highest database that is tried if INFO does not list them.
const LAST_TRIED_DATABASE: u32 = 1 << 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Count {
    /// With the keys that have expired, and are not removed yet.
    pub(crate) keys: u64,
    /// The keys without an expiry. None if a server does not tell.
    pub(crate) lasting: Option<u64>,
}

impl Count {
    pub(crate) const EMPTY: Count = Count {
        keys: 0,
        lasting: Some(0),
    };
}

/// The selected databases that have keys, by their numbers on the source.
pub(crate) fn databases(side: &mut Side) -> Result<OrderedMap<u32, Count>> {
    let mut all = OrderedMap::new();
    for node in side.nodes() {
        let info = side
            .info(node, "keyspace")?
            .filter(|info| info.contains("# Keyspace"));
        for own in own_databases(side, node, info.as_deref())? {
            let Some(db) = side.selected_db(own) else {
                continue;
            };
            side.send_to(node, db, &[b"DBSIZE"]);
            let count = count_of(side.reply()?, info.as_deref(), own)?;
            if count.keys > 0 {
                let sum = all.entry(db).or_insert(Count::EMPTY);
                sum.keys = sum.keys.saturating_add(count.keys);
                sum.lasting = sum
                    .lasting
                    .zip(count.lasting)
                    .map(|(sum, more)| sum.saturating_add(more));
            }
        }
    }
    Ok(all)
}

/// The databases of a node that may have keys. On `plain-port`, INFO shows only the keys of one node, so 0 is always among them.
fn own_databases(side: &mut Side, node: usize, info: Option<&str>) -> Result<Vec<u32>> {
    let mut found = vec![0];
    match info {
        Some(info) => found.extend(
            counts(info, "db")
                .filter_map(|(db, _)| db.parse().ok())
                .filter(|db: &u32| *db != 0),
        ),
        None => {
            for own in 1..=LAST_TRIED_DATABASE {
                if side.selected_db(own).is_none() {
                    continue;
                }
                if !side.has_own_db(node, own)? {
                    break;
                }
                found.push(own);
            }
            if found.last() == Some(&LAST_TRIED_DATABASE) {
                return Err(Trouble::Final(format!(
                    "{} has too many databases to try them all: allow this user INFO",
                    side.address(node)
                )));
            }
        }
    }
    Ok(found)
}

/// INFO may also count keys that have moved to another node, and wait for their deletion. So DBSIZE decides.
fn count_of(size: Value, info: Option<&str>, own: u32) -> Result<Count> {
    let listed = info.map(|info| {
        let line = field(info, &format!("db{own}")).unwrap_or("keys=0,expires=0");
        ["keys", "expires"].map(|name| part(line, name)?.parse::<u64>().ok())
    });
    let [listed_keys, expiring] = listed.unwrap_or_default();
    let keys = match integer(size) {
        Ok(keys) => keys.unsigned_abs(),
        Err(trouble) => listed_keys.ok_or(trouble)?,
    };
    Ok(Count {
        keys,
        lasting: expiring
            .filter(|_| listed_keys == Some(keys))
            .map(|expiring| keys.saturating_sub(expiring)),
    })
}

pub(crate) fn total(databases: &OrderedMap<u32, Count>) -> u64 {
    databases
        .values()
        .fold(0, |sum, count| sum.saturating_add(count.keys))
}

/// The number of keys in all selected databases.
pub(crate) fn count_keys(side: &mut Side) -> Result<u64> {
    Ok(total(&databases(side)?))
}

/// The number of the selected keys. If only some names are selected, this lists all keys.
pub(crate) fn count_selected(side: &mut Side) -> Result<u64> {
    if !side.selection.filters_names() {
        return count_keys(side);
    }
    let mut scanner = Scanner::begin(side)?;
    let mut count = 0;
    while let Some(keys) = scanner.next(side)? {
        count += keys.len() as u64;
    }
    Ok(count)
}

/// The number of keys in each slot of a cluster, as its owner counts them. Slots that are not `wanted` get 0.
pub(crate) fn slots(side: &mut Side, wanted: &SlotSet) -> Result<Answer<Vec<u64>>, Trouble> {
    // Valkey counts the selected database, and a cluster of Darter has only the first.
    let db = side.selection.source_db(0).unwrap_or(0);
    let mut all = vec![0; Slot::COUNT as usize];
    for node in side.nodes() {
        let slots = Vec::from_iter(
            side.slots(node)
                .iter()
                .flat_map(|owned| Vec::from_iter(owned.intersection(wanted).iter())),
        );
        // The first is asked alone, so that a refusal is not repeated thousands of times in the server's statistics.
        let (first, rest) = slots.split_at(slots.len().min(1));
        for batch in [first]
            .into_iter()
            .chain(rest.chunks(side.throttle.batch_questions()))
        {
            for slot in batch {
                side.send_to(
                    node,
                    db,
                    &[
                        b"CLUSTER",
                        b"COUNTKEYSINSLOT",
                        slot.index().to_string().as_bytes(),
                    ],
                );
            }
            let replies = batch
                .iter()
                .map(|_| side.reply())
                .collect::<Result<Vec<_>>>()?;
            for (slot, reply) in batch.iter().zip(replies) {
                match reply {
                    Value::Integer(keys) => all[slot.index()] = keys.unsigned_abs(),
                    other => return Ok(Answer::Refused(text_of(other).unwrap_or_else(|why| why))),
                }
            }
        }
    }
    Ok(Answer::Given(all))
}
