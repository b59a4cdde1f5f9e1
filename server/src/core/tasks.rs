//! Work of a core that continues after the tick in which it began.

use super::ServerCore;
use super::ask::Asks;
use super::background::Awaited;
use super::cron::Cron;
use super::defrag::CoreDefrag;
use super::exclusive::Exclusives;
use super::hanging::Checks;
use super::own_units::OwnUnits;
use super::reconfigure::Reconfigured;
use super::working_memory::WorkingMemory;
use crate::cluster::core_state::CoreCluster;
use crate::sentinel::core_state::CoreSentinel;

/// Unfinished work of a core.
#[derive(Default)]
pub(crate) struct Tasks {
    /// Unanswered questions to other cores.
    pub(super) asks: Asks,
    /// Transactions that hold the locks of all shards.
    pub(super) exclusives: Exclusives,
    /// Transactions of the server itself.
    pub(super) own_units: OwnUnits,
    /// Work on other threads.
    pub(super) background: Awaited,
    /// Periodic work.
    pub(crate) cron: Cron,
    /// Buffers of commands that are under way.
    pub(crate) working: WorkingMemory,
    /// Active defragmentation.
    pub(super) defrag: CoreDefrag,
    /// Checks whether other cores hang.
    pub(crate) checks: Checks,
    /// Changes of the configuration that the runtime has to apply.
    pub(super) reconfigured: Reconfigured,
    /// The Sentinel, in Sentinel mode.
    pub(crate) sentinel: Option<Box<CoreSentinel>>,
    /// View of the cluster and the work that follows from it, in cluster mode.
    pub(crate) cluster: Option<Box<CoreCluster<ServerCore>>>,
}
