//! Sorted sets in the RDB format.
//!
//! ```text
//! SortedSetListpack    listpack of member, score, member, score .., in ascending order
//! SortedSetZiplist     the same as a ziplist
//! SortedSet2           members | member | score f64, LE | ..                     in descending order
//! SortedSet            members | member | length u8, score's text | ..           253 is nan, 254 inf, 255 -inf
//! ```

use super::{Fault, FaultKind, Maker, Reader, ValueType, Writer, is_portable, listpack};
use crate::rdb::ziplist;
use engine::packed::listpack::Listpack;
use engine::packed::text::Text;
use engine::value::collection::Collection;
use engine::value::sorted_set::{Draft, SortedSet};
use engine::value::string::float::parse_float;

pub(super) fn layout(sorted_set: &SortedSet) -> ValueType {
    if is_portable(sorted_set.listpack()) {
        ValueType::SortedSetListpack
    } else {
        ValueType::SortedSet2
    }
}

pub(super) fn write(sorted_set: &SortedSet, writer: &mut Writer<'_>) {
    if let (ValueType::SortedSetListpack, Some(pack)) = (layout(sorted_set), sorted_set.listpack())
    {
        return writer.listpack(pack);
    }
    writer.number(sorted_set.len() as u64);
    for (member, score) in sorted_set.walk_back(0..sorted_set.len()) {
        write_member(member, score, writer);
    }
}

pub(super) fn write_member(member: Text<'_>, score: f64, writer: &mut Writer<'_>) {
    member.with_element(|element| writer.element(element));
    writer.raw(&score.to_le_bytes());
}

pub(super) fn read(
    layout: ValueType,
    reader: &mut Reader<'_>,
    maker: &Maker<'_>,
) -> Result<SortedSet, Fault> {
    match layout {
        ValueType::SortedSetListpack => {
            let fault = reader.fault(FaultKind::Listpack);
            packed(listpack(reader)?, maker, fault)
        }
        ValueType::SortedSetZiplist => {
            let fault = reader.fault(FaultKind::Ziplist);
            let pack = ziplist::to_listpack(&reader.string()?).ok_or(fault)?;
            packed(pack, maker, fault)
        }
        ValueType::SortedSet2 => read_members(reader, maker, 9, binary_score),
        _ => read_members(reader, maker, 2, text_score),
    }
}

fn packed(pack: Listpack, maker: &Maker<'_>, fault: Fault) -> Result<SortedSet, Fault> {
    SortedSet::from_listpack(pack, maker.limits, maker.seed).ok_or(fault)
}

/// `least` is the minimum number of bytes of a member with its score.
fn read_members(
    reader: &mut Reader<'_>,
    maker: &Maker<'_>,
    least: usize,
    score: fn(&mut Reader<'_>) -> Result<f64, Fault>,
) -> Result<SortedSet, Fault> {
    let fault = reader.fault(FaultKind::Duplicate);
    let count = reader.count(least)?;
    let mut draft = Draft::with_capacity(count);
    for _ in 0..count {
        let member = reader.string()?;
        draft.push(score(reader)?, &member);
    }
    let set = draft.into_distinct_set(maker.limits, maker.seed);
    set.ok_or(fault)
}

fn binary_score(reader: &mut Reader<'_>) -> Result<f64, Fault> {
    let fault = reader.fault(FaultKind::Score);
    let score = f64::from_le_bytes(reader.array()?);
    if score.is_nan() {
        Err(fault)
    } else {
        Ok(score)
    }
}

fn text_score(reader: &mut Reader<'_>) -> Result<f64, Fault> {
    let fault = reader.fault(FaultKind::Score);
    match reader.byte()? {
        253 => Err(fault),
        254 => Ok(f64::INFINITY),
        255 => Ok(f64::NEG_INFINITY),
        length => parse_float(reader.bytes(length.into())?).ok_or(fault),
    }
}
