//! Commands that the server itself sends to all primaries of its cluster. Each is a client of the
//! machine for as long as it runs, and logs in as a replica does.

use super::core_state::current;
use crate::core::ServerCore;
use cluster::forwarding::wire::write_args;
use cluster::forwarding::{
    ClientId, Command, Event, Facts, Goal, Identity, JobKind, Password, Reach, Sender, Writes,
};
use engine::command::args::Args;
use engine::command::route::Merge;
use engine::ordered::OrderedMap;
use std::sync::Arc;

type Then = Box<dyn FnOnce(&mut ServerCore, &[u8])>;

#[derive(Default)]
pub(super) struct OwnJobs {
    /// Each with its index.
    open: OrderedMap<ClientId, (u32, Then)>,
    free: Vec<u32>,
    serial: u32,
}

/// Runs a command, and calls `then` with the merged reply. It is repeated after the loss of a link,
/// except with [`Reach::FirstOwner`]: then the reply is UNCERTAIN.
pub(crate) fn ask_primaries(
    core: &mut ServerCore,
    args: &Args<'_>,
    (merge, reach): (Merge, Reach),
    then: impl FnOnce(&mut ServerCore, &[u8]) + 'static,
) {
    let (state, context) = current(core);
    let (jobs, account) = (&mut state.own_jobs, context.account());
    jobs.serial = jobs.serial.wrapping_add(1);
    let index = jobs.free.pop().unwrap_or(jobs.open.len() as u32);
    let client = ClientId::own(jobs.serial, index);
    jobs.open.insert(client, (index, Box::new(then)));
    // On a link of clients, a job could wait behind a command that waits for such a job.
    let identity = &Arc::new(Identity {
        user: account.map_or(&b"default"[..], |it| it.0).into(),
        password: account.map(|it| Password(it.1.into())),
        is_own: true,
        ..Identity::default()
    });
    let mut job = Command {
        place: 0,
        request: Vec::new(),
        goal: Goal::Primary,
        kind: JobKind::Ordinary,
        writes: reach == Reach::FirstOwner,
    };
    write_args(&mut job.request, args);
    state.handle(context, Event::Joined(client, Writes::new(context.steady)));
    state.handle(
        context,
        Event::Everywhere(Sender { client, identity }, job, merge, reach),
    );
}

pub(super) fn end(core: &mut ServerCore, client: ClientId, reply: &[u8]) {
    let (state, context) = current(core);
    if let Some((index, then)) = state.own_jobs.open.remove(&client) {
        state.own_jobs.free.push(index);
        state.handle(context, Event::Left(client));
        then(core, reply);
    }
}
