//! Commands that need several servers. Each part is a job, and their replies are merged.

use std::collections::{BTreeMap, BTreeSet};

use cluster::slots::Slot;
use engine::command::error::CommandError;
use engine::command::id::Known;
use engine::command::number;
use engine::command::spec::{Join, Run};
use engine::command::table::{CommandId, table};
use engine::command::timeout::Timeout;
use engine::resp::elements::{array_elements, bulk, integer, is_error};
use engine::resp::reply::{Protocol, ReplyWriter};

use super::class::Merge;
use super::client_state::Plain;
use super::core_state::current;
use super::gates::{SEVERAL_NODES, job_for, keep_script, route};
use super::jobs::{Job, JobKind};
use super::links::Origin;
use super::topology::{Goal, Node};
use super::wire::{error_reply, write_args, write_words};
use crate::sessions::gates::{Candidate, Stop};

const NOT_SPLIT: CommandError = CommandError::new(
    "CROSSSLOT Keys in request are on several nodes, so it can't be atomic. With plain-split it runs in parts",
);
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

fn begin(candidate: &mut Candidate<'_>, jobs: Vec<Job>, merge: Merge, scope: Scope) -> Stop {
    let (state, context) = current(candidate.core);
    context.statistics.counts.forwarded += 1;
    state.agenda.add(candidate.connection.conn, context.steady);
    let plain = candidate.connection.forwarding.plain();
    plain.parts = Some(Box::new(Parts {
        merge,
        first: plain.jobs.numbers().end,
        replies: vec![Vec::new(); jobs.len()],
        scope,
    }));
    jobs.into_iter()
        .for_each(|job| plain.jobs.push_waiting(job));
    Stop::Forwarded
}

/// The whole command as a job for each goal.
fn copies(candidate: &Candidate<'_>, goals: Vec<Goal>, kind: JobKind) -> Vec<Job> {
    let mut request = Vec::new();
    write_args(&mut request, candidate.args);
    let job = |goal| Job {
        kind,
        ..job_for(candidate, request.clone(), goal)
    };
    goals.into_iter().map(job).collect()
}

/// Decides about a command whose keys are on several nodes. It is split by slot, so that no move can divide a part.
pub(super) fn split(candidate: &mut Candidate<'_>) -> Stop {
    let (
        args,
        Run::PerKey {
            validate,
            width,
            join,
            ..
        },
    ) = (candidate.args, candidate.row().run)
    else {
        return Stop::Redirect(SEVERAL_NODES);
    };
    let merge = match join {
        Join::Sum => Merge::Sum,
        Join::First => Merge::First,
        Join::ByKey => Merge::ByKey,
        Join::Concat | Join::With(_) => return Stop::Redirect(SEVERAL_NODES),
    };
    if let Err(error) = validate(args) {
        return error.into();
    }
    if !candidate.core.context.settings.plain.split {
        return NOT_SPLIT.into();
    }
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
    let job = |(slot, words): (Slot, Vec<&[u8]>)| {
        let mut request = Vec::new();
        write_words(&mut request, &words);
        job_for(candidate, request, Goal::Slot(slot))
    };
    let jobs = parts.into_iter().map(job).collect();
    begin(candidate, jobs, merge, Scope::Keys(of_keys))
}

/// Decides about a command for all primaries.
pub(super) fn everywhere(candidate: &mut Candidate<'_>, merge: Merge) -> Result<(), Stop> {
    let (state, context) = current(candidate.core);
    let kind = match merge {
        Merge::Success => JobKind::Kill,
        _ => JobKind::Ordinary,
    };
    if state.view.is_none() && kind == JobKind::Ordinary {
        return route(candidate);
    }
    let (goals, may_split) = (state.topology.all_primaries(), context.settings.plain.split);
    let row = candidate.row();
    let changes_keys = row.effect().is_some() && matches!(row.run, Run::EveryShard { .. });
    if goals.len() > 1 && !may_split && changes_keys {
        return Err(NOT_SPLIT.into());
    }
    keep_script(candidate.core, candidate.command, candidate.args);
    let jobs = copies(candidate, goals, kind);
    Err(begin(
        candidate,
        jobs,
        merge,
        Scope::Primaries(BTreeSet::new()),
    ))
}

/// The reply of WAIT or WAITAOF for writes whose server is no primary any more.
pub(super) fn unconfirmed(command: CommandId) -> &'static [u8] {
    match table().row(command).known() {
        Some(Known::Wait) => b":0\r\n",
        _ => b"*2\r\n:0\r\n:0\r\n",
    }
}

/// Decides about WAIT and WAITAOF. They ask the very servers that have accepted the writes: a successor may lack them.
pub(super) fn wait(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let (state, _) = current(candidate.core);
    let written = &candidate.connection.forwarding.plain().written;
    let goals = match written.is_empty() {
        true => state.topology.all_primaries(),
        false => written
            .iter()
            .map(|origin| Goal::Node(origin.node.clone()))
            .collect(),
    };
    let numbers = candidate
        .args
        .skip(1)
        .iter()
        .map(|word| number::integer(word).unwrap_or(0));
    let mut wanted: Vec<i64> = numbers.collect();
    let timeout = wanted
        .pop()
        .filter(|millis| *millis > 0)
        .map_or(Timeout::Forever, Timeout::Millis);
    let jobs = copies(
        candidate,
        goals,
        JobKind::Wait(unconfirmed(candidate.command)),
    );
    let core = &mut *candidate.core;
    core.sessions
        .begin_wait_for_owner(&core.context, candidate.connection, timeout);
    Err(begin(candidate, jobs, Merge::Least, Scope::Writes(wanted)))
}

/// The numbers in a reply of WAIT or WAITAOF.
fn counts(reply: &[u8]) -> Vec<i64> {
    let elements = array_elements(reply).into_iter().chain([reply]);
    elements.filter_map(integer).collect()
}

/// Stores the reply of a part. Returns that of the command after its last part.
pub(super) fn take_reply(
    plain: &mut Plain,
    job: &Job,
    number: u64,
    mut reply: &[u8],
    origin: Option<&Origin>,
) -> Option<Vec<u8>> {
    let parts = plain.parts.as_mut()?;
    match (&mut parts.scope, &job.goal, job.kind) {
        (Scope::Primaries(nodes), ..) => nodes.extend(origin.map(|origin| origin.node.clone())),
        (Scope::Writes(wanted), Goal::Node(node), JobKind::Wait(nothing)) if !is_error(reply) => {
            let is_lost = !origin.is_some_and(|origin| plain.written.contains(origin));
            if is_lost {
                reply = nothing;
            }
            if is_lost
                || counts(reply)
                    .iter()
                    .zip(wanted)
                    .all(|(count, wanted)| count >= wanted)
            {
                plain.written.retain(|origin| origin.node != *node);
            }
        }
        _ => {}
    }
    parts.replies[(number - parts.first) as usize] = reply.to_vec();
    let parts = plain.parts.take_if(|_| plain.jobs.is_empty())?;
    Some(parts.merged(job.writes))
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
