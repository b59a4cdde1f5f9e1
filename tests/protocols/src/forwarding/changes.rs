//! The true owners of the data, and their changes: failovers, slot moves, and failures.

use std::sync::Arc;

use cluster::forwarding::{Address, Owners};
use cluster::nodes::{self, Endpoint, NodeId};
use cluster::slots::{Slot, SlotSet};
use cluster::view::{Target, View};
use engine::random::Random;

use super::world::World;
use super::{Fault, Figure};

/// Number of hash tags, each of which has a slot of its own.
const TAGS: usize = 5;
pub(super) const KEYS: usize = 2 * TAGS;
/// The port of server 0.
pub(super) const FIRST_PORT: u16 = 7000;

pub(super) fn tag_of(key: usize) -> usize {
    key % TAGS
}

pub(super) fn name_of(key: usize) -> [u8; 4] {
    [b'{', b'0' + tag_of(key) as u8, b'}', b'0' + key as u8]
}

pub(super) fn key_named(name: &[u8]) -> usize {
    usize::from(name[3] - b'0')
}

pub(super) fn slot_of(key: usize) -> Slot {
    Slot::of(&name_of(key))
}

/// The move of a slot to a group.
#[derive(Clone, Copy, Debug)]
enum Move {
    ByKey(usize),
    /// The slot is paused.
    Atomic(usize),
}

/// Servers in groups of a primary and its replicas. A cluster has several groups.
pub(super) struct Layout {
    targets: Vec<Target>,
    /// For each group, its primary.
    primaries: Vec<usize>,
    /// For each tag, the group that owns its slot.
    owners: [usize; TAGS],
    moves: [Option<Move>; TAGS],
    /// For each key, the group that has it.
    pub(super) homes: [usize; KEYS],
    /// Number of changes so far.
    pub(super) version: u64,
}

impl Layout {
    pub(super) fn new(is_cluster: bool, dice: &mut Random) -> Layout {
        let (groups, servers) = if is_cluster { (3, 6) } else { (1, 3) };
        let target = |server| Target {
            id: NodeId::draw(dice),
            endpoint: Endpoint {
                address: nodes::Address::parse(b"127.0.0.1"),
                port: FIRST_PORT + server,
                ..Endpoint::default()
            },
            host_name: None,
            for_clients: Default::default(),
        };
        Layout {
            targets: (0..servers).map(target).collect(),
            primaries: (0..groups).collect(),
            owners: std::array::from_fn(|tag| tag % groups),
            moves: [None; TAGS],
            homes: std::array::from_fn(|key| tag_of(key) % groups),
            version: 0,
        }
    }

    pub(super) fn servers(&self) -> usize {
        self.targets.len()
    }

    pub(super) fn is_cluster(&self) -> bool {
        self.primaries.len() > 1
    }

    pub(super) fn group_of(&self, server: usize) -> usize {
        server % self.primaries.len()
    }

    pub(super) fn has_key(&self, server: usize, key: usize) -> bool {
        self.primaries[self.homes[key]] == server
    }

    /// The knowledge of a server that is up to date.
    pub(super) fn owners_for(&self, server: usize, fault: Fault) -> Owners {
        match self.primaries[..] {
            [primary] if primary == server => Owners::Myself,
            [primary] => Owners::Primary(Arc::new(Address {
                port: FIRST_PORT + primary as u16,
                host: "127.0.0.1".to_owned(),
                id: None,
                needs_tls: false,
            })),
            _ => Owners::Cluster(Arc::new(self.view_for(server, fault))),
        }
    }

    fn view_for(&self, server: usize, fault: Fault) -> View {
        let target = |group: usize| self.targets[self.primaries[group]].clone();
        let (own, mut view) = (self.group_of(server), View::unserved());
        (view.me, view.is_ok) = (Some(self.targets[server].id), true);
        view.replica_of = (self.primaries[own] != server).then(|| target(own).id);
        for tag in 0..TAGS {
            let (slot, owner) = (slot_of(tag), self.owners[tag]);
            view.add_owner(target(owner), &SlotSet::range(slot, slot));
            match (view.replica_of, owner == own, self.moves[tag]) {
                (Some(_), true, moved) => {
                    view.copied.insert(slot);
                    if moved.is_some() && fault != Fault::LeavingSlotsRead {
                        view.leaving.insert(slot);
                    }
                }
                (None, true, None) => _ = view.mine.insert(slot),
                (None, true, Some(Move::Atomic(_))) => _ = view.claiming.insert(slot),
                (None, true, Some(Move::ByKey(to))) => {
                    view.mine.insert(slot);
                    view.migrating.insert(slot, target(to));
                }
                (None, false, Some(Move::ByKey(to))) if to == own => {
                    view.importing.insert(slot, target(owner));
                }
                _ => {}
            }
        }
        view
    }
}

impl World {
    /// Begins a change or a failure, now and then.
    pub(super) fn change_something(&mut self) {
        let server = self.below(self.servers.len());
        match self.below(400) {
            0..4 => self.replace_primary(server),
            4..14 if self.layout.is_cluster() => self.begin_move(self.layout.group_of(server)),
            14..18 => self.servers[server].has_script = false,
            18..22 => self.servers[server].refuses_until = self.soon(100),
            22..24 => self.servers[server].users += 1,
            _ if self.ledger.is_calm => {}
            24..44 => self.disturb_link(),
            44..47 => {
                if self.one_in(2) {
                    self.crash(server);
                }
                self.trace(format_args!("server {server} halts"));
                self.servers[server].halts_until = self.soon(2000);
                if self.one_in(2) {
                    self.replace_primary(server);
                }
            }
            _ => {}
        }
    }

    /// Promotes a replica in the group of `server`.
    fn replace_primary(&mut self, server: usize) {
        let (group, groups) = (self.layout.group_of(server), self.layout.primaries.len());
        let steps = 1 + self.below(self.servers.len() / groups - 1);
        let former = self.layout.primaries[group];
        let successor = (former + steps * groups) % self.servers.len();
        self.trace(format_args!("server {successor} replaces {former}"));
        self.layout.primaries[group] = successor;
        self.layout.version += 1;
        self.learn(former);
        self.figures.count(Figure::Failover);
    }

    fn begin_move(&mut self, to: usize) {
        let tag = self.below(TAGS);
        let from = self.layout.owners[tag];
        if from == to || self.layout.moves[tag].is_some() {
            return;
        }
        let moved = [Move::ByKey(to), Move::Atomic(to)][self.below(2)];
        self.trace(format_args!("tag {tag} of group {from}: {moved:?}"));
        self.layout.moves[tag] = Some(moved);
        self.layout.version += 1;
        for server in 0..self.servers.len() {
            if self.layout.group_of(server) == from {
                self.learn(server);
            }
        }
    }

    pub(super) fn advance_moves(&mut self) {
        for tag in 0..TAGS {
            let Some(moved) = self.layout.moves[tag].filter(|_| self.one_in(15)) else {
                continue;
            };
            let (layout, keys) = (&mut self.layout, (tag..KEYS).step_by(TAGS));
            let (to, figure) = match moved {
                Move::ByKey(to) => match keys.clone().find(|key| layout.homes[*key] != to) {
                    Some(key) => {
                        layout.homes[key] = to;
                        continue;
                    }
                    None => (to, Figure::MoveByKey),
                },
                Move::Atomic(to) => (to, Figure::AtomicMove),
            };
            let source = layout.primaries[layout.owners[tag]];
            keys.for_each(|key| layout.homes[key] = to);
            (layout.owners[tag], layout.moves[tag]) = (to, None);
            layout.version += 1;
            self.trace(format_args!("tag {tag} belongs to group {to}"));
            self.learn(source);
            self.figures.count(figure);
        }
    }
}
