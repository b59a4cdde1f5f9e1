//! Collection of a core's figures for INFO, and the report about all cores.

use super::process_figures::Moment;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::monitoring::loads::count_clients;
use crate::sessions::census::ClientCounts;
use engine::command::flags::Flags;
use engine::command::table::{CommandId, table};
use engine::keyspace::database::Database;
use engine::ordered::OrderedMap;
use engine::random::Random;
use engine::shard::{DbIndex, Shard};
use engine::time::UnixMillis;
use reports::info::Report;
use reports::info::metrics::{CommandMetrics, CoreFigures, DatabaseMetrics, Gauges, Metrics};
use reports::info::section::Detail;

/// Number of random keys examined for the mean time to live.
const TTL_SAMPLES: usize = 64;

/// Creates a report from the figures of all cores.
pub(crate) fn info_report(core: &ServerCore, cores: Vec<Metrics>) -> Report {
    let clients = Vec::from_iter(cores.iter().map(|it| (it.core, it.gauges.clients)));
    let sum = Metrics::sum(cores);
    let context = &core.context;
    let process = &context.process;
    let moment = Moment::of(context);
    let gauges = sum.gauges;
    let (used, reserve) = (
        process.used_memory() as usize,
        process.ledger.reserve() as usize,
    );
    let bus = process.cluster.as_ref().map_or(0, |bus| bus.unsent());
    Report {
        instance: process.instance.clone(),
        records: process.records.clone(),
        threads: process.threads.clone(),
        storage: process.storage.clone(),
        settings: context.settings.clone(),
        now: context.now,
        steady: context.steady,
        cores: core_figures(context, &clients, &sum),
        usage: process.records.memory.measure(used, reserve, bus, &sum),
        sum,
        server: moment.on_demand(Moment::server),
        clients: moment.on_demand(Moment::clients),
        memory: moment.on_demand(move |moment| moment.memory(&gauges)),
        stats: moment.on_demand(Moment::stats),
        search_cursors: moment.on_demand(Moment::search_cursors),
        sentinel: core
            .sentinel
            .as_ref()
            .map(|sentinel| sentinel.runner.info()),
    }
}

fn core_figures(context: &CoreContext, clients: &[(u16, u64)], sum: &Metrics) -> Vec<CoreFigures> {
    let placement = context.engine.placement();
    let pairs = placement
        .partitioning()
        .all()
        .zip(context.process.balance.totals());
    let mut all = Vec::from_iter(pairs.map(|(partition, totals)| {
        CoreFigures {
            keys: sum
                .partition_keys
                .get(partition.index())
                .copied()
                .unwrap_or(0),
            holder: placement.holder(partition).0,
            clients: 0,
            totals,
        }
    }));
    for (core, count) in clients {
        all[usize::from(*core)].clients = *count;
    }
    all
}

fn partition_keys(shard: &Shard) -> Vec<u64> {
    let mut keys = Vec::new();
    for (_, database) in shard.databases() {
        keys.resize(database.partitioning().count().into(), 0);
        for (sum, partition) in keys.iter_mut().zip(database.partitioning().all()) {
            *sum += database.partition_len(partition) as u64;
        }
    }
    keys
}

/// Collects the current figures of this core.
pub(crate) fn core_metrics(core: &mut ServerCore, detail: Detail) -> Metrics {
    if detail == Detail::Nothing {
        return Metrics::default();
    }
    let with_commands = detail >= Detail::Commands;
    core.context.engine.shard().publish_memory();
    core.balance.meter.update_totals(&core.context);
    if with_commands {
        count_clients(&mut core.context, |_| true);
    }
    core.context
        .process
        .threads
        .allocations
        .note(core.context.me());
    let shard = core.context.engine.shard();
    let databases: OrderedMap<_, _> = shard
        .databases()
        .map(|(db, database)| {
            (
                db.0 as usize,
                database_metrics(database, detail, core.context.now),
            )
        })
        .collect();
    let key_sizes = databases
        .keys()
        .map(|db| (*db, shard.sizes(DbIndex(*db as u32)).clone()))
        .collect();
    let outputs = core
        .context
        .connections
        .uncounted()
        .map(|client| client.owed());
    core.sessions
        .peaks
        .note(core.context.steady, 0, outputs.max().unwrap_or(0));
    let clients = core.context.connections.counts();
    let statistics = &core.context.statistics;
    let shard = core.context.engine.shard_ref();
    let (largest_input, largest_output) = core.sessions.peaks.recent(core.context.steady);
    Metrics {
        databases,
        key_sizes,
        commands: match with_commands {
            true => command_metrics(&core.context),
            false => OrderedMap::new(),
        },
        errors: statistics.errors.clone(),
        shard: shard.stats,
        tier: shard.tier_figures(),
        counts: statistics.counts,
        rates: statistics.rates.per_second(),
        gauges: core_gauges(core, clients),
        largest_input,
        largest_output,
        tracked_prefixes: shard.tracking.prefixes(),
        over_limit: statistics.over_limit,
        core: core.context.me().0,
        partition_keys: partition_keys(shard),
    }
}

fn core_gauges(core: &ServerCore, clients: ClientCounts) -> Gauges {
    let unshared_reply_bytes = if clients.shared_bytes > 0 {
        let active = core.context.connections.active();
        active
            .map(|client| client.output.shared.unshared_bytes() as u64)
            .sum()
    } else {
        0
    };
    let shard = core.context.engine.shard_ref();
    let (waited_keys, keys_awaiting_deletion) = shard.waiting.keys();
    let (links, link_bytes) = core
        .forwarding
        .as_ref()
        .map_or((0, 0), |it| it.links_and_bytes());
    // All shards share the indexes, so only one counts them.
    let (indexes, search) = match core.context.me().0 {
        0 => (
            shard.catalog().all().len() as u64,
            shard.indexes.registry.counts(),
        ),
        _ => Default::default(),
    };
    let protected = shard.protected_figures();
    Gauges {
        indexes,
        index_bytes: shard.indexes.bytes() as u64 + search.bytes,
        indexed_documents: search.documents,
        indexing_failures: search.failures,
        unlinked_vectors: search.unlinked,
        restored_vectors: if indexes > 0 {
            shard.indexes.registry.restored() as u64
        } else {
            0
        },
        unscanned_keys: shard.unscanned_keys() + search.pending,
        input_bytes: clients.input_bytes,
        reply_bytes: clients.reply_bytes,
        transaction_bytes: clients.transaction_bytes,
        push_bytes: clients.push_bytes,
        links: links as u64,
        link_bytes: link_bytes as u64,
        move_bytes: core.cluster.as_ref().map_or(0, |it| it.move_bytes() as u64),
        unapplied_bytes: core.replication.unapplied_memory(),
        tier_bytes: shard.tier.as_ref().map_or(0, |tier| tier.queued_bytes()),
        changes: shard.changed_elements(),
        changes_at_flush: shard.changes_at_flush,
        garbage_bytes: shard.garbage_bytes(),
        retired: shard.retired() as u64,
        clients: core.context.connections.len() as u64,
        // A blocking command counts only when it is registered for its keys, so that a later push is certain to serve it.
        blocked: clients
            .waiting
            .saturating_sub(core.context.engine.open_looks() as u64),
        subscribers: clients.subscribers,
        watchers: clients.watchers,
        watched_keys: shard.watch.len() as u64,
        deadlines: core.sessions.deadlines.len() as u64,
        waited_keys: waited_keys as u64,
        keys_awaiting_deletion: keys_awaiting_deletion as u64,
        client_bytes: clients.bytes,
        shared_reply_bytes: clients.shared_bytes,
        unshared_reply_bytes,
        spare_bytes: clients.spare_bytes + spare_bytes(&core.context) as u64,
        database_bytes: shard.database_overhead() as u64,
        protected_keys: protected.keys,
        protected_bytes: protected.bytes,
        counting_protected: protected.is_counting.into(),
        script_machine_bytes: core.scripting.pool.borrow().script_machine_bytes() as u64,
        function_machine_bytes: core
            .scripting
            .pool
            .borrow()
            .function_machine_bytes(core.context.engine.me().0 == 0)
            as u64,
        token_bytes: shard.watch.token_bytes() as u64,
        tracked_keys: shard.tracking.keys() as u64,
        tracked_items: shard.tracking.items() as u64,
        command_time: shard.meter.times().iter().map(|time| time.total).sum(),
    }
}

fn spare_bytes(context: &CoreContext) -> usize {
    let shard = context.engine.shard_ref();
    context.engine.spare_bytes()
        + context.outgoing.buffers.bytes()
        + shard.compressor_bytes()
        + shard.tier.as_ref().map_or(0, |tier| tier.buffer_bytes())
}

/// A subcommand that is hidden from command lists is counted for its container command.
fn command_metrics(context: &CoreContext) -> OrderedMap<CommandId, CommandMetrics> {
    let times = context.engine.shard_ref().meter.times();
    let mut used = OrderedMap::<_, CommandMetrics>::new();
    for (id, count) in table().ids().zip(context.statistics.by_command.iter()) {
        let time = times
            .get(id.index())
            .filter(|time| time.total > 0 || time.spread.is_some());
        if time.is_none() && count.calls + count.rejected + count.failed == 0 {
            continue;
        }
        let container = table()
            .parent(id)
            .filter(|_| table().row(id).flags.contains(Flags::UNLISTED));
        let metrics = CommandMetrics {
            count: *count,
            time: time.cloned().unwrap_or_default(),
        };
        used.entry(container.unwrap_or(id))
            .and_modify(|sum| sum.add(&metrics))
            .or_insert(metrics);
    }
    used
}

fn database_metrics(database: &Database, detail: Detail, now: UnixMillis) -> DatabaseMetrics {
    let mut metrics = DatabaseMetrics {
        keys: database.len() as u64,
        expiring: database.expiring_len() as u64,
        table_bytes: database.table_bytes() as u64,
        ..DatabaseMetrics::default()
    };

    if metrics.expiring > 0 && detail >= Detail::Lifetimes {
        // The samples are random keys of any kind. If few keys have an expiry, there may be no sample.
        let mut random = Random::new(now.0 as u64);
        let mut sample = Vec::with_capacity(2 * TTL_SAMPLES);
        database.sample(
            TTL_SAMPLES as f64 / database.len() as f64,
            &mut random,
            &mut sample,
        );
        for entry in sample {
            if let Some(expiry) = entry.expiry() {
                let left = u64::try_from(expiry.0 - now.0).unwrap_or(0);
                metrics.ttl_sum = metrics.ttl_sum.saturating_add(left);
                metrics.ttl_samples += 1;
                metrics.overdue_samples += u64::from(expiry <= now);
            }
        }
    }
    metrics
}
