//! Uses as few cores as the load needs.
//!
//! A wake-up costs as much as fifty commands, and work on several shards takes messages and locks.
//! So at first core 0 holds all partitions and serves all clients, and the others are **parked**.
//!
//! ```text
//!   each active core      measures its load                        load_meter.rs
//!   core 0                chooses a layout                         planner.rs, policy.rs, neighbours.rs, isolation.rs
//!                         pauses all input, and puts it into force reassignment.rs
//!   each active core      passes on the clients it has too many of seats.rs, sessions/dealing.rs
//! ```
//!
//! Invariant: a parked core has no partition and no client, and is asked no question.

mod isolation;
pub(crate) mod layout;
pub(crate) mod load_meter;
mod neighbours;
mod payoff;
mod planner;
mod policy;
pub(crate) mod reassignment;
pub(crate) mod seats;

use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::modules::Module;
use crate::core::process::Process;
use config::Settings;
use engine::key::partition::Partition;
use engine::order::ShardId;
pub(crate) use isolation::LONG_COMMAND;
use layout::Layout;
use load_meter::{LoadMeter, Reports};
use parking_lot::{Mutex, MutexGuard};
use planner::Planner;
use reports::info::metrics::CoreTotals;
use runtime::load::OwnProcessors;
use runtime::processors::ProcessorCount;
use seats::Seats;
use std::sync::atomic::{AtomicBool, Ordering};

/// Bytes of data for which a snapshot uses one more core.
const SNAPSHOT_SHARE: u64 = 32 << 20;

/// Reports the load, and begins a snapshot that has waited for its cores.
pub(crate) const MODULE: Module = Module {
    periodic: |core| {
        if !core.balance.layout.uses(core.context.me()) && !core.is_needed() {
            request_reassignment(&core.context.process);
        }
    },
    before_clients: |core| {
        let context = &mut core.context;
        if !context.engine.profile.long.is_empty() {
            planner::use_gap_after_long_command(context);
        }
        if let Some(begin) = context
            .tasks
            .snapshot
            .take_if(|_| !context.process.balance.is_snapshot_waiting())
        {
            begin(context);
        }
    },
    before_flush: |core| {
        if core.balance.meter.is_due(&core.context) {
            let serial = core.scripting.pool.borrow_mut().serial_time.take();
            core.balance.meter.report(&mut core.context, serial);
        }
    },
    ..Module::IDLE
};

/// State shared by all cores.
pub struct Balance {
    /// For tests that choose the core of each client: all cores are active, and no partition moves.
    /// Clients move only when `serving-cores` is changed.
    pub is_fixed: bool,
    layout: Mutex<Layout>,
    /// True while cores take no commands, so that they come to rest for a reassignment.
    is_paused: AtomicBool,
    /// True from the request for a snapshot's cores until the attempt to provide them has ended.
    is_snapshot_waiting: AtomicBool,
    /// True if a core needs a reassignment, even to the same layout.
    is_requested: AtomicBool,
    /// True if the last attempt has failed.
    has_failed: AtomicBool,
    pub(crate) seats: Seats,
    reports: Mutex<Reports>,
    processor_count: ProcessorCount,
    own_processors: OwnProcessors,
}

impl Balance {
    /// Creates the state on a thread that is not pinned.
    pub fn new(cores: u16) -> Self {
        Balance {
            is_fixed: false,
            layout: Mutex::new(Layout::spread(cores)),
            is_paused: AtomicBool::new(false),
            is_snapshot_waiting: AtomicBool::new(false),
            is_requested: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
            seats: Seats::new(cores),
            reports: Mutex::new(Reports::new(cores)),
            processor_count: ProcessorCount::default(),
            own_processors: OwnProcessors::of_thread(),
        }
    }

    /// Number of processors that the cores may use, by affinity, `server_cpulist` and quota. It is at most a second old.
    pub(crate) fn processors(&self) -> u16 {
        self.processor_count.get().try_into().unwrap_or(u16::MAX)
    }

    /// Chooses the first layout, before any core runs.
    pub(crate) fn start(&self, process: &Process, settings: &Settings) {
        if !self.is_fixed {
            self.publish(process, Layout::first(process.partitioning(), settings));
        }
    }

    fn publish(&self, process: &Process, layout: Layout) {
        process.threads.set_active(&layout.active);
        process.turns.expect_only(&layout.active);
        process
            .storage
            .append_only
            .horizon
            .expect_only(&layout.active);
        process.pubsub.horizon.expect_only(&layout.active);
        *self.layout() = layout;
    }

    /// The layout in force. Cores have copies.
    pub(crate) fn layout(&self) -> MutexGuard<'_, Layout> {
        self.layout.lock()
    }

    /// The core that holds a partition now. If that changes, the new one is woken.
    pub(crate) fn holder(&self, partition: Partition) -> ShardId {
        self.layout().placement.holder(partition)
    }

    #[inline]
    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused.load(Ordering::Relaxed)
    }

    fn is_snapshot_waiting(&self) -> bool {
        self.is_snapshot_waiting.load(Ordering::Acquire)
    }

    /// The work of each core, also of the parked ones.
    pub(crate) fn totals(&self) -> Vec<CoreTotals> {
        self.reports.lock().totals.clone()
    }
}

/// The state of one core.
pub(crate) struct CoreBalance {
    pub(crate) layout: Layout,
    pub(crate) meter: LoadMeter,
    /// On core 0, unless the layout can't change.
    pub(crate) planner: Option<Box<Planner>>,
}

impl CoreBalance {
    pub(crate) fn new(context: &CoreContext) -> Self {
        let process = &context.process;
        let plans =
            context.me() == ShardId(0) && process.threads.cores > 1 && !process.balance.is_fixed;
        CoreBalance {
            layout: process.balance.layout().clone(),
            meter: LoadMeter::default(),
            planner: plans.then(|| Box::new(Planner::new(process))),
        }
    }

    /// Lets a changed configuration take effect in this tick.
    pub(crate) fn reconsider(&mut self, context: &CoreContext) {
        let serving = context
            .settings
            .threads
            .serving_cores
            .min(context.process.threads.cores);
        if context.process.balance.is_fixed && serving > 0 {
            self.layout.serving = 0..serving;
        }
        self.planner
            .iter_mut()
            .for_each(|planner| planner.reconsider());
    }
}

/// True if a flag that this core waits for has changed during its tick. A wake-up reaches only a
/// core that has announced its sleep, so it checks this afterwards.
#[inline]
pub(crate) fn has_news(core: &ServerCore) -> bool {
    let (context, balance) = (&core.context, &core.context.process.balance);
    context.is_paused() && !balance.is_paused()
        || context.tasks.snapshot.is_some() && !balance.is_snapshot_waiting()
        || core
            .balance
            .planner
            .as_ref()
            .is_some_and(|it| it.has_request(balance))
}

/// Asks core 0 for a reassignment, in which idle cores are parked.
pub(crate) fn request_reassignment(process: &Process) {
    process.balance.is_requested.store(true, Ordering::Relaxed);
    process.threads.wake(ShardId(0));
}

/// Number of cores that should save the data.
fn cores_for_snapshot(process: &Process) -> u16 {
    let most = process.threads.cores.min(process.balance.processors());
    (process.ledger.data_bytes() / SNAPSHOT_SHARE).clamp(1, most.into()) as u16
}

/// Spreads the data over enough cores for a snapshot, during which it can't move, and then calls `begin`.
pub(crate) fn spread_for_snapshot(
    context: &mut CoreContext,
    begin: impl FnOnce(&mut CoreContext) + 'static,
) {
    let (process, holders) = (&context.process, context.engine.placement().shards());
    let is_shuffled =
        context.settings.testing.shuffle_cores_us > 0 && holders < process.threads.cores;
    if holders >= cores_for_snapshot(process) && !is_shuffled {
        return begin(context);
    }
    process
        .balance
        .is_snapshot_waiting
        .store(true, Ordering::Release);
    process.threads.wake(ShardId(0));
    context.tasks.snapshot = Some(Box::new(begin));
}

/// Resets the counters of all cores' work (CONFIG RESETSTAT). Each active core calls this.
pub(crate) fn reset_totals(core: &mut ServerCore) {
    core.balance.meter.skip_counters(&core.context);
    let (me, mut reports) = (
        core.context.me(),
        core.context.process.balance.reports.lock(),
    );
    for (other, totals) in (0..).map(ShardId).zip(&mut reports.totals) {
        if other == me || !core.balance.layout.active.contains(other) {
            (totals.commands, totals.ticks) = (0, 0);
        }
    }
}
