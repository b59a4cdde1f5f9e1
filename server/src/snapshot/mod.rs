//! Snapshots that are written while the server runs, and loading of stored data. The crate `persistence` has the file formats;
//! this module divides the work among cores and threads. A snapshot contains the data as of one moment, the cut.
//!
//! ```text
//! initiating core ──> locks all keys ──> cut on every shard ──> each core walks its shard in slices ──> chunks
//!                                                                                                         │
//! initiating core <── outcome ── writer thread: header, chunks, end; fsync, rename, fsync <───────────────┘
//! ```

pub(crate) mod core_state;
pub mod decode;
pub(crate) mod flush;
pub(crate) mod gates;
pub(crate) mod refusal;
pub mod reload;
pub mod save;
pub(crate) mod save_points;
mod short_load;
pub mod walk;

use crate::core::limits::limits;
use crate::core::modules::Module;
use crate::core::process::Process;
use config::Settings;
use engine::time::SteadyMillis;
use storage::snapshot::load::Loader;

/// Saves and loads keys in time slices, and starts snapshots at save points.
pub(crate) const MODULE: Module = Module {
    background: |core| core.snapshot.run_slice(&mut core.context),
    periodic: |core| save_points::check_save_points(&mut core.context),
    before_clients: |core| {
        core.snapshot.end_load_waits(&mut core.context);
        core.snapshot.flush_replies.pass_on(&mut core.context);
    },
    has_work: |core| core.snapshot.has_more || core.snapshot.flush_replies.has_due(&core.context),
    deadline: |core| match core.snapshot.has_load_waits {
        true => Some(SteadyMillis(core.context.steady.0 + 1)),
        false => core.snapshot.next_walk(&core.context),
    },
    short_deadline: |core| core.snapshot.walk_rests_until(),
    is_needed: |core| !core.snapshot.saving.is_empty() || core.snapshot.has_more,
    reassigned: |core| save_points::publish_changes(&core.context),
    ..Module::IDLE
};

impl Process {
    /// This server as the destination of a load.
    pub(crate) fn loader<'l>(&'l self, settings: &'l Settings) -> Loader<'l> {
        Loader {
            storage: &self.storage,
            settings,
            limits: limits(settings),
            seed: self.seed,
            partitioning: self.partitioning(),
            holder: Box::new(|partition| self.balance.holder(partition)),
            libraries: &self.scripting.libraries,
            shape_bytes: &self.ledger.shape_bytes,
        }
    }
}
