//! INFO: each core reports its figures ([`metrics`]), and the core of the client adds them up and writes the selected sections.

pub mod metrics;
pub mod ratio;
pub mod section;
pub mod statistics;
pub mod stats;
pub mod usage;

mod clients;
pub(crate) mod collect;
mod commands;
mod cores;
mod cpu;
mod keyspace;
mod memory;
mod persistence;
mod replication;
mod server;

use std::fmt::Write as _;
use std::sync::Arc;

use crate::config::Settings;
use crate::core::process::Process;
use engine::command::table::CommandId;
use engine::time::{SteadyMillis, UnixMillis};
use metrics::{CommandMetrics, Metrics};
use section::{SECTIONS, SENTINEL_SECTIONS, Wanted};
use usage::Usage;

/// Data for all sections.
pub(crate) struct Report {
    process: Arc<Process>,
    settings: Arc<Settings>,
    now: UnixMillis,
    steady: SteadyMillis,
    /// Descriptions of the active listeners.
    listeners: Vec<String>,
    /// Figures by core, in the order of the cores.
    cores: Vec<Metrics>,
    /// Sum of all cores.
    sum: Metrics,
    usage: Usage,
    /// Set in Sentinel mode.
    sentinel: Option<crate::sentinel::core_state::SentinelInfo>,
}

impl Report {
    /// Commands that were called or refused, with the counts and times of all cores.
    pub(crate) fn used_commands(&self) -> Vec<(CommandId, CommandMetrics)> {
        commands::used(self)
    }

    /// Nanoseconds per unit of the meter's clock, in which times are recorded.
    pub(crate) fn nanos_per_unit(&self) -> f64 {
        self.process.rate.nanos_per_unit()
    }

    /// Converts a time from units of the meter's clock to microseconds.
    fn micros(&self, units: u64) -> u64 {
        (units as f64 * self.nanos_per_unit() / 1000.0) as u64
    }

    /// Writes the selected sections in their order.
    pub(crate) fn text(&self, wanted: &Wanted) -> String {
        let mut text = Text(String::with_capacity(8 << 10));
        let sections = match &self.sentinel {
            None => SECTIONS,
            Some(_) => SENTINEL_SECTIONS,
        };
        for section in sections.iter().filter(|section| wanted.holds(section)) {
            if !text.0.is_empty() {
                text.0.push_str("\r\n");
            }
            let _ = write!(text.0, "# {}\r\n", section.title);
            (section.write)(self, &mut text);
        }
        text.0
    }
}

/// Buffer for the lines of INFO.
pub(crate) struct Text(String);

impl Text {
    /// Adds `name:value`.
    fn line(&mut self, name: &str, value: impl std::fmt::Display) {
        let _ = write!(self.0, "{name}:{value}\r\n");
    }

    /// Adds a number of bytes, and a second line with it in readable form.
    fn bytes(&mut self, name: &str, bytes: usize) {
        self.line(name, bytes);
        let _ = write!(self.0, "{name}_human:{}\r\n", ratio::human(bytes as u64));
    }

    /// Adds a boolean as 1 or 0.
    fn switch(&mut self, name: &str, is_on: bool) {
        self.line(name, u8::from(is_on));
    }

    /// Adds each name with the value 0, for features that the server does not have.
    fn zeros(&mut self, names: &[&str]) {
        names.iter().for_each(|name| self.line(name, 0));
    }
}
