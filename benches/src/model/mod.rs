//! A model of Darter on machines that are not at hand: a discrete-event simulation of cores that serve commands with one random
//! key. It does no I/O, and the same seed gives the same result.
//!
//! ```text
//!   client ──pipeline──> its core ──one message per owner and tick──> owners of the keys
//!   client <──replies─── its core <──────────one answer each────────── owners of the keys
//! ```
//!
//! The model counts steps ([`cost::Cost`]), and time passes by their prices. The prices come from measurements
//! ([`fit::prices`]). Ticks, batching and sleeps are no inputs: they follow from the rules in `core.rs`.
//!
//! Left out: variation of a step's price, memory bandwidth, limits of the network card,
//! waiting for another core's flush, and the kernel's preference for a thread that has just woken up.

mod core;
pub mod cost;
pub mod fit;
mod gathering;
mod scheduler;
pub mod simulation;
