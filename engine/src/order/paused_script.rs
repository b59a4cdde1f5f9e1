//! Scripts on one shard. They run without interruption, or pause and lock the whole shard until they have ended.
//!
//! The log can't pass the position of an unfinished script. So a paused script takes a later position for as long as nothing
//! else has asked for its shard. No client can tell that from a script that was undone and has run again.

use super::block::{Block, Client, OpKind, ReplyTo};
use super::borrowing::LoanRole;
use super::cold::{MANY_VALUES, READ_FIRST};
use super::core::{Core, Queued, Request, Submitted};
use super::direct::Lenders;
use super::lock_table::{Candidates, Holder, QueuePosition};
use super::participant::{OpContext, Participant};
use super::script::{Needs, Reach, ScriptResult, ScriptShard, Start};
use super::stamp::ShardId;
use super::transaction::Outcome;
use super::undo::{REFUSED, Uncommitted};
use crate::command::args::{Args, OwnedArgs};
use crate::command::execute::{Positions, key_positions};
use crate::command::table::{CommandId, table};
use crate::effect::log_form::EntryPosition;
use crate::resp::reply::ReplyWriter;
use crate::time::UnixMillis;

/// A paused script.
///
/// Invariant: it has locked the whole shard, and no other client sees its writes.
pub(super) struct Paused {
    holder: Holder,
    standing: QueuePosition,
    uncommitted: Uncommitted,
    /// Its position in the log.
    place: EntryPosition,
    /// Number of messages that the shard had published before its start.
    earlier_messages: u64,
    /// Time of its start.
    now: UnixMillis,
    lifetime_start: UnixMillis,
    /// Time of its start on the clock of the meter.
    began: u64,
    /// Its operation, and the core that sent it.
    block: Block,
    from: ShardId,
}

impl Participant {
    /// Runs a script on unlocked keys. If it pauses or meets a cold value, it is answered later through the result of
    /// `block`, which is called only then and returns the script's operation alone.
    pub(super) fn run_script(
        &mut self,
        start: Start<'_>,
        turn: OpContext,
        out: &mut Vec<u8>,
        block: impl FnOnce() -> Block,
    ) -> ScriptResult {
        let OpContext { from, own, now, .. } = turn;
        let standing = self.locks.queue_position(own);
        let Some(script_runner) = &mut self.script_runner else {
            ReplyWriter::new(out, start.caller.protocol).error("ERR scripts can't run here");
            return ScriptResult::Ended;
        };
        let earlier_messages = self.shard.log.published_messages;
        let mut uncommitted = Uncommitted::default();
        uncommitted.begin(&mut self.shard);
        let reach = Reach::Here(standing, &mut uncommitted, &self.links);
        let mut script_shard =
            ScriptShard::new(&mut self.shard, &self.locks, reach, now).during(self.loan);
        script_shard.sender = Some(from);
        let mut ran = script_runner.run(start, &mut script_shard, out);
        let missed = script_shard.missed;
        if ran == ScriptResult::Pauses && self.loan == LoanRole::Lender {
            script_runner.cancel();
            out.extend_from_slice(REFUSED);
            out.extend_from_slice(&self.shard.owned_slots().me().0.to_le_bytes());
            ran = ScriptResult::NeedsOwnThread;
        }
        uncommitted.end(&mut self.shard);
        match ran {
            ScriptResult::Ended => uncommitted.commit(&mut self.shard),
            ScriptResult::NeedsAllLocks if !missed.is_empty() => {
                uncommitted.undo(&mut self.shard);
                self.fetch_for_script(from, block(), missed);
                return ScriptResult::Pauses;
            }
            ScriptResult::NeedsAllLocks | ScriptResult::NeedsOwnThread | ScriptResult::Aborted => {
                uncommitted.undo(&mut self.shard)
            }
            ScriptResult::Pauses => {
                debug_assert!(
                    self.paused.is_none(),
                    "a paused script locks the whole shard"
                );
                self.shard.set_in_long_script(true);
                let holder = self.new_holder();
                self.paused = Some(Box::new(Paused {
                    holder,
                    standing: self.locks.seize(holder, self.now.unit()),
                    uncommitted,
                    place: self.shard.log.position,
                    earlier_messages,
                    now,
                    lifetime_start: turn.lifetime_start,
                    began: self.shard.meter.started(),
                    block: block(),
                    from,
                }));
            }
        }
        ran
    }

    /// See [`Core::postpone_paused`].
    pub(super) fn postpone_paused(&mut self) {
        let Some(mut paused) = self.paused.take() else {
            return;
        };
        // The recipients of a message were chosen and counted for the position that the script had then.
        let has_published = self.shard.log.published_messages != paused.earlier_messages;
        if let EntryPosition::Unit(place, _) = &mut paused.place
            && !has_published
            && self.locks.holders().eq([paused.holder])
        {
            self.begin_own();
            *place = self.now.unit();
            self.locks
                .withdraw(paused.holder, &mut Candidates::default());
            paused.standing = self.locks.seize(paused.holder, *place);
        }
        self.paused = Some(paused);
    }

    /// Continues the paused script.
    pub(super) fn go_on_paused(&mut self, now: UnixMillis) {
        let (Some(mut paused), Some(script_runner)) = (self.paused.take(), &mut self.script_runner)
        else {
            return;
        };
        self.shard.log.position = paused.place;
        self.shard.lifetime_start = paused.lifetime_start;
        paused.uncommitted.begin(&mut self.shard);
        let reach = Reach::Here(paused.standing, &mut paused.uncommitted, &self.links);
        let mut script_shard = ScriptShard::new(&mut self.shard, &self.locks, reach, paused.now);
        let mut reply = Vec::new();
        let ran = script_runner.go_on(&mut script_shard, &mut reply);
        if ran != ScriptResult::Aborted && !script_shard.missed.is_empty() {
            reply = MANY_VALUES.to_vec();
        }
        paused.uncommitted.end(&mut self.shard);
        paused.place = self.shard.log.position;
        self.shard.set_in_long_script(ran == ScriptResult::Pauses);
        if ran == ScriptResult::Pauses {
            self.paused = Some(paused);
            return;
        }
        if let EntryPosition::Unit(place, _) = paused.place {
            paused.uncommitted.move_to(place);
        }
        let Paused {
            holder,
            mut block,
            from,
            uncommitted,
            began,
            ..
        } = *paused;
        match ran {
            ScriptResult::NeedsAllLocks | ScriptResult::Aborted => {
                uncommitted.undo(&mut self.shard)
            }
            _ => uncommitted.commit(&mut self.shard),
        }
        block.replies = reply;
        block.set_answer(0, 0);
        if let (OpKind::Script(command), ScriptResult::Ended | ScriptResult::Aborted) =
            (block.ops[0].kind, ran)
        {
            let took = self.shard.meter.record_since(command, began);
            (block.done_mut(0).took, block.ended) = (took, self.shard.meter.ended());
        }
        // The reply is sent before those of the clients that waited.
        self.late.push((from, block));
        self.shard.meter.start();
        self.end(std::iter::once(holder), now);
    }

    /// Runs the script that is an operation of `block`. Returns true if it will be answered later.
    pub(super) fn run_script_op(
        &mut self,
        turn: OpContext,
        block: &mut Block,
        index: usize,
    ) -> bool {
        let OpKind::Script(command) = block.ops[index].kind else {
            return false;
        };
        let (mut replies, op) = (std::mem::take(&mut block.replies), &block.ops[index]);
        let start = Start {
            command,
            args: block.args(op),
            db: op.db,
            caller: op.caller,
        };
        let ran = self.run_script(start, turn, &mut replies, || {
            Block::of_script(start, op.reply_to)
        });
        self.unpin_script(turn.from, op);
        block.replies = replies;
        if ran == ScriptResult::Pauses {
            block.done_mut(index).answer = super::block::Answer::Deferred;
        }
        match ran {
            ScriptResult::Ended | ScriptResult::Aborted => {
                block.done_mut(index).took = self.shard.meter.lap(command)
            }
            // The script is timed when it ends.
            _ => self.shard.meter.start(),
        }
        ran == ScriptResult::Pauses
    }
}

impl Core {
    /// Runs a script here or sends it to the shard of its keys. If it needs several shards, the caller has to run it
    /// under locks.
    pub(super) fn submit_script(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        lenders: Option<&mut Lenders<'_>>,
        out: &mut Vec<u8>,
    ) -> Submitted {
        let row = table().row(command);
        let Some(keys) = self.keys_of_script(command, args) else {
            return Submitted::NeedsAllLocks;
        };
        let mut shards = keys.iter().map(|at| self.placement.of_key(args.at(*at)));
        let shard = shards.next().unwrap_or(self.placement.nearest(self.me()));
        if shards.any(|other| other != shard) || self.are_linked(&keys, args) {
            return Submitted::NeedsKeyLocks;
        }
        let (kind, reply_to) = (OpKind::Script(command), ReplyTo::Client(request.client));
        let script = Start {
            command,
            args: *args,
            db: request.db,
            caller: request.caller,
        };
        if self.must_send(shard, request, row, args) {
            if let Some(lenders) = lenders
                && let Some(submitted) =
                    self.run_script_directly(lenders, &request, (script, shard), out)
            {
                return submitted;
            }
            self.requests.begin();
            self.requests[shard].push_args(kind, request.db, request.caller, reply_to, args);
            return Submitted::PendingAlone;
        }
        self.begin_own();
        let turn = OpContext::new(self.me(), request.now, self.shard_ref());
        let block = || Block::of_script(script, reply_to);
        match self.participant.run_script(script, turn, out, block) {
            ScriptResult::NeedsAllLocks => Submitted::NeedsAllLocks,
            ScriptResult::Pauses => {
                self.collect_late();
                Submitted::PendingAlone
            }
            ScriptResult::NeedsOwnThread => unreachable!("a lender serves no clients"),
            ScriptResult::Ended | ScriptResult::Aborted => {
                self.serve_touched(request.now);
                Submitted::Done
            }
        }
    }

    /// The indices of the words that are keys of a script, whether declared or known. `None` if its keys are unknown.
    pub(super) fn keys_of_script(
        &mut self,
        command: CommandId,
        args: &Args<'_>,
    ) -> Option<Positions> {
        let script_runner = self.participant.script_runner.as_mut();
        let needs = script_runner.map(|script_runner| script_runner.needs(command, args));
        let mut keys = key_positions(table().row(command).keys, args);
        match needs {
            Some(Needs::Everything) => return None,
            Some(Needs::Words(words)) => {
                let declared = keys.len();
                let more = words.iter().filter(|at| **at < args.len());
                let more = more.filter(|at| !keys[..declared].contains(at));
                let more: Vec<usize> = more.copied().collect();
                keys.extend(more);
            }
            Some(Needs::Declared) | None => {}
        }
        Some(keys)
    }

    /// Handles the answer of a script that was sent to one shard. Returns true if it is the client's reply; otherwise the
    /// script was undone, and runs again.
    pub(super) fn take_script_answer(
        &mut self,
        client: Client,
        block: &mut Block,
        index: usize,
    ) -> bool {
        let op = &block.ops[index];
        let (OpKind::Script(command), args) = (op.kind, block.args(op)) else {
            return true;
        };
        match block.reply(index) {
            answer @ ([] | MANY_VALUES) => {
                let unit = Queued {
                    command: Some(command),
                    db: op.db,
                    args: OwnedArgs::copy(&args),
                };
                let outcome = match answer {
                    [] => Outcome::NeedsAllLocks(op.caller, unit),
                    _ => Outcome::NeedsManyValues(op.caller, unit),
                };
                self.finished.push((client, outcome));
            }
            [READ_FIRST, low, high] => {
                let shard = ShardId(u16::from_le_bytes([*low, *high]));
                self.repeats.push((shard, block.split_out(index, 1)));
            }
            [refusal, low, high] if [*refusal] == *REFUSED => {
                let shard = ShardId(u16::from_le_bytes([*low, *high]));
                self.script_times.note_repeat();
                self.requests.begin();
                self.requests[shard].push_args(op.kind, op.db, op.caller, op.reply_to, &args);
            }
            _ => {
                self.script_times.add(block.done(index).took);
                self.note_op(client, block, index);
                return true;
            }
        }
        false
    }
}

impl Block {
    /// True if each operation is a script, or a command that only reads.
    pub fn writes_only_in_scripts(&self) -> bool {
        self.ops
            .iter()
            .all(|op| matches!(op.kind, OpKind::Script(_)) || self.only_reads(op))
    }

    /// A block for the later answer of a script.
    pub(super) fn of_script(script: Start<'_>, reply_to: ReplyTo) -> Block {
        let (mut block, kind) = (Block::default(), OpKind::Script(script.command));
        block.is_split = true;
        block.push_args(kind, script.db, script.caller, reply_to, &script.args);
        block
    }
}
