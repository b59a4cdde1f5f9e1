//! Health checks, metrics and the status page.

use super::PORT;
use super::network::Addresses;
use crate::value::Kind;

/// Largest number of open connections to `http-port`.
pub const MOST_CONNECTIONS: usize = 128;

topic! {
    /// Health checks, metrics and the status page.
    pub struct Http in http {
        /// TCP port for /healthz, /readyz, /metrics and the status page; 0 disables them.
        port: u16 = 0, "http-port", PORT, [IMMUTABLE | DARTER | LOCAL];
        /// Addresses of that port; by default those that `bind` has at the start.
        bind: Addresses = Addresses(Vec::new()), "http-bind", Kind::Special("address .."), [LIST | IMMUTABLE | DARTER | LOCAL];
        /// Host names under which browsers may open the status page, besides localhost and the machine's name; `*` allows all.
        hosts: Addresses = Addresses(Vec::new()), "http-hosts", Kind::Special("name .."), [LIST | DARTER];
        /// Requires the login of a user who may run INFO for /metrics.
        metrics_auth: bool = false, "http-metrics-auth", Kind::Switch, [DARTER];
    }
}
