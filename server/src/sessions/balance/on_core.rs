//! Methods of [`ServerCore`] for `balance.rs`, which has the state and its invariants.

use runtime::load::ThreadTimes;

use crate::core::ServerCore;
use crate::core::clock::steady_now;

impl ServerCore {
    /// True if this core has recently served local clients that follow the load. These are on few enough cores that each has a
    /// processor.
    #[inline]
    pub fn serves_balanced_clients(&self) -> bool {
        self.sessions.load.is_recent(self.steady) && self.settings.threads.local_client_shards == 0
    }

    /// Reports the load of this core's thread, if that is due. Must run on that thread.
    #[inline]
    pub fn report_load(&mut self) {
        if self.sessions.load.is_due(self.steady) {
            self.read_load();
        }
    }

    #[cold]
    fn read_load(&mut self) {
        // The time of this tick is that of its start, and the tick itself may have taken long.
        if let Some(load) = self.sessions.load.read(steady_now(), ThreadTimes::now())
            && self.settings.threads.local_client_shards == 0
        {
            self.process.balance.report(self.me(), load);
        }
    }
}
