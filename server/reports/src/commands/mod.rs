//! Commands that show the records or a report, and parts of such commands that need no core.

pub mod client_filter;
pub mod hot_keys;
pub mod latency;
pub mod lolwut;
pub mod memory;
pub mod slow_log;

use crate::info::Report;
use crate::info::section::Detail;
use crate::records::Records;
use config::Settings;
use engine::command::args::Args;
use engine::command::spec::{HandlerKind, SessionHandler};
use engine::resp::reply::ReplyWriter;
use engine::session::Done;
use engine::time::UnixMillis;
use runtime::threads::Threads;

/// Tips of commands whose replies a cluster client has to combine from all shards.
pub const OF_ALL_SHARDS: &[&str] = &[
    "nondeterministic_output",
    "request_policy:all_shards",
    "response_policy:special",
];

/// The state that a command on the records uses.
pub struct RecordsCall<'a> {
    /// The records.
    pub records: &'a Records,
    /// For the events of LATENCY.
    pub threads: &'a Threads,
    /// The configuration.
    pub settings: &'a Settings,
    /// Time of the command.
    pub now: UnixMillis,
}

/// Handler of such a command.
pub struct OnRecords(pub fn(&RecordsCall<'_>, &Args<'_>, &mut ReplyWriter<'_>) -> Done);

impl SessionHandler for OnRecords {
    fn kind(&self) -> HandlerKind {
        HandlerKind::OnRecords
    }
}

/// Handler that runs when the server has collected the figures of all cores.
pub struct OnReport {
    /// The figures that it needs from each core.
    pub detail: Detail,
    /// Writes the reply.
    pub write: fn(&Report, &Args<'_>, &mut ReplyWriter<'_>),
}

impl SessionHandler for OnReport {
    fn kind(&self) -> HandlerKind {
        HandlerKind::OnReport
    }
}
