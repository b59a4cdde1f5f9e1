//! The keys and the clients with the most commands.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::Duration;

use engine::command::table::{CommandId, table};
use engine::profile::{KeyUses, Ranking};
use runtime::net::PeerAddr;
use serde_json::{Value, json};

use super::TOP;
use crate::core::ServerCore;
use crate::http::status::readable;
use crate::monitoring::set_slow_threshold;

/// Clients that have been idle for this time are not described: they have no part in the result.
const IDLE: Duration = Duration::from_secs(3);

/// The counts of one core.
pub(in crate::http) struct CoreTraffic {
    keys: Option<Box<KeyUses>>,
    clients: Vec<ClientTraffic>,
}

struct ClientTraffic {
    id: u64,
    commands: u64,
    bytes: u64,
    description: Option<Box<Description>>,
}

/// A client's name, address and last command.
type Description = (Vec<u8>, PeerAddr, Option<CommandId>);

impl CoreTraffic {
    /// Reads the counts of the clients. Begins to count the uses of keys, or ends that.
    pub(in crate::http) fn take(core: &mut ServerCore, is_end: bool) -> Self {
        let context = &mut core.context;
        let keys = std::mem::replace(
            &mut context.engine.profile.key_uses,
            (!is_end).then(Box::default),
        );
        set_slow_threshold(context);
        let clients = context.connections.iter().map(|client| ClientTraffic {
            id: client.id,
            commands: client.socket.traffic.commands,
            bytes: client.socket.traffic.received + client.socket.traffic.sent,
            description: (is_end && client.idle(context.steady) < IDLE).then(|| {
                Box::new((
                    client.options.name().to_vec(),
                    client.socket.peer.clone(),
                    client.last_command,
                ))
            }),
        });
        CoreTraffic {
            keys,
            clients: clients.collect(),
        }
    }
}

/// Leaves the counts of a core that is being parked to core 0, if that has fewer.
pub(in crate::http) fn leave_counts(core: &mut ServerCore, first: &mut ServerCore) {
    if let Some((own, kept)) = core
        .context
        .engine
        .profile
        .key_uses
        .take()
        .zip(first.context.engine.profile.key_uses.as_mut())
        && own.total > kept.total
    {
        *kept = own;
    }
}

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
    busy.sort_by_key(|it| Reverse(it.0));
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
