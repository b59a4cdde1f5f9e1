//! Working memory: buffers that belong to commands under way, and not to the data. They cause no eviction.
//!
//! Redis evicts between commands, so it never sees the copies and partial results of one. Here other cores evict meanwhile. So
//! each core publishes three amounts that don't count towards `maxmemory`:
//!
//! - Its Lua machines.
//! - The payloads that its MIGRATEs are sending.
//! - Jumps: each large growth of its memory while commands on several shards are under way. A jump is withdrawn when these
//!   commands have ended, and all cores have freed the replaced values. What is left of it then is data.
//!
//! Invariant: an amount is published before the memory use that contains it, and withdrawn after that has fallen.

use super::ServerCore;
use super::context::CoreContext;
use engine::order::unfinished::Begun;
use engine::time::SteadyMillis;
use runtime::allocator;
use std::cell::Cell;
use std::collections::VecDeque;
use std::rc::Rc;

/// Smallest growth that is a jump, in bytes. The published amount is a multiple of it, so that it seldom changes.
const STEP: usize = 128 << 10;

/// Longest wait for the freeing of replaced values, in milliseconds. Other commands may add such values all the time.
const LONGEST_FREEING: i64 = 5000;

/// The working memory of one core.
#[derive(Default)]
pub(crate) struct WorkingMemory {
    lua: Rc<Cell<usize>>,
    /// Payloads of MIGRATE in bytes.
    pub(crate) migrating: usize,
    /// Jumps whose commands have not ended, with the work that had begun by then.
    jumps: VecDeque<(usize, Begun)>,
    /// Jumps that wait for the freeing of replaced values.
    freeing: Vec<Freeing>,
    /// Sum of all these jumps and of those that wait for the other cores.
    jumped: usize,
    /// The last look. None without a memory limit.
    last: Option<Look>,
    published: usize,
}

/// Jumps whose commands have ended.
struct Freeing {
    bytes: usize,
    /// Time of the last question to the cores.
    asked: SteadyMillis,
    deadline: SteadyMillis,
}

/// State of a core at a moment.
#[derive(Clone, Copy)]
struct Look {
    /// Bytes that its thread has allocated, without Lua's.
    allocated: i64,
    begun: Begun,
    /// True if commands on several shards were under way.
    is_working: bool,
}

impl WorkingMemory {
    /// Counts `lua`, the memory of the core's Lua machines.
    pub(crate) fn count_lua(&mut self, lua: Rc<Cell<usize>>) {
        self.lua = lua;
    }
}

/// Publishes the working memory of `core`. Must precede each publication of its memory use.
#[inline]
pub(crate) fn publish(context: &mut CoreContext) {
    if context.engine.shard_ref().has_memory_limit() || context.tasks.working.last.is_some() {
        look(context);
    }
}

fn look(context: &mut CoreContext) {
    let (engine, budget, working) = (
        &context.engine,
        &context.process.budget,
        &mut context.tasks.working,
    );
    let now = Look {
        allocated: allocator::thread_allocated() - working.lua.get() as i64,
        begun: engine.begun(),
        is_working: engine.has_unfinished(),
    };
    if let Some(last) = working.last
        && let Ok(growth @ STEP..) = usize::try_from(now.allocated - last.allocated)
        && (last.is_working || last.begun != now.begun || budget.is_packing())
    {
        working.jumps.push_back((growth, now.begun));
        working.jumped += growth;
    }
    working.last = engine.shard_ref().has_memory_limit().then_some(now);
    let bytes = working.lua.get() + working.migrating + working.jumped;
    let bytes = working.last.map_or(0, |_| bytes / STEP * STEP);
    if bytes != working.published {
        let before = std::mem::replace(&mut working.published, bytes);
        budget.change_working(engine.me(), before, bytes);
    }
}

/// Publishes the working memory, and ends the jumps whose commands have ended. Called at the end of each tick.
#[inline]
pub(super) fn end_tick(context: &mut CoreContext) {
    publish(context);
    if context.tasks.working.jumped > 0 {
        end_jumps(context);
    }
}

#[cold]
fn end_jumps(context: &mut CoreContext) {
    let (engine, jumps) = (&context.engine, &mut context.tasks.working.jumps);
    let ended = jumps
        .iter()
        .take_while(|(_, begun)| !engine.is_unfinished(*begun))
        .count();
    let bytes: usize = jumps.drain(..ended).map(|(bytes, _)| bytes).sum();
    if bytes > 0 {
        withdraw(
            context,
            bytes,
            SteadyMillis(context.steady.0 + LONGEST_FREEING),
        );
    }
    let (now, freeing) = (context.steady, &mut context.tasks.working.freeing);
    let due: Vec<Freeing> = freeing.extract_if(.., |it| it.asked < now).collect();
    for Freeing {
        bytes, deadline, ..
    } in due
    {
        withdraw(context, bytes, deadline);
    }
}

/// Withdraws jumps when no core holds their memory any more. Each core answers after the messages that have brought it there.
fn withdraw(context: &mut CoreContext, bytes: usize, deadline: SteadyMillis) {
    let is_freeing = |core: &mut ServerCore| {
        publish(&mut core.context);
        core.context.process.budget.note(core.context.me());
        core.context.engine.shard_ref().retired() > 0
    };
    let then = move |core: &mut ServerCore, are_freeing: Vec<bool>| match are_freeing
        .contains(&true)
        && core.context.steady < deadline
    {
        true => core.context.tasks.working.freeing.push(Freeing {
            bytes,
            asked: core.context.steady,
            deadline,
        }),
        false => core.context.tasks.working.jumped -= bytes,
    };
    context.ask_each(is_freeing, then);
}
