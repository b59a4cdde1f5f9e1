//! Gives the commands that a client's core runs itself their place in the order. They take no locks, so those that read or change
//! the state of the server wait instead:
//! - for the earlier commands of their client, which may still be on their way to shards;
//! - for the end of any transaction that has such commands, too. That transaction *isolates* all cores once it holds all locks.
//!
//! Invariant: no layout changes during an isolation, as that needs all locks to be free.

use super::admitted::{Stopped, close_gate};
use super::transaction::leaves_queue;
use super::{Connection, Hold};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::pubsub::gates::is_subscription;
use engine::command::args::Args;
use engine::command::flags::{Acl, Flags};
use engine::command::id::Known;
use engine::command::route::Route;
use engine::command::spec::{Command, Run};
use engine::command::table::{CommandId, table};
use engine::command::timeout::Timeout;
use engine::command::traits::Traits;
use runtime::net::ConnId;

/// The clients of a core that wait for their turn, and the reasons.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    /// Number of transactions that have isolated this core. The next one may begin before the end of the last has arrived.
    isolations: u32,
    /// Number of transactions that may change what the gates admit. Commands on keys wait at the gates meanwhile: behind the locks
    /// of such a transaction they would run with a permission that has ended.
    administering: u32,
    /// Number of CONFIG SETs of this core's clients that have yet to reach all cores.
    pub(crate) spreading_changes: u32,
    held: Vec<ConnId>,
}

impl Turns {
    /// Returns the hold for a client that tries again at the next [`Turns::release`].
    pub(crate) fn hold(&mut self, connection: &Connection) -> Hold {
        self.held.push(connection.conn);
        Hold::Turn
    }

    /// True while a transaction keeps other clients from the state of the server.
    pub(crate) fn is_isolated(&self) -> bool {
        self.isolations > 0
    }

    /// True while commands on keys wait for a transaction with administrative commands.
    pub(crate) fn holds_commands_on_keys(&self) -> bool {
        self.administering > 0
    }

    /// Lets the held clients try again.
    pub(crate) fn release(&mut self, context: &mut CoreContext) {
        for conn in std::mem::take(&mut self.held) {
            context.release(conn, Hold::Turn);
        }
    }
}

impl ServerCore {
    /// The reason why a command of the connection's core can't run yet, if there is one.
    pub(super) fn wait_for_turn(
        &mut self,
        connection: &Connection,
        command: CommandId,
        args: &Args<'_>,
    ) -> Option<Hold> {
        let row = table().row(command);
        let subscribes = match connection.transaction.queue() {
            Some(_) if !leaves_queue(row) => return None,
            Some(queue) => command.is(Known::Exec) && queue.has_subscription(),
            None => is_subscription(row),
        };
        if subscribes && !self.pubsub.listen(&mut self.context) {
            return Some(self.sessions.turns.hold(connection));
        }
        let has_earlier = || connection.pipeline.awaits_shards();
        match row.run {
            // A query reads its index on this core or asks other nodes, and has to find the client's earlier writes there.
            Run::Task(_) => return has_earlier().then_some(Hold::Earlier),
            // A timeout must not run while a slow command before it does.
            Run::Blocking(waits) => {
                let is_timed = || matches!((waits.timeout)(args), Ok(Timeout::Millis(_)));
                return (has_earlier() && is_timed()).then_some(Hold::Earlier);
            }
            // What the client has published or written before must not meet its new subscriptions, nor miss its old ones.
            _ if matches!(row.route(), Route::Subscription) && has_earlier() => {
                return Some(Hold::Earlier);
            }
            // Reports on the earlier commands have to name the client as it was when it sent them.
            _ if row.has(Traits::IDENTIFIES) && has_earlier() => return Some(Hold::Earlier),
            _ if !concerns_server(row) => return None,
            _ if has_earlier() => return Some(Hold::Earlier),
            _ => {}
        }
        // During a slow script of that transaction, the command gets an error instead.
        let is_isolated = self.sessions.turns.is_isolated()
            && self.context.process.scripting.busy.origin().is_none();
        is_isolated.then(|| self.sessions.turns.hold(connection))
    }
}

/// False for commands about the client's own connection, and for those that have to get through while the server is busy.
fn concerns_server(row: &Command) -> bool {
    let is_own = row.acl.intersects(Acl::CONNECTION.union(Acl::TRANSACTION))
        && !row.flags.contains(Flags::ADMIN);
    !is_own && !row.has(Traits::PRIVATE) && !row.flags.contains(Flags::ALLOW_BUSY)
}

/// Holds further commands on keys at the gates until [`end_administration`], and calls `then` when all locks may be requested.
pub(super) fn begin_administration(
    context: &mut CoreContext,
    then: impl FnOnce(&mut ServerCore) + 'static,
) {
    let close = |core: &mut ServerCore| core.sessions.turns.administering += 1;
    close_gate(context, Stopped::Writes, close, then);
}

pub(super) fn end_administration(context: &mut CoreContext) {
    context.tell_all(|core| {
        core.sessions.turns.administering -= 1;
        core.sessions.turns.release(&mut core.context);
    });
}

/// Keeps other clients from the state of the server, and calls `then` when their earlier commands have had their effect. The caller
/// holds all locks, and calls [`end_isolation`] when it releases them.
pub(super) fn isolate(context: &mut CoreContext, then: impl FnOnce(&mut ServerCore) + 'static) {
    context.tell_all(|core| core.sessions.turns.isolations += 1);
    context.await_each(|core| core.sessions.turns.spreading_changes == 0, then);
}

pub(super) fn end_isolation(context: &mut CoreContext) {
    context.tell_all(|core| {
        core.sessions.turns.isolations -= 1;
        core.sessions.turns.release(&mut core.context);
    });
}
