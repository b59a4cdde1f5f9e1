//! The health of each group in a few figures, for INFO, SENTINEL CKQUORUM and metrics.

use super::Sentinel;
use super::group::Group;

/// The health of a monitored group.
#[derive(Clone, Debug)]
pub struct GroupSummary {
    /// Name of the group.
    pub name: String,
    /// State of the primary: `ok`, `sdown` or `odown`.
    pub status: &'static str,
    /// Host and port of the primary.
    pub address: String,
    /// Number of known replicas.
    pub replicas: usize,
    /// Number of replicas that are not down.
    pub usable_replicas: usize,
    /// Number of known Sentinels, including this one.
    pub sentinels: usize,
    /// Number of Sentinels that are not down.
    pub usable_sentinels: usize,
    /// Reply to SENTINEL CKQUORUM.
    pub quorum: Result<String, String>,
}

/// Contribution of a Sentinel to INFO.
pub struct SentinelInfo {
    /// Lines of the section `Sentinel`.
    pub section: String,
    /// True if the last save of the state has failed.
    pub is_save_failing: bool,
    /// The monitored groups.
    pub groups: Vec<GroupSummary>,
}

impl Sentinel {
    /// The health of all groups, in the order of their names.
    pub fn summaries(&self) -> Vec<GroupSummary> {
        let summary = |group: &Group| {
            let (address, replicas) = (&group.primary.address, group.replicas.iter());
            GroupSummary {
                name: group.name.clone(),
                status: match (group.o_down.is_down, group.primary.down.is_down) {
                    (true, _) => "odown",
                    (false, true) => "sdown",
                    (false, false) => "ok",
                },
                address: format!("{}:{}", self.cx.shown(address), address.port()),
                replicas: group.replicas.len(),
                usable_replicas: replicas.filter(|replica| !replica.down.is_down).count(),
                sentinels: group.voters.len() + 1,
                usable_sentinels: group.usable_sentinels(),
                quorum: group.check_quorum(),
            }
        };
        self.groups.values().map(summary).collect()
    }
}

impl Group {
    fn usable_sentinels(&self) -> usize {
        let others = self.voters.values().filter(|voter| !voter.down.is_down);
        others.count() + 1
    }

    /// Checks that enough Sentinels can be reached for a failover. Returns the text of the reply or error.
    pub(super) fn check_quorum(&self) -> Result<String, String> {
        let usable = self.usable_sentinels();
        let mut faults = Vec::new();
        if i64::try_from(usable).unwrap_or(i64::MAX) < self.options.quorum {
            faults.push(
                "Not enough available Sentinels to reach the specified quorum for this master",
            );
        }
        if usable < self.majority() {
            faults.push(
                "Not enough available Sentinels to reach the majority and authorize a failover",
            );
        }
        match faults.is_empty() {
            true => Ok(format!(
                "OK {usable} usable Sentinels. Quorum and failover authorization can be reached"
            )),
            false => Err(format!(
                "NOQUORUM {usable} usable Sentinels. {}",
                faults.join(". ")
            )),
        }
    }
}
