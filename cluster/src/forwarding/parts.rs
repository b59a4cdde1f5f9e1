//! Commands that need several servers. Each part is a job, and their replies are merged.

use engine::command::route::Merge;
use engine::random::Random;
use engine::resp::elements::{array_elements, bulk, integer, is_error};
use engine::time::SteadyMillis;

use super::clients::Client;
use super::everywhere::Everywhere;
use super::jobs::{Job, Jobs};
use super::receiving::Outcome;
use super::split::{Assembly, divide_job};
use super::topology::Topology;
use super::{Command, Facts, Forwarder, Goal, JobKind, Sender};

/// The reply of a part whose server does not count.
pub(super) const LEFT_OUT: &[u8] = b"";

/// A command whose parts are under way.
#[derive(Debug)]
pub(super) struct Parts {
    /// Number of the first job.
    first: u64,
    replies: Vec<Vec<u8>>,
    scope: Scope,
    /// The client's later jobs, which wait until all parts are answered.
    pub(super) later_jobs: Jobs,
}

/// The kind of a command's parts.
#[derive(Debug)]
pub(super) enum Scope {
    /// One for each slot.
    Split(Assembly),
    /// One for each server.
    Everywhere(Box<Everywhere>),
    /// One for each server with writes of the client, with the numbers of copies that it waits for.
    Writes(Vec<i64>),
}

/// The step after all parts are answered.
pub(super) enum Next {
    Reply(Vec<u8>),
    Parts(Vec<Command>),
}

impl Parts {
    /// Bytes of the jobs that wait for them.
    pub(super) fn memory_of_later_jobs(&self) -> usize {
        self.later_jobs.memory()
    }

    /// The earliest time at which they are sent.
    pub(super) fn start(&self) -> Option<SteadyMillis> {
        match &self.scope {
            Scope::Everywhere(all) => Some(all.since),
            Scope::Split(_) | Scope::Writes(_) => None,
        }
    }
}

impl Forwarder {
    /// Asks the very servers that have accepted the client's writes: a successor may lack them.
    pub(super) fn wait(&mut self, sender: Sender<'_>, command: &Command, wanted: Vec<i64>) {
        let servers = self
            .writes(sender.client)
            .into_iter()
            .flat_map(|writes| writes.unconfirmed(&wanted));
        let mut goals: Vec<_> = servers.map(|node| Goal::Node(node.clone())).collect();
        if goals.is_empty() {
            goals = self.topology.all_primaries();
        }
        self.begin_parts(sender, copies(command, &goals), Scope::Writes(wanted));
    }

    pub(super) fn begin_parts(&mut self, sender: Sender<'_>, parts: Vec<Command>, scope: Scope) {
        if let Some(client) = self.clients.of_sender(sender) {
            client.begin_parts(parts, scope, self.now);
            self.agenda.add(client.id, self.now);
        }
    }
}

/// The whole command for each goal.
pub(super) fn copies(command: &Command, goals: &[Goal]) -> Vec<Command> {
    goals
        .iter()
        .cloned()
        .map(|goal| Command {
            goal,
            ..command.clone()
        })
        .collect()
}

/// The numbers in a reply that is a number or an array of them.
pub(super) fn counts(reply: &[u8]) -> Vec<i64> {
    let elements = array_elements(reply).into_iter().chain([reply]);
    elements.filter_map(integer).collect()
}

impl Client {
    fn begin_parts(&mut self, parts: Vec<Command>, scope: Scope, now: SteadyMillis) {
        debug_assert!(self.jobs.is_empty(), "2: parts have no order");
        self.parts = Some(Box::new(Parts {
            first: self.jobs.numbers().end,
            replies: vec![Vec::new(); parts.len()],
            scope,
            later_jobs: Jobs::default(),
        }));
        for part in parts {
            self.jobs.push_waiting(Job::new(part, now));
        }
    }

    /// Replaces the first job by its parts, after a move has separated its keys. Returns false if it has to stay whole.
    pub(super) fn split_first_job(&mut self, facts: &dyn Facts) -> bool {
        let divide = |job: &Job| Some((divide_job(job, facts)?, job.since));
        let Some(((parts, assembly), since)) = self.jobs.iter().next().and_then(divide) else {
            return false;
        };
        self.jobs.remove(self.jobs.numbers().start);
        let later_jobs = self.jobs.replace(Jobs::default());
        self.begin_parts(parts, Scope::Split(assembly), since);
        if let Some(parts) = &mut self.parts {
            parts.later_jobs = later_jobs;
        }
        true
    }

    /// Stores the reply of a part. Returns that of the command after its last part.
    pub(super) fn take_part(
        &mut self,
        job: &Job,
        number: u64,
        outcome: &Outcome<'_>,
        (topology, now): (&Topology, SteadyMillis),
    ) -> Option<Vec<u8>> {
        let (mut reply, origin) = (outcome.bytes(), outcome.origin);
        let parts = self.parts.as_mut()?;
        match (&mut parts.scope, &job.goal, job.kind) {
            // A new node need not have the library that is being deleted.
            (_, Goal::EmptyPrimary(_), _) if reply.starts_with(b"-ERR Library not found") => {
                reply = LEFT_OUT
            }
            (Scope::Everywhere(all), ..) => {
                all.nodes.extend(origin.map(|origin| origin.node.clone()))
            }
            (Scope::Writes(wanted), Goal::Node(node), JobKind::Wait(nothing))
                if !is_error(reply) =>
            {
                if !topology.is_owner(node) {
                    self.writes.note_replaced(|written| written == node);
                }
                if !self.writes.take_reply(node, origin, wanted, reply) {
                    reply = nothing;
                }
            }
            _ => {}
        }
        parts.replies[(number - parts.first) as usize] = reply.to_vec();
        let mut parts = self.parts.take_if(|_| self.jobs.is_empty())?;
        let mut replies = Vec::from_iter(
            parts
                .replies
                .iter()
                .map(Vec::as_slice)
                .filter(|it| *it != LEFT_OUT),
        );
        let next = match &mut parts.scope {
            Scope::Split(assembly) => Next::Reply(assembly.reply(&replies, job.writes)),
            Scope::Everywhere(all) => {
                // RANDOMKEY takes the first key.
                let start = Random::new(number ^ now.0 as u64).below(replies.len().max(1) as u64);
                replies.rotate_left(start as usize);
                all.take(&replies, topology, now)
            }
            Scope::Writes(_) if replies.is_empty() => Next::Reply(Vec::new()),
            Scope::Writes(wanted) => {
                replies.extend(self.writes.confirmations(wanted));
                Next::Reply(merged(Merge::Least, &replies, job.writes))
            }
        };
        match next {
            Next::Reply(reply) => {
                self.jobs.replace(parts.later_jobs);
                Some(reply)
            }
            Next::Parts(more) => {
                self.begin_parts(more, parts.scope, now);
                None
            }
        }
    }
}

/// The reply of a command if one of its parts has failed.
pub(super) fn failure_of(replies: &[&[u8]], writes: bool) -> Option<Vec<u8>> {
    let failed = replies.iter().find(|reply| is_error(reply))?;
    Some(
        match writes && replies.iter().any(|reply| reply != failed) {
            true => [
                b"-UNCERTAIN Only some parts of the command have run: ",
                &failed[1..],
            ]
            .concat(),
            false => failed.to_vec(),
        },
    )
}

/// Makes one reply of those of several parts.
pub(super) fn merged(merge: Merge, replies: &[&[u8]], writes: bool) -> Vec<u8> {
    if merge != Merge::Success
        && let Some(failure) = failure_of(replies, writes)
    {
        return failure;
    }
    let (number, mut replies) = (
        |n: i64| format!(":{n}\r\n").into_bytes(),
        replies.iter().copied(),
    );
    let chosen = match merge {
        Merge::Sum => return number(replies.filter_map(integer).fold(0, i64::saturating_add)),
        Merge::Concat | Merge::ByKey => return array_of(replies.flat_map(array_elements)),
        Merge::Least => {
            let least =
                |one: Vec<i64>, other| one.into_iter().zip(other).map(|(a, b)| a.min(b)).collect();
            return match &replies.map(counts).reduce(least).unwrap_or_default()[..] {
                [count] => number(*count),
                counts => array_of(counts.iter().copied().map(number)),
            };
        }
        Merge::Any => replies.min_by_key(|reply| bulk(reply).is_none()),
        Merge::Success => {
            replies.min_by_key(|reply| (is_error(reply), reply.starts_with(b"-NOTBUSY")))
        }
        Merge::First => replies.next(),
    };
    chosen.unwrap_or_default().to_vec()
}

/// An array of encoded elements.
pub(super) fn array_of(elements: impl IntoIterator<Item: AsRef<[u8]>>) -> Vec<u8> {
    let elements = Vec::from_iter(elements);
    let mut array = format!("*{}\r\n", elements.len()).into_bytes();
    elements
        .iter()
        .for_each(|it| array.extend_from_slice(it.as_ref()));
    array
}
