//! Which server answers at an address. Addresses are reused, and one server can have several.
//!
//! A server with `sentinels` or `with-sentinel` reports its group in INFO. If a later process at its address does not, and does not
//! continue its data either, that is a *stranger*: clients must not be sent to it, and its data must not be replaced.

use super::action::Level;
use super::address::Address;
use super::context::Context;
use super::group::Group;
use super::info::{Info, Role};
use super::server::{Server, ServerId};

/// Relation of the process at an address to the group. It is kept when servers are created anew.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Identity {
    /// It reports no group, like Redis.
    #[default]
    Unstated,
    /// It reports this group, and has this replication ID.
    Stated(Option<String>),
    /// Another server has taken the place of one with this replication ID.
    Stranger {
        former: Option<String>,
        /// It has neither keys nor another group, so nothing is lost if it becomes a replica.
        is_unused: bool,
    },
}

impl Identity {
    pub(super) fn is_stranger(&self) -> bool {
        matches!(self, Identity::Stranger { .. })
    }

    /// True if the server belongs to others, so that its role must stay.
    pub(super) fn is_foreign(&self) -> bool {
        matches!(self, Identity::Stranger { is_unused, .. } if !is_unused)
    }
}

impl Group {
    /// Returns true if an outdated answer of a name server has led to another server of the group. The named one then counts as
    /// silent, and without a report it gets no change of role, which would reach the wrong server.
    pub(super) fn check_mistaken(&mut self, id: ServerId, info: &Info, cx: &mut Context) -> bool {
        let named = self
            .servers()
            .find(|one| one.id == id)
            .map(|one| &one.address);
        let other = named.filter(|it| it.ip().is_none()).and_then(|named| {
            let announced = Address::new(info.host.as_deref()?, named.port())?;
            let is_other = |one: &Server| one.id != id && one.address.is(&announced);
            (announced.ip().is_none() && self.servers().any(is_other)).then_some(announced)
        });
        let Some(server) = self.server_mut(id) else {
            return false;
        };
        let Some(other) = other else {
            server.mistaken = None;
            return false;
        };
        if server.mistaken.is_none() {
            let (named, other) = (server.address.host(), other.host());
            let line = format!("{named} leads to the server {other}, so it counts as unreachable");
            cx.log_about(&server.address, Level::Warning, line);
            (server.mistaken, server.info) = (Some(cx.now), None);
        }
        true
    }

    /// True if this address means the current primary. The name of a replica does not, even while both have one IP address.
    pub(super) fn is_current(&self, address: &Address, cx: &Context) -> bool {
        match self.replicas.iter().any(|one| one.address.is(address)) {
            true => cx.names.is_same(self.current_address(), address),
            false => cx.names.leads_to(self.current_address(), address),
        }
    }

    /// Updates the identity of a server that has just reported.
    pub(super) fn identify(&mut self, id: ServerId, info: &Info, cx: &mut Context) {
        // The keys come last, so without them the text may lack the group.
        let server = self.servers().find(|one| one.id == id);
        let Some((has_keys, server)) = info.has_keys.zip(server) else {
            return;
        };
        let identity = match &server.identity {
            _ if info.group.as_ref() == Some(&self.name) => Identity::Stated(info.history.clone()),
            Identity::Unstated => return,
            Identity::Stated(former) | Identity::Stranger { former, .. } => {
                let continues = former.is_some() && [&info.history, &info.former].contains(&former);
                match continues || self.follows_own(server, cx) {
                    // The operator has removed the parameter.
                    true => Identity::Unstated,
                    false => Identity::Stranger {
                        former: former.clone(),
                        is_unused: !has_keys && info.group.is_none(),
                    },
                }
            }
        };
        if identity.is_stranger() && !server.identity.is_stranger() {
            let line = format!(
                "{}: a server outside of the group has the address {}",
                self.name, server.address
            );
            cx.log_about(&server.address, Level::Warning, line);
        }
        if let Some(server) = self.server_mut(id) {
            server.identity = identity;
        }
    }

    /// True if this server is a replica of one of the group.
    pub(super) fn follows_own(&self, server: &Server, cx: &Context) -> bool {
        let follows = server.follows().filter(|_| server.role == Role::Replica);
        let mut own = self.servers().filter(|one| !one.identity.is_stranger());
        follows.is_some_and(|it| own.any(|one| cx.names.leads_to(&it, &one.address)))
    }

    /// True if a stranger has the address of this replica, or has given it its data. Replicas that don't know their Sentinels copy
    /// any server.
    pub(super) fn has_foreign_data(&self, replica: &Server) -> bool {
        let mut strangers = self.servers().filter(|one| one.identity.is_stranger());
        strangers.any(|one| {
            one.id == replica.id || one.history.is_some() && one.history == replica.history
        })
    }

    /// True if this replica is the current primary under another address.
    pub(super) fn is_alias(&self, replica: &Server) -> bool {
        let promoted = self.failover.as_ref().and_then(|it| it.new_primary());
        let primary = promoted.and_then(|id| self.replica(id));
        let primary = primary.unwrap_or(&self.primary);
        primary.id != replica.id && replica.run_id.is_some() && replica.run_id == primary.run_id
    }

    /// True if SLAVEOF would neither make the primary its own replica nor replace the data of a stranger. Only INFO shows that.
    pub(super) fn may_follow(&self, replica: &Server) -> bool {
        replica.info.is_some() && !self.is_alias(replica) && !replica.identity.is_foreign()
    }
}
