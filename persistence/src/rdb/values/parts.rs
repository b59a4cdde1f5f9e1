//! Reads a list, stream or time series a few nodes at a time, so that it need not fit in memory. The nodes of a series are its chunks.

use engine::value::collection::Variant;
use engine::value::list::NodeLimit;
use engine::value::series::Series;
use engine::value::{Contents, Value};

use super::module::series;
use super::{Fault, FaultKind, Maker, Reader, ValueType, kept, list, stream, stream_tail};
use crate::rdb::skip::skip_stream_after_nodes;

/// A series with fewer bytes is read at once, so that it can still move to a tier as a whole.
const MIN_SERIES_BYTES: u64 = 256 << 10;

/// Skips all that precedes the chunks of a long series, and returns their number. 0 for other values of modules.
pub(crate) fn skip_to_chunks(reader: &mut Reader<'_>) -> Result<u64, Fault> {
    let long = series::read_before_chunks(reader)?.filter(|(series, chunks)| {
        chunks.saturating_mul(series.settings().tuning.chunk_size.into()) >= MIN_SERIES_BYTES
    });
    Ok(long.map_or(0, |(_, chunks)| chunks))
}

/// True for the layouts of lists and streams since Redis 7, which begin with a number of nodes.
pub(crate) fn has_nodes(layout: ValueType) -> bool {
    layout == ValueType::ListQuicklist2
        || layout.is_stream() && layout != ValueType::StreamListpacks
}

pub(crate) fn skip_node(layout: ValueType, reader: &mut Reader<'_>) -> Result<(), Fault> {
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

/// Returns the value before its first node. Only a series has anything to read for that.
pub(crate) fn begin(layout: ValueType, reader: &mut Reader<'_>) -> Result<Value, Fault> {
    Ok(if layout == ValueType::Module {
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
            _ => {
                let series = value.collection_mut().and_then(Series::of_mut);
                series::append_chunk(
                    series.expect("no other type has nodes"),
                    &mut samples,
                    reader,
                )?;
            }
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
        series => Ok(series),
    }
}
