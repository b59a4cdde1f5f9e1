//! A **run** is a sequence of one client's commands with one key each. One loop runs them, whether at once on the client's core
//! or on their holders. Each holder gets its part as one operation with an [`Entry`] for each command, and answers with the spans
//! of the replies.
//!
//! A command whose reply needs more than a copy is **singled out**: its holder makes it an ordinary operation. So cold values, errors and
//! the slow log know nothing of runs. Commands that have to wait stay together.
//!
//! Invariant: each command has the position in the order that it would have as an operation of its own.

use super::block::{Block, Client, MAX_OFFSET, OpKind, ReplyTo};
use super::cold::needs_cold;
use super::core::{Core, Request, Submitted};
use super::growth::GrowthWatch;
use super::participant::{OpContext, Participant};
use super::prepared::{Entry, Prepared};
use super::waiting_runs::{Obstacle, WaitingCommands};
use crate::command::args::{Args, Span};
use crate::command::execute::execute_handler;
use crate::command::flags::Flags;
use crate::command::table::{CommandId, table};
use crate::effect::log_form::EntryPosition;
use crate::effect::log_position::LogPosition;
use crate::effect::readers::Readers;
use crate::resp::elements::is_error;
use crate::resp::outgoing::LARGE;
use crate::shard::context::{ShardContext, Sharing};
use crate::shard::eviction::Room;
use crate::shard::known_key::KnownKey;
use crate::shard::{DbIndex, Shard};
use crate::table::cell::prefetch_to_write;
use crate::time::UnixMillis;

/// Commands of a run that have not run yet.
#[derive(Clone, Copy)]
pub struct Commands<'a> {
    /// One for each command.
    pub entries: &'a [Entry],
    /// Their words in a row. Others may follow.
    pub words: Args<'a>,
}

impl<'a> Iterator for Commands<'a> {
    type Item = (&'a Entry, Args<'a>);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        let entry = self.entries.split_off_first()?;
        Some((entry, self.words.take(entry.words.into())))
    }
}

/// A command that has run and is timed, and whose reply needs more than a copy.
pub struct Unusual<'a> {
    /// Its words.
    pub args: Args<'a>,
    /// Offset of its reply.
    pub start: usize,
}

/// The replies of one holder to a run. None is an error.
pub struct RunReplies<'b> {
    /// The place of the run's first command.
    pub first: Client,
    pub(super) entries: &'b [Entry],
    /// One for each entry; empty if that was singled out or has to wait.
    pub spans: &'b [Span],
    pub(super) bytes: &'b [u8],
    /// True if no command of the block was singled out or has to wait.
    pub(super) is_whole: bool,
}

impl RunReplies<'_> {
    /// Number of replies.
    #[inline]
    pub fn count(&self) -> usize {
        match self.is_whole {
            true => self.spans.len(),
            false => self.spans.iter().filter(|span| span.len > 0).count(),
        }
    }
}

/// A run to which commands are being added. Invariant: nothing else is submitted before [`Core::end_run`].
pub struct OpenRun {
    request: Request,
    len: u8,
}

impl OpenRun {
    /// Its commands get consecutive places in the pipeline, from that of `request` on. A caller without a connection has no
    /// pipeline, and gets the number of a command as its place.
    #[inline]
    pub fn new(request: Request) -> OpenRun {
        OpenRun { request, len: 0 }
    }
}

impl Core {
    /// Sends at most 255 commands to their holders, this core among them. Invariant: none is [linked](Core::is_linked).
    pub fn send_run(&mut self, request: Request, commands: Commands<'_>) {
        let mut run = OpenRun::new(request);
        for (entry, args) in commands {
            self.add_to_run(&mut run, entry, &args);
        }
        self.end_run(&mut run);
    }

    #[inline(always)]
    fn add_to_run(&mut self, run: &mut OpenRun, entry: &Entry, args: &Args<'_>) {
        let block = self.requests.loose(self.placement.of_slot(entry.key.slot));
        block.add_entry(*entry).rank = run.len;
        run.len += 1;
        block.add_words(args);
    }

    /// Sends a [keyed](crate::command::table::Registered::is_keyed) command of a stream or an AOF.
    #[inline(always)]
    pub fn add_recorded(&mut self, run: &mut OpenRun, command: CommandId, args: &Args<'_>) {
        let prepared = Prepared::new(table().registered(command), args, self.shard_ref().seed());
        let is_linked = self.is_linked(prepared.command.row, args);
        if is_linked || run.len == u8::MAX {
            self.end_run(run);
        }
        if is_linked {
            run.request.client.place = command.index() as u32;
            let submitted =
                self.submit_sharing(run.request, &prepared, args, None, &mut Vec::new());
            return debug_assert_eq!(submitted, Submitted::Pending, "it must travel");
        }
        let entry = prepared
            .entry(run.request.db, args.len())
            .expect("it is keyed");
        self.add_to_run(run, &entry, args);
    }

    /// Gives the added commands their positions, and leaves `run` empty.
    #[inline]
    pub fn end_run(&mut self, OpenRun { request, len }: &mut OpenRun) {
        let Some(further) = std::mem::take(len).checked_sub(1) else {
            return;
        };
        self.requests.begin();
        while let Some((_, block)) = self.requests.next_loose() {
            block.push_words(
                OpKind::Entries,
                request.db,
                request.caller,
                ReplyTo::Client(request.client),
            );
        }
        self.requests.skip(further.into());
    }

    /// Runs some of `commands` at once, and removes them: none if the first has to wait. Stops when `out` has `full_at` bytes, or
    /// if anything else needs the caller's attention. [`Core::serve_touched`] has to follow.
    ///
    /// Invariant: this core holds their keys, and they neither must travel nor [are linked](Core::is_linked).
    pub fn run_at_once<'a>(
        &mut self,
        request: &Request,
        commands: &mut Commands<'a>,
        out: &mut Vec<u8>,
        full_at: usize,
    ) -> Option<Unusual<'a>> {
        let (me, participant) = (self.me(), &mut self.participant);
        let is_alone = participant.has_obstacles();
        if is_alone && !participant.may_begin(*commands, request.db, request.now) {
            return None;
        }
        let Participant { shard, now, .. } = participant;
        let (full_at, changes) = (if is_alone { 0 } else { full_at }, shard.changes);
        let goes_on = |shard: &Shard, _, out: &[u8]| {
            out.len() < full_at
                && !shard.tracking.has_invalid()
                && !shard.has_done_heavy_step()
                && (shard.changes == changes || shard.room() == Room::Available)
        };
        let context = ShardContext::new(
            shard,
            request.db,
            request.now,
            request.caller,
            Flags::empty(),
        );
        run_commands::<false>(context, commands, out, |_| now.begin_own(me), goes_on)
    }
}

/// Runs commands as long as they need nothing but a copy of their reply, and `goes_on` is true for the span of that.
/// Each command replaces the flags of `context`.
#[inline(always)]
fn run_commands<'a, const HAS_TRAVELLED: bool>(
    context: ShardContext<'_>,
    commands: &mut Commands<'a>,
    out: &mut Vec<u8>,
    mut position: impl FnMut(&Entry) -> LogPosition,
    mut goes_on: impl FnMut(&Shard, Span, &[u8]) -> bool,
) -> Option<Unusual<'a>> {
    let (table, db, context) = (table(), context.db(), &mut context.sharing(Sharing::Reply));
    let needs_positions = context.shard().log.needs_positions();
    let (slow, large) = context.shard().meter.reported_from();
    let (plain_lens, caller) = (1..large.min(LARGE), context.caller());
    debug_assert_eq!(caller.readers(), Readers::ALL, "it is no script");
    for (entry, args) in commands {
        if HAS_TRAVELLED {
            args.prefetch_later();
        }
        let (command, start) = (table.registered(entry.command), out.len());
        let changes = context.shard().changes;
        if needs_positions {
            context.shard().log.position = EntryPosition::Unit(position(entry), 0);
        }
        let key = KnownKey::new(args.at(command.first_key_index), entry.key);
        context.begin_command(command.row.flags, key);
        let handler = command.keyed_handler.expect("a keyed command has one");
        execute_handler(context, caller, command.row, handler, &args, out);
        let shard = context.shard();
        if shard.log.is_read {
            shard.log.record(shard.changes - changes, db, &args);
        }
        let (took, reply) = (shard.meter.lap(entry.command), &out[start..]);
        if took >= slow
            || !plain_lens.contains(&reply.len())
            || is_error(reply)
            || HAS_TRAVELLED && start > MAX_OFFSET
        {
            return Some(Unusual { args, start });
        }
        debug_assert!(shard.shared_reply.is_none(), "such a reply has no bytes");
        let (start, len) = (start as u32, reply.len() as u32);
        if !goes_on(shard, Span { start, len }, out)
            || shard.waiting.has_touched()
            || shard.is_time_outdated()
        {
            break;
        }
    }
    None
}

impl Participant {
    /// True if locks or cold values make it necessary to check each command.
    #[inline(always)]
    fn has_obstacles(&self) -> bool {
        !self.locks.is_empty() || self.shard.tier.is_some()
    }

    /// True if none of them holds up the first of `commands`.
    #[inline(never)]
    fn may_begin(&self, mut commands: Commands<'_>, db: DbIndex, now: UnixMillis) -> bool {
        commands.next().is_some_and(|(entry, args)| {
            let row = table().row(entry.command);
            self.may_run(row, &args)
                && !needs_cold(&self.shard, row, db, &args, now, Some(entry.key))
        })
    }

    /// Runs this shard's part of a run, which is the operation `index`.
    #[inline(never)]
    pub(super) fn run_entries(&mut self, block: &mut Block, index: usize, turn: OpContext) {
        let op = &block.ops[index];
        let (db, caller, entries, words) = (op.db, op.caller, op.entries(), op.words());
        let (first, mut size, mut growth) = (self.now.unit(), self.shard.limited_bytes(), 0);
        let mut measure_growth = |shard: &Shard, watch: &mut GrowthWatch| {
            let before = std::mem::replace(&mut size, shard.data_bytes());
            watch.note(size.saturating_sub(before));
            growth = size.saturating_sub(before).max(growth);
        };
        if block.prefetch_until(entries.end, &self.shard) {
            self.shard.meter.start();
        }
        let (mut done, mut word, has_limit) = (0, 0, self.shard.limits.max_memory > 0);
        let mut waiting = WaitingCommands::default();
        while done < entries.len() {
            let now = self.shard.time_of_command(turn.now);
            let (all, out, spans) = block.run_and_replies(index);
            let mut rest = Commands {
                entries: &all.entries[done..],
                words: all.words.skip(word),
            };
            let position = |entry: &Entry| first.after(entry.rank.into());
            let is_alone = self.has_obstacles() || self.growth.is_sudden();
            let obstacle = match rest.clone().next().filter(|_| is_alone) {
                Some((entry, args)) => self.obstacle_of(
                    entry,
                    &args,
                    (db, caller),
                    &waiting,
                    OpContext { now, ..turn },
                ),
                None => None,
            };
            let time_before = self.shard.meter.total();
            let mut unusual = None;
            if obstacle.is_none() {
                let watch = &mut self.growth;
                let goes_on = |shard: &Shard, span, out: &[u8]| {
                    prefetch_to_write(out.as_ptr_range().end.wrapping_add(256));
                    spans.push(span);
                    if has_limit {
                        measure_growth(shard, watch);
                        return !is_alone && !watch.is_sudden();
                    }
                    !is_alone
                };
                let context = ShardContext::new(&mut self.shard, db, now, caller, Flags::empty());
                unusual = run_commands::<true>(context, &mut rest, out, position, goes_on)
                    .map(|last| last.start);
            } else {
                rest.next();
            }
            (done, word) = (entries.len() - rest.entries.len(), words - rest.words.len());
            let last = all.entries[done - 1];
            match turn.own {
                None => self.at(position(&last)),
                Some(_) => self.as_of(position(&last)),
            }
            if self.shard.meter.times_clients {
                block.done_mut(index).took += self
                    .shard
                    .meter
                    .time_of_usual(time_before, unusual.is_some());
            }
            match (unusual, obstacle) {
                (None, None) => {}
                (Some(start), _) => {
                    let single = block.single_out(index, last, word);
                    block.done_mut(single).took = self.shard.meter.took();
                    self.answer_op(block, single, start);
                }
                (_, Some(Obstacle::Awaited(cause))) => waiting.add(cause, block, index, last, word),
                (_, Some(Obstacle::FullMemory)) => {
                    let single = block.single_out(index, last, word);
                    block.refuse(single, self.shard.out_of_memory().line());
                }
                (_, Some(Obstacle::Tier)) => {
                    let single = block.single_out(index, last, word);
                    self.run_unit(block, single, OpContext::new(turn.from, now, &self.shard));
                }
            }
            if has_limit {
                measure_growth(&self.shard, &mut self.growth);
            }
            if self.shard.waiting.has_touched() {
                self.serve_keys_of(turn.own, position(&last), now);
            }
        }
        if !waiting.is_empty() {
            self.park_commands(waiting, block, index, first, turn);
        }
        block.note_growth(index, growth);
        block.ended = self.shard.meter.ended();
    }
}
