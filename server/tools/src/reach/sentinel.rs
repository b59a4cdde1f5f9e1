//! Asks Sentinels for the addresses of their primary and of the rest of a group, and finds the Sentinels of a server.

use super::client::{Client, Credentials, Password, PasswordSource, lost};
use super::identity::{Mode, SILENCE};
use super::location::{Address, Location};
use super::reply::{bytes, elements, fixed, number, printable, word};
use data::resp::value::Value;
use std::time::Duration;

/// Time after which the next Sentinel is asked.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The channel on which each Sentinel announces itself to its servers, every two seconds.
const HELLO_CHANNEL: &str = "__sentinel__:hello";
const OWN_PASSWORD: PasswordSource = PasswordSource {
    flag: None,
    variable: "DARTER_SENTINEL_PASSWORD",
};

/// Logs in with the Sentinels' own password if there is one, or else without any, or else as at the servers.
pub(super) fn connect(address: &Address, of_servers: &Credentials) -> Result<Client, String> {
    let own = Credentials {
        user: None,
        password: OWN_PASSWORD.read_variable().map(Password::Fixed),
        password_source: OWN_PASSWORD,
        ..of_servers.clone()
    };
    let try_with = |credentials| {
        let mut client = Client::connect_within(address, credentials, TIMEOUT)?;
        match Mode::of(&mut client)? {
            Mode::Sentinel => Ok(client),
            _ => Err(format!("{address} is no Sentinel")),
        }
    };
    try_with(&own).or_else(|why| {
        let needs_password = why.contains("NOAUTH") && of_servers.password.is_some();
        if needs_password {
            try_with(of_servers).or(Err(why))
        } else {
            Err(why)
        }
    })
}

/// True if a Sentinel accepts the tool at this address.
pub(super) fn answers_at(address: &Address, of_servers: &Credentials) -> bool {
    connect(address, of_servers).is_ok()
}

/// The addresses that `SENTINEL REPLICAS` or `SENTINEL SENTINELS` lists for a group.
pub(super) fn listed(
    sentinel: &mut Client,
    kind: &str,
    group: &str,
) -> Result<Vec<Address>, String> {
    let address = |entry| {
        let fields = elements(entry)?;
        let address =
            word(&fields, "ip").and_then(|host| address_of(&host, number(&fields, "port")?));
        address.ok_or_else(|| format!("SENTINEL {kind} gives no address"))
    };
    sentinel
        .list(&["SENTINEL", kind, group])?
        .into_iter()
        .map(address)
        .collect()
}

/// A Sentinel that monitors a server.
pub(crate) struct Hello {
    pub(crate) sentinel: Address,
    pub(crate) group: String,
}

/// Waits for the next announcement of a Sentinel on a server. None if no Sentinel has subscribed there.
pub(crate) fn await_hello(server: &mut Client) -> Result<Option<Hello>, String> {
    if number(
        &server.list(&["PUBSUB", "NUMSUB", HELLO_CHANNEL])?,
        HELLO_CHANNEL,
    ) == Some(0)
    {
        return Ok(None);
    }
    let unheard = |why| {
        format!(
            "Sentinels have subscribed on {}, but can't be heard: {why}",
            server.address()
        )
    };
    let mut listener = server.another()?;
    listener.set_timeout(SILENCE).map_err(lost)?;
    listener
        .list(&["SUBSCRIBE", HELLO_CHANNEL])
        .map_err(unheard)?;
    let [_, _, message] = fixed(listener.reply().map_err(lost).map_err(unheard)?)?;
    let message = printable(&bytes(message)?);
    let hello = match Vec::from_iter(message.split(','))[..] {
        [host, port, _id, _epoch, group, ..] => {
            let sentinel = port
                .parse()
                .ok()
                .and_then(|port| address_of(host.as_bytes(), port));
            sentinel.map(|sentinel| Hello {
                sentinel,
                group: group.to_owned(),
            })
        }
        _ => None,
    };
    hello
        .map(Some)
        .ok_or_else(|| unheard("their message has an unknown form".to_owned()))
}

/// The primary as one Sentinel knows it.
pub(super) struct Opinion {
    /// A higher one is newer.
    epoch: i64,
    pub(super) group: String,
    pub(super) failover: Failover,
    pub(super) primary: Address,
}

/// The progress of a failover that a Sentinel leads. Within an epoch, a later state is newer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failover {
    None,
    /// A replica may have left the primary, although the Sentinel has not seen that yet.
    Begun,
    Promoted,
}

fn address_of(host: &[u8], port: i64) -> Option<Address> {
    Some(Address::Tcp(printable(host), port.try_into().ok()?))
}

/// The primary that a Sentinel gives to clients. Its description of the group has the old one until all replicas are reconfigured.
pub(super) fn primary_for_clients(sentinel: &mut Client, group: &[u8]) -> Result<Address, String> {
    let question: [&[u8]; 3] = [b"SENTINEL", b"GET-MASTER-ADDR-BY-NAME", group];
    let [host, port] = fixed(sentinel.ask(&question)?)?;
    let (host, port) = (bytes(host)?, printable(&bytes(port)?));
    let address = port.parse().ok().and_then(|port| address_of(&host, port));
    address.ok_or_else(|| format!("{} names no primary", sentinel.address()))
}

fn ask(
    sentinel: &Address,
    group: Option<&str>,
    credentials: &Credentials,
) -> Result<Opinion, String> {
    let mut client = connect(sentinel, credentials)?;
    let groups = client.list(&["SENTINEL", "MASTERS"])?;
    let groups = groups
        .into_iter()
        .map(elements)
        .collect::<Result<Vec<_>, _>>()?;
    let name_of = |fields: &[Value]| printable(&word(fields, "name").unwrap_or_default());
    let mut wanted = groups
        .iter()
        .filter(|fields| group.is_none_or(|name| name == name_of(fields)));
    let (Some(fields), None) = (wanted.next(), wanted.next()) else {
        let names = Vec::from_iter(groups.iter().map(|fields| name_of(fields)));
        return Err(format!(
            "{sentinel} is a Sentinel, with the groups [{}]: name one as redis+sentinel://{sentinel}/GROUP",
            names.join(", ")
        ));
    };
    let described = || address_of(&word(fields, "ip")?, number(fields, "port")?);
    let mut opinion = Opinion {
        epoch: number(fields, "config-epoch").unwrap_or(0),
        group: name_of(fields),
        failover: Failover::None,
        primary: described().ok_or_else(|| format!("{sentinel} names no primary"))?,
    };
    let flags = printable(&word(fields, "flags").unwrap_or_default());
    if flags.split(',').any(|flag| flag == "failover_in_progress") {
        let primary = primary_for_clients(&mut client, &word(fields, "name").unwrap_or_default())?;
        opinion.failover = if primary == opinion.primary {
            Failover::Begun
        } else {
            Failover::Promoted
        };
        opinion.primary = primary;
    }
    Ok(opinion)
}

/// The newest opinion among the Sentinels that answer.
pub(super) fn newest_opinion(
    location: &Location,
    credentials: &Credentials,
) -> Result<Opinion, String> {
    let mut failure = String::new();
    let opinions = location.addresses.iter().filter_map(|sentinel| {
        ask(sentinel, location.group.as_deref(), credentials)
            .map_err(|why| failure = why)
            .ok()
    });
    let newest = opinions.max_by_key(|opinion| (opinion.epoch, opinion.failover));
    newest.ok_or(failure)
}
