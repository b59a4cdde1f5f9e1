//! Arguments and replies of CLUSTER and its relatives. Their rows and handlers are in the server.

pub mod deletion;
pub mod help;
pub mod question;
pub mod scan;
pub mod slot_stats;

use engine::command::error::CommandError;
use engine::command::number::integer;

use crate::slots::{Slot, SlotSet};

/// The slot with this number.
pub fn slot_of(number: i64) -> Option<Slot> {
    u16::try_from(number).ok().and_then(Slot::new)
}

/// Parses the number of a slot.
pub fn read_slot(word: &[u8]) -> Result<Slot, CommandError> {
    integer(word)
        .ok()
        .and_then(slot_of)
        .ok_or(CommandError::new("ERR Invalid or out of range slot"))
}

fn read_range(first: &[u8], last: &[u8]) -> Result<SlotSet, CommandError> {
    let (first, last) = (read_slot(first)?, read_slot(last)?);
    let (start, end) = (first.index(), last.index());
    match start <= end {
        true => Ok(SlotSet::range(first, last)),
        false => Err(CommandError::with(format!(
            "ERR Start slot number {start} is greater than end slot number {end}"
        ))),
    }
}
