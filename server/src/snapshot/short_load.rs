//! Short loads: at the start of a load clients wait instead of getting LOADING.
//!
//! Redis does not read from its clients while it loads the first megabytes of a file. Clients of a replica with little data
//! therefore don't expect LOADING when the replica loads a snapshot.

use super::core_state::CoreSnapshots;
use crate::core::context::CoreContext;
use crate::sessions::Hold;
use std::time::Duration;
use storage::snapshot::loading::Loading;

/// Duration of a load from which on clients get LOADING.
const MOMENT: Duration = Duration::from_millis(100);

/// The same until the load has read one batch of keys. A busy machine can make even an empty load outlast [`MOMENT`].
const WITH_LITTLE_DATA: Duration = Duration::from_secs(2);

/// True if clients get LOADING instead of waiting.
pub(super) fn is_long(loading: &Loading) -> bool {
    loading.has_lasted(match loading.progress() {
        0 => WITH_LITTLE_DATA,
        _ => MOMENT,
    })
}

impl CoreSnapshots {
    /// Resumes waiting clients when the load has ended, or has taken so long that they get LOADING.
    pub(super) fn end_load_waits(&mut self, context: &mut CoreContext) {
        let loading = &context.process.storage.loading;
        if self.has_load_waits && (!loading.is_under_way() || is_long(loading)) {
            self.has_load_waits = false;
            context.release_all(Hold::Load);
        }
    }
}
