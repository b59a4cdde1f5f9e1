//! The servers, their connections, Sentinels and clients, and the random steps that they take.

use std::collections::HashSet;

use engine::random::Random;
use engine::time::SteadyMillis;
use replication::members::{MemberId, Membership};

use super::Figures;
use super::clients::Acknowledged;
use super::fault::Fault;
use super::files::Storage;
use super::links::{Link, Message, offset};
use super::sentinels::Attempt;
use super::server::Server;
use crate::network::Network;

/// Largest number of servers.
const MOST_SERVERS: usize = 6;

/// Number of rounds after which writes must be acknowledged again once the disturbances have ended.
const REST: usize = 60;

/// In runs with a multiple of this seed, strangers get the addresses of servers that have ended.
const STRANGER_SEEDS: u64 = 10;

pub(super) struct World {
    pub(super) fault: Fault,
    pub(super) storage: Storage,
    pub(super) dice: Random,
    pub(super) now: SteadyMillis,
    /// Number of members that must have a write before its reply.
    pub(super) copies: usize,
    pub(super) servers: Vec<Server>,
    pub(super) network: Network<Message>,
    pub(super) links: Vec<Link>,
    pub(super) attempts: Vec<Attempt>,
    pub(super) acknowledged: Vec<Acknowledged>,
    /// Members that have lost their memory. Their last acknowledgements may arrive later.
    pub(super) forgotten: HashSet<MemberId>,
    pub(super) figures: Figures,
    pub(super) trace: Option<Vec<String>>,
    last_number: u32,
    /// Decides which restarts are those of strangers; None in runs without any.
    strangers: Option<Random>,
    /// Chance of a crash, in eighths of the largest one.
    danger: u64,
}

impl World {
    pub(super) fn new(seed: u64, fault: Fault) -> Self {
        let mut dice = Random::new(seed);
        let copies = 1 + dice.below(2) as usize;
        let replicas = copies + dice.below(3) as usize;
        let danger = dice.below(5);
        let mut world = World {
            fault,
            storage: match seed % 4 {
                1 => Storage::Synced,
                3 => Storage::Delayed,
                _ => Storage::Volatile,
            },
            dice,
            now: SteadyMillis(100_000),
            copies,
            servers: Vec::new(),
            network: Network::new(),
            links: Vec::new(),
            attempts: Vec::new(),
            acknowledged: Vec::new(),
            forgotten: HashSet::new(),
            figures: Figures::default(),
            trace: None,
            last_number: 0,
            strangers: seed
                .is_multiple_of(STRANGER_SEEDS)
                .then(|| Random::new(!seed)),
            danger,
        };
        for index in 0..=replicas {
            let me = world.new_member();
            let follows = (index > 0).then_some(0);
            world.servers.push(Server::new(me, follows));
        }
        let first = &mut world.servers[0];
        first.membership.lead(copies, offset(0), world.now);
        first.may_found = true;
        world
    }

    pub(super) fn note(&mut self, line: impl FnOnce() -> String) {
        if let Some(trace) = &mut self.trace {
            trace.push(line());
        }
    }

    pub(super) fn new_member(&mut self) -> MemberId {
        MemberId(self.dice.next_u64())
    }

    pub(super) fn next_number(&mut self) -> u32 {
        self.last_number += 1;
        self.last_number
    }

    fn any_server(&mut self) -> usize {
        self.dice.below(self.servers.len() as u64) as usize
    }

    /// Takes random steps, mostly after a quiet start in which the replicas become members.
    pub(super) fn be_troubled(&mut self, steps: usize) -> Result<(), String> {
        if self.dice.below(5) > 0 {
            self.settle(0, 12)?;
        }
        let has_files = self.storage != Storage::Volatile;
        for _ in 0..steps {
            self.now.0 += self.dice.below(40) as i64;
            match self.dice.below(1000) {
                0..4 => self.now.0 += 10_000,
                4..10 => self.attempts.push(Attempt::default()),
                10..12 => {
                    let index = self.any_server();
                    self.lead(index);
                }
                12..22 => {
                    let (index, primary) = (self.any_server(), self.any_server());
                    self.follow(index, primary);
                }
                22..24 if self.servers.len() < MOST_SERVERS => {
                    let (me, primary) = (self.new_member(), self.any_server());
                    self.servers.push(Server::new(me, Some(primary)));
                }
                24..26 => self.copies = 1 + self.dice.below(2) as usize,
                26..32 if !self.links.is_empty() => {
                    let index = self.dice.below(self.links.len() as u64) as usize;
                    self.cut(index);
                }
                32..40 if has_files => self.stop_some()?,
                150..190 if has_files => {
                    let index = self.any_server();
                    self.servers[index].is_up = true;
                    self.sync(index);
                }
                150..190 => {
                    let index = self.any_server();
                    self.fail_load(index);
                }
                32..40 if self.dice.below(8) < self.danger => self.crash(),
                40..150 => self.take_attempts_on(),
                _ => self.take_usual_step()?,
            }
            self.drop_closed_links();
        }
        Ok(())
    }

    fn take_attempts_on(&mut self) {
        for mut attempt in std::mem::take(&mut self.attempts) {
            if self.dice.below(100) < 97 && self.go_on(&mut attempt) {
                self.attempts.push(attempt);
            }
        }
    }

    fn take_usual_step(&mut self) -> Result<(), String> {
        let index = self.any_server();
        let is_primary = self.servers[index].is_up && self.servers[index].follows.is_none();
        match self.dice.below(10) {
            0 => self.connect(index),
            1 => self.load(index),
            2 if is_primary => self.write(index),
            3 if is_primary => self.work(index)?,
            _ if !self.links.is_empty() => {
                let link = self.dice.below(self.links.len() as u64) as usize;
                match self.dice.below(3) {
                    0 => {
                        let most = 1 + self.dice.below(4) as usize;
                        self.send(link, most);
                    }
                    1 => self.reach_primary(link)?,
                    _ => self.reach_replica(link)?,
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Stops one server or all, while the others go on. They start again in later steps.
    fn stop_some(&mut self) -> Result<(), String> {
        let (first, all) = (self.any_server(), self.servers.len());
        let count = if self.dice.below(4) == 0 { all } else { 1 };
        self.figures.outages += usize::from(count == all);
        // Out of two: none, some or all of the servers stop cleanly.
        let cleanliness = self.dice.below(3);
        for index in (first..first + count).map(|index| index % all) {
            let is_clean = self.dice.below(2) < cleanliness;
            self.stop(index, is_clean);
            for _ in 0..self.dice.below(1 + 20 * cleanliness) {
                self.take_usual_step()?;
            }
        }
        Ok(())
    }

    /// Stops or restarts a server. A restarted one has a part of its log at most, or is a stranger.
    fn crash(&mut self) {
        let index = self.any_server();
        if !self.servers[index].is_up {
            self.servers[index].is_up = true;
            return;
        }
        let me = match self.fault {
            Fault::SameAfterRestart => self.servers[index].me(),
            _ => self.new_member(),
        };
        let former = self.servers[index].me();
        let restarts = self.dice.below(2) > 0;
        let kept = self.dice.below(1 + self.servers[index].log.len() as u64) as usize;
        self.disconnect(index, true);
        let server = &mut self.servers[index];
        (server.membership, server.loading) = (Membership::new(me), None);
        (server.is_up, server.may_found) = (restarts, false);
        server.log.truncate(kept);
        // Files have no notices.
        server.log.iter_mut().for_each(|entry| entry.notice = None);
        server.unanswered.clear();
        if self
            .strangers
            .as_mut()
            .is_some_and(|dice| dice.below(2) == 0)
        {
            // A primary of others, with a log as long as that of a restarted server.
            for entry in &mut server.log {
                self.last_number += 1;
                entry.number = self.last_number;
            }
            server.follows = None;
        }
        if server.follows.is_none() {
            server.membership.lead(self.copies, offset(kept), self.now);
        }
        self.figures.crashes += 1;
        self.note(|| format!("{index} loses its memory, and is {me}"));
        self.forget_member(former);
    }

    /// Ends all disturbances: all servers are up and reachable, and writes must be acknowledged again.
    pub(super) fn come_to_rest(&mut self) -> Result<Figures, String> {
        self.attempts.clear();
        // Entries that are still on their way would outdate the reports, and need a second failover.
        (0..self.links.len()).for_each(|link| self.cut(link));
        self.drop_closed_links();
        for index in 0..self.servers.len() {
            self.servers[index].is_up = true;
            self.load(index);
        }
        let mut attempt = Attempt::default();
        (0..self.servers.len()).for_each(|index| self.read(&mut attempt, index));
        let Some(primary) = self.decide(&mut attempt) else {
            if self.storage == Storage::Synced && self.figures.acknowledged > 0 {
                return Err(
                    "all servers have returned with their files, but none is electable".into(),
                );
            }
            self.figures.undecided += 1;
            return Ok(self.figures);
        };
        self.go_on_with(primary).map(|()| self.figures)
    }

    /// Lets all servers follow `primary`, which must then acknowledge a write.
    fn go_on_with(&mut self, primary: usize) -> Result<(), String> {
        (0..self.servers.len()).for_each(|index| self.follow(index, primary));
        self.settle(primary, REST)?;
        let before = self.figures.acknowledged;
        self.write(primary);
        self.settle(primary, REST)?;
        match self.has_enough_servers() && self.figures.acknowledged == before {
            true => Err(format!("{primary} does not acknowledge writes any more")),
            false => Ok(()),
        }
    }

    /// Restarts a replica of a healthy group, and ends the primary soon after the sync has begun.
    /// The others must acknowledge writes without that primary.
    pub(super) fn lose_primary_after_rejoin(&mut self) -> Result<(), String> {
        self.settle(0, 12)?;
        self.write(0);
        self.settle(0, 2)?;
        if self.storage != Storage::Volatile {
            self.sync(1);
        }
        self.stop(1, false);
        self.servers[1].is_up = true;
        while !self.is_syncing(1) {
            self.take_usual_step()?;
            self.drop_closed_links();
        }
        for _ in 0..self.dice.below(100) {
            self.take_usual_step()?;
        }
        // The kernel still delivers what a killed process has sent.
        (0..self.links.len()).for_each(|link| self.send(link, 1000));
        self.stop(0, false);
        self.settle(1, REST)?;
        let mut attempt = Attempt::default();
        (0..self.servers.len()).for_each(|index| self.read(&mut attempt, index));
        match self.decide(&mut attempt) {
            Some(primary) => self.go_on_with(primary),
            None if self.has_enough_servers() => Err("no server is electable".into()),
            None => Ok(()),
        }
    }

    fn has_enough_servers(&self) -> bool {
        self.servers.iter().filter(|server| server.is_up).count() > self.copies
    }

    fn settle(&mut self, primary: usize, rounds: usize) -> Result<(), String> {
        for _ in 0..rounds {
            self.now.0 += 1000;
            for index in 0..self.servers.len() {
                self.connect(index);
                self.load(index);
            }
            self.work(primary)?;
            for link in 0..self.links.len() {
                self.send(link, 1000);
                self.reach_primary(link)?;
                self.reach_replica(link)?;
            }
            self.drop_closed_links();
        }
        Ok(())
    }
}
