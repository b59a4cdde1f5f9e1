//! Measures resident memory whenever a core has allocated and freed enough to change it, and carries out the
//! [verdict](runtime::residency). A timer would come too late: clients can write the whole slack of a small cache in milliseconds.
//!
//! Memory that passes the formula for any other reason than gaps is found by an [`Account`], for which all cores are asked.

use super::ServerCore;
use super::context::CoreContext;
use super::modules::Module;
use crate::info::collect::{core_metrics, info_report};
use engine::order::ShardId;
use engine::shard::eviction::Policy;
use engine::time::SteadyMillis;
use reports::info::account::{Account, PROGRAM};
use reports::info::budgets::container_minimum;
use runtime::allocator;
use runtime::residency::{Facts, OwnHeap, Residency, Rounds};
use std::collections::VecDeque;

/// Least time between two warnings in milliseconds.
const WARNING_PERIOD: i64 = 60_000;

/// Least time between two accounts in milliseconds.
const ACCOUNT_PERIOD: i64 = 500;
/// Number of accounts in a row that must show an overrun before it costs keys. Large requests and replies pass sooner.
const LASTING_ACCOUNTS: usize = 10;

pub(super) const MODULE: Module = Module {
    periodic: |core| {
        if core.context.me() == ShardId(0) {
            take_account(core)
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
}

/// The moment of a core's next measurement. By default it is due.
#[derive(Default)]
pub(super) struct CoreResidency {
    /// Value of [`allocator::thread_turnover`] at the last measurement.
    turnover: u64,
    /// Bytes of turnover after which the next one follows.
    step: u64,
    /// On core 0: the earliest time for the next account.
    next_account: SteadyMillis,
    /// [`Account::displaced`] of the latest accounts, as long as all were near the formula or above it.
    overruns: VecDeque<u64>,
    /// The earliest time for the next warning of an overrun.
    next_warning: SteadyMillis,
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
        let verdict = shared.residency.judge(facts, &mut OwnHeap);
        if verdict.begins_round {
            process
                .defrag
                .begin(context, context.settings.defrag.cycle_max);
        }
        process.defrag.set_due_percent(verdict.due_percent);
        process.ledger.hold_writers(verdict.holds_writers);
        let limits = &context.engine.shard_ref().limits;
        let is_cache = limits.max_memory > 0 && limits.eviction != Policy::Never;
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
    }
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

/// Asks all cores for their figures, if resident memory may be near the formula.
fn take_account(core: &mut ServerCore) {
    let (context, own) = (&mut core.context, &mut core.residency);
    if context.steady < own.next_account {
        return;
    }
    own.next_account = SteadyMillis(context.steady.0 + ACCOUNT_PERIOD);
    let minimum = container_minimum(&context.settings, context.process.threads.cores);
    if !own.overruns.is_empty()
        || minimum > 0 && allocator::anonymous_rss() as u64 + PROGRAM > minimum
    {
        own.next_account = SteadyMillis(i64::MAX);
        context.ask_each(
            |core| core_metrics(core, false),
            |core, metrics| {
                let account = Account::of(&info_report(core, metrics));
                core.residency.next_account = SteadyMillis(core.context.steady.0 + ACCOUNT_PERIOD);
                act_on_account(core, account);
                core.measure_resident_memory();
            },
        );
    }
}

/// Makes room near the formula, where the container would soon end, and warns above it.
fn act_on_account(core: &mut ServerCore, account: Account) {
    let context = &core.context;
    let mut shared = context.process.residency.lock();
    let overruns = &mut core.residency.overruns;
    let is_near = context.settings.memory.maxmemory.bytes() > 0
        && account.resident + PROGRAM > account.allowed;
    if is_near || shared.displaced > 0 && account.displaced > 0 {
        overruns.push_front(account.displaced);
        overruns.truncate(LASTING_ACCOUNTS);
    } else {
        overruns.clear();
    }
    // With a tier, one evicted key may stand for far more data than the memory that it frees.
    let makes_room = overruns.len() == LASTING_ACCOUNTS && context.settings.tier.dir.is_none();
    shared.displaced = overruns
        .iter()
        .copied()
        .min()
        .filter(|_| makes_room)
        .unwrap_or(0);
    if account.resident > account.allowed
        && overruns.len() > 1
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
