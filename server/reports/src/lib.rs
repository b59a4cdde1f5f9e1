//! Reports on the server's state: INFO, metrics, warnings and the status page.
//!
//! ```text
//!   cores ── figures ──> info::Report ──┬──> sections of INFO, on the client's core
//!     │                                 └──> http: metrics, warnings, page, on the thread `darter-http`
//!     └── slow commands, hot keys ──> records ──> commands: SLOWLOG, HOTKEYS ..
//! ```
//! The only thread is that of [`http`]. This crate knows no cores or clients. It reads the shared state of `storage` and `tls`;
//! the server copies all other figures into plain structs.

pub mod commands;
pub mod http;
pub mod info;
pub mod instance;
pub mod records;
