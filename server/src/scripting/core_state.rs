//! State of scripts on one core.

use std::cell::RefCell;
use std::rc::Rc;

use super::cross_shard::CrossShardRuns;
use super::pool::Pool;

/// Lua machines and scripts of one core.
pub(crate) struct CoreScripts {
    /// Lua machines of this core.
    pub(crate) pool: Rc<RefCell<Pool>>,
    /// Scripts and transactions that run under locks of several shards.
    pub(crate) cross_shard: CrossShardRuns,
}

impl CoreScripts {
    /// Creates the state of a core with this pool of Lua machines.
    pub(crate) fn new(pool: Rc<RefCell<Pool>>) -> Self {
        CoreScripts {
            pool,
            cross_shard: CrossShardRuns::default(),
        }
    }
}
