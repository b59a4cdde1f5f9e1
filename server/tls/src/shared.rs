//! The state of TLS that the threads of a server share.

use std::sync::atomic::Ordering;

use crate::handshakes::Handshakes;
use crate::{Arrivals, Certificates, FailureLog};

/// State that all threads share.
pub struct SharedTls {
    /// The current certificates.
    pub certificates: Certificates,
    pub(crate) handshakes: Handshakes,
    /// Clients whose handshake is over.
    pub arrivals: Arrivals,
    /// Logs failures without repetitions.
    pub failures: FailureLog,
}

impl SharedTls {
    /// Creates the state of a server with `cores` cores.
    pub fn new(cores: u16, certificates: Certificates) -> Self {
        SharedTls {
            certificates,
            handshakes: Handshakes::new(cores),
            arrivals: Arrivals::new(cores),
            failures: FailureLog::default(),
        }
    }

    /// Sets the number of handshakes that may wait. Beyond it the oldest one ends.
    pub fn set_room_for_handshakes(&self, room: usize) {
        self.handshakes.room.store(room, Ordering::Relaxed);
    }

    /// The fields of INFO; none without TLS.
    pub fn figures(&self) -> Vec<(String, i64)> {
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
