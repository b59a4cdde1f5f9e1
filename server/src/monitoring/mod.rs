//! Monitoring for operators: the slow log, LATENCY and MONITOR.

pub(crate) mod client_state;
pub(crate) mod core_state;
pub(crate) mod events;
pub(crate) mod gates;
pub mod graph;
pub mod latency;
pub mod monitor;
pub(crate) mod progress;
pub mod secrets;
pub mod slow_log;

use crate::core::context::CoreContext;
use crate::core::modules::Module;
use crate::core::own_units::is_own;
use crate::sessions::Connection;
use engine::command::args::Args;
use engine::command::table::CommandId;
use latency::note_latency_of;
use runtime::net::ConnId;
use slow_log::{LoggedClient, Words, note_in_slow_log};

/// Keeps the threshold of slow commands current.
pub(crate) const MODULE: Module = Module {
    start: |core| set_slow_threshold(&mut core.context),
    periodic: |core| {
        set_slow_threshold(&mut core.context);
        core.monitoring.progress.run(&core.context);
    },
    client_closed: |core, client| core.monitoring.end_monitoring(&mut core.context, client),
    ..Module::IDLE
};

/// Records a command of `connection` that ran on its own core, if it was slow. `took` is in units of the meter's clock.
#[inline]
pub(crate) fn note_time(
    context: &mut CoreContext,
    connection: &Connection,
    command: CommandId,
    took: u64,
    args: &Args<'_>,
) {
    if context.engine.shard_ref().meter.is_notable(took) {
        let ended = context.engine.shard_ref().meter.ended();
        note_slow(
            context,
            &LoggedClient::of(connection),
            command,
            [took, ended],
            (args, &[]),
        );
    }
}

/// Records the slow commands that shards report.
pub(crate) fn note_slow_on_shards(context: &mut CoreContext) {
    if !context.engine.has_slow() {
        return;
    }
    let slow = context.engine.take_slow().into_iter();
    for slow in slow.filter(|slow| !is_own(slow.client)) {
        let connection = context
            .connections
            .get(ConnId::from_bits(slow.client.connection));
        let who = connection.map(LoggedClient::of).unwrap_or_default();
        let time = [slow.took, slow.ended];
        let words = (&slow.args.as_args(), slow.cut.as_slice());
        note_slow(context, &who, slow.command, time, words);
    }
}

#[cold]
fn note_slow(
    context: &CoreContext,
    who: &LoggedClient,
    command: CommandId,
    [took, ended]: [u64; 2],
    words: Words<'_, '_>,
) {
    let micros = to_micros(context, took);
    note_latency_of(context, command, micros);
    note_in_slow_log(context, who, command, [micros, ended], words);
}

pub(crate) fn to_micros(context: &CoreContext, units: u64) -> u64 {
    (units as f64 * context.process.rate.nanos_per_unit() / 1000.0) as u64
}

/// Sets the duration from which the meter reports commands as slow. Called repeatedly, because the length of the meter's
/// unit is measured ever more exactly.
pub(crate) fn set_slow_threshold(context: &mut CoreContext) {
    let slow_log = &context.settings.slow_log;
    let slow = u64::try_from(slow_log.log_slower_than).ok();
    let latency = u64::try_from(slow_log.latency_monitor_threshold).ok();
    let latency = latency.filter(|millis| *millis > 0);
    let micros = slow
        .into_iter()
        .chain(latency.map(|millis| millis.saturating_mul(1000)))
        .min();
    let units = micros.map_or(u64::MAX, |micros| {
        // 2 % below the threshold, as the unit's length is not exact. The exact comparison follows when a command is
        // recorded.
        let units = micros as f64 * 1000.0 / context.process.rate.nanos_per_unit();
        (units * 0.98) as u64
    });
    let counts = slow_log.latency_tracking;
    context.engine.shard().meter.turn(counts, units);
}
