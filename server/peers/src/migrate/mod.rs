//! The part of MIGRATE that faces the target server. The server dumps the keys before, and deletes them afterwards.

mod idle_links;
mod options;
mod target;

pub use idle_links::IdleLinks;
pub use options::{MOVED, MigrateOptions, find_keys};
pub use target::{Delivery, Parcel, deliver};
