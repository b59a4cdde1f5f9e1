//! Times the events of a core for the LATENCY command. [`runtime::latency`] lists and stores them.

use super::to_micros;
use crate::core::context::CoreContext;
use engine::command::flags::Flags;
use engine::command::table::{CommandId, table};
use std::time::Duration;

/// Records a command if it reached the threshold.
pub(super) fn note_latency_of(context: &CoreContext, command: CommandId, micros: u64) {
    let is_fast = table().row(command).flags.contains(Flags::FAST);
    note_latency(
        context,
        if is_fast { "fast-command" } else { "command" },
        micros,
    );
}

/// Starts to time an event. Returns None, without reading the clock, while no events are recorded.
pub(crate) fn start_timing(context: &CoreContext) -> Option<u64> {
    let is_on = context.settings.slow_log.latency_monitor_threshold > 0;
    is_on.then(|| context.engine.shard_ref().meter.now())
}

/// Records the time since [`start_timing`] as `event`, if it reached the threshold.
pub(crate) fn end_timing(context: &CoreContext, event: &'static str, began: Option<u64>) {
    if let Some(began) = began {
        let took = context.engine.shard_ref().meter.now().wrapping_sub(began);
        note_latency(context, event, to_micros(context, took));
    }
}

/// Records an event of this core if it reached the threshold.
pub(crate) fn note_latency(context: &CoreContext, event: &'static str, micros: u64) {
    let took = Duration::from_micros(micros);
    if context.settings.slow_log.is_latency_event(took) {
        context
            .process
            .threads
            .note_latency(event, took, context.now);
    }
}
