//! Arrays, since version 14.
//!
//! ```text
//! array    count | 0, or 1 and the index before the cursor | (index | element) ..
//! element  0 | string    1 | i64, LE    2 | f64, LE    3 | string of up to 7 bytes
//! ```
//!
//! Fractions are written as strings, so that their text does not depend on how the reader prints a double.

use std::borrow::Cow;

use engine::packed::element::Element;
use engine::value::array::{Array, Elements, MAX_INDEX, text_of_double};
use engine::value::piece::Copies;

use super::{Fault, FaultKind, Reader, Writer};

const STRING: u64 = 0;
const INTEGER: u64 = 1;
const DOUBLE: u64 = 2;
const SHORT_STRING: u64 = 3;
const SHORT_STRING_BYTES: usize = 7;
/// Size in bytes of the elements after which a part ends.
const PART_BYTES: usize = 4096;

/// Writes elements of one page from the index `start` on, and returns the index at which the next part starts.
pub(super) fn write_part(
    array: &Array,
    start: u64,
    copies: &mut Copies,
    writer: &mut Writer<'_>,
) -> Option<u64> {
    if start == 0 {
        writer.number(array.count() as u64);
        match array.cursor.checked_sub(1) {
            None => writer.number(0),
            Some(newest) => {
                writer.number(1);
                writer.number(newest);
            }
        }
    }
    array.read_page(start, MAX_INDEX, copies, |elements, edge| {
        write_elements(elements, writer).or((edge < MAX_INDEX).then_some(edge + 1))
    })
}

/// Returns the index of the first element that is left for the next part.
fn write_elements(elements: Elements<'_>, writer: &mut Writer<'_>) -> Option<u64> {
    // Counts the bytes before their compression, which is the work.
    let mut bytes = 0;
    for found in elements {
        if bytes >= PART_BYTES {
            return Some(found.index);
        }
        bytes += size_of_val(&found.index) + found.element.len();
        writer.number(found.index);
        match found.element {
            Element::Int(number) => {
                writer.number(INTEGER);
                writer.raw(&number.to_le_bytes());
            }
            Element::Bytes(text) => {
                writer.number(if text.len() <= SHORT_STRING_BYTES {
                    SHORT_STRING
                } else {
                    STRING
                });
                writer.string(text);
            }
        }
    }
    None
}

/// An element as it was read.
pub(crate) enum StoredElement<'a> {
    Integer(i64),
    Text(Cow<'a, [u8]>),
}

impl<'a> StoredElement<'a> {
    pub(crate) fn read(reader: &mut Reader<'a>) -> Result<Self, Fault> {
        Ok(match reader.number()? {
            STRING | SHORT_STRING => Self::Text(reader.string()?),
            INTEGER => Self::Integer(i64::from_le_bytes(reader.array()?)),
            DOUBLE => Self::Text(text_of_double(f64::from_le_bytes(reader.array()?)).into()),
            _ => return Err(reader.fault(FaultKind::Array)),
        })
    }

    pub(crate) fn element(&self) -> Element<'_> {
        match self {
            Self::Integer(number) => Element::Int(*number),
            Self::Text(text) => Element::from(&text[..]),
        }
    }
}

fn read_index(reader: &mut Reader<'_>) -> Result<u64, Fault> {
    match reader.number()? {
        index @ ..=MAX_INDEX => Ok(index),
        _ => Err(reader.fault(FaultKind::Array)),
    }
}

pub(crate) fn read_cursor(reader: &mut Reader<'_>) -> Result<u64, Fault> {
    match reader.number()? {
        0 => Ok(0),
        1 => Ok(read_index(reader)? + 1),
        _ => Err(reader.fault(FaultKind::Array)),
    }
}

pub(super) fn read(reader: &mut Reader<'_>) -> Result<Array, Fault> {
    let count = reader.number()?;
    let cursor = read_cursor(reader)?;
    let mut array = Array::default();
    for _ in 0..count {
        add_element(&mut array, reader)?;
    }
    array.cursor = cursor;
    Ok(array)
}

pub(crate) fn skip(reader: &mut Reader<'_>) -> Result<(), Fault> {
    let count = reader.number()?;
    read_cursor(reader)?;
    (0..count).try_for_each(|_| skip_element(reader).map(drop))
}

/// Reads the next element into the array.
pub(super) fn add_element(array: &mut Array, reader: &mut Reader<'_>) -> Result<(), Fault> {
    let index = read_index(reader)?;
    // Only a file whose indexes don't ascend can lead back to a cold page.
    array
        .load_blocking(index)
        .map_err(|_| reader.fault(FaultKind::Array))?;
    if !array.set(index, StoredElement::read(reader)?.element()) {
        return Err(reader.fault(FaultKind::Duplicate));
    }
    Ok(())
}

/// Returns about the bytes of the element without compression.
pub(super) fn skip_element(reader: &mut Reader<'_>) -> Result<usize, Fault> {
    const NUMBER_BYTES: usize = 8;
    reader.number()?;
    match reader.number()? {
        STRING | SHORT_STRING => {
            if let Some(sizes) = reader.string_sizes()? {
                reader.bytes(sizes.packed.unwrap_or(sizes.plain))?;
                return Ok(sizes.plain.max(NUMBER_BYTES));
            }
            reader.skip_string()?;
        }
        INTEGER | DOUBLE => _ = reader.bytes(NUMBER_BYTES)?,
        _ => return Err(reader.fault(FaultKind::Array)),
    }
    Ok(NUMBER_BYTES)
}
