//! The records with all search indexes, and with all dictionaries. [`stored`] has the meaning of their fields.
//!
//! ```text
//! record  247 | id of `ft_index0` | field: 1, for "before the keys" | field .. | 0
//!         247 | id of `scdtype00` | field: 2, for "after the keys"  | field .. | 0
//! ```

use engine::search::Error;
use engine::search::schema::stored::{self, Item};
use engine::search::schema::{Definition, WordLists};

use super::*;
use crate::rdb::format::opcode;

const TYPE: u64 = 0x7edf_e29d_d7b1_d000;
/// The dictionaries of FT.SPELLCHECK. Redis writes this record even if it has none.
const DICTIONARIES: u64 = 0xb1c7_6dca_97b4_d000;
const BEFORE_KEYS: u64 = 1;
const AFTER_KEYS: u64 = 2;
/// Kinds of fields that we read, but never write.
const SIGNED: u64 = 1;
const FLOAT: u64 = 3;

/// Writes nothing without an index, as a Redis without the module would refuse the file.
pub(crate) fn write(definitions: &[Definition], writer: &mut Writer<'_>) {
    if definitions.is_empty() {
        return;
    }
    let stored::Encoded { encoding, items } = stored::write(definitions);
    write_record(TYPE | encoding, BEFORE_KEYS, items, writer);
}

/// Writes nothing without a dictionary. Redis needs the mark "after the keys", but takes the record at any place.
pub(crate) fn write_dictionaries(dictionaries: &WordLists, writer: &mut Writer<'_>) {
    if !dictionaries.is_empty() {
        let id = DICTIONARIES | stored::DICTIONARY_ENCODING;
        write_record(
            id,
            AFTER_KEYS,
            stored::write_dictionaries(dictionaries),
            writer,
        );
    }
}

fn write_record(id: u64, place: u64, items: Vec<Item>, writer: &mut Writer<'_>) {
    writer.raw(&[opcode::MODULE_AUX]);
    writer.number(id);
    write_number(place, writer);
    for item in items {
        match item {
            Item::Number(number) => write_number(number, writer),
            Item::Double(number) => write_double(number, writer),
            Item::Text(text) => write_string(&text, writer),
        }
    }
    writer.number(END);
}

/// The content of a module's record.
pub(crate) enum Content {
    Indexes(Vec<Definition>),
    Dictionaries(WordLists),
    /// The record is of another module, whose type has this name.
    Foreign(String),
}

/// Reads what follows the `id` of a module's record, which is known to be complete. Errors: the
/// reason why a record of search can't be read.
pub(crate) fn read(id: u64, mut reader: Reader<'_>) -> Result<Content, Error> {
    let record_type = id & !ENCODING;
    if ![TYPE, DICTIONARIES].contains(&record_type) {
        return Ok(Content::Foreign(name(id)));
    }
    let items = Vec::from_iter(std::iter::from_fn(|| read_item(&mut reader)).skip(1));
    // An unknown encoding need not begin with the count, but any index has a name.
    let has_names = items.iter().any(|item| matches!(item, Item::Text(_)));
    if !has_names && matches!(items.first(), None | Some(Item::Number(0))) {
        Ok(Content::Indexes(Vec::new()))
    } else if record_type == TYPE {
        stored::read(id & ENCODING, &items).map(Content::Indexes)
    } else {
        stored::read_dictionaries(id & ENCODING, &items).map(Content::Dictionaries)
    }
}

/// None at the end of the record.
fn read_item(reader: &mut Reader<'_>) -> Option<Item> {
    Some(match reader.number().ok()? {
        SIGNED | NUMBER => Item::Number(reader.number().ok()?),
        FLOAT => Item::Double(f32::from_le_bytes(reader.array().ok()?).into()),
        DOUBLE => Item::Double(f64::from_le_bytes(reader.array().ok()?)),
        STRING => Item::Text(reader.string().ok()?.into_owned()),
        _ => return None,
    })
}
