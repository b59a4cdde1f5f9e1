//! A group: a primary, its replicas, and the other Sentinels that monitor it under the same name.
//!
//! The files [`down`](super::down), [`election`](super::election), [`failover`](super::failover), [`repair`](super::repair) and
//! [`adoption`](super::adoption) add one topic each.

use data::ordered::OrderedMap;
use data::time::SteadyMillis;

use super::access::Access;
use super::address::Address;
use super::adoption::Adoption;
use super::context::{Context, Owner};
use super::election::{Ballot, Delay};
use super::event::SaveId;
use super::failover::Failover;
use super::forget::Census;
use super::info::Role;
use super::link::{HELLO_CHANNEL, Link, Request};
use super::notice;
use super::peer::{Peers, Voter};
use super::periods::Periods;
use super::saves::Outcome;
use super::server::{Down, SHORT_INFO_PERIOD, Server, ServerId};
use super::trust::Signer;

/// Options of a group. Times are in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct GroupOptions {
    /// Number of Sentinels that must consider the primary down.
    pub(super) quorum: i64,
    pub(super) down_after: i64,
    pub(super) failover_timeout: i64,
    /// Number of replicas that follow a new primary at the same time.
    pub(super) parallel_syncs: i64,
    /// Time after which a restarted primary that does not answer PONG is down; 0 for never.
    pub(super) reboot_down_after: i64,
    /// Time after which a dead replica or Sentinel is removed; 0 for never.
    pub(super) forget_after: i64,
    pub(super) notification_script: Option<String>,
    pub(super) reconfig_script: Option<String>,
}

impl Default for GroupOptions {
    fn default() -> Self {
        let periods = Periods::default();
        GroupOptions {
            quorum: 1,
            down_after: periods.default_down_after,
            failover_timeout: periods.default_failover_timeout,
            parallel_syncs: 1,
            reboot_down_after: 0,
            forget_after: 0,
            notification_script: None,
            reconfig_script: None,
        }
    }
}

/// A monitored primary with its replicas and Sentinels.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) name: String,
    pub(super) options: GroupOptions,
    pub(super) access: Access,
    /// Epoch in which the primary got its role.
    pub(super) config_epoch: u64,
    pub(super) primary: Server,
    pub(super) replicas: Vec<Server>,
    /// Servers that only a list of members names, or that the primary follows. They may belong to others: a copy of a group's files lists
    /// the original servers. So these get neither hello messages nor roles until their reports link them to this group.
    pub(super) unconfirmed: Vec<Server>,
    /// Other Sentinels by their ids.
    pub(super) voters: OrderedMap<String, Voter>,
    /// This Sentinel's vote.
    pub(super) ballot: Ballot,
    /// The primary is objectively down.
    pub(super) o_down: Down,
    pub(super) failover: Option<Failover>,
    /// Time before which no failover starts.
    pub(super) delay: Delay,
    pub(super) adoption: Option<Adoption>,
    /// Save of the last configuration from another Sentinel. Hello messages wait for it: after a restart they would go back to an
    /// older one.
    pub(super) adopted: Option<SaveId>,
    /// What other Sentinels say about those that are gone.
    pub(super) census: Census,
    /// Time of the last hello message of a Sentinel that has not shown that it has the password.
    pub(super) stranger_heard: Option<SteadyMillis>,
}

impl Group {
    /// A group without known replicas and Sentinels.
    pub(super) fn new(name: String, address: Address, quorum: i64, cx: &mut Context) -> Group {
        Group {
            name,
            options: GroupOptions {
                quorum,
                ..GroupOptions::default()
            },
            access: Access::default(),
            config_epoch: 0,
            primary: Server::new(address, Role::Primary, cx),
            replicas: Vec::new(),
            unconfirmed: Vec::new(),
            voters: OrderedMap::new(),
            ballot: Ballot::default(),
            o_down: Down::default(),
            failover: None,
            delay: Delay::default(),
            adoption: None,
            adopted: None,
            census: Census::default(),
            stranger_heard: None,
        }
    }

    /// The primary and all replicas.
    pub(super) fn servers(&self) -> impl Iterator<Item = &Server> {
        std::iter::once(&self.primary).chain(&self.replicas)
    }

    /// The primary and all replicas, including the unconfirmed ones.
    pub(super) fn servers_mut(&mut self) -> impl Iterator<Item = &mut Server> {
        std::iter::once(&mut self.primary)
            .chain(&mut self.replicas)
            .chain(&mut self.unconfirmed)
    }

    /// A server by its number. None if it was removed.
    pub(super) fn server_mut(&mut self, id: ServerId) -> Option<&mut Server> {
        self.servers_mut().find(|server| server.id == id)
    }

    /// A replica by its number.
    pub(super) fn replica(&self, id: ServerId) -> Option<&Server> {
        self.replicas.iter().find(|replica| replica.id == id)
    }

    /// True if this server should be a primary.
    pub(super) fn is_primary(&self, id: ServerId) -> bool {
        self.primary.id == id
    }

    /// Runs everything that is due.
    pub(super) fn tick(&mut self, peers: &mut Peers, cx: &mut Context) {
        self.keep_links(peers, cx);
        self.send_hellos(peers, cx);
        if cx.tilt.is_active() {
            return self.settle(peers, cx);
        }
        self.check_down(peers, cx);
        self.start_failover_if_due(cx);
        self.proceed(peers, cx);
        self.forget(peers, cx);
    }

    /// Continues what waited for a save.
    fn settle(&mut self, peers: &mut Peers, cx: &mut Context) {
        self.settle_ballot(cx);
        self.settle_adoption(peers, cx);
    }

    fn keep_links(&mut self, peers: &mut Peers, cx: &mut Context) {
        let down_after = self.options.down_after;
        let is_urgent = self.primary.down.is_down || self.failover.is_some();
        if !is_urgent && self.primary.role == Role::Primary {
            for mut server in self.unconfirmed.drain(..) {
                server.link.close(cx);
            }
        }
        let lacks_replica = self.primary.online.len() < self.replicas.len();
        // Only the primary's INFO shows a FAILOVER, a replica that has moved, and the writes that an unlinked replica misses.
        let primary = (&mut self.primary, Role::Primary, true);
        let replicas = self
            .replicas
            .iter_mut()
            .chain(&mut self.unconfirmed)
            .map(|one| (one, Role::Replica, is_urgent || lacks_replica));
        for (server, role, is_urgent) in std::iter::once(primary).chain(replicas) {
            let period = info_period(server, role, is_urgent, cx);
            server.keep(&self.name, &self.access, down_after, period, cx);
        }
        for id in self.voters.keys() {
            let Some((peer, access)) = peers.with_access(id) else {
                continue;
            };
            let owner = || Owner::Peer(id.clone());
            peer.link.reconnect(&peer.address, owner, cx);
            if peer.link.has_room(peer.groups) {
                peer.link.keep_alive(down_after, access, cx);
            }
        }
    }

    /// Sends hello messages that are due to all servers and Sentinels.
    pub(super) fn send_hellos(&mut self, peers: &mut Peers, cx: &mut Context) {
        let port = cx.announced_port();
        let is_saved = |save| cx.saves.outcome(save) == Outcome::Saved;
        if !cx.is_id_saved || port == 0 || !self.adopted.is_none_or(is_saved) {
            return;
        }
        let is_due = |greeted: Option<SteadyMillis>| {
            greeted.is_none_or(|at| cx.age(at) > cx.periods.publish)
        };
        let is_any_due = self.servers().any(|server| is_due(server.greeted))
            || self.voters.values().any(|voter| is_due(voter.greeted));
        if !is_any_due {
            return;
        }
        let news = self.news(port, cx);
        let signer = peers.signer.clone().filter(|_| self.has_heard_stranger(cx));
        let group = &self.name;
        let mut send = |link: &mut Link,
                        access: &Access,
                        greeted: &mut Option<_>,
                        groups,
                        signer: Option<&Signer>| {
            let is_due = greeted.is_none_or(|at| cx.age(at) > cx.periods.publish);
            let request = Request::Hello {
                group: group.clone(),
            };
            if !is_due || !link.has_room(groups) || link.waits_for(&request) {
                return;
            }
            let local = || Some(link.local()?.to_string());
            let Some(host) = cx.options.announce_ip.clone().or_else(local) else {
                return;
            };
            let message = format!("{host},{news}");
            let signed = signer.map(|signer| signer.sign(&message));
            for message in signed.iter().chain([&message]) {
                let bytes = access.encode(&["PUBLISH", HELLO_CHANNEL, message]);
                link.send(request.clone(), bytes, cx);
            }
            *greeted = Some(cx.now);
        };
        for server in std::iter::once(&mut self.primary).chain(&mut self.replicas) {
            // Its pause of writes may hold the message, and all PINGs behind it.
            if server.hands_over || server.link.waits_for(&Request::HandOver) {
                continue;
            }
            send(
                &mut server.link,
                &self.access,
                &mut server.greeted,
                1,
                signer.as_ref(),
            );
        }
        for (id, voter) in &mut self.voters {
            if let Some((peer, access)) = peers.with_access(id) {
                send(
                    &mut peer.link,
                    access,
                    &mut voter.greeted,
                    peer.groups,
                    None,
                );
            }
        }
    }

    /// True if an unknown Sentinel has sent a hello message in the last two periods.
    pub(super) fn has_heard_stranger(&self, cx: &Context) -> bool {
        let period = cx.periods.publish.saturating_mul(2);
        self.stranger_heard.is_some_and(|at| cx.age(at) <= period)
    }

    /// A hello message without the first field, which depends on the connection.
    fn news(&self, port: u16, cx: &Context) -> String {
        let primary = self.current_address();
        let (id, epoch, group) = (&cx.id, cx.epoch.saved, &self.name);
        let (host, primary_port) = (cx.shown(primary), primary.port());
        let config_epoch = self.config_epoch;
        format!("{port},{id},{epoch},{group},{host},{primary_port},{config_epoch}")
    }

    /// Makes hello messages due everywhere, because there is news.
    pub(super) fn greet_again(&mut self) {
        self.servers_mut().for_each(|server| server.greeted = None);
        self.voters
            .values_mut()
            .for_each(|voter| voter.greeted = None);
    }

    /// Address for clients: the promoted replica's, once it has its new role and this is on disk.
    pub(super) fn current_address(&self) -> &Address {
        let promoted = self.failover.as_ref().and_then(Failover::new_primary);
        let promoted = promoted.and_then(|id| self.replica(id));
        promoted.map_or(&self.primary.address, |replica| &replica.address)
    }

    /// The newest configuration: address and epoch. The file contains it before it takes effect.
    pub(super) fn newest_configuration(&self) -> (&Address, u64) {
        if let Some(adoption) = &self.adoption {
            return (&adoption.address, adoption.epoch);
        }
        let recorded = self.failover.as_ref().and_then(Failover::recorded);
        if let Some((id, epoch)) = recorded
            && epoch > self.config_epoch
            && let Some(replica) = self.replica(id)
        {
            return (&replica.address, epoch);
        }
        (self.current_address(), self.config_epoch)
    }

    /// Puts the newest configuration into effect without waiting for the disk. It can't be taken back, because it may be on disk.
    fn hurry_configuration(&mut self, cx: &mut Context) {
        let (address, epoch) = self.newest_configuration();
        let address = address.clone();
        self.config_epoch = epoch;
        if !address.is(&self.primary.address) {
            self.emit_switch(&address, cx);
            self.switch_to(address, cx);
        }
    }

    /// The address that clients have used if they get `next` now.
    pub(super) fn predecessor(&self, next: &Address, cx: &Context) -> &Address {
        let current = self.current_address();
        if cx.names.is_same(current, next) {
            // A promoted replica: clients that asked lately have its address already.
            return &self.primary.address;
        }
        current
    }

    /// Adds a replica, unless it is known. Returns true if it is new.
    pub(super) fn add_replica(&mut self, address: Address, cx: &mut Context) -> bool {
        let is_known = |server: &Server| cx.names.is_same(&server.address, &address);
        if self.servers().any(is_known) {
            return false;
        }
        let replica = Server::new(address, Role::Replica, cx);
        self.replicas.push(replica);
        true
    }

    /// Follows a primary at another address. The old one becomes a replica, and all replicas are created anew.
    pub(super) fn switch_to(&mut self, address: Address, cx: &mut Context) {
        self.forget_progress(cx);
        let mut former =
            std::mem::replace(&mut self.primary, Server::new(address, Role::Primary, cx));
        (former.was_primary, former.is_stale) = (true, true);
        for old in std::mem::take(&mut self.replicas)
            .into_iter()
            .chain([former])
        {
            if cx.names.is_same(&old.address, &self.primary.address) {
                // It may have been a stranger here, and a server of the group for the leader.
                if !old.identity.is_stranger() {
                    self.primary.identity = old.identity;
                }
            } else if self.add_replica(old.address, cx)
                && let Some(replica) = self.replicas.last_mut()
            {
                (replica.was_primary, replica.identity) = (old.was_primary, old.identity);
                replica.has_old_clients = old.has_old_clients;
                replica.is_stale = old.is_stale || old.down.is_down;
                let address = replica.address.clone();
                let message = notice::replica(self, &address, cx);
                self.emit_about(&address, notice::REPLICA_FOUND, message, cx);
            }
        }
        cx.saves.need();
    }

    /// Closes the connections to all servers, so that new ones use a changed login.
    pub(super) fn reconnect(&mut self, cx: &mut Context) {
        self.servers_mut().for_each(|server| server.link.close(cx));
    }

    /// Continues what has waited for this event.
    pub(super) fn proceed(&mut self, peers: &mut Peers, cx: &mut Context) {
        self.settle(peers, cx);
        if !cx.tilt.is_active() {
            self.advance_failover(peers, cx);
            self.question_voters(peers, cx);
        }
    }

    /// Forgets replicas, Sentinels and the state of a failover.
    pub(super) fn reset(&mut self, peers: &mut Peers, cx: &mut Context) {
        self.hurry_configuration(cx);
        self.forget_progress(cx);
        self.replicas.clear();
        for (id, _) in std::mem::take(&mut self.voters) {
            peers.leave(&id, cx);
        }
        self.primary = Server::new(self.primary.address.clone(), Role::Primary, cx);
        cx.saves.need();
    }

    /// Closes all connections of a group that is removed.
    pub(super) fn disband(mut self, peers: &mut Peers, cx: &mut Context) {
        self.forget_progress(cx);
        for id in self.voters.keys() {
            peers.leave(id, cx);
        }
    }

    /// Closes the connections to all servers, and forgets what was under way.
    fn forget_progress(&mut self, cx: &mut Context) {
        self.reconnect(cx);
        (self.failover, self.adoption) = (None, None);
        (self.o_down, self.delay) = (Down::default(), Delay::default());
        for voter in self.voters.values_mut() {
            voter.says_down = false;
        }
    }
}

/// Period of INFO requests: short while news is expected, while a server is not what it should be, and while the link of a replica
/// to the primary is down.
fn info_period(server: &Server, role: Role, is_urgent: bool, cx: &Context) -> i64 {
    let is_unlinked = role == Role::Replica && server.link_down != 0;
    if is_urgent || is_unlinked || server.role != role || server.identity.is_stranger() {
        SHORT_INFO_PERIOD.min(cx.periods.info)
    } else {
        cx.periods.info
    }
}
