//! String commands. A string that spells an integer is stored as one.

mod append;
mod expiry_option;
mod float;
mod get;
mod get_expire;
mod increment;
mod lcs;
mod many;
mod range;
mod set;
mod set_options;
pub(super) mod stored;

use crate::command::spec::Command;
use crate::command::syntax::Syntax;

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
];

pub(super) const SYNTAX: &[Syntax] =
    &[set::SYNTAX, get_expire::SYNTAX, many::SYNTAX, range::SYNTAX];

#[cfg(test)]
mod tests;
