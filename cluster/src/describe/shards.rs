//! CLUSTER SHARDS. A group of a primary and its replicas is a shard there.

use engine::resp::reply::ReplyWriter;

use super::overview::{EndpointKind, Overview};
use crate::nodes::{GroupId, NodeFlags, NodeInfo};

/// Writes the reply to CLUSTER SHARDS: each group with its slots and nodes.
pub fn shards(overview: &Overview, kind: EndpointKind, reply: &mut ReplyWriter<'_>) {
    let mut groups: Vec<(Option<GroupId>, Vec<&NodeInfo>)> = Vec::new();
    let is_member = |node: &&NodeInfo| !node.flags.contains(NodeFlags::HANDSHAKE);
    for node in overview.nodes.iter().filter(is_member) {
        match groups.iter_mut().find(|(group, _)| *group == node.group) {
            Some((_, nodes)) => nodes.push(node),
            None => groups.push((node.group, vec![node])),
        }
    }
    reply.array(groups.len());
    for (_, nodes) in groups {
        // Only primaries have slots. Two primaries may be in one group until the older one becomes a replica.
        let ranges = nodes.iter().flat_map(|node| node.slots.ranges());
        let ranges: Vec<_> = ranges.collect();
        reply.map(2);
        reply.bulk(b"slots");
        reply.array(2 * ranges.len());
        for (first, last) in ranges {
            reply.count(first.index());
            reply.count(last.index());
        }
        reply.bulk(b"nodes");
        reply.array(nodes.len());
        for node in nodes {
            write_node(node, kind, reply);
        }
    }
}

fn write_node(node: &NodeInfo, kind: EndpointKind, reply: &mut ReplyWriter<'_>) {
    let endpoint = &node.endpoint;
    let host_name = node.host_name.as_ref().map(|name| name.as_str().as_bytes());
    let address = endpoint.address_text().as_bytes();
    let preferred = match kind {
        EndpointKind::Address => address,
        EndpointKind::HostName => host_name.unwrap_or(b"?"),
        EndpointKind::Unknown => b"",
    };
    let health: &[u8] = match (node.is_failed(), node.is_replica()) {
        (true, _) => b"fail",
        (false, true) if node.offset == 0 => b"loading",
        _ => b"online",
    };
    let role: &[u8] = if node.is_replica() {
        b"replica"
    } else {
        b"master"
    };
    let ports = [
        (&b"port"[..], endpoint.port),
        (&b"tls-port"[..], endpoint.tls_port),
    ];
    let ports = ports.into_iter().filter(|(_, port)| *port != 0);
    reply.map(6 + ports.clone().count() + usize::from(host_name.is_some()));
    reply.bulk(b"id");
    reply.bulk(node.id.as_bytes());
    for (name, port) in ports {
        reply.bulk(name);
        reply.integer(i64::from(port));
    }
    reply.bulk(b"ip");
    reply.bulk(address);
    reply.bulk(b"endpoint");
    reply.bulk(preferred);
    if let Some(host_name) = host_name {
        reply.bulk(b"hostname");
        reply.bulk(host_name);
    }
    reply.bulk(b"role");
    reply.bulk(role);
    reply.bulk(b"replication-offset");
    reply.integer(i64::try_from(node.offset).unwrap_or(i64::MAX));
    reply.bulk(b"health");
    reply.bulk(health);
}
