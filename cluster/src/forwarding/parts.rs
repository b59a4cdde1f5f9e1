//! Commands that need several servers. Each part is a job, and their replies are merged.

use std::collections::{BTreeMap, BTreeSet};

use engine::command::args::Args;
use engine::command::route::Merge;
use engine::resp::elements::{array_elements, bulk, integer, is_error};
use engine::resp::reply::{Protocol, ReplyWriter};

use super::clients::Client;
use super::jobs::Job;
use super::receiving::Outcome;
use super::wire::{error_reply, write_words};
use super::{Command, Forwarder, Goal, JobKind, Node, Sender};
use crate::slots::Slot;

const NODE_MISSED: &str = "UNCERTAIN Slots have moved, and the command has not reached all nodes";

/// A command whose parts are under way.
#[derive(Debug)]
pub(super) struct Parts {
    merge: Merge,
    /// Number of the first job.
    first: u64,
    replies: Vec<Vec<u8>>,
    scope: Scope,
}

/// The kind of a command's parts.
#[derive(Debug)]
enum Scope {
    /// One for each slot. For each key, the index of its part.
    Keys(Vec<usize>),
    /// One for each primary, with those that have answered.
    Primaries(BTreeSet<Node>),
    /// One for each server with writes of the client, with the numbers of copies that it waits for.
    Writes(Vec<i64>),
}

/// A command that treats each of its keys alone.
#[derive(Clone, Copy)]
pub struct Split<'a> {
    /// Place of its reply in the client's pipeline.
    pub place: u32,
    /// Its name, and then its keys.
    pub args: &'a Args<'a>,
    /// Number of arguments for each key, with the key.
    pub width: usize,
    /// True if it must not run twice.
    pub writes: bool,
    /// The way to make its reply.
    pub merge: Merge,
}

impl Forwarder {
    /// Number of servers that get a command for all primaries.
    pub fn primaries(&self) -> usize {
        self.topology.all_primaries().len()
    }

    /// Splits a command by slot, so that no move can divide a part.
    pub(super) fn split(&mut self, sender: Sender<'_>, split: &Split<'_>) {
        let (args, width) = (split.args, split.width);
        let (mut of_slots, mut parts, mut of_keys) = (BTreeMap::new(), Vec::new(), Vec::new());
        for at in (1..args.len()).step_by(width) {
            let slot = Slot::of(args.at(at));
            let part = *of_slots.entry(slot).or_insert_with(|| {
                parts.push((slot, vec![args.at(0)]));
                parts.len() - 1
            });
            parts[part].1.extend(args.skip(at).iter().take(width));
            of_keys.push(part);
        }
        let parts = parts.into_iter().map(|(slot, words)| {
            let mut request = Vec::new();
            write_words(&mut request, &words);
            Command {
                place: split.place,
                request,
                goal: Goal::Slot(slot),
                kind: JobKind::Ordinary,
                writes: split.writes,
            }
        });
        self.begin_parts(sender, parts, split.merge, Scope::Keys(of_keys));
    }

    pub(super) fn everywhere(&mut self, sender: Sender<'_>, command: &Command, merge: Merge) {
        let parts = copies(command, self.topology.all_primaries());
        self.begin_parts(sender, parts, merge, Scope::Primaries(BTreeSet::new()));
    }

    /// Asks the very servers that have accepted the client's writes: a successor may lack them.
    pub(super) fn wait(&mut self, sender: Sender<'_>, command: &Command, wanted: Vec<i64>) {
        let servers = self
            .writes(sender.client)
            .into_iter()
            .flat_map(|it| &it.servers);
        let mut goals: Vec<_> = servers.map(|it| Goal::Node(it.node.clone())).collect();
        if goals.is_empty() {
            goals = self.topology.all_primaries();
        }
        let parts = copies(command, goals);
        self.begin_parts(sender, parts, Merge::Least, Scope::Writes(wanted));
    }

    fn begin_parts(
        &mut self,
        sender: Sender<'_>,
        parts: impl ExactSizeIterator<Item = Command>,
        merge: Merge,
        scope: Scope,
    ) {
        let Some(client) = self.clients.of_sender(sender) else {
            return;
        };
        debug_assert!(client.jobs.is_empty(), "2: parts have no order");
        client.parts = Some(Box::new(Parts {
            merge,
            first: client.jobs.numbers().end,
            replies: vec![Vec::new(); parts.len()],
            scope,
        }));
        parts.for_each(|part| client.jobs.push_waiting(Job::new(part, self.now)));
        self.agenda.add(client.id, self.now);
    }
}

/// The whole command for each goal.
fn copies(command: &Command, goals: Vec<Goal>) -> impl ExactSizeIterator<Item = Command> {
    goals.into_iter().map(|goal| Command {
        goal,
        ..command.clone()
    })
}

/// The numbers in a reply of WAIT or WAITAOF.
fn counts(reply: &[u8]) -> Vec<i64> {
    let elements = array_elements(reply).into_iter().chain([reply]);
    elements.filter_map(integer).collect()
}

impl Client {
    /// Stores the reply of a part. Returns that of the command after its last part.
    pub(super) fn take_part(
        &mut self,
        job: &Job,
        number: u64,
        outcome: &Outcome<'_>,
    ) -> Option<Vec<u8>> {
        let (mut reply, origin) = (outcome.bytes(), outcome.origin);
        let parts = self.parts.as_mut()?;
        match (&mut parts.scope, &job.goal, job.kind) {
            (Scope::Primaries(nodes), ..) => nodes.extend(origin.map(|origin| origin.node.clone())),
            (Scope::Writes(wanted), Goal::Node(node), JobKind::Wait(nothing))
                if !is_error(reply) =>
            {
                let is_lost = !origin.is_some_and(|origin| self.writes.servers.contains(origin));
                if is_lost {
                    reply = nothing;
                }
                if is_lost
                    || counts(reply)
                        .iter()
                        .zip(wanted)
                        .all(|(count, wanted)| count >= wanted)
                {
                    self.writes.servers.retain(|origin| origin.node != *node);
                }
            }
            _ => {}
        }
        parts.replies[(number - parts.first) as usize] = reply.to_vec();
        let parts = self.parts.take_if(|_| self.jobs.is_empty())?;
        Some(parts.merged(job.writes))
    }
}

impl Parts {
    fn merged(mut self, writes: bool) -> Vec<u8> {
        if self.merge == Merge::Success {
            let rank = |reply: &Vec<u8>| (is_error(reply), reply.starts_with(b"-NOTBUSY"));
            return self
                .replies
                .into_iter()
                .min_by_key(rank)
                .unwrap_or_default();
        }
        if let Some(failed) = self.replies.iter().find(|reply| is_error(reply)) {
            return match writes && self.replies.iter().any(|reply| reply != failed) {
                true => [
                    b"-UNCERTAIN Only some parts of the command have run: ",
                    &failed[1..],
                ]
                .concat(),
                false => failed.clone(),
            };
        }
        if matches!(&self.scope, Scope::Primaries(nodes) if nodes.len() < self.replies.len()) {
            return error_reply(NODE_MISSED);
        }
        let mut merged = Vec::new();
        let mut writer = ReplyWriter::new(&mut merged, Protocol::Resp2);
        let replies = self.replies.iter().map(Vec::as_slice);
        match (self.merge, &self.scope) {
            (Merge::Sum, _) => {
                writer.integer(replies.filter_map(integer).fold(0, i64::saturating_add))
            }
            (Merge::ByKey, Scope::Keys(of_keys)) => {
                let mut parts: Vec<_> = replies.map(|it| array_elements(it).into_iter()).collect();
                write_array(
                    &mut writer,
                    of_keys.iter().filter_map(|part| parts[*part].next()),
                );
            }
            (Merge::Concat | Merge::ByKey, _) => {
                write_array(&mut writer, replies.flat_map(array_elements))
            }
            (Merge::Least, _) => {
                let least = |one: Vec<i64>, other| {
                    one.into_iter().zip(other).map(|(a, b)| a.min(b)).collect()
                };
                let least: Vec<i64> = replies.map(counts).reduce(least).unwrap_or_default();
                if least.len() != 1 {
                    writer.array(least.len());
                }
                least.into_iter().for_each(|count| writer.integer(count));
            }
            (Merge::Any, _) => {
                let keys: Vec<_> = replies.filter(|reply| bulk(reply).is_some()).collect();
                let chosen =
                    engine::random::Random::new(self.first).below(keys.len().max(1) as u64);
                writer.raw(
                    keys.get(chosen as usize)
                        .copied()
                        .unwrap_or(&self.replies[0]),
                );
            }
            (Merge::First | Merge::Success, _) => return self.replies.swap_remove(0),
        }
        merged
    }
}

fn write_array<'a>(writer: &mut ReplyWriter<'_>, elements: impl Iterator<Item = &'a [u8]>) {
    let elements: Vec<_> = elements.collect();
    writer.array(elements.len());
    elements.into_iter().for_each(|element| writer.raw(element));
}
