//! Small collections, each packed in one allocation in Redis's own byte layout. A snapshot or DUMP copies the bytes
//! unchanged.

pub mod element;
pub mod intset;
pub mod listpack;
