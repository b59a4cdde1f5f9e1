//! Removes closed clients from the readers of keys. A client does not know the keys that it has read, so a key is checked whenever
//! its list of readers has to grow. Readers that closed long before that are left to the [limit](super::limit).

use crate::core::context::CoreContext;
use engine::shard::tracking::Origin;
use std::collections::HashSet;

/// At least this many closed readers are remembered.
const REMEMBERED: usize = 28_000;

/// Number of keys and readers after which a tick checks no further key.
const CHECKED_PER_TICK: usize = 10_000;

/// The tracking clients that have closed last.
#[derive(Debug, Default)]
pub(super) struct ClosedReaders {
    recent: HashSet<Origin, foldhash::fast::RandomState>,
    earlier: HashSet<Origin, foldhash::fast::RandomState>,
}

impl ClosedReaders {
    pub(super) fn add(&mut self, reader: Origin) {
        if self.recent.len() == REMEMBERED {
            self.earlier = std::mem::take(&mut self.recent);
        }
        self.recent.insert(reader);
    }
}

/// Checks some of the keys whose lists have grown.
#[cold]
pub(super) fn drop_closed_readers(context: &mut CoreContext) {
    let shared = &context.process.tracking;
    shared.addresses.read(context.me(), |addresses| {
        let closed = shared.closed.read();
        let is_closed =
            |reader: &Origin| closed.recent.contains(reader) || closed.earlier.contains(reader);
        // A client that has moved is still reached by its former origin.
        context
            .engine
            .shard()
            .tracking
            .thin_out(CHECKED_PER_TICK, |reader| {
                is_closed(reader) && !addresses.has(*reader)
            });
    });
}
