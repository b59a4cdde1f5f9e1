//! Finds out which server a connection has reached. An address may be that of a load balancer, or a name of several servers, so
//! two connections to it need not reach the same one.

use super::client::{Client, Credentials, text_of};
use super::location::Address;
use super::reply::word;
use super::{Answer, Trouble};
use data::resp::info::{field, replicas};
use data::resp::value::Value;
use runtime::clock::Instant;
use std::time::Duration;

/// Number of connections by which [`others_at`] looks for other servers. Of two that a balancer picks at random, it misses the
/// second once in 65,000 times.
const PROBES: usize = 16;
/// Time limit for all of these connections together, and for each step of one.
const PROBING_TIME: Duration = Duration::from_secs(3);
/// Number of connections by which [`reach`] should try to get through a balancer with a few servers.
pub(crate) const ATTEMPTS: usize = 64;
/// Number of failed connections after which [`reach`] gives an address up. A balancer may pick servers that are down.
const MAX_FAILURES: usize = 8;
/// Time without an answer after which [`reach`] gives an address up.
pub(super) const SILENCE: Duration = Duration::from_secs(10);

/// The kind of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Single,
    ClusterNode,
    Sentinel,
    /// It refuses all questions that would tell.
    Unknown,
}

impl Mode {
    /// Errors: the connection is lost, or needs a login.
    pub(crate) fn of(client: &mut Client) -> Result<Mode, String> {
        let named = |name: &[u8]| match name {
            b"cluster" => Mode::ClusterNode,
            b"sentinel" => Mode::Sentinel,
            _ => Mode::Single,
        };
        // Every user may run HELLO, but a server may have renamed it.
        let hello = client.ask(&["HELLO", "2"]).map_err(|why| {
            format!("{why}. If this is a proxy such as twemproxy, name the servers behind it")
        })?;
        if let Value::Array(fields) = hello
            && let Some(name) = word(&fields, "mode")
        {
            return Ok(named(&name));
        }
        if let Answer::Given(info) = client.info_section("server")?
            && let Some(name) = field(&info, "redis_mode").or(field(&info, "server_mode"))
        {
            return Ok(named(name.as_bytes()));
        }
        // These two keys have different slots.
        let Value::Error(why) = client.ask(&["EXISTS", "a", "b"])? else {
            return Ok(Mode::Single);
        };
        let is_of_cluster = |code: &&str| why.starts_with(code.as_bytes());
        if ["CROSSSLOT", "MOVED", "CLUSTERDOWN"]
            .iter()
            .any(is_of_cluster)
        {
            return Ok(Mode::ClusterNode);
        }
        Ok(match text_of(client.ask(&["CLUSTER", "NODES"])?) {
            Ok(_) => Mode::ClusterNode,
            Err(why) if why.contains("cluster support disabled") => Mode::Single,
            Err(_) => Mode::Unknown,
        })
    }
}

/// The part that a server has in replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Primary,
    Replica,
    /// A replica whose link is down. Its data may be of any age.
    DetachedReplica,
}

/// A server, as INFO describes it.
#[derive(Clone, Debug)]
pub(crate) struct Identity {
    /// Names the process.
    pub(crate) run_id: String,
    /// Names the history of the data, which a primary shares with its replicas.
    pub(crate) replication_id: Option<String>,
    /// Position of the data in that history.
    pub(crate) offset: Option<u64>,
    pub(crate) role: Role,
    /// The primary of a replica.
    pub(crate) primary: Option<Address>,
    /// The replicas that follow it now, as far as they accept clients.
    pub(crate) replicas: Vec<Address>,
}

impl Identity {
    /// Asks a server. None if it does not show INFO to this user. Errors: the connection is lost.
    pub(crate) fn of(client: &mut Client) -> Result<Option<Identity>, String> {
        let replies = client.ask_all(&[[b"INFO", b"server"], [b"INFO", b"replication"]])?;
        let info = Vec::from_iter(replies.into_iter().flat_map(text_of)).join("\n");
        let field = |name| field(&info, name);
        let primary = || {
            Some(Address::Tcp(
                field("master_host")?.to_owned(),
                field("master_port")?.parse().ok()?,
            ))
        };
        let role = match (field("role"), field("master_link_status")) {
            (Some("slave" | "replica"), Some("up")) => Role::Replica,
            (Some("slave" | "replica"), _) => Role::DetachedReplica,
            _ => Role::Primary,
        };
        Ok(field("run_id").map(|run_id| Identity {
            run_id: run_id.to_owned(),
            replication_id: field("master_replid").map(str::to_owned),
            offset: field("master_repl_offset").and_then(|offset| offset.parse().ok()),
            role,
            primary: primary(),
            replicas: replicas(&info)
                .filter(|replica| replica.is_online && replica.port != 0)
                .map(|replica| Address::Tcp(replica.host.to_owned(), replica.port))
                .collect(),
        }))
    }

    /// Opens another connection to this very server.
    pub(crate) fn reconnect(
        &self,
        address: &Address,
        credentials: &Credentials,
    ) -> Result<Client, String> {
        reach(
            std::slice::from_ref(address),
            credentials,
            ATTEMPTS,
            |client| Ok(Identity::of(client)?.is_some_and(|found| found.run_id == self.run_id)),
        )
    }
}

/// True if a connection has reached `plain-port`. Each server calls itself a single primary there, whatever part of the data it has.
pub(crate) fn is_plain_port(client: &mut Client) -> Result<bool, String> {
    // Without options this has no effect on the main port.
    let refusal = text_of(client.ask(&["REPLCONF"])?).err();
    Ok(refusal.is_some_and(|why| why.contains("plain-port")))
}

/// The servers besides `known` that further connections to `address` reach.
pub(crate) fn others_at(
    address: &Address,
    credentials: &Credentials,
    known: &Identity,
) -> Vec<Identity> {
    let began = Instant::now();
    let mut others: Vec<Identity> = Vec::new();
    for _ in (0..PROBES).take_while(|_| began.elapsed() < PROBING_TIME) {
        let client = Client::connect_within(address, credentials, PROBING_TIME);
        if let Ok(Some(found)) = client.and_then(|mut client| Identity::of(&mut client))
            && others
                .iter()
                .chain([known])
                .all(|other| other.run_id != found.run_id)
        {
            others.push(found);
        }
    }
    others
}

/// Fails unless `client` has reached the only primary among the servers at its address, or can be replaced by a connection to it.
pub(crate) fn only_primary(mut client: Client, credentials: &Credentials) -> super::Result<Client> {
    let Some(reached) = client.identify()? else {
        return Ok(client);
    };
    let address = client.address().clone();
    let mut primaries = others_at(&address, credentials, &reached);
    primaries.retain(|server| server.role == Role::Primary);
    match (reached.role, &primaries[..]) {
        (Role::Primary, []) => Ok(client),
        (Role::Replica | Role::DetachedReplica, [primary]) => {
            Ok(primary.reconnect(&address, credentials)?)
        }
        (_, []) => Err(Trouble::Unsettled(format!(
            "{address} is a replica: name its primary"
        ))),
        _ => Err(Trouble::Unsettled(format!(
            "{address} leads to several primaries: name one by its own address"
        ))),
    }
}

/// Connects to the addresses in turn, each up to `attempts` times, until `is_wanted` accepts a server.
///
/// # Errors
/// The first failure of a connection, or else that only other servers have answered.
pub(crate) fn reach(
    addresses: &[Address],
    credentials: &Credentials,
    attempts: usize,
    mut is_wanted: impl FnMut(&mut Client) -> Result<bool, String>,
) -> Result<Client, String> {
    let mut failures = vec![0; addresses.len()];
    let mut first_failure = None;
    for _ in 0..attempts {
        for (address, failures) in addresses.iter().zip(&mut failures) {
            if *failures >= MAX_FAILURES {
                continue;
            }
            let began = Instant::now();
            let reached = Client::connect_within(address, credentials, SILENCE)
                .and_then(|mut client| Ok(is_wanted(&mut client)?.then_some(client)));
            match reached {
                Ok(Some(client)) => return client.with_usual_timeout(),
                Ok(None) => {}
                Err(why) => {
                    first_failure.get_or_insert(why);
                    *failures += if began.elapsed() < SILENCE {
                        1
                    } else {
                        MAX_FAILURES
                    };
                }
            }
        }
    }
    Err(first_failure.unwrap_or_else(|| {
        let addresses: Vec<String> = addresses.iter().map(Address::to_string).collect();
        format!("only other servers answer at {}", addresses.join(" and "))
    }))
}
