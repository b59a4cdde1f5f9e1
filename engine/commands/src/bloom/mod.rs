//! Commands of Bloom filters, with the replies of RedisBloom 8.8. [`engine::value::bloom`] contains the data structure.

mod add;
mod chunks;
mod inspect;
mod options;
mod row;

use engine::command::spec::Command;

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
