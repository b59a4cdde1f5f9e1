//! Carries out a plan: forms the group, applies the events, ends all faults, and has the history checked.

mod faults;
mod supervisor;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use engine::random::Random;
use persistence::disk::MemoryDisk;
use runtime::simulation::{Conditions, Host, Process, Simulation};

use self::faults::Repair;
use self::supervisor::Absence;
use super::checks::recovery::{self, RECOVERY_TIME};
use super::checks::{losses, messages, service, states};
use super::clients::{
    Shared, bystander, channel, observer, operator, replacement, scanner, stream, worker,
};
use super::events::{Action, Moment, Traffic};
use super::history::{History, Job, PossibleLoss, Time, Trouble};
use super::nodes::Node;
use super::plan::{Layout, Plan};
use super::violation::{Rule, Violation};
use super::{boot, story};
use crate::simulated_server::START;

const CLIENTS: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 1, 1));
/// The host of the observers and the operator, whose links always work.
const OBSERVERS: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 1, 2));
/// Time between two looks at the processes, and at a condition that is awaited.
const POLL_PERIOD: Duration = Duration::from_millis(50);
/// Longest wait of an event for its moment.
const MAX_WAIT: Duration = Duration::from_secs(8);
/// Time in which the last writes of the workers end.
const LAST_WRITES: Duration = Duration::from_millis(500);

/// Counts of a run that has broken no rule.
pub(super) struct Figures {
    pub(super) acknowledged: usize,
    pub(super) excused_losses: usize,
}

/// The result of a run.
pub(super) struct Ending {
    pub(super) verdict: Result<Figures, Violation>,
    pub(super) time: Time,
    /// A hash of all bytes on the network, with their senders and receivers.
    pub(super) digest: u64,
}

struct World {
    machine: Simulation,
    shared: Rc<Shared>,
    nodes: Vec<Node>,
    /// By node.
    absences: BTreeMap<usize, Absence>,
    /// With their times.
    repairs: Vec<(Time, Repair)>,
    observers: Rc<Host>,
    /// The servers of the first shard, beginning with the one that was the primary at the last `Action::NumberShard`.
    shard_members: Vec<usize>,
    /// Number of addresses that nodes have had.
    used_addresses: u8,
    dice: Random,
}

/// Runs a plan without the events whose indexes are `left_out`. A real process can do that only once.
pub(super) fn run(plan: Plan, left_out: &[usize]) -> Ending {
    std::env::set_current_dir(boot::DIRECTORY).expect("Linux has this directory");
    story::collect_logs();
    let mut world = World::new(plan);
    let hasher = Rc::new(RefCell::new(DefaultHasher::new()));
    let digest = hasher.clone();
    world.machine.watch_traffic(move |from, to, bytes| {
        (from, to, bytes).hash(&mut *hasher.borrow_mut());
    });
    Ending {
        verdict: world.play(left_out),
        time: world.now(),
        digest: digest.borrow().finish(),
    }
}

fn node_address(number: u8) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, 10 + number).into()
}

impl World {
    fn new(plan: Plan) -> World {
        let conditions = Conditions {
            further_processors: 3,
            time_flows: true,
            stall_percent: 2,
            max_stall: Duration::from_millis(2),
            ..Conditions::default()
        };
        let machine = Simulation::new(plan.seed, conditions, Duration::from_millis(START.0 as u64));
        let count = plan.nodes();
        let shared = Rc::new(Shared {
            history: RefCell::new(History {
                observations: vec![Vec::new(); plan.servers.len()],
                lives: vec![Vec::new(); count],
                ..History::default()
            }),
            addresses: RefCell::new((0..count as u8).map(node_address).collect()),
            traffic: Cell::new(plan.first_traffic),
            first_queue_writes: Cell::new(0),
            wants_digests: Cell::new(false),
            first_ids: RefCell::default(),
            plan,
        });
        let hosts = Vec::from_iter((0..count).map(|node| shared.host(node)));
        let nodes = (0..count).map(|node| {
            let configuration = boot::configuration(&shared.plan, node, &hosts);
            Node::new(
                shared.plan.name(node),
                shared.address(node).ip(),
                &configuration,
            )
        });
        let observers = Host::new("observers", OBSERVERS, Arc::new(MemoryDisk::default()));
        machine.add_host(&observers);
        World {
            nodes: nodes.collect(),
            absences: BTreeMap::new(),
            repairs: Vec::new(),
            shard_members: shared.plan.first_shard(),
            used_addresses: count as u8,
            dice: Random::new(!shared.plan.seed),
            machine,
            shared,
            observers,
        }
    }

    fn now(&self) -> Time {
        self.machine.now()
    }

    fn tell(&self, node: usize, text: impl std::fmt::Display) {
        story::tell(
            self.now(),
            format_args!("{} {text}", self.shared.plan.name(node)),
        );
    }

    /// Starts a client on the host of the observers.
    fn start_client(&self, client: impl FnOnce(&Shared) + 'static) -> Rc<Process> {
        self.start_on(&self.observers, client)
    }

    fn start_on(&self, host: &Rc<Host>, client: impl FnOnce(&Shared) + 'static) -> Rc<Process> {
        let shared = self.shared.clone();
        self.machine.start(host, move || {
            client(&shared);
            0
        })
    }

    fn play(&mut self, left_out: &[usize]) -> Result<Figures, Violation> {
        self.form()?;
        let shared = self.shared.clone();
        for (index, event) in shared.plan.events.iter().enumerate() {
            // An event that is left out still takes its time, so that the others keep their distances.
            self.await_moment(event.moment)?;
            if !left_out.contains(&index) || matches!(event.action, Action::NumberShard) {
                self.apply(event);
            }
        }
        while !self.repairs.is_empty() || self.absences.values().any(Absence::will_end) {
            self.pass(POLL_PERIOD)?;
        }
        let recovered = self.recover();
        let history = shared.history.borrow();
        states::check(&shared.plan, &history)?;
        // A loss says more than the failure to recover that may follow from it.
        let last_jobs = recovered.as_ref().ok().and_then(Option::as_deref);
        let excused_losses = losses::check(&shared.plan, &history, last_jobs)?;
        recovered?;
        messages::check(&shared.plan, &history)?;
        service::check(&shared.plan, &history)?;
        let acknowledgments = history
            .writes
            .iter()
            .filter_map(|write| write.outcome.time());
        Ok(Figures {
            acknowledged: acknowledgments.count(),
            excused_losses,
        })
    }

    fn form(&mut self) -> Result<(), Violation> {
        let shared = self.shared.clone();
        for node in (0..shared.plan.nodes()).rev() {
            self.nodes[node].set_sync_time(shared.plan.sync_time);
            self.start(node, PossibleLoss::Nothing);
        }
        for server in 0..shared.plan.servers.len() {
            self.start_client(move |shared| observer::observe(shared, server));
        }
        let clients = Host::new("clients", CLIENTS, Arc::new(MemoryDisk::default()));
        self.machine.add_host(&clients);
        let plan = &shared.plan;
        for index in 0..worker::workers(plan).len() {
            self.start_on(&clients, move |shared| worker::work(shared, index));
        }
        for (is_there, client) in [
            (plan.has_plain_port, scanner::scan as fn(&Shared)),
            (plan.has_channel, channel::publish),
            (plan.has_stream, stream::produce),
            (plan.has_stream, stream::consume),
            (plan.has_bystander, bystander::stand_by),
        ] {
            if is_there {
                self.start_on(&clients, client);
            }
        }
        for server in (0..plan.servers.len()).filter(|_| plan.has_channel) {
            self.start_on(&clients, move |shared| channel::subscribe(shared, server));
        }
        let forming = self.start_client(operator::form);
        self.await_success(RECOVERY_TIME, |_| {
            if forming.is_alive() {
                return Err(Rule::Forms.broken("some nodes don't know each other".to_owned()));
            }
            Ok(())
        })?;
        self.pass(Duration::from_secs(1))?;
        story::tell(self.now(), "all nodes are ready");
        shared.history.borrow_mut().formed = self.now();
        self.nodes.iter_mut().for_each(Node::copy_disk);
        Ok(())
    }

    /// Returns the jobs of each queue, or None if the servers have not recovered from a state for which the manual asks for a person.
    fn recover(&mut self) -> Result<Option<Vec<Vec<Job>>>, Violation> {
        // The operator's last command may still be under way.
        self.pass(Duration::from_secs(1))?;
        story::tell(self.now(), "all faults have ended");
        let may_need_person =
            recovery::needs_person(&self.shared.plan, &self.shared.history.borrow());
        // A failure is excused then, so a long wait for the recovery would prove nothing.
        let limit = if may_need_person {
            RECOVERY_TIME / 6
        } else {
            RECOVERY_TIME
        };
        let violation = match self.write_and_rest(limit) {
            Err(violation) if violation.rule != Rule::NoCrash => violation,
            result => return result.map(Some),
        };
        if may_need_person {
            return Ok(None);
        }
        let shared = self.shared.clone();
        let has_acted = match shared.plan.layout {
            Layout::Pair | Layout::Chain => false,
            Layout::Cluster => self.call_operator(replacement::give_up_lost_shards)?,
            Layout::Group => self.call_operator(operator::promote_passed_over_member)?,
        };
        if !has_acted {
            if shared.plan.layout != Layout::Group
                || !recovery::has_emptied_two_members(&shared.plan, &shared.history.borrow())
            {
                return Err(violation);
            }
            // If a member is lost as well, the survivor can't take its place.
            if self.running_servers().len() < shared.plan.servers.len() {
                return Ok(None);
            }
            self.start_client(operator::give_up_former_group);
            self.pass(RECOVERY_TIME / 3)?;
        }
        self.write_and_rest(limit).map(Some)
    }

    /// Lets the operator try a `remedy`, which returns false if the manual does not ask for it in the present state.
    fn call_operator(&mut self, remedy: fn(&Shared) -> bool) -> Result<bool, Violation> {
        let has_acted = Rc::new(Cell::new(false));
        let result = has_acted.clone();
        let operator = self.start_client(move |shared| result.set(remedy(shared)));
        self.run(RECOVERY_TIME, || !operator.is_alive())?;
        Ok(has_acted.get())
    }

    /// Lets the workers write again and then rest, and waits at most `limit` for each. Returns the jobs of each queue.
    fn write_and_rest(&mut self, limit: Duration) -> Result<Vec<Vec<Job>>, Violation> {
        let shared = self.shared.clone();
        if !shared.plan.layout.fails_over() {
            self.mend_roles()?;
        }
        shared.traffic.set(Traffic::Busy);
        let since = self.now();
        self.await_success(limit, |history| {
            recovery::accepts_writes(&shared.plan, history, since)
        })?;
        shared.traffic.set(Traffic::Quiet);
        self.pass(LAST_WRITES)?;
        shared.wants_digests.set(true);
        let since = self.now();
        let running = self.running_servers();
        let hosts =
            Vec::from_iter((0..shared.plan.servers.len()).map(|server| shared.host(server)));
        self.await_success(limit, |history| {
            recovery::common_jobs(&shared.plan, history, &running, &hosts, since)
        })
    }

    fn running_servers(&self) -> Vec<usize> {
        let servers = 0..self.shared.plan.servers.len();
        servers
            .filter(|server| !self.absences.contains_key(server))
            .collect()
    }

    /// A server of a pair or a chain restarts in the role in which it was last seen, which a switch may have outdated.
    /// Two servers may then follow each other. And a FAILOVER that is aborted over a broken link can leave two primaries.
    fn mend_roles(&mut self) -> Result<(), Violation> {
        let shared = self.shared.clone();
        let needs_care = |trouble: Trouble| trouble.is_restart() || trouble == Trouble::Links;
        if !shared
            .history
            .borrow()
            .disturbances
            .iter()
            .any(|one| needs_care(one.trouble))
        {
            return Ok(());
        }
        // A FAILOVER waits for a replica that has gone silent.
        for server in 0..shared.plan.servers.len() {
            self.start_client(move |shared| {
                _ = operator::command(shared, server, "FAILOVER ABORT")
            });
        }
        self.pass(Duration::from_secs(5))?;
        let history = shared.history.borrow();
        let latest = |server: usize| history.observations[server].last();
        let servers = 0..shared.plan.servers.len();
        let followed = |server: usize| {
            let host = latest(server)?.primary.as_ref()?;
            servers.clone().find(|other| shared.host(*other) == *host)
        };
        let is_in_cycle = |server: usize| {
            let mut above = std::iter::successors(Some(server), |server| followed(*server));
            above.nth(servers.len()).is_some()
        };
        let primaries = servers
            .clone()
            .filter_map(latest)
            .filter(|seen| seen.primary.is_none());
        if primaries.count() != 1 || servers.clone().any(is_in_cycle) {
            let primary = history.primary_of(0).unwrap_or(0);
            drop(history);
            // The operator does not know which server has the newest data, so this is no planned change.
            self.disturb(primary, Trouble::Emergency, Duration::ZERO);
            self.start_client(move |shared| operator::appoint(shared, primary));
        }
        Ok(())
    }

    /// Runs until `check` succeeds, for at most `limit`.
    fn await_success<T>(
        &mut self,
        limit: Duration,
        check: impl Fn(&History) -> Result<T, Violation>,
    ) -> Result<T, Violation> {
        let end = self.now() + limit;
        loop {
            let result = check(&self.shared.history.borrow());
            if result.is_ok() || self.now() >= end {
                return result;
            }
            self.pass(POLL_PERIOD)?;
        }
    }

    fn await_moment(&mut self, moment: Moment) -> Result<(), Violation> {
        match moment {
            Moment::After(time) => self.pass(time),
            Moment::AfterRestarts(time) => {
                while self.absences.values().any(Absence::will_end) {
                    self.pass(POLL_PERIOD)?;
                }
                self.pass(time)
            }
            Moment::AfterWrites(count) => {
                let shared = self.shared.clone();
                let wanted = shared.first_queue_writes.get() + count;
                self.run(MAX_WAIT, || shared.first_queue_writes.get() >= wanted)
            }
            Moment::AfterAgreement => {
                let (since, running) = (self.now(), self.running_servers());
                self.await_history(|history| history.agrees_on(0, &running, since))
            }
            Moment::AfterPromotion => {
                let former = self.shared.history.borrow().primary_of(0);
                self.await_history(|history| history.primary_of(0) != former)
            }
            Moment::IntoNextStep(time) => {
                let steps = story::steps();
                self.run(MAX_WAIT, || story::steps() > steps)?;
                self.pass(time)
            }
            Moment::AfterLogLines(count) => {
                let lines = story::log_lines() + count;
                self.run(MAX_WAIT, || story::log_lines() >= lines)
            }
        }
    }

    /// Runs until `is_done`, for at most [`MAX_WAIT`].
    fn await_history(&mut self, is_done: impl Fn(&History) -> bool) -> Result<(), Violation> {
        let end = self.now() + MAX_WAIT;
        while self.now() < end && !is_done(&self.shared.history.borrow()) {
            self.pass(POLL_PERIOD)?;
        }
        Ok(())
    }

    fn pass(&mut self, time: Duration) -> Result<(), Violation> {
        self.run(time, || false)
    }

    /// Runs until `is_done`, for at most `limit`. Meanwhile faults end, and processes are restarted.
    fn run(&mut self, limit: Duration, is_done: impl Fn() -> bool) -> Result<(), Violation> {
        let end = self.now() + limit;
        while self.now() < end && !is_done() {
            let next_look = end.min(self.now() + POLL_PERIOD);
            while self.now() < next_look && !is_done() {
                self.machine.step_until(next_look);
            }
            self.repair();
            (0..self.nodes.len()).try_for_each(|node| self.supervise(node))?;
        }
        Ok(())
    }
}
