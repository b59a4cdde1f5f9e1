//! String commands. A string that spells an integer is stored as one.

mod append;
mod bounded_increment;
mod comparison;
mod delete;
pub(super) mod expiry_option;
mod float;
mod get;
mod get_expire;
mod increment;
mod lcs;
mod many;
mod many_expiring;
mod range;
mod set;
mod set_options;
pub(super) mod stored;

use engine::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[
    &get::GET,
    &get::STRLEN,
    &get::GETDEL,
    &get_expire::GETEX,
    &set::SET,
    &set::SETNX,
    &set::SETEX,
    &set::PSETEX,
    &set::GETSET,
    &many::MGET,
    &many::MSET,
    &many::MSETNX,
    &append::APPEND,
    &range::SETRANGE,
    &range::GETRANGE,
    &range::SUBSTR,
    &increment::INCR,
    &increment::DECR,
    &increment::INCRBY,
    &increment::DECRBY,
    &float::INCRBYFLOAT,
    &lcs::LCS,
    &comparison::DIGEST,
    &delete::DELEX,
    &delete::DELIFEQ,
    &many_expiring::MSETEX,
    &bounded_increment::INCREX,
];

#[cfg(test)]
mod tests;
