//! Recognizes blocks that are usually short. Another core's thread may run these, which is faster than waking this core.

use super::block::{Block, OpKind};
use super::core::Core;
use crate::command::table::table;

impl Core {
    /// True if `block` only works on keys that it names, and can't start other work that has waited for it. Scripts, tasks of
    /// the server and commands on the whole shard are never brief.
    pub fn is_brief(&self, block: &Block) -> bool {
        let is_brief = |kind| match kind {
            OpKind::Run(command) | OpKind::RunHeld(command) => {
                !table().row(command).keys.is_empty()
            }
            // The end of a lock starts whatever has waited for it, which may be a script.
            OpKind::Unlock(_) => !self.participant.has_waiting_work(),
            OpKind::Group(_)
            | OpKind::Gather { .. }
            | OpKind::CopyKey
            | OpKind::LookUp(_)
            | OpKind::Apply { .. }
            | OpKind::Commit(_)
            | OpKind::Watch(_)
            | OpKind::Unwatch(_) => true,
            _ => false,
        };
        // During a snapshot, a write first has to save the old value.
        !self.shard_ref().is_walking() && block.ops.iter().all(|op| is_brief(op.kind))
    }
}
