//! TRIMSLOTS of Redis 8 and CLUSTER FLUSHSLOT of Valkey 9, from a client or from a log.

use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::id::Known;
use engine::command::number::integer;
use engine::command::table::{CommandId, table};

use super::read_range;
use crate::slots::SlotSet;

/// Parses `TRIMSLOTS RANGES count first last ..`.
pub fn trimmed_slots(args: &Args<'_>) -> Result<SlotSet, CommandError> {
    if !args.is(1, "ranges") {
        return Err(CommandError::SYNTAX);
    }
    if integer(args.at(2))?.checked_mul(2) != Some(args.len() as i64 - 3) {
        return Err(CommandError::new("ERR invalid number of ranges"));
    }
    let add = |all: SlotSet, at| Ok(all.union(&read_range(args.at(at), args.at(at + 1))?));
    (3..args.len()).step_by(2).try_fold(SlotSet::default(), add)
}

/// Parses `CLUSTER FLUSHSLOT slot [ASYNC | SYNC]`.
pub fn flushed_slot(args: &Args<'_>) -> Result<SlotSet, CommandError> {
    let has_mode = args.is(3, "async") || args.is(3, "sync");
    match args.len() == 3 + usize::from(has_mode) {
        true => read_range(args.at(2), args.at(2)),
        false => Err(CommandError::SYNTAX),
    }
}

/// The command that deletes the keys of these slots on the shards.
pub fn deletion_of(slots: &SlotSet) -> (CommandId, OwnedArgs) {
    let mut words: OwnedArgs = [&b"DEBUG"[..], b"TRIM-SLOTS"].into_iter().collect();
    for slot in slots
        .ranges()
        .into_iter()
        .flat_map(|(first, last)| [first, last])
    {
        words.push(slot.index().to_string().as_bytes());
    }
    let id = table().id_of(Known::DebugTrimSlots);
    (id.expect("the engine defines it"), words)
}
