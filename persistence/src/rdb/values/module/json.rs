//! JSON documents, type `ReJSON-RL`.
//!
//! ```text
//! encoding 2  text | number | two strings unless it is 0     the trailer named a search index
//!          3  text                                           written; all of RedisJSON 2 to 8 and valkey-json read it
//!          4  CBOR, as a string                              RedisJSON 8.8
//! ```

use engine::table::HashSeed;
use engine::value::json::{Document, Piece, parse};

use super::{END, Fault, FaultKind, Reader, STRING, Writer, cbor, read_number, read_string};

pub(super) const TYPE: u64 = 0x45e2_5238_df91_2c00;

fn write_head(writer: &mut Writer<'_>) {
    writer.number(TYPE | 3);
    writer.number(STRING);
}

pub(in crate::rdb::values) fn write(document: &Document, writer: &mut Writer<'_>) {
    write_text(&document.root.view().to_text(), writer);
}

pub(crate) fn write_text(text: &[u8], writer: &mut Writer<'_>) {
    write_head(writer);
    writer.string(text);
    writer.number(END);
}

/// Takes a step of the point-in-time read, which may write nothing. Returns true if more follow.
pub(in crate::rdb::values) fn write_some(document: &mut Document, writer: &mut Writer<'_>) -> bool {
    let has_more = document.read_past(&mut |piece| match piece {
        Piece::Length(length) => {
            write_head(writer);
            writer.number(length as u64);
        }
        Piece::Text(text) => writer.raw(text),
    });
    if !has_more {
        writer.number(END);
    }
    has_more
}

pub(super) fn read(
    encoding: u64,
    reader: &mut Reader<'_>,
    seed: HashSeed,
) -> Result<Document, Fault> {
    let fault = reader.fault(FaultKind::Module);
    let stored = read_string(reader)?;
    if encoding == 2 && read_number(reader)? != 0 {
        read_string(reader)?;
        read_string(reader)?;
    }
    let root = match encoding {
        4 => cbor::read(&stored, seed),
        _ => parse(&stored, seed).ok(),
    };
    root.map(Document::from).ok_or(fault)
}
