//! Certificates, keys, ciphers and session resumption: turns the `tls-*` parameters and their files
//! into configurations of rustls.
//!
//! ```text
//!   parameters, files ──> Contexts ──> Certificates ─┬─> a session for each outgoing connection
//!             renewal ───────┘                       └─> handshake threads ──> cores, cluster bus
//! ```
//!
//! A server has a [`SharedTls`], and a tool a [`Connector`]. The only threads are those of [`begin_handshake`]; a renewal runs on a
//! worker. This crate knows no clients or commands. The runtime encrypts records, so other code sees plain bytes.
//!
//! Invariant: a connection that should be encrypted fails if it gets no session.

mod arrivals;
mod certificates;
mod ciphers;
mod contexts;
mod explanation;
mod failures;
mod files;
mod handshakes;
mod identity;
mod openssl_rules;
mod resumption;
mod shared;
mod trust;
mod user_names;
mod verifiers;
mod x509;

pub use arrivals::Arrivals;
pub use certificates::{Certificates, WARNING_DAYS};
pub use contexts::{Connector, Contexts};
pub use explanation::{explain, io_error};
pub use failures::FailureLog;
pub use handshakes::{Arrival, Destination, begin_handshake};
pub use shared::SharedTls;
pub use user_names::user_names;
