//! `http-port`: health checks, metrics and the status page, on a thread that exists only if the port is set.
//!
//! ```text
//!   sockets <──> HTTP thread ── requests ──> core 0 <──> all cores
//!                   │    ^──── answers ────────┘
//!                   └──<──> bus thread, in a cluster
//! ```
//!
//! Invariants:
//! - Probes read shared state only, so they are answered while a core is busy or hangs.
//! - Cores only copy their figures. The thread formats them, once for all requests that wait.
//! - At most one report and one reading are being collected, however many requests arrive.

pub(crate) mod access;
mod analysis;
mod exchange;
mod history;
mod incidents;
mod page;
mod probes;
mod readable;
mod request;
mod response;
mod routes;
mod service;
mod stalls;
mod status;
mod warnings;

pub use analysis::traffic::{ClientTraffic, CoreTraffic, KeySampler, KeyUse};
pub use exchange::{Answer, Answers, Exchange, Figures};
pub use history::{CoreReading, Readings};
pub use probes::{Turn, Vitals};
pub use service::{Sources, start};
pub use stalls::{CoreWaits, Stall, WaitingClient};
