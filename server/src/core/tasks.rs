//! Work of a core that continues after the tick in which it began.

use super::ask::Asks;
use super::background::Awaited;
use super::context::CoreContext;
use super::exclusive::Exclusives;
use super::own_units::OwnUnits;

type Begin = Box<dyn FnOnce(&mut CoreContext)>;

/// Unfinished work of a core.
#[derive(Default)]
pub(crate) struct Tasks {
    /// Unanswered questions to other cores.
    pub(crate) asks: Asks,
    /// Transactions that hold the locks of all shards.
    pub(super) exclusives: Exclusives,
    /// Transactions of the server itself.
    pub(super) own_units: OwnUnits,
    /// Work on other threads.
    pub(super) background: Awaited,
    /// The start of a snapshot that waits for its cores.
    pub(crate) snapshot: Option<Begin>,
}
