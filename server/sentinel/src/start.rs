//! Prepares a Sentinel before its core starts, so that errors in the configuration end the start with a clear message.

use crate::overlay;
use crate::state_file::StateFile;
use acl::start::password;
use config::Settings;
use config::directive::Directive;
use config::load::{Loaded, Source};
use config::value::Value;
use runtime::clock::steady_now;
use runtime::random::random_bytes;
use rustix::fs::{Access, access};
use sentinel_protocol::{Sentinel, Setup};
use std::path::Path;

/// A Sentinel that is ready to run.
#[derive(Debug)]
pub struct Prepared {
    pub(crate) machine: Sentinel,
    pub(crate) file: StateFile,
    /// The `sentinel` lines of all sources.
    pub(crate) lines: Vec<Directive>,
    /// Parameters as the configuration file has them.
    pub(crate) written: Settings,
}

/// Reads the `sentinel` lines of the configuration, and checks that the state can be saved. Relative paths refer to the working
/// directory, which must be the parameter `dir`.
///
/// # Errors
/// The final message for the operator.
pub fn prepare(loaded: &Loaded) -> Result<Prepared, String> {
    let path = match &loaded.source {
        Source::Redis(path) => path,
        Source::Nowhere => {
            return Err(
                "Sentinel needs a configuration file, in which it saves its state: darter FILE --sentinel"
                    .into(),
            );
        }
        Source::Toml(path) => {
            return Err(format!(
                "Sentinel needs a file in the format of sentinel.conf, but {} is in TOML",
                path.display()
            ));
        }
    };
    let settings = &loaded.settings;
    if settings.replication.with_sentinel.is_some() {
        return Err(
            "with-sentinel is for servers: remove it from the Sentinel's configuration".into(),
        );
    }
    check_ports(settings)?;
    let written = overlay::join_flags(&loaded.deferred.sentinel);
    let (file, lines) = StateFile::open(path, settings, &written)?;
    let source = settings.network.bind_source_addr.as_ref();
    let setup = Setup {
        lines: numbered(&lines),
        port: settings.replication_port(),
        requirepass: password(settings).map(<[u8]>::to_vec),
        bind_source: source.and_then(|source| source.to_string().parse().ok()),
        seed: random_bytes().map(u64::from_ne_bytes)?,
        log_level: String::from_utf8_lossy(&settings.general.loglevel.show()).into_owned(),
        is_executable,
    };
    let mut machine =
        Sentinel::new(setup, steady_now()).map_err(|fault| match lines.get(fault.line) {
            Some(line) => line.refused(fault.why).to_string(),
            None => fault.why,
        })?;
    if file.has_separate_state() {
        // A change that an edit has overridden must leave the state, or it would count again when the edit is undone.
        machine.schedule_save();
    }
    Ok(Prepared {
        machine,
        file,
        lines,
        written: settings.clone(),
    })
}

/// Sentinels connect to each other as `tls-replication` says, so each needs a port of that kind.
fn check_ports(settings: &Settings) -> Result<(), String> {
    match (settings.tls.replication, settings.network.port, settings.tls.port) {
        (false, 0, 1..) => return Err("A Sentinel with only a TLS port needs tls-replication yes: other Sentinels could not reach it".into()),
        (true, _, 0) => tracing::warn!("This Sentinel has tls-replication but no tls-port: other Sentinels with that setting can't reach it"),
        _ => {}
    }
    Ok(())
}

/// Parameters of a Sentinel's core: it has no data, so it saves, loads, replicates and evicts nothing.
pub fn core_settings(written: &Settings) -> Settings {
    let mut settings = written.clone();
    settings.threads.cores = 1;
    settings.snapshot.save.0.clear();
    settings.append_only.appendonly = false;
    settings.replication.replicaof = None;
    settings.cluster.enabled = false;
    settings.cluster.emulated = false;
    settings.memory.maxmemory = Default::default();
    settings
}

/// Numbers lines by their index, by which a fault is traced back to its line.
fn numbered(lines: &[Directive]) -> Vec<(usize, Vec<Vec<u8>>)> {
    let words = lines.iter().map(|line| line.words.clone());
    words.enumerate().collect()
}

fn is_executable(path: &str) -> bool {
    Path::new(path).is_file() && access(path, Access::EXEC_OK).is_ok()
}
