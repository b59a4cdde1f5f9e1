//! Snapshots after FLUSHALL: a running one is cancelled, as its data is outdated. With save points (`save`) a new one replaces
//! the last file.

use super::core_state::CoreSnapshots;
use super::save::{begin_save, claim_when_free};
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
        // valid, as the log after its base contains the FLUSHALL.
        let is_wanted = |it| matches!(it, Purpose::Rewrite | Purpose::Foreground);
        context.process.storage.saves.give_up(|it| !is_wanted(it));
        if context.me() == ShardId(0) && !context.settings.snapshot.save.0.is_empty() {
            claim_when_free(context, Purpose::Foreground, |context, claim| {
                let job = Job::dump(Purpose::Foreground, &context.settings);
                begin_save(context, claim, job, |_| (), |_, _| ());
            });
        }
    }
}
