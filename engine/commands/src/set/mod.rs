//! Set commands.

mod cardinality;
mod combine;
mod difference;
mod intersection;
mod membership;
mod move_member;
mod pop;
mod random_member;
mod scan;

#[cfg(test)]
mod tests;
mod union;
mod update;

use engine::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[
    &update::SADD,
    &update::SREM,
    &membership::SISMEMBER,
    &membership::SMISMEMBER,
    &membership::SCARD,
    &membership::SMEMBERS,
    &pop::SPOP,
    &random_member::SRANDMEMBER,
    &move_member::SMOVE,
    &intersection::SINTER,
    &cardinality::SINTERCARD,
    &intersection::SINTERSTORE,
    &union::SUNION,
    &cardinality::SUNIONCARD,
    &union::SUNIONSTORE,
    &difference::SDIFF,
    &cardinality::SDIFFCARD,
    &difference::SDIFFSTORE,
    &scan::SSCAN,
];
