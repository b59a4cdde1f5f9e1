//! Snapshots after FLUSHALL: an earlier one is cancelled, as its data is outdated. With save points (`save`) a new one replaces
//! the last file.

use super::core_state::CoreSnapshots;
use super::save::{begin_save, claim_snapshot};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use engine::order::ShardId;
use storage::snapshot::job::{Job, Purpose};

impl CoreSnapshots {
    /// Checks whether FLUSHALL ran on this shard since the last call, and replaces the snapshot if so.
    pub(super) fn save_after_flush(&mut self, context: &mut CoreContext) {
        let flushes = context.engine.shard_ref().flushes;
        if std::mem::replace(&mut self.flushes_seen, flushes) == flushes {
            return;
        }
        if context.process.storage.loading.is_under_way() {
            // The flush was a part of the load, and the files on disk include its effect.
            return;
        }
        // A running SAVE precedes the FLUSHALL in the order of all commands, so its client gets the file. A rewrite stays
        // valid, as the log after its base contains the FLUSHALL, but must not delay the new snapshot.
        let is_wanted = context.me() == ShardId(0) && !context.settings.snapshot.save.0.is_empty();
        let storage = &context.process.storage;
        if let Some(running) = storage.saves.running()
            && running.transfer.precedes_flush(context.me(), flushes)
        {
            match running.purpose {
                Purpose::Background | Purpose::Replicas | Purpose::Slots => {
                    running.transfer.give_up()
                }
                // With an AOF no start reads the snapshot, and repeated flushes would let no rewrite end.
                Purpose::Rewrite
                    if is_wanted
                        && !context.settings.append_only.appendonly
                        && !running.transfer.is_given_up() =>
                {
                    running.transfer.give_up();
                    storage.append_only.report().is_scheduled = true;
                }
                Purpose::Rewrite | Purpose::Foreground | Purpose::Final | Purpose::Reload => {}
            }
        }
        if is_wanted && !std::mem::replace(&mut self.is_flush_queued, true) {
            context.when_free(save_flushed);
        }
    }

    /// On core 0: true until the snapshot after the last FLUSHALL has ended.
    pub(crate) fn has_unsaved_flush(&mut self, context: &mut CoreContext) -> bool {
        self.save_after_flush(context);
        self.is_flush_queued || self.is_saving_flush
    }
}

fn save_flushed(core: &mut ServerCore) {
    let context = &mut core.context;
    let Ok(claim) = claim_snapshot(context, Purpose::Foreground) else {
        return context.when_free(save_flushed);
    };
    core.snapshot.is_flush_queued = false;
    core.snapshot.is_saving_flush = true;
    let job = Job::dump(Purpose::Foreground, &context.settings);
    let ended = |core: &mut ServerCore, _| core.snapshot.is_saving_flush = false;
    begin_save(context, claim, job, |_| (), ended);
}
