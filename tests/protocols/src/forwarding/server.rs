//! A server: its forwarder, its knowledge of the owners, and its copy of the data.

use cluster::forwarding::owner::{Departures, Owner, Role};
use cluster::forwarding::{
    Action, Counter, Coverage, Division, Event, Facts, Forwarder, Identity, Owners, Settings, Tls,
};
use engine::command::args::Args;
use engine::command::route::Merge;
use engine::resp::command::write_words;
use engine::time::SteadyMillis;
use replication::{ReplicationId, ReplicationOffset};

use super::changes::KEYS;
use super::world::World;
use super::{Fault, Figure, Violation};

#[derive(Default)]
pub(super) struct Server {
    pub(super) forwarder: Forwarder,
    owners: Owners,
    pub(super) departures: Departures,
    /// Version of the layout that it knows.
    version: u64,
    /// Number of its restarts.
    pub(super) process: u64,
    /// Number of links that it has greeted.
    pub(super) greeted: u64,
    /// True between a crash and the end of its halt.
    pub(super) is_down: bool,
    pub(super) halts_until: SteadyMillis,
    /// End of a time in which it answers LOADING.
    pub(super) refuses_until: SteadyMillis,
    pub(super) has_script: bool,
    /// Revision of its users. A new one revokes all links.
    pub(super) users: u64,
    pub(super) replica: Replica,
    covered: Vec<Coverage>,
    periodic_at: SteadyMillis,
}

/// The data of a replica.
#[derive(Clone, Copy, Default)]
pub(super) struct Replica {
    offset: usize,
    /// For each key, the offset of its value; 0 if it is missing.
    pub(super) keys: [usize; KEYS],
}

/// The replication ID of all servers.
pub(super) fn history() -> ReplicationId {
    ReplicationId::from_random([1; 20])
}

impl Facts for Replica {
    fn account(&self) -> Option<(&[u8], &[u8])> {
        Some((b"member", b"secret"))
    }

    fn credentials(&self, _: &Identity) -> Vec<Vec<u8>> {
        Vec::new()
    }

    fn is_foreign(&self, other: ReplicationId) -> bool {
        other != history()
    }

    fn followed_history(&self) -> Option<ReplicationId> {
        None
    }

    fn position(&self) -> (ReplicationId, ReplicationOffset) {
        (history(), ReplicationOffset(self.offset as _))
    }

    fn division(&self, _: &Args<'_>) -> Option<Division> {
        Some(Division::ByKey(1, Merge::ByKey))
    }

    fn write_scripts(&self, _: &[u8], out: &mut Vec<u8>) {
        write_words(out, &[b"FORWARD", b"SCRIPTS"]);
    }
}

impl Server {
    /// A number that differs between servers, and after a restart.
    pub(super) fn process_number(&self, server: usize) -> u64 {
        ((server as u64) << 32) + self.process
    }

    pub(super) fn as_owner(&self) -> Owner<'_> {
        let (role, view) = match &self.owners {
            Owners::Myself => (Role::Primary, None),
            Owners::Primary(address) => (Role::Replica(Some(address.clone())), None),
            Owners::Cluster(view) if view.replica_of.is_none() => (Role::Primary, Some(&**view)),
            Owners::Cluster(view) => (Role::Replica(None), Some(&**view)),
        };
        let tls = Tls::default();
        Owner { role, view, tls }
    }
}

impl World {
    pub(super) fn is_running(&self, server: usize) -> bool {
        self.servers[server].halts_until.0 <= self.now.0
    }

    /// Brings a server's knowledge of the owners up to date.
    pub(super) fn learn(&mut self, server: usize) {
        self.trace(format_args!("server {server} learns the owners"));
        let owners = self.layout.owners_for(server, self.fault);
        let state = &mut self.servers[server];
        if let (Owners::Cluster(former), Owners::Cluster(view)) = (&state.owners, &owners)
            && self.fault != Fault::WatchKept
        {
            state.departures.note(former, view);
        }
        (state.owners, state.version) = (owners.clone(), self.layout.version);
        let settings = Settings {
            process: state.process_number(server),
            ..self.settings
        };
        self.handle(server, Event::Configured(settings, owners));
    }

    pub(super) fn crash(&mut self, server: usize) {
        self.trace(format_args!("server {server} crashes"));
        self.servers[server] = Server {
            process: self.servers[server].process + 1,
            is_down: true,
            ..Server::default()
        };
        self.learn(server);
        self.drop_links_of(server);
        let clients = self.clients.iter_mut().filter(|it| it.server == server);
        clients.for_each(|client| client.is_open = false);
    }

    pub(super) fn end_tick(&mut self, server: usize) {
        if !self.is_running(server) {
            return;
        }
        self.servers[server].is_down = false;
        if self.servers[server].version != self.layout.version && self.one_in(12) {
            self.learn(server);
        }
        if self.one_in(4) {
            let (offset, group) = (self.ledger.offset(), self.layout.group_of(server));
            let copy = |home| if home == group { offset } else { 0 };
            let keys = self.layout.homes.map(copy);
            self.servers[server].replica = Replica { offset, keys };
        }
        while let Some(coverage) = self.servers[server].covered.pop() {
            self.handle(server, Event::Covered(coverage));
        }
        let facts = self.servers[server].replica;
        if self.servers[server].periodic_at <= self.now {
            self.servers[server].periodic_at = SteadyMillis(self.now.0 + 100);
            self.handle(server, Event::Periodic(&facts));
        }
        self.handle(server, Event::Flush(&facts));
        self.servers[server].forwarder.assert_invariants();
    }

    /// Passes an event to a server's forwarder, and carries out its actions.
    pub(super) fn handle(&mut self, server: usize, event: Event<'_>) {
        let received = match event {
            Event::Received(_, bytes, _) => bytes,
            _ => &[],
        };
        let (forwarder, mut actions) = (&mut self.servers[server].forwarder, Vec::new());
        forwarder.handle(self.now, event, &mut actions);
        for action in actions {
            match action {
                Action::Open(link, node) => self.open_link(server, link, &node),
                Action::Send { link, bytes, .. } => self.send(server, link, &bytes),
                Action::Close(link) | Action::Abort(link) => self.close_link(server, link),
                Action::Reply(..) if self.strikes(Fault::ReplyDropped) => {}
                Action::Reply(client, place, frame) => {
                    self.figures.count(Figure::Reply);
                    for _ in 0..=usize::from(self.strikes(Fault::ReplyRepeated)) {
                        self.answer(client.0 as usize, place as usize, frame.bytes(received));
                    }
                }
                Action::Resume(client) => self.clients[client.0 as usize].is_held = false,
                Action::Disconnect(client) => {
                    self.clients[client.0 as usize].is_open = false;
                    if self.ledger.is_calm {
                        self.ledger
                            .fail(Violation::NeedlessError, format!("{client:?} was closed"));
                    }
                }
                Action::Cover(coverage) => self.servers[server].covered.push(coverage),
                Action::Count(Counter::Retries) => self.figures.count(Figure::Retry),
                Action::Count(Counter::Timeouts) => self.figures.count(Figure::Timeout),
                Action::Count(Counter::Uncertain) => self.figures.count(Figure::Uncertain),
                Action::LogFailure(_, why) => self.trace(format_args!("server {server}: {why}")),
                Action::CheckWay(way) => self.handle(server, Event::WayChecked(&way, false)),
                Action::Message(..)
                | Action::Dismiss(..)
                | Action::Invalidate(..)
                | Action::Confirmed(..)
                | Action::LogLostFeed(..) => unreachable!("no client subscribes"),
            }
        }
    }
}
