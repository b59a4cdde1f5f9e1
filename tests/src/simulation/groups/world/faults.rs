//! Applies the events of a plan, and ends the faults again.

use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use runtime::simulation::{Process, Route};

use super::{CLIENTS, World};
use crate::simulation::groups::clients::operator;
use crate::simulation::groups::events::{Action, Direction, Event, Links, Order, Peers, Target};
use crate::simulation::groups::history::{Disturbance, Trouble};
use crate::simulation::groups::story;

/// The end of a fault.
pub(super) enum Repair {
    Thaw(Rc<Process>),
    Routes(Vec<(IpAddr, IpAddr)>),
    Disk(usize),
}

impl World {
    fn node_of(&self, target: Target) -> usize {
        let (plan, history) = (&self.shared.plan, self.shared.history.borrow());
        let primary_of = |queue| history.primary_of(queue).unwrap_or(queue);
        match target {
            Target::Primary { queue } => primary_of(queue),
            Target::ShardMember(member) => self.shard_members[member],
            Target::Sentinel(number) => plan.servers.len() + number,
            Target::LastInLog => {
                let name = story::last_in_log();
                (0..plan.nodes())
                    .find(|node| plan.name(*node) == name)
                    .unwrap_or(0)
            }
            Target::Replica { queue, choice } => {
                let primary = primary_of(queue);
                let is_replica =
                    |server: &usize| *server != primary && history.holds(*server, queue);
                let replicas = (0..plan.servers.len()).filter(is_replica);
                replicas.cycle().nth(choice).unwrap_or(primary)
            }
        }
    }

    /// Records a disturbance that begins now, and returns its index.
    pub(super) fn disturb(&self, node: usize, trouble: Trouble, length: Duration) -> usize {
        let disturbances = &mut self.shared.history.borrow_mut().disturbances;
        disturbances.push(Disturbance {
            node,
            trouble,
            from: self.now(),
            until: self.now().saturating_add(length),
        });
        disturbances.len() - 1
    }

    /// Records a fault, and schedules its end.
    fn begin_fault(&mut self, node: usize, trouble: Trouble, length: Duration, repair: Repair) {
        self.disturb(node, trouble, length);
        self.repairs.push((self.now() + length, repair));
    }

    pub(super) fn apply(&mut self, event: &Event) {
        let node = self.node_of(event.target);
        match event.action {
            Action::SetTraffic(traffic) => {
                story::tell(self.now(), format_args!("the workers are {traffic:?}"));
                self.shared.traffic.set(traffic);
            }
            Action::ChangeLinks(links, route, length) => {
                self.change_links(node, links, route, length)
            }
            Action::NumberShard => self.shard_members.sort_by_key(|server| *server != node),
            Action::Start => self.change_return(node, Some(Duration::ZERO)),
            Action::GiveUp => self.change_return(node, None),
            _ if self.absences.contains_key(&node) => {}
            // These need a server.
            Action::SlowCommand(_) | Action::Order(Order::Save | Order::Rewrite)
                if node >= self.shared.plan.servers.len() => {}
            Action::Stop(way, comeback) => self.stop(node, way, comeback),
            Action::Order(order) => {
                drop(self.start_client(move |shared| operator::carry_out(shared, node, order)))
            }
            Action::Freeze(length) => {
                self.tell(node, format_args!("is frozen for {length:.3?}"));
                let process = self.nodes[node].process.clone().expect("it was started");
                process.freeze();
                self.begin_fault(node, Trouble::Freeze, length, Repair::Thaw(process));
            }
            Action::SlowCommand(length) => {
                self.disturb(node, Trouble::Freeze, length);
                let command = format!("DEBUG SLEEP-ON-SHARDS {:.3}", length.as_secs_f64());
                self.start_client(move |shared| _ = operator::command(shared, node, &command));
            }
            Action::SlowDisk(sync_time, length) => {
                self.tell(
                    node,
                    format_args!("takes {sync_time:.3?} for each fsync, for {length:.3?}"),
                );
                self.nodes[node].set_sync_time(sync_time);
                self.begin_fault(
                    node,
                    Trouble::SlowDisk,
                    length + sync_time,
                    Repair::Disk(node),
                );
            }
            Action::FullDisk(length) => {
                self.tell(
                    node,
                    format_args!("can't write to its disk for {length:.3?}"),
                );
                self.nodes[node].disk.fail_after(Some(0));
                self.begin_fault(node, Trouble::FullDisk, length, Repair::Disk(node));
            }
            Action::StepClock(millis) => {
                self.tell(node, format_args!("has its clock moved by {millis} ms"));
                self.nodes[node].host.step_clock(millis);
                self.disturb(node, Trouble::ClockStep, Duration::ZERO);
            }
        }
    }

    fn change_links(&mut self, node: usize, links: Links, route: Route, length: Duration) {
        let addresses = self.shared.addresses.borrow().clone();
        let own = addresses[node];
        let others = addresses.iter().copied().filter(|other| *other != own);
        let (peers, named): (Vec<IpAddr>, String) = match links.peers {
            Peers::Everyone => (
                others.chain([CLIENTS]).collect(),
                "all nodes and clients".into(),
            ),
            Peers::Nodes => (others.collect(), "all nodes".into()),
            Peers::One(distance) => {
                let peer = (node + distance) % addresses.len();
                (vec![addresses[peer]], self.shared.plan.name(peer))
            }
        };
        let direction = links.direction;
        self.tell(
            node,
            format_args!("has {route:.3?} links with {named} ({direction:?}) for {length:.3?}"),
        );
        let mut routes = Vec::new();
        for peer in peers {
            routes.extend((direction != Direction::Incoming).then_some((own, peer)));
            routes.extend((direction != Direction::Outgoing).then_some((peer, own)));
        }
        for (from, to) in &routes {
            self.machine.set_route(*from, *to, route);
        }
        self.begin_fault(node, Trouble::Links, length, Repair::Routes(routes));
    }

    pub(super) fn repair(&mut self) {
        let now = self.now();
        for (_, repair) in self.repairs.extract_if(.., |(time, _)| *time <= now) {
            match repair {
                Repair::Thaw(process) => process.thaw(),
                Repair::Routes(routes) => {
                    for (from, to) in routes {
                        self.machine.set_route(from, to, Route::Open);
                    }
                }
                Repair::Disk(node) => {
                    self.nodes[node].set_sync_time(self.shared.plan.sync_time);
                    self.nodes[node].disk.fail_after(None);
                }
            }
        }
    }
}
