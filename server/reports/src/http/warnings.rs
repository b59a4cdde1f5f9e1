//! Conditions that an operator should mend, each with its remedy. The status page and `darter_warning` follow from this table.

use super::access::has_any_open_port;
use super::readable::readable;
use super::routes::Facts;
use super::stalls::Stall;
use crate::info::budgets::container_minimum;
use cluster::nodes::NodeFlags;
use config::resources::available_memory;
use config::topic::memory::EvictionPolicy;
use config::topic::threads::IoBackend;
use sentinel_protocol::GroupSummary;
use std::sync::atomic::Ordering;
use std::time::Duration;
use storage::replication::replica::following::ReplicationRole;
use storage::tier::shared::Trouble;
use tls::WARNING_DAYS;

/// Time in seconds without an acknowledgement from which a replica lags. Replicas send one every second.
const LAG: i64 = 5;

/// The urgency of a warning.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    /// Clients get errors, or data is not saved.
    Critical,
    /// Redundancy is lost, or a limit is near.
    Warning,
    /// A choice that may be intended.
    Notice,
}

impl Severity {
    pub(super) fn name(self) -> &'static str {
        match self {
            Severity::Critical => "critical",
            Severity::Warning => "warning",
            Severity::Notice => "notice",
        }
    }
}

/// A condition and its remedy.
pub(super) struct Warning {
    pub(super) name: &'static str,
    pub(super) severity: Severity,
    pub(super) problem: &'static str,
    pub(super) remedy: &'static str,
    pub(super) applies: fn(&Facts<'_>) -> bool,
}

/// Name of the warning whose remedy depends on the state of the group.
const MEMBERS_MISSING: &str = "members_missing";

/// Name of the warning whose remedy lists the differences.
const SERVERS_DIFFER: &str = "servers_differ";
/// Number of differences that it lists at most.
const MAX_LISTED_DIFFERENCES: usize = 10;

/// Name of the warning that also applies if the cores give no report.
pub(super) const UNANSWERED: &str = "clients_unanswered";

/// Names of the warnings about refusals, which last longer than their cause so that a scrape sees them.
const OUT_OF_MEMORY: &str = "out_of_memory";
const CONNECTIONS_REFUSED: &str = "connections_refused";

/// Time without a refusal after which the page speaks of it in the past, unless its cause is known to last.
const REFUSAL_OVER: Duration = Duration::from_secs(3);

/// A warning as the status page shows it.
pub(super) struct ShownWarning {
    pub(super) severity: Severity,
    pub(super) problem: String,
    pub(super) remedy: String,
}

impl Warning {
    /// The text for the present state of the server.
    pub(super) fn shown(&self, facts: &Facts<'_>) -> ShownWarning {
        let present = match self.name {
            MEMBERS_MISSING => obstacle(facts),
            UNANSWERED => why_unanswered(facts),
            SERVERS_DIFFER => Some(format!("{} {}", listed_differences(facts), self.remedy)),
            _ => None,
        };
        let remedy = present.unwrap_or_else(|| self.remedy.to_owned());
        let (severity, problem) = match self.as_past(facts) {
            Some(problem) => (Severity::Notice, problem),
            None => (self.severity, self.problem.to_owned()),
        };
        ShownWarning {
            severity,
            problem,
            remedy,
        }
    }

    /// The problem in the past tense, if it consists of refusals that have ended.
    fn as_past(&self, facts: &Facts<'_>) -> Option<String> {
        let incidents = &facts.history.incidents;
        let limit = facts.report.settings.memory.maxmemory.bytes();
        let is_full = limit > 0 && facts.sources.ledger.used() > limit;
        let (incident, problem) = match self.name {
            OUT_OF_MEMORY if !is_full => {
                (&incidents.memory, "A write was refused for lack of memory")
            }
            CONNECTIONS_REFUSED => (&incidents.connections, "A connection was refused"),
            _ => return None,
        };
        let age = incident.age().filter(|age| *age >= REFUSAL_OVER)?;
        Some(format!("{problem} {} s ago", age.as_secs()))
    }
}

/// All warnings.
pub(super) const WARNINGS: &[Warning] = &[
    Warning {
        name: UNANSWERED,
        severity: Severity::Critical,
        problem: "Clients get no answers",
        remedy: "The status page names the cause, and the client behind it.",
        applies: |facts| why_unanswered(facts).is_some(),
    },
    Warning {
        name: "append_only_failed",
        severity: Severity::Critical,
        problem: "The append-only file can't be written",
        remedy: "Free space on its disk. The log has the error; writes continue once it is gone.",
        applies: |facts| facts.report.storage.append_only.has_failed(),
    },
    Warning {
        name: "snapshot_failed",
        severity: Severity::Critical,
        problem: "The last snapshot failed",
        remedy: "Check the free space and the permissions of dir, then run BGSAVE.",
        applies: |facts| facts.report.storage.saves.has_failed(),
    },
    Warning {
        name: "cluster_down",
        severity: Severity::Critical,
        problem: "The cluster is down",
        remedy: "Start the missing primaries. redis-cli --cluster check finds slots without an owner.",
        applies: |facts| facts.cluster.is_some_and(|cluster| !cluster.is_ok),
    },
    Warning {
        name: "primary_down",
        severity: Severity::Critical,
        problem: "The primary can't be reached",
        remedy: "Check that it runs, and its address and password. The log has the reason.",
        applies: |facts| {
            let following = &facts.report.storage.replication.following;
            let is_copying = following.report().is_some_and(|it| it.arriving.is_some());
            following.role() == ReplicationRole::Disconnected && !is_copying
                || any_group(facts, |group| group.status != "ok")
        },
    },
    Warning {
        name: "no_quorum",
        severity: Severity::Warning,
        problem: "Too few Sentinels are up for a failover",
        remedy: "Start the missing Sentinels. SENTINEL RESET forgets those that were removed.",
        applies: |facts| any_group(facts, |group| group.quorum.is_err()),
    },
    Warning {
        name: "too_few_replicas",
        severity: Severity::Critical,
        problem: "Writes are refused for lack of replicas",
        remedy: "Start the missing replicas, lower min-replicas-to-write, or set replicas-before-reply to 0.",
        applies: |facts| facts.vitals.lacks_replicas,
    },
    Warning {
        name: MEMBERS_MISSING,
        severity: Severity::Critical,
        problem: "replicas-before-reply holds up writes or a failover",
        remedy: "The log names the missing members, and the commands that give them up.",
        applies: |facts| obstacle(facts).is_some(),
    },
    Warning {
        name: OUT_OF_MEMORY,
        severity: Severity::Critical,
        problem: "Writes are refused for lack of memory",
        remedy: "Raise maxmemory, delete keys, or choose a maxmemory-policy that finds keys to evict.",
        applies: |facts| facts.history.incidents.memory.is_recent(),
    },
    Warning {
        name: "writes_unconfirmed",
        severity: Severity::Critical,
        problem: "Replicas have not confirmed writes in time, so their clients were closed",
        remedy: "Check the load and the network of the replicas, or raise replicas-before-reply-timeout.",
        applies: |facts| facts.history.incidents.unconfirmed.is_recent(),
    },
    Warning {
        name: CONNECTIONS_REFUSED,
        severity: Severity::Warning,
        problem: "Connections are refused",
        remedy: "Raise maxclients, or set a password if protected mode refuses them.",
        applies: |facts| facts.history.incidents.connections.is_recent(),
    },
    Warning {
        name: "connections_dropped",
        severity: Severity::Warning,
        problem: "The queue of new connections has overflowed",
        remedy: "Analyse shows who connects so often. Give that program a pool, or raise tcp-backlog and net.core.somaxconn.",
        applies: |facts| facts.history.incidents.dropped.is_recent(),
    },
    Warning {
        name: "redundancy_lost",
        severity: Severity::Warning,
        problem: "A replica, a node or a Sentinel is missing",
        remedy: "Start it. If it was removed, run CONFIG RESETSTAT on a primary, CLUSTER FORGET in a cluster, or SENTINEL RESET.",
        applies: |facts| {
            let mut nodes = facts.cluster.iter().flat_map(|it| &it.nodes);
            facts.history.incidents.lacks_replica
                || nodes.any(|it| {
                    it.flags
                        .intersects(NodeFlags::FAILED | NodeFlags::SUSPECTED)
                })
                || any_group(facts, |it| {
                    it.usable_replicas < it.replicas || it.usable_sentinels < it.sentinels
                })
        },
    },
    Warning {
        name: SERVERS_DIFFER,
        severity: Severity::Warning,
        problem: "Another server differs in users or parameters that must agree",
        remedy: "darter group diff shows the values, and darter group set, user and password change them everywhere.",
        applies: |facts| !facts.report.records.differences.lock().lasting().is_empty(),
    },
    Warning {
        name: "replica_lags",
        severity: Severity::Warning,
        problem: "A replica has stopped acknowledging writes",
        remedy: "Check its load and its network. It is disconnected after repl-timeout.",
        applies: |Facts { report, .. }| {
            let primary = report.storage.replication.primary();
            let mut online = primary.replicas().iter().filter(|it| it.is_online());
            online.any(|it| !it.introduction.is_mute && it.lag(report.steady) >= LAG)
        },
    },
    Warning {
        name: "tier_failing",
        severity: Severity::Critical,
        problem: Trouble::Failing.description(),
        remedy: "Free space on it, or fail over to a replica. The log has the error.",
        applies: |facts| facts.report.tier_trouble() == Some(Trouble::Failing),
    },
    Warning {
        name: "tier_full",
        severity: Severity::Warning,
        problem: Trouble::Full.description(),
        remedy: "Raise tier-max-size, or delete keys. Until then maxmemory-policy applies.",
        applies: |facts| facts.report.tier_trouble() == Some(Trouble::Full),
    },
    Warning {
        name: "keys_fill_memory",
        severity: Severity::Warning,
        problem: Trouble::KeysFillMemory.description(),
        remedy: "Raise maxmemory, or lower tier-min-value. Until then maxmemory-policy applies.",
        applies: |facts| facts.report.tier_trouble() == Some(Trouble::KeysFillMemory),
    },
    Warning {
        name: "memory_full",
        severity: Severity::Warning,
        problem: "Over 90 % of maxmemory is used, and no keys are evicted",
        remedy: "Writes fail at the limit. Raise maxmemory, delete keys, or choose a maxmemory-policy.",
        applies: |Facts {
                      report, sources, ..
                  }| {
            let (memory, used) = (&report.settings.memory, sources.ledger.used());
            let evicts = match memory.maxmemory_policy {
                EvictionPolicy::Noeviction => false,
                policy => {
                    EvictionPolicy::WORDS[policy as usize].starts_with("allkeys")
                        || report.sum.all_databases().expiring > 0
                }
            };
            !evicts && report.settings.tier.dir.is_none() && is_near(used, memory.maxmemory.bytes())
        },
    },
    Warning {
        name: "memory_protected",
        severity: Severity::Warning,
        problem: "Protected keys take over 90 % of maxmemory",
        remedy: "Writes fail at the limit. Raise maxmemory, delete such keys, or shorten maxmemory-protect.",
        applies: |Facts {
                      report, sources, ..
                  }| {
            let protected = sources
                .ledger
                .used()
                .saturating_sub(sources.ledger.unprotected_bytes());
            let limit = report.settings.memory.maxmemory.bytes();
            report.sum.gauges.protected_bytes > 0
                && report.settings.tier.dir.is_none()
                && is_near(protected, limit)
        },
    },
    Warning {
        name: "memory_limit_low",
        severity: Severity::Warning,
        problem: "The container or machine has too little memory for maxmemory and the buffers",
        remedy: "Give it at least mem_container_minimum of INFO memory, or lower maxmemory or cores.",
        applies: |Facts { report, .. }| {
            container_minimum(&report.settings, report.threads.cores) > available_memory()
        },
    },
    Warning {
        name: "memory_withheld",
        severity: Severity::Warning,
        problem: "Keys are evicted early, as memory is fragmented or used otherwise",
        remedy: "The log names the cause. For fragmentation, set memory-compaction to yes, or restart the server.",
        applies: |facts| facts.report.memory.withheld > 0,
    },
    Warning {
        name: "importing",
        severity: Severity::Warning,
        problem: "Expiry and eviction are held back for an import",
        remedy: "Finish darter import, or set import-mode to no.",
        applies: |facts| facts.report.settings.memory.import_mode,
    },
    Warning {
        name: "clients_full",
        severity: Severity::Warning,
        problem: "Over 90 % of maxclients are connected",
        remedy: "Raise maxclients and the limit of open files, lower maxclients-reserved, or close idle clients with timeout.",
        applies: |Facts { report, .. }| {
            let most = report.settings.network.maxclients;
            let max_ordinary = crate::info::clients::max_ordinary_clients(&report.settings.network);
            is_near(report.clients.connected as u64, most.into())
                || is_near(report.clients.ordinary as u64, max_ordinary.into())
                || max_ordinary == 0
        },
    },
    Warning {
        name: "certificate_expires",
        severity: Severity::Warning,
        problem: "A certificate expires soon, or has expired",
        remedy: "Replace its files; no restart is needed. INFO server shows which one it is.",
        applies: |facts| {
            let mut remaining = facts.sources.tls.certificates.remaining().into_iter();
            remaining.any(|(_, seconds)| seconds < WARNING_DAYS * 86_400)
        },
    },
    Warning {
        name: "renewal_failed",
        severity: Severity::Warning,
        problem: "The new certificate can't be used, so the former one stays",
        remedy: "Check that certificate and key belong together. The log has the reason.",
        applies: |facts| facts.sources.tls.certificates.has_renewal_failed(),
    },
    Warning {
        name: "no_password",
        severity: Severity::Notice,
        problem: "Anyone who reaches the port can run commands",
        remedy: "Set requirepass, or turn protected-mode on.",
        applies: |Facts {
                      report, sources, ..
                  }| {
            let users = sources.acl.users(&report.settings);
            has_any_open_port(&report.settings)
                && !report.settings.network.protected_mode
                && users.look(|it| it.default_user().is_open())
        },
    },
    Warning {
        name: "no_io_uring",
        severity: Severity::Notice,
        problem: "The kernel refuses io_uring, so cores use epoll",
        remedy: "The log of the start has the reason. Allow io_uring, or accept more system calls with io-backend epoll.",
        applies: |Facts { report, .. }| {
            report.settings.threads.io_backend == IoBackend::Auto
                && report.instance.on_epoll.load(Ordering::Relaxed) > 0
        },
    },
];

/// The cause and its remedy, if clients wait in vain or all their commands are refused.
fn why_unanswered(facts: &Facts<'_>) -> Option<String> {
    if facts.vitals.busy.is_some() {
        return Some(facts.vitals.slow_scripts.join(" "));
    }
    if facts.vitals.is_loading {
        return Some("The server loads its data. The log says how long that will take.".to_owned());
    }
    let stall = facts.history.stalls.current?;
    if stall == Stall::ClientPause {
        let client = facts.report.records.paused_by.lock();
        return Some(format!("{} It came from {client}", stall.advice()));
    }
    Some(stall.advice().to_owned())
}

fn listed_differences(facts: &Facts<'_>) -> String {
    let differences = facts.report.records.differences.lock();
    let all = differences.lasting();
    let listed = all.iter().take(MAX_LISTED_DIFFERENCES);
    let listed =
        listed.map(|one| format!("{} on {}", one.setting, readable(one.server.as_bytes())));
    let end = if all.len() > MAX_LISTED_DIFFERENCES {
        ", and more."
    } else {
        "."
    };
    Vec::from_iter(listed).join(", ") + end
}

fn obstacle(facts: &Facts<'_>) -> Option<String> {
    facts.report.storage.replication.members.obstacle()
}

fn any_group(facts: &Facts<'_>, is_so: fn(&GroupSummary) -> bool) -> bool {
    let sentinel = facts.report.sentinel.iter();
    sentinel.flat_map(|it| &it.groups).any(is_so)
}

/// True above 90 % of a limit. A limit of 0 means none.
fn is_near(used: u64, limit: u64) -> bool {
    limit > 0 && used as f64 > limit as f64 * 0.9
}
