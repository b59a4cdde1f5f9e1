//! Handshakes of TLS, and the renewal of certificates. The crate `tls` reads the certificates, and
//! [`runtime::net`] encrypts the records, so other modules see plain bytes.
//!
//! ```text
//!   parameters, files ──> Contexts ──> Certificates ─┬─> a session for each outgoing connection
//!             renewal ───────┘                       └─> handshake threads ──> cores, cluster bus
//! ```
//!
//! Invariant: a connection that should be encrypted fails if it gets no session.

pub(crate) mod arrivals;
pub(crate) mod failures;
pub(crate) mod handshakes;
// MOVED
pub(crate) use tls as renewal;

use crate::core::modules::Module;
use engine::order::ShardId;
use std::sync::atomic::Ordering;

// MOVED
pub(crate) use tls::Certificates;

/// State that all threads share.
pub(crate) struct SharedTls {
    pub(crate) certificates: Certificates,
    pub(crate) handshakes: handshakes::Handshakes,
    pub(crate) arrivals: arrivals::Arrivals,
    pub(crate) failures: failures::FailureLog,
}

impl SharedTls {
    /// Creates the state of a server without certificates.
    pub(crate) fn new(cores: u16) -> Self {
        SharedTls {
            certificates: Certificates::default(),
            handshakes: handshakes::Handshakes::new(cores),
            arrivals: arrivals::Arrivals::new(cores),
            failures: failures::FailureLog::default(),
        }
    }

    /// The fields of INFO; none without TLS.
    pub(crate) fn figures(&self) -> Vec<(String, i64)> {
        let expiries = self.certificates.remaining().into_iter();
        let mut figures: Vec<_> = expiries
            .map(|(name, seconds)| (format!("tls_{name}_cert_expires_in_seconds"), seconds))
            .collect();
        if !figures.is_empty() {
            figures.push((
                "tls_last_reload_failed".into(),
                self.certificates.has_renewal_failed().into(),
            ));
            let counts = [
                ("waiting", &self.handshakes.waiting),
                ("completed", &self.handshakes.completed),
                ("failed", &self.handshakes.failed),
            ];
            figures.extend(counts.map(|(name, count)| {
                (
                    format!("tls_handshakes_{name}"),
                    count.load(Ordering::Relaxed) as i64,
                )
            }));
        }
        figures
    }
}

/// Renews the certificates when their files change.
pub(crate) const MODULE: Module = Module {
    periodic: |core| {
        let context = &core.context;
        if context.me() == ShardId(0) {
            let certificates = &context.process.tls.certificates;
            certificates.check_if_due(&context.settings, &context.process.threads);
        }
    },
    ..Module::IDLE
};
