//! Waits for the commands that the gates have admitted before they closed.
//!
//! Gates decide on a client's core, and the command runs later, on a shard. So a change that admitted commands must not see, such
//! as the deletion of all data, takes three steps:
//!
//! ```text
//!   all cores close the gate ──> commands that may restart have ended ──> all locks: the other admitted commands have run
//! ```
//!
//! Most commands have their place in the order once they are sent, so the locks come after them. The second step is for those
//! that take a later place without passing the gates again: a script that is undone, the next step of a query or of SCAN, and a
//! blocking command that looks at its keys a second time.

use super::gates::flags::WRITES;
use super::{Connection, Hold};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use engine::command::table::table;
use runtime::net::ConnId;

/// The commands that a gate stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stopped {
    /// Blocking commands. Those that are blocked already have to be checked again instead.
    Blocking,
    /// These, and those that may write.
    Writes,
    /// All commands on keys.
    All,
}

/// A command that may restart, or is held.
#[derive(Clone, Copy)]
struct Admitted {
    conn: ConnId,
    /// Its number among the commands of that client.
    number: u64,
}

/// Runs `close` on all cores, and calls `then` when each command that was admitted before has its last place in the order. A request
/// for all locks then comes after them. The caller must hold no locks.
pub(crate) fn close_gate(
    context: &mut CoreContext,
    stopped: Stopped,
    close: impl Fn(&mut ServerCore) + Clone + Send + 'static,
    then: impl FnOnce(&mut ServerCore) + 'static,
) {
    let mut admitted = None;
    let have_ended = move |core: &mut ServerCore| {
        let admitted = admitted.get_or_insert_with(|| {
            close(core);
            core.sessions.forget_gates();
            list_restartable(&core.context, stopped)
        });
        admitted.retain(|command| command.may_restart(&core.context));
        admitted.is_empty()
    };
    context.await_each(have_ended, then);
}

/// Calls `then` once all commands that are now held for one of these reasons are released.
pub(crate) fn await_held(
    context: &mut CoreContext,
    holds: &'static [Hold],
    then: impl FnOnce(&mut ServerCore) + 'static,
) {
    let mut held: Option<Vec<Admitted>> = None;
    let have_gone_on = move |core: &mut ServerCore| {
        let clients = &core.context.connections;
        let is_held = |client: &&Connection| holds.contains(&client.hold);
        let list = || clients.active().filter(is_held).map(Admitted::of).collect();
        let held = held.get_or_insert_with(list);
        held.retain(|command| {
            let client = clients.get(command.conn).filter(is_held);
            client.is_some_and(|client| client.socket.traffic.commands == command.number)
        });
        held.is_empty()
    };
    context.await_each(have_gone_on, then);
}

impl Admitted {
    fn of(client: &Connection) -> Self {
        Admitted {
            conn: client.conn,
            number: client.socket.traffic.commands,
        }
    }

    fn may_restart(&self, context: &CoreContext) -> bool {
        context.connections.get(self.conn).is_some_and(|client| {
            client.socket.traffic.commands == self.number && may_restart(context, client)
        })
    }
}

fn list_restartable(context: &CoreContext, stopped: Stopped) -> Vec<Admitted> {
    let is_stopped = |client: &&Connection| {
        let writes = |command| table().row(command).flags.intersects(WRITES);
        match stopped {
            _ if client.waiter().is_some() => true,
            Stopped::Blocking => false,
            Stopped::Writes => client.last_command.is_some_and(writes),
            Stopped::All => true,
        }
    };
    let clients = context.connections.active().filter(is_stopped);
    clients
        .filter(|client| may_restart(context, client))
        .map(Admitted::of)
        .collect()
}

/// True if the last command of a client may still take a later place in the order.
pub(crate) fn may_restart(context: &CoreContext, client: &Connection) -> bool {
    let is_looking = |waiter| context.engine.is_looking(waiter);
    // The hold also lasts for earlier reads of cold values, which may wait for their client for any time.
    let is_last = |command| Some(command) == client.last_command;
    client.hold == Hold::Restartable && client.pipeline.unanswered().any(is_last)
        || client.waiter().is_some_and(is_looking)
}
