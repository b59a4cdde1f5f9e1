//! Commands of Bloom filters, with the replies of RedisBloom 8.8. [`crate::value::bloom`] contains the data structure.

mod add;
mod chunks;
mod inspect;
mod options;
mod row;

use crate::command::spec::Command;
use crate::command::syntax::Syntax;
use options::Options;

pub(super) const FAMILY: &[&Command] = &[
    &add::RESERVE,
    &add::ADD,
    &add::MADD,
    &add::INSERT,
    &inspect::EXISTS,
    &inspect::MEXISTS,
    &inspect::CARD,
    &inspect::INFO,
    &inspect::DEBUG,
    &chunks::SCANDUMP,
    &chunks::LOADCHUNK,
];

pub(super) const SYNTAX: &[Syntax] = &[
    (&["bf.reserve"], |args, _| {
        Options::of_reserve(args).map(drop)
    }),
    (&["bf.insert"], |args, _| Options::of_insert(args).map(drop)),
];
