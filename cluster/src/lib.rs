//! State shared by the nodes of a cluster. See README.md.

#![forbid(unsafe_code)]

pub mod bus;
pub mod client_modes;
pub mod commands;
pub mod definitions;
pub mod describe;
pub mod file;
pub mod forwarding;
pub mod machine;
pub mod nodes;
pub mod redirect;
pub mod routing;
pub mod script_slots;
pub mod slots;
pub mod view;
