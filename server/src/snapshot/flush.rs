//! Snapshots after FLUSHALL: an earlier one is cancelled, as its data is outdated. With save points (`save`) a new one replaces
//! the last file, and the reply waits for it. So does the reply of an EXEC or script that has called FLUSHALL.

use super::core_state::CoreSnapshots;
use super::save::{begin_save, claim_snapshot};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use engine::command::table::CommandId;
use engine::order::ShardId;
use engine::order::block::Client;
use runtime::net::ConnId;
use storage::aof::state::Phase;
use storage::snapshot::job::{Job, Purpose};

/// The withheld place of a FLUSHALL, or of its EXEC or script, in a client's pipeline.
#[derive(Clone, Copy)]
struct Fence {
    core: ShardId,
    client: Client,
}

impl Fence {
    fn has_flush_ended(self, context: &CoreContext) -> bool {
        let connection = context
            .connections
            .get(ConnId::from_bits(self.client.connection));
        connection.is_none_or(|connection| !connection.pipeline.awaits_withheld(self.client.place))
    }

    /// On core 0, after the FLUSHALL has run.
    fn await_snapshot(self, core: &mut ServerCore) {
        let snapshots = &mut core.snapshot;
        if !snapshots.has_unsaved_flush(&mut core.context) {
            self.open(&mut core.context);
        } else if snapshots.is_flush_queued {
            snapshots.flush_replies.queued.push(self);
        } else {
            snapshots.flush_replies.saving.push(self);
        }
    }

    fn open(self, context: &mut CoreContext) {
        context.tell_unless_parked(self.core, move |core| core.answer(self.client, b""));
    }
}

/// The replies to FLUSHALL that wait for a snapshot.
#[derive(Default)]
pub(super) struct FlushReplies {
    /// Fences of this core's clients whose command is still running.
    flushing: Vec<Fence>,
    /// On core 0: those whose snapshot has not begun.
    queued: Vec<Fence>,
    /// On core 0: those whose snapshot is running.
    saving: Vec<Fence>,
}

impl FlushReplies {
    #[inline]
    pub(super) fn has_due(&self, context: &CoreContext) -> bool {
        self.flushing
            .iter()
            .any(|fence| fence.has_flush_ended(context))
    }

    /// Passes those whose command has ended to core 0.
    #[inline]
    pub(super) fn pass_on(&mut self, context: &mut CoreContext) {
        self.flushing.retain(|&fence| {
            let has_ended = fence.has_flush_ended(context);
            if has_ended {
                context.tell_one(ShardId(0), move |core| fence.await_snapshot(core));
            }
            !has_ended
        });
    }
}

/// Lets the reply to `client` wait for the snapshot after its FLUSHALL, as a kill would bring the keys back until then.
#[cold]
pub(crate) fn hold_reply_of_flush(
    core: &mut ServerCore,
    connection: &mut Connection,
    client: Client,
    flush: CommandId,
) {
    let settings = &core.context.settings;
    // With an AOF no start reads the snapshot, and during DEBUG PAUSE-CRON none is written.
    if settings.snapshot.save.0.is_empty() || has_aof(&core.context) || core.cron.paused {
        return;
    }
    if connection.pipeline.withhold(client.place, flush) {
        let fence = Fence {
            core: core.context.me(),
            client,
        };
        core.snapshot.flush_replies.flushing.push(fence);
    }
}

/// As [`hold_reply_of_flush`], within an EXEC or script. Its client may have left, or be a primary or an AOF.
#[cold]
pub(crate) fn hold_reply_of_nested_flush(core: &mut ServerCore, client: Client, flush: CommandId) {
    let conn = ConnId::from_bits(client.connection);
    if let Some(mut connection) = core.context.connections.take(conn) {
        hold_reply_of_flush(core, &mut connection, client, flush);
        core.context.connections.put(connection);
    }
}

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
                    if is_wanted && !has_aof(context) && !running.transfer.is_given_up() =>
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

/// True if the next start would load the AOF. An AOF that was just turned on does not exist until its first base is complete.
fn has_aof(context: &CoreContext) -> bool {
    context.settings.append_only.appendonly
        && context.process.storage.append_only.phase() == Phase::On
}

fn save_flushed(core: &mut ServerCore) {
    let context = &mut core.context;
    let Ok(claim) = claim_snapshot(context, Purpose::Foreground) else {
        return context.when_free(save_flushed);
    };
    core.snapshot.is_flush_queued = false;
    core.snapshot.is_saving_flush = true;
    let replies = &mut core.snapshot.flush_replies;
    replies.saving.append(&mut replies.queued);
    let job = Job::dump(Purpose::Foreground, &context.settings);
    let ended = |core: &mut ServerCore, _| {
        core.snapshot.is_saving_flush = false;
        for fence in std::mem::take(&mut core.snapshot.flush_replies.saving) {
            fence.open(&mut core.context);
        }
    };
    begin_save(context, claim, job, |_| (), ended);
}
