//! The keys and the clients with the most commands.

use super::TOP;
use crate::http::status::readable;
use engine::command::table::{CommandId, table};
use engine::ordered::ColdSort;
use engine::profile::{KeyUses, Ranking};
use runtime::net::PeerAddr;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Duration;

/// The counts of one core.
pub struct CoreTraffic {
    /// Uses of keys since the start of the analysis.
    pub keys: Option<Box<KeyUses>>,
    /// All its clients.
    pub clients: Vec<ClientTraffic>,
}

/// The counts of one client since it has connected.
pub struct ClientTraffic {
    /// Its CLIENT ID.
    pub id: u64,
    /// Number of commands.
    pub commands: u64,
    /// Bytes received and sent.
    pub bytes: u64,
    /// Only at the end of the analysis, and for clients that were active.
    pub description: Option<Box<Description>>,
}

/// A client's name, address and last command.
pub type Description = (Vec<u8>, PeerAddr, Option<CommandId>);

pub(super) fn hottest_keys(cores: &[CoreTraffic], may_see: impl Fn(&[u8]) -> bool) -> Value {
    let counts = cores.iter().filter_map(|core| core.keys.as_deref());
    let all: u64 = counts.clone().map(|it| it.total).sum();
    let ranked = Ranking::top(counts.map(|it| &it.ranking), usize::MAX).into_iter();
    let row = |(key, uses)| json!({ "key": readable(key), "share": uses as f64 / all as f64 });
    ranked
        .filter(|(key, uses)| *uses > 1 && may_see(key))
        .take(TOP)
        .map(row)
        .collect()
}

pub(super) fn busiest_clients(
    before: &[CoreTraffic],
    after: &[CoreTraffic],
    time: Duration,
) -> Value {
    let before: HashMap<_, _> = before
        .iter()
        .flat_map(|it| &it.clients)
        .map(|it| (it.id, (it.commands, it.bytes)))
        .collect();
    let mut busy = Vec::new();
    for client in after.iter().flat_map(|it| &it.clients) {
        let (commands, bytes) = before.get(&client.id).copied().unwrap_or_default();
        if let Some(description) = client
            .description
            .as_deref()
            .filter(|_| client.commands > commands)
        {
            busy.push((
                client.commands - commands,
                client.bytes.saturating_sub(bytes),
                description,
            ));
        }
    }
    busy.cold_sort_by_key(|it| Reverse(it.0));
    let rate = |count: u64| (count as f64 / time.as_secs_f64()).round();
    Value::from_iter(
        busy.into_iter()
            .take(TOP)
            .map(|(commands, bytes, (name, peer, last))| {
                json!({
                    "name": readable(name),
                    "address": peer.to_string(),
                    "command": last.map(|id| table().full_name(id).to_string()),
                    "commands": rate(commands),
                    "bytes": rate(bytes),
                })
            }),
    )
}
