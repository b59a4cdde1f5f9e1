//! The server's part in a [reassignment](engine::order::reassignment).

use super::layout::Layout;
use crate::core::{ServerCore, modules};
use crate::log::shipping::collect_log;
use engine::order::ShardId;

/// True if `core` allows a change to `layout` now.
pub(crate) fn is_ready(core: &ServerCore, layout: &Layout) -> bool {
    let (context, engine) = (&core.context, &core.context.engine);
    let may_move = engine.shard_ref().may_move_partitions()
        && engine.oldest_cold_read().is_none()
        && !core.snapshot.is_within_batch();
    engine.is_at_rest()
        && core.pubsub.is_at_rest(context)
        && !context.has_mail()
        && !context.tasks.asks.owes_answers()
        && (may_move || *engine.placement() == layout.placement)
}

/// Puts `layout` into force. `cores` are all cores in their order.
///
/// Invariant: all are [ready](is_ready), have the same new logical time, and have no mail.
pub(crate) fn reassign(cores: &mut [&mut ServerCore], mut layout: Layout) {
    let former = cores[0].balance.layout.clone();
    for id in former.active.iter() {
        let core = &mut *cores[id.index()];
        core.balance.meter.count(&core.context);
        if core.is_needed() {
            layout.active.insert(id);
        }
    }
    collect_log(cores, &layout.active);
    let mut engines: Vec<_> = cores
        .iter_mut()
        .map(|core| &mut core.context.engine)
        .collect();
    engine::order::reassignment::reassign(&mut engines, &layout.placement, &layout.active);

    let (first, others) = cores.split_first_mut().expect("there is a core");
    for (core, id) in others.iter_mut().zip((1..).map(ShardId)) {
        match [&former, &layout].map(|it| it.active.contains(id)) {
            [false, true] => core.activate(first),
            [true, false] => core.park(first),
            _ => {}
        }
    }
    first.context.statistics.counts.reassignments += 1;
    first
        .context
        .process
        .balance
        .publish(&first.context.process, layout.clone());
    for core in cores {
        core.balance.layout = layout.clone();
        core.balance.meter.restart(&mut core.context);
        modules::run(core, |module| module.reassigned);
    }
}
