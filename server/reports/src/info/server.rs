//! `# Server`.

use super::families::{Family, gauge};
use super::{Report, Text};
use config::identity;
use runtime::clock::since_epoch;
use std::sync::atomic::Ordering;
use storage::log::json_source::INFO_FIELD;

const START: Family = gauge("redis_start_time_seconds", "Unix time of the start.");
const IO_CORES: Family = gauge("darter_io_cores", "Cores by their interface for sockets.");

/// State of the process as a whole.
pub struct ServerFigures {
    /// Name of the program that supervises it.
    pub supervisor: &'static str,
    /// Time until a shutdown stops waiting for replicas.
    pub shutdown_millis: Option<i64>,
    /// Descriptions of the active listeners.
    pub listeners: Vec<String>,
    /// Fields about certificates and handshakes; none without TLS.
    pub tls: Vec<(String, i64)>,
    /// Number of cores that are not parked.
    pub active_cores: usize,
    /// Number of cores to which clients move.
    pub serving_cores: usize,
    /// Number of cores that hold keys.
    pub holding_cores: usize,
}

pub(super) fn write(report: &Report, text: &mut Text) {
    let (instance, settings) = (&report.instance, &report.settings);
    text.line("redis_version", identity::redis_version());
    text.line("redis_git_sha1", identity::commit());
    text.line("redis_git_dirty", 0);
    text.line("redis_build_id", identity::VERSION);
    text.line(
        "redis_mode",
        match (&report.sentinel, settings.cluster.answers_as_cluster()) {
            (Some(_), _) => "sentinel",
            (None, true) => "cluster",
            (None, false) => "standalone",
        },
    );
    text.line("os", system());
    text.line("arch_bits", usize::BITS);
    text.line("monotonic_clock", runtime::stopwatch::name(&instance.rate));
    let cores = usize::from(report.threads.cores);
    let on_epoll = instance.on_epoll.load(Ordering::Relaxed);
    let is_on_rings = on_epoll < cores;
    text.line(
        "multiplexing_api",
        if is_on_rings { "io_uring" } else { "epoll" },
    );
    text.line("atomicvar_api", "rust-core");
    text.line("gcc_version", "0.0.0");
    text.line("process_id", runtime::host::process_id())
        .gauge("redis_process_id");
    text.line("process_supervised", report.server.supervisor);
    text.line("run_id", &instance.run_id);
    text.line("tcp_port", settings.main_port());
    let since = since_epoch();
    text.line("server_time_usec", since.as_micros());
    let uptime = instance.started.elapsed().as_secs();
    text.line("uptime_in_seconds", uptime)
        .gauge("redis_uptime_in_seconds");
    let start = since.saturating_sub(instance.started.elapsed());
    text.sample(START, &[], start.as_secs());
    text.line("uptime_in_days", uptime / 86_400);
    text.line("hz", settings.advanced.hz);
    text.line("configured_hz", settings.advanced.hz);
    text.line("lru_clock", since.as_secs() & 0xff_ffff);
    text.line("executable", &instance.executable);
    let path = instance.source.path();
    text.line(
        "config_file",
        path.map(|path| path.display().to_string())
            .unwrap_or_default(),
    );
    // Always 0: Darter has no I/O threads in Redis's sense, as each core serves its own sockets.
    text.line("io_threads_active", 0)
        .gauge("redis_io_threads_active");
    text.line(
        "availability_zone",
        settings
            .general
            .availability_zone
            .clone()
            .unwrap_or_default(),
    );
    if let Some(millis) = report.server.shutdown_millis {
        text.line("shutdown_in_milliseconds", millis);
    }
    for (index, listener) in report.server.listeners.iter().enumerate() {
        text.line(&format!("listener{index}"), listener);
    }
    write_own(report, on_epoll, text);
}

/// Writes the lines that Redis does not have.
fn write_own(report: &Report, on_epoll: usize, text: &mut Text) {
    let server = &*report.server;
    let cores = usize::from(report.threads.cores);
    for (name, value) in &server.tls {
        let row = text.line(name, value);
        match name.as_str() {
            "tls_handshakes_completed" | "tls_handshakes_failed" => {
                row.counter(format_args!("darter_{name}_total"))
            }
            _ => row.gauge(format_args!("darter_{name}")),
        }
    }
    text.line("darter_version", identity::VERSION);
    let overriding = Vec::from_iter(report.settings.elsewhere.overriding());
    text.line("darter_config_overridden", overriding.join(","));
    let following = &report.storage.replication.following;
    text.line(INFO_FIELD, following.json_source(&report.settings).name());
    text.line("darter_cores", cores).gauge("darter_cores");
    text.line("darter_active_cores", server.active_cores)
        .gauge("darter_active_cores");
    text.line("darter_serving_cores", server.serving_cores)
        .gauge("darter_serving_cores");
    text.line("darter_holding_cores", server.holding_cores)
        .gauge("darter_holding_cores");
    let on_rings = cores - on_epoll;
    text.line(
        "darter_io_cores",
        format!("io_uring={on_rings},epoll={on_epoll}"),
    );
    text.sample(IO_CORES, &[("api", &"io_uring")], on_rings);
    text.sample(IO_CORES, &[("api", &"epoll")], on_epoll);
}

/// Name, release and architecture of the kernel.
fn system() -> String {
    let name = rustix::system::uname();
    let parts = [name.sysname(), name.release(), name.machine()];
    parts
        .map(|part| part.to_string_lossy().into_owned())
        .join(" ")
}
