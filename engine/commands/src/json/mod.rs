//! JSON commands, with the replies of RedisJSON 8.8. [`engine::value::json`] contains documents and paths.
//!
//! A path that begins with `$` gets an array with an element for each match, null where the type does not fit. A legacy path
//! gets one reply: a read that of the first match, a write that of the last fitting one.
//!
//! A write from a primary or an AOF has the meaning of the module that recorded it.

mod access;
mod array;
mod delete;
mod edit;
mod effects;
mod format;
mod get;
mod inspect;
mod row;
mod scalar;
mod set;

use engine::command::spec::Command;

pub(super) const FAMILY: &[&Command] = &[
    &set::SET,
    &set::MSET,
    &set::MERGE,
    &get::GET,
    &get::MGET,
    &delete::DEL,
    &delete::FORGET,
    &delete::CLEAR,
    &scalar::NUMINCRBY,
    &scalar::NUMMULTBY,
    &scalar::NUMPOWBY,
    &scalar::TOGGLE,
    &scalar::STRAPPEND,
    &array::ARRAPPEND,
    &array::ARRINSERT,
    &array::ARRPOP,
    &array::ARRTRIM,
    &inspect::TYPE,
    &inspect::STRLEN,
    &inspect::ARRLEN,
    &inspect::ARRINDEX,
    &inspect::OBJLEN,
    &inspect::OBJKEYS,
    &inspect::RESP,
    &inspect::DEBUG,
];
