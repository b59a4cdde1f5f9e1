//! Parameters for test suites, hidden from patterns of CONFIG GET and from `--help`.

use super::NATURAL;
use crate::value::{Kind, Text};

topic! {
    /// Parameters for test suites.
    pub struct Testing in testing {
        /// Delay in microseconds after saving each key; -N delays 1 microsecond every N keys.
        rdb_key_save_delay: i32 = 0, "rdb-key-save-delay", Kind::Integer(i32::MIN as i128, i32::MAX as i128), [HIDDEN];
        /// Delay in microseconds after loading each key; -N delays 1 microsecond every N keys.
        key_load_delay: i32 = 0, "key-load-delay", Kind::Integer(i32::MIN as i128, i32::MAX as i128), [HIDDEN];
        /// Time in microseconds after which partitions and clients move to random cores; 0 for never.
        shuffle_cores_us: u32 = 0, "shuffle-cores-us", NATURAL, [HIDDEN | DARTER];
        /// Compresses values as soon as possible, however small they are.
        compress_always: bool = false, "compress-always", Kind::Switch, [HIDDEN | DARTER];
        /// Number of bytes loaded before clients are served.
        loading_process_events_interval_bytes: u32 = 2 << 20, "loading-process-events-interval-bytes",
            Kind::Integer(1024, i32::MAX as i128), [HIDDEN],
            ignored "clients are always served while a file is loaded";
        /// Keeps append-only files that are no longer needed.
        aof_disable_auto_gc: bool = false, "aof-disable-auto-gc", Kind::Switch, [HIDDEN];
        /// Time in milliseconds after which an unresponsive process logs a report.
        watchdog_period: u32 = 0, "watchdog-period", NATURAL, [HIDDEN], ignored "there is no watchdog";
        /// Exits instead of aborting after a failed assertion.
        use_exit_on_panic: bool = false, "use-exit-on-panic", Kind::Switch, [HIDDEN], ignored "a failed assertion aborts";
        /// File in which requests and replies are recorded.
        req_res_logfile: Option<Text> = None, "req-res-logfile", Kind::Text, [HIDDEN | IMMUTABLE],
            ignored "requests and replies are not recorded";
        /// Protocol version of new connections.
        client_default_resp: u8 = 2, "client-default-resp", Kind::Integer(2, 3), [HIDDEN | IMMUTABLE],
            ignored "connections start with RESP2, and HELLO changes it";
    }
}
