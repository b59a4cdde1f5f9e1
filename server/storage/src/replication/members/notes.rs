//! The [notes](replication::members::stored) of a member between core 0 and the writer thread of the AOF.

use crate::replication::state::ReplicationState;
use replication::ReplicationOffset;
use replication::members::stored::Note;
use std::fmt;
use std::sync::Arc;

/// A note on its way to the AOF. Later writes are not confirmed until this value is dropped.
pub struct PendingNote {
    /// None states that the origin is unknown.
    pub(crate) note: Option<Note>,
    replication: Arc<ReplicationState>,
}

impl PendingNote {
    /// Wraps a note without which the file describes the stream up to `covered`.
    pub fn new(
        replication: &Arc<ReplicationState>,
        note: Option<Note>,
        covered: ReplicationOffset,
    ) -> Self {
        replication.members.lock().pending_notes.push_back(covered);
        let replication = replication.clone();
        PendingNote { note, replication }
    }
}

impl fmt::Debug for PendingNote {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.note.fmt(formatter)
    }
}

impl Drop for PendingNote {
    fn drop(&mut self) {
        let mut state = self.replication.members.lock();
        state.pending_notes.pop_front();
        self.replication.confirm(&mut state);
    }
}
