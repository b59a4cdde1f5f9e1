//! Short loads: during the first 100 ms of a load clients wait instead of getting LOADING.
//!
//! Redis does not read from its clients while it loads the first megabytes of a file. Clients of a replica with little data
//! therefore don't expect LOADING when the replica loads a snapshot.

use super::core_state::CoreSnapshots;
use crate::core::context::CoreContext;
use crate::sessions::Hold;
use std::time::Duration;

/// Duration of a load from which on clients get LOADING.
pub(super) const MOMENT: Duration = Duration::from_millis(100);

impl CoreSnapshots {
    /// Resumes waiting clients when the load has ended, or has taken so long that they get LOADING.
    pub(super) fn end_load_waits(&mut self, context: &mut CoreContext) {
        let loading = &context.process.loading;
        if self.has_load_waits && (!loading.is_under_way() || loading.has_lasted(MOMENT)) {
            self.has_load_waits = false;
            context.release_all(Hold::Load);
        }
    }
}
