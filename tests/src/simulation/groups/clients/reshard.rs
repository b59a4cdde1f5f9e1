//! Moves a slot key by key, as redis-cli does. After a failure the operator takes the move up again, as `redis-cli --cluster fix` does.

use std::time::Duration;

use runtime::thread::sleep;

use super::connection::{Reply, ask_once};
use super::operator::command;
use super::{Shared, now};
use crate::simulation::groups::history::{Reshard, Time};
use crate::simulation::groups::plan::PORT;

/// Time between a failure and the next attempt.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A running node, as it describes itself in CLUSTER NODES.
struct Member {
    node: usize,
    id: String,
    /// The ID of a replica's primary.
    primary: Option<String>,
    owns_slot: bool,
}

/// Moves the slot of a queue to the shard of `target`, unless another move is under way.
pub(super) fn reshard(shared: &Shared, queue: usize, target: usize, pause: Duration) {
    let index = shared.history.borrow().reshards.len();
    if shared.history.borrow().is_resharding(now()) {
        return;
    }
    let times = now()..=Time::MAX;
    shared
        .history
        .borrow_mut()
        .reshards
        .push(Reshard { queue, times });
    let slot = shared.plan.queues()[queue].slot;
    let mut target = target;
    while attempt(shared, slot, &mut target, pause).is_none() {
        sleep(RETRY_DELAY);
    }
    let times = &mut shared.history.borrow_mut().reshards[index].times;
    *times = *times.start()..=now();
}

/// None if the move is not complete. `target` follows the failovers of its shard.
fn attempt(shared: &Shared, slot: u16, target: &mut usize, pause: Duration) -> Option<()> {
    let members = (0..shared.plan.nodes()).filter_map(|node| describe(shared, node, slot));
    let members = Vec::from_iter(members);
    let owners = Vec::from_iter(members.iter().filter(|member| member.owns_slot));
    let [source] = owners[..] else {
        return None;
    };
    let destination = primary_of_shard(shared, &members, *target)?;
    *target = destination.node;
    let set_slot = |member: &Member, state: &str, other: &Member| {
        let text = format!("CLUSTER SETSLOT {slot} {state} {}", other.id);
        command(shared, member.node, &text).time()
    };
    if source.node != destination.node {
        set_slot(destination, "IMPORTING", source)?;
        set_slot(source, "MIGRATING", destination)?;
        while let Some(key) = next_key(shared, source.node, slot)? {
            let host = shared.host(destination.node);
            let text = format!("MIGRATE {host} {PORT} {key} 0 1000 REPLACE");
            let sent = now();
            command(shared, source.node, &text).time()?;
            shared.history.borrow_mut().other_writes.push(sent);
            sleep(pause);
        }
        set_slot(destination, "NODE", destination)?;
        // The source may have become a replica by now, and it learns of the new owner on the bus anyway.
        set_slot(source, "NODE", destination);
    }
    Some(())
}

/// The inner value is None if the slot is empty.
fn next_key(shared: &Shared, node: usize, slot: u16) -> Option<Option<String>> {
    let request = format!("CLUSTER GETKEYSINSLOT {slot} 1");
    match ask_once(shared.address(node), &request) {
        Ok(Reply::List(keys)) => Some(keys.first().map(|key| key.text().to_owned())),
        _ => None,
    }
}

/// The primary of the shard to which a node belongs. If the node is down, the primary that has replaced it.
fn primary_of_shard<'a>(shared: &Shared, members: &'a [Member], node: usize) -> Option<&'a Member> {
    let first_primary = |node: usize| shared.plan.servers[node].primary.unwrap_or(node);
    let mut primaries = members.iter().filter(|member| member.primary.is_none());
    match members.iter().find(|member| member.node == node) {
        Some(member) => {
            primaries.find(|primary| primary.id == *member.primary.as_ref().unwrap_or(&member.id))
        }
        None => primaries.find(|primary| first_primary(primary.node) == first_primary(node)),
    }
}

fn describe(shared: &Shared, node: usize, slot: u16) -> Option<Member> {
    let nodes = ask_once(shared.address(node), "CLUSTER NODES").ok()?;
    let own_line = nodes.text().lines().find(|line| line.contains("myself"))?;
    let fields = Vec::from_iter(own_line.split(' '));
    let contains_slot = |range: &&str| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        matches!((first.parse(), last.parse()), (Ok(first), Ok(last)) if (first..=last).contains(&slot))
    };
    Some(Member {
        node,
        id: fields[0].to_owned(),
        primary: (fields[3] != "-").then(|| fields[3].to_owned()),
        owns_slot: fields[8..].iter().any(contains_slot),
    })
}
