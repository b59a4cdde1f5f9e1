//! Model of Redis's server: its role, its position in a history, and its replies as far as Sentinels notice them.

mod commands;
mod info;
mod replication;

use self::replication::{Attached, Following, Handover};
pub(super) use info::{Facts, Role as ReportedRole};

use super::address::Address;
use super::around::Around;
use super::histories::HistoryPosition;
use super::ids::Id;
use super::message::{Message, Request};
use crate::network::SocketId;

/// Period of heartbeats and checks in milliseconds.
const PERIOD: i64 = 1000;

/// Offset of data of another group, which no run reaches by writes.
const FOREIGN_OFFSET: u64 = 1_000_000;

/// Role of a server.
#[derive(Debug)]
pub(super) enum Role {
    Primary(Option<Handover>),
    Replica(Following),
}

/// Kind of replies during a disturbance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mood {
    Normal,
    /// A script runs until SCRIPT KILL.
    Busy,
    /// The last snapshot failed.
    Misconfigured,
    /// Replicas without a link refuse commands.
    RefusesStaleData,
    /// Every command requires a password.
    LockedOut,
    /// INFO is cut off at a random byte.
    CutInfo,
}

/// Data with which a server starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Data {
    /// Everything it had.
    Same,
    /// An older snapshot.
    Older,
    Empty,
    /// Data of another history, with a high offset.
    Foreign,
}

/// Commands of a client after MULTI.
#[derive(Debug)]
struct Transaction {
    client: SocketId,
    queued: Vec<Request>,
    is_aborted: bool,
}

/// A simulated server.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) node: usize,
    pub(super) group: usize,
    pub(super) run_id: Id,
    pub(super) role: Role,
    pub(super) position: HistoryPosition,
    /// The primary that its file names.
    pub(super) configured: Option<Address>,
    pub(super) priority: u32,
    pub(super) mood: Mood,
    clients: Vec<SocketId>,
    subscribers: Vec<SocketId>,
    transactions: Vec<Transaction>,
    replicas: Vec<Attached>,
    /// Writes whose clients are blocked in WAIT: client and offset.
    unconfirmed: Vec<(SocketId, u64)>,
    loading_until: i64,
    next_check: i64,
}

impl Server {
    /// Creates a server that is not running.
    pub(super) fn new(
        node: usize,
        group: usize,
        primary: Option<Address>,
        around: &mut Around,
    ) -> Self {
        Server {
            node,
            group,
            run_id: around.ids.draw(&mut around.dice),
            role: Role::Primary(None),
            position: around.histories.begin(0),
            configured: primary,
            priority: around.settings.priority(node),
            mood: Mood::Normal,
            clients: Vec::new(),
            subscribers: Vec::new(),
            transactions: Vec::new(),
            replicas: Vec::new(),
            unconfirmed: Vec::new(),
            loading_until: 0,
            next_check: 0,
        }
    }

    /// Starts the process with the role of its file.
    pub(super) fn start(&mut self, data: Data, around: &mut Around) {
        let position = match data {
            Data::Same => self.position,
            Data::Older => HistoryPosition {
                offset: self.position.offset - around.dice.below(self.position.offset / 2 + 1),
                ..self.position
            },
            Data::Empty => around.histories.begin(0),
            Data::Foreign => around.histories.begin(FOREIGN_OFFSET),
        };
        self.run_id = around.ids.draw(&mut around.dice);
        self.mood = Mood::Normal;
        self.position = around.histories.branch(position);
        let process = &mut around.processes[self.node];
        process.is_up = true;
        process.is_host_up = true;
        self.loading_until = around.now + around.dice.below(around.settings.loading) as i64;
        self.next_check = around.now + around.dice.below(PERIOD as u64) as i64;
        self.role = match self.configured {
            Some(primary) => Role::Replica(Following::new(primary, self.loading_until)),
            None => Role::Primary(None),
        };
        self.report_role(around);
        around.release();
        around.wake(self.node, self.loading_until);
    }

    /// Ends the process. If the host is lost, too, no other process notices it at once.
    pub(super) fn crash(&mut self, loses_host: bool, around: &mut Around) {
        around.close_all(self.node, loses_host);
        let process = &mut around.processes[self.node];
        process.is_up = false;
        process.is_host_up = !loses_host;
        process.life += 1;
        self.clients.clear();
        self.subscribers.clear();
        self.transactions.clear();
        self.replicas.clear();
        self.unconfirmed.clear();
        self.role = Role::Primary(None);
    }

    /// Records a new role.
    fn report_role(&self, around: &mut Around) {
        let role = match self.role {
            Role::Primary(_) => ReportedRole::Primary,
            Role::Replica(_) => ReportedRole::Replica,
        };
        around.rules.role_changed(self.node, role, around.now);
    }

    pub(super) fn is_loading(&self, around: &Around) -> bool {
        around.now < self.loading_until
            || matches!(&self.role, Role::Replica(it) if it.is_loading())
    }

    /// The followed primary, and whether the link to it works.
    pub(super) fn followed(&self) -> Option<(Address, bool)> {
        match &self.role {
            Role::Primary(_) => None,
            Role::Replica(following) => Some((following.primary, following.is_up())),
        }
    }

    pub(super) fn receive(&mut self, socket: SocketId, message: Message, around: &mut Around) {
        match message {
            Message::Ask(request) => {
                if !self.clients.contains(&socket) {
                    self.clients.push(socket);
                }
                let answer = self.serve(socket, request, around);
                if let Some(answer) = answer {
                    around.send(socket, Message::Answer(answer));
                }
            }
            Message::Sync {
                position,
                listed,
                takes_over,
            } => self.offer(socket, position, listed, takes_over, around),
            Message::Ack(offset) => self.acknowledged(socket, offset, around),
            Message::End => self.forget(socket, around),
            Message::Answer(_) | Message::Open { .. } => {}
            other => self.link_receives(socket, other, around),
        }
    }

    /// Removes everything about a closed connection.
    fn forget(&mut self, socket: SocketId, around: &mut Around) {
        self.clients.retain(|client| *client != socket);
        self.subscribers.retain(|client| *client != socket);
        self.transactions.retain(|it| it.client != socket);
        self.replicas.retain(|replica| replica.socket != socket);
        self.unconfirmed.retain(|(client, _)| *client != socket);
        self.link_closed(socket, around);
    }

    /// Does what is due.
    pub(super) fn on_timer(&mut self, around: &mut Around) {
        let is_check = around.now >= self.next_check;
        if is_check {
            self.next_check = around.now + PERIOD;
            self.send_heartbeats(around);
        }
        let next = self.look_at_link(is_check, around);
        around.wake(self.node, next.min(self.next_check));
    }
}
