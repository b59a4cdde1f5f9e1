//! Recognizes blocks that are usually short. Another core's thread may run these, which is faster than waking this core.

use super::block::{Block, Op, OpKind};
use super::borrowing::{Errand, MOST_WORDS};
use super::core::Core;
use crate::command::args::Args;
use crate::command::execute::key_positions;
use crate::command::flags::{Acl, Flags};
use crate::command::number::integer;
use crate::command::spec::{Command, Run};
use crate::command::table::{CommandId, table};
use crate::keyspace::key::Key;
use crate::shard::DbIndex;
use crate::value::ValueRef;

/// Largest number of elements of a collection that a brief command may read as a whole.
const MOST_ELEMENTS: usize = 1024;
/// The same for the bytes of a string.
const MOST_BYTES: usize = 64 << 10;
/// The same for the keys of a SCAN, each of which is a cache miss.
const MOST_SCANNED: u64 = 256;

impl Core {
    /// True if `block` has only plain commands, which take less time than waking this core would.
    pub fn is_brief(&self, block: &Block) -> bool {
        block
            .ops
            .iter()
            .all(|op| matches!(op.kind, OpKind::Run(_) | OpKind::Entries))
            && block.ops.iter().map(Op::words).sum::<usize>() <= MOST_WORDS
            && self.is_short(block, Errand::Commands)
    }

    /// True if a borrower may run `block`.
    pub(super) fn is_short(&self, block: &Block, errand: Errand) -> bool {
        let is_short = |op: &Op| match op.kind {
            OpKind::Gather { command, .. } => {
                takes_few_from_queue(table().row(command), &block.args(op))
                    || self.is_brief_command(command, block, op, 0..op.words())
            }
            OpKind::Run(_) | OpKind::Entries => block.all_commands(op, |command, words| {
                self.is_brief_command(command, block, op, words)
            }),
            _ => true,
        };
        let saves_values = errand == Errand::Commands && self.shard_ref().is_walking();
        !saves_values && block.ops.iter().all(is_short)
    }

    /// True for PUBLISH, for a short step of SCAN, and for a command with keys whose values are small or don't affect its duration.
    #[inline(always)]
    fn is_brief_command(
        &self,
        command: CommandId,
        block: &Block,
        op: &Op,
        words: std::ops::Range<usize>,
    ) -> bool {
        let row = table().row(command);
        let args = || block.args(op).few(words.start, words.len());
        let is_small = |at: &usize| self.is_small(op.db, args().at(*at));
        let are_small = || match op.kind {
            OpKind::Gather { key, .. } => is_small(&(key as usize)),
            _ => key_positions(row.keys, &args()).iter().all(is_small),
        };
        match row.run {
            Run::Publish(_) => true,
            Run::Walk(walk) => (walk.wanted)(&args()) <= MOST_SCANNED,
            _ => !row.keys.is_empty() && (is_fast(row) || are_small()),
        }
    }

    /// True if a command's work is brief on the key with the index `at`, which this shard holds. While a snapshot is saved, a write may
    /// have to save the value.
    #[inline]
    pub(super) fn is_brief_on(
        &self,
        row: &Command,
        args: &Args<'_>,
        db: DbIndex,
        at: usize,
    ) -> bool {
        let pops = || row.flags.contains(Flags::WRITE) && takes_few_from_queue(row, args);
        !self.shard_ref().is_walking() && (is_fast(row) || pops() || self.is_small(db, args.at(at)))
    }

    /// True if the value of `key` is small, or is not on this shard.
    fn is_small(&self, db: DbIndex, key: &[u8]) -> bool {
        let shard = self.shard_ref();
        let entry = shard.database(db).get(Key::new(key, shard.seed()));
        entry.is_none_or(|entry| match entry.hot_value() {
            None if entry.is_compressed() => {
                entry.allocated().max(entry.outline().len) <= MOST_BYTES
            }
            // The command only begins to wait.
            None => true,
            Some(ValueRef::String(_)) => entry.allocated() <= MOST_BYTES,
            Some(collection) => collection.elements() <= MOST_ELEMENTS,
        })
    }
}

#[inline]
fn is_fast(row: &Command) -> bool {
    // SET and MSET are not flagged as fast, although they only copy their arguments.
    row.flags.contains(Flags::FAST)
        || row.flags.contains(Flags::WRITE) && row.acl.contains(Acl::STRING)
}

/// True if a command on several keys takes or moves a few elements at the end of a value, however long that is.
fn takes_few_from_queue(row: &Command, args: &Args<'_>) -> bool {
    let is_of_queue = match row.run {
        Run::Blocking(_) => true,
        Run::ReadThenWrite(_) => row.acl.contains(Acl::LIST),
        _ => false,
    };
    let asks_for_many = |at: usize| {
        (args.is(at - 1, "count") || args.is(at - 1, "exactly"))
            && integer(args.at(at)).is_ok_and(|count| count > MOST_ELEMENTS as i64)
    };
    is_of_queue && !(2..args.len()).any(asks_for_many)
}
