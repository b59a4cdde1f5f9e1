//! The sketches of RedisBloom. Fields are numbers, unless marked as `f64` or `s` for a string.
//!
//! ```text
//! MBbloomCF 4  tables | buckets | items | deletions | bucket size | iterations | expansion | (buckets | s slots) ..
//! CMSk-TYPE 0  width | depth | total | s counters
//! CMSk-TYPE 1  the same with the bytes of a counter, 1, 2, 4 or 8; only read
//! TopK-TYPE 0  k | width | depth | f64 decay | s cells | s k places | k times s item, with a final NUL
//!   place      six u32, LE: fingerprint, length of the item, two without meaning, count, padding
//! TDIS-TYPE 0  f64 compression | f64 min | f64 max | capacity | n | unmerged | joins | f64 weight | f64 unmerged weight
//!              | n times f64 mean | n times f64 weight
//!   appendix   AUX | "darter-unmerged" | string of: settled centroids, as a length | (mean, weight: f64, LE) ..
//! ```
//!
//! The padding of the first place holds [`TopK::draws`]. RedisBloom ignores it.
//!
//! RedisBloom's form of a t-digest holds only joined centroids. A replica that went on from those would drift from its primary, so
//! an appendix after the end of the value has the centroids as they are, if any is not joined yet. Other servers ignore it.
//!
//! The cursor of a writer counts the bytes of cells that are written. For a top-k list it goes on with the places, and then the items.

#[cfg(test)]
mod tests;

use engine::value::piece::Copies;
use engine::value::sketches::{
    Centroid, CountMin, Cuckoo, CuckooHeader, DigestHeader, Grid, Leader, Sketch, TDigest, TopK,
};

use super::cells::{Form, Packing, read_cells, write_cells};
use super::{END, Fault, FaultKind, Field, Reader, STRING, Writer, expect_field, read_fields};
use super::{read_double, read_number, read_string, write_double, write_number, write_string};

pub(super) const CUCKOO: u64 = 0x3016_e5a2_8982_1400;
pub(super) const COUNT_MIN: u64 = 0x08c4_a4f9_360f_1000;
pub(super) const TOP_K: u64 = 0x4e8a_4af9_360f_1000;
pub(super) const T_DIGEST: u64 = 0x4c32_12f9_360f_1000;

/// The start of the appendix of a t-digest.
const UNMERGED: &[u8] = b"\xfa\x0fdarter-unmerged";

const PLACE_BYTES: usize = 24;
/// Bytes of a centroid: two doubles, each after the kind of its field.
const CENTROID_BYTES: usize = 18;

fn write_numbers(numbers: &[u64], writer: &mut Writer<'_>) {
    numbers
        .iter()
        .for_each(|number| write_number(*number, writer));
}

fn begin_string(len: usize, writer: &mut Writer<'_>) {
    writer.number(STRING);
    writer.number(len as u64);
}

pub(super) fn continue_or_end(next: usize, end: usize, writer: &mut Writer<'_>) -> Option<u64> {
    if next < end {
        return Some(next as u64);
    }
    writer.number(END);
    None
}

fn require(is_valid: bool, reader: &Reader<'_>) -> Result<(), Fault> {
    is_valid
        .then_some(())
        .ok_or(reader.fault(FaultKind::Module))
}

fn read_narrow<T: TryFrom<u64>>(reader: &mut Reader<'_>) -> Result<T, Fault> {
    T::try_from(read_number(reader)?).map_err(|_| reader.fault(FaultKind::Module))
}

fn read_grid(reader: &mut Reader<'_>) -> Result<Grid, Fault> {
    Ok(Grid {
        width: read_narrow(reader)?,
        depth: read_narrow(reader)?,
    })
}

pub(in crate::rdb::values) fn write_cuckoo(
    filter: &Cuckoo,
    cursor: u64,
    copies: &mut Copies,
    writer: &mut Writer<'_>,
) -> Option<u64> {
    let header = filter.header();
    let at = cursor as usize;
    if at == 0 {
        writer.number(CUCKOO | 4);
        write_numbers(
            &[
                header.tables.into(),
                header.buckets,
                header.items,
                header.deletions,
            ],
            writer,
        );
        write_numbers(
            &[
                header.bucket_size.into(),
                header.iterations.into(),
                header.expansion.into(),
            ],
            writer,
        );
    }
    let table = filter.table_around(at).expect("the cursor is a slot");
    if at == table.start {
        write_number(table.len() as u64 / u64::from(header.bucket_size), writer);
    }
    let next = write_cells(filter.cells(), table, at, Packing::Counters, copies, writer);
    continue_or_end(next, filter.cells().len(), writer)
}

pub(super) fn read_cuckoo(form: Form, reader: &mut Reader<'_>) -> Result<Cuckoo, Fault> {
    let header = CuckooHeader {
        tables: read_narrow(reader)?,
        buckets: read_number(reader)?,
        items: read_number(reader)?,
        deletions: read_number(reader)?,
        bucket_size: read_narrow(reader)?,
        iterations: read_narrow(reader)?,
        expansion: read_narrow(reader)?,
    };
    let mut filter = Cuckoo::new(header).ok_or(reader.fault(FaultKind::Module))?;
    let mut at = 0;
    while let Some(table) = filter.table_around(at) {
        at = table.end;
        let buckets = table.len() as u64 / u64::from(header.bucket_size);
        require(read_number(reader)? == buckets, reader)?;
        read_cells(table, filter.cells_mut(), form, reader)?;
    }
    Ok(filter)
}

pub(in crate::rdb::values) fn write_count_min(
    sketch: &CountMin,
    cursor: u64,
    copies: &mut Copies,
    writer: &mut Writer<'_>,
) -> Option<u64> {
    if cursor == 0 {
        let Grid { width, depth } = sketch.grid();
        writer.number(COUNT_MIN);
        write_numbers(&[width.into(), depth.into(), sketch.total], writer);
    }
    let cells = sketch.cells();
    let next = write_cells(
        cells,
        0..cells.len(),
        cursor as usize,
        Packing::Counters,
        copies,
        writer,
    );
    continue_or_end(next, cells.len(), writer)
}

pub(super) fn read_count_min(form: Form, reader: &mut Reader<'_>) -> Result<CountMin, Fault> {
    let mut sketch = CountMin::new(read_grid(reader)?).ok_or(reader.fault(FaultKind::Module))?;
    sketch.total = read_number(reader)?;
    read_cells(0..sketch.cells().len(), sketch.cells_mut(), form, reader)?;
    Ok(sketch)
}

/// Reads encoding 1 with its end. No manual says where the size of a counter stands, so it follows from the length of the counters.
/// They become 4 bytes wide, which they must fit.
pub(super) fn read_count_min_with_cell_size(reader: &mut Reader<'_>) -> Result<CountMin, Fault> {
    let grid = read_grid(reader)?;
    let fault = reader.fault(FaultKind::Module);
    let fields = read_fields(reader)?;
    let ([
        Field::Number(one),
        Field::Number(other),
        Field::String(counters),
    ]
    | [
        Field::Number(one),
        Field::String(counters),
        Field::Number(other),
    ]) = &fields[..]
    else {
        return Err(fault);
    };
    let cell_count = u64::from(grid.width) * u64::from(grid.depth);
    let is_cell_size = |size: u64| {
        matches!(size, 1 | 2 | 4 | 8) && cell_count.checked_mul(size) == Some(counters.len() as u64)
    };
    let (cell_size, total) = match (*one, *other) {
        (total, size) if is_cell_size(size) => (size as usize, total),
        (size, total) if is_cell_size(size) => (size as usize, total),
        _ => return Err(fault),
    };
    let mut sketch = CountMin::new(grid).ok_or(fault)?;
    sketch.total = total;
    let mut widened = Vec::new();
    for counter in counters.chunks(cell_size) {
        let mut bytes = [0; 8];
        bytes[..cell_size].copy_from_slice(counter);
        let count = u32::try_from(u64::from_le_bytes(bytes)).map_err(|_| fault)?;
        widened.extend(count.to_le_bytes());
    }
    sketch.cells_mut().write(0, &widened);
    Ok(sketch)
}

pub(in crate::rdb::values) fn write_top_k(
    top: &TopK,
    cursor: u64,
    copies: &mut Copies,
    writer: &mut Writer<'_>,
) -> Option<u64> {
    let at = cursor as usize;
    let first_place = top.cells().len();
    let first_item = first_place + top.k();
    if at == 0 {
        let Grid { width, depth } = top.grid();
        writer.number(TOP_K);
        write_numbers(&[top.k() as u64, width.into(), depth.into()], writer);
        write_double(top.decay(), writer);
    }
    if at < first_place {
        return Some(write_cells(
            top.cells(),
            0..first_place,
            at,
            Packing::Counters,
            copies,
            writer,
        ) as u64);
    }
    if at < first_item {
        let mut padding = 0;
        if at == first_place {
            begin_string(top.k() * PLACE_BYTES, writer);
            padding = top.draws;
        }
        let leader = top.leader(at - first_place);
        let place = [
            leader.fingerprint,
            leader.name().len() as u32,
            0,
            0,
            leader.count,
            padding,
        ];
        writer.raw(place.map(u32::to_le_bytes).as_flattened());
    } else {
        write_string(
            &[top.leader(at - first_item).name(), b"\0"].concat(),
            writer,
        );
    }
    continue_or_end(at + 1, first_item + top.k(), writer)
}

pub(super) fn read_top_k(form: Form, reader: &mut Reader<'_>) -> Result<TopK, Fault> {
    let top = TopK::new(
        read_narrow(reader)?,
        read_grid(reader)?,
        read_double(reader)?,
    );
    let mut top = top.ok_or(reader.fault(FaultKind::Module))?;
    read_cells(0..top.cells().len(), top.cells_mut(), form, reader)?;
    let places = read_string(reader)?;
    require(places.len() == top.k() * PLACE_BYTES, reader)?;
    let numbers = places.as_chunks::<4>().0;
    for (place, fields) in numbers.as_chunks::<6>().0.iter().enumerate() {
        // The length can't be checked, as RedisBloom stores an item only up to its first NUL.
        let [fingerprint, _, _, _, count, padding] = fields.map(u32::from_le_bytes);
        if place == 0 {
            top.draws = padding;
        }
        let stored = read_string(reader)?;
        let item = stored
            .strip_suffix(b"\0")
            .ok_or(reader.fault(FaultKind::Module))?;
        let is_vacant = fingerprint == 0 && count == 0 && item.is_empty();
        if !is_vacant {
            top.restore_leader(
                place,
                Leader {
                    fingerprint,
                    count,
                    item: Some(item.into()),
                },
            );
        }
    }
    Ok(top)
}

/// Writes the digest as one part, since each further part would have to sort it again.
pub(in crate::rdb::values) fn write_t_digest(
    digest: &TDigest,
    _: u64,
    writer: &mut Writer<'_>,
) -> Option<u64> {
    let header = digest.header();
    let actual = digest.centroids_from(0);
    let centroids = digest.joined();
    writer.number(T_DIGEST);
    for number in [digest.compression().into(), header.min, header.max] {
        write_double(number, writer);
    }
    write_numbers(
        &[
            digest.capacity() as u64,
            centroids.len() as u64,
            0,
            header.joins,
        ],
        writer,
    );
    write_double(header.weight, writer);
    write_double(0.0, writer);
    for centroid in &centroids {
        write_double(centroid.mean, writer);
    }
    for centroid in &centroids {
        write_double(centroid.weight, writer);
    }
    writer.number(END);
    if actual.len() > digest.settled() || actual != centroids {
        let mut appendix = Vec::new();
        Writer::new(&mut appendix, writer.version(), false).number(digest.settled() as u64);
        for Centroid { mean, weight } in actual {
            appendix.extend_from_slice([mean, weight].map(f64::to_le_bytes).as_flattened());
        }
        writer.raw(UNMERGED);
        writer.string(&appendix);
    }
    None
}

/// Skips the appendix of a module's value in a file, if there is one. At least the end of the file follows a value.
pub(in crate::rdb::values) fn skip_appendix(reader: &mut Reader<'_>) -> Result<(), Fault> {
    if reader.skip_prefix(UNMERGED)? {
        reader.skip_string()?;
    }
    Ok(())
}

fn with_appendix(digest: &TDigest, appendix: &[u8]) -> Option<TDigest> {
    let mut reader = Reader::new(appendix);
    let settled = reader.number().ok()? as usize;
    let mut centroids = Vec::new();
    while reader.left() > 0 {
        centroids.push(Centroid {
            mean: f64::from_le_bytes(reader.array().ok()?),
            weight: f64::from_le_bytes(reader.array().ok()?),
        });
    }
    TDigest::restored(digest.compression(), digest.header(), &centroids, settled)
}

/// Also reads the end of the value, which precedes the appendix.
pub(super) fn read_t_digest(reader: &mut Reader<'_>) -> Result<TDigest, Fault> {
    let digest = read_joined_digest(reader)?;
    expect_field(END, reader)?;
    if reader.left() < UNMERGED.len() || !reader.skip_prefix(UNMERGED)? {
        return Ok(digest);
    }
    with_appendix(&digest, &reader.string()?).ok_or(reader.fault(FaultKind::Module))
}

fn read_joined_digest(reader: &mut Reader<'_>) -> Result<TDigest, Fault> {
    let compression = read_double(reader)?;
    let min = read_double(reader)?;
    let max = read_double(reader)?;
    let capacity = read_number(reader)?;
    let count: u32 = read_narrow(reader)?;
    let unmerged = read_number(reader)?;
    let joins = read_number(reader)?;
    let weight = read_double(reader)? + read_double(reader)?;
    let mut centroids = Vec::with_capacity((count as usize).min(reader.left() / CENTROID_BYTES));
    for _ in 0..count {
        centroids.push(Centroid {
            mean: read_double(reader)?,
            weight: 0.0,
        });
    }
    for centroid in &mut centroids {
        centroid.weight = read_double(reader)?;
    }
    if unmerged > 0 {
        // RedisBloom does not store the centroid of an only observation, but the minimum reveals it.
        require(unmerged == 1 && count == 0, reader)?;
        centroids.push(Centroid { mean: min, weight });
    }
    TDigest::restored(
        compression as u32,
        DigestHeader {
            min,
            max,
            weight,
            joins,
        },
        &centroids,
        centroids.len(),
    )
    .filter(|digest| {
        f64::from(digest.compression()) == compression && digest.capacity() as u64 == capacity
    })
    .ok_or(reader.fault(FaultKind::Module))
}
