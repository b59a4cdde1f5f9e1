//! Model of Redis's Sentinel, with the behaviour that ours must live with: it requests votes in its current epoch, saves
//! without syncing its decisions with the disk, and follows the wall clock.
//!
//! Times are in milliseconds of the process's wall clock.

mod election;
mod failover;
mod hello;
mod link;
mod monitor;

pub(super) use hello::Hello;
use link::Link;

use super::address::Address;
use super::around::Around;
use super::ids::Id;
use super::message::{Answer, Message, Request};
use super::server::ReportedRole;
use crate::network::SocketId;

const PING_PERIOD: i64 = 1000;
const INFO_PERIOD: i64 = 10_000;
const PUBLISH_PERIOD: i64 = 2000;
const ASK_PERIOD: i64 = 1000;
const ELECTION_TIMEOUT: i64 = 10_000;
const TILT_TRIGGER: i64 = 2000;
const TILT_PERIOD: i64 = 30_000;

/// Progress of a replica that gets a new primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moving {
    No,
    Sent(i64),
    InProgress,
    Done,
}

/// A primary or replica as one Sentinel sees it.
#[derive(Debug)]
struct Instance {
    address: Address,
    link: Link,
    run_id: Option<Id>,
    /// Time of the last INFO.
    info_at: Option<i64>,
    role: ReportedRole,
    role_at: i64,
    /// Time at which its reported primary changed.
    moved_at: i64,
    primary: Option<Address>,
    is_link_up: bool,
    link_down: i64,
    priority: u32,
    offset: u64,
    down_since: Option<i64>,
    moving: Moving,
    is_promoted: bool,
}

impl Instance {
    fn new(address: Address, role: ReportedRole, now: i64) -> Self {
        Instance {
            address,
            link: Link::new(now),
            run_id: None,
            info_at: None,
            role,
            role_at: now,
            moved_at: now,
            primary: None,
            is_link_up: false,
            link_down: 0,
            priority: 100,
            offset: 0,
            down_since: None,
            moving: Moving::No,
            is_promoted: false,
        }
    }
}

/// Another Sentinel.
#[derive(Debug)]
struct Peer {
    id: Id,
    address: Address,
    link: Link,
    /// Its answer about the primary, and when it came.
    says_down: bool,
    answered_at: i64,
    leader: Option<Id>,
    leader_epoch: u64,
}

/// Step of a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    None,
    WaitStart,
    SelectReplica,
    SendNoOne,
    WaitPromotion,
    MoveReplicas,
}

/// A monitored group. The first server is the primary.
#[derive(Debug)]
struct Group {
    servers: Vec<Instance>,
    peers: Vec<Peer>,
    config_epoch: u64,
    leader: Option<Id>,
    leader_epoch: u64,
    is_down: bool,
    step: Step,
    is_forced: bool,
    failover_epoch: u64,
    started_at: i64,
    changed_at: i64,
}

/// Contents of the file.
#[derive(Clone, Debug)]
struct File {
    epoch: u64,
    groups: Vec<FileGroup>,
}

#[derive(Clone, Debug)]
struct FileGroup {
    primary: Address,
    config_epoch: u64,
    leader_epoch: u64,
    replicas: Vec<Address>,
    peers: Vec<(Id, Address)>,
}

/// A simulated Sentinel of Redis.
#[derive(Debug)]
pub(super) struct Redis {
    node: usize,
    pub(super) id: Id,
    epoch: u64,
    groups: Vec<Group>,
    file: File,
    pub(super) can_save: bool,
    tilt_since: Option<i64>,
    ticked_at: i64,
    /// Difference between its wall clock and the time of the run.
    pub(super) skew: i64,
}

impl Redis {
    /// Creates a Sentinel that monitors these primaries.
    pub(super) fn new(node: usize, id: Id, around: &Around) -> Self {
        let groups = (0..around.settings.groups).map(|group| {
            let server = |number| around.address(around.settings.server(group, number));
            FileGroup {
                primary: server(0),
                config_epoch: 0,
                leader_epoch: 0,
                replicas: match around.settings.knows_all {
                    true => (1..around.settings.servers).map(server).collect(),
                    false => Vec::new(),
                },
                peers: Vec::new(),
            }
        });
        Redis {
            node,
            id,
            epoch: 0,
            groups: Vec::new(),
            file: File {
                epoch: 0,
                groups: groups.collect(),
            },
            can_save: true,
            tilt_since: None,
            ticked_at: 0,
            skew: 0,
        }
    }

    /// Starts the process from its file.
    pub(super) fn start(&mut self, around: &mut Around) {
        let now = around.now + self.skew;
        self.epoch = self.file.epoch;
        self.tilt_since = None;
        self.ticked_at = now;
        let groups = self.file.groups.iter().map(|file| {
            let mut group = Group {
                servers: vec![Instance::new(file.primary, ReportedRole::Primary, now)],
                peers: Vec::new(),
                config_epoch: file.config_epoch,
                leader: None,
                leader_epoch: file.leader_epoch,
                is_down: false,
                step: Step::None,
                is_forced: false,
                failover_epoch: 0,
                started_at: i64::MIN / 2,
                changed_at: 0,
            };
            let replicas = file.replicas.iter();
            let replicas = replicas.map(|it| Instance::new(*it, ReportedRole::Replica, now));
            group.servers.extend(replicas);
            let peers = file
                .peers
                .iter()
                .map(|(id, address)| Peer::new(*id, *address, now));
            group.peers.extend(peers);
            group
        });
        self.groups = groups.collect();
        around.wake(self.node, around.now);
    }

    /// Writes the file, if the disk permits it. Redis continues if it does not.
    fn save(&mut self) {
        if !self.can_save {
            return;
        }
        self.file.epoch = self.epoch;
        let groups = self.groups.iter().map(|group| FileGroup {
            primary: group.announced(),
            config_epoch: group.config_epoch,
            leader_epoch: group.leader_epoch,
            replicas: {
                let others = group.servers.iter().map(|server| server.address);
                others.filter(|it| *it != group.announced()).collect()
            },
            peers: group
                .peers
                .iter()
                .map(|peer| (peer.id, peer.address))
                .collect(),
        });
        self.file.groups = groups.collect();
    }

    /// The primary of a group, as reported to clients.
    pub(super) fn primary(&self, group: usize) -> Option<Address> {
        self.groups.get(group).map(Group::announced)
    }

    fn publish(&self, around: &mut Around, event: &str, group: usize) {
        let (node, primary) = (self.node, self.groups[group].servers[0].address);
        around.say(|| format!("sentinel {node} (redis) {event} g{group} {primary}"));
    }

    pub(super) fn on_timer(&mut self, around: &mut Around) {
        let now = around.now + self.skew;
        let gap = now - self.ticked_at;
        if !(0..=TILT_TRIGGER).contains(&gap) {
            self.tilt_since = Some(now);
        }
        self.ticked_at = now;
        for group in 0..self.groups.len() {
            self.send_periodic(group, now, around);
            if self
                .tilt_since
                .is_some_and(|since| now - since < TILT_PERIOD)
            {
                continue;
            }
            self.tilt_since = None;
            self.look_for_failures(group, now, around);
            self.advance_failover(group, now, around);
            self.ask_others(group, now, false, around);
        }
        let pause = 50 + around.dice.below(50) as i64;
        around.wake(self.node, around.now + pause);
    }

    pub(super) fn receive(&mut self, socket: SocketId, message: Message, around: &mut Around) {
        let now = around.now + self.skew;
        match message {
            Message::Ask(request) => {
                let answer = self.serve(request, now, around);
                around.send(socket, Message::Answer(answer));
            }
            Message::Answer(answer) => self.handle_answer(socket, answer, now, around),
            Message::End => {
                for group in &mut self.groups {
                    let links = group.servers.iter_mut().map(|it| &mut it.link);
                    let links = links.chain(group.peers.iter_mut().map(|it| &mut it.link));
                    links.for_each(|link| link.forget(socket));
                }
            }
            _ => {}
        }
    }

    fn serve(&mut self, request: Request, now: i64, around: &mut Around) -> Answer {
        match request {
            Request::Ping => Answer::Pong,
            Request::Accepted => Answer::Ok,
            Request::Publish(text) => {
                self.hello_received(&text, now, around);
                Answer::Integer(1)
            }
            Request::IsDown {
                address,
                epoch,
                candidate,
            } => self.is_down(address, epoch, candidate, now, around),
            Request::PrimaryOf(group) => Answer::Address(self.primary(usize::from(group))),
            Request::Switch(group) => self.force_failover(usize::from(group), now, around),
            Request::Reset(group) => {
                let group = usize::from(group);
                let primary = self.groups[group].servers[0].address;
                self.reset(group, primary, &[], now, around);
                self.groups[group].peers.clear();
                self.save();
                Answer::Integer(1)
            }
            _ => Answer::Error("ERR unknown command"),
        }
    }
}

impl Group {
    /// The address that this Sentinel announces: the promoted replica's as soon as it is a primary.
    fn announced(&self) -> Address {
        let promoted = self.servers.iter().find(|server| server.is_promoted);
        match promoted {
            Some(promoted) if self.step == Step::MoveReplicas => promoted.address,
            _ => self.servers[0].address,
        }
    }
}
