//! Operations that wait under the locks of their keys until their values are in memory.
//!
//! Invariants:
//! - Later operations of the same holder queue behind a stalled one, and all keep their position and their time.
//! - The coordinator awaits each operation that can stall. So no unlock or rollback arrives during a stall.

use std::collections::{HashSet, VecDeque};
use std::ops::Range;

use super::{Awaited, Lack, Needs, Waiter, keys_of};
use crate::order::LogPosition;
use crate::order::block::Block;
use crate::order::lock_table::{Holder, LockKey, LockKeys};
use crate::order::participant::{OpContext, PASSING, Participant};
use crate::time::UnixMillis;

/// The waiting operations of a holder.
#[derive(Default)]
pub(super) struct Stall {
    queue: VecDeque<(Block, OpContext, LogPosition)>,
    /// Number of fetches that have not ended.
    pub(super) missing: usize,
    pub(super) failed: HashSet<Awaited>,
    pins: Vec<LockKey>,
}

impl Participant {
    /// True if operations of `holder` wait for the disk. Its locks stay until they have run.
    pub(in crate::order) fn is_stalled(&self, holder: Holder) -> bool {
        !self.cold.stalls.is_empty() && self.cold.stalls.contains_key(&holder)
    }

    /// The stalled operations of a holder that is no transaction, and so has no others.
    pub(super) fn stalled_group(&self, holder: Holder) -> Option<&Block> {
        let queue = &self.cold.stalls.get(&holder)?.queue;
        let (block, ..) = queue.front()?;
        (queue.len() == 1 && holder.0 >= PASSING).then_some(block)
    }

    /// Queues the rest of a group, and begins the reads of all its values, and of the pieces among the
    /// needs of its `first` operation. The pieces of the others depend on what runs before them.
    pub(super) fn stall(
        &mut self,
        block: Block,
        mut first: Needs,
        holder: Holder,
        turn: OpContext,
    ) {
        let mut stall = self.cold.stalls.remove(&holder).unwrap_or_default();
        first.retain(|need| matches!(need.lack, Lack::Piece(_)));
        // Each operation of a long group may stall for a piece, and must not look at all later ones again.
        let is_repeated = !first.is_empty() && !stall.pins.is_empty();
        let examined = if is_repeated { 1 } else { block.ops.len() };
        for (index, op) in block.ops.iter().enumerate().take(examined) {
            let args = block.args(op);
            for at in keys_of(op, &args) {
                self.cold.pin(self.lock_key(args.at(at)), &mut stall.pins);
            }
            let mut values = self.needs(&block, index, turn.now);
            values.retain(|need| matches!(need.lack, Lack::Value(_)));
            for need in first.drain(..).chain(values) {
                self.await_return(Waiter::Stall(holder), args.at(need.at), need.lack);
                stall.missing += 1;
            }
        }
        stall.queue.push_back((
            block,
            OpContext {
                own: Some(holder),
                ..turn
            },
            self.now.unit(),
        ));
        self.cold.stalls.insert(holder, stall);
    }

    /// Locks the keys of a group that has begun without locks, as they were free.
    pub(super) fn lock_running(&mut self, block: &Block, group: Range<usize>) -> Holder {
        let holder = Holder(self.next_passing);
        self.next_passing += 1;
        let scope = self.scope_of_ops(block, group.start, group.len(), LockKeys::new());
        let is_granted = self.locks.request(holder, scope, self.message_position());
        assert!(is_granted, "nothing has run since the keys were free");
        holder
    }

    /// Counts a fetch that has ended, and runs the operations after the last one.
    pub(super) fn count_for_stall(
        &mut self,
        holder: Holder,
        failed: Option<Awaited>,
        now: UnixMillis,
    ) {
        let stall = self
            .cold
            .stalls
            .get_mut(&holder)
            .expect("a stall lasts until its last fetch has ended");
        stall.failed.extend(failed);
        stall.missing -= 1;
        if stall.missing > 0 {
            return;
        }
        let mut answered = Vec::new();
        let mut queue = std::mem::take(&mut stall.queue);
        while let Some((mut block, turn, place)) = queue.pop_front() {
            let count = block.ops.len();
            self.as_of(place);
            self.shard.meter.start();
            // They can stall again: for further pieces, or for values that SWAPDB has brought.
            self.run_ops(&mut block, 0, count, turn);
            answered.push((turn.from, block));
            if let Some(stall) = self.cold.stalls.get_mut(&holder)
                && stall.missing > 0
            {
                // Queueing each later operation again would take quadratic time.
                while let Some(stalled) = stall.queue.pop_back() {
                    queue.push_front(stalled);
                }
                stall.queue = queue;
                break;
            }
        }
        let first_late = self.late.len();
        if self.cold.stalls[&holder].missing == 0
            && let Some(stall) = self.cold.stalls.remove(&holder)
        {
            self.cold.unpin(stall.pins);
            if holder.0 >= PASSING {
                self.end(std::iter::once(holder), now);
            }
        }
        self.late.splice(first_late..first_late, answered);
    }
}
