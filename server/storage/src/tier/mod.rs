//! Values on a disk (`tier-dir`): the files, the threads that read and write them, and the figures of all cores.

pub mod file;
pub mod pool;
pub mod shared;
