//! Configuration of a Sentinel.

use data::ordered::OrderedMap;
use std::fmt;
use std::net::IpAddr;

use data::random::Random;
use data::time::SteadyMillis;

use super::context::{Context, Epoch, Failures, Options};
use super::names::Names;
use super::periods::Periods;
use super::saves::Saves;
use super::scripts::Scripts;
use super::state::Present;
use super::tilt::Tilt;

/// A line of a file: its number, and its words without the first one, `sentinel`.
pub type NumberedLine = (usize, Vec<Vec<u8>>);

/// Configuration of a Sentinel.
#[derive(Clone, Debug)]
pub struct Setup {
    /// `sentinel` lines of the configuration file.
    pub lines: Vec<NumberedLine>,
    /// Parameter `port`; 0 if there is none.
    pub port: u16,
    /// Parameter `requirepass`, for links to other Sentinels.
    pub requirepass: Option<Vec<u8>>,
    /// Local address of outgoing connections.
    pub bind_source: Option<IpAddr>,
    /// Seed of random numbers. The identifier of a new Sentinel depends on it, so it must be unpredictable.
    pub seed: u64,
    /// Parameter `loglevel`.
    pub log_level: String,
    /// Checks if a path is that of an executable file. Scripts are checked when they are configured.
    pub is_executable: fn(&str) -> bool,
}

impl Default for Setup {
    /// Port 26379, no groups, and every script is accepted.
    fn default() -> Self {
        Setup {
            lines: Vec::new(),
            port: 26379,
            requirepass: None,
            bind_source: None,
            seed: 0,
            log_level: "notice".to_owned(),
            is_executable: |_| true,
        }
    }
}

impl Setup {
    /// Initial state without groups, with a random id.
    pub(super) fn context(&self, now: SteadyMillis) -> Context {
        let mut random = Random::new(self.seed);
        let id: String = (0..3)
            .map(|_| format!("{:016x}", random.next_u64()))
            .collect();
        Context {
            now,
            input_lag: 0,
            out: Vec::new(),
            random,
            id: id[..40].to_owned(),
            is_id_saved: false,
            epoch: Epoch::default(),
            options: Options::default(),
            periods: Periods::default(),
            names: Names::default(),
            saves: Saves::default(),
            scripts: Scripts::default(),
            tilt: Tilt::new(now),
            failures: Failures::default(),
            port: self.port,
            requirepass: self.requirepass.clone().filter(|word| !word.is_empty()),
            source: self.bind_source,
            log_level: self.log_level.clone(),
            is_executable: self.is_executable,
            present: Present::new(),
            links: OrderedMap::new(),
            last_link: 0,
            last_server: 0,
        }
    }
}

/// An error in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigFault {
    /// Number of the line.
    pub line: usize,
    /// Reason for the log.
    pub why: String,
}

impl fmt::Display for ConfigFault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.why)
    }
}

impl std::error::Error for ConfigFault {}
