//! Role of this node, and the state of its data.

use engine::time::SteadyMillis;
use replication::primary::ResyncRequest;

use super::election::{Cause, Election};
use super::{Action, Machine, Replication, Sync};
use crate::nodes::{NodeKey, Role};
use crate::slots::SlotSet;

/// The offset that a replica reports for keys whose age it can't compare with its restarted primary's data.
pub(super) const UNKNOWN_OFFSET: u64 = 1;

/// State of this node's data.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Data {
    pub(super) offset: u64,
    /// The offset counts the stream of the current primary.
    is_synced: bool,
    /// That stream is still connected.
    is_linked: bool,
    /// A snapshot is being loaded.
    pub(super) is_loading: bool,
    /// A write of the primary could not be applied.
    is_incomplete: bool,
    /// The data is a copy of this group's data, of any age. False for a node that has started, was a primary or has joined the
    /// group, until it has all writes from before that: WAIT did not count this node for them.
    pub(super) is_of_group: bool,
    /// Lowest offset in the primary's replies to PINGs since this node follows it. Its other messages may have waited while this
    /// process was stopped.
    goal: Option<u64>,
    /// Time of the last bytes from a primary of this group.
    received_at: Option<SteadyMillis>,
    /// The primary whose stream was applied last.
    pub(super) synced_with: Option<NodeKey>,
    /// There were keys in the primary's slots at the last count.
    pub(super) has_keys: bool,
    /// Neither this replica nor its restarted primary has keys, so a failover would save nothing.
    pub(super) is_group_empty: bool,
    /// The last connection to the primary has shown that it has lost data.
    pub(super) is_ahead: bool,
    /// Position of the files that this node has loaded, until a primary sends other data.
    pub(super) stored: Option<StoredPosition>,
    /// This node has turned to another primary since its start.
    pub(super) has_changed_primary: bool,
    /// The offset of `stored` if it is beyond the snapshot that the primary has loaded, and otherwise 0. After a start from
    /// an AOF, `offset` is 0 instead: the primary may have restarted and begun another history, against which a stale replica would look newer.
    pub(super) offset_beyond_primary: u64,
}

/// The position that a node's files record.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredPosition {
    pub(super) position: ResyncRequest,
    /// See [`super::Stored::is_of_primary`].
    pub(super) is_of_primary: bool,
}

impl Data {
    /// True unless a part of the data is missing.
    pub(super) fn is_whole(&self) -> bool {
        !self.is_loading && !self.is_incomplete
    }
}

impl Machine {
    /// Records the state of the replication.
    pub(super) fn take_replication(&mut self, replication: Replication) {
        let data = &mut self.data;
        data.offset = replication.offset;
        (data.is_synced, data.is_loading, data.is_incomplete) = (false, false, false);
        data.is_linked = false;
        let Some((source, sync)) = replication.source else {
            return;
        };
        let primary = self.table.me().primary();
        // The server may not have followed the last change yet.
        if primary
            .and_then(|primary| self.table.get(primary))
            .map(|node| node.id)
            != Some(source)
        {
            return;
        }
        if sync != Sync::Waiting {
            (data.stored, data.offset_beyond_primary) = (None, 0);
        }
        match sync {
            Sync::Waiting => {}
            // A snapshot contains all earlier writes.
            Sync::Loading => {
                (data.is_loading, data.is_of_group, data.goal) = (true, false, Some(0));
                (data.synced_with, data.has_keys) = (None, false);
            }
            Sync::Incomplete => {
                (data.is_incomplete, data.is_of_group, data.goal) = (true, false, Some(0));
                (data.synced_with, data.has_keys) = (None, true);
            }
            Sync::Synced {
                received_at,
                is_linked,
            } => {
                (data.is_synced, data.is_linked) = (true, is_linked);
                data.is_of_group |= data.goal.is_some_and(|goal| data.offset >= goal);
                data.received_at = Some(received_at);
                // Stray keys are gone now.
                self.view_is_old |=
                    data.synced_with != primary && !self.transfers.strays.is_empty();
                data.synced_with = primary;
            }
        }
    }

    /// Records the slots in which this replica has keys.
    pub(super) fn note_own_keys(&mut self, slots: &SlotSet) {
        // A node may follow the other end of its last move. Its keys from before are no copy of that node's data.
        let slots = &slots.difference(&self.transfers.strays);
        let primary = self.me().primary();
        self.data.has_keys = primary.is_some_and(|key| !self.held_by(key).is_disjoint(slots));
    }

    /// True if this replica's primary has restarted with less data than a replica has.
    pub(super) fn is_primary_behind(&self) -> bool {
        let primary = self.me().primary();
        primary.is_some_and(|key| self.data.is_ahead || self.table[key].contact.is_yielding)
    }

    /// The highest offset among the other replicas that report data which the primary has lost.
    fn offset_of_lost_data(&self) -> Option<u64> {
        let siblings = self.table.replicas_of(self.me().primary()?);
        let reporters = siblings.filter(|(_, node)| {
            node.contact.is_ahead && node.silence(self.now.steady) <= self.settings.node_timeout
        });
        reporters.map(|(_, node)| node.offset.0).max()
    }

    /// True if this replica has data that the primary has lost: by its own comparison, or by that of a replica with no more data.
    pub(super) fn has_more_than_primary(&self) -> bool {
        let is_included = |offset| offset <= self.data_offset();
        self.data.is_ahead || self.offset_of_lost_data().is_some_and(is_included)
    }

    /// True if this replica follows a primary that has lost data which another replica has. Heartbeats and expiries may have raised
    /// its offset beyond that of the other one.
    pub(super) fn has_copied_older_data(&self) -> bool {
        let Some(primary) = self.me().primary().filter(|_| self.data.is_linked) else {
            return false;
        };
        // After a power cut the stream of the former process may seem open, but the links of the new one have replaced its links.
        self.offset_of_lost_data().is_some()
            && self.data.received_at > self.table[primary].contact.unlinked_at
    }

    /// True if `key` is this replica's primary, and its offset is still needed.
    pub(super) fn awaits_offset_of(&self, key: NodeKey) -> bool {
        self.me().primary() == Some(key) && !self.data.is_of_group && self.data.goal.is_none()
    }

    /// Records the offset with which this replica's primary has replied.
    pub(super) fn take_primary_offset(&mut self, offset: u64) {
        self.data.goal = Some(self.data.goal.map_or(offset, |goal| goal.min(offset)));
    }

    /// The offset of this replica's files, against a primary that has no history to compare them with. They may be from a time when
    /// offsets counted from another start, or end with a former primary's discarded writes. So a replica that has kept running goes
    /// first.
    fn offset_against_empty_primary(&self) -> Option<u64> {
        let stored = self.data.stored.filter(|stored| !stored.is_of_primary)?;
        let mut siblings = self.table.replicas_of(self.me().primary()?);
        let has_running_sibling = siblings.any(|(key, node)| {
            let is_present = node.silence(self.now.steady) <= self.settings.node_timeout;
            let has_stream = node.offset.0 > UNKNOWN_OFFSET && !node.contact.has_stored_data;
            key != NodeKey::ME && is_present && has_stream
        });
        (self.data.is_ahead && !has_running_sibling).then_some(stored.position.offset.0)
    }

    /// Replication offset for other nodes. It is 0 until the first synchronisation with the current primary, so that old data
    /// of another one wins no election. Against a restarted primary stored keys count, too, if need be with [`UNKNOWN_OFFSET`].
    pub(super) fn data_offset(&self) -> u64 {
        let (data, primary) = (&self.data, self.me().primary());
        let is_compared = data.is_ahead
            || primary.is_some_and(|key| self.table[key].contact.is_starting)
            || !data.is_synced && self.offset_of_lost_data().is_some();
        match self.me().role {
            Role::Primary => self.compared_offset().unwrap_or(data.offset),
            Role::Replica { .. } if is_compared && data.offset_beyond_primary > 0 => {
                data.offset_beyond_primary
            }
            Role::Replica { .. } if is_compared && data.is_group_empty => 0,
            Role::Replica { .. } if data.is_incomplete => (is_compared && data.has_keys).into(),
            Role::Replica { .. }
                if is_compared && (data.has_keys || data.synced_with == primary) =>
            {
                let stored = self.offset_against_empty_primary();
                data.offset.max(stored.unwrap_or(0)).max(UNKNOWN_OFFSET)
            }
            Role::Replica { .. } if self.has_copied_older_data() => 0,
            Role::Replica { .. } if data.is_synced => data.offset,
            Role::Replica { .. } => 0,
        }
    }

    /// True if the data is good enough for a failover.
    pub(super) fn is_data_recent(&self) -> bool {
        let settings = &self.settings;
        // Data of any age is better than what the primary has left.
        if self.is_primary_behind() && self.data_offset() > 0 && !self.data.is_incomplete {
            return true;
        }
        if !self.data.is_of_group || self.data.is_loading {
            return false;
        }
        let factor = i64::from(settings.replica_validity_factor);
        // The primary counts as failed one node timeout after its last message.
        let limit = settings
            .node_timeout
            .saturating_mul(factor + 1)
            .saturating_add(settings.repl_ping_period);
        let now = self.now.steady;
        factor == 0
            || self
                .data
                .received_at
                .is_some_and(|received_at| now.0 - received_at.0 <= limit)
    }

    /// Makes this node a replica of another one.
    ///
    /// Invariant: it has no slots.
    pub(super) fn follow(&mut self, primary: NodeKey) {
        debug_assert!(primary != NodeKey::ME, "a node can't copy itself");
        debug_assert!(
            !self.owners.has_slots(NodeKey::ME),
            "a replica has no slots"
        );
        self.reset_failover();
        self.open.close_all();
        self.probation = None;
        let group = self.table[primary].group;
        let stays = group == self.me().group && !self.me().is_primary();
        let is_new_primary = self.me().primary() != Some(primary);
        let data = &mut self.data;
        data.has_changed_primary |= is_new_primary;
        data.is_of_group &= stays;
        data.has_keys &= stays;
        (data.is_synced, data.goal, data.synced_with) = (false, None, None);
        (data.is_ahead, data.is_group_empty) = (false, false);
        data.offset_beyond_primary = 0;
        self.table
            .set_role(NodeKey::ME, Role::Replica { of: Some(primary) });
        self.request_replication(primary);
        // The PONG contains the primary's offset, which this replica must reach before it may be elected.
        self.ping_in_new_role(primary);
        self.announce_change();
        self.touch();
    }

    /// Requests the server to copy a node.
    pub(super) fn request_replication(&mut self, primary: NodeKey) {
        let node = &self.table[primary];
        let (primary, endpoint) = (node.id, node.endpoint.clone());
        self.unconfirmed = None;
        self.out.push(Action::Follow { primary, endpoint });
    }

    /// A replica whose primary has become a replica itself switches to that one's primary.
    pub(super) fn avoid_chains(&mut self) {
        if matches!(
            self.election,
            Election::Promoting {
                cause: Cause::Reminder,
                ..
            }
        ) {
            return;
        }
        let primary = self
            .me()
            .primary()
            .and_then(|primary| self.table.get(primary));
        let next = primary.and_then(|primary| primary.primary());
        // After a start from an older file, two replicas can name each other. The owner in their group is the primary then.
        let next = next.and_then(|next| match next {
            NodeKey::ME => self.successor_in_group(),
            _ => Some(next),
        });
        let is_primary = |next: &NodeKey| *next != NodeKey::ME && self.table[*next].is_primary();
        if let Some(next) = next.filter(is_primary) {
            self.follow(next);
        }
    }

    /// A replica whose failed primary has been replaced switches to the successor. The successor's claim does that only if it takes
    /// the slots from that primary, and an old message on another link can leave them without an owner in between.
    pub(super) fn leave_replaced_primary(&mut self) {
        let Some(primary) = self.me().primary() else {
            return;
        };
        let is_replaced = self.table[primary].is_failed() && !self.holds_data(primary);
        let is_idle = matches!(self.election, Election::Idle { .. });
        if is_replaced
            && is_idle
            && let Some(successor) = self.successor_in_group()
        {
            self.follow(successor);
        }
    }

    /// Another node of this node's group that owns slots.
    pub(super) fn successor_in_group(&self) -> Option<NodeKey> {
        let mut owners = self.owners.iter().map(|(key, _)| key);
        owners.find(|key| *key != NodeKey::ME && self.table[*key].group == self.me().group)
    }
}
