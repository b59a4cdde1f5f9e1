//! MULTI and WATCH on `plain-port`. Commands are queued here, and EXEC sends them in one piece.
//!
//! Invariant: a transaction with watched keys runs where all of them have been watched without a break, or not at all.

use engine::command::error::CommandError;
use engine::command::id::Known;

use super::class::{Class, can_travel};
use super::core_state::current;
use super::gates::{SEVERAL_NODES, after_all_jobs, forward, only_on_main_port, route, with_keys};
use super::owner;
use super::topology::{Goal, NoOwner, Node};
use super::wire::{null_array, write_control};
use crate::core::context::CoreContext;
use crate::peers::links::PeerId;
use crate::sessions::Connection;
use crate::sessions::gates::{Candidate, Stop};
use crate::sessions::transaction::watch::end_watch;
use acl::check::{Occasion, admit};

const STATE_CHANGED: CommandError = CommandError::new(
    "ERR On plain-port, user, database and protocol must not change between WATCH and EXEC",
);

/// The watched keys of a client.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// Their slots.
    goal: Goal,
    /// The link that watches them, unless the client's own connection does. The watch has failed if that link is closed.
    pub(super) lease: Option<PeerId>,
}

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
    let plain = client.forwarding.as_plain();
    client.transaction.watched_keys() > 0 || plain.is_some_and(|plain| plain.watch.is_some())
}

/// The slots of a command together with the watched ones, their owner, and the link that watches.
fn locate(candidate: &mut Candidate<'_>) -> Result<(Goal, Option<Node>, Option<PeerId>), Stop> {
    let watch = candidate.connection.forwarding.plain().watch.as_ref();
    let (watched, lease) = watch
        .map(|it| (it.goal.clone(), it.lease))
        .unwrap_or_default();
    let goal = with_keys(candidate, watched);
    let (state, _) = current(candidate.core);
    let link = lease.and_then(|lease| state.links.all.get(&lease));
    if link.is_some_and(|link| link.identity != candidate.connection.forwarding.plain().identity) {
        return Err(STATE_CHANGED.into());
    }
    match state.topology.resolve(&goal).cloned() {
        Err(NoOwner::Several) => Err(Stop::Redirect(SEVERAL_NODES)),
        node => Ok((goal, node.ok(), lease)),
    }
}

/// Decides about WATCH.
pub(super) fn watch(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    if candidate.connection.transaction.is_open() {
        return Err(Stop::Admitted);
    }
    let (goal, node, lease) = locate(candidate)?;
    let watch = Watch {
        goal: goal.clone(),
        lease,
    };
    candidate.connection.forwarding.plain().watch = Some(Box::new(watch));
    match lease.is_none() && node == Some(Node::Here) && owner::obstacle(candidate).is_none() {
        true => Ok(()),
        false => Err(forward(candidate, goal)),
    }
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
    let (goal, node, lease) = locate(candidate)?;
    let watches_here = candidate.connection.transaction.watched_keys() > 0;
    match (lease, watches_here) {
        (Some(_), false) => Err(forward(candidate, goal)),
        (None, true) if node == Some(Node::Here) && owner::obstacle(candidate).is_none() => {
            candidate.connection.forwarding.plain().watch = None;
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

/// Stops watching the keys that a client of `plain-port` has on another server.
pub(crate) fn end_remote_watch(context: &mut CoreContext, client: &mut Connection) {
    let watch = client.forwarding.plain().watch.take();
    let Some(lease) = watch.and_then(|watch| watch.lease) else {
        return;
    };
    context.tell_one(context.me(), move |core| {
        let links = &mut current(core).0.links;
        if let Some(link) = links.writable(lease) {
            write_control(&mut link.out, "UNWATCH");
            links.release(lease);
        }
    });
}
