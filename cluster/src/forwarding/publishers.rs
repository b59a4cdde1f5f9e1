//! The order of a client's messages in a cluster.
//!
//! The bus keeps the order of one node's messages, but is slower than a reply. So before a client
//! publishes on another node than last time, the former node confirms that all have its messages.
//! Publishing all messages on the client's own node would not do: those of transactions on one key
//! would lose the order of their writes.

use super::Action;
use engine::time::SteadyMillis;

use super::clients::Client;
use super::jobs::Job;
use super::receiving::Outcome;
use super::wire::write_control;
use super::{ClientId, Command, Forwarder, Goal, JobKind, Node, Sender};

/// Milliseconds after which a message needs no receipt, so that its node can't delay the client any more.
const UNDER_WAY: i64 = 2000;

/// The node on which a client has published last.
#[derive(Clone, Debug)]
pub(super) struct Publisher {
    node: Node,
    used_at: SteadyMillis,
}

impl Forwarder {
    /// After [`Event::Publishing`](super::Event::Publishing): false if the command has to wait for the client's jobs.
    pub fn may_publish(&self, client: ClientId, goal: &Goal) -> bool {
        let (Some(client), Ok(node)) = (self.clients.get(client), self.topology.resolve(goal))
        else {
            return true;
        };
        client.publishes_on(node)
            && client
                .jobs
                .iter()
                .next()
                .is_none_or(|job| job.kind != JobKind::Receipt)
    }

    /// Lets the clients go on whose former node is silent. Their commands may be for healthy nodes.
    pub(super) fn give_up_receipts(&mut self, out: &mut Vec<Action>) {
        let overdue = self.clients.iter().filter_map(|client| {
            let (number, job) = client.jobs.numbered().next()?;
            let is_overdue = job.kind == JobKind::Receipt && self.now.0 - job.since.0 >= UNDER_WAY;
            is_overdue.then_some((client.id, number, job.link))
        });
        for (client, number, link) in Vec::from_iter(overdue) {
            if let Some(link) = link.and_then(|link| self.links.all.get_mut(&link)) {
                link.disown(client);
            }
            self.finish(client, number, Outcome::made(Vec::new()), out);
        }
    }

    pub(super) fn prepare_publishing(&mut self, sender: Sender<'_>, goal: &Goal) {
        let Some(client) = self.clients.of_sender(sender) else {
            return;
        };
        client.publishing = Some(goal.clone());
        if let Ok(node) = self.topology.resolve(goal)
            && (client.jobs.is_empty() || client.publishes_on(node))
            && client.turn_to(node, self.now)
        {
            self.agenda.add(client.id, self.now);
        }
    }

    /// True if a waiting job that publishes can't go to `node` yet, because its slot has moved there.
    pub(super) fn awaits_receipt(&mut self, id: ClientId, number: u64, node: &Node) -> bool {
        let Some(client) = self.clients.get_mut(id) else {
            return false;
        };
        let node = self
            .topology
            .member(node, self.owners.view().and_then(|view| view.me));
        let is_next = number == client.jobs.numbers().start && !client.jobs.has_sent();
        if !is_next && !client.publishes_on(node) {
            return true;
        }
        let awaits = client.turn_to(node, self.now);
        if awaits {
            self.agenda.add(id, self.now);
        }
        awaits
    }
}

impl Client {
    /// True unless it has published on another node last.
    fn publishes_on(&self, node: &Node) -> bool {
        let last = self.writes.publisher.as_ref();
        last.is_none_or(|last| last.node == *node)
    }

    /// Records that the client now publishes on `node`. Returns true if it first needs a receipt from the previous node.
    fn turn_to(&mut self, node: &Node, now: SteadyMillis) -> bool {
        let last = self.writes.publisher.replace(Publisher {
            node: node.clone(),
            used_at: now,
        });
        let former = last.filter(|last| last.node != *node && now.0 - last.used_at.0 < UNDER_WAY);
        if let Some(former) = &former {
            self.jobs.push_first(receipt_of(&former.node, now));
        }
        former.is_some()
    }

    /// Handles the end of any job. A node that gives no receipt is gone.
    #[inline]
    pub(super) fn update_publisher(&mut self, job: &Job, outcome: &Outcome<'_>, now: SteadyMillis) {
        let (Some(publisher), Some(origin)) = (&mut self.writes.publisher, outcome.origin) else {
            return;
        };
        if job.publishes || publisher.node == origin.node {
            publisher.used_at = now;
        } else if job.kind == JobKind::Receipt
            && (outcome.bytes() == b"+RECENT\r\n" || !self.jobs.is_empty())
        {
            // On the next node the messages may still be between the bus and the cores.
            // A node that has only redirected the waiting job does not know of them.
            self.jobs.push_first(receipt_of(&publisher.node, now));
        }
    }
}

fn receipt_of(node: &Node, now: SteadyMillis) -> Job {
    let mut request = Vec::new();
    write_control(&mut request, "RECEIPT");
    let command = Command {
        place: 0,
        request,
        goal: Goal::Server(node.clone()),
        kind: JobKind::Receipt,
        writes: false,
    };
    Job::new(command, now)
}
