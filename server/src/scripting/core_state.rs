//! State of scripts on one core.

use super::cross_shard::CrossShardRuns;
use super::pool::{Pool, Shared};
use crate::core::context::CoreContext;
use std::cell::RefCell;
use std::rc::Rc;

/// Lua machines and scripts of one core.
pub(crate) struct CoreScripts {
    /// Lua machines of this core.
    pub(crate) pool: Rc<RefCell<Pool>>,
    /// Scripts and transactions that run under locks of several shards.
    pub(crate) cross_shard: CrossShardRuns,
}

impl CoreScripts {
    /// Creates the Lua machines of a core, and lets its shard run scripts on them.
    pub(crate) fn new(context: &mut CoreContext) -> Self {
        let (settings, users) = (context.settings.clone(), context.users.users.clone());
        let pool = Pool::new(context.process.clone(), settings, users);
        let pool = Rc::new(RefCell::new(pool));
        let runner = Box::new(Shared(pool.clone()));
        context.engine.set_script_runner(runner);
        CoreScripts {
            pool,
            cross_shard: CrossShardRuns::default(),
        }
    }
}
