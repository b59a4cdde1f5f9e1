//! One index for all cores.
//!
//! ```text
//!   a write on any shard ──> Feed ──> inbox ──> any core applies a batch ──> Contents <── queries of all cores
//!                     of its partition    by position      under the write lock              under the read lock
//! ```
//!
//! A write only copies the indexed values of its key into the inbox, and never waits for a query. A query first
//! applies the updates that were there at its start. Each lock is held for one step, and awaited for about two.
//!
//! An update has the **position** of its command in the order among cores. A position is **settled** once all shards
//! have finished all commands up to it.
//!
//! Invariants:
//! - The updates of one key are applied in the order of its writes.
//! - Outside transactions, a [read view](read_view) has all updates of a transaction or script, or none.
//! - A core holds the lock of at most one index, and reads no clock while it does.

mod feed;
mod inbox;
mod index;
mod linker;
mod read_view;
mod registry;
mod scans;
mod totals;

pub use feed::{Feed, Write};
pub use index::{Access, KeysToDelete, Patience, SharedIndex};
pub(crate) use index::{Delay, Reading};
pub(crate) use read_view::{Beginning, Keeping, OpenView, Original, ReadView, TOO_MANY_CHANGES};
pub use read_view::{Keepers, KeyVersion, MAX_COPY_BYTES};
pub use registry::{DefragPass, Edition, GraphExport, Registry};
pub use totals::Counts;
pub(crate) use totals::EarlierWrites;
