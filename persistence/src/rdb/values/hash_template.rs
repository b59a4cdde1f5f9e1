//! Hashes of Redis 8.10 that share their field names. They are read as plain hashes, and never written.
//!
//! ```text
//! in a file      opcode 242   id | count | name ..
//!                type 30      listpack of id, value ..
//!                type 32      id | value ..
//! in a payload   type 29      names | listpack of id, value ..
//!                type 31      names | value ..
//!                names        0 | listpack     or     1 | count | name ..
//! ```
//!
//! Shards decode values without the rest of the file, so its reader gives them the form of a payload.

use std::collections::HashMap;

use super::{Fault, FaultKind, Maker, Reader, ValueType, listpack};
use engine::value::hash::{Hash, NewExpiry};

/// Types of the hashes that refer to a template of their file.
pub(crate) const REFERRING: [u8; 2] = [PACKED, 32];
const PACKED: u8 = 30;
/// Marks names that follow as strings.
const AS_STRINGS: u8 = 1;

/// The templates of a file by their ids: the number of names, and the names as a payload has them.
#[derive(Debug, Default)]
pub(crate) struct Templates(HashMap<u64, (u64, Vec<u8>)>);

impl Templates {
    /// Reads the record of a template. `bytes` are those of the reader.
    pub(crate) fn define(&mut self, bytes: &[u8], reader: &mut Reader<'_>) -> Result<(), Fault> {
        let id = reader.number()?;
        let start = reader.offset();
        let count = reader.number()?;
        (0..count).try_for_each(|_| reader.skip_string())?;
        let names = [&[AS_STRINGS], &bytes[start..reader.offset()]].concat();
        self.0.insert(id, (count, names));
        Ok(())
    }

    /// Reads a value of one of the types [`REFERRING`], and returns it with its names. `bytes` are those of the reader.
    pub(crate) fn resolve(
        &self,
        code: u8,
        bytes: &[u8],
        reader: &mut Reader<'_>,
    ) -> Result<(ValueType, Vec<u8>), Fault> {
        let unknown = reader.fault(FaultKind::Template);
        let (layout, names, start) = if code == PACKED {
            let start = reader.offset();
            let id = listpack(reader)?.iter().next().and_then(|id| id.as_int());
            let (_, names) = id
                .and_then(|id| self.0.get(&id.cast_unsigned()))
                .ok_or(unknown)?;
            (ValueType::HashTemplateListpack, names, start)
        } else {
            let (count, names) = self.0.get(&reader.number()?).ok_or(unknown)?;
            let start = reader.offset();
            (0..*count).try_for_each(|_| reader.skip_string())?;
            (ValueType::HashTemplate, names, start)
        };
        Ok((layout, [names, &bytes[start..reader.offset()]].concat()))
    }
}

/// Reads the names and the values of a hash in the form of a payload.
pub(crate) fn columns(
    layout: ValueType,
    reader: &mut Reader<'_>,
) -> Result<[Vec<Vec<u8>>; 2], Fault> {
    let fault = reader.fault(FaultKind::Template);
    let names = match reader.byte()? {
        0 => elements(reader, 0)?,
        AS_STRINGS => strings(reader.number()?, reader)?,
        _ => return Err(fault),
    };
    let values = match layout {
        ValueType::HashTemplateListpack => elements(reader, 1)?,
        _ => strings(names.len() as u64, reader)?,
    };
    (names.len() == values.len())
        .then_some([names, values])
        .ok_or(fault)
}

fn elements(reader: &mut Reader<'_>, skipped: usize) -> Result<Vec<Vec<u8>>, Fault> {
    let pack = listpack(reader)?;
    Ok(pack
        .iter()
        .skip(skipped)
        .map(|element| element.to_vec())
        .collect())
}

fn strings(count: u64, reader: &mut Reader<'_>) -> Result<Vec<Vec<u8>>, Fault> {
    (0..count)
        .map(|_| Ok(reader.string()?.into_owned()))
        .collect()
}

pub(super) fn read(
    layout: ValueType,
    reader: &mut Reader<'_>,
    maker: &mut Maker<'_>,
) -> Result<Hash, Fault> {
    let duplicate = reader.fault(FaultKind::Duplicate);
    let [names, values] = columns(layout, reader)?;
    let (mut hash, mut rules) = (Hash::default(), maker.hash_rules());
    let are_new = names
        .iter()
        .zip(&values)
        .all(|(name, value)| hash.set(name, value, NewExpiry::Clear, &mut rules));
    are_new.then_some(hash).ok_or(duplicate)
}
