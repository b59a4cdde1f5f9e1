//! Replication links: a replica copies the server at its primary's address, if its state machine agrees.

use cluster::machine::{Event, Identity, Source};
use cluster::nodes::{Endpoint, NodeId};
use replication::ReplicationId;

use super::failure::Failure;
use super::fault::Fault;
use super::server::{Copying, Role};
use super::world::World;

/// Pause after a refused connection, in milliseconds.
pub(super) const REST: i64 = 1000;

/// A replica's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    /// There is none. The next attempt is due at this time.
    Resting { until: i64 },
    /// The server in this life of it is being checked.
    Checking { server: usize, life: u32 },
    /// It is accepted.
    Accepted { server: usize, life: u32 },
}

impl World {
    pub(super) fn follow(&mut self, server: usize, primary: NodeId, endpoint: Endpoint) {
        let it = &mut self.servers[server];
        it.promotion = None;
        let is_same = matches!(it.role, Role::Replica { of, .. } if of == primary);
        if !is_same || it.source != endpoint {
            it.data.flush();
            (it.source, it.link) = (endpoint, Link::Resting { until: 0 });
            it.role = Role::Replica {
                of: primary,
                state: Copying::Waiting,
            };
            it.take_role(self.now);
            it.data.end_term();
            it.change_life(self.now);
        }
    }

    pub(super) fn take_verdict(&mut self, replica: usize, verdict: Result<(), String>) {
        let Link::Checking { server, life } = self.servers[replica].link else {
            return;
        };
        if let Err(why) = &verdict {
            self.say(|_| format!("{replica} refuses {server}: {why}"));
        }
        self.servers[replica].link = match verdict {
            Ok(()) if self.admits(server, replica) => Link::Accepted { server, life },
            _ => Link::Resting {
                until: self.now + REST,
            },
        };
    }

    /// The server from which a replica gets data now. Connects to one if it is time.
    fn linked_source(&mut self, replica: usize) -> Option<usize> {
        let it = &self.servers[replica];
        let found = self.at_address(it.source.address.as_ref()?, it.source.bus_port);
        let found = found.filter(|server| {
            let is_there = self.is_awake(*server) && self.network.is_whole(replica, *server);
            is_there && self.servers[*server].role == Role::Primary
        });
        let current = found.map(|server| (server, self.servers[server].life));
        match (it.link, found) {
            (Link::Resting { until }, Some(server)) if until <= self.now => {
                self.connect_replica(replica, server)
            }
            (Link::Checking { server, life } | Link::Accepted { server, life }, _)
                if Some((server, life)) != current =>
            {
                self.servers[replica].link = Link::Resting { until: 0 }
            }
            _ => {}
        }
        found.filter(|_| matches!(self.servers[replica].link, Link::Accepted { .. }))
    }

    fn connect_replica(&mut self, replica: usize, server: usize) {
        self.end_session(replica);
        let other = &self.servers[server];
        let (life, id) = (other.life, other.id().filter(|_| !self.mix.withholds_ids));
        let info = other.info(self.fault.trusts_stored());
        let source = Source {
            attempt: 0,
            identity: id.map_or(Identity::Withheld, Identity::Node),
            info: if self.fault.hides_content() {
                String::new()
            } else {
                info
            },
            own_slots: self.servers[replica].data.slots(),
            own_history: ReplicationId::NONE,
        };
        self.servers[replica].link = Link::Checking { server, life };
        match self.fault {
            Fault::AddressTrusted => self.take_verdict(replica, Ok(())),
            _ => self.feed(replica, Event::Reached(Box::new(source))),
        }
    }

    /// Lets a replica copy what the server at its primary's address has.
    pub(super) fn copy_data(&mut self, server: usize) {
        if self.servers[server].role == Role::Primary {
            return self.lead_members(server);
        }
        let primary = self.linked_source(server);
        let Role::Replica { of, state } = self.servers[server].role else {
            return;
        };
        match primary.filter(|_| self.servers[server].member.is_some()) {
            Some(primary) => {
                let state = self.copy_as_member(server, primary, state);
                return self.servers[server].role = Role::Replica { of, state };
            }
            None => self.end_session(server),
        }
        let (now, most) = (self.now, 1 + self.dice.below(20) as usize);
        let load = self.dice.below(1500) as i64;
        let mut data = std::mem::take(&mut self.servers[server].data);
        let source = primary.map(|primary| &self.servers[primary]);
        if source.is_some_and(|source| source.id() != Some(of) && !source.data.is_empty()) {
            let what = format!("{server} copies {primary:?} instead of {of}");
            self.checks.fail(Failure::WrongSource(what));
        }
        let next = match (state, source.map(|source| &source.data)) {
            (Copying::Synced { received_at }, None) => Copying::Synced { received_at },
            (_, None) => Copying::Waiting,
            (Copying::Loading { until }, Some(_)) if now < until => state,
            (Copying::Loading { .. }, Some(source)) => {
                data.load(source);
                Copying::Synced { received_at: now }
            }
            (_, Some(source)) if data.continues_in(source) => {
                data.follow(source, most);
                Copying::Synced { received_at: now }
            }
            (_, Some(_)) => Copying::Loading { until: now + load },
        };
        self.servers[server].data = data;
        self.servers[server].role = Role::Replica { of, state: next };
    }
}
