//! List commands.
//!
//! [`transfer`] and [`pop_many`] contain what blocking commands share with their non-blocking variants.

mod blocking_pop;
mod blocking_transfer;
mod direction;
mod index;
mod insert;
mod length;
pub(super) mod pieces;
mod pop;
pub(crate) mod pop_many;
mod position;
mod push;
mod range;
mod remove;
pub(crate) mod transfer;
mod transfer_many;

use engine::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[
    &push::LPUSH,
    &push::RPUSH,
    &push::LPUSHX,
    &push::RPUSHX,
    &pop::LPOP,
    &pop::RPOP,
    &length::LLEN,
    &index::LINDEX,
    &index::LSET,
    &insert::LINSERT,
    &range::LRANGE,
    &range::LTRIM,
    &remove::LREM,
    &position::LPOS,
    &transfer::LMOVE,
    &transfer::RPOPLPUSH,
    &pop_many::LMPOP,
    &blocking_pop::BLPOP,
    &blocking_pop::BRPOP,
    &blocking_pop::BLMPOP,
    &blocking_transfer::BLMOVE,
    &blocking_transfer::BRPOPLPUSH,
    &transfer_many::LMOVEM,
    &transfer_many::BLMOVEM,
];

#[cfg(test)]
mod tests;
