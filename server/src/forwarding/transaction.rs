//! MULTI and WATCH on `plain-port`. Commands are queued here, and EXEC sends them in one piece.

use super::class::{Class, can_travel};
use super::client_state::{client_id, sender};
use super::core_state::current;
use super::gates::{after_all_jobs, forward, only_on_main_port, route, with_keys};
use super::owner;
use crate::sessions::Connection;
use crate::sessions::gates::{Candidate, Stop};
use crate::sessions::transaction::watch::end_watch;
use acl::check::{Occasion, admit};
use cluster::forwarding::wire::{Refusal, null_array};
use cluster::forwarding::{Event, Goal, SEVERAL_NODES, WatchError, WatchRoute};
use cluster::slots::Slot;
use engine::command::error::CommandError;
use engine::command::id::Known;

const STATE_CHANGED: CommandError = CommandError::new(
    "ERR On plain-port, user, database and protocol must not change between WATCH and EXEC",
);

/// Decides about a command within MULTI. The gates that depend on the owner's state follow at EXEC.
pub(super) fn queue(candidate: &mut Candidate<'_>, class: Class) -> Result<(), Stop> {
    let needs_all_nodes = matches!(class, Class::Everywhere(_))
        && candidate.core.cluster.is_some()
        && !candidate.command.is(Known::ScriptLoad);
    Err(match needs_all_nodes || class == Class::Scan {
        true => only_on_main_port(candidate.command, " within MULTI").into(),
        false => Stop::Admitted,
    })
}

pub(super) fn is_watching(client: &Connection) -> bool {
    client.transaction.watched_keys() > 0 || client.forwarding.watches()
}

/// The slots of a command together with the watched ones, and their place.
fn locate(candidate: &mut Candidate<'_>) -> Result<(Goal, WatchRoute), Stop> {
    let sender = sender(candidate.connection);
    let watched = current(candidate.core).0.machine.watched(sender.client);
    let goal = with_keys(candidate, watched);
    let (state, _) = current(candidate.core);
    match state.machine.route_watched(sender, &goal) {
        Ok(place) => Ok((goal, place)),
        Err(WatchError::IdentityChanged) => Err(STATE_CHANGED.into()),
        Err(WatchError::SeveralNodes) => Err(Stop::Redirect(SEVERAL_NODES)),
    }
}

/// Decides about WATCH.
pub(super) fn watch(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    if candidate.connection.transaction.is_open() {
        return Err(Stop::Admitted);
    }
    let (goal, place) = locate(candidate)?;
    let (state, context) = current(candidate.core);
    let event = Event::Watch(client_id(candidate.connection.conn), goal.clone());
    state.tell(context, candidate.connection, event);
    match place == WatchRoute::Here && owner::obstacle(candidate).is_none() {
        true => Ok(()),
        false => Err(forward(candidate, goal)),
    }
}

/// Records the slots of a WATCH that runs on this server.
pub(super) fn note_watch(candidate: &mut Candidate<'_>) {
    let client = &mut *candidate.connection;
    if let Some(cluster) = &candidate.core.cluster
        && let Some(watched) = client.forwarding.watched_slots_mut()
    {
        if client.transaction.watched_keys() == 0 {
            *watched = Default::default();
        }
        for key in candidate.args.iter().skip(1) {
            watched.add(Slot::of(key), &cluster.departures);
        }
    }
}

/// Refuses EXEC if a watched key may have changed on another node.
#[inline]
pub(super) fn broken_watch(candidate: &Candidate<'_>) -> Option<Refusal> {
    let client = &*candidate.connection;
    if client.transaction.watched_keys() == 0 || !candidate.command.is(Known::Exec) {
        return None;
    }
    client
        .forwarding
        .watched_slots()?
        .obstacle(&candidate.core.cluster.as_ref()?.departures)
}

/// Decides about EXEC.
pub(super) fn exec(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    let is_watching = is_watching(candidate.connection);
    let needs_owner = is_watching || owner::is_needed(candidate);
    if is_watching || !needs_owner {
        after_all_jobs(candidate)?;
    }
    let client = &*candidate.connection;
    let Some(queue) = client.transaction.queue().filter(|queue| !queue.has_failed) else {
        return Err(Stop::Admitted);
    };
    if !needs_owner {
        return Ok(());
    }
    for queued in &queue.commands {
        if !can_travel(queued.command) {
            return Err(only_on_main_port(queued.command, " in a transaction on data").into());
        }
        let (user, args) = (client.login.user(), queued.args.as_args());
        if !user.is_unrestricted() {
            admit(user, client.db, queued.command, &args, Occasion::Executed)
                .map_err(|it| it.error)?;
        }
    }
    if !is_watching {
        return route(candidate);
    }
    let (goal, place) = locate(candidate)?;
    let watches_here = candidate.connection.transaction.watched_keys() > 0;
    match (place, watches_here) {
        (WatchRoute::Leased, false) => Err(forward(candidate, goal)),
        (WatchRoute::Here, true) if owner::obstacle(candidate).is_none() => {
            let (state, context) = current(candidate.core);
            let event = Event::Unwatch(client_id(candidate.connection.conn));
            state.tell(context, candidate.connection, event);
            Ok(())
        }
        _ => Err(abort(candidate)),
    }
}

/// Ends a transaction as if a watched key had changed.
pub(super) fn abort(candidate: &mut Candidate<'_>) -> Stop {
    candidate.connection.end_queue();
    end_watch(&mut candidate.core.context, candidate.connection);
    Stop::Answered(null_array(candidate.connection.protocol))
}
