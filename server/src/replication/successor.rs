//! Tells the search for a successor, [`peers::successor`], the role of this server.

use crate::core::process::Process;
use config::Settings;
use config::topic::replication::Primary as Address;
use data::ordered::ColdSort;
use peers::login::Login;
use peers::successor::{Role, Search};
use replication::replica::LinkState;
use runtime::clock::Instant;
use std::cmp::Reverse;
use std::time::Duration;

/// Runs the search: see [`Search::run`].
pub(crate) fn find_successor(
    process: &Process,
    settings: &Settings,
    is_awaited: &dyn Fn() -> bool,
) -> Result<(), &'static str> {
    let search = Search {
        run_id: &process.instance.run_id,
        settings,
        login: Login::of(settings, &process.tls.certificates),
        sentinels: process.replication.sentinels.get(),
        role: &|| Role {
            replicas: online_replicas(process),
            is_following: process.replication.following.is_replica(),
            is_replica: is_replica(process),
        },
        is_awaited,
    };
    search.run()
}

/// Blocks a former primary with `replicas-before-reply` for a moment, until it has a link on which it can announce its stop.
pub(crate) fn await_link_as_member(process: &Process) {
    let (replication, end) = (
        &process.replication,
        Instant::now() + Duration::from_secs(1),
    );
    let is_member = replication.members.lock().membership.is_some();
    let is_linked = || {
        let report = replication.following.report();
        report.is_some_and(|report| report.state == LinkState::Connected)
    };
    while is_member && !is_linked() && Instant::now() < end {
        runtime::thread::sleep(Duration::from_millis(10));
    }
}

fn online_replicas(process: &Process) -> Vec<Address> {
    let primary = process.replication.primary();
    let mut online: Vec<_> = primary.replicas().iter().collect();
    online.retain(|replica| replica.is_online() && replica.introduction.port != 0);
    online.cold_sort_by_key(|replica| Reverse(replica.acknowledged));
    let addresses = online.iter().map(|replica| Address {
        host: replica.introduction.ip.as_bytes().into(),
        port: replica.introduction.port,
    });
    addresses.collect()
}

/// True if this server is a replica, and no FAILOVER is running that could still return its role.
pub(crate) fn is_replica(process: &Process) -> bool {
    let failover = process.replication.failover();
    process.replication.following.is_replica() && !failover.is_under_way()
}
