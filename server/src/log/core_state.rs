//! The log's state on one core.

use super::copy_waits::CopyWaits;
use super::held_output::Held;
use super::journaling::Journaling;
use super::replay::Replaying;
use super::shipping::Shipping;
use crate::core::context::CoreContext;
use crate::sessions::Hold;
use engine::effect::readers::Reader;
use storage::aof::state::Phase;

/// State of the log on one core.
pub(crate) struct CoreLog {
    /// Sends the writes of this core's shard to core 0. On core 0 it also merges those of all cores.
    pub(super) shipping: Shipping,
    /// Copies the writes of this core's shard to the journal.
    pub(crate) journaling: Journaling,
    /// Replies that wait until the writes that they report are safe.
    pub(super) held: Held,
    /// Steps of an append-only file that core 0 replays. Empty on other cores.
    pub(super) replaying: Replaying,
    /// Clients that wait for durable copies (WAITAOF).
    pub(super) copy_waits: CopyWaits,
    /// True while clients of this core wait for a slow disk.
    pub(super) has_disk_waits: bool,
}

impl CoreLog {
    /// Creates the state of a core, whose shard records its writes if the append-only file is on.
    pub(crate) fn new(context: &mut CoreContext) -> Self {
        let me = context.me();
        let log = &mut context.engine.shard().log;
        let records = context.process.storage.append_only.phase() == Phase::On;
        log.set_reader(Reader::AppendOnlyFile, records);
        log.is_read = records;
        CoreLog {
            shipping: Shipping::new(context),
            journaling: Journaling::new(me),
            held: Held::default(),
            replaying: Replaying::default(),
            copy_waits: CopyWaits::default(),
            has_disk_waits: false,
        }
    }

    /// Records that a client of this core is held because the disk is slow.
    pub(super) fn await_disk(&mut self) {
        self.has_disk_waits = true;
    }

    /// Number of clients that wait for durable copies.
    pub(crate) fn copy_waits(&self) -> usize {
        self.copy_waits.len()
    }

    /// Releases clients that were held because of the disk, once it has caught up.
    pub(super) fn end_disk_waits(&mut self, context: &mut CoreContext) {
        if !self.has_disk_waits || context.process.storage.append_only.pressure.is_full() {
            return;
        }
        self.has_disk_waits = false;
        context.release_all(Hold::Disk);
    }
}
