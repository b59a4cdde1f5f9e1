//! Reasons why a primary acknowledges no writes, with their remedies. Error replies, the log and the status page show them.

/// Reason why a primary acknowledges no writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// It has the data of a group without the list, and waits for a member.
    NoList,
    /// A member with newer data tries to follow it.
    Outdated,
    /// Too few members follow it.
    TooFew {
        /// Number of members that follow it.
        present: usize,
        /// Value of `replicas-before-reply`.
        wanted: usize,
    },
    /// Enough replicas follow it, but it needs members that are absent.
    Absent {
        /// Addresses of these members. In a cluster they are node IDs.
        addresses: Vec<String>,
        /// False if it lacks their votes. Otherwise it can't replace them in the list.
        is_elected: bool,
    },
    /// All members are here, and have not confirmed the newest list yet.
    Joining,
}

/// The last resort, which needs no member.
pub const GIVE_UP: &str =
    "send CONFIG SET replicas-before-reply 0 to each server of the group, and then set it back";

impl Shortage {
    /// The reason and the remedy, as sentences on one line.
    pub fn explain(&self, is_cluster: bool) -> String {
        match self {
            Shortage::NoList => "This primary lacks the list of members, and waits up to a minute for a member to follow it.".to_owned(),
            Shortage::Outdated if is_cluster => {
                "A replica has newer data than this primary. If it does not take over, send it CLUSTER FAILOVER FORCE.".to_owned()
            }
            Shortage::Outdated => "A replica has newer data than this primary. If no Sentinel promotes it, send it REPLICAOF NO ONE, \
                and let the other servers follow it."
                .to_owned(),
            Shortage::TooFew { present, wanted } => {
                let command = if is_cluster { "CLUSTER REPLICATE" } else { "REPLICAOF" };
                format!(
                    "replicas-before-reply is {wanted}, but the number of members that follow this primary is {present}. Start the \
                     missing replicas, or add new ones with {command}. To write without them, send \
                     CONFIG SET replicas-before-reply 0."
                )
            }
            Shortage::Absent { addresses, is_elected } => {
                let risk = match is_elected {
                    true => "may have elected another primary",
                    false => "may have writes that this primary lacks",
                };
                let remedy = match is_cluster {
                    true => format!("send {}", forget_commands(addresses)),
                    false => format!("start an empty server at each of these addresses, or {GIVE_UP}"),
                };
                format!(
                    "The members {} are absent, and {risk}. Start them. If they are gone for good, {remedy}.",
                    addresses.join(", ")
                )
            }
            Shortage::Joining => format!(
                "The replicas have not confirmed the list of members yet. If their logs name no reason and this lasts, {GIVE_UP}."
            ),
        }
    }
}

/// The commands that give up the members with these node IDs.
pub fn forget_commands(ids: &[String]) -> String {
    let commands: Vec<String> = ids
        .iter()
        .map(|id| format!("CLUSTER FORGET {id}"))
        .collect();
    commands.join(" and ")
}
