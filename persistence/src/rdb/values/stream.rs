//! Streams in the RDB format.
//!
//! ```text
//! stream     nodes | node .. | entries | last id | first id* | greatest deleted id* | entries added* | groups | group ..
//!            | tail
//! node       string of 16 bytes: the first id, high bytes first | listpack
//! group      name | last delivered id | entries read* | pending | pending entry .. | consumers | consumer ..
//!            | released*** | id in 16 bytes ..
//! pending    id in 16 bytes, high bytes first | last delivery, i64, LE | deliveries
//! consumer   name | seen, i64, LE | active, i64, LE** | pending | id in 16 bytes ..
//!
//! id         milliseconds | sequence number         as two numbers, unless stated otherwise
//! *          since StreamListpacks2
//! **         since StreamListpacks3; -1 for never
//! ***        since StreamListpacks5: pending entries without a consumer, in the order of their release
//! ```
//!
//! State for which a layout has no place follows the value, see [`stream_tail`].

use std::iter::once;

use super::stream_tail::{self, STAND_IN, Tail};
use super::{Fault, FaultKind, Maker, Reader, ValueType, Version, Writer, listpack};
use crate::rdb::skip::has_active_times;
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
/// Number of pending entries or consumers that a step writes.
const AT_ONCE: usize = if cfg!(test) { 2 } else { 1024 };

pub(super) fn layout(version: Version) -> ValueType {
    match version {
        Version::V14 => ValueType::StreamListpacks5,
        Version::V13 => ValueType::StreamListpacks4,
        _ if version >= Version::V11 => ValueType::StreamListpacks3,
        _ => ValueType::StreamListpacks2,
    }
}

/// The first version of Redis 8 that stores all state of the stream; `None` if it has none that Redis 7 lacks.
pub(super) fn needed_version(stream: &Stream) -> Option<Version> {
    match stream.groups().any(|group| group.released_len() > 0) {
        true => Some(Version::V14),
        false => stream.producers().map(|_| Version::V13),
    }
}

pub(super) fn write(stream: &Stream, writer: &mut Writer<'_>) {
    writer.number(stream.nodes().len() as u64);
    let nodes = stream.nodes().iter();
    let nodes = nodes.map(|(first, node)| Part::Node(first, node));
    let summary = once(Part::Summary(stream.summary()));
    let parts = nodes.chain(summary).chain(stream.groups().map(Part::Group));
    let parts = parts.chain(stream.producers().map(Part::Producers));
    let mut tail = Tail::default();
    parts.for_each(|part| write_part(part, &mut tail, writer));
    tail.write(layout(writer.version()), writer);
}

pub(super) fn write_part(part: Part<'_>, tail: &mut Tail, writer: &mut Writer<'_>) {
    match part {
        Part::Node(first, node) => {
            writer.number(RAW_ID as u64);
            writer.raw(&raw_id(first));
            node.with_pack(|pack| writer.listpack(pack));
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
            let mut position = GroupPosition::default();
            while !position.write_some(group, tail, writer) {}
        }
        Part::Producers(producers) => tail.add_producers(producers),
    }
}

/// The next part of a group that is written in steps.
#[derive(Debug, Default)]
pub(super) enum GroupPosition {
    #[default]
    Head,
    Pending(StreamId),
    Consumers(ConsumerPosition),
}

impl GroupPosition {
    /// Takes a step. Returns true if the group is complete; the position is then that of a new one.
    pub(super) fn write_some(
        &mut self,
        group: &Group,
        tail: &mut Tail,
        writer: &mut Writer<'_>,
    ) -> bool {
        match self {
            GroupPosition::Head => {
                writer.string(group.name());
                write_id(group.last_delivered, writer);
                writer.number(group.entries_read.unwrap_or(UNKNOWN));
                writer.number(group.pending().len() as u64);
                *self = GroupPosition::Pending(StreamId::MIN);
            }
            GroupPosition::Pending(from) => {
                let mut rest = group.pending().iter_from(*from);
                for (id, pending) in rest.by_ref().take(AT_ONCE) {
                    writer.raw(&raw_id(id));
                    writer.millis(pending.delivered.0);
                    writer.number(pending.deliveries);
                }
                *self = match rest.next() {
                    Some((id, _)) => GroupPosition::Pending(id),
                    None => GroupPosition::Consumers(ConsumerPosition::begin(group, tail, writer)),
                };
            }
            GroupPosition::Consumers(position) => {
                if position.write_some(group, writer) {
                    if layout(writer.version()) == ValueType::StreamListpacks5 {
                        write_raw_ids(&group.released(), writer);
                    }
                    *self = GroupPosition::Head;
                    return true;
                }
            }
        }
        false
    }
}

/// The next part of a group's consumers.
#[derive(Debug, Default)]
pub(super) struct ConsumerPosition {
    index: usize,
    /// The next pending entry, if that consumer was begun.
    from: Option<StreamId>,
    /// The entries that [`STAND_IN`] gets.
    released: Vec<StreamId>,
}

impl ConsumerPosition {
    /// Writes the number of consumers, and [`STAND_IN`] if it has to be added.
    fn begin(group: &Group, tail: &mut Tail, writer: &mut Writer<'_>) -> Self {
        let layout = layout(writer.version());
        if layout == ValueType::StreamListpacks2 {
            tail.times.add(group);
        }
        let released = if layout == ValueType::StreamListpacks5 {
            Vec::new()
        } else {
            group.released()
        };
        if !released.is_empty() {
            tail.add_released(group, &released);
        }
        let consumers = group.consumers();
        let adds_stand_in = !released.is_empty() && consumers.find(STAND_IN).is_none();
        writer.number(consumers.len() as u64 + u64::from(adds_stand_in));
        if adds_stand_in {
            write_consumer_head(STAND_IN, UnixMillis(0), None, writer);
            write_raw_ids(&released, writer);
        }
        ConsumerPosition {
            released,
            ..Self::default()
        }
    }

    /// Takes a step. Returns true after the last consumer.
    fn write_some(&mut self, group: &Group, writer: &mut Writer<'_>) -> bool {
        let end = writer.len() + AT_ONCE * RAW_ID;
        for consumer in group.consumers().iter().skip(self.index) {
            if writer.len() >= end {
                return false;
            }
            let further: &[StreamId] = if consumer.name() == STAND_IN {
                &self.released
            } else {
                &[]
            };
            if self.from.is_none() {
                write_consumer_head(consumer.name(), consumer.seen, consumer.active, writer);
                writer.number((consumer.pending.len() + further.len()) as u64);
            }
            let mut rest = consumer
                .pending
                .iter_from(self.from.unwrap_or(StreamId::MIN));
            for (id, ()) in rest.by_ref().take(AT_ONCE) {
                writer.raw(&raw_id(id));
            }
            self.from = rest.next().map(|(id, ())| id);
            if self.from.is_some() {
                return false;
            }
            further.iter().for_each(|id| writer.raw(&raw_id(*id)));
            self.index += 1;
        }
        true
    }
}

fn write_consumer_head(
    name: &[u8],
    seen: UnixMillis,
    active: Option<UnixMillis>,
    writer: &mut Writer<'_>,
) {
    writer.string(name);
    writer.millis(seen.0);
    if has_active_times(layout(writer.version())) {
        writer.millis(active.map_or(-1, |at| at.0));
    }
}

/// Writes a number of ids, each in 16 bytes.
pub(super) fn write_raw_ids(ids: &[StreamId], writer: &mut Writer<'_>) {
    writer.number(ids.len() as u64);
    ids.iter().for_each(|id| writer.raw(&raw_id(*id)));
}

fn raw_id(id: StreamId) -> [u8; RAW_ID] {
    (u128::from(id.ms) << 64 | u128::from(id.seq)).to_be_bytes()
}

pub(super) fn write_id(id: StreamId, writer: &mut Writer<'_>) {
    writer.number(id.ms);
    writer.number(id.seq);
}

pub(super) fn read(
    layout: ValueType,
    reader: &mut Reader<'_>,
    maker: &Maker<'_>,
) -> Result<Stream, Fault> {
    let mut stream = Stream::default();
    for _ in 0..reader.count(RAW_ID + 1)? {
        append_node(reader, &mut stream)?;
    }
    read_after_nodes(stream, layout, reader, maker)
}

/// Completes a stream that has all its nodes.
pub(super) fn read_after_nodes(
    stream: Stream,
    layout: ValueType,
    reader: &mut Reader<'_>,
    maker: &Maker<'_>,
) -> Result<Stream, Fault> {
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
    let mut stream = stream.finish(counters).ok_or(fault)?;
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
    stream_tail::read(layout, reader, &mut stream, maker.limits.stream_idmp)?;
    Ok(stream)
}

/// Reads a node with its first id.
pub(crate) fn read_node(reader: &mut Reader<'_>) -> Result<(StreamId, Node), Fault> {
    let fault = reader.fault(FaultKind::Stream);
    let first = reader.string()?;
    let first = <[u8; RAW_ID]>::try_from(&*first).map_err(|_| fault)?;
    let node = Node::from_listpack(listpack(reader)?).ok_or(fault)?;
    Ok((from_raw(first), node))
}

pub(super) fn append_node(reader: &mut Reader<'_>, stream: &mut Stream) -> Result<(), Fault> {
    let (first, node) = read_node(reader)?;
    stream
        .append_node(first, node)
        .ok_or(reader.fault(FaultKind::Stream))
}

pub(super) fn from_raw(id: [u8; RAW_ID]) -> StreamId {
    let id = u128::from_be_bytes(id);
    StreamId::new((id >> 64) as u64, id as u64)
}

pub(super) fn id(reader: &mut Reader<'_>) -> Result<StreamId, Fault> {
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
        for _ in 0..reader.count(RAW_ID)? {
            let id = from_raw(reader.array()?);
            let found = pending.binary_search_by(|unowned| unowned.id.cmp(&id)).ok();
            let found = found.filter(|_| group.pending().get(id).is_none());
            group.release(id, pending[found.ok_or(fault)?].deliveries);
        }
    }
    // Each pending entry must be released, or belong to exactly one consumer.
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
