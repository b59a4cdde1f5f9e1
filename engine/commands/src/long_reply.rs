//! A reply that a task writes in many steps. One growing buffer would need up to three times its size, and a step in which it
//! doubles would copy all of it. So the reply is written in parts, which further steps join.

use std::collections::VecDeque;

use engine::budget::Budget;
use engine::command::error::{CommandError, CommandResult};

/// A part ends once it has this many bytes.
const PART_BYTES: usize = 400 << 10;
/// The same for the first part. Most replies fit into it, and need no second copy.
const FIRST_PART_BYTES: usize = 3 << 20;
const NO_MEMORY: CommandError = CommandError::new("OOM There is no memory for the reply");

#[derive(Debug, Default)]
pub(crate) struct LongReply {
    full_parts: VecDeque<Vec<u8>>,
    last_part: Vec<u8>,
    /// The parts that [`LongReply::join`] has taken.
    joined: Vec<u8>,
    /// Bytes before the last part.
    earlier_bytes: usize,
}

impl LongReply {
    pub(crate) fn len(&self) -> usize {
        self.earlier_bytes + self.last_part.len()
    }

    /// The buffer for the next bytes.
    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        let limit = if self.earlier_bytes == 0 {
            FIRST_PART_BYTES
        } else {
            PART_BYTES
        };
        if self.last_part.len() >= limit {
            self.earlier_bytes += self.last_part.len();
            self.last_part.shrink_to_fit();
            self.full_parts
                .push_back(std::mem::take(&mut self.last_part));
            self.last_part.reserve_exact(PART_BYTES + PART_BYTES / 4);
        }
        &mut self.last_part
    }

    /// Replaces the first `len` bytes, which one step has written.
    pub(crate) fn replace_head(&mut self, len: usize, head: Vec<u8>) {
        if !self.full_parts.is_empty() {
            self.earlier_bytes = self.earlier_bytes + head.len() - len;
        }
        let first = self.full_parts.front_mut().unwrap_or(&mut self.last_part);
        first.splice(..len, head);
    }

    /// Copies one part. Returns the whole reply after the last.
    pub(crate) fn join(&mut self, budget: &mut Budget) -> CommandResult<Option<Vec<u8>>> {
        if self.earlier_bytes == 0 {
            return Ok(Some(std::mem::take(&mut self.last_part)));
        }
        let missing = self.len() - self.joined.len();
        self.joined
            .try_reserve_exact(missing)
            .map_err(|_| NO_MEMORY)?;
        let Some(part) = self.full_parts.pop_front() else {
            self.joined.append(&mut self.last_part);
            return Ok(Some(std::mem::take(self).joined));
        };
        budget.spend_on_memory(part.len());
        self.joined.extend_from_slice(&part);
        Ok(None)
    }
}
