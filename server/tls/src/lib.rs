//! Certificates, keys, ciphers and session resumption: turns the `tls-*` parameters and their files
//! into configurations of rustls.
//!
//! A server loads [`Contexts`], and a tool a [`Connector`]. This crate knows no cores, threads or
//! sockets. The server runs the handshakes and decides when to renew; the runtime encrypts records.

mod certificates;
mod ciphers;
mod contexts;
mod explanation;
mod files;
mod identity;
mod openssl_rules;
mod resumption;
mod trust;
mod user_names;
mod verifiers;
mod x509;

use engine::time::{SteadyMillis, UnixMillis};

pub use certificates::{Certificates, WARNING_DAYS};
pub use contexts::{Connector, Contexts};
pub use explanation::{explain, io_error};
pub use user_names::user_names;

/// The caller's clocks. They are functions, because rustls resumes sessions in callbacks.
#[derive(Clone, Copy, Debug)]
pub struct Clocks {
    /// Decides if our own certificates are valid. rustls supplies the time for those of peers.
    pub unix: fn() -> UnixMillis,
    /// Decides if a session may still be resumed.
    pub steady: fn() -> SteadyMillis,
}
