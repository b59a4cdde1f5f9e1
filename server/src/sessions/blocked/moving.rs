//! The further steps in the [handover](crate::sessions::handover) of a client that is blocked on keys. It stays blocked, with its
//! deadline, and the engine keeps its place in line.
//!
//! Invariant: whatever would end or bar the wait of a stand-in is passed on to its client, at a later position than the move.

use super::{Awaited, Refusal, blocked_mut};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::core_state::CoreSessions;
use crate::sessions::{Connection, Hold};
use engine::command::args::OwnedArgs;
use engine::order::MovingWait;
use engine::shard::waiting::WaiterId;
use runtime::net::ConnId;

impl Connection {
    /// The ID of its command, if that is blocked on keys.
    pub(in crate::sessions) fn waiter(&self) -> Option<WaiterId> {
        match self.blocked.as_ref()?.awaited {
            Awaited::Keys(waiter) => Some(waiter),
            _ => None,
        }
    }

    /// True if it is blocked, and can move nevertheless. Pushes have places before and after the reply, which a stand-in can't keep.
    pub(in crate::sessions) fn has_movable_wait(&self) -> bool {
        self.hold == Hold::Blocked
            && self.waiter().is_some()
            && !self.is_addressed()
            && !self.forwarding.is_link()
    }

    /// Keeps its next commands from running on this core.
    pub(in crate::sessions) fn hold_for_handover(&mut self) {
        match &mut self.blocked {
            Some(blocked) => blocked.is_moving = true,
            None => self.hold = Hold::Handover,
        }
    }

    /// True after [`Connection::hold_for_handover`].
    pub(in crate::sessions) fn is_held_for_handover(&self) -> bool {
        self.hold == Hold::Handover
            || self
                .blocked
                .as_ref()
                .is_some_and(|blocked| blocked.is_moving)
    }

    /// True if no command is unanswered, except for a blocked one.
    pub(in crate::sessions) fn has_no_running_command(&self) -> bool {
        self.pipeline.is_idle() || self.blocked.is_some() && self.pipeline.depth() == 1
    }
}

impl CoreSessions {
    /// Removes the wait of a leaving client from this core, if it has one, and lets `stand_in` look blocked.
    pub(in crate::sessions) fn take_wait(
        &mut self,
        context: &mut CoreContext,
        client: &Connection,
        stand_in: &mut Connection,
    ) -> Option<MovingWait> {
        let blocked = client.blocked.as_ref()?;
        self.deadlines.remove(blocked.deadline, client.conn);
        stand_in.hold = Hold::Blocked;
        stand_in.blocked = Some(blocked.clone());
        stand_in
            .pending
            .block(OwnedArgs::copy(&client.pending.args()));
        context.engine.take_wait(client.waiter()?)
    }
}

/// Lets the wait of `conn` go on here, if it has one, as its move has ended or was given up.
pub(in crate::sessions) fn resume_wait(context: &mut CoreContext, conn: ConnId) {
    if let Some(blocked) = blocked_mut(context, conn) {
        blocked.is_moving = false;
        if let Awaited::Keys(waiter) = blocked.awaited {
            context.engine.attach_wait(waiter);
        }
        // Its socket has to be read again, or the client could leave unnoticed and still take an element.
        context.make_ready(conn);
    }
}

impl ServerCore {
    /// Takes over the wait of a client that has just arrived.
    pub(in crate::sessions) fn adopt_wait(&mut self, conn: ConnId, wait: MovingWait) {
        self.context.engine.adopt_wait(wait, conn.bits());
        if let Some(blocked) = blocked_mut(&mut self.context, conn) {
            self.sessions.deadlines.add(blocked.deadline, conn);
        }
        resume_wait(&mut self.context, conn);
    }

    /// If `conn` stands in for a blocked client, runs `action` on that client's core, unless the command has ended by then.
    pub(super) fn pass_on_to_wait(
        &mut self,
        conn: ConnId,
        action: impl Fn(&mut ServerCore, ConnId) + Clone + Send + 'static,
    ) {
        let stand_in = self.context.connections.recipient(conn);
        let Some(waiter) = stand_in.and_then(|stand_in| stand_in.waiter()) else {
            return;
        };
        self.context.tell_all(move |core| {
            let has_wait = |client: &&Connection| client.waiter() == Some(waiter);
            let client = core.context.connections.iter().find(has_wait);
            if let Some(conn) = client.map(|client| client.conn) {
                action(core, conn);
            }
        });
    }

    /// As [`ServerCore::check_wait_again`], for a stand-in. The shards hear of a bar from here, before the change is confirmed.
    pub(super) fn check_departed_wait_again(&mut self, conn: ConnId) {
        let Some(stand_in) = self.context.connections.recipient(conn) else {
            return;
        };
        let (Some(waiter), Some(command)) = (stand_in.waiter(), stand_in.last_command) else {
            return;
        };
        let words = OwnedArgs::copy(&stand_in.pending.args());
        let mut client = stand_in.stand_in();
        match self.refusal_now(&mut client, command, &words.as_args()) {
            Some(refusal) => {
                self.context.engine.bar_departed(waiter);
                self.note_bar(conn, waiter, refusal);
            }
            None => self.pass_on_to_wait(conn, ServerCore::check_wait_again),
        }
    }

    /// Tells a client's core that its former core has barred it, so that it has a reason to give, and can lift the bar.
    fn note_bar(&mut self, conn: ConnId, waiter: WaiterId, refusal: acl::check::Refusal) {
        let Some(blocked) = blocked_mut(&mut self.context, conn) else {
            return self.pass_on_to_wait(conn, move |core, conn| {
                core.note_bar(conn, waiter, refusal.clone())
            });
        };
        blocked.refusal = Some(Box::new(Refusal::Barred(refusal)));
        self.context.engine.bar(waiter, true);
        self.check_wait_again(conn);
    }
}
