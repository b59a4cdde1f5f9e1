//! The entries of a block: the keys of its operations, and the commands of its [runs](crate::order::runs).

use std::ops::Range;
use std::sync::Arc;

use super::{Block, MAX_OFFSET, Op, OpKind, ReplyTo};
use crate::command::args::{Args, OwnedArgs, Span};
use crate::command::table::CommandId;
use crate::order::runs::OpenRun;
use crate::resp::elements::is_error;
use crate::resp::outgoing::LARGE;
use crate::shard::DbIndex;
use crate::shard::known_key::KeyHash;
use crate::table::cell::prefetch_to_write;

/// A key that the sender has hashed, and in a run also its command.
#[derive(Clone, Copy, Debug)]
pub(in crate::order) struct Entry {
    pub key: KeyHash,
    pub command: CommandId,
    /// The low bits of the database's number.
    db: u16,
    /// In a run: number of the command's words.
    pub words: u8,
    /// In a run: number of its earlier commands, for all holders together.
    pub rank: u8,
}

const _: () = assert!(size_of::<Entry>() == 16);

impl Entry {
    #[inline(always)]
    pub(in crate::order) fn new(command: CommandId, db: DbIndex, key: KeyHash) -> Entry {
        Entry {
            key,
            command,
            db: db.0 as u16,
            words: 0,
            rank: 0,
        }
    }

    /// The database in which the key is prefetched.
    #[inline(always)]
    pub(in crate::order) fn likely_db(&self) -> DbIndex {
        DbIndex(self.db.into())
    }
}

impl Op {
    /// The indices of its entries.
    #[inline(always)]
    pub(in crate::order) fn entries(&self) -> Range<usize> {
        self.entries.start as usize..self.entries.end as usize
    }
}

impl Block {
    /// Adds the next key of the operation that [`Block::push_words`] will add.
    #[inline(always)]
    pub(in crate::order) fn add_entry(&mut self, entry: Entry) {
        self.entries.push(entry);
        prefetch_to_write(self.entries.as_ptr_range().end.wrapping_add(16).cast());
    }

    /// Appends a command to the operation that has this block's part of `run`.
    #[inline(always)]
    pub(in crate::order) fn push_to_run(&mut self, run: &OpenRun, entry: Entry, args: &Args<'_>) {
        let rank = (self.submission - run.first_submission) as u8;
        self.add_words(args);
        self.add_entry(Entry {
            words: args.len() as u8,
            rank,
            ..entry
        });
        match self.ops.last_mut() {
            // No span is taken if the earlier words have just moved outside.
            Some(op) if op.submission == run.first_submission && self.taken_spans > 0 => {
                debug_assert!(
                    matches!(op.kind, OpKind::Entries),
                    "a submission is of one kind"
                );
                op.words += args.len() as u32;
                op.entries.end += 1;
                self.taken_spans = self.spans.len();
            }
            _ => {
                self.submission = run.first_submission;
                let request = &run.request;
                self.push_words(
                    OpKind::Entries,
                    request.db,
                    request.caller,
                    ReplyTo::Client(request.client),
                );
            }
        }
    }

    /// Records the bytes of `replies` from `start` on as the reply of a run's next command. Returns false instead if the
    /// sender has to do more than copy them.
    #[inline(always)]
    pub(in crate::order) fn add_plain_reply(&mut self, start: usize) -> bool {
        let reply = &self.replies[start..];
        let is_plain = (1..LARGE).contains(&reply.len()) && start <= MAX_OFFSET && !is_error(reply);
        if is_plain {
            self.run_replies.push(Span {
                start: start as u32,
                len: reply.len() as u32,
            });
        }
        is_plain
    }

    /// Makes the next command of the operation `run`, which begins at its word `word`, an operation at the end of the block.
    /// Returns its index.
    #[cold]
    pub(in crate::order) fn single_out(&mut self, run: usize, entry: Entry, word: usize) -> usize {
        let (index, run) = (self.ops.len(), &self.ops[run]);
        let first_word = if run.first_word as usize <= self.spans.len() {
            run.first_word + word as u32
        } else {
            let words = OwnedArgs::copy(&self.args(run).few(word, entry.words.into()));
            self.outside.push(Arc::new(words));
            !(self.outside.len() as u32 - 1)
        };
        let ReplyTo::Client(mut client) = run.reply_to else {
            unreachable!("a run has a client")
        };
        client.place = match run.caller.origin() {
            Some(_) => client.place.wrapping_add(entry.rank.into()),
            None => entry.command.index() as u32,
        };
        self.ops.push(Op {
            kind: OpKind::Run(entry.command),
            reply_to: ReplyTo::Client(client),
            submission: run.submission + u32::from(entry.rank),
            entries: 0..0,
            first_word,
            words: entry.words.into(),
            ..*run
        });
        self.run_replies.push(Span {
            start: index as u32,
            len: 0,
        });
        self.singled_out += 1;
        index
    }

    /// Number of commands and other operations.
    pub(in crate::order) fn commands(&self) -> usize {
        let count = |op: &Op| match op.kind {
            OpKind::Entries => op.entries().len(),
            _ => 1,
        };
        self.ops.iter().map(count).sum()
    }

    /// True if `op` is a plain command or a part of a run, and `test` is true for each of its commands with its words.
    #[inline(always)]
    pub(in crate::order) fn all_commands(
        &self,
        op: &Op,
        test: impl Fn(CommandId, Range<usize>) -> bool,
    ) -> bool {
        let mut end = 0;
        match op.kind {
            OpKind::Run(command) => test(command, 0..op.words()),
            OpKind::Entries => self.entries[op.entries()].iter().all(|entry| {
                let start = end;
                end += usize::from(entry.words);
                test(entry.command, start..end)
            }),
            _ => false,
        }
    }
}
