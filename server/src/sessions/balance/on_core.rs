//! Methods of [`ServerCore`] for `balance.rs`, which has the state and its invariants.

use engine::time::SteadyMillis;
use runtime::event_loop::Demand;
use runtime::load::ThreadTimes;

use super::policy::PERIOD;
use crate::core::ServerCore;
use crate::core::clock::steady_now;

impl ServerCore {
    /// Demand for processors, as this core's last report has found it.
    #[inline]
    pub fn demand(&self) -> Demand {
        let known = self
            .sessions
            .load
            .demand
            .filter(|(_, until)| self.steady < *until);
        known.map_or(Demand::Unknown, |(demand, _)| demand)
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
            let demand = self.process.balance.report(self.me(), load);
            self.sessions.load.demand = Some((demand, SteadyMillis(load.until.0 + 2 * PERIOD)));
        }
    }
}
