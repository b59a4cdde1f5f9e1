//! The log of all writes: its progress on the way to the file, and the checks of commands that are read back from it.

pub mod horizon;
pub mod json_source;
pub mod pressure;
pub mod progress;
pub mod recorded;
pub mod replay;
