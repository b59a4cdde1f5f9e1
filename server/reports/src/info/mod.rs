//! INFO: each core reports its figures ([`metrics`]), and the core of the client adds them up and writes the selected sections.
//!
//! The rows of the sections also name their metrics for Prometheus, so that a figure has one source: see `text.rs`.

pub mod account;
pub mod audience;
pub mod budgets;
mod client_stats;
pub mod clients;
mod commands;
mod cores;
pub mod cpu;
mod error_codes;
pub(crate) mod families;
mod key_sizes;
mod keyspace;
mod memcached;
pub mod memory;
pub mod metrics;
mod modules;
pub(crate) mod other_sources;
mod persistence;
pub mod progress;
pub(crate) mod ratio;
mod replication;
mod search;
pub mod section;
mod sentinel;
pub mod server;
pub mod statistics;
pub mod stats;
mod text;
mod tiering;
pub mod usage;

use crate::instance::Instance;
use crate::records::Records;
use crate::records::client_stats::ClientStats;
use audience::Audience;
use cluster::describe::Overview;
use config::Settings;
use engine::command::table::CommandId;
use engine::time::{SteadyMillis, UnixMillis};
use families::Families;
use metrics::{CommandMetrics, CoreFigures, Metrics};
use runtime::threads::Threads;
use section::{SECTIONS, SENTINEL_SECTIONS, Section, Wanted};
use sentinel_protocol::SentinelInfo;
use std::cell::LazyCell;
use std::sync::Arc;
use storage::Storage;
use text::Text;
use usage::Usage;

/// Figures of the whole process, which are copied when they are first read. So a section costs nothing unless it is selected.
pub type OnDemand<T> = LazyCell<T, Box<dyn FnOnce() -> T + Send>>;

/// Data for all sections.
pub struct Report {
    /// Identity and start of the server.
    pub instance: Arc<Instance>,
    /// For the slow log.
    pub records: Arc<Records>,
    /// For the number of cores and the events of LATENCY.
    pub threads: Arc<Threads>,
    /// State of files, the tier and replication.
    pub storage: Arc<Storage>,
    /// The configuration.
    pub settings: Arc<Settings>,
    /// Time of the report.
    pub now: UnixMillis,
    /// The same time on the monotonic clock.
    pub steady: SteadyMillis,
    /// Figures by core, in the order of the cores.
    pub cores: Vec<CoreFigures>,
    /// Sum of all cores.
    pub sum: Metrics,
    /// Memory use of the process.
    pub usage: Usage,
    /// Set in Sentinel mode.
    pub sentinel: Option<SentinelInfo>,
    /// For the section Server.
    pub server: OnDemand<server::ServerFigures>,
    /// For the section Clients.
    pub clients: OnDemand<clients::ClientFigures>,
    /// For the section Memory.
    pub memory: OnDemand<memory::MemoryFigures>,
    /// For the section Stats.
    pub stats: OnDemand<stats::ProcessCounts>,
    /// Number of open cursors of FT.AGGREGATE.
    pub search_cursors: OnDemand<usize>,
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

    /// A copy of the loads, as cores wait for their lock. None without `client-stats`, or if the audience may not see them.
    pub(crate) fn client_stats(&self, audience: Audience) -> Option<ClientStats> {
        (self.settings.slow_log.client_stats && audience == Audience::ClientList)
            .then(|| self.records.client_stats.lock().clone())
    }

    /// Nanoseconds per unit of the meter's clock, in which times are recorded.
    pub(crate) fn nanos_per_unit(&self) -> f64 {
        self.instance.rate.nanos_per_unit()
    }

    fn sections(&self) -> &'static [Section] {
        match &self.sentinel {
            None => SECTIONS,
            Some(_) => SENTINEL_SECTIONS,
        }
    }

    /// Writes the selected sections in their order.
    pub fn text(&self, wanted: &Wanted) -> String {
        let mut text = Text::for_info(wanted.audience);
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
    pub(crate) fn families(&self, cluster: Option<&Overview>, audience: Audience) -> Families {
        let mut text = Text::for_metrics(audience);
        for section in self.sections() {
            (section.write)(self, &mut text);
        }
        other_sources::write(self, cluster, &mut text);
        text.into_families()
    }
}
