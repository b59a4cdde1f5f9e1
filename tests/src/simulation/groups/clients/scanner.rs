//! A client that scans the keys through each `plain-port` in turn.

use std::io;
use std::time::Duration;

use runtime::thread::sleep;

use super::connection::{Reply, ask_once};
use super::{Shared, now};
use crate::simulation::groups::history::FailedScan;

/// Time between two scans.
const PAUSE: Duration = Duration::from_millis(700);

/// A key of slot 0, with which a scan begins. The owner of that slot may have given all its queues away.
const IN_FIRST_SLOT: &str = "06S";

pub(crate) fn scan(shared: &Shared) {
    let is_served = |reply: io::Result<Reply>| matches!(reply, Ok(Reply::List(_)));
    for server in (0..shared.plan.servers.len()).cycle() {
        sleep(PAUSE);
        let (address, begun) = (shared.plainest_address(server), now());
        let serves_queues = || {
            let queues = shared.plan.queues().iter().map(|queue| queue.key);
            let mut keys = queues.chain([IN_FIRST_SLOT]);
            keys.all(|key| is_served(ask_once(address, &format!("LRANGE {key} 0 0"))))
        };
        let failed_scan = || {
            let scan = serves_queues().then(|| ask_once(address, "SCAN 0"));
            scan.filter(|reply| !matches!(reply, Ok(Reply::List(_))))
        };
        // A whole failover can fall between two reads.
        if let Some(reply) = failed_scan().and_then(|_| failed_scan())
            && serves_queues()
        {
            let failure = FailedScan {
                server,
                times: begun..=now(),
                reply: format!("{reply:?}"),
            };
            shared.history.borrow_mut().failed_scans.push(failure);
        }
    }
}
