//! Commands on arrays. All writes are logged as they came.

mod aggregate;
mod arguments;
mod cursor;
mod delete;
mod get;
mod grep;
mod info;
mod scan;
mod set;

use engine::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[
    &aggregate::AROP,
    &cursor::ARINSERT,
    &cursor::ARRING,
    &cursor::ARSEEK,
    &cursor::ARNEXT,
    &cursor::ARLASTITEMS,
    &delete::ARDEL,
    &delete::ARDELRANGE,
    &get::ARGET,
    &get::ARMGET,
    &get::ARGETRANGE,
    &get::ARSCAN,
    &grep::ARGREP,
    &info::ARCOUNT,
    &info::ARLEN,
    &info::ARINFO,
    &set::ARSET,
    &set::ARMSET,
];
