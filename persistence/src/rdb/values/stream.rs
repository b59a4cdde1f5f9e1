//! Streams in the RDB format.
//!
//! ```text
//! stream     nodes | node .. | entries | last id | first id* | greatest deleted id* | entries added* | groups | group ..
//!            | producers***
//! node       string of 16 bytes: the first id, high bytes first | listpack
//! group      name | last delivered id | entries read* | pending | pending entry .. | consumers | consumer ..
//!            | handed back**** | id in 16 bytes ..
//! pending    id in 16 bytes, high bytes first | last delivery, i64, LE | deliveries
//! consumer   name | seen, i64, LE | active, i64, LE** | pending | id in 16 bytes ..
//!
//! id         milliseconds | sequence number         as two numbers, unless stated otherwise
//! *          since StreamListpacks2
//! **         since StreamListpacks3; -1 for never
//! ***        since StreamListpacks4: ids that producers sent, used to detect duplicates. No command here uses them, so they
//!            are skipped.
//! ****       since StreamListpacks5: pending entries without a consumer. Groups here cannot have any, so they are an error.
//! ```
//!
//! StreamListpacks2, which Redis 7.0 reads, has no place for the active times. They follow the value, see [`ActiveTimes`].

use std::iter::once;

use super::active_times::{self, ActiveTimes};
use super::{Fault, FaultKind, Reader, ValueType, Version, Writer, listpack};
use crate::rdb::skip::{has_active_times, producers};
use engine::time::UnixMillis;
use engine::value::collection::Collection;
use engine::value::stream::Stream;
use engine::value::stream::group::{Deliveries, Group};
use engine::value::stream::id::StreamId;
use engine::value::stream::node::Node;
use engine::value::stream::past::Part;
use engine::value::stream::stored::Counters;

/// Stored number of entries that a group has read, if it is unknown.
const UNKNOWN: u64 = u64::MAX;
/// Size in bytes of an id that is not stored as two numbers.
const RAW_ID: usize = 16;

pub(super) fn layout(version: Version) -> ValueType {
    if version >= ValueType::StreamListpacks3.since() {
        ValueType::StreamListpacks3
    } else {
        ValueType::StreamListpacks2
    }
}

pub(super) fn write(stream: &Stream, writer: &mut Writer<'_>) {
    writer.number(stream.nodes().len() as u64);
    let nodes = stream.nodes().iter();
    let nodes = nodes.map(|(first, node)| Part::Node(first, node));
    let summary = once(Part::Summary(stream.summary()));
    let parts = nodes.chain(summary).chain(stream.groups().map(Part::Group));
    let mut times = ActiveTimes::default();
    parts.for_each(|part| write_part(part, &mut times, writer));
    times.write(writer);
}

pub(super) fn write_part(part: Part<'_>, times: &mut ActiveTimes, writer: &mut Writer<'_>) {
    match part {
        Part::Node(first, node) => {
            writer.number(RAW_ID as u64);
            writer.raw(&raw_id(first));
            writer.string(node.bytes());
        }
        Part::Summary(summary) => {
            writer.number(summary.entries);
            write_id(summary.counters.last_id, writer);
            write_id(summary.first_id, writer);
            write_id(summary.counters.max_deleted, writer);
            writer.number(summary.counters.entries_added);
            writer.number(summary.groups as u64);
        }
        Part::Group(group) => {
            if layout(writer.version()) == ValueType::StreamListpacks2 {
                times.add(group);
            }
            write_group(group, writer);
        }
    }
}

fn write_group(group: &Group, writer: &mut Writer<'_>) {
    writer.string(group.name());
    write_id(group.last_delivered, writer);
    writer.number(group.entries_read.unwrap_or(UNKNOWN));
    writer.number(group.pending().len() as u64);
    for (id, pending) in group.pending().iter() {
        writer.raw(&raw_id(id));
        writer.millis(pending.delivered.0);
        writer.number(pending.deliveries);
    }
    let consumers = group.consumers();
    writer.number(consumers.len() as u64);
    for consumer in consumers.iter() {
        writer.string(consumer.name());
        writer.millis(consumer.seen.0);
        if layout(writer.version()) == ValueType::StreamListpacks3 {
            writer.millis(consumer.active.map_or(-1, |at| at.0));
        }
        writer.number(consumer.pending.len() as u64);
        for (id, ()) in consumer.pending.iter() {
            writer.raw(&raw_id(id));
        }
    }
}

fn raw_id(id: StreamId) -> [u8; RAW_ID] {
    (u128::from(id.ms) << 64 | u128::from(id.seq)).to_be_bytes()
}

fn write_id(id: StreamId, writer: &mut Writer<'_>) {
    writer.number(id.ms);
    writer.number(id.seq);
}

pub(super) fn read(layout: ValueType, reader: &mut Reader<'_>) -> Result<Stream, Fault> {
    let nodes = read_nodes(reader)?;
    let fault = reader.fault(FaultKind::Stream);
    let len = reader.number()?;
    let last_id = id(reader)?;
    let counters = if layout == ValueType::StreamListpacks {
        Counters {
            last_id,
            max_deleted: StreamId::MIN,
            entries_added: len,
        }
    } else {
        // The first id is redundant: it follows from the nodes.
        id(reader)?;
        Counters {
            last_id,
            max_deleted: id(reader)?,
            entries_added: reader.number()?,
        }
    };
    let mut stream = Stream::from_nodes(nodes, counters).ok_or(fault)?;
    if stream.len() as u64 != len {
        return Err(fault);
    }
    for _ in 0..reader.count(5)? {
        let fault = reader.fault(FaultKind::Group);
        let group = read_group(layout, reader, &stream)?;
        if !stream.add_group(group) {
            return Err(fault);
        }
    }
    if let ValueType::StreamListpacks4 | ValueType::StreamListpacks5 = layout {
        producers(reader)?;
    }
    if layout == ValueType::StreamListpacks2 {
        active_times::read(reader, &mut stream)?;
    }
    Ok(stream)
}

fn read_nodes(reader: &mut Reader<'_>) -> Result<Vec<(StreamId, Node)>, Fault> {
    let count = reader.count(RAW_ID + 1)?;
    let mut nodes = Vec::with_capacity(count);
    for _ in 0..count {
        let fault = reader.fault(FaultKind::Stream);
        let first = reader.string()?;
        let first = <[u8; RAW_ID]>::try_from(&*first).map_err(|_| fault)?;
        let node = Node::from_listpack(listpack(reader)?).ok_or(fault)?;
        nodes.push((from_raw(first), node));
    }
    Ok(nodes)
}

fn from_raw(id: [u8; RAW_ID]) -> StreamId {
    let id = u128::from_be_bytes(id);
    StreamId::new((id >> 64) as u64, id as u64)
}

fn id(reader: &mut Reader<'_>) -> Result<StreamId, Fault> {
    Ok(StreamId::new(reader.number()?, reader.number()?))
}

/// A pending entry before its consumer is read.
struct Unowned {
    id: StreamId,
    delivered: UnixMillis,
    deliveries: u64,
}

fn read_group(layout: ValueType, reader: &mut Reader<'_>, stream: &Stream) -> Result<Group, Fault> {
    let name = reader.string()?;
    let last_delivered = id(reader)?;
    let entries_read = if layout == ValueType::StreamListpacks {
        stream.entries_read_up_to(last_delivered)
    } else {
        Some(reader.number()?).filter(|read| *read != UNKNOWN)
    };
    let mut group = Group::new(&name, last_delivered, entries_read);
    let fault = reader.fault(FaultKind::Group);
    let pending = read_pending(reader)?;
    for _ in 0..reader.count(10)? {
        read_consumer(layout, reader, &mut group, &pending)?;
    }
    if layout == ValueType::StreamListpacks5 {
        let fault = reader.fault(FaultKind::HandedBack);
        if reader.number()? > 0 {
            return Err(fault);
        }
    }
    // Each pending entry must belong to exactly one consumer.
    if group.pending().len() == pending.len() {
        Ok(group)
    } else {
        Err(fault)
    }
}

/// Reads the pending entries, which must be in ascending order of their ids.
fn read_pending(reader: &mut Reader<'_>) -> Result<Vec<Unowned>, Fault> {
    let fault = reader.fault(FaultKind::Group);
    let count = reader.count(RAW_ID + 9)?;
    let mut pending = Vec::with_capacity(count);
    for _ in 0..count {
        pending.push(Unowned {
            id: from_raw(reader.array()?),
            delivered: UnixMillis(reader.millis()?),
            deliveries: reader.number()?,
        });
    }
    if pending.is_sorted_by(|one, other| one.id < other.id) {
        Ok(pending)
    } else {
        Err(fault)
    }
}

fn read_consumer(
    layout: ValueType,
    reader: &mut Reader<'_>,
    group: &mut Group,
    pending: &[Unowned],
) -> Result<(), Fault> {
    let fault = |kind| reader.fault(kind);
    let (unknown, twice, shared) = (
        fault(FaultKind::Group),
        fault(FaultKind::Consumer),
        fault(FaultKind::SharedEntry),
    );
    let name = reader.string()?;
    let seen = UnixMillis(reader.millis()?);
    let active = match layout {
        layout if has_active_times(layout) => match reader.millis()? {
            -1 => None,
            at => Some(UnixMillis(at)),
        },
        _ => Some(seen),
    };
    let consumer = group.create_consumer(&name, seen).ok_or(twice)?;
    for _ in 0..reader.count(RAW_ID)? {
        let id = from_raw(reader.array()?);
        let found = pending.binary_search_by(|unowned| unowned.id.cmp(&id));
        let unowned = &pending[found.map_err(|_| unknown)?];
        if group.pending().get(id).is_some() {
            return Err(shared);
        }
        let deliveries = Deliveries::Set(unowned.deliveries);
        group.claim(id, consumer, unowned.delivered, deliveries, seen);
    }
    group.consumer_mut(consumer).active = active;
    Ok(())
}
