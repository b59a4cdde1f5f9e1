//! Lists in the RDB format.
//!
//! ```text
//! ListQuicklist2    nodes | 1, element  or  2, listpack | ..
//! ListQuicklist     nodes | ziplist | ..
//! ListZiplist       ziplist
//! List              elements | element | ..
//! ```

use super::{Fault, FaultKind, Listpack, Maker, Reader, ValueType, Writer, listpack};
use crate::rdb::ziplist;
use engine::value::list::{End, List, NodeLimit, NodeRef};

const PLAIN: u64 = 1;
const PACKED: u64 = 2;

pub(super) fn write(list: &List, writer: &mut Writer<'_>) {
    writer.number(list.node_count() as u64);
    list.for_each_node(|node| write_node(node, writer));
}

pub(super) fn write_node(node: NodeRef<'_>, writer: &mut Writer<'_>) {
    match node {
        NodeRef::Plain(element) => {
            writer.number(PLAIN);
            writer.string(element);
        }
        NodeRef::Packed(pack) => {
            writer.number(PACKED);
            writer.listpack(pack);
        }
    }
}

type ReadNode = fn(&mut Reader<'_>) -> Result<Node, Fault>;

enum Node {
    Plain(Box<[u8]>),
    Packed(Listpack),
}

impl Node {
    fn as_ref(&self) -> NodeRef<'_> {
        match self {
            Node::Plain(element) => NodeRef::Plain(element),
            Node::Packed(pack) => NodeRef::Packed(pack),
        }
    }
}

pub(super) fn read(
    layout: ValueType,
    reader: &mut Reader<'_>,
    maker: &Maker<'_>,
) -> Result<List, Fault> {
    let limit = NodeLimit::of(maker.limits);
    let (count, read_node): (_, ReadNode) = match layout {
        ValueType::List => return read_elements(reader, limit),
        ValueType::ListZiplist => (1, old_node),
        ValueType::ListQuicklist => (reader.count(1)?, old_node),
        _ => (reader.count(2)?, node),
    };
    // Nodes are appended one by one, so that a long list never is in memory without compression.
    let mut list = List::default();
    for _ in 0..count {
        list.append_node(read_node(reader)?.as_ref());
    }
    Ok(list.finish(limit))
}

/// Reads a node of the layout `ListQuicklist2`, and appends it.
pub(super) fn append_node(reader: &mut Reader<'_>, list: &mut List) -> Result<(), Fault> {
    node(reader).map(|node| list.append_node(node.as_ref()))
}

fn read_elements(reader: &mut Reader<'_>, limit: NodeLimit) -> Result<List, Fault> {
    let mut list = List::default();
    for _ in 0..reader.count(1)? {
        let element = reader.string()?;
        list.make_room(element.len(), 1, limit);
        list.push(End::Back, &element, limit);
    }
    Ok(list)
}

fn node(reader: &mut Reader<'_>) -> Result<Node, Fault> {
    let fault = reader.fault(FaultKind::ListNode);
    match reader.number()? {
        // Only elements too long for a listpack are stored alone, so an empty one is an error.
        PLAIN => match reader.string()? {
            element if element.is_empty() => Err(fault),
            element => Ok(Node::Plain(element.into())),
        },
        PACKED => listpack(reader).map(Node::Packed),
        _ => Err(fault),
    }
}

fn old_node(reader: &mut Reader<'_>) -> Result<Node, Fault> {
    let fault = reader.fault(FaultKind::Ziplist);
    let pack = ziplist::to_listpack(&reader.string()?).ok_or(fault)?;
    Ok(Node::Packed(pack))
}
