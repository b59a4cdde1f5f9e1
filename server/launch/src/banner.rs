//! Log messages during the start. Scripts and test suites for Redis wait for these texts.

use crate::logging;
use config::Settings;
use config::identity::VERSION;
use config::load::Loaded;
use config::topic::general::LogFormat;
use std::io::IsTerminal;

/// Logs the version and the configuration, once the configuration is loaded.
pub fn announce(loaded: &Loaded, configured: bool) {
    tracing::info!("oO0OoO0OoO0Oo Darter is starting oO0OoO0OoO0Oo");
    let (bits, pid) = (usize::BITS, runtime::host::process_id());
    tracing::info!(
        "Darter version={VERSION}, compatible with Redis {}, bits={bits}, pid={pid}, just started",
        config::identity::redis_version()
    );
    if configured {
        tracing::info!("Configuration loaded");
    } else {
        tracing::warn!("Warning: no config file specified, using the default config.");
    }
    for note in &loaded.notes {
        tracing::warn!("{note}");
    }
}

/// Shows the logo if the log is a terminal, otherwise one line with the same data.
pub fn show_logo(settings: &Settings, cores: usize, is_sentinel: bool) {
    let mode = match (is_sentinel, settings.cluster.enabled) {
        (true, _) => "sentinel",
        (false, true) => "cluster",
        (false, false) => "standalone",
    };
    let port = settings.main_port();
    let watched = settings.general.logfile.is_empty() && std::io::stdout().is_terminal();
    let is_for_people = settings.general.log_format == LogFormat::Legacy;
    if is_for_people && (settings.general.always_show_logo || watched) {
        logging::raw(&logo(mode, port, cores, runtime::host::process_id()));
    } else {
        tracing::info!("Running mode={mode}, port={port}.");
    }
}

fn logo(mode: &str, port: u16, cores: usize, pid: u32) -> String {
    format!(
        r"
      __      __
   __/  \    /  \__      Darter {VERSION} ({} bit), compatible with Redis
  (__    \  /    __)
     \____\/____/        Running in {mode} mode
  ========()=======>>    Port: {port}
      ____/\____         Cores: {cores}
     (__ /  \ __)        PID: {pid}

",
        usize::BITS
    )
}

/// Logs that the server is about to load its data.
pub fn server_initialized() {
    if !runtime::allocator::has_fine_size_classes() {
        tracing::warn!(
            "This binary was built without JEMALLOC_SYS_WITH_LG_QUANTUM=3, so small values take up to 8 bytes more. Build it in a \
             clone of the repository, or set that variable for `cargo install --git`"
        );
    }
    tracing::info!("Server initialized");
}

/// Logs the number of cores and their network driver. `on_epoll` of them use epoll, the others io_uring.
pub fn cores_running(cores: u16, on_epoll: usize) {
    let network = match on_epoll {
        0 => "io_uring",
        _ if on_epoll == usize::from(cores) => "epoll",
        _ => "io_uring and epoll",
    };
    tracing::info!(cores, network, "Cores: {cores}, network driver: {network}");
}

/// Logs that a listener accepts connections.
pub fn ready(name: &str) {
    tracing::info!("Ready to accept connections {name}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_logo_shows_the_process_id_after_a_blank() {
        let logo = logo("cluster", 7000, 4, 4711);
        assert!(logo.contains(" PID: 4711\n"), "{logo}");
        assert!(
            logo.contains("cluster mode")
                && logo.contains("Port: 7000")
                && logo.contains("Cores: 4"),
            "{logo}"
        );
        assert!(logo.ends_with("\n\n"));
    }
}
