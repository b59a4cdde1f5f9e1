//! `darter group diff`: the parameters and users in which servers differ.

use super::Group;
use crate::configuration::{Parameters, UserRules, is_password, normal_rules, read_users};
use crate::reach::client::Client;
use crate::reach::reply::printable;
use crate::say;
use cluster::nodes::NodeId;
use config::catalogue;
use config::parameter::{Marks, Parameter};
use data::ordered::{OrderedMap, OrderedSet};

/// The parameters and users of a server.
pub(crate) struct Described {
    address: String,
    /// In a cluster, the ID of its shard's primary.
    shard: Option<NodeId>,
    parameters: Parameters,
    users: UserRules,
}

impl Described {
    pub(crate) fn read(client: &mut Client, shard: Option<NodeId>) -> Result<Described, String> {
        let address = client.address().to_string();
        let failed = |why| format!("{address}: {why}");
        Ok(Described {
            parameters: Parameters::read(client).map_err(failed)?,
            users: read_users(client).map_err(failed)?,
            address,
            shard,
        })
    }
}

/// A parameter or user that differs.
pub(crate) struct Difference {
    pub(crate) subject: String,
    /// The addresses of the servers by their value, which has no secret.
    servers: OrderedMap<String, Vec<String>>,
}

/// Replaces secrets by numbers, which show only whether two of them are equal.
#[derive(Default)]
struct SecretNumbers(Vec<Vec<u8>>);

impl SecretNumbers {
    fn of(&mut self, secret: &[u8]) -> String {
        let index = self
            .0
            .iter()
            .position(|known| known == secret)
            .unwrap_or_else(|| {
                self.0.push(secret.to_vec());
                self.0.len() - 1
            });
        format!("(secret {})", index + 1)
    }
}

/// Returns true if the servers differ.
pub(super) fn run(group: &Group, compares_all: bool) -> Result<bool, String> {
    let mut members = group.find(None)?;
    let servers = members.servers.iter_mut();
    let described = servers.map(|server| Described::read(&mut server.client, server.shard));
    let found = differences(&described.collect::<Result<Vec<_>, _>>()?, compares_all);
    for Difference { subject, servers } in &found {
        say(format_args!("{subject} differs"));
        for (value, addresses) in servers {
            say(format_args!("  {}: {value}", addresses.join(" ")));
        }
    }
    if found.is_empty() {
        say("The servers agree");
    }
    Ok(!found.is_empty())
}

/// The differences among servers: in all parameters, or in those that must agree, and in the users.
pub(crate) fn differences(servers: &[Described], compares_all: bool) -> Vec<Difference> {
    let everyone = Vec::from_iter(servers);
    let mut shards = OrderedMap::<_, Vec<&Described>>::new();
    for server in servers {
        shards.entry(server.shard).or_default().push(server);
    }
    let mut found = Vec::new();
    // A node has one database, whatever its parameter says.
    let is_cluster = servers.iter().any(|server| server.shard.is_some());
    let is_shared =
        |row: &&Parameter| !(row.marks.has(Marks::LOCAL) || is_cluster && row.name == "databases");
    for row in catalogue::rows().filter(is_shared) {
        if compares_all || row.marks.has(Marks::SAME_EVERYWHERE) {
            found.extend(parameter_difference(row, &everyone));
        } else if row.marks.has(Marks::SAME_IN_SHARD) {
            found.extend(
                shards
                    .values()
                    .filter_map(|shard| parameter_difference(row, shard)),
            );
        }
    }
    let names = OrderedSet::from_iter(servers.iter().flat_map(|server| server.users.keys()));
    found.extend(
        names
            .into_iter()
            .filter_map(|name| user_difference(name, &everyone)),
    );
    found
}

fn parameter_difference(row: &Parameter, servers: &[&Described]) -> Option<Difference> {
    let mut secrets = SecretNumbers::default();
    difference(row.name.to_owned(), servers, |server| {
        let value = server.parameters.value(row);
        if row.marks.has(Marks::SECRET) && !value.is_empty() {
            secrets.of(&value)
        } else {
            data::resp::words::quote_if_needed(&value, b"")
        }
    })
}

fn user_difference(name: &[u8], servers: &[&Described]) -> Option<Difference> {
    let mut secrets = SecretNumbers::default();
    difference(format!("the user {}", printable(name)), servers, |server| {
        let Some(rules) = server.users.get(name) else {
            return "(missing)".to_owned();
        };
        let shown = normal_rules(name, rules).into_iter().map(|rule| {
            if is_password(&rule) {
                secrets.of(&rule)
            } else {
                rule.escape_ascii().to_string()
            }
        });
        Vec::from_iter(shown).join(" ")
    })
}

fn difference(
    subject: String,
    all: &[&Described],
    mut value: impl FnMut(&Described) -> String,
) -> Option<Difference> {
    let mut servers = OrderedMap::<_, Vec<_>>::new();
    for server in all {
        servers
            .entry(value(server))
            .or_default()
            .push(server.address.clone());
    }
    servers.values_mut().for_each(|addresses| addresses.sort());
    (servers.len() > 1).then_some(Difference { subject, servers })
}
