//! The pieces of a list that each command touches. By default these are all.

use super::direction::end;
use super::pop_many::PopMany;
use super::position::Search;
use super::range::Span;
use super::{index, remove};
use crate::command::args::Args;
use crate::command::bounded_number::non_negative;
use crate::command::error::CommandError;
use crate::command::number::integer;
use crate::value::collection::Collection;
use crate::value::list::{End, List};
use crate::value::piece::Wants;

/// Names those of `list`, whose key is the word `at`.
pub(in crate::commands) fn want(
    command: &str,
    args: &Args<'_>,
    at: usize,
    list: &List,
    wants: &mut Wants,
) -> Result<(), CommandError> {
    let popped = || {
        args.get(2)
            .map_or(Ok(1), non_negative)
            .map(|count| count as usize)
    };
    let index = || index::within(integer(args.at(2))?, list.len());
    match command {
        "lpush" | "rpush" | "lpushx" | "rpushx" | "llen" => {}
        "lmove" | "blmove" | "rpoplpush" | "brpoplpush" | "sort" if at > 1 => {}
        "lpop" => list.want_pop(End::Front, popped()?, wants),
        "rpop" => list.want_pop(End::Back, popped()?, wants),
        "blpop" => list.want_pop(End::Front, 1, wants),
        "brpop" | "rpoplpush" | "brpoplpush" => list.want_pop(End::Back, 1, wants),
        "lmove" | "blmove" => list.want_pop(end(args.at(3))?, 1, wants),
        "lmpop" | "blmpop" => {
            let pop = PopMany::parse(args, 1 + usize::from(command == "blmpop"))?;
            list.want_pop(pop.end, pop.count, wants);
        }
        "lindex" => list.want_range(index()?, 1, wants),
        "lset" => list.want_set(index()?, wants),
        "lrange" => {
            let (from, count) = Span::parse(args)?.within(list.len());
            list.want_range(from, count, wants);
        }
        "ltrim" => {
            if let (from, count @ 1..) = Span::parse(args)?.within(list.len()) {
                list.want_range(from, 1, wants);
                list.want_range(from + count - 1, 1, wants);
            }
        }
        "linsert" => list.want_search(End::Front, args.at(3), 1, usize::MAX, wants),
        "lrem" => {
            let (from, most) = remove::parse(args)?;
            list.want_search(from, args.at(3), most, usize::MAX, wants);
        }
        "lpos" => {
            let search = Search::parse(args)?;
            list.want_search(
                search.from,
                args.at(2),
                search.last_rank(),
                search.max_len,
                wants,
            );
        }
        _ => list.want_range(0, usize::MAX, wants),
    }
    Ok(())
}
