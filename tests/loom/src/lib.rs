//! Checks all interleavings of the mesh's own sources, with loom in place of the standard library's atomics:
//!
//! ```text
//! RUSTFLAGS="--cfg loom" cargo test -p darter-loom --target-dir target/loom
//! ```
//!
//! This is a separate crate because most dependencies of the server do not build with `--cfg loom`. Without that flag the crate
//! is empty.

#[cfg(loom)]
#[path = "../../../server/runtime/src/mesh/mod.rs"]
pub mod mesh;

#[cfg(all(loom, test))]
mod order;
#[cfg(all(loom, test))]
mod sleep;
