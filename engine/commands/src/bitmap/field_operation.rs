//! Operations of BITFIELD: parsing and results.

use super::bit_offset::BitOffset;
use super::field_type::{FieldType, Overflow};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::limits::Limits;

/// Kind of operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Get,
    /// Writes a number and replies with the old one.
    Set(i64, Overflow),
    /// Adds a number and replies with the sum.
    Increment(i64, Overflow),
}

/// One operation on one integer in the string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FieldOperation {
    pub field: FieldType,
    pub offset: BitOffset,
    pub action: Action,
}

impl FieldOperation {
    /// Parses all arguments after the key. Errors: the first error from the left.
    pub(super) fn parse_all(args: &Args<'_>, limits: &Limits) -> Result<Vec<Self>, CommandError> {
        let (mut operations, mut overflow) = (Vec::new(), Overflow::default());
        let mut at = 2;
        while at < args.len() {
            let rest = args.len() - at - 1;
            let writes = args.is(at, "set") || args.is(at, "incrby");
            if args.is(at, "overflow") && rest >= 1 {
                overflow = Overflow::parse(args.at(at + 1))?;
                at += 2;
                continue;
            }
            if !(args.is(at, "get") && rest >= 2 || writes && rest >= 3) {
                return Err(CommandError::SYNTAX);
            }
            let field = FieldType::parse(args.at(at + 1))?;
            let offset = BitOffset::parse_in_fields(args.at(at + 2), field.bits, limits)?;
            let action = if !writes {
                Action::Get
            } else if args.is(at, "set") {
                Action::Set(integer(args.at(at + 3))?, overflow)
            } else {
                Action::Increment(integer(args.at(at + 3))?, overflow)
            };
            operations.push(FieldOperation {
                field,
                offset,
                action,
            });
            at += if writes { 4 } else { 3 };
        }
        Ok(operations)
    }

    /// Length in bytes that the string must have for this operation to write; 0 if it only reads.
    pub(super) fn bytes_needed(&self) -> usize {
        match self.action {
            Action::Get => 0,
            Action::Set(..) | Action::Increment(..) => self.field.last_byte(self.offset) + 1,
        }
    }

    /// The integer's new value and the reply. `None` if the number overflows under `OVERFLOW FAIL`.
    pub(super) fn outcome(&self, bytes: &[u8]) -> Option<(i64, i64)> {
        let old = self.field.read(bytes, self.offset);
        match self.action {
            Action::Get => Some((old, old)),
            Action::Set(number, overflow) => {
                self.field.fit_set(number, overflow).map(|new| (new, old))
            }
            Action::Increment(by, overflow) => self
                .field
                .fit(i128::from(old) + i128::from(by), overflow)
                .map(|new| (new, new)),
        }
    }
}
