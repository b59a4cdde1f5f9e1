//! Prefetching for the commands of a block, while earlier commands run.
//!
//! A lookup reads three cache lines, and each holds the address of the next: the slot's table, the bucket, the entry. So
//! the operations are cut into batches, which advance by one stage whenever a batch has run:
//!
//! ```text
//!   operations   │ running │ entries │ buckets │ tables │ not read yet ..
//! ```
//!
//! A stage reads only memory that was prefetched a batch earlier, so the core rarely waits for memory.
//!
//! With many cores most blocks are too short for that. So the first batches of all blocks of a tick are prefetched together.

use super::block::{Block, Op, OpKind};
use super::core::Core;
use crate::command::execute::first_key_word;
use crate::command::spec::Run;
use crate::command::table::table;
use crate::key::slot::Slot;
use crate::keyspace::database::Located;
use crate::keyspace::key::Key;
use crate::shard::Shard;
use crate::shard::known_key::KnownKey;
use crate::table::cell::prefetch;

/// Number of keys from which a batch is complete. Running them takes longer than an access to memory.
const BATCH: usize = 8;
/// Maximum number of keys of a command. A command with more prefetches them itself, when it runs.
const MOST_KEYS: usize = 16;
/// Distance in bytes at which later words of the block are prefetched from the cache of their sender.
const WORDS_AHEAD: usize = 384;
/// Number of stages, including that of the running batch.
const STAGES: usize = 4;

/// Consecutive operations.
#[derive(Default)]
struct Batch {
    keys: Vec<KnownKey>,
    /// Index of the first operation after the batch.
    end: usize,
}

/// Progress of prefetching within a block.
#[derive(Default)]
pub(super) struct Lookahead {
    /// The batches, as a ring.
    batches: [Batch; STAGES],
    /// Position of the running batch in the ring.
    running: usize,
    /// Number of keys of the running batch that belong to earlier operations.
    passed: usize,
}

impl Lookahead {
    /// Forgets the last block.
    pub(super) fn restart(&mut self) {
        for batch in &mut self.batches {
            batch.keys.clear();
            batch.end = 0;
        }
    }

    /// Prefetches for later operations, and returns the prefetched keys of the operation `index`: all that it has at
    /// fixed positions, or none. Invariant: `index` grows from call to call.
    #[inline]
    pub(super) fn keys_of(&mut self, shard: &Shard, block: &Block, index: usize) -> &[KnownKey] {
        // `prefetch_blocks` has covered these.
        if block.ops.len() <= BATCH {
            return &[];
        }
        while index >= self.batch(0).end {
            self.advance(shard, block);
        }
        let keys = &self.batches[self.running % STAGES].keys;
        let op_at = |at: usize| keys.get(at).map_or(usize::MAX, |key| key.op as usize);
        let mut first = self.passed;
        while op_at(first) < index {
            first += 1;
        }
        let mut end = first;
        while op_at(end) == index {
            end += 1;
        }
        self.passed = end;
        &keys[first..end]
    }

    /// The batch that comes `later` batches after the running one.
    #[inline]
    fn batch(&self, later: usize) -> &Batch {
        &self.batches[(self.running + later) % STAGES]
    }

    /// Replaces the running batch by a new one at the end, and moves all batches to their next stage.
    fn advance(&mut self, shard: &Shard, block: &Block) {
        let first = self.batch(STAGES - 1).end;
        self.batches[self.running % STAGES].fill(shard, block, first);
        (self.running, self.passed) = (self.running + 1, 0);
        for key in &self.batch(2).keys {
            shard.locate(key).inspect(Located::prefetch_bucket);
        }
        for key in &self.batch(1).keys {
            shard.locate(key).and_then(Located::prefetch_entry);
        }
    }
}

impl Core {
    /// Prefetches for the first commands of `blocks`, which will run soon.
    pub fn prefetch_blocks<'b>(&mut self, blocks: impl Iterator<Item = &'b Block> + Clone) {
        blocks.clone().for_each(Block::prefetch_first_requests);
        let shard = &self.participant.shard;
        let lookahead = self.participant.lookahead.get_or_insert_default();
        let batch = &mut lookahead.batches[0];
        batch.keys.clear();
        for block in blocks {
            for op in block.ops.iter().take(BATCH) {
                batch.add_keys(shard, block, op);
            }
        }
        for key in &batch.keys {
            shard.locate(key).inspect(Located::prefetch_bucket);
        }
        for key in &batch.keys {
            shard.locate(key).and_then(Located::prefetch_entry);
        }
    }
}

impl Batch {
    /// Takes operations from `first` on, and prefetches the tables of their keys.
    #[inline]
    fn fill(&mut self, shard: &Shard, block: &Block, first: usize) {
        self.keys.clear();
        self.end = first;
        while self.keys.len() < BATCH
            && let Some(op) = block.ops.get(self.end)
        {
            block.prefetch_requests(op);
            self.add_keys(shard, block, op);
            self.end += 1;
        }
    }

    #[inline(always)]
    fn add_keys(&mut self, shard: &Shard, block: &Block, op: &Op) {
        let OpKind::Run(command) = op.kind else {
            return;
        };
        let command = table().registered(command);
        let row = command.row;
        let args = block.args(op);
        if let Run::PerKey { width, .. } = row.run {
            let words = first_key_word(row)..args.len();
            if words.len() <= MOST_KEYS * width {
                for word in words.step_by(width).map(|at| args.at(at)) {
                    self.add(shard, op, word, Slot::of(word));
                }
            }
        } else if let Some(word) = command.first_key(&args) {
            self.add(shard, op, word, op.slot.unwrap_or_else(|| Slot::of(word)));
        }
    }

    #[inline(always)]
    fn add(&mut self, shard: &Shard, op: &Op, word: &[u8], slot: Slot) {
        prefetch(word.as_ptr().wrapping_add(WORDS_AHEAD));
        shard.database(op.db).prefetch_table(slot);
        let key = Key::in_slot(word, slot, shard.seed());
        self.keys.push(KnownKey::new(key, op.db, self.end));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::args::OwnedArgs;
    use crate::command::head::{Head, Needs, Route};
    use crate::command::keys::{KeyFlags, KeySpec};
    use crate::command::row::container;
    use crate::command::spec::{Arity, Command, Docs, Handler, Join, Run, anything};
    use crate::command::table::install;
    use crate::keyspace::key::HashSeed;
    use crate::limits::Limits;
    use crate::order::block::ReplyTo;
    use crate::shard::DbIndex;
    use crate::shard::context::Caller;
    use proptest::prelude::*;

    const fn row(name: &'static str, keys: &'static [KeySpec], run: Run) -> Command {
        let head = Head::read(name, Needs::Value, Route::ByKey);
        Command {
            arity: Arity::AtLeast(1),
            keys,
            run,
            ..container(head, Docs::new("", "", "", ""), &[])
        }
    }

    const NOTHING: Handler = |_, _, _| Ok(());
    static ROWS: [Command; 3] = [
        row("dbsize", &[], Run::OneShard(NOTHING)),
        row(
            "get",
            &[KeySpec::at(1, KeyFlags::RO)],
            Run::OneShard(NOTHING),
        ),
        row(
            "mget",
            &[KeySpec::range(1, -1, 1, KeyFlags::RO)],
            Run::PerKey {
                validate: anything,
                part: NOTHING,
                width: 1,
                join: Join::ByKey,
            },
        ),
    ];

    /// A block with a command for each number of keys.
    fn block_of(counts: &[usize]) -> Block {
        let mut block = Block::default();
        for (index, count) in counts.iter().enumerate() {
            let mut words = OwnedArgs::new();
            words.push(match count {
                0 => b"dbsize",
                1 => b"get",
                _ => b"mget",
            });
            (0..*count).for_each(|key| words.push(format!("{index}:{key}").as_bytes()));
            let args = words.as_args();
            let kind = OpKind::Run(install(&ROWS.each_ref()).resolve(&args).unwrap());
            block.push_args(kind, DbIndex(0), Caller::default(), ReplyTo::Nobody, &args);
        }
        block
    }

    proptest! {
        /// Operations are skipped when they belong to a group.
        #[test]
        fn each_command_gets_its_own_keys(
            blocks in prop::collection::vec(
                prop::collection::vec((prop_oneof![0..3_usize, 0..20_usize], any::<bool>()), 2..80),
                1..4,
            ),
        ) {
            let shard = Shard::new(HashSeed(1), 1, Limits::default());
            let mut lookahead = Lookahead::default();
            for commands in blocks {
                let (counts, is_skipped): (Vec<_>, Vec<_>) = commands.into_iter().unzip();
                let block = block_of(&counts);
                lookahead.restart();
                for index in (0..counts.len()).filter(|index| !is_skipped[*index]) {
                    let known = lookahead.keys_of(&shard, &block, index);
                    let count = counts[index];
                    prop_assert_eq!(known.len(), if count > MOST_KEYS || counts.len() <= BATCH { 0 } else { count });
                    for (known, word) in known.iter().zip(block.args(&block.ops[index]).skip(1).iter()) {
                        let hash = known.of(word).map(|key| key.hash());
                        prop_assert_eq!(hash, Some(Key::new(word, shard.seed()).hash()));
                    }
                }
            }
        }
    }
}
