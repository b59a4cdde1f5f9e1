//! A core's state of snapshots and of loading.

use super::decode::Decoding;
use super::flush::FlushReplies;
use super::save::Saving;
use super::walk::Walk;
use crate::core::context::CoreContext;

/// State of snapshots and of loading on one core.
#[derive(Default)]
pub(crate) struct CoreSnapshots {
    /// Snapshots that this core started and that are not finished.
    pub(super) saving: Vec<Saving>,
    /// Progress of the running snapshot on this core's shard.
    pub(super) walk: Option<Walk>,
    /// Batch of a loaded file that this core is decoding.
    pub(super) decoding: Option<Decoding>,
    /// Value of the shard's counter of FLUSHALLs when it was last checked for running snapshots.
    pub(super) flushes_seen: u64,
    /// True while the snapshot after a FLUSHALL waits for its turn. It also serves later ones.
    pub(super) is_flush_queued: bool,
    /// True while that snapshot runs.
    pub(super) is_saving_flush: bool,
    pub(super) flush_replies: FlushReplies,
    /// True while clients of this core wait for the end of a short load.
    pub(super) has_load_waits: bool,
    /// True if the walk or the load has more work at once.
    pub(super) has_more: bool,
}

impl CoreSnapshots {
    /// Notes that a client waits for the end of a short load.
    pub(super) fn await_load(&mut self) {
        self.has_load_waits = true;
    }

    /// True if this core has decoded a part of a batch.
    pub(crate) fn is_within_batch(&self) -> bool {
        self.decoding.is_some()
    }

    /// Saves or loads keys for one time slice.
    pub(super) fn run_slice(&mut self, context: &mut CoreContext) {
        let walks = context.engine.shard_ref().is_walking() && self.walk_for_snapshot(context);
        let kept = context.engine.shard_ref().bytes_for_snapshot();
        context
            .process
            .storage
            .saves
            .memory()
            .set_kept(context.me(), kept);
        self.has_more = self.decode_some(context) || walks;
        self.save_after_flush(context);
    }
}
