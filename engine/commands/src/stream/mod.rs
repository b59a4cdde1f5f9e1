//! Stream commands.

mod acknowledge;
mod add;
mod auto_claim;
mod claim;
mod delete;
mod delete_referenced;
mod entry_reply;
mod facts;
mod group;
mod id_argument;
mod idempotence;
mod info;
mod info_full;
mod length;
mod pending;
pub(super) mod pieces;
mod propagation;
mod range;
mod read;
mod read_caps;
mod read_group;
mod read_options;
mod references;
mod release;
mod set_id;

#[cfg(test)]
mod tests;
mod trim;
mod trim_option;

use engine::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[
    &add::XADD,
    &trim::XTRIM,
    &delete::XDEL,
    &length::XLEN,
    &range::XRANGE,
    &range::XREVRANGE,
    &read::XREAD,
    &read_group::XREADGROUP,
    &acknowledge::XACK,
    &claim::XCLAIM,
    &auto_claim::XAUTOCLAIM,
    &pending::XPENDING,
    &group::XGROUP,
    &info::XINFO,
    &set_id::XSETID,
    &delete_referenced::XDELEX,
    &delete_referenced::XACKDEL,
    &release::XNACK,
    &idempotence::XCFGSET,
    &idempotence::XIDMPRECORD,
];
