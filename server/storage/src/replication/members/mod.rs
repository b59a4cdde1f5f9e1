//! A member of a group with `replicas-before-reply`: its shared state and its files. The rules are in [`replication::members`].

pub mod guests;
pub mod identity;
pub mod notes;
pub mod on_replica;
pub mod shared;
