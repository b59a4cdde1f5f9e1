//! Finds all servers and Sentinels of a group or cluster, from the address of one of them.

use super::client::{Client, Credentials, Password};
use super::endpoint::{Endpoint, Reached};
use super::identity::{Identity, Mode, Role, SILENCE, is_plain_port};
use super::location::Address;
use super::nodes::{announced_address, nodes};
use super::sentinel;
use crate::configuration::Parameters;
use cluster::nodes::{NodeFlags, NodeId};
use data::resp::info::replicas;

/// A server or a Sentinel that the tool is connected to.
pub(crate) struct Member {
    pub(crate) client: Client,
    /// In a cluster, the ID of its shard's primary.
    pub(crate) shard: Option<NodeId>,
    pub(crate) is_primary: bool,
    run_id: String,
}

/// All members of a group or cluster.
#[derive(Default)]
pub(crate) struct Members {
    /// The replicas come first.
    pub(crate) servers: Vec<Member>,
    pub(crate) sentinels: Vec<Member>,
    /// The name under which the Sentinels know the group.
    pub(crate) group: String,
}

struct Search<'a> {
    /// The logins to try, in turn.
    logins: Vec<Credentials>,
    skipped: &'a [Address],
    tried: Vec<Address>,
    failures: Vec<String>,
    found: Members,
}

impl Members {
    /// Connects to all members but the `skipped` ones. A member may also have `other_password`, as after an interrupted change.
    ///
    /// # Errors
    /// A line for each member that can't be reached.
    pub(crate) fn find(
        endpoint: &Endpoint,
        other_password: Option<&[u8]>,
        skipped: &[Address],
    ) -> Result<Members, String> {
        let other = other_password.map(|password| {
            let mut other = endpoint.clone();
            other.credentials.password = Some(Password::Fixed(password.to_vec()));
            other
        });
        let endpoints = Vec::from_iter([endpoint].into_iter().chain(&other));
        let (entry, reached) =
            first_success(&endpoints, |endpoint| Ok((*endpoint, endpoint.connect()?)))?;
        let mut search = Search {
            logins: endpoints
                .iter()
                .map(|endpoint| endpoint.credentials.clone())
                .collect(),
            skipped,
            tried: Vec::new(),
            failures: Vec::new(),
            found: Members::default(),
        };
        search.begin(entry, reached)?;
        if !search.failures.is_empty() {
            return Err(format!(
                "not all members can be reached. Start them, or leave them out with --skip\n  {}",
                search.failures.join("\n  ")
            ));
        }
        search.found.servers.sort_by_key(|server| server.is_primary);
        Ok(search.found)
    }
}

/// The first success of `attempt`, or else its first error.
fn first_success<C, T>(
    choices: &[C],
    attempt: impl Fn(&C) -> Result<T, String>,
) -> Result<T, String> {
    let mut first_error = None;
    for choice in choices {
        match attempt(choice) {
            Ok(result) => return Ok(result),
            Err(why) => first_error.get_or_insert(why),
        };
    }
    Err(first_error.unwrap_or_default())
}

impl Search<'_> {
    fn begin(&mut self, entry: &Endpoint, reached: Reached) -> Result<(), String> {
        let mut client = reached.client;
        let address = client.address().clone();
        if is_plain_port(&mut client)? {
            return Err(format!(
                "{address} is a plain-port, which hides the other servers: use its main port"
            ));
        }
        if reached.mode != Mode::Single {
            return self.add_cluster(&mut client);
        }
        self.add_server(&address, None);
        let mut sentinels = Vec::new();
        if reached.is_named_by_sentinel {
            self.found.group = entry.ask_sentinels()?.group;
            sentinels.clone_from(&entry.location.addresses);
        } else if let Some(hello) = sentinel::await_hello(&mut client)? {
            self.found.group = hello.group;
            sentinels.push(hello.sentinel);
        } else {
            sentinels = self.configured_sentinels()?;
        }
        sentinels
            .iter()
            .for_each(|address| self.add_sentinel(address));
        Ok(())
    }

    /// The Sentinels that the parameters of the servers name. They count although none is heard, as they may all be down.
    fn configured_sentinels(&mut self) -> Result<Vec<Address>, String> {
        let mut sentinels = Vec::new();
        for Member { client, .. } in &mut self.found.servers {
            let parameters = Parameters::read(client)?;
            let named = String::from_utf8_lossy(parameters.given("sentinels").unwrap_or_default());
            if let Some((group, addresses)) = named.split_once(' ') {
                group.clone_into(&mut self.found.group);
                for address in addresses.split(' ') {
                    sentinels.push(address.parse()?);
                }
            } else if self.skipped.is_empty()
                && parameters
                    .given("with-sentinel")
                    .is_some_and(|file| !file.is_empty())
            {
                self.failures
                    .push(format!("the Sentinel of {} is not heard", client.address()));
            }
        }
        Ok(sentinels)
    }

    fn add_cluster(&mut self, client: &mut Client) -> Result<(), String> {
        let all = nodes(client)?.required()?;
        for node in all
            .iter()
            .filter(|node| !node.flags.contains(NodeFlags::HANDSHAKE))
        {
            let own = node.is_me().then(|| client.address().clone());
            match announced_address(node, &self.logins[0]).or(own) {
                Some(address) => self.add_server(&address, Some(node.primary.unwrap_or(node.id))),
                None => self.failures.push(format!(
                    "the node {} has no address: CLUSTER FORGET removes it",
                    node.id
                )),
            }
        }
        Ok(())
    }

    /// Runs `visit` unless the address is skipped or was visited before, and records its failure.
    fn once(&mut self, address: &Address, visit: impl FnOnce(&mut Self) -> Result<(), String>) {
        if !self.skipped.contains(address) && !self.tried.contains(address) {
            self.tried.push(address.clone());
            if let Err(why) = visit(self) {
                self.failures.push(format!("{address}: {why}"));
            }
        }
    }

    /// Adds a server, and outside of a cluster also its primary and its replicas.
    fn add_server(&mut self, address: &Address, shard: Option<NodeId>) {
        self.once(address, |search| {
            let connect = |login: &Credentials| Client::connect_within(address, login, SILENCE);
            let mut client = first_success(&search.logins, connect)?;
            let info = client.info_section("replication")?.required()?;
            let Some(identity) = enlist(&mut search.found.servers, client, shard)? else {
                return Ok(());
            };
            let listed = replicas(&info).filter(|replica| replica.port != 0);
            let listed = listed.map(|replica| Address::Tcp(replica.host.to_owned(), replica.port));
            for neighbor in identity
                .primary
                .into_iter()
                .chain(listed)
                .filter(|_| shard.is_none())
            {
                search.add_server(&neighbor, None);
            }
            Ok(())
        });
    }

    /// Adds a Sentinel, and the Sentinels and replicas that it knows. Only a Sentinel knows of a replica that is down.
    fn add_sentinel(&mut self, address: &Address) {
        self.once(address, |search| {
            let connect = |login: &Credentials| {
                let with_servers_login =
                    |why| Client::connect_within(address, login, SILENCE).or(Err(why));
                sentinel::connect(address, login).or_else(with_servers_login)
            };
            let mut client = first_success(&search.logins, connect)?;
            let sentinels = sentinel::listed(&mut client, "SENTINELS", &search.found.group)?;
            let mut servers = sentinel::listed(&mut client, "REPLICAS", &search.found.group)?;
            servers.push(sentinel::primary_for_clients(
                &mut client,
                search.found.group.as_bytes(),
            )?);
            enlist(&mut search.found.sentinels, client, None)?;
            sentinels
                .iter()
                .for_each(|other| search.add_sentinel(other));
            servers
                .iter()
                .for_each(|server| search.add_server(server, None));
            Ok(())
        });
    }
}

/// Adds a process to `members`, and returns its identity. None if it is there already, under another address.
fn enlist(
    members: &mut Vec<Member>,
    mut client: Client,
    shard: Option<NodeId>,
) -> Result<Option<Identity>, String> {
    let identity = client.identify()?.ok_or("this user may not run INFO")?;
    if members
        .iter()
        .any(|member| member.run_id == identity.run_id)
    {
        return Ok(None);
    }
    members.push(Member {
        client,
        shard,
        is_primary: identity.role == Role::Primary,
        run_id: identity.run_id.clone(),
    });
    Ok(Some(identity))
}
