//! Commands that run on shards, by family. The `FAMILY` list in each family's `mod.rs` names its commands.

pub mod arguments;
pub(crate) mod array;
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
mod keyed;
pub mod keyspace_admin;
mod lending;
mod list;
pub mod search;
pub(crate) mod series;
mod set;
mod sketches;
pub mod sorted_set;
mod stored_result;
mod stream;
mod string;
mod throttle;
pub(crate) mod vector_set;

use crate::command::head::checked;
use crate::command::spec::Command;

/// All commands that run on shards.
pub fn families() -> impl Iterator<Item = &'static Command> {
    const FAMILIES: &[&[&Command]] = checked(&[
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
        array::FAMILY,
        sketches::FAMILY,
        series::FAMILY,
        throttle::FAMILY,
        search::FAMILY,
        vector_set::FAMILY,
        keyspace_admin::FAMILY,
    ]);
    FAMILIES.iter().copied().flatten().copied()
}
