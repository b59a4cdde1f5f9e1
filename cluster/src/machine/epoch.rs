//! Config epochs that a primary takes without a vote.

use super::{Level, Machine};
use crate::nodes::NodeKey;

impl Machine {
    /// Takes the next epoch as the config epoch of this node. Others learn it once it is durable.
    pub(super) fn take_next_epoch(&mut self) {
        self.epochs.current = self.epochs.current.saturating_add(1);
        self.table.me_mut().config_epoch = self.epochs.current;
        self.touch();
    }

    /// Takes a new config epoch unless this node has the greatest one. Returns true if it did.
    pub(super) fn bump_epoch(&mut self) -> bool {
        let greatest = self.table.iter().map(|(_, node)| node.config_epoch).max();
        let greatest = greatest.unwrap_or(0).max(self.epochs.current);
        let mine = self.me().config_epoch;
        // Such a replica may have forgotten its election. With a new epoch it would take the reminder for outdated.
        let may_be_reminded = self.service.is_from_older_file && !self.me().is_primary();
        let is_needed = (mine == 0 || mine != greatest) && !may_be_reminded;
        if is_needed {
            self.take_next_epoch();
        }
        is_needed
    }

    /// Two primaries with the same config epoch could not settle who owns a slot. The one with the smaller id takes a new one.
    pub(super) fn resolve_collision(&mut self, sender: NodeKey, config_epoch: u64) {
        let (me, other) = (self.me(), &self.table[sender]);
        let is_collision = me.is_primary() && other.is_primary() && me.config_epoch == config_epoch;
        if !is_collision || me.id >= other.id || self.is_in_doubt() {
            return;
        }
        // A replica may have replaced this node, and a new epoch would take the slots back from it.
        let has_replicas = self.table.replicas_of(NodeKey::ME).next().is_some();
        if has_replicas && !self.is_backed() {
            return;
        }
        self.take_next_epoch();
        let line = format!(
            "{} has the same config epoch: this node takes {}",
            self.label(sender),
            self.me().config_epoch
        );
        self.log_about(sender, Level::Verbose, line);
    }
}
