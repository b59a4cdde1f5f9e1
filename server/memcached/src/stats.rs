//! The reply to `stats`, made from that to INFO. The figures are those of the whole server.

use engine::resp::info;
use std::collections::HashMap;
use std::fmt::Display;

/// The command that returns all fields.
pub(super) const INFO: &[&[u8]] = &[b"INFO", b"default", b"commandstats", b"memcached"];

/// Each figure, and the fields of INFO whose first numbers add up to it.
const FIGURES: &[(&str, &[&str])] = &[
    ("pid", &["process_id"]),
    ("uptime", &["uptime_in_seconds"]),
    ("pointer_size", &["arch_bits"]),
    ("threads", &["darter_cores"]),
    ("max_connections", &["maxclients"]),
    ("curr_connections", &["connected_clients"]),
    ("total_connections", &["total_connections_received"]),
    ("rejected_connections", &["rejected_connections"]),
    ("cmd_get", &["keyspace_hits", "keyspace_misses"]),
    (
        "cmd_touch",
        &["memcached_touch_hits", "memcached_touch_misses"],
    ),
    ("cmd_flush", &["cmdstat_mc.flush"]),
    ("get_hits", &["keyspace_hits"]),
    ("get_misses", &["keyspace_misses"]),
    ("bytes_read", &["total_net_input_bytes"]),
    ("bytes_written", &["total_net_output_bytes"]),
    ("limit_maxbytes", &["maxmemory"]),
    ("bytes", &["used_memory"]),
    ("curr_items", &["db0"]),
    ("evictions", &["evicted_keys"]),
    ("reclaimed", &["expired_keys"]),
];

/// The argument of `stats`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Group {
    General,
    Settings,
}

/// Calls `stat` with the name and the value of each figure.
pub(super) fn each(group: Group, info: &[u8], mut stat: impl FnMut(&str, &dyn Display)) {
    let info = String::from_utf8_lossy(info);
    let fields: HashMap<&str, &str> = info::fields(&info).collect();
    let text = |name: &str| fields.get(name).copied().unwrap_or("0");
    let number = |name: &&str| {
        text(name)
            .split(['=', ','])
            .find_map(|word| word.parse::<u64>().ok())
            .unwrap_or(0)
    };
    if group == Group::Settings {
        let evicts = text("maxmemory_policy") != "noeviction";
        stat("maxbytes", &text("maxmemory"));
        stat("maxconns", &text("maxclients"));
        stat("evictions", &if evicts { "on" } else { "off" });
        stat("num_threads", &text("darter_cores"));
        return stat("item_size_max", &text("item_size_max"));
    }
    for (name, fields) in FIGURES {
        stat(name, &fields.iter().map(number).sum::<u64>());
    }
    stat("time", &(number(&"server_time_usec") / 1_000_000));
    stat("version", &super::VERSION);
    stat("rusage_user", &text("used_cpu_user"));
    stat("rusage_system", &text("used_cpu_sys"));
    stat(
        "accepting_conns",
        &u8::from(number(&"connected_clients") < number(&"maxclients")),
    );
    for (name, value) in info::fields(&info) {
        if let Some(name) = name.strip_prefix("memcached_") {
            stat(name, &value);
        }
    }
}
