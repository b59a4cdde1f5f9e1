//! The RDB format of Redis, used by snapshots and DUMP.
//!
//! Invariant: decoding never panics on any input. It returns a value or a [`Fault`] with its position, and allocates at most a
//! small multiple of the input's size.

pub mod comparison;
pub mod crc64;
pub(crate) mod dragonfly;
pub mod fault;
pub mod format;
pub mod functions_payload;
mod long_string;
pub mod lzf;
pub mod payload;
pub mod reader;
pub mod skip;
pub mod values;
pub mod writer;
mod ziplist;
mod zipmap;

pub use fault::{Fault, FaultKind};
