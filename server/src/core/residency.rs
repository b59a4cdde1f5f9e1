//! Measures resident memory whenever a core has allocated and freed enough to change it, and carries out the
//! [verdict](runtime::residency). A timer would come too late: clients can write the whole slack of a small cache in milliseconds.
//!
//! Memory that passes the formula for any other reason than gaps is found by an [`Account`], for which all cores are asked.

use super::ServerCore;
use super::context::CoreContext;
use super::modules::Module;
use crate::info::collect::{core_metrics, info_report};
use config::resources::available_memory;
use engine::order::ShardId;
use engine::shard::eviction::Policy;
use engine::time::SteadyMillis;
use reports::info::account::{Account, PROGRAM};
use reports::info::budgets::container_minimum;
use reports::info::section::Detail;
use runtime::allocator;
use runtime::residency::{Facts, OwnHeap, Residency, Rounds};
use std::collections::VecDeque;

/// Least time between two warnings in milliseconds.
const WARNING_PERIOD: i64 = 60_000;

/// Time between two periodic accounts in milliseconds.
const ACCOUNT_PERIOD: i64 = 500;
/// Number of these accounts in a row that must show an overrun before it costs keys. Large requests and replies pass sooner.
const LASTING_ACCOUNTS: usize = 10;
/// Number of further accounts while memory other than data grows by the [`margin`]. That may take only milliseconds.
const GROWTH_STEPS: u64 = 8;

pub(super) const MODULE: Module = Module {
    periodic: |core| {
        if core.context.me() == ShardId(0) && core.context.steady >= core.residency.next_account {
            take_account(core, Occasion::Period)
        }
    },
    // A pass misses the partitions that arrive behind it.
    reassigned: |core| {
        core.context
            .process
            .residency
            .lock()
            .residency
            .disturb_round()
    },
    ..Module::IDLE
};

/// The state that all cores share.
#[derive(Default)]
pub(super) struct SharedResidency {
    residency: Residency,
    next_warning: SteadyMillis,
    /// Bytes of `maxmemory` that a cache leaves to memory without a budget.
    displaced: u64,
    /// [`Facts::buffers`] when an account was last due.
    accounted_buffers: u64,
}

/// The moment of a core's next measurement. By default it is due.
#[derive(Default)]
pub(super) struct CoreResidency {
    /// Value of [`allocator::thread_turnover`] at the last measurement.
    turnover: u64,
    /// Bytes of turnover after which the next one follows.
    step: u64,
    /// On core 0: the earliest time for the next periodic account.
    next_account: SteadyMillis,
    /// True while the cores are asked for an account.
    is_asking: bool,
    /// [`Account::displaced`] of the latest accounts, as long as all were near the formula or above it.
    overruns: VecDeque<u64>,
    /// The earliest time for the next warning of an overrun.
    next_warning: SteadyMillis,
    /// The same for the warning that it costs keys.
    next_eviction_warning: SteadyMillis,
}

impl ServerCore {
    /// Measures if that is due, and joins a round of compaction that has begun.
    #[inline(never)]
    pub(super) fn watch_resident_memory(&mut self) {
        if allocator::thread_turnover().abs_diff(self.residency.turnover) >= self.residency.step {
            self.measure_resident_memory();
        }
        self.defrag.join_round(&self.context);
    }

    /// Measures now, unless another core is doing so. Then the measurement stays due.
    #[inline(never)]
    pub(super) fn measure_resident_memory(&mut self) {
        let context = &mut self.context;
        self.residency.step = 0;
        context.engine.shard().publish_growth();
        let process = &context.process;
        let Some(mut shared) = process.residency.try_lock() else {
            return;
        };
        let facts = facts(context);
        self.residency.turnover = allocator::thread_turnover();
        self.residency.step = facts.tolerance() / 4 / context.engine.active().len() as u64;
        // The verdict takes all other memory for budgeted, so it would leave the pages of displaced keys resident.
        if shared.displaced > 0 && is_near_minimum(context) {
            allocator::purge();
        }
        let verdict = shared.residency.judge(facts, &mut OwnHeap);
        if verdict.begins_round {
            process
                .defrag
                .begin(context, context.settings.defrag.cycle_max);
        }
        process.defrag.set_due_percent(verdict.due_percent);
        process.ledger.hold_writers(verdict.holds_writers);
        let is_cache = is_cache(context);
        let withheld = (verdict.withheld + shared.displaced).min(facts.limit / 2);
        process.ledger.withhold(if is_cache { withheld } else { 0 });
        if verdict.withheld > 0 && context.steady >= shared.next_warning {
            shared.next_warning = SteadyMillis(context.steady.0 + WARNING_PERIOD);
            let outcome = if is_cache {
                "Keys are evicted before maxmemory is reached"
            } else {
                "The container may need more memory"
            };
            tracing::warn!(
                "Fragmentation has brought resident memory near mem_container_minimum, and compaction is off or does not help. {outcome}"
            );
        }
        if facts.buffers > shared.accounted_buffers + margin(context) / GROWTH_STEPS
            && is_cache
            && is_near_minimum(context)
        {
            shared.accounted_buffers = facts.buffers;
            drop(shared);
            context.tell_one(ShardId(0), |core| take_account(core, Occasion::Growth));
        }
    }
}

fn is_cache(context: &CoreContext) -> bool {
    let limits = &context.engine.shard_ref().limits;
    limits.max_memory > 0 && limits.eviction != Policy::Never
}

fn facts(context: &CoreContext) -> Facts {
    let process = &context.process;
    process.threads.allocations.note(context.me());
    Facts {
        limit: context.settings.memory.maxmemory.bytes(),
        data: process.ledger.used(),
        buffers: process.not_counted_for_eviction(),
        cores: process.threads.cores.into(),
        rounds: match context.settings.defrag.compaction {
            _ if process.defrag.is_running() => Rounds::Running,
            true => Rounds::Ready,
            false => Rounds::Off,
        },
    }
}

/// The reason for an account.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// [`ACCOUNT_PERIOD`] has passed.
    Period,
    /// Memory other than data has grown by a [step](GROWTH_STEPS).
    Growth,
}

/// Bytes below a limit from which resident memory is near it. A larger cache is measured after larger changes.
fn margin(context: &CoreContext) -> u64 {
    PROGRAM + context.settings.memory.maxmemory.bytes() / 16
}

fn is_near_minimum(context: &CoreContext) -> bool {
    let minimum = container_minimum(&context.settings, context.process.threads.cores);
    minimum > 0 && allocator::anonymous_rss() as u64 + margin(context) > minimum
}

/// On core 0: asks all cores for their figures, if resident memory may be near the formula.
fn take_account(core: &mut ServerCore, occasion: Occasion) {
    let (context, own) = (&mut core.context, &mut core.residency);
    if own.is_asking {
        return;
    }
    if occasion == Occasion::Period {
        own.next_account = SteadyMillis(context.steady.0 + ACCOUNT_PERIOD);
        let mut shared = context.process.residency.lock();
        shared.accounted_buffers = context.process.not_counted_for_eviction();
        if own.overruns.is_empty() && shared.displaced == 0 && !is_near_minimum(context) {
            return;
        }
    }
    own.is_asking = true;
    context.ask_each(
        |core| core_metrics(core, Detail::Totals),
        move |core, metrics| {
            core.context.process.records.memory.forget_sample();
            let account = Account::of(&info_report(core, metrics));
            core.residency.is_asking = false;
            displace_data(core, account, occasion);
            warn_of_overrun(core, account);
            core.measure_resident_memory();
        },
    );
}

/// Lets a cache leave room for memory without a budget: when that has lasted, or at once if the kernel is about to end the process.
fn displace_data(core: &mut ServerCore, account: Account, occasion: Occasion) {
    let (context, own) = (&core.context, &mut core.residency);
    let before = context.process.residency.lock().displaced;
    let reach = account.resident + margin(context);
    let is_near = context.settings.memory.maxmemory.bytes() > 0 && reach > account.allowed;
    let mut displaced = before.min(account.displaced);
    if !is_near && displaced == 0 {
        own.overruns.clear();
    } else if occasion == Occasion::Period {
        own.overruns.push_front(account.displaced);
        own.overruns.truncate(LASTING_ACCOUNTS);
    }
    // With a tier, one evicted key may stand for far more data than the memory that it frees.
    if !is_cache(context) || context.settings.tier.dir.is_some() {
        displaced = 0;
    } else if account.displaced > displaced && is_near && reach > available_memory() {
        displaced = account.displaced;
    } else if own.overruns.len() == LASTING_ACCOUNTS {
        let lasting = own
            .overruns
            .iter()
            .copied()
            .fold(account.displaced, u64::min);
        displaced = displaced.max(lasting);
    }
    context.process.residency.lock().displaced = displaced;
    if displaced > 0 && context.steady >= own.next_eviction_warning {
        own.next_eviction_warning = SteadyMillis(context.steady.0 + WARNING_PERIOD);
        tracing::warn!(
            "Keys are evicted before maxmemory is reached, to make room for {} ({} MiB) and other memory without a budget",
            account.without_budget.name,
            account.without_budget.bytes >> 20
        );
    }
}

fn warn_of_overrun(core: &mut ServerCore, account: Account) {
    let context = &core.context;
    if account.resident > account.allowed
        && core.residency.overruns.len() > 1
        && context.steady >= core.residency.next_warning
    {
        core.residency.next_warning = SteadyMillis(context.steady.0 + WARNING_PERIOD);
        tracing::warn!(
            "Resident memory is {} MiB, but mem_container_minimum and the budgets in use allow {} MiB. The largest part beside the data is {}, with {} MiB",
            account.resident >> 20,
            account.allowed >> 20,
            account.largest.name,
            account.largest.bytes >> 20
        );
    }
}
