//! The state that protects a Sentinel's group against the loss of its data by a full sync. See [`replication::restart`].

use config::value::Text;
use parking_lot::{Mutex, MutexGuard};
use peers::named_primary::Inquiry;
use replication::ReplicationId;
use replication::history::Former;
use replication::id::GroupMark;
use replication::restart::{Holding, ReplicaAddress, Restart, Source, Standing};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU8, Ordering};

/// State of this server in the group of its Sentinels, which all cores share.
#[derive(Debug, Default)]
pub struct Guard {
    /// Name of the group. Unset on a server without Sentinels.
    group: OnceLock<(Text, GroupMark)>,
    /// The [`Standing`] of the state, for gates.
    standing: AtomicU8,
    state: Mutex<State>,
}

/// The part of [`Guard`] that needs the lock.
#[derive(Debug, Default)]
pub struct State {
    /// Progress since the start.
    pub stage: Stage,
    /// The files that the start has loaded, until a full sync replaces their data. Also set on a server without Sentinels.
    pub source: Source,
    /// Number of changes that the cores had counted before this primary served clients.
    pub first_changes: u64,
    /// True if a cluster node has admitted a command that may write, such as FUNCTION LOAD or a script,
    /// before it had compared its data with that of its replicas.
    pub has_early_write: bool,
    /// Passed to core 0, which continues it.
    pub inquiry: Option<Inquiry>,
    /// Number of replicas that the Sentinels consider up.
    pub expected: usize,
    /// True if the Sentinels consider the primary down that they have named.
    pub is_primary_failing: bool,
    /// Data of a replica whose link is down.
    pub holding: Holding,
    /// True once a client or a Sentinel has set the role.
    pub is_ordered: bool,
}

/// The trust in the data of a server since its start.
#[derive(Debug, Default)]
pub enum Stage {
    /// The keys are not counted yet, or this server is a replica that has never had a link.
    Starting,
    /// The replicas may have data that this primary lacks.
    Restarted(Restart),
    /// The data counts, whatever the replicas have.
    #[default]
    Trusted,
}

impl Stage {
    /// Consequence for clients.
    pub fn standing(&self) -> Standing {
        match self {
            Stage::Starting => Standing::Waiting,
            Stage::Restarted(restart) => restart.standing(),
            Stage::Trusted => Standing::Trusted,
        }
    }

    /// See [`Restart::has_unserved_snapshot`].
    pub fn has_unserved_snapshot(&self) -> bool {
        match self {
            Stage::Starting => true,
            Stage::Restarted(restart) => restart.has_unserved_snapshot(),
            Stage::Trusted => false,
        }
    }

    /// See [`Restart::outdated_snapshot`].
    pub fn outdated_snapshot(&self) -> Option<Former> {
        match self {
            Stage::Restarted(restart) => restart.outdated_snapshot(),
            Stage::Starting | Stage::Trusted => None,
        }
    }
}

impl Guard {
    /// Makes this server one of the group that `inquiry` is about. Must be called before the cores start.
    pub(super) fn join(&self, inquiry: Inquiry) {
        let name = inquiry.group();
        let mark = GroupMark::of(name.as_bytes());
        self.group.get_or_init(|| (name.clone(), mark));
        *self.lock() = State {
            stage: Stage::Starting,
            source: Source::Other,
            first_changes: 0,
            has_early_write: false,
            expected: inquiry.expected_replicas(),
            is_primary_failing: inquiry.is_primary_failing(),
            inquiry: Some(inquiry),
            holding: Holding::Uncounted,
            is_ordered: false,
        };
        self.publish(Standing::Waiting);
    }

    /// Sets the value that gates read without the lock.
    pub fn publish(&self, standing: Standing) {
        self.standing.store(standing as u8, Ordering::Release);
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

    /// Consequence for clients while this server is a primary.
    #[inline]
    pub fn standing(&self) -> Standing {
        match self.standing.load(Ordering::Acquire) {
            0 => Standing::Trusted,
            1 => Standing::Waiting,
            2 => Standing::Open,
            _ => Standing::Outdated,
        }
    }

    /// Replicas that have more data than this primary.
    pub fn claimants(&self) -> Vec<ReplicaAddress> {
        match &self.lock().stage {
            Stage::Restarted(restart) => restart.claimants().cloned().collect(),
            Stage::Starting | Stage::Trusted => Vec::new(),
        }
    }

    /// See [`State::source`].
    pub fn source(&self) -> Source {
        self.lock().source
    }

    /// Data that this replica reports to its primary.
    pub fn holding(&self) -> Holding {
        self.lock().holding
    }

    /// True if the history `offered` is that of a stranger, and would replace keys. `linked` is the history of this replica if it has
    /// had a link to the same address. Otherwise only the Sentinels can tell a stranger from a primary without the parameter.
    pub fn is_foreign(&self, linked: Option<ReplicationId>, offered: ReplicationId) -> bool {
        let Some(mark) = self.mark().filter(|mark| !offered.has_mark(*mark)) else {
            return false;
        };
        let state = self.lock();
        let is_suspect = state.is_primary_failing || linked.is_some_and(|own| own.has_mark(mark));
        is_suspect && state.holding != Holding::Nothing
    }

    /// Records what the Sentinels say: the number of replicas that are up, and whether the primary is down.
    pub fn record_answer(&self, replicas: usize, is_primary_failing: bool) {
        let mut state = self.lock();
        (state.expected, state.is_primary_failing) = (replicas, is_primary_failing);
    }

    /// True once a client or a Sentinel has set the role.
    pub fn is_ordered(&self) -> bool {
        self.lock().is_ordered
    }
}
