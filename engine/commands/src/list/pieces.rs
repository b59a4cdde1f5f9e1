//! The pieces of a list that commands touch. Each row names one of these functions.

use super::direction::end;
use super::pop_many::PopMany;
use super::position::Search;
use super::range::Span;
use super::transfer_many::Move;
use super::{index, remove};
use engine::command::args::Args;
use engine::command::bounded_number::non_negative;
use engine::command::error::{CommandError, CommandResult};
use engine::command::number::integer;
use engine::command::value_use::KeyUse;
use engine::value::collection::Collection;
use engine::value::list::{End, List};
use engine::value::piece::Wants;

pub(super) fn none(_: &List, _: &KeyUse<'_>, _: &mut Wants) -> CommandResult {
    Ok(())
}

pub(crate) fn all(list: &List, _: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    list.want_range(0, usize::MAX, wants);
    Ok(())
}

pub(crate) fn all_of_source(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if is_source(key) {
        list.want_range(0, usize::MAX, wants);
    }
    Ok(())
}

pub(super) fn pop_front(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    list.want_pop(End::Front, popped(key.args)?, wants);
    Ok(())
}

pub(super) fn pop_back(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    list.want_pop(End::Back, popped(key.args)?, wants);
    Ok(())
}

pub(super) fn first(list: &List, _: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    list.want_pop(End::Front, 1, wants);
    Ok(())
}

pub(super) fn last(list: &List, _: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    list.want_pop(End::Back, 1, wants);
    Ok(())
}

pub(super) fn last_of_source(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if is_source(key) {
        list.want_pop(End::Back, 1, wants);
    }
    Ok(())
}

pub(super) fn end_of_source(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if is_source(key) {
        list.want_pop(end(key.args.at(3))?, 1, wants);
    }
    Ok(())
}

pub(super) fn pop_many<const NUMKEYS_AT: usize>(
    list: &List,
    key: &KeyUse<'_>,
    wants: &mut Wants,
) -> CommandResult {
    let pop = PopMany::parse(key.args, NUMKEYS_AT)?;
    list.want_pop(pop.end, pop.count, wants);
    Ok(())
}

pub(super) fn moved<const OPTIONS_AT: usize>(
    list: &List,
    key: &KeyUse<'_>,
    wants: &mut Wants,
) -> CommandResult {
    let request = Move::parse(key.args, OPTIONS_AT)?;
    if is_source(key)
        && let Some(count) = request.count_from(list)
    {
        list.want_pop(request.ends.from, count, wants);
    }
    Ok(())
}

pub(super) fn at_index(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    list.want_range(position(list, key.args)?, 1, wants);
    Ok(())
}

pub(super) fn replaced(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    list.want_set(position(list, key.args)?, wants);
    Ok(())
}

pub(super) fn in_range(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    let (from, count) = Span::parse(key.args)?.within(list.len());
    list.want_range(from, count, wants);
    Ok(())
}

pub(super) fn trimmed(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if let (from, count @ 1..) = Span::parse(key.args)?.within(list.len()) {
        list.want_range(from, 1, wants);
        list.want_range(from + count - 1, 1, wants);
    }
    Ok(())
}

pub(super) fn up_to_pivot(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    list.want_search(End::Front, key.args.at(3), 1, usize::MAX, wants);
    Ok(())
}

pub(super) fn removed(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    let (from, most) = remove::parse(key.args)?;
    list.want_search(from, key.args.at(3), most, usize::MAX, wants);
    Ok(())
}

pub(super) fn searched(list: &List, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    let search = Search::parse(key.args)?;
    let (element, rank) = (key.args.at(2), search.last_rank());
    list.want_search(search.from, element, rank, search.max_len, wants);
    Ok(())
}

/// False for the destination, which is only pushed to or replaced.
fn is_source(key: &KeyUse<'_>) -> bool {
    key.at == 1
}

fn popped(args: &Args<'_>) -> Result<usize, CommandError> {
    Ok(args.get(2).map_or(Ok(1), non_negative)? as usize)
}

fn position(list: &List, args: &Args<'_>) -> Result<usize, CommandError> {
    index::within(integer(args.at(2))?, list.len())
}
