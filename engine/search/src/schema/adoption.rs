//! A node that has missed changes takes all definitions of another node at once.
//!
//! ```text
//!   dump  version | encoding | item .. | if there is a dictionary: "dictionaries" | item ..
//!   item  as in `stored`: n and a number, d and the bits of a double, or s and a string
//! ```
//!
//! Invariant: adoption deletes no document, and rebuilds only indexes whose schema differs.

use data::ordered::OrderedMap;
use data::resp::args::{Args, OwnedArgs};

use super::stored::{self, Item};
use super::{Catalog, Definition, Index, Version, WordLists};
use crate::error::Result;

const MALFORMED: &str = "ERR A node has sent malformed definitions";
/// Precedes the dictionaries in a dump. It is no item, so a release without dictionaries refuses that dump.
const DICTIONARIES: &[u8] = b"dictionaries";

/// The result of [`Catalog::adopt`].
pub struct Adoption {
    /// The new catalog.
    pub catalog: Catalog,
    /// Public commands with the same effect on the definitions, for replicas and the AOF.
    pub commands: Vec<OwnedArgs>,
    /// Names of the indexes that are gone, or whose schema was replaced.
    pub dropped: Vec<Vec<u8>>,
}

impl Catalog {
    /// The words from which another node makes the same catalog.
    pub fn dump(&self) -> OwnedArgs {
        let definitions = Vec::from_iter(self.all().map(|index| index.definition.clone()));
        let stored::Encoded { encoding, items } = stored::write(&definitions);
        let mut words = OwnedArgs::new();
        words.push(self.version().to_string().as_bytes());
        words.push(encoding.to_string().as_bytes());
        push_items(items, &mut words);
        if !self.dictionaries.is_empty() {
            words.push(DICTIONARIES);
            push_items(stored::write_dictionaries(&self.dictionaries), &mut words);
        }
        words
    }

    /// The catalog with the definitions and the version of another node's [dump](Catalog::dump).
    ///
    /// # Errors
    /// The dump is malformed.
    pub fn adopt(&self, dump: &Args<'_>) -> Result<Adoption> {
        let version = dump.get(0).and_then(Version::parse).ok_or(MALFORMED)?;
        let encoding = dump.get(1).and_then(number).ok_or(MALFORMED)?;
        let mut words = dump.skip(2).iter();
        let index_items = parse_items(words.by_ref().take_while(|word| *word != DICTIONARIES))?;
        let wanted = stored::read(encoding, &index_items)?;
        let dictionaries = match &parse_items(words)?[..] {
            [] => WordLists::default(),
            items => stored::read_dictionaries(stored::DICTIONARY_ENCODING, items)?,
        };

        let mut adoption = Adoption {
            catalog: self.clone(),
            commands: dictionaries.commands_from(&self.dictionaries),
            dropped: Vec::new(),
        };
        // Names and aliases are freed first, as another index may get them.
        let by_name = OrderedMap::from_iter(wanted.iter().map(|new| (&new.name, new)));
        for index in self.all() {
            adoption.remove_surplus(index, by_name.get(&index.definition.name).copied());
        }
        for definition in &wanted {
            adoption.add_missing(definition)?;
        }
        adoption.catalog.dictionaries = dictionaries;
        adoption.catalog.set_version(version);
        Ok(adoption)
    }
}

impl Adoption {
    fn remove_surplus(&mut self, index: &Index, wanted: Option<&Definition>) {
        let old = &index.definition;
        let Some(wanted) = wanted.filter(|new| index.ended_at.is_none() && can_become(old, new))
        else {
            self.catalog.remove(index.serial);
            self.log([b"FT.DROPINDEX", &old.name]);
            return self.dropped.push(old.name.clone());
        };
        if !old.aliases.is_subset(&wanted.aliases) {
            let mut index = index.clone();
            for alias in old.aliases.difference(&wanted.aliases) {
                index.definition.aliases.remove(alias);
                self.log([b"FT.ALIASDEL", alias]);
            }
            self.catalog.put(index);
        }
    }

    fn add_missing(&mut self, wanted: &Definition) -> Result {
        let kept = self.catalog.find(&wanted.name);
        match kept.filter(|index| index.definition.name == wanted.name) {
            Some(index) if index.definition == *wanted => {}
            Some(index) => {
                let index = Index {
                    definition: wanted.clone(),
                    ..Index::clone(index)
                };
                self.catalog.put(index);
                self.commands.extend(wanted.additions());
            }
            None => {
                self.catalog.create(wanted.clone(), true)?;
                self.commands.extend(wanted.commands());
            }
        }
        Ok(())
    }

    fn log(&mut self, words: [&[u8]; 2]) {
        self.commands.push(OwnedArgs::from_iter(words));
    }
}

/// True if the commands for aliases and synonyms turn one definition into the other. No command
/// removes a synonym.
fn can_become(old: &Definition, new: &Definition) -> bool {
    let keeps_synonyms = old
        .synonyms
        .iter()
        .all(|(word, groups)| new.synonyms.groups_of(word).starts_with(&groups));
    let schema = |definition: &Definition| Definition {
        aliases: Default::default(),
        synonyms: Default::default(),
        ..definition.clone()
    };
    keeps_synonyms && schema(old) == schema(new)
}

fn push_items(items: Vec<Item>, words: &mut OwnedArgs) {
    for item in items {
        words.push(&match item {
            Item::Number(number) => format!("n{number}").into_bytes(),
            Item::Double(number) => format!("d{}", number.to_bits()).into_bytes(),
            Item::Text(text) => [b"s", &text[..]].concat(),
        });
    }
}

fn parse_items<'a>(words: impl Iterator<Item = &'a [u8]>) -> Result<Vec<Item>> {
    let items: Option<_> = words.map(item).collect();
    Ok(items.ok_or(MALFORMED)?)
}

fn number(word: &[u8]) -> Option<u64> {
    str::from_utf8(word).ok()?.parse().ok()
}

fn item(word: &[u8]) -> Option<Item> {
    match word.split_first()? {
        (b'n', digits) => number(digits).map(Item::Number),
        (b'd', bits) => number(bits).map(|bits| Item::Double(f64::from_bits(bits))),
        (b's', text) => Some(Item::Text(text.to_vec())),
        _ => None,
    }
}
