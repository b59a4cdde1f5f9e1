//! Writes the types whose clones share their pages. Each has one function, which writes the part at a cursor and returns the next cursor.
//! The first one is 0, and a part has a few KiB.

use engine::value::Contents;
use engine::value::paged::Paged;
use engine::value::piece::Copies;

use super::module::{bloom, series, sketches};
use super::{Writer, array};

/// Invariant: no copy is lacking at the cursor of an array or sketch.
fn write_part(
    contents: &Contents,
    cursor: u64,
    copies: &mut Copies,
    writer: &mut Writer<'_>,
) -> Option<u64> {
    match contents {
        Contents::Bloom(chain) => bloom::write_part(chain, cursor, copies, writer),
        Contents::Cuckoo(filter) => sketches::write_cuckoo(filter, cursor, copies, writer),
        Contents::CountMin(sketch) => sketches::write_count_min(sketch, cursor, copies, writer),
        Contents::TopK(top) => sketches::write_top_k(top, cursor, copies, writer),
        Contents::TDigest(digest) => sketches::write_t_digest(digest, cursor, writer),
        Contents::Series(series) => series::write_part(series, cursor, writer),
        Contents::Array(array) => array::write_part(array, cursor, copies, writer),
    }
}

pub(super) fn write(contents: &Contents, writer: &mut Writer<'_>) {
    let mut cursor = 0;
    while let Some(next) = write_part(contents, cursor, &mut Copies::default(), writer) {
        cursor = next;
    }
}

/// Writes the next part of the point-in-time read. Returns true if more follow.
pub(super) fn write_some(value: &mut Paged, copies: &mut Copies, writer: &mut Writer<'_>) -> bool {
    let Some(past) = value.past() else {
        return false;
    };
    let Some(next) = write_part(&past.contents, past.cursor, copies, writer) else {
        value.drop_past();
        return false;
    };
    past.cursor = next;
    true
}
