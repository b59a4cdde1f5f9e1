//! HyperLogLog commands, which estimate the number of distinct elements. [`engine::hyperloglog`] contains the data structure.

mod add;
mod count;
mod debug;
mod event;
mod merge;

use engine::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[
    &add::PFADD,
    &count::PFCOUNT,
    &merge::PFMERGE,
    &debug::PFDEBUG,
    &debug::PFSELFTEST,
];

#[cfg(test)]
mod tests;
