//! Short runs of a cluster with `replicas-before-reply 1`. Troubles strike during atomic moves or
//! without any, all servers may restart, and some lose their volumes (see `healing.rs`). No acknowledged write may be lost, and in the end every
//! primary must acknowledge writes again.

use cluster::machine::{FailoverMode, Order};
use engine::random::Random;

use super::clients::slots;
use super::members::{MemberState, Stop};
use super::moves::{Tally, run_in};
use super::server::Server;
use super::troubles::Mix;
use super::world::World;
use super::{Failure, Fault};
use replication::ReplicationOffset;

/// Time in milliseconds within which a cluster without troubles must acknowledge writes.
pub(super) const RECOVERY: i64 = 40_000;

/// Runs a seed. Returns its result, and its log if `is_traced`.
pub fn run(seed: u64, fault: Fault, is_traced: bool) -> (Result<Tally, Failure>, Vec<String>) {
    run_in(form, World::play_with_definitions, seed, fault, is_traced)
}

/// Runs a seed without changes of search indexes, as it was when a test has named it.
///
/// # Errors
/// The failure.
pub fn run_without_definitions(seed: u64) -> Result<Tally, Failure> {
    run_in(form, World::play_as_members, seed, Fault::None, false).0
}

fn form(number: u64, fault: Fault) -> Result<World, Failure> {
    let mut dice = Random::new(number ^ 0xac40_0000_0000);
    let (primaries, replicas) = match dice.below(10) {
        0..3 => (3, 3),
        3..8 => (3, 5),
        8 => (4, 6),
        _ => (5, 7),
    };
    let mut mix = Mix::scripted(primaries, replicas, 600);
    (mix.requires_coverage, mix.allows_migration) = (dice.below(2) == 0, dice.below(2) == 0);
    let mut world = World::of_mix(mix, dice, fault, None);
    for server in 0..world.servers.len() {
        world.servers[server].member = Some(MemberState::new(world.new_membership()));
    }
    world.form_cluster()?;
    world.await_acknowledgements(RECOVERY)?;
    world.run(1000).map(|()| world)
}

impl World {
    fn play_with_definitions(&mut self) -> Result<Tally, Failure> {
        self.begin_definitions();
        self.run(1000)?;
        let mut tally = self.play_as_members()?;
        tally.insert("changes of indexes".to_owned(), self.end_definitions()?);
        Ok(tally)
    }

    fn play_as_members(&mut self) -> Result<Tally, Failure> {
        let (mut tally, before) = (Tally::new(), self.checks.figures.confirmed);
        let has_two_replicas = self.mix.replicas >= self.mix.primaries + 2;
        let kind = self.dice.below(20);
        if kind == 0 && has_two_replicas {
            self.replace_living_replicas(&mut tally)?;
        } else if kind < 10 {
            if self.chance(30) {
                self.begin_moves(&mut tally)?;
            }
            self.lose_volumes(&mut tally)?;
        } else {
            if self.chance(70) {
                self.begin_moves(&mut tally)?;
            }
            self.strike_members(&mut tally)?;
        }
        self.end_troubles();
        self.await_healing(&mut tally)?;
        self.check_writes()?;
        tally.insert("elections".to_owned(), self.checks.figures.promotions);
        tally.insert(
            "acknowledged".to_owned(),
            self.checks.figures.confirmed - before,
        );
        Ok(tally)
    }

    /// Troubles after which all nodes return.
    fn strike_members(&mut self, tally: &mut Tally) -> Result<(), Failure> {
        // The guarantee covers one server without its data, while the others keep all that they have.
        let loses_data = self.chance(15);
        self.stops = if loses_data {
            &[Stop::Shutdown, Stop::Kill]
        } else {
            &[Stop::Shutdown, Stop::Kill, Stop::PowerCut]
        };
        for step in 0..=self.dice.below(4) {
            let server = self.dice.below(self.servers.len() as u64) as usize;
            match self.dice.below(10) {
                _ if loses_data && step == 0 => {
                    self.crash(server, true);
                    self.stop_member(server, Stop::DataLoss);
                    tally.insert("lost data".to_owned(), 1);
                }
                0 => {
                    self.restart_all()?;
                    tally.insert("restarts of all".to_owned(), 1);
                }
                1 if self.is_awake(server) && !loses_data => {
                    _ = self.order(server, Order::Failover(FailoverMode::Force))
                }
                _ => self.strike(),
            }
            let most = [10, 200, 1500, 3000][self.dice.below(4) as usize];
            let millis = self.dice.below(most);
            self.run_with_writes(millis)?;
        }
        Ok(())
    }

    /// Stops all servers, and starts most of them in a random order.
    fn restart_all(&mut self) -> Result<(), Failure> {
        let count = self.servers.len();
        for server in Vec::from_iter((0..count).filter(|it| self.is_up(*it))) {
            self.crash(server, true);
        }
        for _ in 0..2 * count {
            let [server, millis] = [count as u64, 200].map(|most| self.dice.below(most));
            if !self.is_up(server as usize) {
                self.start(server as usize);
            }
            self.run(millis as i64)?;
        }
        Ok(())
    }

    /// Waits until all nodes agree, and the owner of each slot has acknowledged a new write.
    pub(super) fn await_acknowledgements(&mut self, limit: i64) -> Result<(), Failure> {
        let since = self.now;
        let result = self.wait_until("all primaries acknowledge writes", limit, |world| {
            let works = |owner: usize| {
                world.has_acknowledged_since(owner, since)
                    && world.servers[owner]
                        .member
                        .iter()
                        .all(|it| it.membership.can_confirm())
            };
            slots().all(|slot| world.owner(slot).is_some_and(works))
                && world.newcomers.is_empty()
                && world.remnant().is_none()
                && world.disagreement().is_none()
        });
        let remnant = self.remnant().unwrap_or_default();
        result.map_err(|failure| {
            if !matches!(failure, Failure::Disagreement(_)) {
                return failure;
            }
            let describe = |it: &Server| {
                let end = ReplicationOffset(it.data.offset());
                let report = it
                    .member
                    .as_ref()
                    .map(|it| it.membership.report(end, String::new()).to_string());
                format!(
                    "\n{:?} is {:?} with {:?}, and reports {report:?}",
                    it.id(),
                    it.role,
                    it.view.mine
                )
            };
            Failure::Disagreement(format!(
                "{failure}{remnant}{}",
                String::from_iter(self.servers.iter().map(describe))
            ))
        })
    }
}
