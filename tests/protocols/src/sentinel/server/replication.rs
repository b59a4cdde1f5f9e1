//! Replication between simulated servers, and planned switches with FAILOVER.

use super::{Role, Server};
use crate::network::SocketId;
use crate::sentinel::address::Address;
use crate::sentinel::around::Around;
use crate::sentinel::fault::Fault;
use crate::sentinel::histories::HistoryPosition;
use crate::sentinel::message::{Answer, Message};

/// Time without data after which a link counts as lost, in milliseconds.
const SILENCE: i64 = 10_000;
/// Time after which a replica tries to connect again.
const RETRY: i64 = 1000;

/// A replica that a server sends its writes to.
#[derive(Debug)]
pub(super) struct Attached {
    pub(super) socket: SocketId,
    /// Its address in INFO.
    pub(super) listed: Address,
    /// Offset that it has confirmed; None while it loads a snapshot.
    pub(super) acked: Option<u64>,
    received_at: i64,
}

/// A planned switch: writes wait until a replica has everything.
#[derive(Debug)]
pub(in crate::sentinel) struct Handover {
    to: Option<Address>,
    until: i64,
    /// Clients whose writes wait.
    held: Vec<SocketId>,
}

#[derive(Debug)]
enum Link {
    Down {
        retry_at: i64,
    },
    Asking {
        socket: SocketId,
        since: i64,
    },
    Loading {
        socket: SocketId,
        position: HistoryPosition,
        until: i64,
    },
    Up {
        socket: SocketId,
        received_at: i64,
    },
}

/// State of a replica.
#[derive(Debug)]
pub(in crate::sentinel) struct Following {
    pub(in crate::sentinel) primary: Address,
    link: Link,
    /// Time at which the link was lost; None before it worked.
    pub(super) down_since: Option<i64>,
    /// The server was the primary, and requests that its new primary takes over.
    hands_over: bool,
}

impl Following {
    pub(super) fn new(primary: Address, retry_at: i64) -> Self {
        Following {
            primary,
            link: Link::Down { retry_at },
            down_since: None,
            hands_over: false,
        }
    }

    pub(super) fn is_up(&self) -> bool {
        matches!(self.link, Link::Up { .. })
    }

    pub(super) fn is_loading(&self) -> bool {
        matches!(self.link, Link::Loading { .. })
    }

    fn socket(&self) -> Option<SocketId> {
        match self.link {
            Link::Down { .. } => None,
            Link::Asking { socket, .. }
            | Link::Loading { socket, .. }
            | Link::Up { socket, .. } => Some(socket),
        }
    }
}

impl Server {
    /// SLAVEOF.
    pub(super) fn follow(&mut self, primary: Option<Address>, around: &mut Around) {
        if self.followed().map(|(primary, _)| primary) == primary {
            return;
        }
        self.leave_role(around);
        around.say(|| {
            let target = primary.map_or_else(|| "no one".into(), |it| it.to_string());
            format!("server {} follows {target}", self.node)
        });
        match primary {
            None => self.promote(around),
            Some(primary) => {
                self.role = Role::Replica(Following::new(primary, around.now));
                self.report_role(around);
                self.dial(around);
            }
        }
    }

    /// Ends all links of the current role.
    fn leave_role(&mut self, around: &mut Around) {
        for replica in self.replicas.drain(..) {
            around.close(replica.socket);
        }
        for (client, _) in self.unconfirmed.drain(..) {
            let why = "UNBLOCKED force unblock from blocking operation, instance state changed";
            around.send(client, Message::Answer(Answer::Error(why)));
        }
        match &mut self.role {
            Role::Primary(handover) => {
                for client in handover.take().into_iter().flat_map(|it| it.held) {
                    around.send(
                        client,
                        Message::Answer(Answer::Error(super::commands::READONLY)),
                    );
                }
            }
            Role::Replica(following) => {
                if let Some(socket) = following.socket() {
                    around.close(socket);
                }
            }
        }
    }

    fn promote(&mut self, around: &mut Around) {
        self.position = around.histories.branch(self.position);
        self.role = Role::Primary(None);
        self.report_role(around);
        around.figures.promotions += 1;
    }

    fn dial(&mut self, around: &mut Around) {
        let Role::Replica(following) = &mut self.role else {
            return;
        };
        let primary = following.primary;
        let Some(ip) = around.resolve(primary.host) else {
            let retry_at = around.now + RETRY;
            following.link = Link::Down { retry_at };
            return;
        };
        let socket = around.connect(self.node, ip, primary.port);
        let since = around.now;
        following.link = Link::Asking { socket, since };
        let sync = Message::Sync {
            position: self.position,
            listed: around.address(self.node),
            takes_over: following.hands_over,
        };
        around.send(socket, sync);
    }

    /// Answers a replica that requests data.
    pub(super) fn offer(
        &mut self,
        socket: SocketId,
        position: HistoryPosition,
        listed: Address,
        takes_over: bool,
        around: &mut Around,
    ) {
        let has_all = around.histories.has(self.position, position);
        let is_replica = matches!(self.role, Role::Replica(_));
        if takes_over && is_replica && has_all && !self.is_loading(around) {
            self.leave_role(around);
            self.promote(around);
            around.say(|| format!("server {} takes over", self.node));
        }
        let is_refused = match &self.role {
            Role::Replica(following) => takes_over || !following.is_up(),
            Role::Primary(_) => takes_over && !has_all,
        };
        if is_refused || self.is_loading(around) {
            around.say(|| format!("server {} refuses a replica", self.node));
            around.send(socket, Message::NoSync);
            around.close(socket);
            return;
        }
        self.replicas.push(Attached {
            socket,
            listed,
            acked: None,
            received_at: around.now,
        });
        if has_all {
            around.send(socket, Message::Continue);
            around.send(socket, Message::Stream(self.position));
        } else {
            around.send(socket, Message::Full(self.position));
        }
    }

    /// Handles a message of the primary.
    pub(super) fn link_receives(
        &mut self,
        socket: SocketId,
        message: Message,
        around: &mut Around,
    ) {
        let Role::Replica(following) = &mut self.role else {
            return;
        };
        if following.socket() != Some(socket) {
            return;
        }
        let received_at = around.now;
        match (message, &mut following.link) {
            (Message::Continue, link) => {
                *link = Link::Up {
                    socket,
                    received_at,
                };
                following.hands_over = false;
            }
            (Message::Full(position), link) => {
                let until = around.now + around.dice.below(around.settings.loading) as i64;
                *link = Link::Loading {
                    socket,
                    position,
                    until,
                };
                following.hands_over = false;
                around.wake(self.node, until);
            }
            (Message::Stream(new), Link::Loading { position, .. }) => *position = new,
            (
                Message::Stream(new),
                Link::Up {
                    received_at: at, ..
                },
            ) => {
                *at = received_at;
                around.send(socket, Message::Ack(new.offset));
                // Servers that follow each other in a circle must not pass it on forever.
                if self.position != new {
                    self.position = new;
                    self.stream(around);
                }
            }
            (Message::NoSync, _) if following.hands_over => {
                around.close(socket);
                self.promote(around);
            }
            (Message::NoSync, _) => {
                around.close(socket);
                self.link_closed(socket, around);
            }
            _ => {}
        }
    }

    pub(super) fn link_closed(&mut self, socket: SocketId, around: &mut Around) {
        let Role::Replica(following) = &mut self.role else {
            return;
        };
        if following.socket() != Some(socket) {
            return;
        }
        if following.is_up() {
            following.down_since = Some(around.now);
        }
        let retry_at = around.now + RETRY;
        following.link = Link::Down { retry_at };
        around.wake(self.node, retry_at);
    }

    /// Sends the current position to all replicas.
    pub(super) fn stream(&mut self, around: &mut Around) {
        for replica in &self.replicas {
            around.send(replica.socket, Message::Stream(self.position));
        }
    }

    pub(super) fn acknowledged(&mut self, socket: SocketId, offset: u64, around: &mut Around) {
        let mut replicas = self.replicas.iter_mut();
        if let Some(replica) = replicas.find(|replica| replica.socket == socket) {
            replica.acked = Some(offset);
            replica.received_at = around.now;
        }
        self.confirm_writes(around);
        self.look_at_handover(around);
    }

    /// Replies to writes that enough replicas have.
    fn confirm_writes(&mut self, around: &mut Around) {
        let needed = around.settings.awaited_replicas;
        let (replicas, position) = (&self.replicas, self.position);
        self.unconfirmed.retain(|(client, offset)| {
            let count = replicas
                .iter()
                .filter(|it| it.acked >= Some(*offset))
                .count();
            if count >= needed {
                let position = HistoryPosition {
                    offset: *offset,
                    ..position
                };
                around.send(*client, Message::Answer(Answer::Written(position)));
            }
            count < needed
        });
    }

    /// FAILOVER TO.
    pub(super) fn begin_handover(
        &mut self,
        to: Option<Address>,
        timeout: i64,
        around: &mut Around,
    ) -> Answer {
        let Role::Primary(handover) = &mut self.role else {
            return Answer::Error("ERR FAILOVER is not valid when server is a replica.");
        };
        if handover.is_some() {
            return Answer::Error("ERR FAILOVER already in progress.");
        }
        if !self
            .replicas
            .iter()
            .any(|it| to.is_none_or(|to| to == it.listed))
        {
            return Answer::Error("ERR FAILOVER target HOST and PORT is not a replica.");
        }
        let is_online = |it: &Attached| to == Some(it.listed) && it.acked.is_some();
        if to.is_some() && !self.replicas.iter().any(is_online) {
            return Answer::Error("ERR FAILOVER target replica is not online.");
        }
        let until = around.now + timeout;
        *handover = Some(Handover {
            to,
            until,
            held: Vec::new(),
        });
        around.wake(self.node, until);
        self.look_at_handover(around);
        Answer::Ok
    }

    /// Keeps a write waiting during a planned switch.
    pub(super) fn hold(&mut self, client: SocketId) -> bool {
        match &mut self.role {
            Role::Primary(Some(handover)) => {
                handover.held.push(client);
                true
            }
            _ => false,
        }
    }

    /// FAILOVER ABORT, or its timeout.
    pub(super) fn abort_handover(&mut self, around: &mut Around) {
        if let Role::Primary(handover) = &mut self.role {
            for client in handover.take().into_iter().flat_map(|it| it.held) {
                if let Some(answer) = self.write(client, around) {
                    around.send(client, Message::Answer(answer));
                }
            }
        }
    }

    /// Completes a planned switch if the replica has everything.
    fn look_at_handover(&mut self, around: &mut Around) {
        let Role::Primary(Some(handover)) = &self.role else {
            return;
        };
        let position = self.position;
        let is_hasty = around.is_broken(Fault::SwitchedEarly);
        let target = self.replicas.iter().find(|replica| {
            handover.to.is_none_or(|to| to == replica.listed)
                && (is_hasty || replica.acked == Some(position.offset))
        });
        let Some(target) = target.map(|replica| replica.listed) else {
            return;
        };
        self.leave_role(around);
        let mut following = Following::new(target, around.now);
        following.hands_over = true;
        self.role = Role::Replica(following);
        self.report_role(around);
        if is_hasty {
            self.position.offset = 0;
        }
        around.figures.handovers += 1;
        around.say(|| format!("server {} hands over to {target}", self.node));
        self.dial(around);
    }

    pub(super) fn send_heartbeats(&mut self, around: &mut Around) {
        let now = around.now;
        self.replicas.retain(|replica| {
            let is_alive = now - replica.received_at < SILENCE;
            if !is_alive {
                around.close(replica.socket);
            }
            is_alive
        });
        self.stream(around);
    }

    /// Does what is due on the link to the primary, and for a planned switch. Returns the time of the next action.
    pub(super) fn look_at_link(&mut self, is_check: bool, around: &mut Around) -> i64 {
        let now = around.now;
        let following = match &mut self.role {
            Role::Primary(None) => return i64::MAX,
            Role::Primary(Some(handover)) if now < handover.until => return handover.until,
            Role::Primary(Some(_)) => {
                self.abort_handover(around);
                return i64::MAX;
            }
            Role::Replica(following) => following,
        };
        match following.link {
            Link::Down { retry_at } if now < retry_at => return retry_at,
            Link::Down { .. } => self.dial(around),
            Link::Loading { until, .. } if now < until => return until,
            Link::Loading {
                socket, position, ..
            } => {
                self.position = position;
                let received_at = now;
                following.link = Link::Up {
                    socket,
                    received_at,
                };
                around.send(socket, Message::Ack(position.offset));
            }
            Link::Asking { socket, since } if now - since > SILENCE => {
                around.close(socket);
                self.link_closed(socket, around);
            }
            Link::Up {
                socket,
                received_at,
            } if now - received_at > SILENCE => {
                around.close(socket);
                self.link_closed(socket, around);
            }
            Link::Up { socket, .. } if is_check => {
                around.send(socket, Message::Ack(self.position.offset));
            }
            Link::Asking { .. } | Link::Up { .. } => {}
        }
        i64::MAX
    }
}
