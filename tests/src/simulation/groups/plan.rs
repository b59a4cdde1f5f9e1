//! The plan of a run, which follows from its seed: the servers, their settings, the clients and the events.

use std::fmt;
use std::time::Duration;

use engine::random::Random;

use super::draw;
use super::events::{Event, Traffic};
use crate::seeds::one_of;

/// Name of the group that the Sentinels monitor.
pub(crate) const GROUP: &str = "main";
pub(crate) const PORT: u16 = 6379;
pub(crate) const PLAIN_PORT: u16 = 6380;
pub(crate) const HTTP_PORT: u16 = 9121;
pub(crate) const SENTINEL_PORT: u16 = 26379;

/// The key of a list of jobs. In a cluster, each primary begins with one.
pub(crate) struct Queue {
    pub(crate) key: &'static str,
    pub(crate) slot: u16,
}

const QUEUES: [Queue; 3] = [
    Queue {
        key: "b",
        slot: 3300,
    },
    Queue {
        key: "c",
        slot: 7365,
    },
    Queue {
        key: "a",
        slot: 15495,
    },
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Layout {
    /// A primary and a replica.
    Pair,
    /// A primary, its replica, and a replica of that.
    Chain,
    /// A primary with one or two replicas, and three Sentinels.
    Group,
    /// Three primaries with up to three replicas.
    Cluster,
}

impl Layout {
    /// True if a replica takes over without an operator.
    pub(crate) fn fails_over(self) -> bool {
        matches!(self, Layout::Group | Layout::Cluster)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Persistence {
    Off,
    Snapshots,
    /// With this value of `appendfsync`.
    Aof(&'static str),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerPlan {
    pub(crate) cores: u16,
    pub(crate) persistence: Persistence,
    /// False for `replica-priority 0`.
    pub(crate) is_eligible: bool,
    /// The server that it copies at first.
    pub(crate) primary: Option<usize>,
}

#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) layout: Layout,
    /// Nodes are numbered with the servers first, and then the Sentinels.
    pub(crate) servers: Vec<ServerPlan>,
    pub(crate) sentinels: usize,
    /// True if nodes know each other by host names.
    pub(crate) uses_names: bool,
    /// True if the servers don't know the addresses that others know them by.
    pub(crate) is_behind_nat: bool,
    /// True for `replicas-before-reply 1`.
    pub(crate) confirms_writes: bool,
    /// True if a worker uses `plain-port`.
    pub(crate) has_plain_port: bool,
    /// True if the observers also ask for `/readyz`.
    pub(crate) has_http_port: bool,
    /// True if a worker follows REDIRECT.
    pub(crate) uses_redirects: bool,
    /// True if a worker sends WAIT after each new job, and looks for the job on the replicas.
    pub(crate) uses_wait: bool,
    /// True if there is a publisher, and a subscriber on each server.
    pub(crate) has_channel: bool,
    /// True if a stream has a producer and a consumer on `plain-port`.
    pub(crate) has_stream: bool,
    /// True if the operator of a cluster moves slots as redis-cli does, and not atomically.
    pub(crate) moves_key_by_key: bool,
    /// True if a client sends commands of many kinds to all nodes. Its large values soon fill the backlog.
    pub(crate) has_bystander: bool,
    /// True for `shutdown-on-sigterm failover`.
    pub(crate) hands_over_at_shutdown: bool,
    /// True if the nodes log in at each other.
    pub(crate) has_passwords: bool,
    /// True if the Sentinels forget nodes that have been down for some time.
    pub(crate) forgets_nodes: bool,
    /// A setting for full syncs, or none.
    pub(crate) sync_setting: &'static str,
    /// `repl-diskless-sync-delay`.
    pub(crate) sync_delay_seconds: u64,
    /// True if a primary sends heartbeats every second, and frees its backlog soon after its last replica has left. With the
    /// default times, a run would be too short for the effects of both.
    pub(crate) has_short_periods: bool,
    /// The time after which a server with snapshots saves a change.
    pub(crate) save_period: Duration,
    /// The time that saving or loading a key takes. It stands for a large data set.
    pub(crate) key_time: Duration,
    /// The silence after which a node counts as down.
    pub(crate) timeout: Duration,
    /// The usual time of a sync of a file.
    pub(crate) sync_time: Duration,
    /// The workers' load from the start of the run until an event changes it.
    pub(crate) first_traffic: Traffic,
    /// True if the events are outages of the first shard, and not a mixture of faults.
    pub(crate) has_outages: bool,
    pub(crate) events: Vec<Event>,
}

impl Plan {
    pub(crate) fn draw(seed: u64) -> Plan {
        use Layout::{Chain, Cluster, Group, Pair};
        let dice = &mut Random::new(seed);
        let layout = one_of(
            dice,
            &[
                Pair, Chain, Group, Group, Group, Group, Cluster, Cluster, Cluster, Cluster,
            ],
        );
        let has_outages = layout.fails_over() && dice.below(2) == 0;
        let confirms_writes =
            layout.fails_over() && dice.below(if has_outages { 8 } else { 4 }) == 0;
        let primaries = match layout {
            Pair => vec![None, Some(0)],
            Chain => vec![None, Some(0), Some(1)],
            Group if !confirms_writes && dice.below(if has_outages { 5 } else { 3 }) == 0 => {
                vec![None, Some(0)]
            }
            Group => vec![None, Some(0), Some(0)],
            // Each primary needs a replica to confirm its writes.
            Cluster if confirms_writes => vec![None, None, None, Some(0), Some(1), Some(2)],
            Cluster if has_outages && dice.below(4) > 0 => vec![None, None, None, Some(0), Some(0)],
            Cluster => {
                let further = (0..dice.below(3)).map(|_| Some(one_of(dice, &[0, 0, 1, 2])));
                [None, None, None, Some(0)]
                    .into_iter()
                    .chain(further)
                    .collect()
            }
        };
        let usual = persistence(dice);
        let is_mixed = dice.below(4) < if has_outages { 3 } else { 1 };
        let mut servers = Vec::from_iter(primaries.into_iter().map(|primary| ServerPlan {
            cores: one_of(dice, &[1, 1, 1, 2, 3]),
            persistence: if is_mixed { persistence(dice) } else { usual },
            is_eligible: true,
            primary,
        }));
        if layout == Group && servers.len() == 3 && dice.below(5) == 0 {
            servers[2].is_eligible = false;
        }
        let has_plain_port = dice.below(4) == 0;
        // Servers that load for seconds would seldom meet in an outage.
        let slowest_key = if has_outages { 0 } else { 700 };
        let mut plan = Plan {
            seed,
            layout,
            servers,
            sentinels: if layout == Group { 3 } else { 0 },
            uses_names: layout != Cluster && dice.below(3) == 0,
            is_behind_nat: layout == Group && dice.below(4) == 0,
            confirms_writes,
            has_plain_port,
            has_http_port: dice.below(8) == 0,
            uses_redirects: layout != Cluster && dice.below(4) == 0,
            uses_wait: layout != Cluster && dice.below(4) == 0,
            has_channel: dice.below(if has_plain_port { 2 } else { 8 }) == 0,
            has_stream: has_plain_port && !has_outages && dice.below(2) == 0,
            moves_key_by_key: layout == Cluster && !confirms_writes && dice.below(3) == 0,
            has_bystander: !has_outages && dice.below(4) == 0,
            hands_over_at_shutdown: layout.fails_over() && dice.below(4) == 0,
            has_passwords: dice.below(4) == 0,
            forgets_nodes: layout == Group && dice.below(8) == 0,
            sync_setting: one_of(
                dice,
                &[
                    "",
                    "",
                    "",
                    "",
                    "",
                    "repl-diskless-sync no",
                    "repl-diskless-load swapdb",
                    "repl-diskless-load on-empty-db",
                ],
            ),
            sync_delay_seconds: one_of(dice, &[0, 1, 5, 5]),
            has_short_periods: dice.below(2) == 0,
            save_period: Duration::from_secs(one_of(dice, &[2, 3600, 3600])),
            key_time: Duration::from_millis(one_of(dice, &[0, 0, 200, slowest_key])),
            timeout: Duration::from_millis(one_of(dice, &[1500, 3000, 5000])),
            sync_time: Duration::from_micros(one_of(dice, &[100, 2000, 30_000])),
            first_traffic: one_of(
                dice,
                &[Traffic::Busy, Traffic::Busy, Traffic::Busy, Traffic::Quiet],
            ),
            has_outages,
            events: Vec::new(),
        };
        plan.events = draw::events(dice, &plan);
        plan
    }

    pub(crate) fn nodes(&self) -> usize {
        self.servers.len() + self.sentinels
    }

    pub(crate) fn queues(&self) -> &'static [Queue] {
        match self.layout {
            Layout::Cluster => &QUEUES,
            Layout::Pair | Layout::Chain | Layout::Group => &QUEUES[..1],
        }
    }

    /// The servers that begin with the first queue.
    pub(crate) fn first_shard(&self) -> Vec<usize> {
        let is_in_shard = |server: &usize| {
            self.layout != Layout::Cluster || self.servers[*server].primary.unwrap_or(*server) == 0
        };
        (0..self.servers.len()).filter(is_in_shard).collect()
    }

    /// The host name of a node.
    pub(crate) fn name(&self, node: usize) -> String {
        match node.checked_sub(self.servers.len()) {
            None => format!("server{node}"),
            Some(sentinel) => format!("sentinel{sentinel}"),
        }
    }
}

fn persistence(dice: &mut Random) -> Persistence {
    use Persistence::{Aof, Off, Snapshots};
    let kinds = [
        Off,
        Snapshots,
        Snapshots,
        Snapshots,
        Snapshots,
        Snapshots,
        Aof("everysec"),
        Aof("everysec"),
        Aof("everysec"),
        Aof("always"),
        Aof("no"),
    ];
    one_of(dice, &kinds)
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seed, layout, timeout) = (self.seed, self.layout, self.timeout);
        let (delay, sync) = (self.sync_delay_seconds, self.sync_time);
        write!(
            f,
            "Seed {seed}: {layout:?}, down after {timeout:?}, full syncs after {delay}s, an fsync takes {sync:?}"
        )?;
        let (period, key) = (self.save_period, self.key_time);
        write!(f, ", saves after {period:?}, a key takes {key:?}")?;
        for (is_on, option) in [
            (self.uses_names, "host names"),
            (self.is_behind_nat, "behind NAT"),
            (self.confirms_writes, "replicas-before-reply 1"),
            (self.has_plain_port, "plain-port"),
            (self.has_http_port, "http-port"),
            (self.uses_redirects, "redirects"),
            (self.has_short_periods, "short periods"),
            (self.has_passwords, "passwords"),
            (self.forgets_nodes, "forget-after"),
            (!self.sync_setting.is_empty(), self.sync_setting),
            (self.uses_wait, "WAIT"),
            (self.has_channel, "subscribers"),
            (self.has_stream, "a stream"),
            (self.has_bystander, "a bystander"),
            (self.hands_over_at_shutdown, "shutdown-on-sigterm failover"),
            (self.first_traffic == Traffic::Quiet, "no writes at first"),
        ] {
            if is_on {
                write!(f, ", {option}")?;
            }
        }
        for (number, server) in self.servers.iter().enumerate() {
            let (name, cores, persistence) = (self.name(number), server.cores, server.persistence);
            write!(f, "\n  {name}: cores {cores}, {persistence:?}")?;
            if let Some(primary) = server.primary {
                write!(f, ", replica of {}", self.name(primary))?;
            }
            if !server.is_eligible {
                write!(f, ", replica-priority 0")?;
            }
        }
        Ok(())
    }
}
