//! The strings that hold the cells of sketches and the bitmaps of Bloom filters.
//!
//! A load splits a long value of these types into its cells, which it passes on in parts, and its *outline*: all fields in their order,
//! with the length as a number in place of each string of cells.

use std::ops::Range;

use engine::value::Contents;
use engine::value::piece::Copies;
use engine::value::sketches::Pages;

use super::{DOUBLE, END, Fault, FaultKind, NUMBER, Reader, STRING, Writer, bloom, sketches};
use super::{expect_field, read_number, write_double, write_number, write_string};
use crate::rdb::format::Version;
use crate::rdb::long_string::LongString;

/// Most bytes of a string that is written at once, and so can be compressed.
const MAX_WHOLE_BYTES: usize = 64 << 10;
/// All bitmaps of a Bloom filter with up to this many bytes are written at once, too.
const MAX_WHOLE_CHAIN_BYTES: usize = 1 << 20;
/// Bytes of a part of a long string. Parts end at its multiples, so none lies in two pieces.
const PART_BYTES: usize = 4 << 10;
/// A value with fewer bytes of cells is loaded at once, so that it can still move to a tier as a whole.
const MIN_SPLIT_BYTES: usize = 256 << 10;

const BLOOM: u64 = bloom::TYPE | 4;
const CUCKOO: u64 = sketches::CUCKOO | 4;

/// The long strings that are compressed in a payload.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Packing {
    /// Those that are mostly blank.
    Counters,
    /// All.
    Bitmap,
}

/// Writes the part from `at` on of the string that holds a range of cells. Returns the end of the part.
pub(super) fn write_cells(
    cells: &Pages<u8>,
    string: Range<usize>,
    at: usize,
    packing: Packing,
    copies: &mut Copies,
    writer: &mut Writer<'_>,
) -> usize {
    if at == string.start {
        let is_short = string.len() <= MAX_WHOLE_BYTES
            || packing == Packing::Bitmap && cells.len() <= MAX_WHOLE_CHAIN_BYTES;
        if is_short && (writer.is_in_memory() || cells.is_hot(string.clone())) {
            write_string(&cells.read(string.clone()), writer);
            return string.end;
        }
        writer.number(STRING);
        let read = &|part: Range<usize>| cells.read(at + part.start..at + part.end);
        if packing == Packing::Bitmap && writer.compressed_in_parts(string.len(), read)
            || writer.sparse_string(string.len(), read)
        {
            return string.end;
        }
        writer.number(string.len() as u64);
    }
    let end = string.end.min((at + 1).next_multiple_of(PART_BYTES));
    writer.raw(&copies.cells(cells, at..end));
    end
}

/// The form in which a value is read.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Form {
    Whole,
    /// The cells stay blank.
    Outline,
}

/// Reads the string with a range of cells. Only this allocates pages, so a header can't claim more memory than the data fills.
/// Cells that end at the start of the range grow.
pub(super) fn read_cells(
    range: Range<usize>,
    cells: &mut Pages<u8>,
    form: Form,
    reader: &mut Reader<'_>,
) -> Result<(), Fault> {
    let fault = reader.fault(FaultKind::Module);
    let check = |len: usize| {
        if len == range.len() {
            Ok(())
        } else {
            Err(fault)
        }
    };
    if form == Form::Outline {
        return check(read_number(reader)? as usize);
    }
    let mut at = range.start;
    let mut store = |part: &[u8]| {
        cells.resize(cells.len().max(at + part.len()));
        cells.write(at, part);
        at += part.len();
    };
    expect_field(STRING, reader)?;
    let Some(sizes) = reader.string_sizes()? else {
        let digits = reader.string()?;
        return check(digits.len()).map(|()| store(&digits));
    };
    check(sizes.plain)?;
    let mut string = LongString::new(sizes);
    while let Some(part) = string.next_part(reader)? {
        store(&part);
    }
    Ok(())
}

/// Splits a long value into cells and outline.
pub(crate) struct Splitter {
    outline: Vec<u8>,
    /// Number of further strings that hold cells.
    strings_left: usize,
    string: LongString,
}

/// The result of a step of a [`Splitter`].
pub(crate) enum Split {
    /// The next cells, which may be none.
    Cells(Vec<u8>),
    /// The end of the value.
    Outline(Vec<u8>),
}

impl Splitter {
    /// Reads the id of a module's value. None if the value has few cells or none; the reader is then anywhere.
    pub(crate) fn begin(reader: &mut Reader<'_>) -> Result<Option<Splitter>, Fault> {
        let id = super::read_id(reader)?;
        let strings_left = match id {
            BLOOM | CUCKOO => usize::MAX,
            sketches::COUNT_MIN | sketches::TOP_K => 1,
            _ => return Ok(None),
        };
        let fields = reader.clone();
        if !is_long(reader)? {
            return Ok(None);
        }
        *reader = fields;
        let mut outline = Vec::new();
        Writer::new(&mut outline, Version::V10, false).number(id);
        Ok(Some(Splitter {
            outline,
            strings_left,
            string: LongString::default(),
        }))
    }

    /// Reads a part of a string, or the fields up to the next string of cells. An error changes nothing.
    pub(crate) fn step(&mut self, reader: &mut Reader<'_>) -> Result<Split, Fault> {
        if let Some(part) = self.string.next_part(reader)? {
            return Ok(Split::Cells(part));
        }
        let mut fields = Vec::new();
        let writer = &mut Writer::new(&mut fields, Version::V10, false);
        loop {
            let fault = reader.fault(FaultKind::Module);
            match reader.number()? {
                NUMBER => write_number(reader.number()?, writer),
                DOUBLE => write_double(f64::from_le_bytes(reader.array()?), writer),
                STRING if self.strings_left == 0 => write_string(&reader.string()?, writer),
                STRING => break,
                END => {
                    writer.number(END);
                    return Ok(Split::Outline([&self.outline[..], &fields].concat()));
                }
                _ => return Err(fault),
            }
        }
        let mut digits = Vec::new();
        if let Some(sizes) = reader.string_sizes()? {
            write_number(sizes.plain as u64, writer);
            self.string = LongString::new(sizes);
        } else {
            digits = reader.string()?.into_owned();
            write_number(digits.len() as u64, writer);
        }
        self.outline.extend(fields);
        self.strings_left -= 1;
        Ok(Split::Cells(digits))
    }
}

/// Skips fields until it is known whether their strings have many bytes.
fn is_long(reader: &mut Reader<'_>) -> Result<bool, Fault> {
    let mut room = MIN_SPLIT_BYTES;
    loop {
        match reader.number()? {
            NUMBER => _ = reader.number()?,
            DOUBLE => _ = reader.bytes(8)?,
            STRING => match reader.string_sizes()? {
                Some(sizes) if sizes.plain >= room => return Ok(true),
                Some(sizes) => {
                    room -= sizes.plain;
                    reader.bytes(sizes.packed.unwrap_or(sizes.plain))?;
                }
                None => reader.skip_string()?,
            },
            _ => return Ok(false),
        }
    }
}

/// Reads an outline, and gives the value its cells.
pub(crate) fn join(cells: Pages<u8>, reader: &mut Reader<'_>) -> Result<Contents, Fault> {
    let fault = reader.fault(FaultKind::Module);
    let mut value = match reader.number()? {
        BLOOM => Contents::Bloom(bloom::read(Form::Outline, reader)?),
        CUCKOO => Contents::Cuckoo(sketches::read_cuckoo(Form::Outline, reader)?),
        sketches::COUNT_MIN => Contents::CountMin(sketches::read_count_min(Form::Outline, reader)?),
        sketches::TOP_K => Contents::TopK(sketches::read_top_k(Form::Outline, reader)?),
        _ => return Err(fault),
    };
    expect_field(END, reader)?;
    let blank = value
        .cells_mut()
        .filter(|blank| blank.len() == cells.len())
        .ok_or(fault)?;
    *blank = cells;
    Ok(value)
}
