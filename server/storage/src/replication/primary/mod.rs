//! The data that a primary sends to a replica ahead of its stream.

pub mod dropped;
pub mod from_files;
pub mod link;
pub mod pipe;
