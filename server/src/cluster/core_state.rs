//! State of cluster mode on one core.

mod on_core;

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use cluster::slots::SlotSet;
use cluster::view::View;

use super::exchange::Duty;
use super::open_slots::OpenSlots;
use super::routing::LocalView;

/// See the module comment. `C` is the type of the core, on which waiting work continues.
pub(crate) struct CoreCluster<C> {
    /// The view by which this core admits commands.
    pub(super) view: LocalView,
    /// Turns of commands on slots that are being moved.
    pub(super) open_slots: OpenSlots<C>,
    /// True if publishers wait until the bus thread has taken earlier messages.
    pub(super) has_held_publishers: bool,
    /// On core 0: number of views that not all cores have taken yet.
    pub(super) spreading: usize,
    /// On core 0: duties that have not begun.
    pub(super) duties: VecDeque<Duty>,
    /// On core 0: true until the data on disk is loaded.
    pub(super) is_starting: bool,
    /// On core 0: true while a duty runs.
    pub(super) is_on_duty: bool,
    /// On core 0: slots of other nodes that may still have keys here.
    pub(super) lost: Option<SlotSet>,
    /// On core 0: true while some of these keys are being deleted.
    pub(super) is_deleting: bool,
}

impl<C> CoreCluster<C> {
    fn new() -> Self {
        CoreCluster {
            view: Rc::new(Arc::new(View::unserved())),
            open_slots: OpenSlots::default(),
            has_held_publishers: false,
            spreading: 0,
            duties: VecDeque::new(),
            is_starting: true,
            is_on_duty: false,
            lost: None,
            is_deleting: false,
        }
    }

    /// True if there is work for the end of the next tick.
    pub(crate) fn has_work(&self) -> bool {
        self.open_slots.has_granted() || self.may_begin_duty() && !self.duties.is_empty()
    }

    pub(super) fn may_begin_duty(&self) -> bool {
        !self.is_on_duty && !self.is_starting
    }
}
