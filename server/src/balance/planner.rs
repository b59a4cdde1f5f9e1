//! Chooses the next layout on core 0, and times the attempts to put it into force.

use super::isolation::Isolation;
use super::layout::Layout;
use super::load_meter::{Load, PERIOD};
use super::neighbours::Neighbours;
use super::policy::{BUSY, Demand, Limits, Measurement, Policy, Roles, weight_of_holders};
use super::{Balance, cores_for_snapshot};
use crate::core::context::CoreContext;
use crate::core::process::Process;
use crate::monitoring::to_micros;
use config::Settings;
use engine::key::partition::Partition;
use engine::key::placement::Placement;
use engine::random::Random;
use engine::time::SteadyMillis;
use runtime::clock::Instant;
use std::mem::take;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Shortest and longest time for which input is paused until all cores are at rest. It doubles with
/// each failure, so that it comes to outlast long commands.
const PATIENCE: [Duration; 2] = [Duration::from_millis(4), Duration::from_millis(256)];
/// After a failure, the next attempt waits for this many times its pause.
const BACK_OFF: u32 = 25;
/// Number of serving cores from which core 0 gets no clients if it merges the log or applies a stream.
const SPARES_CORE_0_FROM: u16 = 4;

/// State of the choice of layouts.
pub(crate) struct Planner {
    policy: Policy,
    isolation: Isolation,
    neighbours: Neighbours,
    /// The roles under which the loads are measured.
    roles: Roles,
    /// The roles that the policy or the configuration wants. The policy may revise them while attempts fail.
    wanted_roles: Roles,
    /// By core: its last known load.
    loads: Vec<Load>,
    next_decision: SteadyMillis,
    next_plan: SteadyMillis,
    /// The layout for which input is paused, and the time at which it is given up.
    attempt: Option<(Layout, Instant)>,
    /// True if a snapshot waits for that attempt.
    is_for_snapshot: bool,
    /// True if the attempt changes the tasks of the cores, so that their loads have to be measured anew.
    is_new: bool,
    patience: Duration,
    /// Earliest time for the next attempt.
    not_before: Instant,
    next_shuffle: Instant,
}

impl Planner {
    pub(super) fn new(process: &Process) -> Self {
        let roles = Roles {
            holders: 1,
            serving: 0..1,
        };
        Planner {
            policy: Policy::default(),
            isolation: Isolation::default(),
            neighbours: Neighbours::default(),
            wanted_roles: roles.clone(),
            roles,
            loads: vec![Load::default(); process.threads.cores.into()],
            next_decision: SteadyMillis(0),
            next_plan: SteadyMillis(0),
            attempt: None,
            is_for_snapshot: false,
            is_new: false,
            patience: PATIENCE[0],
            not_before: Instant::now(),
            next_shuffle: Instant::now(),
        }
    }

    pub(super) fn reconsider(&mut self) {
        self.next_plan = SteadyMillis(0);
    }

    /// True if a core waits for an attempt that has not begun.
    #[inline]
    pub(super) fn has_request(&self, balance: &Balance) -> bool {
        (balance.is_snapshot_waiting() || balance.is_requested.load(Ordering::Relaxed))
            && self.attempt.is_none()
    }

    /// The layout that should replace `current` as soon as all cores are at rest.
    #[inline]
    pub(crate) fn wanted(
        &mut self,
        context: &mut CoreContext,
        current: &Layout,
    ) -> Option<&Layout> {
        if context.steady >= self.next_plan && self.attempt.is_none()
            || self.has_request(&context.process.balance)
        {
            self.plan(context, current);
        }
        self.attempt.as_ref().map(|(layout, _)| layout)
    }

    #[cold]
    fn plan(&mut self, context: &mut CoreContext, current: &Layout) {
        let (now, process) = (Instant::now(), context.process.clone());
        let (balance, is_shuffled) = (
            &process.balance,
            context.settings.testing.shuffle_cores_us > 0,
        );
        self.next_plan = match is_shuffled {
            true => context.steady,
            // Just after the reports of the cores.
            false => SteadyMillis((context.steady.0 / PERIOD + 1) * PERIOD + 1),
        };
        self.take_reports(context, current);
        let is_for_snapshot = balance.is_snapshot_waiting();
        let is_requested = balance.is_requested.swap(false, Ordering::Relaxed);
        // Only the end of a long command pauses the cores without an attempt.
        if balance.is_paused() {
            self.not_before = now;
            self.patience = 2 * PATIENCE[0];
        }
        if now < self.not_before && !is_for_snapshot {
            return;
        }
        let mut layout = match is_shuffled {
            true if now < self.next_shuffle => {
                Layout::new(current.placement.clone(), current.serving.clone())
            }
            true => shuffled(current, context.engine.shard().random()),
            false => self.choose(context, is_for_snapshot),
        };
        if process.storage.tier.is_occupied()
            || process.storage.saves.is_running() && !is_for_snapshot
        {
            layout = Layout::new(current.placement.clone(), layout.serving);
        }
        let is_new = layout.serving != current.serving || layout.placement != current.placement;
        if !is_new {
            self.roles = self.wanted_roles.clone();
        }
        if is_new || is_for_snapshot || is_requested || balance.is_paused() {
            // A snapshot gets no second attempt.
            let patience = self
                .patience
                .max(8 * u32::from(is_for_snapshot) * PATIENCE[0]);
            self.attempt = Some((layout, now + patience));
            (self.is_new, self.is_for_snapshot) = (is_new, is_for_snapshot);
            balance.is_paused.store(true, Ordering::Relaxed);
        }
    }

    fn take_reports(&mut self, context: &CoreContext, current: &Layout) {
        let (balance, cores, now) = (
            &context.process.balance,
            context.process.threads.cores,
            context.steady,
        );
        let mut reports = balance.reports.lock();
        let most_isolated = (balance.processors().min(cores) / 2).max(1);
        for (partition, took) in reports.long_commands.drain(..) {
            self.isolation
                .count(partition, took, now, most_isolated.into());
        }
        if now < self.next_decision {
            return;
        }
        for core in current.active.iter() {
            // An idle core reports less often, and so does one in a long command.
            // After a wait for a processor, two reports can enclose a single tick, which would look like saturation.
            if reports.loads[core.index()].elapsed >= PERIOD as u64 * 1000 / 2 {
                self.loads[core.index()] = take(&mut reports.loads[core.index()]);
            }
        }
        drop(reports);
        if context.settings.threads.serving_cores > 0 {
            return;
        }
        let load = self.measure(context, current);
        let processors = balance.processors();
        // An idle server does not pay for the measurement.
        if load.demand.serving + load.demand.holding > 0.5 {
            let read = || {
                balance
                    .own_processors
                    .taken_by_others(processors.into())
                    .unwrap_or_default()
            };
            self.neighbours.measure(now, processors, read);
        } else if self.roles.cores() == 1 {
            self.neighbours = Neighbours::default();
        }
        let partitions = cores - self.isolation.isolated(now).len() as u16;
        let limits = limits(
            &context.settings,
            partitions,
            self.neighbours.leave(processors),
        );
        let Some(roles) = self.policy.decide(now, &self.roles, load, limits) else {
            return;
        };
        if roles != self.wanted_roles && roles != self.roles {
            if load.busy >= BUSY {
                // The ticks of a saturated core are long, and its clients wait anyway.
                self.patience = self.patience.max(PATIENCE[1] / 4);
            }
            tracing::debug!(
                "Cores change from {:?} to {roles:?}, after {load:.2?}",
                self.roles
            );
        }
        self.wanted_roles = roles;
    }

    /// Sums up the loads of the cores.
    fn measure(&self, context: &CoreContext, current: &Layout) -> Measurement {
        let process = &context.process;
        let sum = |cores: Range<u16>, time: fn(&Load) -> u64| -> f64 {
            let loads = self.loads[cores.start.into()..cores.end.into()].iter();
            // Commands and scripts are timed by the clock, so their times include waits for a processor.
            loads
                .map(|load| time(load).min(load.working) as f64 / load.elapsed.max(1) as f64)
                .sum()
        };
        let mean_use = |cores: &Range<u16>| {
            let loads = &self.loads[cores.start.into()..cores.end.into()];
            loads.iter().map(Load::use_of_core).sum::<f64>() / loads.len() as f64
        };
        // During a snapshot the partitions stay with their former holders.
        let holders = 0..self.roles.holders.min(current.placement.shared());
        let of_holders = sum(holders.clone(), |load| load.working);
        let of_serving = sum(current.serving.clone(), |load| load.working);
        let mut demand = match current.serving.start >= holders.end {
            true => Demand {
                serving: of_serving,
                holding: of_holders,
            },
            false => {
                let holding = sum(holders.clone(), |load| load.in_commands);
                let serving = sum(0..self.roles.cores(), |load| load.working) - holding;
                Demand { serving, holding }
            }
        };
        let weight = match context.engine.shard_ref().log.is_read {
            true => weight_of_holders(mean_use(&(0..1)), mean_use(&holders)),
            false => 1.0,
        };
        let work = demand.serving + demand.holding;
        demand.holding *= weight;
        Measurement {
            demand,
            work,
            busy: (weight * mean_use(&holders)).max(mean_use(&current.serving)),
            // The stream of a primary has the commands of many clients.
            clients: match process.replication.following.is_replica() {
                true => u16::MAX,
                false => process
                    .balance
                    .seats
                    .active_clients()
                    .try_into()
                    .unwrap_or(u16::MAX),
            },
            rate: self
                .loads
                .iter()
                .map(|load| 1e6 * load.commands as f64 / load.elapsed.max(1) as f64)
                .sum(),
            commands: sum(0..self.roles.cores(), |load| load.in_commands),
            serial: sum(0..self.roles.cores(), |load| load.serial),
        }
    }

    fn choose(&mut self, context: &CoreContext, is_for_snapshot: bool) -> Layout {
        let (process, settings) = (&context.process, &context.settings);
        let cores = process.threads.cores;
        let fixed = settings.threads.serving_cores.min(cores);
        if fixed > 0 {
            self.wanted_roles = limits(settings, cores, cores).fixed_roles(fixed);
        }
        let isolated = self.isolation.isolated(context.steady);
        let isolated = &isolated[..isolated
            .len()
            .min((cores - self.wanted_roles.cores()).into())];
        let others = cores - isolated.len() as u16;
        let for_files = if process
            .storage
            .loading
            .has_lasted(Duration::from_millis(PERIOD as u64))
        {
            process.balance.processors()
        } else if is_for_snapshot {
            cores_for_snapshot(process)
        } else {
            1
        };
        let has_stream =
            context.engine.shard_ref().log.is_read || process.replication.following.is_replica();
        let Roles {
            mut holders,
            mut serving,
        } = self.wanted_roles.clone();
        // The cores of isolated partitions follow the other holders, and get no clients.
        if self.wanted_roles.are_separate() {
            serving = serving.start + isolated.len() as u16..serving.end + isolated.len() as u16;
        } else if !isolated.is_empty()
            && settings.threads.holding_cores > 0
            && holders < serving.end
        {
            let first = holders + isolated.len() as u16;
            serving = first..cores.min(first + serving.end);
        } else {
            if !isolated.is_empty() {
                holders = self.wanted_roles.cores();
            }
            if has_stream && fixed == 0 && serving.end >= SPARES_CORE_0_FROM {
                serving.start = 1;
            }
        }
        let holders = for_files.clamp(holders, others);
        Layout::new(
            Placement::new(process.partitioning(), holders, isolated),
            serving,
        )
    }

    /// Ends the attempt if it `has_succeeded` or is overdue. Returns true if it goes on.
    pub(crate) fn conclude(&mut self, context: &CoreContext, has_succeeded: bool) -> bool {
        let (now, balance) = (Instant::now(), &context.process.balance);
        if self
            .attempt
            .take_if(|(_, end)| has_succeeded || now >= *end)
            .is_none()
        {
            return true;
        }
        balance.has_failed.store(!has_succeeded, Ordering::Relaxed);
        if has_succeeded {
            self.next_shuffle =
                now + Duration::from_micros(context.settings.testing.shuffle_cores_us.into());
            self.patience = PATIENCE[0];
            if self.is_new {
                self.next_decision = SteadyMillis(context.steady.0 + PERIOD / 2);
                self.roles = self.wanted_roles.clone();
                self.loads.fill(Load::default());
                balance.reports.lock().loads.fill(Load::default());
            }
        } else {
            self.not_before = now + BACK_OFF * self.patience;
            self.patience = (2 * self.patience).min(PATIENCE[1]);
        }
        if self.is_for_snapshot {
            balance.is_snapshot_waiting.store(false, Ordering::Release);
        }
        balance.is_paused.store(false, Ordering::Relaxed);
        context.process.threads.wake_all();
        false
    }
}

/// The limits for a server that has these numbers of partitions and processors to deal.
pub(super) fn limits(settings: &Settings, partitions: u16, processors: u16) -> Limits {
    let holders = settings.threads.holding_cores.min(partitions);
    Limits {
        partitions,
        processors,
        holders: (holders > 0).then_some(holders),
    }
}

/// Pauses all input if attempts have failed, and a client of this core has just ended a command that outlasts any attempt. The
/// cores may only be at rest until that client's next command.
#[cold]
pub(super) fn use_gap_after_long_command(context: &mut CoreContext) {
    let balance = &context.process.balance;
    let is_very_long =
        |(_, took): &(_, u64)| Duration::from_micros(to_micros(context, *took)) >= PATIENCE[1];
    if context.engine.profile.long.iter().any(is_very_long)
        && balance.has_failed.swap(false, Ordering::Relaxed)
    {
        balance.is_paused.store(true, Ordering::Relaxed);
        context.outgoing.is_paused = true;
        super::request_reassignment(&context.process);
    }
}

/// Any layout, for `shuffle-cores-us`. Half of them use a single core for each task.
fn shuffled(current: &Layout, random: &mut Random) -> Layout {
    let partitioning = current.placement.partitioning();
    let mut below = |end: u16| (random.below(2) * random.below(end.into())) as u16;
    let isolated = Vec::from_iter(
        below(partitioning.count() + 1)
            .checked_sub(1)
            .map(Partition),
    );
    let others = partitioning.count() - isolated.len() as u16;
    let serving = 1 + below(others);
    Layout::new(
        Placement::new(partitioning, 1 + below(others), &isolated),
        below(serving)..serving,
    )
}
