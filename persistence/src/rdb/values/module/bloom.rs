//! Bloom filters, type `MBbloom--` in encoding 4.
//!
//! ```text
//! chain   items | filters | options | expansion | filter ..
//! filter  capacity | error f64 | hashes | bits per item f64 | bits | 0 | bitmap | items
//! ```

use engine::value::bloom::{Bloom, Shape, Summary};
use engine::value::piece::Copies;
use engine::value::sketches::{Pages, Sketch};

use super::cells::{Form, Packing, read_cells, write_cells};
use super::sketches::continue_or_end;
use super::{Fault, FaultKind, Reader, Writer};
use super::{read_double, read_number, write_double, write_number};

pub(super) const TYPE: u64 = 0x3016_e5a2_89be_f800;

fn write_summary(summary: Summary, filters: usize, writer: &mut Writer<'_>) {
    writer.number(TYPE | 4);
    for number in [
        summary.items,
        filters as u64,
        summary.options,
        summary.expansion.into(),
    ] {
        write_number(number, writer);
    }
}

/// Writes everything before the bitmap.
fn write_shape(shape: Shape, writer: &mut Writer<'_>) {
    write_number(shape.capacity, writer);
    write_double(shape.error, writer);
    write_number(shape.hashes, writer);
    write_double(shape.bits_per_item, writer);
    write_number(shape.bits, writer);
    write_number(0, writer);
}

/// The cursor counts the bytes of the bitmaps that are written.
pub(in crate::rdb::values) fn write_part(
    bloom: &Bloom,
    cursor: u64,
    copies: &mut Copies,
    writer: &mut Writer<'_>,
) -> Option<u64> {
    let at = cursor as usize;
    if at == 0 {
        write_summary(bloom.summary(), bloom.filters().len(), writer);
    }
    let filter = bloom.filter_around(at).expect("the cursor is in a bitmap");
    if at == filter.bitmap().start {
        write_shape(filter.shape(), writer);
    }
    let next = write_cells(
        bloom.cells(),
        filter.bitmap(),
        at,
        Packing::Bitmap,
        copies,
        writer,
    );
    if next == filter.bitmap().end {
        write_number(filter.shape().items, writer);
    }
    continue_or_end(next, bloom.cells().len(), writer)
}

/// Also returns the number of filters.
fn read_summary(reader: &mut Reader<'_>) -> Result<(Summary, u64), Fault> {
    let fault = reader.fault(FaultKind::Module);
    let (items, filters, options) = (
        read_number(reader)?,
        read_number(reader)?,
        read_number(reader)?,
    );
    let expansion = read_number(reader)?.try_into().map_err(|_| fault)?;
    Ok((
        Summary {
            items,
            options,
            expansion,
        },
        filters,
    ))
}

/// True if the chain was created by an early RedisBloom, with other hashes or sizes.
pub(super) fn has_old_options(mut reader: Reader<'_>) -> bool {
    read_summary(&mut reader).is_ok_and(|(summary, _)| !summary.is_supported())
}

pub(super) fn read(form: Form, reader: &mut Reader<'_>) -> Result<Bloom, Fault> {
    let fault = reader.fault(FaultKind::Module);
    let (summary, count) = read_summary(reader)?;
    let mut cells = Pages::default();
    let shapes: Vec<_> = (0..count)
        .map(|_| read_filter(&mut cells, form, reader))
        .collect::<Result<_, _>>()?;
    let mut bloom = Bloom::from_shapes(summary, &shapes).ok_or(fault)?;
    if form == Form::Whole {
        *bloom.cells_mut() = cells;
    }
    Ok(bloom)
}

/// Appends the filter's bitmap to the cells.
fn read_filter(cells: &mut Pages<u8>, form: Form, reader: &mut Reader<'_>) -> Result<Shape, Fault> {
    let fault = reader.fault(FaultKind::Module);
    let (capacity, error) = (read_number(reader)?, read_double(reader)?);
    let (hashes, bits_per_item) = (read_number(reader)?, read_double(reader)?);
    let (bits, power_of_two) = (read_number(reader)?, read_number(reader)?);
    read_cells(
        cells.len()..cells.len() + (bits / 8) as usize,
        cells,
        form,
        reader,
    )?;
    let items = read_number(reader)?;
    let shape = Shape {
        capacity,
        error,
        hashes,
        bits_per_item,
        bits,
        items,
    };
    (power_of_two == 0).then_some(shape).ok_or(fault)
}
