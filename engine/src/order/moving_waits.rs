//! The move of a blocked command to another home core. It keeps its place in all queues, and can be served at any moment.
//!
//! ```text
//!   old home   Rehome(none) to its shards ──> all have answered ──> the command leaves with its client
//!   new home                                                        Rehome(itself) ──> a kept reply follows
//! ```
//!
//! Invariant: when a command leaves its core, no reply for it is on the way there. A shard that has served the command before
//! does not confirm the request, and a shard that serves it later keeps the reply in the partition.

use super::block::{Block, OpKind, ReplyTo};
use super::core::Core;
use super::link_directory::Registration;
use super::participant::Participant;
use super::stamp::ShardId;
use super::waits::{State, Wait};
use crate::shard::waiting::WaiterId;

/// A blocked command between two cores.
pub struct MovingWait {
    id: WaiterId,
    wait: Wait,
    /// Keeps its link in the directory meanwhile.
    registration: Option<Registration>,
}

/// Progress of [`Core::detach_wait`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detaching {
    /// The requests wait for the flush.
    Begun,
    /// An answer is missing, or the command is ending.
    UnderWay,
    /// The command can [leave](Core::take_wait).
    Done,
}

impl Core {
    /// Lets the shards of a blocked command keep its reply. To be repeated until that is done.
    pub fn detach_wait(&mut self, id: WaiterId) -> Detaching {
        let Some(wait) = self.waits.get_mut(&id) else {
            return Detaching::UnderWay;
        };
        wait.is_moving = true;
        match wait.state {
            State::Waiting => {
                let shards = wait.link.shards(&self.placement);
                wait.state = State::Detaching(shards.len());
                let kind = OpKind::Rehome {
                    waiter: id,
                    home: None,
                };
                self.send_to_shards(shards.into_members(), kind, ReplyTo::Waiter(id));
                Detaching::Begun
            }
            State::Detaching(0) => Detaching::Done,
            _ => Detaching::UnderWay,
        }
    }

    /// Ends the move of a blocked command on this core. If answers are missing, the last one does that.
    pub fn attach_wait(&mut self, id: WaiterId) {
        let home = Some(self.me());
        let Some(wait) = self.waits.get_mut(&id) else {
            return;
        };
        wait.is_moving = false;
        if wait.state != State::Detaching(0) {
            return;
        }
        wait.state = State::Waiting;
        let leaves = wait.leaves.take();
        let shards = wait.link.shards(&self.placement).into_members();
        self.send_to_shards(shards, OpKind::Rehome { waiter: id, home }, ReplyTo::Nobody);
        if let Some(why) = leaves {
            self.leave(id, why);
        }
    }

    /// Removes a [detached](Core::detach_wait) command from this core.
    pub fn take_wait(&mut self, id: WaiterId) -> Option<MovingWait> {
        let wait = self.waits.get(&id)?;
        debug_assert_eq!(wait.state, State::Detaching(0));
        let registration = wait.uses_link.then(|| self.register(&wait.link));
        let wait = self.remove_wait(id)?;
        Some(MovingWait {
            id,
            wait,
            registration,
        })
    }

    /// Takes over a blocked command, which has come by an ordered message. `connection` is its client's number here.
    pub fn adopt_wait(&mut self, mut moving: MovingWait, connection: u64) {
        if let Some(registration) = &moving.registration {
            self.link_at_once(&registration.link);
        }
        moving.wait.client.connection = connection;
        self.waits.insert(moving.id, moving.wait);
        self.attach_wait(moving.id);
    }

    /// [Bars](Core::bar) a command that has just left this core.
    pub fn bar_departed(&mut self, waiter: WaiterId) {
        let kind = OpKind::Bar {
            waiter,
            is_barred: true,
        };
        self.send_to_shards(
            ShardId::first(self.placement.shards()),
            kind,
            ReplyTo::Nobody,
        );
    }
}

impl Participant {
    /// Runs [`OpKind::Rehome`]. Returns true if the client is blocked here.
    pub(super) fn rehome(&mut self, id: WaiterId, home: Option<ShardId>) -> bool {
        // A moving command ignores that a key is ready, so its next home is told again.
        self.notified.remove(&id);
        let mut is_here = false;
        for seat in self.shard.waiting.seats_of(id) {
            seat.home = home;
            is_here = true;
        }
        if let Some(home) = home
            && let Some(reply) = self.shard.waiting.take_kept_reply(id)
        {
            let block = Block::of_answer(OpKind::Served(id), ReplyTo::Waiter(id), reply, 0);
            self.late.push((home, block));
        }
        is_here
    }
}
