//! Atomics that several cores use on the path of a request.
//!
//! In the product they are those of the standard library. With the feature `simulation` each access also tells a machine with
//! costs about its cache line. So a module enters that model by importing its atomics from here.

#[cfg(feature = "simulation")]
pub use crate::simulation::atomics::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, AtomicUsize};
#[cfg(not(feature = "simulation"))]
pub use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, AtomicUsize};
