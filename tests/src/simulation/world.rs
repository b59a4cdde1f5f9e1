//! A simulated run: cores and clients run steps in random order until all operations are answered.

use engine::key::placement::Placement;
use engine::keyspace::key::{HashSeed, Key};
use engine::limits::Limits;
use engine::order::ShardId;
use engine::order::core::Core;
use engine::random::Random;
use engine::resp::elements::bulk;
use engine::shard::{DbIndex, Shard};

use super::client::Client;
use super::command::{Command, KEYS, Mix, Operation};
use super::cores::{SimCore, Surroundings};
use super::eviction;
use super::fault::Fault;
use super::history::{History, Moment};
use super::loans::Others;
use super::log::Log;
use super::mesh::Mesh;
use super::model::CLIENTS;
use super::stand_in::StandIn;
use super::{Failure, link_directory};

/// Largest number of cores in a run.
pub(super) const MOST_CORES: usize = 5;
/// Largest number of evictions in a run.
const MOST_EVICTIONS: u64 = 6;
/// Number of steps after which a run counts as stuck.
const MOST_STEPS: usize = 400_000;

/// State of a simulated run.
pub(super) struct World {
    dice: Random,
    fault: Fault,
    mesh: Mesh,
    cores: Vec<SimCore>,
    clients: Vec<Client>,
    /// Names of the keys. Consecutive ones belong to different shards.
    names: Vec<String>,
    /// Probability in percent that the clock advances in a step.
    pace: u64,
    /// One in this number of a core's steps is followed by a stall.
    stalls: u64,
    /// Length of the longest stall in steps.
    longest_stall: u64,
    /// See [`Surroundings::patience`].
    patience: u64,
    /// See [`Surroundings::loans`].
    loans: u64,
    log: Log,
    /// Number of evictions left.
    evictions: u64,
    /// Steps until which cores, then clients, are stalled.
    stalled_until: Vec<usize>,
}

impl World {
    pub(super) fn new(seed: u64, fault: Fault) -> Self {
        let mut dice = Random::new(seed ^ 0x5eed_0000_0000);
        let mix = Mix::draw(&mut dice);
        let cores = 2 + dice.below(mix.most_cores as u64 - 1) as usize;
        let placement = Placement::even(cores as u16);
        let log_is_awaited = dice.below(4) == 0;
        let shared_links = link_directory(seed, cores as u16);
        let core = |index: usize| {
            let limits = Limits {
                databases: 1,
                ..Limits::default()
            };
            let mut shard = Shard::new(HashSeed(1), index as u64, limits);
            shard.log.is_read = true;
            shard.log.is_awaited = log_is_awaited && fault != Fault::AnsweredUntold;
            if mix.evicts {
                eviction::enable(&mut shard);
            }
            let links = match fault {
                Fault::LinksUnheard => link_directory(seed, cores as u16),
                _ => shared_links.clone(),
            };
            let mut engine = Core::new(ShardId(index as u16), placement.clone(), shard, links);
            engine.set_script_runner(Box::new(StandIn::new(fault)));
            SimCore::new(index, cores, engine, fault.has_tier(seed))
        };
        let mut value = 0;
        let clients = 2 + dice.below(CLIENTS as u64 - 1);
        let clients = (0..clients)
            .map(|number| {
                client(
                    number,
                    cores,
                    mix,
                    fault.has_tier(seed),
                    &mut value,
                    &mut dice,
                )
            })
            .collect();
        let capacity = if dice.below(4) == 0 {
            1 + dice.below(2) as usize
        } else {
            usize::MAX
        };
        World {
            fault,
            mesh: Mesh::new(cores, capacity),
            cores: (0..cores).map(core).collect(),
            clients,
            names: names(&placement, cores),
            pace: [5, 40, 100][dice.below(3) as usize],
            stalls: [400, 100, 30][dice.below(3) as usize],
            longest_stall: [300, 1000][dice.below(2) as usize],
            patience: [u64::MAX, u64::MAX, 500, 40][dice.below(4) as usize],
            loans: [0, 50, 100][(seed % 3) as usize] * u64::from(fault.allows_loans()),
            log: Log::new(cores, log_is_awaited),
            evictions: if mix.evicts { MOST_EVICTIONS } else { 0 },
            stalled_until: vec![0; cores + CLIENTS],
            dice,
        }
    }

    /// Returns the number of steps.
    ///
    /// # Errors
    /// The run does not end, or some state remains.
    pub(super) fn run_to_the_end(&mut self) -> Result<usize, Failure> {
        for step in 0..MOST_STEPS {
            if self.is_over() {
                return self.check_nothing_left().map(|()| step);
            }
            if self.is_quiet() {
                self.check_who_waits()?;
                self.let_one_give_up();
            }
            self.step(step);
        }
        let missing: Vec<String> = self.clients.iter().map(Client::missing).collect();
        let work: Vec<_> = self.cores.iter().map(SimCore::work).collect();
        Err(Failure::Stuck(format!(
            "{MOST_STEPS} steps; the work of the cores: {work:?}; what clients have no answers to: {missing:#?}"
        )))
    }

    fn is_over(&self) -> bool {
        self.clients.iter().all(Client::is_done)
            && self.mesh.is_empty()
            && self.cores.iter().all(SimCore::is_idle)
    }

    /// True if all clients wait for keys and nothing else is in progress.
    fn is_quiet(&self) -> bool {
        self.clients
            .iter()
            .all(|client| client.is_done() || client.is_stuck())
            && self.clients.iter().all(|client| !client.is_due)
            && self.mesh.is_empty()
            && self.cores.iter().all(SimCore::is_idle)
    }

    /// Checks that no client waits for an existing key.
    fn check_who_waits(&self) -> Result<(), Failure> {
        for client in self.clients.iter().filter(|client| client.is_blocked()) {
            for key in client.waits_for() {
                let shard = self.cores[key % self.cores.len()].engine.shard_ref();
                let name = Key::new(self.names[key].as_bytes(), shard.seed());
                if shard.database(DbIndex(0)).get(name).is_some() {
                    return Err(Failure::Asleep(format!("at key {key}")));
                }
            }
        }
        Ok(())
    }

    fn let_one_give_up(&mut self) {
        let mut waiting: Vec<&mut Client> = self
            .clients
            .iter_mut()
            .filter(|client| client.is_blocked())
            .collect();
        let one = self.dice.below(waiting.len() as u64) as usize;
        waiting[one].is_due = true;
    }

    /// Number of blocked commands that were served, and of those that were not.
    pub(super) fn waits(&self) -> (usize, usize) {
        let waits = self.clients.iter().map(|client| client.waits);
        waits.fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
    }

    /// Number of programs that were rolled back.
    pub(super) fn undone(&self) -> usize {
        self.clients.iter().map(|client| client.undone).sum()
    }

    /// Number of cold values that commands have waited for.
    pub(super) fn fetched(&self) -> u64 {
        self.cores
            .iter()
            .map(|core| core.engine.shard_ref().tier_figures().reads)
            .sum()
    }

    /// Number of commands that have run directly on borrowed shards.
    pub(super) fn direct_commands(&self) -> u64 {
        self.cores.iter().map(|core| core.direct_commands).sum()
    }

    /// Number of deliveries to borrowed shards.
    pub(super) fn deliveries(&self) -> usize {
        self.cores.iter().map(|core| core.deliveries).sum()
    }

    fn step(&mut self, step: usize) {
        if self.evictions > 0 && self.dice.below(100) == 0 {
            self.evictions -= 1;
            let core = self.dice.below(self.cores.len() as u64) as usize;
            eviction::press(self.cores[core].engine.shard());
        }
        if self.dice.below(100) < self.pace {
            self.mesh.clock += 1;
        }
        let actor = self
            .dice
            .below((self.cores.len() + self.clients.len()) as u64) as usize;
        if step < self.stalled_until[actor] {
            return;
        }
        let is_client = actor >= self.cores.len();
        // A stalled client sends its operations after others have been answered.
        let one_of = if is_client { 2 } else { self.stalls };
        if self.dice.below(one_of) == 0 {
            self.stalled_until[actor] = step + 20 + self.dice.below(self.longest_stall) as usize;
        }
        let cores = self.cores.len();
        let (before, [core, after @ ..]) = self.cores.split_at_mut(actor.min(cores)) else {
            return self.clients[actor - cores].send(&mut self.dice, step as u64);
        };
        core.step(&mut Surroundings {
            mesh: &mut self.mesh,
            others: Others { before, after },
            loans: self.loans,
            clients: &mut self.clients,
            names: &self.names,
            dice: &mut self.dice,
            log: &mut self.log,
            fault: self.fault,
            patience: self.patience,
            now: step as u64,
        });
    }

    fn check_nothing_left(&self) -> Result<(), Failure> {
        for (number, core) in self.cores.iter().enumerate() {
            let has_blocked = matches!(self.fault, Fault::None | Fault::BlockedOffloaded)
                && core.engine.shard_ref().tier_figures().blocking_reads > 0;
            if let Some(what) = left_in(&core.engine).or(has_blocked.then_some("blocking reads")) {
                return Err(Failure::Leak(format!("{what} on core {number}")));
            }
        }
        Ok(())
    }

    /// Results of the run, with the final values of the keys.
    ///
    /// # Errors
    /// The log contradicts them.
    pub(super) fn into_history(mut self) -> Result<History, Failure> {
        for (number, core) in self.cores.iter_mut().enumerate() {
            self.log.ship(number, &mut core.engine, Moment::MAX);
        }
        self.log.close();
        let mut values = [None; KEYS];
        for (key, name) in self.names.iter().enumerate() {
            let cores = self.cores.len();
            let core = &mut self.cores[key % cores];
            let reply = super::disk::get_directly(core.engine.shard(), name.as_bytes());
            values[key] =
                bulk(&reply).and_then(|digits| std::str::from_utf8(digits).ok()?.parse().ok());
        }
        let history = History {
            evictions: self.cores.iter_mut().map(SimCore::take_evictions).collect(),
            clients: self.clients.into_iter().map(Client::into_events).collect(),
            values,
            ..History::default()
        };
        if matches!(self.fault, Fault::None | Fault::AnsweredUntold) {
            self.log.check_answers(&history)?;
        }
        // With other faults only the clients' observations are checked.
        if matches!(self.fault, Fault::None | Fault::LogPassesStall) {
            self.log.check(&history, &self.names)?;
        }
        Ok(history)
    }
}

/// Creates a client with random operations. The last one removes its watches.
fn client(
    number: u64,
    cores: usize,
    mix: Mix,
    has_tier: bool,
    value: &mut i64,
    dice: &mut Random,
) -> Client {
    let mut program: Vec<Operation> = (0..3 + dice.below(mix.longest - 2))
        .map(|_| mix.operation(dice, value))
        .collect();
    // By chance alone, a listing would hardly ever meet a write that waits for the disk.
    if has_tier && dice.below(4) == 0 {
        let key = dice.below(mix.keys as u64) as usize;
        let next = if dice.below(2) == 0 {
            Command::Del(vec![key])
        } else {
            Command::Get(key)
        };
        program.extend([Command::Incr(key), next, Command::DbSize].map(Operation::Run));
    }
    program.push(Operation::Unwatch);
    let windows: &[usize] = if mix.witnesses {
        &[1, 1, 1, 4]
    } else {
        &[1, 2, 4, 100]
    };
    let window = windows[dice.below(4) as usize];
    Client::new(number, dice.below(cores as u64) as usize, program, window)
}

/// Names a kind of state that an idle core should not have, if it has any.
pub(super) fn left_in(engine: &Core) -> Option<&'static str> {
    let left = [
        ("transactions", engine.open_transactions() > 0),
        ("locks", !engine.is_unlocked()),
        ("watches", !engine.shard_ref().watch.is_empty()),
        ("waiters", !engine.shard_ref().waiting.is_empty()),
        ("waits", engine.open_waits() > 0),
        ("links", engine.has_distant_links()),
        ("records", !super::disk::counts_agree(engine.shard_ref())),
    ];
    left.into_iter()
        .find_map(|(what, is_left)| is_left.then_some(what))
}

/// Names of the keys. Consecutive ones belong to different shards.
pub(super) fn names(placement: &Placement, cores: usize) -> Vec<String> {
    let on = |shard: usize, name: &String| placement.of_key(name.as_bytes()).index() == shard;
    let name = |key: usize| {
        let mut names = (0..).map(|number| format!("k{key}.{number}"));
        names
            .find(|name| on(key % cores, name))
            .expect("every shard has slots")
    };
    (0..KEYS).map(name).collect()
}
