//! The reply to `stats`, made from that to INFO. The figures are those of the whole server.

use std::collections::HashMap;
use std::io::Write;

/// The command that returns all fields.
pub(super) const INFO: &[&[u8]] = &[b"INFO", b"default", b"commandstats"];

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
    ("cmd_set", &["cmdstat_mc.store"]),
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

pub(super) fn write(info: &[u8], out: &mut Vec<u8>) {
    let info = String::from_utf8_lossy(info);
    let fields: HashMap<&str, &str> = info
        .lines()
        .filter_map(|line| line.split_once(':'))
        .collect();
    let text = |name: &str| fields.get(name).copied().unwrap_or("0");
    let number = |name: &&str| {
        text(name)
            .split(['=', ','])
            .find_map(|word| word.parse::<u64>().ok())
            .unwrap_or(0)
    };
    // Writing to a vector can't fail.
    let mut stat =
        |name: &str, value: &dyn std::fmt::Display| _ = write!(out, "STAT {name} {value}\r\n");
    for (name, fields) in FIGURES {
        stat(name, &fields.iter().map(number).sum::<u64>());
    }
    stat("time", &(number(&"server_time_usec") / 1_000_000));
    stat("version", &super::VERSION);
    stat("rusage_user", &text("used_cpu_user"));
    stat("rusage_system", &text("used_cpu_sys"));
    out.extend_from_slice(b"END\r\n");
}
