//! Line that describes a node, in CLUSTER NODES, in CLUSTER REPLICAS and in nodes.conf.

use std::fmt::Write;

use crate::nodes::{NodeId, NodeInfo};

/// Form of the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// In a reply: the port is that of the client's protocol.
    Reply {
        /// The client uses TLS.
        with_tls: bool,
    },
    /// In nodes.conf: with further fields after the host name.
    File,
}

/// Describes a node:
/// `<id> <address>:<port>@<bus port>[,<host name>] <flags> <primary or -> <ping ms> <pong ms> <epoch> <link> <slots>..`.
pub fn line(node: &NodeInfo, form: Form) -> String {
    let endpoint = &node.endpoint;
    let (address, bus_port) = (endpoint.address_text(), endpoint.bus_port);
    let port = match form {
        Form::Reply { with_tls } => endpoint.port_for(with_tls),
        Form::File => endpoint.port,
    };
    let mut line = format!("{} {address}:{port}@{bus_port}", node.id);
    if let Some(host_name) = &node.host_name {
        add(&mut line, format_args!(",{host_name}"));
    }
    if form == Form::File {
        add_fields(&mut line, node);
    }
    let flags = node.flags.names();
    let primary = node.primary.as_ref().map_or("-", NodeId::as_str);
    let (ping, pong, epoch) = (node.ping_sent.0, node.pong_received.0, node.config_epoch);
    let link = if node.is_connected { "" } else { "dis" };
    add(
        &mut line,
        format_args!(" {flags} {primary} {ping} {pong} {epoch} {link}connected"),
    );
    for (first, last) in node.slots.ranges() {
        add(&mut line, format_args!(" {}", first.index()));
        if first != last {
            add(&mut line, format_args!("-{}", last.index()));
        }
    }
    for (slot, target) in &node.migrating {
        add(&mut line, format_args!(" [{}->-{target}]", slot.index()));
    }
    for (slot, source) in &node.importing {
        add(&mut line, format_args!(" [{}-<-{source}]", slot.index()));
    }
    line
}

/// Adds the fields that only files contain. An empty host name keeps its comma.
fn add_fields(line: &mut String, node: &NodeInfo) {
    if node.host_name.is_none() {
        line.push(',');
    }
    add(line, format_args!(",tls-port={}", node.endpoint.tls_port));
    if let Some(name) = &node.name {
        add(line, format_args!(",nodename={name}"));
    }
    if let Some(group) = &node.group {
        add(line, format_args!(",shard-id={group}"));
    }
}

fn add(line: &mut String, text: std::fmt::Arguments<'_>) {
    line.write_fmt(text).expect("a string grows as needed");
}
