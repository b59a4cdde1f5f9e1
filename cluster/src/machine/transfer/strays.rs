//! Stray keys: the copy of a move that has failed, and the originals of one that has succeeded.
//!
//! A node and its replicas save the slots of their moves, and remember them until their group holds them. Keys in these slots are
//! hidden, and a primary deletes them: after a move, after its election, and after each start, as an older snapshot has them again.

use super::{Action, Machine};
use crate::machine::election::Election;
use crate::nodes::NodeKey;
use crate::slots::SlotSet;

impl Machine {
    pub(super) fn add_strays(&mut self, slots: &SlotSet) {
        self.transfers.strays = self.transfers.strays.union(slots);
        self.save_transfers();
    }

    pub(super) fn save_transfers(&mut self) {
        self.transfers.needed_save = self.saves.next();
        self.saves.request_now(self.now.steady);
        self.view_is_old = true;
    }

    pub(super) fn are_transfers_saved(&self) -> bool {
        self.saves.has_finished(self.transfers.needed_save)
    }

    /// Has the stray keys deleted, once the current owners are saved.
    pub(in crate::machine) fn request_sweep(&mut self) {
        if !self.transfers.strays.is_empty() {
            self.transfers.needs_sweep = true;
            self.save_transfers();
        }
    }

    /// The slots whose keys belong here.
    fn held_by_group(&self) -> SlotSet {
        let mut held = self.held_by(self.me().primary().unwrap_or(NodeKey::ME));
        held.extend(
            self.open
                .importing
                .keys()
                .chain(self.open.migrating.keys())
                .copied(),
        );
        held
    }

    /// The slots whose keys are strays, or a copy in progress.
    pub(in crate::machine) fn hidden_slots(&self) -> SlotSet {
        match self.transfers.strays.is_empty() {
            true => self.transfers.strays.clone(),
            false => self.transfers.strays.difference(&self.held_by_group()),
        }
    }

    /// The slots whose stray keys this primary still has. A member may keep them for long, so a new replica may copy them.
    pub(in crate::machine) fn unswept_slots(&self) -> Option<Box<SlotSet>> {
        let is_pending = self.transfers.needs_sweep && self.is_member();
        let slots = is_pending.then(|| Box::new(self.hidden_slots()));
        slots.filter(|slots| !slots.is_empty())
    }

    /// Records the slots in which this replica's primary has stray keys.
    pub(in crate::machine) fn inherit_strays(&mut self, slots: &SlotSet) {
        if !slots.is_subset(&self.transfers.strays) {
            self.add_strays(slots);
        }
    }

    pub(super) fn tend_strays(&mut self) {
        let is_due = self.transfers.needs_sweep
            && self.are_transfers_saved()
            && !self.is_starting()
            && !self.may_stay_in_group(&self.hidden_slots())
            && !self.is_forgetful();
        if !is_due && (!self.view_is_old || self.transfers.strays.is_empty()) {
            return;
        }
        let recorded = self.transfers.record.as_ref().map(|record| &record.job);
        let moving = self
            .running_job()
            .or(recorded)
            .map(|job| job.slots.clone())
            .unwrap_or_default();
        let settled = self
            .held_by_group()
            .difference(self.owners.unclaimed())
            .difference(&moving);
        // An elected replica does not get slots of which it learns only during its promotion.
        let is_following = self.data.synced_with == self.me().primary()
            && matches!(self.election, Election::Idle { .. });
        if is_following || self.me().is_primary() {
            self.transfers.strays = self.transfers.strays.difference(&settled);
        }
        self.transfers.needs_sweep &= !is_due;
        let slots = self.hidden_slots().difference(&moving);
        if is_due && self.me().is_primary() && !slots.is_empty() {
            self.update_view();
            self.out.push(Action::DeleteSlots(slots));
        }
    }
}
