//! CLUSTER SLOTS.

use engine::ordered::ColdSort;
use engine::resp::reply::ReplyWriter;

use super::overview::{EndpointKind, Overview};
use crate::nodes::{NodeFlags, NodeInfo};
use crate::slots::Slot;

/// Writes the reply to CLUSTER SLOTS: ranges of slots, each with its primary and the replicas from which clients can read.
pub fn slots(overview: &Overview, kind: EndpointKind, with_tls: bool, reply: &mut ReplyWriter<'_>) {
    let owned = overview.nodes.iter().flat_map(|node| {
        let ranges = node.slots.ranges().into_iter();
        ranges.map(move |range| (range, node))
    });
    let mut ranges: Vec<((Slot, Slot), &NodeInfo)> = owned.collect();
    ranges.cold_sort_by_key(|(range, _)| *range);
    reply.array(ranges.len());
    for ((first, last), owner) in ranges {
        let replicas = overview.replicas_of(owner.id);
        let is_lost = NodeFlags::FAILED | NodeFlags::NO_ADDRESS;
        let replicas = replicas.filter(|node| !node.flags.intersects(is_lost) && node.offset > 0);
        let nodes: Vec<&NodeInfo> = std::iter::once(owner).chain(replicas).collect();
        reply.array(2 + nodes.len());
        reply.count(first.index());
        reply.count(last.index());
        for node in nodes {
            write_node(node, kind, with_tls, reply);
        }
    }
}

/// Writes a node: its preferred address, port and id, and a map of its other addresses.
fn write_node(node: &NodeInfo, kind: EndpointKind, with_tls: bool, reply: &mut ReplyWriter<'_>) {
    let (address, host_name) = (node.endpoint.address_text(), node.host_name.as_ref());
    let host_text = host_name.map(|name| name.as_str().as_bytes());
    reply.array(4);
    match kind {
        EndpointKind::Address => reply.bulk(address.as_bytes()),
        EndpointKind::HostName => reply.bulk(host_text.unwrap_or(b"?")),
        EndpointKind::Unknown => reply.null(),
    }
    reply.integer(i64::from(node.endpoint.port_for(with_tls)));
    reply.bulk(node.id.as_bytes());
    let others = [
        (kind != EndpointKind::Address).then_some((&b"ip"[..], address.as_bytes())),
        (kind != EndpointKind::HostName)
            .then_some(host_text)
            .flatten()
            .map(|name| (&b"hostname"[..], name)),
    ];
    reply.map(others.iter().flatten().count());
    for (name, value) in others.into_iter().flatten() {
        reply.bulk(name);
        reply.bulk(value);
    }
}
