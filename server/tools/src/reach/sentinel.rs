//! Asks Sentinels for the address of their primary.

use super::client::{Client, Credentials, Password, PasswordSource};
use super::identity::Mode;
use super::location::{Address, Location};
use super::reply::{elements, number, printable, word};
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
struct Opinion {
    /// A higher one is newer.
    epoch: i64,
    primary: Address,
}

fn ask(
    sentinel: &Address,
    group: Option<&str>,
    credentials: &Credentials,
) -> Result<Opinion, String> {
    let groups = connect(sentinel, credentials)?.list(&["SENTINEL", "MASTERS"])?;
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
    let opinion = || {
        Some(Opinion {
            epoch: number(fields, "config-epoch").unwrap_or(0),
            primary: Address::Tcp(
                printable(&word(fields, "ip")?),
                number(fields, "port")?.try_into().ok()?,
            ),
        })
    };
    opinion().ok_or_else(|| format!("{sentinel} names no primary"))
}

/// The primary of the newest configuration among the Sentinels that answer.
pub(super) fn primary(location: &Location, credentials: &Credentials) -> Result<Address, String> {
    let mut failure = String::new();
    let opinions = location.addresses.iter().filter_map(|sentinel| {
        ask(sentinel, location.group.as_deref(), credentials)
            .map_err(|why| failure = why)
            .ok()
    });
    let newest = opinions.max_by_key(|opinion| opinion.epoch);
    newest.map(|opinion| opinion.primary).ok_or(failure)
}
