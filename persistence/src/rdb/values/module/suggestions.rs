//! Dictionaries of suggestions, type `trietype0`. Strings end with a NUL.
//!
//! ```text
//! dictionary  count | (text | score f64 | in encoding 1: payload) ..
//! ```

use engine::value::collection::Collection;
use engine::value::suggestions::{Piece, Suggestion, Suggestions};

use super::*;

pub(super) const TYPE: u64 = 0xb6b8_9eb7_2a5e_d000;

fn write_piece(piece: Piece<'_>, writer: &mut Writer<'_>) {
    match piece {
        Piece::Begin(len) => {
            writer.number(TYPE | 1);
            write_number(len as u64, writer);
        }
        Piece::Suggestion(Suggestion {
            text,
            score,
            payload,
        }) => {
            write_string(&[text, b"\0"].concat(), writer);
            write_double(score.into(), writer);
            write_string(&[payload, b"\0"].concat(), writer);
        }
    }
}

pub(in crate::rdb::values) fn write(all: &Suggestions, writer: &mut Writer<'_>) {
    write_piece(Piece::Begin(all.len()), writer);
    all.iter()
        .for_each(|it| write_piece(Piece::Suggestion(it), writer));
    writer.number(END);
}

/// Writes the next piece of the point-in-time read. Returns true if more follow.
pub(in crate::rdb::values) fn write_some(all: &mut Suggestions, writer: &mut Writer<'_>) -> bool {
    let has_more = all.read_past(&mut |piece| write_piece(piece, writer));
    if !has_more {
        writer.number(END);
    }
    has_more
}

pub(super) fn read(encoding: u64, reader: &mut Reader<'_>) -> Result<Suggestions, Fault> {
    let mut all = Suggestions::default();
    for _ in 0..read_number(reader)? {
        let (text, score) = (read_string(reader)?, read_double(reader)? as f32);
        let payload = if encoding > 0 {
            read_string(reader)?
        } else {
            Cow::default()
        };
        let [text, payload] = [&text, &payload].map(|it| it.strip_suffix(b"\0").unwrap_or(it));
        all.put(Suggestion {
            text,
            score,
            payload,
        });
    }
    Some(all)
        .filter(|it| !it.is_empty())
        .ok_or(reader.fault(FaultKind::Empty))
}
