//! Gates of the commands that need several servers.

use super::class::Merge;
use super::core_state::current;
use super::gates::{job_for, keep_script, preface, route, submit};
use crate::sessions::gates::flags::WRITES;
use crate::sessions::gates::{Candidate, Stop};
use cluster::forwarding::wire::write_args;
use cluster::forwarding::{Command, Division, Event, Goal, JobKind, Reach, SEVERAL_NODES, Split};
use engine::command::error::CommandError;
use engine::command::id::Known;
use engine::command::number;
use engine::command::spec::Run;
use engine::command::table::{CommandId, table};
use engine::command::timeout::Timeout;

const NOT_SPLIT: CommandError = CommandError::new(
    "CROSSSLOT Keys in request are on several nodes, so it can't be atomic. With plain-split it runs in parts",
);

/// The whole command, of which the machine makes a job for each server.
fn whole(candidate: &Candidate<'_>, kind: JobKind) -> Command {
    let mut request = Vec::new();
    write_args(&mut request, candidate.args);
    Command {
        kind,
        ..job_for(candidate, request, Goal::Primary)
    }
}

/// Decides about a command or a transaction whose keys are on several nodes.
pub(super) fn split(candidate: &mut Candidate<'_>) -> Stop {
    if let Run::PerKey { validate, .. } = candidate.row().run
        && let Err(error) = validate(candidate.args)
    {
        return error.into();
    }
    let mut divisions = Vec::new();
    candidate.for_each(|command, args| divisions.push(Division::of(command, args)));
    let Some(divisions) = Option::<Vec<_>>::from_iter(divisions) else {
        return Stop::Redirect(SEVERAL_NODES);
    };
    if !candidate.core.context.settings.plain.split {
        return Stop::Redirect(NOT_SPLIT);
    }
    candidate.for_each(|command, args| keep_script(candidate.core, command, args));
    let preface = preface(candidate);
    let (writes, queue) = (candidate.has_any(WRITES), candidate.connection.end_queue());
    let commands = match &queue {
        Some(queue) => queue
            .commands
            .iter()
            .map(|it| it.args.as_args())
            .zip(divisions)
            .collect(),
        None => vec![(candidate.args.skip(0), divisions[0])],
    };
    let split = Split {
        place: candidate.connection.pipeline.next_place(),
        commands: &commands,
        is_transaction: queue.is_some(),
        writes,
        preface: &preface,
    };
    submit(candidate, |sender| Event::Split(sender, split))
}

/// Decides about CONFIG SET. Libraries turn on keyspace notifications by it, which arise elsewhere.
pub(super) fn configure(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let args = candidate.args;
    if args.len() != 4
        || !args.is(2, "notify-keyspace-events")
        || !current(candidate.core).0.machine.has_feeds()
    {
        return Ok(());
    }
    let job = whole(candidate, JobKind::Ordinary);
    Err(submit(candidate, |it| {
        Event::Everywhere(it, job, Merge::First, Reach::Servers)
    }))
}

/// Decides about a command for all primaries.
pub(super) fn everywhere(candidate: &mut Candidate<'_>, merge: Merge) -> Result<(), Stop> {
    let kind = match merge {
        Merge::Success => JobKind::Kill,
        _ => JobKind::Ordinary,
    };
    if candidate.core.cluster.is_none() && kind == JobKind::Ordinary {
        return route(candidate);
    }
    let row = candidate.row();
    let changes_keys = row.effect().is_some() && matches!(row.run, Run::EveryShard { .. });
    let (state, context) = current(candidate.core);
    let (primaries, may_split) = (state.machine.primaries(), context.settings.plain.split);
    if primaries > 1 && !may_split && changes_keys {
        return Err(NOT_SPLIT.into());
    }
    keep_script(candidate.core, candidate.command, candidate.args);
    let job = whole(candidate, kind);
    let reach = match (kind, row.run) {
        (JobKind::Kill, _) => Reach::Owners,
        (_, Run::Session(_)) => Reach::Primaries,
        _ => Reach::Keys,
    };
    Err(submit(candidate, |it| {
        Event::Everywhere(it, job, merge, reach)
    }))
}

/// The reply of WAIT or WAITAOF for writes whose server is no primary any more.
pub(super) fn unconfirmed(command: CommandId) -> &'static [u8] {
    match table().row(command).known() {
        Some(Known::Wait) => b":0\r\n",
        _ => b"*2\r\n:0\r\n:0\r\n",
    }
}

/// Decides about WAIT and WAITAOF.
pub(super) fn wait(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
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
    let job = whole(candidate, JobKind::Wait(unconfirmed(candidate.command)));
    let core = &mut *candidate.core;
    core.sessions
        .begin_wait_for_owner(candidate.connection, timeout);
    Err(submit(candidate, |it| Event::Wait(it, job, wanted)))
}
