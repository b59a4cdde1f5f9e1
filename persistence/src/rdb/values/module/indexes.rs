//! The record with the definitions of all search indexes. [`stored`] has the meaning of its fields.
//!
//! ```text
//! record  247 | id of `ft_index0` | field: 1, for "before the keys" | field .. | 0
//! ```

use engine::search::schema::Definition;
use engine::search::schema::stored::{self, Item};

use super::*;
use crate::rdb::format::opcode;

const TYPE: u64 = 0x7edf_e29d_d7b1_d000;
/// The dictionaries of FT.SPELLCHECK. Redis writes this record even if it has none.
const DICTIONARIES: u64 = 0xb1c7_6dca_97b4_d000;
const BEFORE_KEYS: u64 = 1;

/// Writes nothing without an index, as a Redis without the module would refuse the file.
pub(crate) fn write(definitions: &[Definition], writer: &mut Writer<'_>) {
    if definitions.is_empty() {
        return;
    }
    let (encoding, items) = stored::write(definitions);
    writer.raw(&[opcode::MODULE_AUX]);
    writer.number(TYPE | encoding);
    write_number(BEFORE_KEYS, writer);
    for item in items {
        match item {
            Item::Number(number) => write_number(number, writer),
            Item::Double(number) => write_double(number, writer),
            Item::Text(text) => write_string(&text, writer),
        }
    }
    writer.number(END);
}

/// Reads what follows the `id` of a module's record, which is known to be complete. Errors: a
/// description of what is lost with the record.
pub(crate) fn read(id: u64, mut reader: Reader<'_>) -> Result<Vec<Definition>, String> {
    let items = std::iter::from_fn(|| {
        Some(match reader.number().ok()? {
            // Early versions mark signed numbers with 1.
            1 | NUMBER => Item::Number(reader.number().ok()?),
            DOUBLE => Item::Double(f64::from_le_bytes(reader.array().ok()?)),
            STRING => Item::Text(reader.string().ok()?.into_owned()),
            _ => return None,
        })
    });
    let mut items = items.skip(1).peekable();
    match (id & !ENCODING, items.peek()) {
        (TYPE | DICTIONARIES, None | Some(Item::Number(0))) => Ok(Vec::new()),
        (TYPE, _) => stored::read(id & ENCODING, &Vec::from_iter(items))
            .map_err(|why| format!("search indexes that can't be read ({})", why.0)),
        _ => Err(format!(
            "settings or indexes of the module type '{}'",
            name(id)
        )),
    }
}
