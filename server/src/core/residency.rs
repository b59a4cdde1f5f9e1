//! Measures resident memory whenever a core has allocated and freed enough to change it, and carries out the
//! [verdict](runtime::residency). A timer would come too late: clients can write the whole slack of a small cache in milliseconds.

use super::ServerCore;
use super::context::CoreContext;
use super::modules::Module;
use engine::shard::eviction::Policy;
use engine::time::SteadyMillis;
use runtime::allocator;
use runtime::residency::{Facts, OwnHeap, Residency, Rounds};

/// Least time between two warnings in milliseconds.
const WARNING_PERIOD: i64 = 60_000;

/// A pass misses the partitions that arrive behind it.
pub(super) const MODULE: Module = Module {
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
}

/// The moment of a core's next measurement. By default it is due.
#[derive(Default)]
pub(super) struct CoreResidency {
    /// Value of [`allocator::thread_turnover`] at the last measurement.
    turnover: u64,
    /// Bytes of turnover after which the next one follows.
    step: u64,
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
        self.residency = CoreResidency {
            turnover: allocator::thread_turnover(),
            step: facts.tolerance() / 4 / context.engine.active().len() as u64,
        };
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
        process
            .ledger
            .withhold(if is_cache { verdict.withheld } else { 0 });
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
