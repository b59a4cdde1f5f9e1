//! Troubles of several steps: servers that exchange addresses, a primary that returns with less data, and failovers during the
//! move of a slot. They begin in a healthy cluster, because a second fault at the same time may rightly lose data.

use cluster::machine::{FailoverMode, Order, SlotChange};
use cluster::redirect::{Access, Presence, Refusal, Route, Service};
use cluster::slots::Slot;

use super::clients::slots;
use super::failure::Failure;
use super::server::{Copying, Role};
use super::world::World;

/// Largest time in milliseconds for a step in a healthy cluster.
const STEP_TIMEOUT: i64 = 30_000;

impl World {
    /// The primary that owns a slot by its own view.
    pub(super) fn owner(&self, slot: Slot) -> Option<usize> {
        (0..self.servers.len()).find(|server| {
            let it = &self.servers[*server];
            self.is_up(*server) && it.role == Role::Primary && it.view.mine.contains(slot)
        })
    }

    /// Running replicas of a server.
    pub(super) fn followers(&self, primary: usize) -> Vec<usize> {
        let id = self.servers[primary].id();
        let follows = |server: &usize| matches!(self.servers[*server].role, Role::Replica { of, .. } if Some(of) == id);
        let running = (0..self.servers.len()).filter(|server| self.is_up(*server));
        running.filter(follows).collect()
    }

    /// Waits until the replicas of all primaries have what these have now, and know it.
    pub(super) fn await_replicas(&mut self) -> Result<(), Failure> {
        self.servers.iter_mut().for_each(|it| it.data.flush());
        let goals: Vec<u64> = self.servers.iter().map(|it| it.data.offset()).collect();
        self.wait_until("the replicas catch up", STEP_TIMEOUT, |world| {
            let mut primaries = (0..goals.len()).filter(|it| world.is_up(*it));
            primaries.all(|primary| {
                world.followers(primary).iter().all(|replica| {
                    let it = &world.servers[*replica];
                    matches!(
                        it.role,
                        Role::Replica {
                            state: Copying::Synced { .. },
                            ..
                        }
                    ) && it.data.continues_in(&world.servers[primary].data)
                        && it.data.offset() >= goals[primary]
                })
            })
        })?;
        self.run(300)
    }

    fn random_slot(&mut self) -> Slot {
        let all: Vec<Slot> = slots().collect();
        all[self.dice.below(all.len() as u64) as usize]
    }

    /// Two servers end, and each starts at the address of the other.
    pub(super) fn swap_addresses(&mut self, one: usize, other: usize) -> Result<(), Failure> {
        self.say(|_| format!("{one} and {other} exchange their addresses"));
        self.crash(one, true);
        self.crash(other, true);
        if let Ok([one, other]) = self.servers.get_disjoint_mut([one, other]) {
            std::mem::swap(&mut one.ip, &mut other.ip);
            std::mem::swap(&mut one.port, &mut other.port);
            std::mem::swap(&mut one.settings, &mut other.settings);
        }
        self.start(one);
        let millis = self.dice.below(3 * self.mix.node_timeout as u64);
        self.run(millis as i64)?;
        if other != one {
            self.start(other);
        }
        self.checks.figures.swaps += 1;
        Ok(())
    }

    /// Ends a primary, and starts it with the first `percent` percent of its writes.
    pub(super) fn return_with(&mut self, server: usize, percent: usize) {
        self.say(|_| format!("{server} keeps {percent} % of its data"));
        self.crash(server, true);
        let history = self.dice.next_u64();
        self.servers[server].data.keep_share(percent, history);
        self.start(server);
        self.checks.figures.amnesias += 1;
    }

    /// Lets a random primary with replicas return empty, or with an older snapshot.
    pub(super) fn lose_data(&mut self) -> Result<(), Failure> {
        self.await_replicas()?;
        let slot = self.random_slot();
        let Some(server) = self
            .owner(slot)
            .filter(|it| !self.followers(*it).is_empty())
        else {
            return Ok(());
        };
        let percent = [0, 0, 50, 90][self.dice.below(4) as usize];
        self.return_with(server, percent);
        self.recover()?;
        self.await_replicas()
    }

    /// Moves a random slot, while its source or its target is replaced by a replica.
    pub(super) fn move_with_failover(&mut self) -> Result<(), Failure> {
        let (slot, other) = (self.random_slot(), self.random_slot());
        let (Some(source), Some(target)) = (self.owner(slot), self.owner(other)) else {
            return Ok(());
        };
        let victim = if self.chance(50) { source } else { target };
        let (Some(&replica), true) = (self.followers(victim).first(), source != target) else {
            return Ok(());
        };
        self.begin_move(slot, source, target)?;
        if self.chance(30) {
            self.order(replica, Order::Failover(FailoverMode::Normal));
        } else {
            let is_noticed = self.chance(70);
            self.crash(victim, is_noticed);
        }
        self.await_successor(victim)?;
        self.check_open_slot(slot)?;
        self.recover()?;
        self.finish_move(slot)
    }

    /// Waits until a server is no primary, and all others serve without it. Replicas may migrate, so any node may be elected.
    pub(super) fn await_successor(&mut self, former: usize) -> Result<(), Failure> {
        self.run(self.mix.node_timeout)?;
        self.wait_until("a replica takes over", STEP_TIMEOUT, |world| {
            let mut running = (0..world.servers.len()).filter(|it| world.is_up(*it));
            running.all(|server| {
                let view = &world.servers[server].view;
                let is_served = |slot| {
                    let owner = view.owner(slot).and_then(|owner| world.find(&owner.id));
                    owner.is_some_and(|owner| owner != former)
                };
                view.is_ok && slots().all(is_served)
            })
        })?;
        self.run(300)
    }

    /// Opens a slot, and moves half of its keys.
    pub(super) fn begin_move(
        &mut self,
        slot: Slot,
        source: usize,
        target: usize,
    ) -> Result<(), Failure> {
        let id = |server: usize| self.servers[server].id().expect("the server is up");
        let (from, to) = (id(source), id(target));
        self.order(target, Order::SetSlot(slot, SlotChange::Importing(from)));
        self.order(source, Order::SetSlot(slot, SlotChange::Migrating(to)));
        self.move_keys(slot, source, target, 2);
        self.checks.figures.moves += 1;
        self.await_replicas()
    }

    /// Moves each `step`th key of a slot, as MIGRATE does.
    fn move_keys(&mut self, slot: Slot, source: usize, target: usize, step: usize) {
        self.servers[source].data.flush();
        let numbers = self.servers[source].data.writes_in(slot);
        for number in numbers.into_iter().step_by(step) {
            self.servers[target].data.write(number, slot);
            self.servers[source].data.remove(number);
            self.note_moved(number, target);
        }
        self.servers[source].data.flush();
    }

    /// The running server to which the owner of an open slot sends clients with ASK, if that one accepts them.
    fn asked_server(&self, slot: Slot) -> Option<usize> {
        let access = Access {
            presence: Some(Presence::Absent),
            is_asking: true,
            ..Access::default()
        };
        let route = |server: usize| self.servers[server].view.route(slot, access, Service::Up);
        let Route::Refused(Refusal::Ask(_, target)) = route(self.owner(slot)?) else {
            return None;
        };
        self.find(&target.id)
            .filter(|target| route(*target) == Route::Here)
    }

    /// Checks that clients find each key of an open slot: at its owner, or where ASK leads.
    pub(super) fn check_open_slot(&self, slot: Slot) -> Result<(), Failure> {
        let places = [self.owner(slot), self.asked_server(slot)];
        let [Some(owner), Some(target)] = places else {
            let what = format!("slot {}: owner and target are {places:?}", slot.index());
            return Err(Failure::BrokenMove(what));
        };
        self.check_slot(slot, &[owner, target])
    }

    /// Moves the remaining keys of an open slot, and closes it.
    pub(super) fn finish_move(&mut self, slot: Slot) -> Result<(), Failure> {
        self.check_open_slot(slot)?;
        let source = self.owner(slot).expect("the check has found it");
        let target = self.asked_server(slot).expect("the check has found it");
        self.move_keys(slot, source, target, 1);
        let id = self.servers[target].id().expect("the server is up");
        for server in [target, source] {
            self.order(server, Order::SetSlot(slot, SlotChange::Node(id)));
        }
        self.recover()?;
        self.await_replicas()
    }
}
