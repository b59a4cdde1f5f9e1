//! SCAN, KEYS, DBSIZE and RANDOMKEY beside commands that wait for the disk. If such a listing waited for them, it would request
//! the whole shard, and all later commands would wait, too.
//!
//! A listing sees only which keys exist, and their types. It passes the waiting commands if these can change neither, as its reply
//! is then the same before and after them.

use super::{Map, keys_of};
use crate::command::flags::Flags;
use crate::command::spec::Reach;
use crate::command::table::table;
use crate::command::value_use::Needs;
use crate::keyspace::{DbIndex, Key};
use crate::order::block::{Op, OpKind};
use crate::order::participant::Participant;
use crate::resp::args::Args;
use crate::time::UnixMillis;

/// Number of elements that the waiting commands may remove from each key.
type Removals<'a> = Map<(DbIndex, &'a [u8]), usize>;

impl Participant {
    /// True if `op` is a listing that need not wait for the current lock requests.
    pub(in crate::order) fn may_pass_stalls(&self, op: &Op, now: UnixMillis) -> bool {
        if self.cold.stalls.is_empty() {
            return false;
        }
        let is_listing = |command| matches!(table().row(command).needs(), Needs::KeyNames);
        let mut removals = Removals::default();
        matches!(op.kind, OpKind::Run(command) if is_listing(command))
            && self.locks.holders().all(|holder| {
                let block = self
                    .stalled_group(holder)
                    .or_else(|| self.parked_group(holder));
                block.is_some_and(|block| {
                    block
                        .ops
                        .iter()
                        .all(|op| self.keeps_keys(op, &block.args(op), &mut removals, now))
                })
            })
    }

    /// True if a waiting operation will neither create nor delete a key, and the listing will find none of its keys expired.
    fn keeps_keys<'a>(
        &self,
        op: &Op,
        args: &Args<'a>,
        removals: &mut Removals<'a>,
        now: UnixMillis,
    ) -> bool {
        let OpKind::Run(command) = op.kind else {
            return matches!(op.kind, OpKind::Group(_));
        };
        let row = table().row(command);
        let Some(most) = row
            .most_removed(args)
            .filter(|_| row.run.reach(args) == Reach::Nowhere)
        else {
            return false;
        };
        keys_of(op, args)
            .into_iter()
            .map(|at| args.at(at))
            .all(|key| {
                let Some(entry) = self
                    .shard
                    .database(op.db)
                    .get(Key::new(key, self.shard.seed()))
                else {
                    return row.flags.contains(Flags::READONLY);
                };
                let removed = removals.entry((op.db, key)).or_default();
                *removed += most;
                (*removed == 0 || *removed < entry.outline().len)
                    && entry.expiry().is_none_or(|at| at > now)
                    && !entry.cold().map_or_else(
                        || entry.has_due_fields(now),
                        |cold| cold.may_have_due_fields(now),
                    )
                    && !self.shard.waiting.needs(op.db, key)
            })
    }
}
