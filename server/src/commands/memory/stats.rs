//! MEMORY STATS: memory usage by purpose, as a map.

use super::Done;
use crate::commands::call::Call;
use crate::info::collect::core_metrics;
use crate::info::metrics::{DatabaseMetrics, Metrics};
use crate::info::ratio::part;
use crate::info::usage::Usage;
use engine::command::args::Args;
use engine::resp::reply::ReplyWriter;

/// Number of entries besides those of the databases.
const PAIRS: usize = 27;

pub(super) fn stats(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    Ok(call.ask_all(
        |core| core_metrics(core, false),
        |core, cores, reply| {
            let sum = Metrics::sum(&cores);
            write(&Usage::measure(&core.context.process, &sum), &sum, reply);
            Ok(())
        },
    ))
}

fn write(usage: &Usage, sum: &Metrics, reply: &mut ReplyWriter<'_>) {
    let databases = sum
        .databases
        .iter()
        .enumerate()
        .filter(|(_, database)| database.keys > 0);
    reply.map(PAIRS + databases.clone().count());
    count("peak.allocated", usage.peak, reply);
    count("total.allocated", usage.used(), reply);
    count("startup.allocated", usage.start, reply);
    count("replication.backlog", 0, reply);
    count("clients.slaves", 0, reply);
    count("clients.normal", usage.clients, reply);
    count("cluster.links", usage.bus, reply);
    for name in ["aof.buffer", "lua.caches", "functions.caches"] {
        count(name, 0, reply);
    }
    databases.for_each(|(number, database)| write_database(number, database, reply));
    count("overhead.total", usage.overhead(), reply);
    let keys = sum.all_databases().keys as usize;
    count("keys.count", keys, reply);
    let per_key = usage
        .used()
        .saturating_sub(usage.start)
        .checked_div(keys)
        .unwrap_or(0);
    count("keys.bytes-per-key", per_key, reply);
    count("dataset.bytes", usage.dataset(), reply);
    ratio("dataset.percentage", usage.dataset_percent(), reply);
    ratio("peak.percentage", usage.peak_percent(), reply);
    let figures = usage.figures;
    count("allocator.allocated", figures.allocated, reply);
    count("allocator.active", figures.active, reply);
    count("allocator.resident", figures.resident, reply);
    stage(
        [
            "allocator-fragmentation.ratio",
            "allocator-fragmentation.bytes",
        ],
        figures.active,
        figures.allocated,
        reply,
    );
    stage(
        ["allocator-rss.ratio", "allocator-rss.bytes"],
        figures.resident,
        figures.active,
        reply,
    );
    stage(
        ["rss-overhead.ratio", "rss-overhead.bytes"],
        usage.rss,
        figures.resident,
        reply,
    );
    stage(
        ["fragmentation", "fragmentation.bytes"],
        usage.rss,
        usage.used(),
        reply,
    );
}

/// The other two tables of Redis do not exist here: expiries are stored in the main table's entries, and slots have no list of
/// their keys.
fn write_database(number: usize, database: &DatabaseMetrics, reply: &mut ReplyWriter<'_>) {
    reply.bulk(format!("db.{number}").as_bytes());
    reply.map(3);
    count(
        "overhead.hashtable.main",
        database.table_bytes as usize,
        reply,
    );
    count("overhead.hashtable.expires", 0, reply);
    count("overhead.hashtable.slot-to-keys", 0, reply);
}

fn stage([name, bytes]: [&str; 2], more: usize, less: usize, reply: &mut ReplyWriter<'_>) {
    ratio(name, part(more, less), reply);
    reply.bulk(bytes.as_bytes());
    reply.integer(more as i64 - less as i64);
}

fn count(name: &str, value: usize, reply: &mut ReplyWriter<'_>) {
    reply.bulk(name.as_bytes());
    reply.count(value);
}

fn ratio(name: &str, value: f64, reply: &mut ReplyWriter<'_>) {
    reply.bulk(name.as_bytes());
    reply.double(value);
}
