//! Asks Sentinels for the address of their primary.

use super::client::{Client, Credentials, Password, PasswordSource};
use super::identity::Mode;
use super::location::{Address, Location};
use super::reply::{bytes, elements, fixed, number, printable, word};
use data::resp::value::Value;
use std::time::Duration;

/// Time after which the next Sentinel is asked.
const TIMEOUT: Duration = Duration::from_secs(3);
const OWN_PASSWORD: PasswordSource = PasswordSource {
    flag: None,
    variable: "DARTER_SENTINEL_PASSWORD",
};

/// Logs in with the Sentinels' own password if there is one, or else without any, or else as at the servers.
fn connect(address: &Address, of_servers: &Credentials) -> Result<Client, String> {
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

/// The primary as one Sentinel knows it.
pub(super) struct Opinion {
    /// A higher one is newer.
    epoch: i64,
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
fn primary_for_clients(sentinel: &mut Client, group: &[u8]) -> Result<Address, String> {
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
