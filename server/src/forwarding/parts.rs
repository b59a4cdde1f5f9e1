//! Gates of the commands that need several servers.

use cluster::forwarding::wire::write_args;
use cluster::forwarding::{Command, Event, Goal, JobKind, SEVERAL_NODES, Split};
use engine::command::error::CommandError;
use engine::command::id::Known;
use engine::command::number;
use engine::command::spec::{Join, Run};
use engine::command::table::{CommandId, table};
use engine::command::timeout::Timeout;

use super::class::Merge;
use super::core_state::current;
use super::gates::{job_for, keep_script, route, submit};
use crate::sessions::gates::flags::WRITES;
use crate::sessions::gates::{Candidate, Stop};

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

/// Decides about a command whose keys are on several nodes.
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
    let split = Split {
        place: candidate.connection.pipeline.next_place(),
        args,
        width,
        writes: candidate.has_any(WRITES),
        merge,
    };
    submit(candidate, |sender| Event::Split(sender, split))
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
    Err(submit(candidate, |it| Event::Everywhere(it, job, merge)))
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
        .begin_wait_for_owner(&core.context, candidate.connection, timeout);
    Err(submit(candidate, |it| Event::Wait(it, job, wanted)))
}
