//! Sorted set commands.

mod add;
mod blocking_pop;
pub(crate) mod bounds;
mod cardinality;
mod combination;
mod combine;
mod count;
pub(crate) mod multi_pop;
pub(crate) mod pop;
mod random_member;
mod range;
mod range_query;
mod range_store;
mod rank;
mod remove;
mod remove_range;
mod reply;
mod scan;
mod score;
mod source;

#[cfg(test)]
mod tests;

use engine::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[
    &add::ZADD,
    &add::ZINCRBY,
    &remove::ZREM,
    &cardinality::ZCARD,
    &score::ZSCORE,
    &score::ZMSCORE,
    &rank::ZRANK,
    &rank::ZREVRANK,
    &range::ZRANGE,
    &range::ZREVRANGE,
    &range::ZRANGEBYSCORE,
    &range::ZREVRANGEBYSCORE,
    &range::ZRANGEBYLEX,
    &range::ZREVRANGEBYLEX,
    &range_store::ZRANGESTORE,
    &count::ZCOUNT,
    &count::ZLEXCOUNT,
    &remove_range::ZREMRANGEBYRANK,
    &remove_range::ZREMRANGEBYSCORE,
    &remove_range::ZREMRANGEBYLEX,
    &pop::ZPOPMIN,
    &pop::ZPOPMAX,
    &multi_pop::ZMPOP,
    &blocking_pop::BZPOPMIN,
    &blocking_pop::BZPOPMAX,
    &blocking_pop::BZMPOP,
    &random_member::ZRANDMEMBER,
    &scan::ZSCAN,
    &combine::ZUNION,
    &combine::ZINTER,
    &combine::ZDIFF,
    &combine::ZUNIONSTORE,
    &combine::ZINTERSTORE,
    &combine::ZDIFFSTORE,
    &combine::ZINTERCARD,
];
