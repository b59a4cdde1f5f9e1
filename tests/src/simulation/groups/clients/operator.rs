//! The commands of an operator, as the manual gives them. All functions run on a client's thread.

use std::time::Duration;

use runtime::thread::sleep;

use super::connection::{Reply, ask_once, outcome_of};
use super::replacement::resync;
use super::reshard::reshard;
use super::{Shared, now};
use crate::simulation::groups::events::Order;
use crate::simulation::groups::history::{Disturbance, Flush, Outcome, Trouble};
use crate::simulation::groups::plan::{GROUP, Layout, PORT, Persistence};
use crate::simulation::groups::story;

/// The slots with which the primaries of a cluster begin.
const SLOT_RANGES: [&str; 3] = ["0 5460", "5461 10922", "10923 16383"];
/// Time between two looks at a group that is forming.
const PAUSE: Duration = Duration::from_millis(200);

/// Sends a command to a node, and adds it with its reply to the story.
pub(crate) fn command(shared: &Shared, node: usize, command: &str) -> Outcome {
    let name = shared.plan.name(node);
    story::tell(now(), format_args!("{name} gets {command}"));
    let reply = ask_once(shared.address(node), command);
    match &reply {
        Ok(Reply::Error(error)) => story::tell(now(), format_args!("{name} replies {error}")),
        Ok(_) => {}
        Err(error) => story::tell(now(), format_args!("{name} does not reply: {error}")),
    }
    outcome_of(&reply)
}

pub(crate) fn carry_out(shared: &Shared, node: usize, order: Order) {
    let send = |text: &str| _ = command(shared, node, text);
    if matches!(
        order,
        Order::Failover | Order::AbortedFailover(_) | Order::SentinelFailover
    ) {
        shared.history.borrow_mut().switches.push(now());
    }
    if matches!(order, Order::ForcedFailover(_) | Order::SentinelReset) {
        shared.history.borrow_mut().disturbances.push(Disturbance {
            node,
            trouble: Trouble::Emergency,
            from: now(),
            until: now(),
        });
    }
    if let Order::MoveQueue(queue) | Order::CancelledMove(queue, _) | Order::Reshard(queue, _) =
        order
    {
        shared.history.borrow_mut().moves.push((queue, now()));
    }
    match order {
        Order::Reshard(queue, pause) => reshard(shared, queue, node, pause),
        Order::Failover => send("FAILOVER TIMEOUT 5000"),
        Order::AbortedFailover(wait) => {
            send("FAILOVER TIMEOUT 5000");
            sleep(wait);
            send("FAILOVER ABORT");
        }
        Order::SentinelFailover => send(&format!("SENTINEL FAILOVER {GROUP}")),
        Order::ClusterFailover => send("CLUSTER FAILOVER"),
        Order::ForcedFailover(option) => send(&format!("CLUSTER FAILOVER {option}")),
        Order::SentinelReset => send(&format!("SENTINEL RESET {GROUP}")),
        Order::Save => send("BGSAVE"),
        Order::Rewrite => send("BGREWRITEAOF"),
        Order::SetAof(is_on) => {
            let server = shared.plan.servers.get(node);
            if server.is_some_and(|server| server.persistence == Persistence::Snapshots) {
                send(&format!(
                    "CONFIG SET appendonly {}",
                    if is_on { "yes" } else { "no" }
                ));
            }
        }
        Order::Flush | Order::DeleteQueue => {
            let index = shared.history.borrow().flushes.len();
            let flush = Flush {
                is_saved: order == Order::Flush,
                sent: now(),
                outcome: Outcome::InDoubt,
            };
            shared.history.borrow_mut().flushes.push(flush);
            let deletion = format!("DEL {}", shared.plan.queues()[0].key);
            let outcome = command(
                shared,
                node,
                if flush.is_saved {
                    "FLUSHALL"
                } else {
                    &deletion
                },
            );
            shared.history.borrow_mut().flushes[index].outcome = outcome;
        }
        Order::FollowPrimary => {
            // The observers may not have seen the last switch yet.
            let is_primary = |server: &usize| {
                let role = ask_once(shared.address(*server), "ROLE");
                role.is_ok_and(|role| {
                    role.items()
                        .first()
                        .is_some_and(|kind| kind.text() == "master")
                })
            };
            let primary = (0..shared.plan.servers.len()).find(is_primary);
            if let Some(primary) = primary.filter(|primary| *primary != node) {
                send(&format!("REPLICAOF {} {PORT}", shared.host(primary)));
            }
        }
        Order::Resync => drop(resync(shared, node)),
        Order::MoveQueue(queue) => drop(move_queue(shared, queue, node)),
        Order::CancelledMove(queue, wait) => {
            if let Some(owner) = move_queue(shared, queue, node) {
                sleep(wait);
                command(shared, owner, "CLUSTER CANCELSLOTMIGRATIONS");
            }
        }
    }
}

/// Lets each member without a link give up its data, as its log advises if its primary belongs to another group.
pub(crate) fn give_up_former_group(shared: &Shared) {
    let has_no_link = |server: usize| {
        let info = ask_once(shared.address(server), "INFO replication");
        info.is_ok_and(|info| info.text().contains("master_link_status:down"))
    };
    for server in (0..shared.plan.servers.len()).filter(|server| has_no_link(*server)) {
        command(shared, server, "CONFIG SET replicas-before-reply 0");
        while has_no_link(server) {
            sleep(PAUSE);
        }
        command(shared, server, "CONFIG SET replicas-before-reply 1");
    }
}

/// Promotes the member with `replica-priority 0` if it alone has the newest data, as the log of an outdated primary advises. No
/// Sentinel promotes any member then. Returns false in any other state.
pub(crate) fn promote_passed_over_member(shared: &Shared) -> bool {
    // The report has the member's number, its offset, its group, and a term such as `4-tag`.
    let age_of = |server: usize| {
        let info = ask_once(shared.address(server), "INFO replication").ok()?;
        let mut words = info
            .text()
            .split_once("member_report:")?
            .1
            .lines()
            .next()?
            .split(' ');
        let offset: u64 = words.nth(1)?.parse().ok()?;
        let (number, tag) = words.nth(1)?.split_once('-')?;
        Some((number.parse::<u64>().ok()?, tag.to_owned(), offset))
    };
    let ages = Vec::from_iter((0..shared.plan.servers.len()).map(age_of));
    let is_passed_over = |server: &usize| {
        let at_least_as_new = ages.iter().filter(|age| **age >= ages[*server]);
        !shared.plan.servers[*server].is_eligible && at_least_as_new.count() == 1
    };
    let Some(member) = (0..ages.len()).find(is_passed_over) else {
        return false;
    };
    appoint(shared, member);
    let present = Vec::from_iter((0..ages.len()).filter(|server| ages[*server].is_some()));
    if present.len() < ages.len() {
        // The new primary refuses writes while a member is absent, and its log names this step for one that is gone for good.
        for count in [0, 1] {
            for server in &present {
                command(
                    shared,
                    *server,
                    &format!("CONFIG SET replicas-before-reply {count}"),
                );
            }
        }
    }
    true
}

/// Begins an atomic move of a queue's slot to `target`. Returns the node that was asked for it.
fn move_queue(shared: &Shared, queue: usize, target: usize) -> Option<usize> {
    let owner = shared.history.borrow().primary_of(queue)?;
    let Ok(Reply::Text(id)) = ask_once(shared.address(target), "CLUSTER MYID") else {
        return None;
    };
    let slot = shared.plan.queues()[queue].slot;
    let text = format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {id}");
    command(shared, owner, &text);
    Some(owner)
}

/// Makes one server the primary, and the others its replicas.
pub(crate) fn appoint(shared: &Shared, primary: usize) {
    // A server refuses the command while it loads its data.
    let insist = |server, text: &str| {
        while command(shared, server, text) == Outcome::Refused {
            sleep(5 * PAUSE);
        }
    };
    insist(primary, "REPLICAOF NO ONE");
    for server in (0..shared.plan.servers.len()).filter(|server| *server != primary) {
        insist(
            server,
            &format!("REPLICAOF {} {PORT}", shared.host(primary)),
        );
    }
}

/// Creates the cluster if there is one, and waits until all nodes know each other and all replicas are in sync.
pub(crate) fn form(shared: &Shared) {
    let plan = &shared.plan;
    let ask_until = |node: usize, command: &str, is_done: &dyn Fn(&Reply) -> bool| loop {
        match ask_once(shared.address(node), command) {
            Ok(reply) if is_done(&reply) => return reply,
            _ => sleep(PAUSE),
        }
    };
    let is_text = |reply: &Reply| !reply.text().is_empty();
    let servers = plan.servers.iter().enumerate();
    let replicas =
        Vec::from_iter(servers.filter_map(|(node, server)| Some((node, server.primary?))));
    if plan.layout == Layout::Cluster {
        for (node, range) in SLOT_RANGES.iter().enumerate() {
            ask_until(node, &format!("CLUSTER ADDSLOTSRANGE {range}"), &is_text);
            ask_until(
                node,
                &format!("CLUSTER SET-CONFIG-EPOCH {}", node + 1),
                &is_text,
            );
        }
        for node in 1..plan.nodes() {
            ask_until(
                node,
                &format!("CLUSTER MEET {} {PORT}", shared.host(0)),
                &is_text,
            );
        }
        let id_of = |node| ask_until(node, "CLUSTER MYID", &is_text).text().to_owned();
        let ids = Vec::from_iter((0..plan.nodes()).map(id_of));
        for (node, primary) in &replicas {
            ask_until(
                *node,
                &format!("CLUSTER REPLICATE {}", ids[*primary]),
                &is_text,
            );
        }
        shared.first_ids.replace(ids);
        for node in 0..plan.nodes() {
            ask_until(node, "CLUSTER NODES", &|nodes| {
                nodes.text().matches("slave").count() == replicas.len()
            });
            ask_until(node, "CLUSTER INFO", &|info| {
                info.text().contains("cluster_state:ok")
            });
        }
    }
    for (node, _) in &replicas {
        ask_until(*node, "INFO replication", &|info| {
            info.text().contains("master_link_status:up")
        });
    }
    for node in plan.servers.len()..plan.nodes() {
        for (kind, count) in [
            ("REPLICAS", replicas.len()),
            ("SENTINELS", plan.sentinels - 1),
        ] {
            ask_until(node, &format!("SENTINEL {kind} {GROUP}"), &|known| {
                known.items().len() == count
            });
        }
    }
}
