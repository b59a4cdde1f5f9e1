//! INFO: each core reports its figures ([`metrics`]), and the core of the client adds them up and writes the selected sections.
//!
//! The rows of the sections also name their metrics for Prometheus, so that a figure has one source: see `text.rs`.

pub mod metrics;
pub mod ratio;
pub mod section;
pub mod statistics;
pub mod stats;
pub mod usage;

pub(crate) mod budgets;
mod clients;
pub(crate) mod collect;
mod commands;
mod cores;
pub(crate) mod cpu;
pub(crate) mod families;
mod key_sizes;
mod keyspace;
mod memcached;
mod memory;
mod modules;
mod other_sources;
mod persistence;
mod replication;
mod search;
mod sentinel;
mod server;
mod text;
mod tiering;

use std::sync::Arc;

use crate::core::process::Process;
use cluster::describe::Overview;
use config::Settings;
use engine::command::table::CommandId;
use engine::time::{SteadyMillis, UnixMillis};
use families::Families;
use metrics::{CommandMetrics, CoreFigures, Metrics};
use section::{SECTIONS, SENTINEL_SECTIONS, Section, Wanted};
use text::Text;
use usage::Usage;

/// Data for all sections.
pub(crate) struct Report {
    pub(crate) process: Arc<Process>,
    pub(crate) settings: Arc<Settings>,
    pub(crate) now: UnixMillis,
    pub(crate) steady: SteadyMillis,
    /// Descriptions of the active listeners.
    listeners: Vec<String>,
    /// Figures by core, in the order of the cores.
    pub(crate) cores: Vec<CoreFigures>,
    /// Sum of all cores.
    pub(crate) sum: Metrics,
    pub(crate) usage: Usage,
    /// Set in Sentinel mode.
    pub(crate) sentinel: Option<crate::sentinel::core_state::SentinelInfo>,
}

impl Report {
    /// Commands that were called or refused, with the counts and times of all cores.
    pub(crate) fn used_commands(&self) -> impl Iterator<Item = (CommandId, &CommandMetrics)> {
        self.sum
            .commands
            .iter()
            .map(|(id, metrics)| (*id, metrics))
            .filter(|(_, metrics)| metrics.is_used())
    }

    /// Nanoseconds per unit of the meter's clock, in which times are recorded.
    pub(crate) fn nanos_per_unit(&self) -> f64 {
        self.process.rate.nanos_per_unit()
    }

    /// Converts a time from units of the meter's clock to microseconds.
    fn micros(&self, units: u64) -> u64 {
        (units as f64 * self.nanos_per_unit() / 1000.0) as u64
    }

    fn sections(&self) -> &'static [Section] {
        match &self.sentinel {
            None => SECTIONS,
            Some(_) => SENTINEL_SECTIONS,
        }
    }

    /// Writes the selected sections in their order.
    pub(crate) fn text(&self, wanted: &Wanted) -> String {
        let mut text = Text::for_info();
        for section in self
            .sections()
            .iter()
            .filter(|section| wanted.holds(section))
        {
            text.heading(section.title);
            (section.write)(self, &mut text);
        }
        text.into_lines()
    }

    /// The metrics of all sections, and those that redis_exporter gets from other commands.
    pub(crate) fn families(&self, cluster: Option<&Overview>) -> Families {
        let mut text = Text::for_metrics();
        for section in self.sections() {
            (section.write)(self, &mut text);
        }
        other_sources::write(self, cluster, &mut text);
        text.into_families()
    }
}
