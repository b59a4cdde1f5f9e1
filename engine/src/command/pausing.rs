//! A read of one key that lets other commands run between its steps. Its handler finds this state in the shard, unless it has to run at once.

use crate::commands::array::scan::Scan;
use crate::commands::vector_set::similar::Running;

/// The state from which the next step of a paused read continues.
#[derive(Default)]
pub(crate) enum Progress {
    #[default]
    NotBegun,
    /// VSIM continues on the shard of its key.
    Similar(Box<Running>),
    /// AROP or ARGREP continues on the client's core, with a clone of the array.
    Array(Box<Scan>),
}

/// A paused read of one key.
#[derive(Default)]
pub struct Pausing {
    pub(crate) progress: Progress,
    /// Number of times that writes have made it begin again.
    pub(crate) restarts: usize,
    /// Empty until the last step.
    pub(crate) reply: Vec<u8>,
}

impl std::fmt::Debug for Pausing {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Pausing")
    }
}
