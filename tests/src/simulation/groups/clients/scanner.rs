//! A client that scans the keys through each `plain-port` in turn.

use std::io;
use std::time::Duration;

use runtime::thread::sleep;

use super::connection::{Reply, ask_once};
use super::{Shared, now};
use crate::simulation::groups::history::FailedScan;

/// Time between two scans.
const PAUSE: Duration = Duration::from_millis(700);

pub(crate) fn scan(shared: &Shared) {
    let is_served = |reply: io::Result<Reply>| matches!(reply, Ok(Reply::List(_)));
    for server in (0..shared.plan.servers.len()).cycle() {
        sleep(PAUSE);
        let (address, begun) = (shared.plainest_address(server), now());
        let serves_queues = || {
            let mut queues = shared.plan.queues().iter();
            queues.all(|queue| is_served(ask_once(address, &format!("LRANGE {} 0 0", queue.key))))
        };
        if serves_queues() && !is_served(ask_once(address, "SCAN 0")) && serves_queues() {
            let failure = FailedScan {
                server,
                times: begun..=now(),
            };
            shared.history.borrow_mut().failed_scans.push(failure);
        }
    }
}
