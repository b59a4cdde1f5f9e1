//! Role of this node, and the state of its data.

use engine::time::SteadyMillis;
use replication::DataVersion;
use replication::lifecycle::Service;

use super::election::{Cause, Election};
use super::{Action, Machine, Replication, Sync};
use crate::nodes::{Fitness, NodeKey, Role};
use crate::slots::SlotSet;

/// State of this node's data.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Data {
    offset: u64,
    pub(super) version: DataVersion,
    pub(super) service: Service,
    /// The service and the fitness that this node has last announced to its shard.
    pub(super) announced: Option<(Service, Fitness)>,
    /// True until the files are loaded at the start.
    pub(super) is_loading_files: bool,
    /// The offset counts the stream of the current primary.
    is_synced: bool,
    /// That stream is still connected.
    pub(super) is_linked: bool,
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
    pub(super) received_at: Option<SteadyMillis>,
    /// The primary whose stream was applied last.
    pub(super) synced_with: Option<NodeKey>,
    /// There were keys in the primary's slots at the last count.
    pub(super) has_keys: bool,
    /// This replica has come from another shard and has not synced since, or it has keys but none in its primary's slots.
    pub(super) seems_foreign: bool,
    /// The last connection has shown that the primary, which keeps no version, has lost data.
    pub(super) is_ahead: bool,
}

impl Data {
    pub(super) fn new(is_loading_files: bool) -> Self {
        Data {
            is_loading_files,
            ..Data::default()
        }
    }

    /// True unless a part of the data is missing.
    pub(super) fn is_whole(&self) -> bool {
        !self.is_loading && !self.is_incomplete
    }
}

impl Machine {
    /// Handles the end of the load at the start.
    pub(super) fn loaded(&mut self, slots: &SlotSet) {
        self.data.is_loading_files = false;
        self.note_own_keys(slots);
        self.view_is_old = true;
    }

    /// True until [`super::Event::Loaded`].
    pub fn is_loading_files(&self) -> bool {
        self.data.is_loading_files
    }

    /// Records the state of the replication.
    pub(super) fn take_replication(&mut self, replication: Replication) {
        self.view_is_old |= self.data.service != replication.service;
        let data = &mut self.data;
        (data.offset, data.version, data.service) =
            (replication.offset, replication.version, replication.service);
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
            data.seems_foreign = false;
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
        let has_any_keys = !slots.is_empty();
        // A node may follow the other end of its last move. Its keys from before are no copy of that node's data.
        let slots = &slots.difference(&self.transfers.strays);
        let primary = self.me().primary();
        self.data.has_keys = primary.is_some_and(|key| !self.held_by(key).is_disjoint(slots));
        if has_any_keys && primary.is_some() {
            self.data.seems_foreign = !self.data.has_keys;
        }
    }

    /// True if `key` is this replica's primary, and its offset is still needed.
    pub(super) fn awaits_offset_of(&self, key: NodeKey) -> bool {
        self.me().primary() == Some(key) && !self.data.is_of_group && self.data.goal.is_none()
    }

    /// Records the offset with which this replica's primary has replied.
    pub(super) fn take_primary_offset(&mut self, offset: u64) {
        self.data.goal = Some(self.data.goal.map_or(offset, |goal| goal.min(offset)));
    }

    /// Replication offset for other nodes. It is 0 until the first synchronisation with the current primary, so that old data
    /// of another one wins no election against a Redis.
    pub(super) fn data_offset(&self) -> u64 {
        if self.me().is_primary() || self.data.is_synced {
            self.data.offset
        } else {
            0
        }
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
        let is_same_group = group == self.me().group;
        let stays = is_same_group && !self.me().is_primary();
        let data = &mut self.data;
        data.seems_foreign |= !is_same_group;
        data.is_of_group &= stays;
        data.has_keys &= stays;
        (data.is_synced, data.goal, data.synced_with) = (false, None, None);
        (data.is_ahead, data.is_linked) = (false, false);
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
