//! Ranges of ZRANGE, ZRANGESTORE and their older variants: by rank, score or member, in either direction, with `LIMIT`.

use super::bounds::{lex_range, rank_range, score_range};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::value::collection::Collection;
use engine::value::sorted_set::{LexRange, ScoreRange, SortedSet, Walk};
use std::ops::Range;

const LIMIT_BY_RANK: CommandError = CommandError::new(
    "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
);
const SCORES_BY_LEX: CommandError =
    CommandError::new("ERR syntax error, WITHSCORES not supported in combination with BYLEX");

/// Property that the ends of the range refer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    Rank,
    Score,
    Lex,
}

/// Syntax of a particular command: the arguments it accepts.
#[derive(Clone, Copy)]
pub(super) struct Grammar {
    /// Index of the range's first end; the second one follows it.
    pub(super) ends: usize,
    /// Fixed order of the command; `None` if `BYSCORE` and `BYLEX` select it.
    pub(super) order: Option<Order>,
    /// Fixed direction of the command, true for descending; `None` if `REV` selects it.
    pub(super) is_reverse: Option<bool>,
    /// True if the command accepts `WITHSCORES`.
    pub(super) may_show_scores: bool,
}

#[derive(Clone, Copy)]
enum Ends<'a> {
    Rank(i64, i64),
    Score(ScoreRange),
    Lex(LexRange<'a>),
}

/// A parsed range with its options.
#[derive(Clone, Copy)]
pub(super) struct RangeQuery<'a> {
    ends: Ends<'a>,
    is_reverse: bool,
    offset: i64,
    /// Maximum number of members; negative for no limit.
    limit: i64,
    /// `WITHSCORES`.
    pub(super) with_scores: bool,
}

impl<'a> RangeQuery<'a> {
    pub(super) fn parse(args: &Args<'a>, grammar: Grammar) -> Result<Self, CommandError> {
        let (mut order, mut is_reverse) = (grammar.order, grammar.is_reverse);
        let (mut offset, mut limit, mut with_scores) = (0, -1, false);
        let mut at = grammar.ends + 2;
        while at < args.len() {
            if grammar.may_show_scores && args.is(at, "withscores") {
                with_scores = true;
            } else if args.is(at, "limit") && at + 2 < args.len() {
                offset = integer(args.at(at + 1))?;
                limit = integer(args.at(at + 2))?;
                at += 2;
            } else if is_reverse.is_none() && args.is(at, "rev") {
                is_reverse = Some(true);
            } else if order.is_none() && args.is(at, "bylex") {
                order = Some(Order::Lex);
            } else if order.is_none() && args.is(at, "byscore") {
                order = Some(Order::Score);
            } else {
                return Err(CommandError::SYNTAX);
            }
            at += 1;
        }
        let order = order.unwrap_or(Order::Rank);
        let is_reverse = is_reverse.unwrap_or(false);
        if limit != -1 && order == Order::Rank {
            return Err(LIMIT_BY_RANK);
        }
        if with_scores && order == Order::Lex {
            return Err(SCORES_BY_LEX);
        }
        Ok(RangeQuery {
            ends: Ends::parse(args, grammar.ends, order, is_reverse)?,
            is_reverse,
            offset,
            limit,
            with_scores,
        })
    }

    /// Ranks of the selected members.
    fn ranks(&self, set: &SortedSet) -> Range<usize> {
        let ranks = match &self.ends {
            Ends::Rank(start, stop) => {
                let ranks = rank_range(*start, *stop, set.len());
                return if self.is_reverse {
                    set.len() - ranks.end..set.len() - ranks.start
                } else {
                    ranks
                };
            }
            Ends::Score(range) => set.ranks_by_score(range),
            Ends::Lex(range) => set.ranks_by_lex(range),
        };
        // A negative offset selects nothing, as in Redis.
        let skipped = usize::try_from(self.offset).unwrap_or(usize::MAX);
        let skipped = skipped.min(ranks.len());
        let count = usize::try_from(self.limit).unwrap_or(usize::MAX);
        let count = count.min(ranks.len() - skipped);
        if self.is_reverse {
            let end = ranks.end - skipped;
            end - count..end
        } else {
            let start = ranks.start + skipped;
            start..start + count
        }
    }

    /// Selected members, in the requested direction.
    pub(super) fn walk<'s>(&self, set: &'s SortedSet) -> Walk<'s> {
        let ranks = self.ranks(set);
        if self.is_reverse {
            set.walk_back(ranks)
        } else {
            set.walk(ranks)
        }
    }
}

impl<'a> Ends<'a> {
    /// Parses the ends. With a descending range of scores or members, the maximum comes first.
    fn parse(
        args: &Args<'a>,
        at: usize,
        order: Order,
        is_reverse: bool,
    ) -> Result<Self, CommandError> {
        let (first, second) = (args.at(at), args.at(at + 1));
        let (min, max) = if is_reverse {
            (second, first)
        } else {
            (first, second)
        };
        Ok(match order {
            Order::Rank => Ends::Rank(integer(first)?, integer(second)?),
            Order::Score => Ends::Score(score_range(min, max)?),
            Order::Lex => Ends::Lex(lex_range(min, max)?),
        })
    }
}
