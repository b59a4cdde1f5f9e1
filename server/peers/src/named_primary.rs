//! The parameter `sentinels`: at its start a server asks Sentinels for the primary of its group, and follows it. So a former
//! primary that returns never accepts writes that would be lost, and after a restart of all servers there is one primary.
//!
//! ```text
//!   before the cores run:  all Sentinels are asked ─┬─ the address is this server's ─> it starts as primary
//!                                                   ├─ another address ──────────────> it starts as replica
//!                                                   └─ no answer ────────────────────> it starts as configured
//!   later, on core 0:      a first or newer answer corrects the role, see `watch.rs`
//!                          a replica whose primary has its own run ID becomes the primary
//! ```
//!
//! The check of the run ID is for addresses that lead to this server, but do not look like it, for example behind address translation.
//! Neither it nor an address counts for the name of another server: that may still lead to an address which has
//! since been given to this one.

mod watch;

use crate::login::{Login, Peer, addresses, shown};
use config::Settings;
use config::topic::replication::{Primary, SentinelGroup};
use config::value::Text;
use data::resp::value::Value;
use replication::lifecycle::{Census, Presence, ReplicaAddress};
use runtime::clock::Instant;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use tls::Certificates;
pub use watch::{Answer, leads_here};

/// Longest wait for an answer. Sentinels may start at the same time as this server, so they are asked again until then.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before the same Sentinel is asked again.
const PAUSE: Duration = Duration::from_millis(100);
/// Time in milliseconds within which a Sentinel reaches a server that has returned. It tries once a second.
const RECONNECTION: u64 = 1500;
/// Time in milliseconds for which the reply to a Sentinel's PING may just be on its way.
const MAX_ROUND_TRIP: u64 = 100;

/// The primary of a group, as a Sentinel names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    /// Epoch of the configuration. A higher one is newer.
    epoch: u64,
    /// Address of the primary.
    pub primary: Primary,
    /// The replicas that the Sentinel knows.
    pub census: Census,
    /// True if more than half of the Sentinels have answered, so that one of them knows of each failover.
    has_majority: bool,
}

/// Sentinels that a server can ask for its primary.
#[derive(Clone, Debug)]
pub struct Sentinels {
    /// The group and the addresses of its Sentinels.
    pub group: SentinelGroup,
    /// Credentials for the Sentinels.
    pub login: Login,
}

impl Sentinels {
    /// Addresses of all of them.
    pub(crate) fn addresses(&self) -> Vec<Primary> {
        let all = self.group.sentinels.iter().cloned();
        all.map(|(host, port)| Primary { host, port }).collect()
    }
}

/// The question to the Sentinels, and its result so far.
#[derive(Debug)]
pub struct Inquiry {
    /// The Sentinels that are asked.
    pub sentinels: Sentinels,
    /// The newest answer.
    named: Option<Named>,
    /// Time of the first answer, or of the end of loading if that is later.
    answered: Instant,
    /// The primary that this server follows as a result; None if it is the primary.
    pub role: Option<Primary>,
    /// True if a Sentinel is a child of this server, so that an answer will come.
    has_child: bool,
}

impl Inquiry {
    /// Name of the group.
    pub fn group(&self) -> &Text {
        &self.sentinels.group.name
    }

    /// The replicas that a primary waits for. None if no Sentinel has answered, and no answer is sure to come.
    pub fn census(&self) -> Option<Census> {
        let until_answer = Census {
            is_pending: true,
            ..Census::default()
        };
        let named = self.named.as_ref().map(|named| named.census.clone());
        named.or(self.has_child.then_some(until_answer))
    }

    /// True if the Sentinels consider the primary down, are about to, or are replacing it.
    pub fn is_primary_failing(&self) -> bool {
        self.named
            .as_ref()
            .is_some_and(|named| named.census.may_be_promoting)
    }

    /// True if this server is the primary, and a majority of the Sentinels has answered.
    pub fn is_named_by_majority(&self) -> bool {
        self.role.is_none() && self.named.as_ref().is_some_and(|named| named.has_majority)
    }

    /// True if this is the first answer, or a newer one with another primary.
    fn is_news(&self, named: &Named) -> bool {
        let known = self.named.as_ref();
        known.is_none_or(|known| named.epoch > known.epoch && named.primary != known.primary)
    }
}

/// Sets the role with which the server starts, as the Sentinels of the parameter `sentinels` name it, or else those `known` to
/// the server's own Sentinel. Blocks for three seconds if no Sentinel answers. Returns None for a server without Sentinels.
pub fn choose_role(
    settings: &mut Settings,
    known: Option<Sentinels>,
    certificates: &Certificates,
) -> Option<Inquiry> {
    let configured = settings
        .replication
        .sentinels
        .clone()
        .map(|group| Sentinels {
            group,
            login: Login::of(settings, certificates),
        });
    let Some(mut sentinels) = configured.or(known) else {
        if settings.replication.with_sentinel.is_some() {
            tracing::warn!(
                "The Sentinel does not monitor exactly one group, so the role is as configured: name the group with `sentinels`"
            );
        }
        return None;
    };
    sentinels.login.certificates = certificates.clone();
    let name = &sentinels.group.name;
    let named = ask_all(&sentinels);
    match &named {
        Ok(named) if is_named(named, settings) => {
            tracing::info!("Sentinel names this server as the primary of {name}");
            settings.replication.replicaof = None;
        }
        Ok(Named { primary, .. }) => {
            tracing::info!(peer = %shown(primary), "Sentinel names {} as the primary of {name}", shown(primary));
            settings.replication.replicaof = Some(primary.clone());
        }
        Err(why) => {
            tracing::warn!(
                "No Sentinel names the primary of {name}, so the role is as configured until one does: {why}"
            );
        }
    }
    Some(Inquiry {
        sentinels,
        named: named.ok(),
        answered: Instant::now(),
        role: settings.replication.replicaof.clone(),
        has_child: settings.replication.with_sentinel.is_some(),
    })
}

/// Asks all Sentinels at the same time, until more than half have answered or the time is over. Returns the newest answer.
///
/// # Errors
/// No Sentinel has answered; the reason is that of the last one.
fn ask_all(Sentinels { group, login }: &Sentinels) -> Result<Named, String> {
    let (sender, answers) = channel();
    let end = Instant::now() + TIMEOUT;
    for sentinel in &group.sentinels {
        let (host, port) = sentinel.clone();
        let (sentinel, name) = (Primary { host, port }, group.name.clone());
        let (login, sender) = (login.clone(), sender.clone());
        let ask = move || {
            let answer = ask_until(end, &sentinel, &name, &login);
            // After the majority has answered, nothing receives further answers.
            let _ = sender.send(answer.map_err(|why| format!("{}: {why}", shown(&sentinel))));
        };
        if let Err(error) = runtime::thread::spawn("darter-sentinels", ask) {
            return Err(format!("can't start a thread: {error}"));
        }
    }
    drop(sender);
    let (mut named, mut why) = (Vec::new(), "no answer in time".to_owned());
    while named.len() * 2 <= group.sentinels.len() {
        match runtime::thread::receive_within(
            &answers,
            end.saturating_duration_since(Instant::now()),
        ) {
            Ok(Ok(answer)) => named.push(answer),
            Ok(Err(reason)) => why = reason,
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => break,
        }
    }
    let has_majority = named.len() * 2 > group.sentinels.len();
    // Of the answers with the newest epoch, the one that gives the most reasons to wait.
    let newest = named.into_iter().max_by_key(|Named { epoch, census, .. }| {
        let up = census
            .replicas
            .iter()
            .filter(|(_, seen)| *seen > Presence::Down);
        (
            *epoch,
            census.may_be_promoting,
            census.has(Presence::Leading),
            up.count(),
        )
    });
    Ok(Named {
        has_majority,
        ..newest.ok_or(why)?
    })
}

/// Asks a Sentinel, again after each error, until it answers or the time is over.
fn ask_until(
    end: Instant,
    sentinel: &Primary,
    group: &Text,
    login: &Login,
) -> Result<Named, String> {
    loop {
        let answer = Peer::connect(sentinel, login)
            .map_err(|error| error.to_string())
            .and_then(|mut peer| ask(&mut peer, group.as_bytes()));
        if answer.is_ok() || Instant::now() + PAUSE >= end {
            return answer;
        }
        runtime::thread::sleep(PAUSE);
    }
}

fn ask(peer: &mut Peer, group: &[u8]) -> Result<Named, String> {
    let mut ask = |words: &[&[u8]]| peer.demand(words);
    let described = ask(&[b"SENTINEL", b"MASTER", group])?;
    // During a failover this is the new primary already, unlike the address in the description.
    let address = ask(&[b"SENTINEL", b"GET-MASTER-ADDR-BY-NAME", group])?;
    // A user that may not list the replicas still gets its role.
    let replicas = match ask(&[b"SENTINEL", b"REPLICAS", group]) {
        Ok(Value::Array(all)) => all,
        _ => Vec::new(),
    };
    let epoch = described.field(b"config-epoch").and_then(number);
    let named = match &address {
        Value::Array(words) => match words.as_slice() {
            [host, port] => host.text().zip(number(port)),
            _ => None,
        },
        _ => None,
    };
    let (Some(epoch), Some((host, port))) = (epoch, named) else {
        return Err("unexpected reply".to_owned());
    };
    let port = port.try_into().map_err(|_| "unexpected reply".to_owned())?;
    let primary = Primary {
        host: Text::from(host),
        port,
    };
    let listed = |one: &Value| {
        let address = address_of(one)?;
        // The primary itself is listed during its promotion, or under a second address.
        let is_primary = (address.0.as_bytes(), address.1) == (host, port)
            || one.field(b"runid") == described.field(b"runid");
        let presence = match one.field(b"role-reported").and_then(Value::text) {
            _ if has_flag(one, b"s_down") => Presence::Down,
            _ if has_flag(one, b"disconnected") => Presence::Stopped,
            Some(b"master") if !is_primary => Presence::Leading,
            _ => Presence::Running,
        };
        Some((address, presence))
    };
    Ok(Named {
        epoch,
        primary,
        census: Census {
            replicas: replicas.iter().filter_map(listed).collect(),
            node_ids: Vec::new(),
            is_pending: false,
            may_be_promoting: is_failing(&described),
            lacks_candidate: replicas
                .iter()
                .all(|one| one.field(b"slave-priority").and_then(number) == Some(0)),
        },
        has_majority: false,
    })
}

/// True if a Sentinel considers the described primary down, or may do so before it tries to reach that primary again.
fn is_failing(described: &Value) -> bool {
    let millis = |field: &[u8]| described.field(field).and_then(number);
    let silence = if has_flag(described, b"disconnected") {
        millis(b"last-ok-ping-reply")
    } else {
        millis(b"last-ping-sent").filter(|millis| *millis > MAX_ROUND_TRIP)
    };
    let times = silence.zip(millis(b"down-after-milliseconds"));
    times.is_some_and(|(silence, limit)| silence > limit.saturating_sub(RECONNECTION))
        || has_flag(described, b"s_down")
        || has_flag(described, b"failover_in_progress")
}

fn address_of(described: &Value) -> Option<ReplicaAddress> {
    let host = String::from_utf8_lossy(described.field(b"ip")?.text()?);
    let port = number(described.field(b"port")?)?.try_into().ok()?;
    Some((host.into_owned(), port))
}

pub(crate) fn has_flag(described: &Value, flag: &[u8]) -> bool {
    let flags = described.field(b"flags").and_then(Value::text);
    let mut flags = flags.unwrap_or_default().split(|byte| *byte == b',');
    flags.any(|one| one == flag)
}

fn number(value: &Value) -> Option<u64> {
    std::str::from_utf8(value.text()?).ok()?.parse().ok()
}

/// True if the named primary is this server.
fn is_named(named: &Named, settings: &Settings) -> bool {
    is_here(&named.primary, settings) && !names_another(named, settings)
}

/// True if the primary has another host name than this server announces, unless that seems to be an alias: the group does not
/// use both names side by side, and they have a common address.
fn names_another(
    Named {
        primary, census, ..
    }: &Named,
    settings: &Settings,
) -> bool {
    let is_name = |host: &Text| host.to_string().parse::<IpAddr>().is_err();
    let is_equal = |one: &Text, other: &Text| one.as_bytes().eq_ignore_ascii_case(other.as_bytes());
    let Some(own) = &settings.replication.announce_ip else {
        return false;
    };
    if !is_name(own) || !is_name(&primary.host) || is_equal(own, &primary.host) {
        return false;
    }
    let has_sentinel = |host| {
        let mut all = settings
            .replication
            .sentinels
            .iter()
            .flat_map(|it| &it.sentinels);
        all.any(|(one, _)| is_equal(one, host))
    };
    let is_replica = census.replicas.iter().any(|((host, port), _)| {
        host.as_bytes().eq_ignore_ascii_case(own.as_bytes()) && *port == primary.port
    });
    if is_replica || has_sentinel(own) && has_sentinel(&primary.host) {
        return true;
    }
    let (host, port) = (own.clone(), primary.port);
    let own = addresses(&Primary { host, port }).unwrap_or_default();
    // `localhost` never belongs to another machine.
    let is_own = |it: &SocketAddr| own.contains(it) || it.ip() == Ipv4Addr::LOCALHOST;
    !addresses(primary).is_ok_and(|found| found.iter().any(is_own))
}

/// True if the address is one that this server announces, or one of this machine that leads to it.
fn is_here(primary: &Primary, settings: &Settings) -> bool {
    let own = &settings.replication;
    let port = match own.announce_port {
        0 => settings.replication_port(),
        port => port,
    };
    if primary.port != port && !settings.listens_on(primary.port) {
        return false;
    }
    let is_announced = own.announce_ip.as_ref() == Some(&primary.host) && primary.port == port;
    // Another server may have the same port on another address. A port that is only announced is that of a proxy.
    let is_own = |address: &SocketAddr| {
        runtime::host::has_address(address.ip())
            && (!settings.listens_on(primary.port) || is_bound(address, settings))
    };
    is_announced || addresses(primary).is_ok_and(|found| found.iter().any(is_own))
}

/// True if `bind` includes this address of the machine.
fn is_bound(address: &SocketAddr, settings: &Settings) -> bool {
    settings.network.bind.0.iter().any(|bound| {
        let bound = bound.as_bytes();
        match bound.strip_prefix(b"-").unwrap_or(bound) {
            b"*" | b"0.0.0.0" => address.is_ipv4(),
            b"::*" | b"::" => address.is_ipv6(),
            host => {
                let (host, port) = (Text::from(host), address.port());
                addresses(&Primary { host, port }).is_ok_and(|found| found.contains(address))
            }
        }
    })
}

#[cfg(test)]
mod tests;
