//! Requests a planned failover for a primary that is about to end. Runs on a thread of its own, while the server keeps serving.
//!
//! The server sends what an operator would: `SENTINEL FAILOVER` to a Sentinel, or `CLUSTER FAILOVER` to a replica. Both pause writes
//! until the replica has all of them, so there is no further protocol, and a cluster's replica may be a redis-server.

use crate::login::{Login, Peer, shown};
use crate::named_primary::{Sentinels, has_flag};
use config::Settings;
use config::topic::replication::Primary as Address;
use data::resp::value::Value;
use runtime::clock::Instant;
use runtime::thread::sleep;
use std::time::Duration;

/// Pause between two checks of the progress.
const POLL: Duration = Duration::from_millis(20);
/// Pause before all peers are asked again.
const RETRY: Duration = Duration::from_millis(200);
/// Longest wait for the reply to `SENTINEL FAILOVER`, which a Sentinel delays by up to 2.5 s.
const SWITCH_REPLY: Duration = Duration::from_secs(3);
/// Time after which a replica has given up its `CLUSTER FAILOVER`.
const ELECTION: Duration = Duration::from_millis(5500);
/// Longest wait for a new role without any replica. An elected replica ends its link before this node learns the result.
const CLAIM: Duration = Duration::from_secs(1);
/// Time for which a former primary redirects its clients, and in which its Sentinel's announcement reaches the others.
const LINGER: Duration = Duration::from_millis(500);

const NO_REPLICA: &str = "no replica is online";

/// The role of this server at one moment of the search.
pub struct Role {
    /// Addresses of the online replicas, the one with most data first.
    pub replicas: Vec<Address>,
    /// True if it follows another server.
    pub is_following: bool,
    /// True if it does, and no FAILOVER is running that could still return its role.
    pub is_replica: bool,
}

/// The search for a replica that takes over.
pub struct Search<'a> {
    /// Run ID of this server.
    pub run_id: &'a str,
    /// Its parameters.
    pub settings: &'a Settings,
    /// Its login as a replica.
    pub login: Login,
    /// The Sentinels of its group.
    pub sentinels: Option<&'a Sentinels>,
    /// Reads its current role.
    pub role: &'a dyn Fn() -> Role,
    /// False once the shutdown has continued without the result, or was cancelled.
    pub is_awaited: &'a dyn Fn() -> bool,
}

impl Search<'_> {
    /// Blocks until this server is a replica, or until the result is no longer awaited.
    ///
    /// # Errors
    /// The reason why no replica can take over.
    pub fn run(&self) -> Result<(), &'static str> {
        let sentinels = self.sentinels;
        if sentinels.is_none() && !self.settings.cluster.enabled {
            return Err("it needs `with-sentinel`, `sentinels` or a cluster");
        }
        let mut logged = Vec::new();
        while self.is_open() {
            if self.is_alone() {
                return Err(NO_REPLICA);
            }
            let peers = sentinels.map_or_else(|| (self.role)().replicas, Sentinels::addresses);
            for peer in (peers.iter()).take_while(|_| self.is_open() && !self.is_alone()) {
                let result = match sentinels {
                    Some(sentinels) => self.ask_sentinel(peer, sentinels),
                    None => self.ask_replica(peer),
                };
                if let Err(line) = result.map_err(|why| format!("{}: {why}", shown(peer)))
                    && !logged.contains(&line)
                {
                    tracing::warn!(peer = %shown(peer), "Failover request to {line}");
                    logged.push(line);
                }
            }
            sleep(RETRY);
        }
        sleep(LINGER);
        Ok(())
    }

    fn is_open(&self) -> bool {
        (self.is_awaited)() && !(self.role)().is_replica
    }

    /// True for a primary without an online replica.
    fn is_alone(&self) -> bool {
        let role = (self.role)();
        role.replicas.is_empty() && !role.is_following
    }

    /// Requests a switch, and waits for its end: the Sentinel may end with this server, and must first redirect the other replicas.
    fn ask_sentinel(&self, address: &Address, sentinels: &Sentinels) -> Result<(), String> {
        let login = match self.settings.replication.sentinels {
            Some(_) => &self.login,
            None => &sentinels.login,
        };
        let mut peer = Peer::connect(address, login).map_err(|error| error.to_string())?;
        let info = peer.demand(&[b"INFO", b"server"])?;
        if !String::from_utf8_lossy(info.text().unwrap_or_default()).contains("\ndarter_version:") {
            return Err("it is no Darter, so its failover would lose writes".into());
        }
        let group = sentinels.group.name.as_bytes();
        let describe: [&[u8]; 3] = [b"SENTINEL", b"MASTER", group];
        let described = peer.demand(&describe)?;
        // Otherwise the request would replace another server.
        if described.field(b"runid").and_then(Value::text) != Some(self.run_id.as_bytes()) {
            return Err("it does not know this server as the primary".into());
        }
        if !has_flag(&described, b"failover_in_progress") {
            let extended = peer.link.set_timeout(SWITCH_REPLY, SWITCH_REPLY);
            extended.map_err(|error| error.to_string())?;
            peer.demand(&[b"SENTINEL", b"FAILOVER", group])?;
        }
        while (self.is_awaited)() && has_flag(&peer.demand(&describe)?, b"failover_in_progress") {
            if self.is_alone() {
                return Err(NO_REPLICA.into());
            }
            sleep(POLL);
        }
        match self.is_open() {
            true => Err("it has given up, see its log".into()),
            false => Ok(()),
        }
    }

    /// Requests an election, and waits for its end.
    fn ask_replica(&self, address: &Address) -> Result<(), String> {
        let mut peer = Peer::connect(address, &self.login).map_err(|error| error.to_string())?;
        // CLUSTER FAILOVER overrides this parameter. A replica that refuses CONFIG counts as a candidate.
        let name = b"cluster-replica-no-failover";
        let setting = peer
            .ask(&[b"CONFIG", b"GET", name])
            .map_err(|error| error.to_string())?;
        if setting.field(name).and_then(Value::text) == Some(&b"yes"[..]) {
            return Err("it has cluster-replica-no-failover".into());
        }
        peer.demand(&[b"CLUSTER", b"FAILOVER"])?;
        let mut end = Instant::now() + ELECTION;
        while self.is_open() {
            if self.is_alone() {
                end = end.min(Instant::now() + CLAIM);
            }
            if Instant::now() >= end {
                return Err("it was not elected".into());
            }
            sleep(POLL);
        }
        Ok(())
    }
}
