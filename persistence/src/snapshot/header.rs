//! Beginning of a snapshot: information about its writer, function libraries, search indexes, and the sizes of databases.

use crate::rdb::format::{Version, opcode};
use crate::rdb::values::module;
use crate::rdb::writer::Writer;
use engine::search::schema::{Definition, WordLists};

/// Number of keys in a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatabaseSize {
    /// Number of the database.
    pub db: u32,
    /// Number of keys.
    pub keys: u64,
    /// Number of keys that expire.
    pub expiring: u64,
}

/// Contents of a snapshot that precede the keys.
#[derive(Clone, Debug)]
pub struct Header {
    /// Version of the format.
    pub version: Version,
    /// Information about the file, as pairs of a name and a text.
    pub aux: Vec<(&'static str, String)>,
    /// Sources of the function libraries.
    pub functions: Vec<Vec<u8>>,
    /// Definitions of the search indexes.
    pub indexes: Vec<Definition>,
    /// The dictionaries of FT.DICTADD.
    pub dictionaries: WordLists,
    /// Sizes of the databases that are not empty.
    pub databases: Vec<DatabaseSize>,
}

impl Header {
    /// Header of a snapshot without any data.
    pub fn empty(version: Version) -> Header {
        Header {
            version,
            aux: Vec::new(),
            functions: Vec::new(),
            indexes: Vec::new(),
            dictionaries: WordLists::default(),
            databases: Vec::new(),
        }
    }

    /// Encodes a further auxiliary field, which may stand between any two keys.
    pub fn aux_record(&self, name: &str, value: &[u8]) -> Vec<u8> {
        let mut bytes = vec![opcode::AUX];
        let mut writer = Writer::new(&mut bytes, self.version, false);
        writer.string(name.as_bytes());
        writer.string(value);
        bytes
    }

    /// Encodes the header.
    pub fn bytes(&self) -> Vec<u8> {
        let mut bytes = self.version.magic().into_bytes();
        let mut writer = Writer::new(&mut bytes, self.version, false);
        for (name, text) in &self.aux {
            writer.raw(&self.aux_record(name, text.as_bytes()));
        }
        module::indexes::write(&self.indexes, &mut writer);
        module::indexes::write_dictionaries(&self.dictionaries, &mut writer);
        for library in &self.functions {
            writer.raw(&[opcode::FUNCTION]);
            writer.string(library);
        }
        for size in &self.databases {
            writer.raw(&[opcode::SELECT_DB]);
            writer.number(size.db.into());
            writer.raw(&[opcode::RESIZE_DB]);
            writer.number(size.keys);
            writer.number(size.expiring);
        }
        bytes
    }
}
