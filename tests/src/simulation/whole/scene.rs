//! One run: sets up server and clients, steps the machine until all are done, and checks the end.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use engine::key::placement::Placement;
use engine::keyspace::key::Key;
use engine::random::Random;
use persistence::disk::MemoryDisk;
use runtime::event_loop::CoreId;
use runtime::simulation::steps;

use super::contender::{self, Contender, Record};
use super::extras::Family;
use super::link::{Link, last_line, think};
use super::plan::Layout;
use super::plan::Plan;
use super::recovery::{Files, read_function, read_values};
use super::subscriber::Subscriber;
use super::{CONTENDED, Figures, SELECT_CONTENDED, bystanders, cache, coverage, search};
use crate::seeds::one_of;
use crate::simulated_server::{MAX_STEPS, SHORT_WAIT, Setup, SimulatedServer};
use crate::simulation::command::Operation;
use crate::simulation::eviction::Eviction;
use crate::simulation::history::{Event, History, Inbox, Moment};
use crate::simulation::model::CLIENTS;
use crate::simulation::world::{left_in, names};
use crate::simulation::{Failure, linear};

/// Fields of INFO that show what the runs have covered.
const COUNTERS: [&str; 9] = [
    "total_commands_processed",
    "total_core_messages",
    "total_core_loans",
    "total_direct_commands",
    "total_core_reassignments",
    "total_client_handovers",
    "evicted_keys",
    "tier_reads",
    "aof_rewrites",
];

/// Beginnings of the fields of INFO that must be back at their start once clients and keys are gone.
const GAUGES: [&str; 15] = [
    "connected_clients",
    "blocked_clients",
    "clients_in_timeout_table",
    "total_blocking_keys",
    "watching_clients",
    "total_watched_keys",
    "pubsub",
    "tracking_",
    "used_memory_data:",
    "mem_budget_",
    "mem_aof_buffer",
    "lazyfree_pending_objects",
    "tier_keys",
    "tier_live_bytes",
    "tier_blocking_reads",
];

/// Number of steps in which a server has to finish its background work.
const STEPS_TO_FALL_ASLEEP: usize = 100_000;

type Work = Box<dyn FnOnce()>;
type Check = Box<dyn FnOnce(&Scene)>;

/// A server with its clients.
pub(super) struct Scene {
    pub plan: Plan,
    pub dice: Random,
    pub server: SimulatedServer,
    /// Names of the contenders' keys.
    pub names: Rc<[String]>,
    /// The evicted keys of all databases, once the clients are done.
    pub evicted: Vec<String>,
    /// Number of commands that blocked on one core, and were answered on another.
    pub moved_waits: Rc<Cell<u64>>,
    disk: MemoryDisk,
    /// The test's own connection.
    control: Link,
    /// The ID and the operations of each contender.
    contenders: Vec<(String, Rc<RefCell<Record>>)>,
    /// Number of the contenders' operations that have a reply.
    answered: Rc<Cell<usize>>,
    subscribers: Vec<Subscriber>,
    /// The clients' threads before their start.
    threads: Vec<(&'static str, Work)>,
    /// Names of the clients whose threads have not ended.
    working: Rc<RefCell<Vec<&'static str>>>,
    gauges_at_start: Vec<String>,
    checks: Vec<Check>,
    files: Rc<RefCell<Vec<Files>>>,
}

impl Scene {
    pub(super) fn new(plan: Plan) -> Self {
        let (mut dice, disk) = (Random::new(plan.seed), MemoryDisk::default());
        let server = SimulatedServer::start(Setup {
            shards: plan.shards,
            is_fixed: plan.layout == Layout::Fixed,
            settings: plan.settings(),
            seed: plan.seed,
            conditions: plan.conditions.clone(),
            disk: disk.clone(),
            mesh_capacity: plan.mesh_capacity,
        });
        for tier in &server.tiers {
            let longest = Duration::from_micros(one_of(&mut dice, &[20, 2000]));
            tier.set_latency(longest, dice.next_u64());
        }
        Scene {
            names: names(&Placement::even(plan.shards), plan.shards.into()).into(),
            control: Link::new(server.connect(CoreId(0))),
            evicted: Vec::new(),
            moved_waits: Rc::default(),
            contenders: Vec::new(),
            answered: Rc::default(),
            subscribers: Vec::new(),
            threads: Vec::new(),
            working: Rc::default(),
            gauges_at_start: Vec::new(),
            checks: Vec::new(),
            files: Rc::default(),
            plan,
            dice,
            server,
            disk,
        }
    }

    pub(super) fn play(mut self) -> Result<Figures, Failure> {
        let history = self.record()?;
        let states = linear::search(&history)?;
        for check in std::mem::take(&mut self.checks) {
            check(&self);
        }
        let mut figures = self.figures(&history);
        figures.insert("states searched", states as u64);
        for files in self.files.take() {
            files.check(history.clone(), &self.names)?;
        }
        self.check_nothing_left()?;
        self.check_asleep().map(|()| figures)
    }

    /// Runs the clients that `add_clients` adds, which check their own replies and may wait for timeouts.
    pub(super) fn play_with(mut self, add_clients: impl FnOnce(&mut Scene)) -> Result<(), Failure> {
        const LONGEST_RUN: Duration = Duration::from_secs(300);
        self.gauges_at_start = self.gauges();
        add_clients(&mut self);
        self.spawn_clients();
        let machine = &self.server.machine;
        while !self.working.borrow().is_empty() {
            let goes_on = machine.step() || machine.skip_wait(Duration::MAX);
            if !goes_on || machine.steps() > MAX_STEPS as u64 || machine.now() > LONGEST_RUN {
                let (names, steps, time) = (self.working.borrow(), machine.steps(), machine.now());
                return Err(Failure::Stuck(format!(
                    "{names:?} after {steps} steps and {time:?}"
                )));
            }
        }
        // A `timeout` may have closed it.
        self.control = self.connect(&[]);
        self.check_asleep()?;
        // A query within a transaction reads cold values at once.
        let is_count_of_reads = |line: &String| line.starts_with("tier_blocking_reads");
        let reads = self.gauges().into_iter().filter(is_count_of_reads);
        self.gauges_at_start.extend(reads);
        self.check_nothing_left()
    }

    fn spawn_clients(&mut self) {
        for (name, work) in self.threads.drain(..) {
            self.working.borrow_mut().push(name);
            self.server.machine.spawn(name, work);
        }
    }

    /// Runs all clients to their end, and returns what the contenders and their subscribers have seen.
    pub(super) fn record(&mut self) -> Result<History, Failure> {
        self.gauges_at_start = self.gauges();
        let evictions = self
            .plan
            .eviction
            .map(|_| self.connect(&["PSUBSCRIBE __keyevent@*__:evicted"]));
        self.add_clients();
        self.run_clients()?;
        self.check_asleep()?;
        self.rest(Duration::from_millis(100));
        if let Some(mut link) = evictions {
            self.evicted = link
                .replies()
                .map(|message| last_line(&message).into())
                .collect();
        }
        Ok(self.history())
    }

    /// Runs a command of the test itself.
    pub(super) fn ask(&mut self, line: &str) -> String {
        self.control.ask_on(&self.server, line)
    }

    /// Lets the server finish its work, and then do the periodic work of `span`.
    pub(super) fn rest(&self, span: Duration) {
        self.server.settle();
        self.server.machine.jump(span);
        self.server.settle();
    }

    /// Connects to a random core, mostly one with the contenders' keys, and runs these commands.
    pub(super) fn connect(&mut self, lines: &[&str]) -> Link {
        let cores = self
            .plan
            .shards
            .min(one_of(&mut self.dice, &[5, 5, u16::MAX]));
        let mut link = Link::new(
            self.server
                .connect(CoreId(self.dice.below(cores.into()) as u16)),
        );
        lines
            .iter()
            .for_each(|line| drop(link.ask_on(&self.server, line)));
        link
    }

    /// Adds a client with a thread, which begins after all are connected. Returns its connection.
    pub(super) fn add_client(
        &mut self,
        name: &'static str,
        lines: &[&str],
        work: impl FnOnce(&mut Link, &mut Random) + 'static,
    ) -> Rc<RefCell<Link>> {
        let link = Rc::new(RefCell::new(self.connect(lines)));
        let (own, working) = (link.clone(), self.working.clone());
        let mut dice = Random::new(self.dice.next_u64());
        self.threads.push((
            name,
            Box::new(move || {
                work(&mut own.borrow_mut(), &mut dice);
                let mut working = working.borrow_mut();
                let index = working.iter().position(|it| *it == name);
                working.remove(index.expect("the client is listed"));
            }),
        ));
        link
    }

    /// Adds a check that runs when all clients are done.
    pub(super) fn at_the_end(&mut self, check: impl FnOnce(&Scene) + 'static) {
        self.checks.push(Box::new(check));
    }

    fn add_clients(&mut self) {
        let features = [
            (self.plan.eviction.is_some(), cache::fill as fn(&mut Scene)),
            (self.plan.eviction.is_some(), cache::add_writer),
            (true, Scene::add_contenders),
            (true, Scene::add_subscribers),
            (self.plan.has_messages, bystanders::add_messages),
            (self.plan.has_tracking, bystanders::add_tracking),
            (self.plan.has_tracking, bystanders::add_invalidations),
            (self.plan.has_jobs, bystanders::add_jobs),
            (self.plan.has_large_value, bystanders::add_large_value),
            (self.plan.search.is_some(), search::add_documents),
            (
                self.plan.search.is_some() && self.plan.eviction.is_none(),
                search::add_generations,
            ),
            (self.plan.has_operator, Scene::add_operator),
            (self.plan.has_snapshot, Scene::add_snapshot),
            (self.plan.has_monitor, bystanders::add_monitor),
            (
                matches!(self.plan.layout, Layout::Shuffled(_)) && self.plan.eviction.is_none(),
                bystanders::add_idle_workers,
            ),
        ];
        for (_, add) in features.into_iter().filter(|(is_on, _)| *is_on) {
            add(self);
        }
    }

    fn add_contenders(&mut self) {
        let mut value = 0;
        // By chance alone, few units would wake several clients whose order of arrival is known.
        let begins_with_waits = self.plan.mix.waits > 0 && self.dice.below(2) == 0;
        for number in 0..2 + self.dice.below(CLIENTS as u64 - 1) {
            let record = Rc::<RefCell<Record>>::default();
            let mut contender = Contender {
                names: self.names.clone(),
                operations: contender::operations(&self.plan, &mut value, &mut self.dice),
                record: record.clone(),
                answered: self.answered.clone(),
                is_patient: self.plan.mix.waits > 0 && self.dice.below(8) == 0,
            };
            if begins_with_waits && number == 0 {
                contender.operations[0] = self
                    .plan
                    .mix
                    .write_of_several_keys(&mut self.dice, &mut value);
            }
            let link = self.add_client("contender", &[SELECT_CONTENDED], |link, dice| {
                contender.run(link, dice)
            });
            let id = link.borrow_mut().ask_on(&self.server, "CLIENT ID");
            if begins_with_waits && number > 0 {
                let event = self.begin_wait(&link.borrow());
                record.borrow_mut().events.push(event);
            }
            self.contenders
                .push((id[1..].trim_end().to_owned(), record));
        }
    }

    /// Sends a blocking command while no key exists, and runs the server until the command waits.
    fn begin_wait(&mut self, link: &Link) -> Event {
        let command = self.plan.mix.blocking_command(&mut self.dice);
        link.send_words(&command.words(&self.names));
        let mut event = Event::sent(Operation::Run(command), self.server.machine.steps());
        self.fall_asleep().expect("a waiting client causes no work");
        event.arrived = Some(self.server.machine.steps());
        event
    }

    fn add_subscribers(&mut self) {
        self.subscribers = (0..self.plan.subscribers)
            .map(|_| Subscriber::new(self))
            .collect();
    }

    fn add_operator(&mut self) {
        let ids: Vec<String> = self.contenders.iter().map(|(id, _)| id.clone()).collect();
        let plan = self.plan.clone();
        self.add_client("operator", &[], move |link, dice| {
            bystanders::operate(link, dice, &ids, &plan)
        });
    }

    fn add_snapshot(&mut self) {
        let (disk, files) = (self.disk.clone(), self.files.clone());
        self.add_client("backup", &[], move |link, dice| {
            (0..dice.below(20)).for_each(|_| think(dice));
            let asked = steps();
            link.send("BGSAVE");
            // A rewrite of the AOF may be in its way.
            if link.reply().starts_with('+') {
                let (is_aof, between) = (false, (asked, steps()));
                files.borrow_mut().push(Files {
                    disk,
                    is_aof,
                    between,
                });
            }
        });
    }

    /// Steps the machine until all clients are done. With an AOF, its files are copied at some moments
    /// when a contender has just got a reply, as a kill would leave them.
    fn run_clients(&mut self) -> Result<(), Failure> {
        self.spawn_clients();
        let mut kill_after = self.plan.aof.map(|_| self.dice.below(8) as usize);
        let mut answered = 0;
        for _ in 0..MAX_STEPS {
            let machine = &self.server.machine;
            let mut is_over = self.working.borrow().is_empty();
            for subscriber in &mut self.subscribers {
                subscriber.receive(machine.steps());
                if self.answered.get() > answered {
                    subscriber.act(machine.steps());
                }
                is_over &= !subscriber.awaits_reply();
            }
            answered = self.answered.get();
            if kill_after.is_some_and(|replies| answered > replies) {
                kill_after = Some(answered + self.dice.below(20) as usize);
                self.files
                    .borrow_mut()
                    .push(Files::after_kill(&self.disk, machine.steps()));
            }
            if is_over {
                return Ok(());
            }
            if !machine.step() && !machine.skip_wait(SHORT_WAIT) {
                self.unblock_one()?;
            }
        }
        Err(Failure::Stuck(format!(
            "{:?} after {MAX_STEPS} steps",
            self.working.borrow()
        )))
    }

    /// Checks that the clients of an idle server wait only for missing keys, and lets a patient or a blocked one go on.
    fn unblock_one(&mut self) -> Result<(), Failure> {
        let stuck = |who| Failure::Stuck(format!("all cores sleep, but {who} has no reply"));
        if let Some(name) = self.working.borrow().iter().find(|it| **it != "contender") {
            return Err(stuck(format!("the {name}")));
        }
        if self.subscribers.iter().any(Subscriber::awaits_reply) {
            return Err(stuck("a subscriber".into()));
        }
        let mut blocked = Vec::new();
        for (id, record) in &self.contenders {
            if let Some(event) = record.borrow_mut().awaited() {
                event.arrived.get_or_insert(self.server.machine.steps());
                let operation = &event.operation;
                let keys = operation
                    .awaited_keys()
                    .ok_or_else(|| stuck(operation.to_string()))?;
                if keys.iter().any(|key| self.exists(*key)) {
                    return Err(Failure::Asleep(operation.to_string()));
                }
                blocked.push(id.as_str());
            }
        }
        for (_, record) in &self.contenders {
            if std::mem::take(&mut record.borrow_mut().awaits_idle) {
                return Ok(());
            }
        }
        let id = one_of(&mut self.dice, &blocked);
        let line = format!(
            "CLIENT UNBLOCK {id} {}",
            one_of(&mut self.dice, &["TIMEOUT", "ERROR"])
        );
        match &*self.ask(&line) {
            ":1\r\n" => Ok(()),
            _ => Err(stuck("a command that is not blocked".into())),
        }
    }

    fn exists(&self, key: usize) -> bool {
        self.server.core_ids().any(|id| {
            self.server.inspect(id, |core| {
                let shard = core.context.engine.shard_ref();
                let name = Key::new(self.names[key].as_bytes(), shard.seed());
                shard.database(CONTENDED).get(name).is_some()
            })
        })
    }

    fn history(&mut self) -> History {
        let happened: Moment = self.server.machine.steps();
        let evictions_of = |(key, name)| {
            let times = self.evicted.iter().filter(|it| *it == name).count();
            vec![Eviction { key, happened }; times]
        };
        let mut history = History {
            clients: self
                .contenders
                .iter()
                .map(|(_, it)| it.take().events)
                .collect(),
            evictions: self.names.iter().enumerate().map(evictions_of).collect(),
            values: read_values(&self.server, &mut self.control, &self.names),
            event_flags: self.plan.event_flags(),
            ..History::default()
        };
        if self.plan.family == Some(Family::Function) {
            history.function = read_function(&self.server, &mut self.control);
        }
        for mut subscriber in self.subscribers.drain(..) {
            subscriber.receive(happened);
            history
                .inboxes
                .resize(history.clients.len(), Inbox::default());
            history.inboxes.push(subscriber.inbox);
            history.clients.push(subscriber.events);
        }
        history
    }

    fn figures(&mut self, history: &History) -> Figures {
        let info = self.ask("INFO stats persistence tiering cores");
        assert!(
            !info.contains("_status:err"),
            "a file was not written: {info}"
        );
        let fields: BTreeMap<_, _> = info.lines().filter_map(|it| it.split_once(':')).collect();
        let count = |name| fields.get(name).and_then(|it| it.parse().ok()).unwrap_or(0);
        let mut figures = Figures::from(COUNTERS.map(|name| (name, count(name))));
        // Core 0 has held all partitions at the start of such a run.
        let moves_files =
            count("tier_reads") > 0 && matches!(self.plan.layout, Layout::Shuffled(_));
        let moved = info.matches("keys_held_by=").count() - info.matches("keys_held_by=0").count();
        figures.extend([
            ("blocked clients that moved", self.moved_waits.get()),
            (
                "moved files of a tier",
                if moves_files { moved as u64 } else { 0 },
            ),
            ("steps", self.server.machine.steps()),
            ("scripts", history.programs() as u64),
            ("aborted transactions", history.aborted() as u64),
            ("search indexes", self.plan.search.is_some().into()),
            ("restarts", self.files.borrow().len() as u64),
            (
                "runs without a subscriber",
                (!self.plan.has_subscribers()).into(),
            ),
        ]);
        figures.extend(coverage::figures(history));
        figures
    }

    /// Checks that the server finishes its background work, and that all threads then sleep until their periodic work.
    fn check_asleep(&mut self) -> Result<(), Failure> {
        if matches!(self.plan.layout, Layout::Shuffled(_)) {
            // Shuffling never ends. Without it, the cores are parked as they are.
            self.ask("CONFIG SET shuffle-cores-us 0");
        }
        self.fall_asleep()?;
        // The next periodic work parks further cores, and must leave no near deadline either.
        self.server.machine.jump(Duration::from_millis(100));
        self.fall_asleep()?;
        let info = self.ask("INFO search");
        let is_unlinked = |line: &&str| line.contains("unlinked_vectors:") && !line.ends_with(":0");
        match info.lines().find(is_unlinked) {
            Some(line) => Err(Failure::Leak(format!("all cores sleep with {line}"))),
            None => Ok(()),
        }
    }

    fn fall_asleep(&self) -> Result<(), Failure> {
        let machine = &self.server.machine;
        let steps_of = |core| (machine.steps_of(core), core);
        let before: Vec<_> = self.server.core_ids().map(steps_of).collect();
        if (0..STEPS_TO_FALL_ASLEEP).any(|_| !machine.step() && !machine.skip_wait(SHORT_WAIT)) {
            return Ok(());
        }
        let taken = before
            .into_iter()
            .map(|(steps, core)| machine.steps_of(core) - steps);
        let taken: Vec<u64> = taken.collect();
        Err(Failure::Awake(format!(
            "the idle cores have taken {taken:?} steps"
        )))
    }

    fn gauges(&mut self) -> Vec<String> {
        let info = self.ask("INFO clients memory stats tiering");
        let is_gauge =
            |line: &&str| GAUGES.iter().any(|it| line.starts_with(it)) && !line.contains("_limit:");
        info.lines().filter(is_gauge).map(str::to_owned).collect()
    }

    fn check_nothing_left(&mut self) -> Result<(), Failure> {
        for line in [
            "CLIENT KILL SKIPME yes",
            "FLUSHALL",
            "FUNCTION FLUSH",
            "SCRIPT FLUSH",
        ] {
            self.ask(line);
        }
        // A tier frees one idle buffer in each period.
        let periods = if self.plan.tier.is_some() { 5 } else { 1 };
        (0..periods).for_each(|_| self.rest(Duration::from_secs(2)));
        let mut changed = self.gauges();
        changed.retain(|line| !self.gauges_at_start.contains(line));
        self.server.settle();
        for core in self.server.core_ids() {
            let left = self
                .server
                .inspect(core, |core| left_in(&core.context.engine));
            changed.extend(left.map(|what| format!("{what} on core {}", core.0)));
        }
        match changed.is_empty() {
            true => Ok(()),
            false => Err(Failure::Leak(changed.join(", "))),
        }
    }
}
