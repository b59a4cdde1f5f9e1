//! Commands that run on shards, by family. The `FAMILY` list in each family's `mod.rs` names its commands.

mod bitmap;
mod bloom;
#[cfg(test)]
mod changes;
#[cfg(test)]
pub(crate) mod driver;
mod element;
pub mod generic;
mod geo;
mod hash;
mod hyperloglog;
mod json;
pub mod keyspace_admin;
mod lending;
mod list;
mod pieces;
mod set;
pub mod sorted_set;
mod stored_result;
mod stream;
mod string;

pub(crate) use pieces::{may_touch_pieces, wanted_pieces};

use crate::command::spec::Command;
use crate::command::syntax::Syntax;

/// All commands that run on shards.
pub fn families() -> impl Iterator<Item = &'static Command> {
    let families = [
        string::FAMILY,
        bitmap::FAMILY,
        hyperloglog::FAMILY,
        set::FAMILY,
        hash::FAMILY,
        geo::FAMILY,
        sorted_set::FAMILY,
        stream::FAMILY,
        generic::FAMILY,
        list::FAMILY,
        json::FAMILY,
        bloom::FAMILY,
        keyspace_admin::FAMILY,
    ];
    families.into_iter().flatten().copied()
}

/// The checks of all writes that take options, or whose arguments have limits.
pub fn syntax() -> impl Iterator<Item = Syntax> {
    let families = [
        string::SYNTAX,
        bitmap::SYNTAX,
        set::SYNTAX,
        hash::SYNTAX,
        geo::SYNTAX,
        sorted_set::SYNTAX,
        stream::SYNTAX,
        generic::SYNTAX,
        list::SYNTAX,
        json::SYNTAX,
        bloom::SYNTAX,
        keyspace_admin::SYNTAX,
    ];
    families.into_iter().flatten().copied()
}
