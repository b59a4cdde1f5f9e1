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
        client
            .writes
            .publisher
            .as_ref()
            .is_none_or(|last| last.node == *node)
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
        let (Some(client), Ok(node)) =
            (self.clients.of_sender(sender), self.topology.resolve(goal))
        else {
            return;
        };
        if let Some(last) = client
            .writes
            .publisher
            .as_ref()
            .filter(|last| last.node != *node)
        {
            if !client.jobs.is_empty() {
                return;
            }
            if self.now.0 - last.used_at.0 < UNDER_WAY {
                client.jobs.push_waiting(receipt_of(&last.node, self.now));
                self.agenda.add(client.id, self.now);
            }
        }
        client.writes.publisher = Some(Publisher {
            node: node.clone(),
            used_at: self.now,
        });
    }
}

impl Client {
    /// Handles the end of any job. A node that gives no receipt is gone or of an earlier release.
    #[inline]
    pub(super) fn update_publisher(&mut self, job: &Job, outcome: &Outcome<'_>, now: SteadyMillis) {
        let (Some(publisher), Some(origin)) = (&mut self.writes.publisher, outcome.origin) else {
            return;
        };
        if publisher.node == origin.node {
            publisher.used_at = now;
        } else if job.kind == JobKind::Receipt && outcome.bytes() == b"+RECENT\r\n" {
            // On the next node the messages may still be between the bus and the cores.
            self.jobs.push_waiting(receipt_of(&publisher.node, now));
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
