//! Repair of roles outside of failovers: a server that should follow the primary, but does not, gets SLAVEOF. So an old primary
//! rejoins its group.

use super::context::Context;
use super::group::Group;
use super::info::Role;
use super::notice;
use super::server::ServerId;

/// Number of hello periods for which a replica may report the role of a primary. A newer configuration may arrive meanwhile.
const HELLO_PERIODS: i64 = 4;

impl Group {
    /// Checks the role that a replica has just reported.
    pub(super) fn repair(&mut self, id: ServerId, cx: &mut Context) {
        if self.failover.is_some() || self.adoption.is_some() || !self.is_primary_sane(cx) {
            return;
        }
        let Some(replica) = self.replica(id) else {
            return;
        };
        let (topic, since, period) = match replica.role {
            Role::Primary => {
                let period = cx.periods.publish.saturating_mul(HELLO_PERIODS);
                (notice::CONVERT, replica.role_since, period)
            }
            Role::Replica => {
                let is_unknown = replica.primary_host.is_none();
                let follows = replica.follows();
                let primary = &self.primary.address;
                if is_unknown || follows.is_some_and(|one| cx.names.leads_to(&one, primary)) {
                    return;
                }
                let period = self.options.failover_timeout;
                (notice::FIX_CONFIG, replica.primary_since, period)
            }
        };
        let is_due =
            cx.age(since) > period && replica.was_up_for(period, cx) && replica.may_be_ordered(cx);
        if is_due && self.send_new_primary(id, cx) {
            self.emit_about_replica(topic, id, cx);
        }
    }

    /// True if the primary works in its role.
    pub(super) fn is_primary_sane(&self, cx: &Context) -> bool {
        let info = self.primary.info.as_ref();
        let allowed = cx.periods.info.saturating_mul(2);
        self.primary.role == Role::Primary
            && !self.primary.down.is_down
            && !self.primary.is_outdated
            && !self.primary.identity.is_stranger()
            && info.is_some_and(|info| cx.age(info.at) < allowed)
    }
}
