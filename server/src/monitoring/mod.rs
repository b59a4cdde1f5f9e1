//! Monitoring for operators: the slow log, LATENCY, MONITOR, the audit log, and the loads of clients.

pub(crate) mod audit;
pub(crate) mod client_state;
pub(crate) mod core_state;
pub(crate) mod departed;
pub(crate) mod gates;
pub(crate) mod loads;

pub(crate) mod hot_keys;
pub mod latency;
pub mod monitor;

use crate::balance::LONG_COMMAND;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::core::modules::Module;
use crate::core::own_units::is_own;
use crate::sessions::Connection;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::table::{CommandId, table};
use engine::key::slot::Slot;
use engine::order::ShardId;
use engine::order::slow::Measured;
use engine::profile::{Costs, request_len};
use latency::note_latency_of;
use reports::records::identity::ClientIdentity;
use reports::records::slow_log::{Entry, LogKind, Words, kept};
use runtime::net::ConnId;

/// Keeps the threshold of slow commands current.
pub(crate) const MODULE: Module = Module {
    start: follow_settings,
    periodic: |core| {
        core.monitoring.hot_keys.follow(&mut core.context);
        if core.context.process.scripting.busy.origin().is_none() && core.checks.hanging().is_none()
        {
            core.context.departed.age();
        }
        if core.context.me() == ShardId(0) {
            core.monitoring.progress.run(&core.context.process.storage);
        }
    },
    client_closed: |core, client| {
        core.monitoring.end_monitoring(&mut core.context, client);
        audit::log_abandoned(client);
        core.monitoring.count_closed(&core.context, client);
        if !client.pipeline.is_idle() {
            core.context
                .departed
                .add(client.conn.bits(), client.identity());
        }
    },
    activate: |core, first| {
        core.monitoring.hot_keys.follow(&mut core.context);
        loads::join_analysis(core, first);
    },
    park: |core, first| {
        leave_profile(core, first);
        loads::leave_analysis(core, first);
    },
    ..Module::IDLE
};

/// Applies the configuration to all that this module records.
pub(crate) fn follow_settings(core: &mut ServerCore) {
    set_slow_threshold(&mut core.context);
    core.monitoring.follow_loads(&mut core.context);
    monitor::update_observers(core);
}

/// The client with this connection on this core, also if it has left. `current` is the client that is being served.
pub(crate) fn identify(
    context: &CoreContext,
    current: Option<&Connection>,
    connection: u64,
) -> ClientIdentity {
    let current = current.filter(|client| client.conn.bits() == connection);
    match current.or_else(|| context.connections.get(ConnId::from_bits(connection))) {
        Some(client) => client.identity(),
        None => context
            .departed
            .get(connection)
            .cloned()
            .unwrap_or_default(),
    }
}

/// Records a command of `connection` that ran on its own core, if it was slow. `took` is in units of the meter's clock.
#[inline]
pub(crate) fn note_time(
    context: &mut CoreContext,
    connection: &mut Connection,
    command: CommandId,
    took: u64,
    replied: usize,
    args: &Args<'_>,
) {
    let meter = &context.engine.shard_ref().meter;
    if meter.times_clients {
        connection.monitoring.add_time(took);
    }
    if meter.is_reported(took, replied) {
        let ended = meter.ended();
        report(
            context,
            connection,
            command,
            Measured {
                took,
                ended,
                replied,
            },
            args,
        );
    }
}

#[cold]
fn report(
    context: &mut CoreContext,
    connection: &Connection,
    command: CommandId,
    measured: Measured,
    args: &Args<'_>,
) {
    let Measured { took, replied, .. } = measured;
    context.engine.profile.record(command, args, took, replied);
    if context.engine.shard_ref().meter.is_logged(took, replied) {
        note_slow(
            context,
            &connection.identity(),
            command,
            measured,
            (args, &[]),
        );
    }
}

/// Counts requests of `connection`, and records the large ones. None has more than `most` bytes, which usually spares a look at each.
#[inline]
pub(crate) fn note_requests<'a>(
    core: &mut ServerCore,
    connection: &mut Connection,
    most: usize,
    requests: impl ExactSizeIterator<Item = Args<'a>> + Clone,
) {
    let context = &core.context;
    connection.socket.traffic.commands += requests.len() as u64;
    connection.socket.traffic.batches += u64::from(requests.len() > 0);
    if let Some(analysis) = &mut core.monitoring.analysis {
        analysis.sample(connection, requests.clone());
    }
    if most as u64 >= LogKind::LargeRequest.threshold(&context.settings) {
        requests.for_each(|args| note_request(context, connection, &args));
    }
}

#[cold]
fn note_request(context: &CoreContext, connection: &Connection, args: &Args<'_>) {
    let (kind, bytes) = (LogKind::LargeRequest, request_len(args) as u64);
    if bytes >= kind.threshold(&context.settings)
        && !args.is_empty()
        && let Ok(command) = table().resolve(args)
    {
        let now = context.engine.shard_ref().meter.now();
        note_in_log(
            context,
            kind,
            &connection.identity(),
            command,
            [bytes, now],
            (args, &[]),
        );
    }
}

/// Records the times and slow commands that shards report. `current` is the client that is being served, and so is not in the registry.
#[inline]
pub(crate) fn note_slow_on_shards(context: &mut CoreContext, current: Option<&mut Connection>) {
    if context.engine.has_slow() || context.engine.has_client_times() {
        take_times(context, current);
    }
}

#[inline(never)]
fn take_times(context: &mut CoreContext, mut current: Option<&mut Connection>) {
    while let Some(time) = context.engine.next_client_time() {
        loads::add_time(context, current.as_deref_mut(), time);
    }
    if context.engine.has_slow() {
        take_slow(context, current.as_deref());
    }
}

#[cold]
fn take_slow(context: &mut CoreContext, current: Option<&Connection>) {
    let slow = context.engine.take_slow().into_iter();
    for slow in slow.filter(|slow| !is_own(slow.client)) {
        let who = identify(context, current, slow.client.connection);

        let words = (&slow.args.as_args(), slow.cut.as_slice());
        note_slow(context, &who, slow.command, slow.measured, words);
    }
}

#[cold]
fn note_slow(
    context: &CoreContext,
    who: &ClientIdentity,
    command: CommandId,
    Measured {
        took,
        ended,
        replied,
    }: Measured,
    words: Words<'_, '_>,
) {
    let micros = to_micros(context, took);
    note_latency_of(context, command, micros);
    for (kind, amount) in [
        (LogKind::Slow, micros),
        (LogKind::LargeReply, replied as u64),
    ] {
        note_in_log(context, kind, who, command, [amount, ended], words);
    }
}

/// Adds a command to a log if its amount reaches the log's threshold.
fn note_in_log(
    context: &CoreContext,
    kind: LogKind,
    who: &ClientIdentity,
    command: CommandId,
    [amount, ended]: [u64; 2],
    words: Words<'_, '_>,
) {
    let args = words.0;
    if amount < kind.threshold(&context.settings)
        || args.is_empty()
        || table().row(command).flags.contains(Flags::SKIP_SLOWLOG)
    {
        return;
    }
    let entry = Entry {
        id: 0,
        time: context.now.0 / 1000,
        amount,
        ended,
        words: kept(words, &context.settings),
        who: who.clone(),
    };
    context
        .process
        .records
        .command_log(kind)
        .push(entry, kind.most_entries(&context.settings));
}

pub(crate) fn to_micros(context: &CoreContext, units: u64) -> u64 {
    context.process.instance.micros(units)
}

/// Sets the duration and size from which the meter reports commands. Called repeatedly, because the length of the meter's
/// unit is calibrated during the first second.
fn set_slow_threshold(context: &mut CoreContext) {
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
        let units = micros as f64 * 1000.0 / context.process.instance.rate.nanos_per_unit();
        (units * 0.98) as u64
    });
    let counts = slow_log.latency_tracking;
    let counts_slots = context.settings.cluster.answers_as_cluster()
        && (slow_log.slot_stats.cpu || slow_log.slot_stats.net);
    let profile = &mut context.engine.profile;
    match counts_slots {
        true => profile.slots.resize(Slot::COUNT.into(), Costs::default()),
        false => profile.slots = Vec::new(),
    }
    let reports_all = profile.is_on();
    let long = LONG_COMMAND.as_nanos() as f64 / context.process.instance.rate.nanos_per_unit();
    profile.long_from = (context.process.threads.cores > 1 && !context.process.balance.is_fixed)
        .then_some(long as u64);
    let units = units.min(profile.long_from.unwrap_or(u64::MAX));
    let meter = &mut context.engine.shard().meter;
    meter.turn(counts, units);
    meter.report_sizes(
        LogKind::LargeReply.threshold(&context.settings) as usize,
        reports_all,
    );
}

/// Adds the costs by key and by slot of a core that is parked to those of core 0.
fn leave_profile(core: &mut ServerCore, first: &mut ServerCore) {
    let own = core.monitoring.hot_keys.take_counts(&mut core.context);
    if let Some((own, sum)) = own.zip(first.monitoring.hot_keys.counts(&mut first.context)) {
        sum.add(&own);
    }
    let slots = std::mem::take(&mut core.context.engine.profile.slots);
    for (sum, own) in first.context.engine.profile.slots.iter_mut().zip(slots) {
        sum.add(own);
    }
}
