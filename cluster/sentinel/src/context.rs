//! State that all groups share: identity, options, time, and the actions that an event has caused.

use data::ordered::OrderedMap;
use std::net::IpAddr;

use data::random::Random;
use data::time::SteadyMillis;

use super::access::Access;
use super::action::{Action, Level, LogSubject};
use super::address::Address;
use super::event::LinkId;
use super::names::Names;
use super::periods::Periods;
use super::saves::Saves;
use super::scripts::Scripts;
use super::server::ServerId;
use super::state::Present;
use super::tilt::Tilt;

/// Options of the whole Sentinel.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Options {
    /// Address that other Sentinels and clients should use, if it is not the local one.
    pub(super) announce_ip: Option<String>,
    /// Port that they should use; 0 for the real one.
    pub(super) announce_port: u16,
    /// Login at other Sentinels.
    pub(super) user: Option<Vec<u8>>,
    /// Password at other Sentinels.
    pub(super) password: Option<Vec<u8>>,
    /// Clients can change paths of scripts.
    pub(super) allows_script_changes: bool,
    /// Host names are valid.
    pub(super) resolves_names: bool,
    /// Host names are shown instead of IP addresses.
    pub(super) announces_names: bool,
}

/// The cluster-wide logical time of votes and configurations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Epoch {
    /// The highest one seen.
    pub(super) current: u64,
    /// The one in the save that is in progress.
    pub(super) saving: u64,
    /// The one on disk: only this one is sent to others.
    pub(super) saved: u64,
}

/// Failures that `SENTINEL SIMULATE-FAILURE` has requested.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Failures {
    pub(super) after_election: bool,
    pub(super) after_promotion: bool,
}

/// Owner of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    /// A primary or replica.
    Server { group: String, server: ServerId },
    /// Another Sentinel, by its id.
    Peer(String),
}

/// Identity, options, time and pending actions of a Sentinel.
#[derive(Debug)]
pub(super) struct Context {
    /// Time of the current event.
    pub(super) now: SteadyMillis,
    /// The last milliseconds before `now` whose input may still be unread.
    pub(super) input_lag: i64,
    /// Actions of the current event.
    pub(super) out: Vec<Action>,
    pub(super) random: Random,
    /// This Sentinel's id: 40 digits.
    pub(super) id: String,
    /// The id is on disk, so others may learn it.
    pub(super) is_id_saved: bool,
    pub(super) epoch: Epoch,
    pub(super) options: Options,
    pub(super) periods: Periods,
    pub(super) names: Names,
    pub(super) saves: Saves,
    pub(super) scripts: Scripts,
    pub(super) tilt: Tilt,
    pub(super) failures: Failures,
    /// Port of this Sentinel that others should use; 0 if it has none.
    pub(super) port: u16,
    /// Password of this Sentinel, which it also uses at others.
    pub(super) requirepass: Option<Vec<u8>>,
    /// Local address of outgoing connections, if it is configured.
    pub(super) source: Option<IpAddr>,
    /// Parameter `loglevel`.
    pub(super) log_level: String,
    /// Checks if a file can be executed.
    pub(super) is_executable: fn(&str) -> bool,
    /// Options for which the file has a line.
    pub(super) present: Present,
    /// Owners of the open connections.
    pub(super) links: OrderedMap<LinkId, Owner>,
    pub(super) last_link: u64,
    pub(super) last_server: u64,
}

impl Context {
    /// Milliseconds since `time`.
    pub(super) fn age(&self, time: SteadyMillis) -> i64 {
        self.now.0.saturating_sub(time.0)
    }

    /// Milliseconds since `time` in which a reply would have been read.
    pub(super) fn silence_since(&self, time: SteadyMillis) -> i64 {
        self.age(time).saturating_sub(self.input_lag).max(0)
    }

    /// Adds a line to the log.
    pub(super) fn log(&mut self, level: Level, line: impl Into<String>) {
        self.log_for(None, level, line.into());
    }

    /// Adds a line about a server or another Sentinel.
    pub(super) fn log_about(&mut self, peer: &Address, level: Level, line: String) {
        self.log_for(Some(peer.to_string()), level, line);
    }

    /// Adds a line about a peer whose `host:port` may be unknown or invalid.
    pub(super) fn log_for(&mut self, peer: Option<String>, level: Level, line: String) {
        self.log_with(peer.map(LogSubject::Peer), level, line);
    }

    /// Adds a line about the configuration file.
    pub(super) fn log_about_file(&mut self, level: Level, line: impl Into<String>) {
        self.log_with(Some(LogSubject::Configuration), level, line.into());
    }

    /// Adds a log line, with the server or file that it names, if any.
    pub(super) fn log_with(&mut self, subject: Option<LogSubject>, level: Level, line: String) {
        self.out.push(Action::Log {
            level,
            line,
            subject,
        });
    }

    /// Opens a connection.
    pub(super) fn connect(&mut self, ip: IpAddr, port: u16, owner: Owner) -> LinkId {
        self.last_link += 1;
        let link = LinkId(self.last_link);
        self.links.insert(link, owner);
        let address = (ip, port).into();
        self.out.push(Action::Connect { link, address });
        link
    }

    /// Closes a connection.
    pub(super) fn disconnect(&mut self, link: LinkId) {
        if self.links.remove(&link).is_some() {
            self.out.push(Action::Close { link });
        }
    }

    /// Host of an address as clients and other Sentinels see it.
    pub(super) fn shown(&self, address: &Address) -> String {
        if self.options.announces_names {
            return address.host().to_owned();
        }
        let ip = self.names.ip(address);
        ip.map_or_else(|| address.host().to_owned(), |ip| ip.to_string())
    }

    /// An address from a message or command. None if it is malformed, or a host name although names are disabled.
    pub(super) fn address(&self, host: &str, port: u16) -> Option<Address> {
        let address = Address::new(host, port)?;
        (address.ip().is_some() || self.options.resolves_names).then_some(address)
    }

    /// Login at other Sentinels.
    pub(super) fn peer_access(&self) -> Access {
        let mut access = Access::default();
        if self.options.password.is_some() {
            access.user.clone_from(&self.options.user);
            access.password.clone_from(&self.options.password);
        } else {
            access.password.clone_from(&self.requirepass);
        }
        access
    }

    /// Port of this Sentinel for others; 0 if it has none.
    pub(super) fn announced_port(&self) -> u16 {
        match self.options.announce_port {
            0 => self.port,
            port => port,
        }
    }

    /// Number for a new server.
    pub(super) fn next_server(&mut self) -> ServerId {
        self.last_server += 1;
        ServerId(self.last_server)
    }

    /// A random number of milliseconds below `bound`.
    pub(super) fn jitter(&mut self, bound: i64) -> i64 {
        let bound = u64::try_from(bound).unwrap_or_default().max(1);
        i64::try_from(self.random.below(bound)).unwrap_or_default()
    }
}
