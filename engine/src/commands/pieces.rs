//! The [pieces](crate::value::piece) of a list, stream or time series that a command touches.

use super::{list, series, stream};
use crate::command::spec::Command;
use crate::command::value_use::{KeyUse, Needs};
use crate::value::ValueRef;
use crate::value::collection::Variant;
use crate::value::piece::Wants;
use crate::value::series::Series;

/// False for a command that never looks into a list or stream. It may move, copy or delete one.
pub(crate) fn may_touch_pieces(row: &Command) -> bool {
    matches!(
        row.needs(),
        Needs::List(_) | Needs::Stream(_) | Needs::Series(_) | Needs::Everything
    )
}

/// The pieces that a command lacks of the `value` of one of its keys.
pub(crate) fn wanted_pieces(row: &Command, key: &KeyUse<'_>, value: ValueRef<'_>) -> Wants {
    let mut wants = Wants::default();
    // A command with wrong arguments touches nothing, and reports them by itself.
    let _ = match (row.needs(), value) {
        (Needs::List(want), ValueRef::List(list)) => want(list, key, &mut wants),
        (Needs::Stream(want), ValueRef::Stream(stream)) => want(stream, key, &mut wants),
        (Needs::Everything, ValueRef::List(list)) => list::pieces::all(list, key, &mut wants),
        (Needs::Everything, ValueRef::Stream(stream)) => {
            stream::pieces::all(stream, key, &mut wants)
        }
        (Needs::Series(want), _) => {
            Series::of(value).map_or(Ok(()), |series| want(series, key, &mut wants))
        }
        (Needs::Everything, _) => Series::of(value).map_or(Ok(()), |series| {
            series::pieces::all(series, key, &mut wants)
        }),
        _ => Ok(()),
    };
    wants
}
