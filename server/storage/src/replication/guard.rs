//! The Sentinels' group to which this server belongs, and the state of that group's primary.

use config::value::Text;
use parking_lot::{Mutex, MutexGuard};
use peers::named_primary::Inquiry;
use replication::ReplicationId;
use replication::id::GroupMark;
use std::sync::OnceLock;

/// State of this server in the group of its Sentinels, which all cores share.
#[derive(Debug, Default)]
pub struct Guard {
    /// Name of the group. Unset on a server without Sentinels.
    group: OnceLock<(Text, GroupMark)>,
    state: Mutex<State>,
}

/// The part of [`Guard`] that needs the lock.
#[derive(Debug, Default)]
pub struct State {
    /// Passed to core 0, which continues it.
    pub inquiry: Option<Inquiry>,
    /// True if the Sentinels consider the primary down that they have named.
    pub is_primary_failing: bool,
    /// True once a client, a Sentinel or FAILOVER has set the role.
    pub is_ordered: bool,
}

impl Guard {
    /// Makes this server one of the group that `inquiry` is about. Must be called before the cores start.
    pub(super) fn join(&self, inquiry: Inquiry) -> GroupMark {
        let name = inquiry.group();
        let mark = GroupMark::of(name.as_bytes());
        self.group.get_or_init(|| (name.clone(), mark));
        *self.lock() = State {
            is_primary_failing: inquiry.is_primary_failing(),
            inquiry: Some(inquiry),
            is_ordered: false,
        };
        mark
    }

    /// The state. Callers hold the lock only briefly.
    pub fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Name of the group; None on a server without Sentinels.
    pub fn group(&self) -> Option<&Text> {
        self.group.get().map(|(name, _)| name)
    }

    /// Start of the replication IDs that this server creates.
    pub(super) fn mark(&self) -> Option<GroupMark> {
        self.group.get().map(|(_, mark)| *mark)
    }

    /// True if the history `offered` is that of a stranger. `linked` is the history of this replica if it has had a link to the same
    /// address. Otherwise only the Sentinels can tell a stranger from a primary without the parameter.
    pub(super) fn is_of_stranger(
        &self,
        linked: Option<ReplicationId>,
        offered: ReplicationId,
    ) -> bool {
        let Some(mark) = self.mark().filter(|mark| !offered.has_mark(*mark)) else {
            return false;
        };
        self.lock().is_primary_failing || linked.is_some_and(|own| own.has_mark(mark))
    }
}
