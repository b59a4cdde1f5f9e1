//! Reads a long value a few nodes at a time, so that it need not fit in memory. The nodes of a series are its chunks, and those of an
//! array its elements. A sketch comes as an empty first part, its [cells](super::module::cells), and its outline.

use engine::value::array::Array;
use engine::value::list::NodeLimit;
use engine::value::{Contents, Value};

use super::module::{cells, series};
use super::{Fault, FaultKind, Maker, Reader, ValueType, array, kept, list, stream, stream_tail};
use crate::rdb::skip::skip_stream_after_nodes;

/// A series with fewer bytes is read at once, so that it can still move to a tier as a whole.
const MIN_SERIES_BYTES: u64 = 256 << 10;
/// Limits of a part. The bytes alone would say little, as nodes are compressed.
const PART_NODES: u64 = 32;
const PART_BYTES: usize = 128 << 10;
/// Limit of a part of an array, in bytes without compression.
const ARRAY_PART_BYTES: usize = 256 << 10;

/// Skips all that precedes the chunks of a long series, and returns their number. 0 for other values of modules.
pub(crate) fn skip_to_chunks(reader: &mut Reader<'_>) -> Result<u64, Fault> {
    let long = series::read_before_chunks(reader)?.filter(|(series, chunks)| {
        chunks.saturating_mul(series.settings().tuning.chunk_size.into()) >= MIN_SERIES_BYTES
    });
    Ok(long.map_or(0, |(_, chunks)| chunks))
}

/// True for arrays, and the layouts of lists and streams since Redis 7, which begin with a number of nodes.
pub(crate) fn has_nodes(layout: ValueType) -> bool {
    matches!(layout, ValueType::ListQuicklist2 | ValueType::Array)
        || layout.is_stream() && layout != ValueType::StreamListpacks
}

/// Skips the nodes of a part. Returns the number of those that are left.
pub(crate) fn skip_part(
    layout: ValueType,
    nodes: u64,
    reader: &mut Reader<'_>,
) -> Result<u64, Fault> {
    let mut skipped = 0;
    if layout == ValueType::Array {
        let mut room = ARRAY_PART_BYTES;
        while skipped < nodes && room > 0 {
            room = room.saturating_sub(array::skip_element(reader)?);
            skipped += 1;
        }
    } else {
        let end = reader.offset() + PART_BYTES;
        while skipped < nodes.min(PART_NODES) && reader.offset() < end {
            skip_node(layout, reader)?;
            skipped += 1;
        }
    }
    Ok(nodes - skipped)
}

fn skip_node(layout: ValueType, reader: &mut Reader<'_>) -> Result<(), Fault> {
    if layout == ValueType::Module {
        return series::skip_chunk(reader);
    }
    match layout.is_stream() {
        true => reader.skip_string()?,
        false => _ = reader.number()?,
    }
    reader.skip_string()
}

pub(crate) fn skip_end(layout: ValueType, reader: &mut Reader<'_>) -> Result<(), Fault> {
    if layout == ValueType::Module {
        return series::skip_end(reader);
    }
    if layout.is_stream() {
        skip_stream_after_nodes(layout, reader)?;
    }
    stream_tail::skip_appendices(layout, reader)
}

/// Returns the value before its first node. Only a series and an array have anything to read for that.
pub(crate) fn begin(layout: ValueType, reader: &mut Reader<'_>) -> Result<Value, Fault> {
    Ok(if layout == ValueType::Array {
        let mut array = Array::default();
        array.cursor = array::read_cursor(reader)?;
        Contents::Array(array).into()
    } else if layout == ValueType::Module && reader.left() == 0 {
        // It only carries the cells until the outline tells their type.
        Contents::CountMin(Default::default()).into()
    } else if layout == ValueType::Module {
        let fault = reader.fault(FaultKind::Module);
        let (series, _) = series::read_before_chunks(reader)?.ok_or(fault)?;
        Contents::Series(series).into()
    } else if layout.is_stream() {
        Value::Stream(Box::default())
    } else {
        Value::List(Box::default())
    })
}

/// Appends all nodes that the reader has.
pub(crate) fn append(value: &mut Value, reader: &mut Reader<'_>) -> Result<(), Fault> {
    let mut samples = Vec::new();
    while reader.left() > 0 {
        match value {
            Value::List(list) => list::append_node(reader, list)?,
            Value::Stream(stream) => stream::append_node(reader, stream)?,
            Value::Paged(paged) => match &mut paged.contents {
                Contents::Series(series) => series::append_chunk(series, &mut samples, reader)?,
                Contents::Array(array) => array::add_element(array, reader)?,
                sketch => sketch
                    .cells_mut()
                    .expect("no other paged type has parts")
                    .append(reader.bytes(reader.left())?),
            },
            _ => unreachable!("no other type has parts"),
        }
    }
    Ok(())
}

/// Reads what follows the nodes. The result is that of [`super::read`].
pub(crate) fn finish(
    value: Value,
    layout: ValueType,
    reader: &mut Reader<'_>,
    maker: &Maker<'_>,
) -> Result<Value, Fault> {
    let empty = reader.fault(FaultKind::Empty);
    match value {
        Value::List(list) => kept(list.finish(NodeLimit::of(maker.limits)), empty),
        Value::Stream(stream) => kept(
            stream::read_after_nodes(*stream, layout, reader, maker)?,
            empty,
        ),
        Value::Paged(mut paged) => {
            if let Some(all) = paged.contents.cells_mut() {
                paged.contents = cells::join(std::mem::take(all), reader)?;
            }
            Ok(Value::Paged(paged))
        }
        _ => unreachable!("no other type has parts"),
    }
}
