//! Clients that write to whatever node serves a slot, and remember what was acknowledged.

use cluster::slots::Slot;

use super::failure::Failure;
use super::fault::Fault;
use super::server::{Copying, Role};
use super::world::World;

/// Distance of the slots that clients use.
pub(super) const STEP: usize = 1024;

/// An acknowledged write.
#[derive(Clone, Copy, Debug)]
struct Write {
    number: u32,
    slot: Slot,
    server: usize,
    at: i64,
    /// Replicas of the server at that time, as bits.
    replicas: u64,
    /// All these replicas had it while the server reached a majority.
    is_confirmed: bool,
}

/// What clients remember.
#[derive(Clone, Debug, Default)]
pub(super) struct Clients {
    writes: Vec<Write>,
}

/// The slots that clients use.
pub(super) fn slots() -> impl Iterator<Item = Slot> {
    (0..usize::from(Slot::COUNT))
        .step_by(STEP)
        .filter_map(|slot| Slot::new(slot as u16))
}

impl World {
    /// Lets clients use a server: records which slots it serves, and writes to one of them.
    pub(super) fn serve_clients(&mut self, server: usize) {
        let now = self.now;
        let ignores_lease = self.fault == Fault::LeaseIgnored;
        // A primary stops one node timeout after it was cut off, and a tick and some messages later it is replaced.
        let most = self.mix.node_timeout + 200 + 4 * self.latency as i64;
        let mut served = Vec::new();
        for slot in slots() {
            let serves = self.servers[server].serves(slot, now, ignores_lease);
            // An operator can force two owners.
            if !self.mix.is_managed {
                let accepts_writes = serves && !self.servers[server].is_paused;
                self.checks
                    .serve(now, slot.index(), server, accepts_writes, most);
            }
            // New keys of an open slot would be written to its target.
            if serves && !self.servers[server].view.migrating.contains_key(&slot) {
                served.push(slot);
            }
        }
        if !served.is_empty() && !self.servers[server].is_paused && self.chance(30) {
            let slot = served[self.dice.below(served.len() as u64) as usize];
            let number = self.clients.writes.len() as u32;
            self.servers[server].data.write(number, slot);
            self.servers[server].is_written = true;
            self.servers[server].hold_reply(number);
            self.checks.figures.writes += 1;
            self.clients.writes.push(Write {
                number,
                slot,
                server,
                at: now,
                replicas: self.replicas_of(server, slot),
                is_confirmed: false,
            });
        }
        self.confirm_writes(server);
    }

    /// Replicas of a server as bits, also those that are down or still follow an earlier owner of the slot.
    fn replicas_of(&self, server: usize, slot: Slot) -> u64 {
        let id = self.servers[server].id();
        let is_replica = |role: Role| matches!(role, Role::Replica { of, .. } if Some(of) == id);
        let all = self.servers.iter().enumerate();
        let replicas = all.filter(|(number, other)| {
            is_replica(other.role) || *number != server && other.view.copied.contains(slot)
        });
        replicas.fold(0, |bits, (number, _)| bits | 1 << number)
    }

    /// Confirms the last writes of a server if all its replicas have them.
    fn confirm_writes(&mut self, server: usize) {
        if self.servers[server].member.is_some() || !self.has_majority(server) {
            return;
        }
        let recent = self.clients.writes.len().saturating_sub(20);
        for index in recent..self.clients.writes.len() {
            let write = self.clients.writes[index];
            let has = |other: &usize| {
                let role = self.servers[*other].role;
                let is_synced = matches!(
                    role,
                    Role::Replica {
                        state: Copying::Synced { .. },
                        ..
                    }
                );
                is_synced && self.servers[*other].data.has(write.number)
            };
            let count = self.servers.len();
            let mut replicas = (0..count).filter(|other| write.replicas >> other & 1 != 0);
            let is_open = write.server == server && !write.is_confirmed && write.replicas != 0;
            if is_open && replicas.all(|other| has(&other)) {
                self.clients.writes[index].is_confirmed = true;
                self.checks.figures.confirmed += 1;
            }
        }
    }

    /// Records the reply of a member, which must never be lost.
    pub(super) fn acknowledge(&mut self, number: u32) {
        self.clients.writes[number as usize].is_confirmed = true;
        self.checks.figures.confirmed += 1;
    }

    pub(super) fn is_acknowledged(&self, number: u32) -> bool {
        self.clients.writes[number as usize].is_confirmed
    }

    pub(super) fn has_acknowledged_since(&self, server: usize, since: i64) -> bool {
        let mut recent = self
            .clients
            .writes
            .iter()
            .rev()
            .take_while(|it| it.at > since);
        recent.any(|it| it.server == server && it.is_confirmed)
    }

    /// True if a server reaches a majority of the primaries.
    fn has_majority(&self, server: usize) -> bool {
        let is_reachable = |other: &usize| {
            self.is_up(*other)
                && self.servers[*other].role == Role::Primary
                && self.network.is_whole(server, *other)
        };
        let reachable = (0..self.servers.len()).filter(is_reachable).count();
        reachable > self.mix.primaries / 2
    }

    /// Records that a write's key is on another server now, so that its safety depends on that one's replicas.
    pub(super) fn note_moved(&mut self, number: u32, server: usize) {
        let write = self.clients.writes[number as usize];
        let id = self.servers[server].id();
        let follows = |other: &usize| matches!(self.servers[*other].role, Role::Replica { of, .. } if Some(of) == id);
        let replicas = (0..self.servers.len()).filter(follows);
        let replicas = replicas.fold(0, |bits, other| bits | 1 << other);
        self.clients.writes[number as usize] = Write {
            server,
            replicas,
            ..write
        };
    }

    /// Checks that no write is lost that must survive.
    pub(super) fn check_writes(&self) -> Result<(), Failure> {
        slots().try_for_each(|slot| self.check_slot(slot, self.owner(slot).as_slice()))
    }

    /// Checks that each write to a slot that must survive is on one of these servers.
    pub(super) fn check_slot(&self, slot: Slot, owner: &[usize]) -> Result<(), Failure> {
        for write in self.clients.writes.iter().filter(|it| it.slot == slot) {
            let has = |server: &usize| self.servers[*server].data.has(write.number);
            let is_there = owner.iter().any(has);
            let has_candidate = (0..self.servers.len()).any(|other| {
                write.replicas >> other & 1 != 0 && !self.servers[other].disk.has_failed
            });
            let must_survive = write.is_confirmed
                && (has_candidate || self.servers[write.server].member.is_some())
                || self.mix.is_calm;
            if !is_there && must_survive {
                let Write {
                    number, slot, at, ..
                } = write;
                let slot = slot.index();
                let what = format!(
                    "write {number} to slot {slot} at {} by {}, now served by {owner:?}, confirmed: {}",
                    at - 1_000_000,
                    write.server,
                    write.is_confirmed
                );
                return Err(Failure::LostWrite(what));
            }
        }
        Ok(())
    }
}
