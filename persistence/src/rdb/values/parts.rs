//! Reads a list or stream a few nodes at a time, so that it need not fit in memory.

use engine::value::Value;
use engine::value::list::NodeLimit;

use super::{Fault, FaultKind, Maker, Reader, ValueType, kept, list, stream, stream_tail};
use crate::rdb::skip::skip_stream_after_nodes;

/// True for the layouts of lists and streams since Redis 7, which begin with a number of nodes.
pub(crate) fn has_nodes(layout: ValueType) -> bool {
    layout == ValueType::ListQuicklist2
        || layout.is_stream() && layout != ValueType::StreamListpacks
}

pub(crate) fn skip_node(layout: ValueType, reader: &mut Reader<'_>) -> Result<(), Fault> {
    match layout.is_stream() {
        true => reader.skip_string()?,
        false => _ = reader.number()?,
    }
    reader.skip_string()
}

pub(crate) fn skip_end(layout: ValueType, reader: &mut Reader<'_>) -> Result<(), Fault> {
    if layout.is_stream() {
        skip_stream_after_nodes(layout, reader)?;
    }
    stream_tail::skip_appendices(layout, reader)
}

/// Returns the value before its first node.
pub(crate) fn begin(layout: ValueType) -> Value {
    match layout.is_stream() {
        true => Value::Stream(Box::default()),
        false => Value::List(Box::default()),
    }
}

/// Appends all nodes that the reader has.
pub(crate) fn append(value: &mut Value, reader: &mut Reader<'_>) -> Result<(), Fault> {
    while reader.left() > 0 {
        match value {
            Value::List(list) => list::append_node(reader, list)?,
            Value::Stream(stream) => stream::append_node(reader, stream)?,
            _ => unreachable!("only lists and streams have nodes"),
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
        _ => unreachable!("only lists and streams have nodes"),
    }
}
