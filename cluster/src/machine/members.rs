//! `replicas-before-reply` in a cluster: a primary and its replicas are a group of
//! [`replication::members`], whose rules keep its writes whichever node the cluster elects.
//!
//! The rules here let the cluster elect a node that the members accept, and keep the writes of
//! slots that change their group:
//! 1. The nodes of a group send each other their reports. A replica stands for election only if
//!    enough members have reported since the failure, and none has newer data.
//! 2. A primary that lacks data of its group reports itself as failed.
//! 3. A member leaves its group only if its data no longer belongs to the slots of its primary.
//!    No node goes to another group by itself, and none deletes keys that its group still owns.
//! 4. Both ends of a move must be able to confirm writes, and wait for all their replicas.
//! 5. A target serves only when its claim is safe, and not after a timeout: the source has saved it
//!    and its replicas know it, or most other primaries have saved it and have not voted since.
//!    The source, too, keeps the keys until its replicas know the claim.
//! 6. The target's replicas, too, stand for no election until they know who owns the moved slots.
//!    They would delete the copy, while the source deletes the original. Replicas save the move.

use engine::ordered::OrderedSet;
use engine::time::SteadyMillis;
use replication::lifecycle::Service;
use replication::members::{
    ListAge, Report, Roster, Unelectable, choose, choose_without, forget_commands,
};

use super::{Action, Level, Machine};
use crate::nodes::{GroupId, NodeId, NodeKey};
use crate::slots::SlotSet;

/// Time in milliseconds between two FAILs of a primary about itself.
const REMINDER: i64 = 1000;

/// Reason why a member behind a fence is not promoted.
pub(super) const LEFT_BEHIND: &str = "The group has gone on without this replica, which may lack acknowledged writes. Start the other \
    members. To accept the loss, send CONFIG SET replicas-before-reply 0 here, then CLUSTER FAILOVER FORCE.";

/// State of a server with `replicas-before-reply`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its group and the age of its data. The address is ignored: members know each other by their
    /// node IDs, which no other server inherits.
    pub report: Report,
    /// The newest list that it knows. The report lacks a list that has not come with its data.
    pub roster: Option<Roster>,
    /// True if its data comes from a group whose list has not arrived yet.
    pub lacks_list: bool,
    /// True for an elected primary with enough replicas.
    pub can_confirm: bool,
    /// True for a primary that has met a replica with newer data.
    pub is_outdated: bool,
    /// The list for which this primary needs a fence.
    pub wanted_fence: Option<ListAge>,
    /// True if it lacks the parameter, and is a member only because its primary has asked for that.
    pub is_guest: bool,
}

/// This node as a member.
#[derive(Clone, Debug)]
pub(super) struct Members {
    pub(super) own: Option<Member>,
    /// The cluster's name for the group that this node's data comes from.
    home: GroupId,
    /// Time at which this node has last reported itself as failed.
    reminded: Option<SteadyMillis>,
    /// The last logged reason against an election.
    obstacle: Option<String>,
}

impl Members {
    pub(super) fn new(home: GroupId) -> Self {
        Members {
            own: None,
            home,
            reminded: None,
            obstacle: None,
        }
    }

    /// Notes the real name of a group that had a provisional one. That is no change of the group (rule 3).
    pub(super) fn rename_group(&mut self, provisional: GroupId, real: GroupId) {
        if self.home == provisional {
            self.home = real;
        }
    }
}

impl Machine {
    /// True if this node has `replicas-before-reply`.
    pub fn is_member(&self) -> bool {
        self.members.own.is_some()
    }

    pub(super) fn take_member(&mut self, member: Option<Member>) {
        if member.is_none() {
            self.members.obstacle = None;
        }
        self.members.own = member;
    }

    /// None while the data is being loaded, as its age is not known before.
    pub(super) fn own_report(&self) -> Option<&Report> {
        let own = self.members.own.as_ref()?;
        (!self.data.is_loading_files).then_some(&own.report)
    }

    /// True if a node's data has a list of members, which protects it from older data.
    pub(super) fn is_bound(&self, key: NodeKey) -> bool {
        let report = match key {
            NodeKey::ME => self.own_report(),
            _ => self.table[key].contact.report.as_ref().map(|it| &it.0),
        };
        report.is_some_and(|it| it.roster.is_some())
    }

    pub(super) fn is_in_my_group(&self, key: NodeKey) -> bool {
        let primary_of = |key| self.table[key].primary().unwrap_or(key);
        self.table[key].group == self.me().group || primary_of(key) == primary_of(NodeKey::ME)
    }

    pub(super) fn wanted_fence(&self) -> Option<ListAge> {
        self.members.own.as_ref()?.wanted_fence
    }

    /// The reason why this replica does not replace its failed primary, with the remedy.
    pub fn obstacle_to_failover(&self) -> Option<&str> {
        self.members.obstacle.as_deref()
    }

    /// True if this replica needs the current report of a node for an election.
    pub(super) fn awaits_report_of(&self, key: NodeKey) -> bool {
        self.is_member() && self.failed_primary().is_some() && self.is_in_my_group(key)
    }

    /// The reports of the group since the failure of the primary, this replica's first.
    fn reports_since(&self, failed: SteadyMillis) -> Vec<Report> {
        let oldest = failed.max(SteadyMillis(
            self.now.steady.0 - self.settings.handshake_timeout(),
        ));
        let own = self.own_report().map(|report| (self.me(), report));
        let group = self.table.others().filter(|it| self.is_in_my_group(it.0));
        let others = group.filter_map(|(_, node)| {
            let (report, received) = node.contact.report.as_deref()?;
            (*received >= oldest).then_some((node, report))
        });
        let reports = own.into_iter().chain(others).map(|(node, report)| Report {
            address: node.id.to_string(),
            ..report.clone()
        });
        reports.collect()
    }

    /// IDs of the nodes of this shard that are not gone, and have not sent one of these reports.
    fn silent_nodes(&self, reports: &[Report]) -> impl Iterator<Item = NodeId> {
        let shard = self
            .table
            .others()
            .filter(|(key, _)| self.is_in_my_group(*key));
        shard.map(|(_, node)| node.id).filter(|id| {
            !self.absent.records.gone.contains(id)
                && reports.iter().all(|report| report.address != id.as_str())
        })
    }

    /// True if this replica may be elected by rule 1 of [`replication::members`]: enough members have reported, and none has newer data.
    fn is_newest(&self, failed: SteadyMillis) -> Result<bool, Unelectable> {
        let reports = self.reports_since(failed);
        // Without the votes of the members that are gone, the list may be outdated. Then any node of the group may have more.
        let choice = match self.silent_nodes(&reports).next() {
            Some(_) => choose(&reports)?,
            None => choose_without(&reports, &self.gone_members())?,
        };
        Ok(choice.index == 0 && self.own_report().is_some())
    }

    /// The reason why no replica replaces the primary that has failed at this time, with the remedy.
    fn find_obstacle(&self, primary: NodeKey, failed: SteadyMillis) -> Option<String> {
        let why = match self.is_newest(failed) {
            Ok(true) if self.is_barred(self.own_report()) => return Some(LEFT_BEHIND.to_owned()),
            Ok(_) => return None,
            Err(why) => why,
        };
        let reports = self.reports_since(failed);
        let rosters = reports.iter().filter_map(|report| report.roster.as_ref());
        let roster = rosters.max_by_key(|roster| roster.age())?;
        let mut absent: OrderedSet<String> = roster
            .members
            .values()
            .map(|listed| listed.address.clone())
            .collect();
        let gone = self.gone_members();
        absent
            .retain(|id| !gone.contains(id) && reports.iter().all(|report| report.address != *id));
        absent.extend(self.silent_nodes(&reports).map(|id| id.to_string()));
        let absent = Vec::from_iter(absent);
        let has_place = reports
            .iter()
            .any(|report| roster.has_server_of(report.member));
        let remedy = if absent.is_empty() || !has_place {
            "Start the absent members. To go on with the data that is left instead, send CONFIG SET replicas-before-reply 0 to each node of the group, then CLUSTER \
             FAILOVER FORCE to the replica with the highest offset, and set the parameter back"
                .to_owned()
        } else if absent
            .iter()
            .any(|id| id == self.table[primary].id.as_str())
        {
            format!(
                "Start the absent members. If they are gone for good, send CLUSTER FAILOVER FORCE to the replica with the highest \
                 offset, and when that is the primary, {}",
                forget_commands(&absent)
            )
        } else {
            format!(
                "Start the absent members. If they are gone for good, send {}",
                forget_commands(&absent)
            )
        };
        Some(format!("{why}. {remedy}."))
    }

    /// Whether the members would elect this replica. None if the usual rules apply, as its group has
    /// acknowledged no write.
    pub(super) fn is_choice_of_members(
        &self,
        primary: NodeKey,
        failed: SteadyMillis,
    ) -> Option<bool> {
        // A primary sends its report only once it knows this replica. Until then, its group may have acknowledged writes.
        let may_be_bound =
            self.members.own.as_ref()?.lacks_list && self.table[primary].contact.report.is_none();
        let mut others = self
            .table
            .replicas_of(primary)
            .filter(|it| it.0 != NodeKey::ME);
        match self.is_newest(failed) {
            Err(Unelectable::NoMembers)
                if !self.is_bound(primary)
                    && !may_be_bound
                    && others.all(|it| it.1.contact.received_at >= Some(failed)) =>
            {
                None
            }
            found => Some(
                found == Ok(true)
                    && !self.is_barred(self.own_report())
                    && self.data.is_whole()
                    && self.members.home == self.me().group,
            ),
        }
    }

    /// True if this primary waits for a replica with newer data to replace it. For a member that is rule 2.
    pub(super) fn is_outdated(&self) -> bool {
        let is_outdated_member = self.members.own.as_ref().is_some_and(|own| own.is_outdated);
        self.me().is_primary() && (is_outdated_member || self.data.service == Service::Yielding)
    }

    /// True if the replies to writes would wait in vain (rule 4).
    pub(super) fn lacks_members(&self) -> bool {
        self.members.own.as_ref().is_some_and(|it| !it.can_confirm)
    }

    /// True if another member may own these slots, or may still be elected with them. The members may
    /// then find this primary's data the newest, so it must not delete their keys (rules 3 and 5).
    pub(super) fn may_stay_in_group(&self, slots: &SlotSet) -> bool {
        let replicas = self.table.replicas_of(NodeKey::ME);
        let mut replicas = replicas.filter(|(_, node)| !self.is_given_up(node));
        self.is_member()
            && (self.successor_in_group().is_some()
                || replicas.any(|(_, node)| {
                    node.contact
                        .would_claim
                        .as_ref()
                        .is_none_or(|it| !it.is_disjoint(slots))
                }))
    }

    /// Periodic work of a member.
    pub(super) fn tend_members(&mut self) {
        let now = self.now.steady;
        // It may have seen its last slots go to a target, before its successor took them back.
        if self.is_member()
            && self.me().is_primary()
            && !self.holds_data(NodeKey::ME)
            && let Some(successor) = self.successor_in_group()
        {
            self.follow(successor);
        }
        if self.is_outdated()
            && self
                .members
                .reminded
                .is_none_or(|at| now.0 - at.0 >= REMINDER)
        {
            self.members.reminded = Some(now);
            if self.holds_data(NodeKey::ME) {
                self.send_fail(NodeKey::ME);
            } else if !self.is_forgetful() {
                // There is no election for a primary without slots, and it has nothing to lose.
                self.leave_members();
            }
        }
        let failed = self
            .failed_primary()
            .filter(|it| self.is_bound(NodeKey::ME) && now.0 - it.1.0 >= REMINDER);
        let obstacle = failed.and_then(|(primary, since)| self.find_obstacle(primary, since));
        if std::mem::replace(&mut self.members.obstacle, obstacle.clone()) != obstacle
            && let Some(why) = obstacle
            && let Some((primary, _)) = failed
        {
            self.log_about(
                primary,
                Level::Warning,
                format!("The primary is not replaced: {why}"),
            );
        }
    }

    /// Lets this replica leave its group if it has to follow the primary of another one (rule 3).
    ///
    /// # Errors
    /// It must connect again, as its introduction names a group.
    pub(super) fn check_group(&mut self, primary: NodeKey) -> Result<(), String> {
        let node = &self.table[primary];
        let Some(own) = self.own_report().and_then(|it| it.roster.as_ref()) else {
            self.members.home = node.group;
            return Ok(());
        };
        let Some((report, _)) = node.contact.report.as_deref() else {
            let is_guest = self.members.own.as_ref().is_some_and(|own| own.is_guest);
            if is_guest
                && node.contact.received_at.is_some()
                && node.contact.service() == Service::Serving
            {
                self.leave_members();
                return Err("this replica leaves its former group first".to_owned());
            }
            return Err("it is starting, or lacks replicas-before-reply. If that is intended, send CONFIG SET \
                        replicas-before-reply 0 to this replica"
                .to_owned());
        };
        let is_foreign = match &report.roster {
            Some(roster) if roster.group == own.group => false,
            _ if node.group != self.members.home
                || node.is_primary()
                    && !self.holds_data(primary)
                    && self.successor_in_group().is_none() =>
            {
                true
            }
            // A restart may have come between the change of the primary and that of the group.
            roster => roster.is_some() && !self.data.has_keys,
        };
        self.members.home = node.group;
        if !is_foreign {
            return Ok(());
        }
        self.leave_members();
        Err("this replica leaves its former group first".to_owned())
    }

    /// Makes this node a new member without a group.
    pub(super) fn leave_members(&mut self) {
        self.members.home = self.me().group;
        if self.is_member() {
            self.out.push(Action::LeaveMembers);
        }
    }
}
