//! `plain-local-reads`: a replica serves a client's reads once it has all writes of that client.
//!
//! A core asks the primary for its replication offset. When this replica has reached that offset,
//! it has every write that was acknowledged before the question. So one question serves all
//! clients, and writes cost nothing. Until then reads are forwarded.

use engine::time::SteadyMillis;
use replication::{ReplicationId, ReplicationOffset};

use super::links::Usage;
use super::wire::{text_of, write_control};
use super::{Action, ClientId, Facts, Forwarder, Goal, LinkId, Sender};

/// Shortest time between two questions of a core, in milliseconds. Each interrupts all cores of the primary.
const PERIOD: i64 = 10;
/// Milliseconds by which the time of a tick may lag, which matters if the client has moved to another core since its write.
const LAG_OF_TIME: i64 = 1;

/// A core's knowledge of the age of this replica's data. It starts anew with each change of the topology.
#[derive(Debug, Default)]
pub(super) struct Freshness {
    /// The replica has all writes that were acknowledged before this time.
    covered: Option<SteadyMillis>,
    asked_at: SteadyMillis,
    question: Question,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Question {
    #[default]
    None,
    Sent(LinkId),
    Answered(ReplicationId, ReplicationOffset),
}

/// The proof that the replica has all writes up to some time.
#[derive(Clone, Copy, Debug)]
pub struct Coverage {
    version: u64,
    time: SteadyMillis,
}

/// Decision about a read on a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalRead {
    /// The replica serves it.
    Allowed,
    /// It is forwarded, as the replica is not yet known to have the client's writes.
    TooEarly,
    /// It is forwarded, as the replica may lack keys, or a write of the client is under way.
    Denied,
}

impl Forwarder {
    /// Decides about a read on a replica that has a link to its primary.
    pub fn local_read(&self, client: ClientId, goal: &Goal) -> LocalRead {
        let is_copied = self.owners.view().is_none_or(|view| match goal {
            Goal::Slot(slot) => view.copied.contains(*slot) && !view.leaving.contains(*slot),
            Goal::Slots(slots) => slots.is_subset(&view.copied) && slots.is_disjoint(&view.leaving),
            Goal::Primary | Goal::Node(_) | Goal::EmptyPrimary(_) | Goal::Server(_) => false,
        });
        let client = self.clients.get(client);
        let Some(client) = client.filter(|it| is_copied && !it.jobs.has_write()) else {
            return LocalRead::Denied;
        };
        match self.freshness.covered {
            Some(time) if time.0 > client.writes.last_at.0 + LAG_OF_TIME => LocalRead::Allowed,
            _ => LocalRead::TooEarly,
        }
    }

    /// Asks the primary for its offset, unless the last question is open or recent.
    pub(super) fn refresh(&mut self, sender: Sender<'_>, facts: &dyn Facts, out: &mut Vec<Action>) {
        self.check_progress(facts, out);
        let (freshness, now) = (&mut self.freshness, self.now);
        let is_open = match freshness.question {
            Question::None => false,
            Question::Sent(link) => self.links.all.contains_key(&link),
            Question::Answered(..) => true,
        };
        if !is_open
            && now.0 - freshness.asked_at.0 >= PERIOD
            && let Some(primary) = &self.topology.primary
            && let key = (primary.clone(), sender.identity.clone())
            && let Ok(Some(id)) = self.links.acquire(key, Usage::Probe, sender.client, now)
            && let Some(link) = self.links.writable(id)
        {
            write_control(&mut link.out, "OFFSET");
            (freshness.question, freshness.asked_at) = (Question::Sent(id), now);
        }
    }

    /// Handles the reply to FORWARD OFFSET.
    pub(super) fn take_offset(
        &mut self,
        link: LinkId,
        reply: &[u8],
        facts: &dyn Facts,
        out: &mut Vec<Action>,
    ) {
        let answer = text_of(reply).split_once(' ').and_then(|(id, offset)| {
            let (id, offset) = (ReplicationId::parse(id.as_bytes())?, offset.parse().ok()?);
            Some(Question::Answered(id, ReplicationOffset(offset)))
        });
        let Some(answer) = answer else {
            return drop(self.links.close(link));
        };
        self.links.release(link);
        if self.freshness.question == Question::Sent(link) {
            self.freshness.question = answer;
            self.check_progress(facts, out);
        }
    }

    fn check_progress(&mut self, facts: &dyn Facts, out: &mut Vec<Action>) {
        let Question::Answered(id, offset) = self.freshness.question else {
            return;
        };
        let (history, reached) = facts.position();
        if history == id && reached < offset {
            return;
        }
        self.freshness.question = Question::None;
        if history == id {
            let (version, time) = (self.version, self.freshness.asked_at);
            out.push(Action::Cover(Coverage { version, time }));
        }
    }

    pub(super) fn take_coverage(&mut self, coverage: Coverage) {
        if coverage.version == self.version {
            self.freshness.covered = Some(coverage.time);
        }
    }
}
