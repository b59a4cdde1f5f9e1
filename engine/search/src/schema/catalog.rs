//! All definitions of a server, by name and by the prefixes of their keys.

use data::ordered::{ColdSort, OrderedMap, OrderedSet};
use std::collections::HashSet;
use std::sync::Arc;

use data::value::json::path::Path;

use super::change::{Successor, drop_digest};
use super::version::digest;
use super::{Definition, FieldTable, Hint, Version, WordList, WordLists};
use crate::error::{Result, error, shown};
use crate::expression::{Condition, Expression, Syntax};

const MAX_FIELDS: usize = 1024;
/// A query has a bit for each.
const MAX_TEXT_FIELDS: usize = 128;
const MAX_INDEXES: usize = 10_000;

/// The identity of an index in its catalog. A later one with the same name has another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Serial(pub u64);

/// A definition that was checked, with what follows from it.
#[derive(Clone, Debug)]
pub struct Index {
    /// Its identity.
    pub serial: Serial,
    /// Its definition.
    pub definition: Definition,
    /// For a temporary index whose lifetime is over: the stamp of its last use. Clients no longer
    /// see it, and the documents that were written up to then are being deleted.
    pub ended_at: Option<u64>,
    /// Grows whenever existing keys have to be read for it.
    pub(crate) scans: u32,
    /// The parsed FILTER.
    pub(crate) filter: Option<Condition>,
    pub(crate) table: FieldTable,
}

impl Index {
    /// True if a plan for `earlier` can run on this index. Serials begin anew when all data is replaced.
    pub(crate) fn continues(&self, earlier: &Index) -> bool {
        let (new, old) = (&self.definition, &earlier.definition);
        std::ptr::eq(self, earlier)
            || (self.serial, &new.name, &new.prefixes) == (earlier.serial, &old.name, &old.prefixes)
                && new.fields.starts_with(&old.fields)
    }

    pub(super) fn new(serial: Serial, mut definition: Definition, scans: u32) -> Result<Index> {
        if definition.fields.len() > MAX_FIELDS {
            return Err(error!("Schema is limited to {MAX_FIELDS} fields"));
        }
        if definition.text_fields().count() > MAX_TEXT_FIELDS {
            return Err(error!("Schema is limited to {MAX_TEXT_FIELDS} TEXT fields"));
        }
        // A snapshot adds this hint, so a node that has loaded one would differ from the others.
        if definition.is_wide() {
            definition.hints.insert(Hint::MaxTextFields);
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
            .transpose()?
            .map(|filter| Condition {
                expression: filter.expression.into_lenient(),
                ..filter
            });
        Ok(Index {
            serial,
            table: FieldTable::new(&definition),
            definition,
            ended_at: None,
            scans,
            filter,
        })
    }
}

/// All indexes and dictionaries. Catalogs that have seen the same changes have the same serials.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    indexes: OrderedMap<Serial, Arc<Index>>,
    /// Names and aliases.
    names: OrderedMap<Arc<[u8]>, Serial>,
    prefixes: OrderedMap<Arc<[u8]>, Arc<Vec<Arc<Index>>>>,
    /// Lengths that a prefix may have.
    lengths: OrderedSet<usize>,
    /// The indexes with a lifetime.
    temporary: OrderedSet<Serial>,
    pub(super) dictionaries: WordLists,
    last: Serial,
    version: Version,
    pub(super) successor: Successor,
}

impl Catalog {
    /// True if there is no index. There may be dictionaries.
    pub fn is_empty(&self) -> bool {
        self.indexes.is_empty()
    }

    /// The indexes with a lifetime, also those that have ended.
    pub fn temporary(&self) -> impl Iterator<Item = &Arc<Index>> {
        self.temporary
            .iter()
            .filter_map(|serial| self.indexes.get(serial))
    }

    /// The dictionary of FT.DICTADD with this name. It ends with its last word.
    pub fn dictionary(&self, name: &[u8]) -> Option<WordList> {
        self.dictionaries.get(name).cloned()
    }

    /// All dictionaries.
    pub fn dictionaries(&self) -> &WordLists {
        &self.dictionaries
    }

    /// Memory of all dictionaries and synonyms in bytes.
    pub(crate) fn word_bytes(&self) -> usize {
        let synonyms = self.all().map(|index| index.definition.synonyms.bytes());
        self.dictionaries.bytes() + synonyms.sum::<usize>()
    }

    /// The version of the definitions.
    pub fn version(&self) -> Version {
        self.version
    }

    /// Gives it the version that was recorded with its definitions.
    pub fn set_version(&mut self, version: Version) {
        self.version = version;
    }

    /// The catalog after FLUSHALL.
    #[must_use]
    pub fn flushed(&self) -> Catalog {
        Catalog {
            last: self.last,
            version: self.version.flushed(),
            ..Catalog::default()
        }
    }

    /// The same definitions under new serials, for a database that has other keys now.
    #[must_use]
    pub fn rebuilt(&self) -> Catalog {
        let mut catalog = self.flushed();
        for index in self.all() {
            catalog
                .create(index.definition.clone(), true)
                .expect("it was in a catalog before");
        }
        catalog.dictionaries = self.dictionaries.clone();
        catalog.version = self.version;
        catalog
    }

    /// The catalog that also has the indexes and dictionaries of a snapshot. If it has no others, it
    /// gets the snapshot's version.
    ///
    /// # Errors
    /// There would be too many indexes.
    pub fn with_loaded(&self, loaded: &Arc<Catalog>) -> Result<Arc<Catalog>> {
        if self.is_empty() && self.dictionaries.is_empty() {
            return Ok(loaded.clone());
        }
        let mut catalog = self.clone();
        for index in loaded.all() {
            catalog.restore(&index.definition)?;
        }
        catalog.restore_dictionaries(&loaded.dictionaries);
        if catalog.is_like(loaded) {
            catalog.version = loaded.version;
        }
        Ok(Arc::new(catalog))
    }

    /// The catalog after FT.DROPINDEX of this index.
    #[must_use]
    pub fn without(&self, index: &Index) -> Catalog {
        let mut catalog = self.clone();
        catalog.remove(index.serial);
        catalog.version = self.version.next(drop_digest(&index.definition.name));
        catalog
    }

    /// The catalog in which a temporary index [has ended](Index::ended_at), or with None lives again.
    #[must_use]
    pub fn with_end(&self, index: &Index, ended_at: Option<u64>) -> Catalog {
        let mut catalog = self.clone();
        catalog.put(Index {
            ended_at,
            // An index that has ended has missed the writes since then.
            scans: index.scans + u32::from(ended_at.is_none()),
            ..index.clone()
        });
        catalog
    }

    /// True if both have the same definitions.
    pub fn is_like(&self, other: &Catalog) -> bool {
        let is_same = |(own, others): (&Arc<Index>, &Arc<Index>)| {
            Arc::ptr_eq(own, others) || own.definition == others.definition
        };
        self.dictionaries == other.dictionaries
            && self.indexes.len() == other.indexes.len()
            && self.all().zip(other.all()).all(is_same)
    }

    /// All indexes, the oldest first. That includes those that have ended.
    pub fn all(&self) -> impl ExactSizeIterator<Item = &Arc<Index>> {
        self.indexes.values()
    }

    /// The index with this serial.
    pub fn get(&self, serial: Serial) -> Option<&Arc<Index>> {
        self.indexes.get(&serial)
    }

    /// The index with this name or alias, unless it has ended.
    pub fn find(&self, name: &[u8]) -> Option<&Arc<Index>> {
        self.holder(name).filter(|index| index.ended_at.is_none())
    }

    /// The index that occupies this name or alias, even if it has ended.
    pub fn holder(&self, name: &[u8]) -> Option<&Arc<Index>> {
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
        let holder = self.holder(&definition.name);
        if holder.is_some_and(|index| index.definition.name == definition.name) {
            return Ok(());
        }
        // A file of Redis has no version. Nodes whose files differ must not get the same one.
        let commands = definition.commands();
        let words = commands.iter().flat_map(|command| command.as_args().iter());
        self.version = self.version.next(digest(0, words));
        self.create(definition.clone(), true)
    }

    /// Adds the words of stored dictionaries.
    pub fn restore_dictionaries(&mut self, stored: &WordLists) {
        let count_before = self.dictionaries.word_count();
        self.dictionaries.merge(stored);
        if self.dictionaries.word_count() > count_before {
            for (name, list) in stored.iter() {
                self.version = self.version.next(digest(digest(0, [name]), list.iter()));
            }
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
        prefixes.cold_sort();
        prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter));
        for prefix in prefixes {
            self.lengths.insert(prefix.len());
            Arc::make_mut(self.prefixes.entry(prefix[..].into()).or_default()).push(index.clone());
        }
        if index.definition.lifetime_ms.is_some() {
            self.temporary.insert(index.serial);
        }
        self.indexes.insert(index.serial, index);
    }

    pub(super) fn remove(&mut self, serial: Serial) {
        let Some(index) = self.indexes.remove(&serial) else {
            return;
        };
        self.temporary.remove(&serial);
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
