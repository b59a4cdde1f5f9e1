//! The operator's steps for a node of a cluster that has returned without its `nodes.conf`.

use std::time::Duration;

use runtime::thread::sleep;

use super::connection::{Reply, ask_once};
use super::operator::{carry_out, command};
use super::{Shared, now};
use crate::simulation::groups::events::Order;
use crate::simulation::groups::plan::PORT;

/// Time between a failure and the next attempt.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Time for which the operator waits for an election.
const PATIENCE: Duration = Duration::from_secs(15);

/// Makes the node a replica in its former shard, and lets all others forget its former ID.
pub(crate) fn add_in_place_of_lost_node(shared: &Shared, node: usize) {
    let lost_id = shared.first_ids.borrow()[node].clone();
    let held = |queue: &usize| shared.history.borrow().holds(node, *queue);
    let queue = (0..shared.plan.queues().len()).find(held).unwrap_or(0);
    let mut waiting_since = now();
    while join_shard(shared, node, queue).is_none() {
        sleep(RETRY_DELAY);
        if now() > waiting_since + PATIENCE {
            force_failover(shared, &lost_id);
            waiting_since = now();
        }
    }
    let mut others = Vec::from_iter((0..shared.plan.nodes()).filter(|other| *other != node));
    while !others.is_empty() {
        others.retain(|other| !forget(shared, *other, &lost_id));
        sleep(RETRY_DELAY);
    }
}

/// None until another node leads the queue, and the new node has become its replica.
fn join_shard(shared: &Shared, node: usize, queue: usize) -> Option<()> {
    let primary = shared
        .history
        .borrow()
        .primary_of(queue)
        .filter(|primary| *primary != node)?;
    let Ok(Reply::Text(id)) = ask_once(shared.address(primary), "CLUSTER MYID") else {
        return None;
    };
    command(
        shared,
        node,
        &format!("CLUSTER MEET {} {PORT}", shared.host(primary)),
    )
    .time()?;
    sleep(RETRY_DELAY);
    command(shared, node, &format!("CLUSTER REPLICATE {id}")).time()?;
    Some(())
}

/// Promotes a replica of the lost node, as the logs advise if no replica takes over by itself.
fn force_failover(shared: &Shared, lost_id: &str) {
    let follows_lost_node = |node: &usize| {
        let nodes = ask_once(shared.address(*node), "CLUSTER NODES");
        let is_own_line = |line: &str| line.contains("myself") && line.contains(lost_id);
        nodes.is_ok_and(|nodes| nodes.text().lines().any(is_own_line))
    };
    if let Some(replica) = (0..shared.plan.nodes()).find(follows_lost_node) {
        carry_out(shared, replica, Order::ForcedFailover("FORCE"));
    }
}

/// True if the node has been seen not to know the ID.
fn forget(shared: &Shared, node: usize, id: &str) -> bool {
    let Ok(Reply::Text(nodes)) = ask_once(shared.address(node), "CLUSTER NODES") else {
        return false;
    };
    if !nodes.lines().any(|line| line.starts_with(id)) {
        return true;
    }
    command(shared, node, &format!("CLUSTER FORGET {id}"));
    false
}
