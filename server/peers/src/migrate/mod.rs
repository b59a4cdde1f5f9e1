//! The part of MIGRATE that needs no core: its arguments, the client for the target server, and the list of blocked keys.

mod idle_links;
mod options;
mod target;
pub mod write_blocks;

pub use idle_links::IdleLinks;
pub use options::{MOVED, MigrateOptions, find_keys};
pub use target::{Delivery, Parcel, deliver};
