//! All definitions of a server, by name and by the prefixes of their keys.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use data::value::json::path::Path;

use super::Definition;
use crate::error::{Result, error, shown};
use crate::expression::{Expression, Syntax};

const MAX_FIELDS: usize = 1024;
/// A query has a bit for each.
const MAX_TEXT_FIELDS: usize = 128;
const MAX_INDEXES: usize = 10_000;

/// The identity of an index in its catalog. A later one with the same name has another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Serial(u64);

/// A definition that was checked, with what follows from it.
#[derive(Clone, Debug)]
pub struct Index {
    /// Its identity.
    pub serial: Serial,
    /// Its definition.
    pub definition: Definition,
    /// Grows whenever existing keys have to be read for it.
    pub(crate) scans: u32,
    /// FILTER, with the names of its variables.
    pub(crate) filter: Option<(Expression, Vec<Vec<u8>>)>,
}

impl Index {
    /// True if a plan for `earlier` can run on this index. Serials begin anew when all data is replaced.
    pub(crate) fn continues(&self, earlier: &Index) -> bool {
        let (new, old) = (&self.definition, &earlier.definition);
        std::ptr::eq(self, earlier)
            || (self.serial, &new.name, &new.prefixes) == (earlier.serial, &old.name, &old.prefixes)
                && new.fields.starts_with(&old.fields)
    }

    pub(super) fn new(serial: Serial, definition: Definition, scans: u32) -> Result<Index> {
        if definition.fields.len() > MAX_FIELDS {
            return Err(error!("Schema is limited to {MAX_FIELDS} fields"));
        }
        if definition.text_fields().count() > MAX_TEXT_FIELDS {
            return Err(error!("Schema is limited to {MAX_TEXT_FIELDS} TEXT fields"));
        }
        let mut names = HashSet::new();
        for field in &definition.fields {
            if !names.insert(&field.name) {
                return Err(error!("Duplicate field in schema - {}", shown(&field.name)));
            }
            if definition.is_json && Path::parse(&field.path).is_err() {
                return Err(error!(
                    "Invalid JSONPath '{}' in attribute '{}' in index '{}'",
                    shown(&field.path),
                    shown(&field.name),
                    shown(&definition.name)
                ));
            }
        }
        let filter = definition
            .filter
            .as_ref()
            .map(|text| Expression::with_names(text, Syntax::Search))
            .transpose()?;
        Ok(Index {
            serial,
            definition,
            scans,
            filter,
        })
    }
}

/// All indexes. Catalogs that have seen the same changes give them the same serials.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    indexes: BTreeMap<Serial, Arc<Index>>,
    /// Names and aliases.
    names: BTreeMap<Arc<[u8]>, Serial>,
    prefixes: BTreeMap<Arc<[u8]>, Arc<Vec<Arc<Index>>>>,
    /// Lengths that a prefix may have.
    lengths: BTreeSet<usize>,
    last: Serial,
}

impl Catalog {
    /// True if there is no index.
    pub fn is_empty(&self) -> bool {
        self.indexes.is_empty()
    }

    /// All indexes, the oldest first.
    pub fn all(&self) -> impl ExactSizeIterator<Item = &Arc<Index>> {
        self.indexes.values()
    }

    /// The index with this serial.
    pub fn get(&self, serial: Serial) -> Option<&Arc<Index>> {
        self.indexes.get(&serial)
    }

    /// The index with this name or alias.
    pub fn find(&self, name: &[u8]) -> Option<&Arc<Index>> {
        self.get(*self.names.get(name)?)
    }

    /// The indexes that have a prefix of `key`, each once.
    pub fn of_key(&self, key: &[u8]) -> impl Iterator<Item = &Arc<Index>> {
        let starts = self.lengths.iter().map_while(|len| key.get(..*len));
        starts
            .filter_map(|start| self.prefixes.get(start))
            .flat_map(|it| it.iter())
    }

    /// Adds an index over all keys, unless there is one with its name.
    ///
    /// # Errors
    /// The definition is invalid, or there are too many.
    pub fn restore(&mut self, definition: &Definition) -> Result {
        match self.find(&definition.name) {
            Some(index) if index.definition.name == definition.name => Ok(()),
            _ => self.create(definition.clone(), true),
        }
    }

    pub(super) fn create(&mut self, definition: Definition, scans: bool) -> Result {
        if self.indexes.len() >= MAX_INDEXES {
            return Err(error!("ERR There can be at most {MAX_INDEXES} indexes"));
        }
        self.last.0 += 1;
        self.put(Index::new(self.last, definition, scans.into())?);
        Ok(())
    }

    /// Adds an index, or replaces the one with its serial.
    pub(super) fn put(&mut self, index: Index) {
        self.remove(index.serial);
        let index = Arc::new(index);
        let definition = &index.definition;
        // In files of Redis an alias can equal the name of an index, which then wins.
        self.names.insert(definition.name[..].into(), index.serial);
        for alias in &definition.aliases {
            self.names.entry(alias[..].into()).or_insert(index.serial);
        }
        let mut prefixes = Vec::from_iter(&definition.prefixes);
        prefixes.sort_unstable();
        prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter));
        for prefix in prefixes {
            self.lengths.insert(prefix.len());
            Arc::make_mut(self.prefixes.entry(prefix[..].into()).or_default()).push(index.clone());
        }
        self.indexes.insert(index.serial, index);
    }

    pub(super) fn remove(&mut self, serial: Serial) {
        let Some(index) = self.indexes.remove(&serial) else {
            return;
        };
        self.names.retain(|_, named| *named != serial);
        for prefix in &index.definition.prefixes {
            if let Some(indexes) = self.prefixes.get_mut(&prefix[..]) {
                Arc::make_mut(indexes).retain(|it| it.serial != serial);
            }
        }
        self.prefixes.retain(|_, indexes| !indexes.is_empty());
        self.lengths = self.prefixes.keys().map(|it| it.len()).collect();
    }
}
