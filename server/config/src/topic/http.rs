//! Health checks, metrics and the status page.

use super::PORT;
use super::network::Addresses;
use crate::value::Kind;

topic! {
    /// Health checks, metrics and the status page.
    pub struct Http in http {
        /// TCP port for /healthz, /readyz, /metrics and the status page; 0 disables them. Specific to Darter.
        port: u16 = 0, "http-port", PORT, [IMMUTABLE | OWN];
        /// Addresses of that port; by default those that `bind` has at the start. Specific to Darter.
        bind: Addresses = Addresses(Vec::new()), "http-bind", Kind::Special("address .."), [MULTI | IMMUTABLE | OWN];
        /// Host names under which browsers may open the status page, besides localhost and the machine's name; `*` allows all.
        /// Specific to Darter.
        hosts: Addresses = Addresses(Vec::new()), "http-hosts", Kind::Special("name .."), [MULTI | OWN];
        /// Requires the login of a user who may run INFO for /metrics. Specific to Darter.
        metrics_auth: bool = false, "http-metrics-auth", Kind::Switch, [OWN];
    }
}
