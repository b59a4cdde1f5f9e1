//! `# Server`.

use super::families::{Family, gauge};
use super::{Report, Text};
use crate::launch::supervised::Supervisor;
use config::identity;
use runtime::clock::since_epoch;
use std::sync::atomic::Ordering;

const START: Family = gauge("redis_start_time_seconds", "Unix time of the start.");
const IO_CORES: Family = gauge("darter_io_cores", "Cores by their interface for sockets.");

pub(super) fn write(report: &Report, text: &mut Text) {
    let (process, settings) = (&report.process, &report.settings);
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
    text.line("monotonic_clock", runtime::stopwatch::name(&process.rate));
    let cores = usize::from(process.threads.cores);
    let on_epoll = process.on_epoll.load(Ordering::Relaxed);
    let is_on_rings = on_epoll < cores;
    text.line(
        "multiplexing_api",
        if is_on_rings { "io_uring" } else { "epoll" },
    );
    text.line("atomicvar_api", "rust-core");
    text.line("gcc_version", "0.0.0");
    text.line("process_id", std::process::id())
        .gauge("redis_process_id");
    text.line("process_supervised", supervisor(report));
    text.line("run_id", &process.run_id);
    text.line("tcp_port", settings.main_port());
    let since = since_epoch();
    text.line("server_time_usec", since.as_micros());
    let uptime = process.started.elapsed().as_secs();
    text.line("uptime_in_seconds", uptime)
        .gauge("redis_uptime_in_seconds");
    let start = since.saturating_sub(process.started.elapsed());
    text.sample(START, &[], start.as_secs());
    text.line("uptime_in_days", uptime / 86_400);
    text.line("hz", settings.advanced.hz);
    text.line("configured_hz", settings.advanced.hz);
    text.line("lru_clock", since.as_secs() & 0xff_ffff);
    text.line("executable", &process.executable);
    let path = process.source.path();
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
    if let Some(millis) = process.shutdown.remaining(report.steady) {
        text.line("shutdown_in_milliseconds", millis);
    }
    for (index, listener) in report.listeners.iter().enumerate() {
        text.line(&format!("listener{index}"), listener);
    }
    write_own(report, on_epoll, text);
}

/// Writes the lines that Redis does not have.
fn write_own(report: &Report, on_epoll: usize, text: &mut Text) {
    let process = &report.process;
    let cores = usize::from(process.threads.cores);
    for (name, value) in process.tls.figures() {
        let row = text.line(&name, value);
        match &*name {
            "tls_handshakes_completed" | "tls_handshakes_failed" => {
                row.counter(format_args!("darter_{name}_total"))
            }
            _ => row.gauge(format_args!("darter_{name}")),
        }
    }
    text.line("darter_version", identity::VERSION);
    let json_source = report
        .process
        .replication
        .following
        .json_source(&report.settings);
    text.line(crate::log::json_source::INFO_FIELD, json_source.name());
    text.line("darter_cores", cores).gauge("darter_cores");
    let layout = process.balance.layout().clone();
    text.line("darter_active_cores", layout.active.len())
        .gauge("darter_active_cores");
    text.line("darter_local_client_cores", layout.serving.len())
        .gauge("darter_serving_cores");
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

fn supervisor(report: &Report) -> &'static str {
    match Supervisor::detect(report.settings.general.supervised) {
        Supervisor::Absent => "no",
        Supervisor::Upstart => "upstart",
        Supervisor::Systemd(_) => "systemd",
    }
}
