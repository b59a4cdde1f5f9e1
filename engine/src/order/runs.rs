//! A **run** is a sequence of one client's commands with one key each. Each holder gets its part as one operation, with an entry
//! of 16 bytes for each command, and answers with the spans of the replies.
//!
//! A command that has to wait, or whose reply needs more than a copy, is **singled out**: its holder makes it an ordinary
//! operation. So locks, cold values, errors and the slow log know nothing of runs.
//!
//! Invariant: each command has the position in the order that it would have as an operation of its own.

use super::block::{Block, Client, Entry};
use super::cold::needs_cold;
use super::core::{Core, Request, Submitted};
use super::participant::{OpContext, Participant};
use super::prepared::{Keyed, Prepared};
use crate::command::args::{Args, Span};
use crate::command::execute::execute_handler;
use crate::command::table::{CommandId, table};
use crate::effect::log_form::EntryPosition;
use crate::shard::DbIndex;
use crate::shard::context::{Caller, ShardContext};
use crate::shard::known_key::KnownKey;
use crate::table::cell::prefetch;
use crate::time::UnixMillis;

/// A run to which commands are being added. Invariant: nothing else is submitted meanwhile.
pub struct OpenRun {
    /// The request of its first command.
    pub(super) request: Request,
    pub(super) first_submission: u32,
}

impl OpenRun {
    /// Most commands of a run.
    pub const MAX_COMMANDS: usize = 1 << u8::BITS;
}

/// The replies of one holder to a run.
pub struct RunReplies<'b> {
    /// The place of the run's first command.
    pub first: Client,
    pub(super) entries: &'b [Entry],
    pub(super) spans: &'b [Span],
    pub(super) bytes: &'b [u8],
}

impl RunReplies<'_> {
    /// The replies with their places in the pipeline, without those that were singled out. None is an error.
    #[inline(always)]
    pub fn iter(&self) -> impl Iterator<Item = (u32, &[u8])> {
        let all = self.entries.iter().zip(self.spans);
        all.filter(|(_, span)| span.len > 0).map(|(entry, span)| {
            let reply = &self.bytes[span.range()];
            prefetch(reply.as_ptr().wrapping_add(512));
            (self.first.place.wrapping_add(entry.rank.into()), reply)
        })
    }
}

impl Core {
    /// Begins a run. Its commands get consecutive places in the pipeline, from that of `request` on. A caller without
    /// a connection has no pipeline, and gets the number of a command as its place.
    #[inline]
    pub fn begin_run(&self, request: Request) -> OpenRun {
        OpenRun {
            request,
            first_submission: self.requests.next_submission(),
        }
    }

    /// Sends a command to its holder, which may be this core. Invariant: it is not [linked](Core::is_linked).
    #[inline(always)]
    pub fn add_to_run(&mut self, run: &OpenRun, keyed: Keyed, args: &Args<'_>) {
        let rank = self.requests.begin() - run.first_submission;
        debug_assert!((rank as usize) < OpenRun::MAX_COMMANDS);
        let entry = Entry::new(keyed.command.id, run.request.db, keyed.key);
        self.requests[self.placement.of_slot(keyed.key.slot)].push_to_run(run, entry, args);
    }

    /// Sends a [keyed](Prepared::as_keyed) command of a stream or an AOF. `run` is replaced when it has ended.
    #[inline(always)]
    pub fn add_recorded(&mut self, run: &mut OpenRun, command: CommandId, args: &Args<'_>) {
        let prepared = Prepared::new(table().registered(command), args, self.shard_ref().seed());
        if let Some(keyed) = prepared.as_keyed(args)
            && !self.is_linked(prepared.command.row, args)
        {
            self.add_to_run(run, keyed, args);
            if self.requests.next_submission() - run.first_submission < OpenRun::MAX_COMMANDS as u32
            {
                return;
            }
        } else {
            let mut request = run.request;
            request.client.place = command.index() as u32;
            let submitted = self.submit_sharing(request, &prepared, args, &mut Vec::new());
            debug_assert_eq!(submitted, Submitted::Pending, "it must travel");
        }
        *run = self.begin_run(run.request);
    }

    /// True if this core holds the key of a command.
    #[inline(always)]
    pub fn holds(&self, keyed: Keyed) -> bool {
        self.placement.of_slot(keyed.key.slot) == self.me()
    }

    /// True if no lock, snapshot or tier can keep any command from running at once.
    #[inline]
    pub fn is_unobstructed(&self) -> bool {
        self.participant.is_unobstructed()
    }

    /// True if none of them keeps this command from it.
    #[inline(always)]
    pub fn is_ready_for(&self, request: &Request, keyed: Keyed, args: &Args<'_>) -> bool {
        self.participant
            .is_ready_for(keyed, request.db, request.now, args)
    }

    /// Runs a command at once; [`Core::take_shared_reply`] has to follow. Invariant: the core holds its key and is ready for it,
    /// and it neither must travel nor [is linked](Core::is_linked).
    #[inline(always)]
    pub fn run_keyed(
        &mut self,
        request: &Request,
        keyed: Keyed,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) {
        debug_assert!(
            self.holds(keyed) && !request.must_travel && self.is_ready_for(request, keyed, args)
        );
        self.begin_own();
        let Request {
            db, caller, now, ..
        } = *request;
        self.participant
            .run_keyed(keyed, db, caller, now, args, out);
        self.serve_after(now);
    }
}

impl Participant {
    #[inline(always)]
    fn is_unobstructed(&self) -> bool {
        self.is_unhindered() && self.shard.tier.is_none()
    }

    #[inline(never)]
    fn is_ready_for(&self, keyed: Keyed, db: DbIndex, now: UnixMillis, args: &Args<'_>) -> bool {
        let row = keyed.command.row;
        self.may_run(row, db, args) && !needs_cold(&self.shard, row, db, args, now, Some(keyed.key))
    }

    #[inline(always)]
    fn run_keyed(
        &mut self,
        keyed: Keyed,
        db: DbIndex,
        caller: Caller,
        now: UnixMillis,
        args: &Args<'_>,
        out: &mut Vec<u8>,
    ) {
        let (command, changes) = (keyed.command, self.shard.changes);
        let handler = command.keyed_handler.expect("a keyed command has one");
        let known = [KnownKey::new(args.at(command.first_key_index), keyed.key)];
        let context = ShardContext::new(&mut self.shard, db, now, caller);
        let mut context = context.knowing(&known).sharing_reply(true);
        execute_handler(&mut context, command.row, handler, args, out);
        self.record(changes, db, args);
    }

    /// Runs this shard's part of a run, which is the operation `index`.
    #[inline(never)]
    pub(super) fn run_entries(&mut self, block: &mut Block, index: usize, turn: OpContext) {
        let (op, table) = (&block.ops[index], table());
        let (db, caller, entries) = (op.db, op.caller, op.entries());
        let (first, data_before) = (self.message_position(), self.shard.limited_bytes());
        let is_unobstructed = self.is_unobstructed();
        let (mut word, mut now) = (0, turn.now);
        for number in entries.clone() {
            if block.prefetch_until(number + 1, &self.shard) {
                self.shard.meter.start();
            }
            block.prefetch_room();
            let entry = block.entries[number];
            let keyed = Keyed {
                command: table.registered(entry.command),
                key: entry.key,
            };
            let position = first.after(entry.rank.into());
            self.at(position);
            if self.shard.is_time_outdated() {
                now = self.shard.read_time(now);
            }
            let (args, replies) = block.args_and_replies(index);
            let (args, start) = (args.few(word, entry.words.into()), replies.len());
            args.prefetch_later();
            if is_unobstructed || self.is_ready_for(keyed, db, now, &args) {
                if self.shard.log.needs_positions() {
                    self.shard.log.position = EntryPosition::Unit(position, 0);
                }
                self.run_keyed(keyed, db, caller, now, &args, replies);
                let took = self.shard.meter.lap(entry.command);
                if self.shard.meter.is_reported(took, replies.len() - start)
                    || !block.add_plain_reply(start)
                {
                    let single = block.single_out(index, entry, word);
                    block.done_mut(single).took = took;
                    self.answer_op(block, single, start);
                }
                debug_assert!(
                    self.shard.shared_reply.is_none(),
                    "a shared reply has no bytes"
                );
            } else {
                let single = block.single_out(index, entry, word);
                self.run_unit(turn.from, block, single, now);
                now = self.shard.time_of_command(now);
            }
            if self.shard.waiting.has_touched() {
                self.serve_touched(now);
            }
            word += usize::from(entry.words);
        }
        self.note_growth(block, index, data_before, entries.len());
        block.ended = self.shard.meter.ended();
    }
}
