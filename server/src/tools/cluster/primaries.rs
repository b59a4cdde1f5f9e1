//! The primaries of a cluster, as each of them describes itself.

use cluster::file::NodesFile;
use cluster::nodes::{NodeFlags, NodeId, NodeInfo};
use cluster::slots::SlotSet;
use data::resp::value::Value;

use crate::tools::client::{Address, Client, Credentials, text_of};

pub(in crate::tools) struct Primary {
    pub(in crate::tools) id: NodeId,
    pub(in crate::tools) address: Address,
    pub(in crate::tools) client: Client,
    /// True for the node that the user has named.
    pub(in crate::tools) is_named: bool,
}

/// An entry of CLUSTER GETSLOTMIGRATIONS.
pub(in crate::tools) struct Report(Vec<Value>);

impl Report {
    pub(in crate::tools) fn field(&self, name: &str) -> &str {
        let mut pairs = self.0.as_chunks().0.iter();
        let pair = pairs.find(|[found, _]| found.text() == Some(name.as_bytes()));
        pair.and_then(|[_, value]| str::from_utf8(value.text()?).ok())
            .unwrap_or_default()
    }

    pub(in crate::tools) fn is_over(&self) -> bool {
        matches!(self.field("state"), "success" | "failed" | "cancelled")
    }
}

/// All nodes that a node knows.
pub(in crate::tools) fn nodes(client: &mut Client) -> Result<Vec<NodeInfo>, String> {
    let text = text_of(client.ask(&["CLUSTER", "NODES"])?)?;
    let parsed = NodesFile::parse(text.as_bytes(), false);
    Ok(parsed
        .map_err(|fault| format!("unexpected reply to CLUSTER NODES: {fault}"))?
        .nodes)
}

/// Connects to all primaries, except for failed ones without slots.
pub(in crate::tools) fn find(
    named: &Address,
    credentials: &Credentials,
) -> Result<Vec<Primary>, String> {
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
    fn description(&mut self) -> Result<NodeInfo, String> {
        let me = nodes(&mut self.client)?.into_iter().find(NodeInfo::is_me);
        let me = me.filter(|me| me.id == self.id && !me.is_replica());
        me.ok_or_else(|| format!("{} is not the primary {} any more", self.address, self.id))
    }

    /// The slots that it claims.
    pub(in crate::tools) fn slots(&mut self) -> Result<SlotSet, String> {
        let me = self.description()?;
        match me.migrating.is_empty() && me.importing.is_empty() {
            true => Ok(me.slots),
            false => Err(format!(
                "{} has open slots: close them with redis-cli --cluster fix",
                self.address
            )),
        }
    }

    /// The slots of which it has all keys, and its config epoch.
    pub(in crate::tools) fn whole_slots(&mut self) -> Result<(SlotSet, u64), String> {
        // A node that is cut off may have been replaced.
        if !text_of(self.client.ask(&["CLUSTER", "INFO"])?)?.contains("cluster_state:ok") {
            return Err("the cluster is down".to_owned());
        }
        let me = self.description()?;
        Ok((
            me.slots
                .difference(&me.migrating.iter().map(|it| it.0).collect()),
            me.config_epoch,
        ))
    }

    /// Its moves, the newest first.
    pub(in crate::tools) fn reports(&mut self) -> Result<Vec<Report>, String> {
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
