//! The [pieces](crate::value::piece) of a list or stream that a command touches.

use data::limits::Limits;

use super::{list, stream};
use crate::command::args::Args;
use crate::command::flags::Acl;
use crate::command::spec::Command;
use crate::value::ValueRef;
use crate::value::piece::Wants;

/// False for a command that never looks into a list or stream. It may move, copy or delete one.
pub(crate) fn may_touch_pieces(row: &Command) -> bool {
    is_for(row, Acl::LIST.union(Acl::STREAM))
}

fn is_for(row: &Command, types: Acl) -> bool {
    row.acl.intersects(types) || row.name == "dump"
}

/// The pieces that a command lacks of `value`, whose key is its word `at`.
pub(crate) fn wanted_pieces(
    row: &Command,
    args: &Args<'_>,
    at: usize,
    value: ValueRef<'_>,
    limits: &Limits,
) -> Wants {
    let mut wants = Wants::default();
    // A command with wrong arguments touches nothing, and reports them by itself.
    let _ = match value {
        ValueRef::List(list) if is_for(row, Acl::LIST) => {
            list::pieces::want(row.name, args, at, list, &mut wants)
        }
        ValueRef::Stream(stream) if is_for(row, Acl::STREAM) => {
            stream::pieces::want(row.name, args, at, stream, limits, &mut wants)
        }
        _ => Ok(()),
    };
    wants
}
