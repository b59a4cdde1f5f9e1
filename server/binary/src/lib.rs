//! The steps from the command line to the end of a server or a Sentinel. The binary and the simulation of groups both take them.

pub mod serve;
pub mod start;
