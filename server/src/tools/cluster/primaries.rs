//! The primaries of a cluster, as each of them describes itself.

use cluster::file::NodesFile;
use cluster::nodes::{NodeFlags, NodeId, NodeInfo};
use cluster::slots::SlotSet;
use data::resp::value::Value;

use crate::tools::client::{Address, Client, Credentials, text_of};

pub(super) struct Primary {
    pub(super) id: NodeId,
    pub(super) address: Address,
    pub(super) client: Client,
    /// True for the node that the user has named.
    pub(super) is_named: bool,
}

/// An entry of CLUSTER GETSLOTMIGRATIONS.
pub(super) struct Report(Vec<Value>);

impl Report {
    pub(super) fn field(&self, name: &str) -> &str {
        let mut pairs = self.0.as_chunks().0.iter();
        let pair = pairs.find(|[found, _]| found.text() == Some(name.as_bytes()));
        pair.and_then(|[_, value]| str::from_utf8(value.text()?).ok())
            .unwrap_or_default()
    }

    pub(super) fn is_over(&self) -> bool {
        matches!(self.field("state"), "success" | "failed" | "cancelled")
    }
}

/// All nodes that a node knows.
fn nodes(client: &mut Client) -> Result<Vec<NodeInfo>, String> {
    let text = text_of(client.ask(&["CLUSTER", "NODES"])?)?;
    let parsed = NodesFile::parse(text.as_bytes(), false);
    Ok(parsed
        .map_err(|fault| format!("unexpected reply to CLUSTER NODES: {fault}"))?
        .nodes)
}

/// Connects to all primaries, except for failed ones without slots.
pub(super) fn find(named: &Address, credentials: &Credentials) -> Result<Vec<Primary>, String> {
    let mut all = nodes(&mut Client::connect(named, credentials)?).map_err(|why| {
        match why.contains("cluster support disabled") {
            true => format!(
                "{named} is no node of a cluster, or this is its plain-port: use its main port"
            ),
            false => why,
        }
    })?;
    let absent = NodeFlags::FAILED | NodeFlags::HANDSHAKE | NodeFlags::NO_ADDRESS;
    all.retain(|node| {
        !(node.is_replica() || node.slots.is_empty() && node.flags.intersects(absent))
    });
    all.sort_by_key(|node| (node.slots.iter().next(), node.id));
    let connect = |node: NodeInfo| {
        let address = match &node.host_name {
            _ if node.is_me() => named.clone(),
            // Certificates have names.
            Some(name) if credentials.tls.is_some() => {
                Address::Tcp(name.to_string(), node.endpoint.port)
            }
            _ => Address::Tcp(node.endpoint.address_text().to_owned(), node.endpoint.port),
        };
        let client = Client::connect(&address, credentials)?;
        Ok(Primary {
            id: node.id,
            address,
            client,
            is_named: node.is_me(),
        })
    };
    all.into_iter().map(connect).collect()
}

impl Primary {
    /// The slots that it claims.
    pub(super) fn slots(&mut self) -> Result<SlotSet, String> {
        let (me, address) = (
            nodes(&mut self.client)?.into_iter().find(NodeInfo::is_me),
            &self.address,
        );
        let me = me.filter(|me| me.id == self.id && !me.is_replica());
        let me = me.ok_or_else(|| format!("{address} is not the primary {} any more", self.id))?;
        match me.migrating.is_empty() && me.importing.is_empty() {
            true => Ok(me.slots),
            false => Err(format!(
                "{address} has open slots: close them with redis-cli --cluster fix"
            )),
        }
    }

    /// Its moves, the newest first.
    pub(super) fn reports(&mut self) -> Result<Vec<Report>, String> {
        let list = self.client.list(&["CLUSTER", "GETSLOTMIGRATIONS"]);
        let list =
            list.map_err(|why| format!("can't list the atomic moves of {}: {why}", self.address))?;
        let report = |entry| match entry {
            Value::Array(fields) => Ok(Report(fields)),
            other => Err(format!("unexpected reply of the server: {other:?}")),
        };
        list.into_iter().map(report).collect()
    }
}
