//! Commands that MULTI can't queue.

use super::{Gate, When};
use engine::command::error::CommandError;
use engine::command::flags::Flags;

/// Refuses commands with the flag `no_multi` in a transaction.
pub(super) const NO_MULTI: Gate = Gate {
    when: When::Command(Flags::NO_MULTI),
    check: |candidate| match candidate.connection.transaction.is_open() {
        true => Err(NOT_IN_MULTI.into()),
        false => Ok(()),
    },
};

const NOT_IN_MULTI: CommandError =
    CommandError::new("ERR Command not allowed inside a transaction");
