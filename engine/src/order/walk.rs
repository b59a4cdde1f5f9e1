//! Steps of SCAN that reach the end of their shard's range of slots.
//!
//! If such a step has found fewer keys than requested, its shard and all later ones are asked for a step at once. As
//! many of their answers are used, in the order of the slots, as are needed. So a small database is scanned in one
//! call, as clients of Redis expect, and in two hops with any number of shards. In a large database only the ends of
//! the ranges are scanned twice.
//!
//! In a transaction or script both hops run under its locks. A single SCAN locks nothing, and its client's later
//! commands wait for its reply.
//!
//! Invariants:
//! - All keys of a reply come from one hop, so the reply shows one position of the order.
//! - If the keys of a step are dropped, so is its cursor, and the scan visits them again.

use super::block::OpKind;
use super::core::{Core, Request, Submitted};
use super::plan::Plan;
use super::transaction::{Stage, Transaction, Unit};
use crate::command::args::{Args, OwnedArgs};
use crate::command::cursor;
use crate::command::spec::Walk;
use crate::command::table::CommandId;
use crate::key::partition::Partition;
use crate::key::placement::Placement;
use crate::resp::elements::{array_elements, bulk};
use crate::resp::reply::{Protocol, ReplyWriter};

impl Core {
    /// Sends the first step of a single SCAN.
    pub(super) fn begin_walk(
        &mut self,
        request: Request,
        command: CommandId,
        args: &Args<'_>,
        plan: Plan,
    ) -> Submitted {
        let shards = self.placement.shards();
        let unit = Unit::new(command, request.db, OwnedArgs::copy(args), plan, shards);
        let mut transaction = self.new_transaction(request, vec![unit]);
        transaction.is_exec = false;
        transaction.stage = Stage::Walking;
        self.send_parts(&mut transaction, 0, None, OpKind::Run);
        self.keep_or_finish(transaction);
        Submitted::PendingAlone
    }

    /// Writes the reply of the unit `index` after a hop, or sends its second hop if keys are missing.
    pub(super) fn walk_on(&mut self, transaction: &mut Transaction, index: usize) {
        let unit = &mut transaction.units[index];
        let (Some(walk), Plan::Walk(first)) =
            (unit.row().and_then(|row| row.run.walk()), &unit.plan)
        else {
            return;
        };
        let first = *first;
        let wanted = (walk.wanted)(&unit.args.as_args());
        match Step::read(&unit.parts[0]) {
            Some(_) if unit.parts.len() > 1 => {
                let step = join(&unit.parts, first, wanted, &self.placement);
                step.write(&mut unit.reply, transaction.caller.protocol);
            }
            Some(step) if step.goes_on(first, wanted, &self.placement) => {
                self.send_steps(transaction, index, first, walk);
            }
            _ => unit.reply = std::mem::take(&mut unit.parts[0]),
        }
    }

    /// Repeats the step at `first`, and requests one from the start of each later range.
    fn send_steps(
        &mut self,
        transaction: &mut Transaction,
        index: usize,
        first: Partition,
        walk: &Walk,
    ) {
        let kind = match transaction.stage {
            Stage::Walking => OpKind::Run,
            _ => OpKind::RunHeld,
        };
        self.requests.begin();
        transaction.units[index].parts[0].clear();
        self.send_parts(transaction, index, None, kind);
        let number = transaction.number(index);
        let unit = &mut transaction.units[index];
        let Some(command) = unit.command else { return };
        let args = unit.args.as_args();
        for border in self.placement.borders_after(first) {
            let slot = self.placement.partitioning().first_slot(border);
            let mut digits = itoa::Buffer::new();
            let cursor = digits.format(cursor::start_of(slot)).as_bytes();
            let word = |(at, word)| if at == walk.cursor { cursor } else { word };
            let reply_to = transaction.id.part(number, unit.parts.len() as u32);
            let words = args.iter().enumerate().map(word);
            let block = &mut self.requests[self.placement.holder(border)];
            block.push(kind(command), unit.db, transaction.caller, reply_to, words);
            unit.parts.push(Vec::new());
            transaction.remaining += 1;
        }
    }
}

/// The reply to a step.
struct Step<'a> {
    cursor: u64,
    /// The keys as encoded bulk strings.
    keys: Vec<&'a [u8]>,
}

impl<'a> Step<'a> {
    /// Parses a reply. Returns `None` for an error, and for a reply that was cut because the client's output buffer is
    /// full.
    fn read(reply: &'a [u8]) -> Option<Self> {
        let [cursor, keys] = array_elements(reply).try_into().ok()?;
        let cursor = std::str::from_utf8(bulk(cursor)?).ok()?.parse().ok()?;
        let keys = array_elements(keys);
        Some(Step { cursor, keys })
    }

    /// True if the step has reached the next shard and found fewer keys than requested.
    fn goes_on(&self, from: Partition, wanted: u64, placement: &Placement) -> bool {
        let slot = cursor::slot(self.cursor);
        let has_left = slot.is_some_and(|slot| placement.of_slot(slot) != placement.holder(from));
        has_left && (self.keys.len() as u64) < wanted
    }

    fn write(&self, out: &mut Vec<u8>, protocol: Protocol) {
        let mut reply = ReplyWriter::new(out, protocol);
        reply.array(2);
        reply.bulk(itoa::Buffer::new().format(self.cursor).as_bytes());
        reply.array(self.keys.len());
        self.keys.iter().for_each(|key| reply.raw(key));
    }
}

/// Joins the steps of `first` and the shards after it, as many as are needed.
fn join<'a>(
    parts: &'a [Vec<u8>],
    first: Partition,
    wanted: u64,
    placement: &Placement,
) -> Step<'a> {
    let (cursor, keys) = (0, Vec::new());
    let mut joined = Step { cursor, keys };
    for (part, from) in parts
        .iter()
        .zip([first].into_iter().chain(placement.borders_after(first)))
    {
        let Some(step) = Step::read(part) else { break };
        joined.cursor = step.cursor;
        joined.keys.extend(step.keys);
        if !joined.goes_on(from, wanted, placement) {
            break;
        }
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(cursor: u64, keys: &[&str]) -> Vec<u8> {
        let mut reply = Vec::new();
        let encoded: Vec<Vec<u8>> = keys.iter().map(|key| bulk_of(key)).collect();
        let keys = encoded.iter().map(Vec::as_slice).collect();
        Step { cursor, keys }.write(&mut reply, Protocol::Resp2);
        reply
    }

    fn bulk_of(key: &str) -> Vec<u8> {
        format!("${}\r\n{key}\r\n", key.len()).into_bytes()
    }

    fn joined(parts: &[Vec<u8>], wanted: u64) -> (u64, usize) {
        let step = join(parts, Partition(1), wanted, &Placement::even(4));
        (step.cursor, step.keys.len())
    }

    #[test]
    fn steps_are_joined_until_enough_keys_are_found() {
        let (two, three) = (8192 << 32, 12288 << 32);
        let parts = [part(two, &["a"]), part(three, &[]), part(0, &["b", "c"])];
        assert_eq!(joined(&parts, 10), (0, 3));
        assert_eq!(joined(&parts, 2), (0, 3));
        assert_eq!(joined(&parts, 1), (two, 1));
        // The second step has not reached the end of its range, so the third is dropped, and its keys are found again
        // later.
        let parts = [part(two, &["a"]), part(two + 5, &["x"]), part(0, &["b"])];
        assert_eq!(joined(&parts, 10), (two + 5, 2));
        // After an error the scan ends with the step before it.
        let parts = [part(two, &["a"]), b"-ERR no\r\n".to_vec(), part(0, &["b"])];
        assert_eq!(joined(&parts, 10), (two, 1));
    }
}
