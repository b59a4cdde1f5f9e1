//! Bloom filters, type `MBbloom--` in encoding 4.
//!
//! ```text
//! chain   items | filters | options | expansion | filter ..
//! filter  capacity | error f64 | hashes | bits per item f64 | bits | 0 | bitmap | items
//! ```

use engine::value::bloom::{Bloom, Filter, Piece, Shape, Summary};

use super::{END, Fault, FaultKind, Reader, STRING, Writer};
use super::{read_double, read_number, read_string, write_double, write_number};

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

/// Writes everything before the length of the bitmap.
fn write_shape(shape: Shape, writer: &mut Writer<'_>) {
    write_number(shape.capacity, writer);
    write_double(shape.error, writer);
    write_number(shape.hashes, writer);
    write_double(shape.bits_per_item, writer);
    write_number(shape.bits, writer);
    write_number(0, writer);
    writer.number(STRING);
}

pub(in crate::rdb::values) fn write(bloom: &Bloom, writer: &mut Writer<'_>) {
    write_summary(bloom.summary(), bloom.filters().len(), writer);
    for filter in bloom.filters() {
        write_shape(filter.shape(), writer);
        writer.string(filter.bitmap());
        write_number(filter.shape().items, writer);
    }
    writer.number(END);
}

/// Writes the next piece of the point-in-time read. Returns true if more follow.
pub(in crate::rdb::values) fn write_some(bloom: &mut Bloom, writer: &mut Writer<'_>) -> bool {
    let has_more = bloom.read_past(&mut |piece| match piece {
        Piece::Chain(summary, filters) => write_summary(summary, filters, writer),
        Piece::Begin(shape) => {
            write_shape(shape, writer);
            writer.number(shape.bytes() as u64);
        }
        Piece::Bitmap(bytes) => writer.raw(bytes),
        Piece::End(shape) => write_number(shape.items, writer),
    });
    if !has_more {
        writer.number(END);
    }
    has_more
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

pub(super) fn read(reader: &mut Reader<'_>) -> Result<Bloom, Fault> {
    let fault = reader.fault(FaultKind::Module);
    let (summary, count) = read_summary(reader)?;
    let filters = (0..count)
        .map(|_| read_filter(reader))
        .collect::<Result<_, _>>()?;
    Bloom::from_filters(summary, filters).ok_or(fault)
}

fn read_filter(reader: &mut Reader<'_>) -> Result<Filter, Fault> {
    let fault = reader.fault(FaultKind::Module);
    let (capacity, error) = (read_number(reader)?, read_double(reader)?);
    let (hashes, bits_per_item) = (read_number(reader)?, read_double(reader)?);
    let (bits, power_of_two) = (read_number(reader)?, read_number(reader)?);
    let (bitmap, items) = (read_string(reader)?, read_number(reader)?);
    let shape = Shape {
        capacity,
        error,
        hashes,
        bits_per_item,
        bits,
        items,
    };
    Filter::new(shape, bitmap.into_owned())
        .filter(|_| power_of_two == 0)
        .ok_or(fault)
}
