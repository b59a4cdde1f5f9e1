//! Compares the values of two payloads, which different servers may have encoded in different ways.

use super::format::{ValueType, Version};
use super::payload::{Check, decode, dump, verify};
use super::values::module_type;
use engine::hyperloglog;
use engine::ordered::ColdSort;
use engine::series::rule::{OpenBucket, Rule};
use engine::time::UnixMillis;
use engine::value::collection::Variant;
use engine::value::series::Series;
use engine::value::stream::Stream;
use engine::value::stream::group::Group;
use engine::value::stream::producers::Producers;
use engine::value::{Type, ValueRef};
use std::ops::Bound;

/// Milliseconds by which the times of deliveries may differ. A copy in pieces computes them from idle times, which are
/// late by the delay of a reply.
const TIME_TOLERANCE: u64 = 2000;

/// An element of a value, with all that belongs to it.
type Row = Vec<Vec<u8>>;

/// True if both have the same elements at the time `now`, with the expiries of fields, the state of consumer groups and producers,
/// and the open buckets of rules. A payload that can't be read equals only its own bytes.
pub fn are_equal(one: &[u8], other: &[u8], now: UnixMillis) -> bool {
    if verify(one, Check::Length).ok() == verify(other, Check::Length).ok() {
        return true;
    }
    let (Ok(one), Ok(other)) = (decode(one), decode(other)) else {
        return false;
    };
    let (one, other) = (one.as_ref(), other.as_ref());
    one.value_type() == other.value_type()
        && rows(one, now).is_some_and(|found| rows(other, now) == Some(found))
        && delivery_times(one)
            .iter()
            .zip(delivery_times(other))
            .all(|(one, other)| one.0.abs_diff(other.0) <= TIME_TOLERANCE)
}

/// True for two t-digests that have joined their centroids differently. Even if they [are equal](are_equal) now, their estimates may
/// drift apart after further additions. Only Darter keeps this state through DUMP and RESTORE.
pub fn differ_in_joins(one: &[u8], other: &[u8]) -> bool {
    // Servers may compress their payloads, or give them different versions.
    let uniform = |payload: &[u8]| {
        let value = payload.strip_prefix(&[ValueType::Module.code()])?;
        if module_type(value) != Some(Type::TDigest) {
            return None;
        }
        Some(dump(decode(payload).ok()?.as_ref(), Version::NEWEST, false))
    };
    one != other && uniform(one) != uniform(other)
}

/// The times from which the pending entries of a stream count as idle. Workers take over jobs by them.
/// The times of consumers don't count: an empty read changes them, and is not replicated.
fn delivery_times(value: ValueRef<'_>) -> Vec<UnixMillis> {
    let mut times = Vec::new();
    if let ValueRef::Stream(stream) = value {
        for group in stream.groups() {
            let owned = group
                .pending()
                .iter()
                .filter(|(_, entry)| !entry.is_released());
            times.extend(owned.map(|(_, entry)| entry.delivered));
        }
    }
    times
}

/// True for a hash whose fields have all expired by `now`. Its server may still dump it, but no client sees it.
pub fn has_expired(payload: &[u8], now: UnixMillis) -> bool {
    decode(payload).is_ok_and(|value| {
        matches!(value.as_ref(), ValueRef::Hash(_))
            && rows(value.as_ref(), now).is_some_and(|rows| rows.is_empty())
    })
}

fn rows(value: ValueRef<'_>, now: UnixMillis) -> Option<Vec<Row>> {
    let mut rows = Vec::new();
    match value {
        ValueRef::List(list) => list
            .inspect_nodes(|node| {
                rows.extend(node.elements().map(|element| vec![element.to_vec()]))
            })
            .ok()?,
        ValueRef::Set(set) => {
            rows.extend(set.iter().map(|member| vec![member.to_vec()]));
            rows.cold_sort();
        }
        // Adding 0 removes the sign of a zero, which some encodings don't keep.
        ValueRef::SortedSet(set) => rows.extend(
            set.iter()
                .map(|(member, score)| vec![member.to_vec(), text(score + 0.0)]),
        ),
        ValueRef::Hash(hash) => {
            hash.for_each_timed(&mut |field, value, expiry| {
                if expiry.is_none_or(|expiry| expiry > now) {
                    rows.push(vec![field.to_vec(), value.to_vec(), text(expiry)]);
                }
            });
            rows.cold_sort();
        }
        ValueRef::Paged(paged) => {
            let contents = paged.contents.common();
            contents
                .describe(&mut |part| rows.push(vec![part.to_vec()]))
                .ok()?;
            rows.extend(Series::of(value).map(open_buckets));
        }
        ValueRef::Stream(stream) => return stream_rows(stream, now),
        ValueRef::VectorSet(set) => rows.extend(set.from(Bound::Unbounded).map(|member| {
            vec![
                member.name.to_vec(),
                member.element.vector.bytes.to_vec(),
                member.element.attributes.to_vec(),
            ]
        })),
        ValueRef::String(string) => rows.push(vec![string.with_bytes(uniform_string)]),
        ValueRef::Json(_) | ValueRef::Suggestions(_) => {
            rows.push(vec![dump(value, Version::NEWEST, false)])
        }
    }
    Some(rows)
}

/// Makes a HyperLogLog dense, and removes its cached count. PFDEBUG and PFCOUNT change these without an event.
fn uniform_string(string: &[u8]) -> Vec<u8> {
    let mut bytes = string.to_vec();
    if hyperloglog::make_dense(&mut bytes).is_ok() {
        hyperloglog::remember(&mut bytes, 0);
    }
    bytes
}

/// The bounds and results of the open buckets, and for a mean the number of its samples.
fn open_buckets(series: &Series) -> Row {
    let rules = series.settings().rules().iter();
    let describe = |(rule, bucket): (&Rule, &Option<OpenBucket>)| {
        text(bucket.map(|bucket| (bucket.span.from, rule.result(&bucket), bucket.totals.count)))
    };
    rules.zip(series.buckets()).map(describe).collect()
}

/// The settings of IDMP, and the tokens that are still in force.
fn producer_rows(producers: &Producers, now: UnixMillis) -> Vec<Row> {
    let mut rows = Vec::new();
    for (name, records) in producers.iter() {
        let valid = records
            .iter()
            .filter(|(token, _)| producers.find(name, token, now).is_some());
        rows.extend(valid.map(|(token, id)| vec![name.to_vec(), token.to_vec(), text(id)]));
    }
    rows.cold_sort();
    rows.push(vec![text(producers.retention)]);
    rows
}

fn stream_rows(stream: &Stream, now: UnixMillis) -> Option<Vec<Row>> {
    let counters = stream.summary().counters;
    let mut rows = vec![vec![
        text(counters.last_id),
        text(counters.max_deleted),
        text(counters.entries_added),
        text(stream.summary().entries),
    ]];
    stream
        .inspect_entries(|entry| {
            let mut row = vec![text(entry.id)];
            entry.each(|part| row.push(part.to_vec()));
            rows.push(row);
        })
        .ok()?;
    rows.extend(stream.groups().flat_map(group_rows));
    rows.extend(producer_rows(
        stream.producers().unwrap_or(&Producers::default()),
        now,
    ));
    Some(rows)
}

fn group_rows(group: &Group) -> [Row; 3] {
    let mut consumers: Row = group
        .consumers()
        .iter()
        .map(|consumer| consumer.name().to_vec())
        .collect();
    consumers.cold_sort();
    let pending = group.pending().iter().flat_map(|(id, entry)| {
        [
            text(id),
            group.owner(entry).to_vec(),
            text(entry.deliveries),
        ]
    });
    [
        vec![
            group.name().to_vec(),
            text(group.last_delivered),
            text(group.entries_read),
        ],
        consumers,
        pending.collect(),
    ]
}

fn text(value: impl std::fmt::Debug) -> Vec<u8> {
    format!("{value:?}").into_bytes()
}
