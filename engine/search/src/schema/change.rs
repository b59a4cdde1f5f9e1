//! The commands that change definitions.

use data::resp::args::Args;
use parking_lot::Mutex;

use super::version::digest;
use super::{Catalog, Definition, Field, Index, Serial, Synonyms, Version, syntax};
use crate::arguments::Arguments;
use crate::error::Result;
use crate::text::folded;

/// A command that changes a definition. The numbers of the variants are a part of each [`Version`](super::Version).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// FT.CREATE.
    Create,
    /// FT.ALTER.
    Alter,
    /// FT.DROPINDEX, which keeps the documents by default.
    DropIndex,
    /// FT.DROP, which deletes them by default.
    Drop,
    /// FT.ALIASADD.
    AddAlias,
    /// FT.ALIASUPDATE.
    UpdateAlias,
    /// FT.ALIASDEL.
    DeleteAlias,
    /// FT.SYNUPDATE.
    AddSynonyms,
    /// FT.DICTADD.
    AddWords,
    /// FT.DICTDEL.
    DeleteWords,
}

impl Verb {
    /// True if the command names a dictionary instead of an index.
    pub fn is_for_dictionary(self) -> bool {
        matches!(self, Verb::AddWords | Verb::DeleteWords)
    }
}

/// The sender of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// A client.
    Client,
    /// A primary or an AOF. A change that was made already is no error, nor is a feature that we lack.
    Log,
}

/// The result of the last change of words that was applied to a catalog. All shards apply a change to the same
/// catalog, and each would otherwise make its own copy of the new words.
#[derive(Debug, Default)]
pub(super) struct Successor(Mutex<Option<Box<Applied>>>);

#[derive(Debug)]
struct Applied {
    /// Stands for the old catalog and the command.
    change: Version,
    catalog: Catalog,
}

/// A catalog is cloned in order to be changed, so the result would not hold for the clone.
impl Clone for Successor {
    fn clone(&self) -> Successor {
        Successor::default()
    }
}

/// A parsed command.
pub struct Change<'a> {
    /// Name or alias of the index, or name of the dictionary.
    name: &'a [u8],
    action: Action<'a>,
    /// The same for a client's command and for its form in the log.
    digest: u64,
}

enum Action<'a> {
    Create {
        definition: Box<Definition>,
        scans: bool,
    },
    /// The fields stay unparsed, as their defaults depend on the index.
    Alter {
        fields: Arguments<'a>,
        scans: bool,
    },
    Drop {
        deletes: bool,
    },
    Alias {
        alias: &'a [u8],
        replaces: bool,
    },
    DeleteAlias,
    Synonyms {
        group: &'a [u8],
        words: Args<'a>,
        scans: bool,
    },
    AddWords(Args<'a>),
    DeleteWords(Args<'a>),
}

impl<'a> Change<'a> {
    /// Parses a whole command.
    ///
    /// # Errors
    /// It is wrong for any catalog.
    pub fn parse(verb: Verb, args: &Args<'a>) -> Result<Self> {
        let words = &mut Arguments::new(args.skip(1));
        let mut name = words.word()?;
        let digest = match verb {
            Verb::DropIndex | Verb::Drop => drop_digest(name),
            _ => digest(verb as u64, args.skip(1).iter()),
        };
        let action = match verb {
            Verb::Create => {
                let syntax::Creation { definition, scans } = syntax::definition(name, words)?;
                let definition = Box::new(Index::new(Serial::default(), definition, 0)?.definition);
                Action::Create { definition, scans }
            }
            Verb::Alter => {
                let scans = !words.take("SKIPINITIALSCAN");
                if !words.take("SCHEMA") || !words.take("ADD") {
                    return Err("ALTER must be followed by SCHEMA ADD".into());
                }
                let fields = *words;
                syntax::fields(words, false)?;
                Action::Alter { fields, scans }
            }
            Verb::DropIndex | Verb::Drop => match words.option().as_deref() {
                // Older clients send an empty word instead of none.
                None | Some(b"") => Action::Drop {
                    deletes: verb == Verb::Drop,
                },
                Some(b"DD") => Action::Drop { deletes: true },
                Some(b"KEEPDOCS" | b"_FORCEKEEPDOCS") => Action::Drop { deletes: false },
                Some(_) => return Err(words.unknown()),
            },
            Verb::AddAlias | Verb::UpdateAlias => Action::Alias {
                alias: std::mem::replace(&mut name, words.word()?),
                replaces: verb == Verb::UpdateAlias,
            },
            Verb::DeleteAlias => Action::DeleteAlias,
            Verb::AddSynonyms => {
                let group = words.word()?;
                Action::Synonyms {
                    group,
                    scans: !words.take("SKIPINITIALSCAN"),
                    words: words.take_rest(),
                }
            }
            Verb::AddWords => Action::AddWords(words.take_rest()),
            Verb::DeleteWords => Action::DeleteWords(words.take_rest()),
        };
        words.end()?;
        Ok(Change {
            name,
            action,
            digest,
        })
    }

    /// True if the documents of the index have to be deleted with it.
    pub fn deletes_documents(&self) -> bool {
        matches!(self.action, Action::Drop { deletes: true })
    }

    /// The name or alias that it gives to an index.
    pub fn new_name(&self) -> Option<&'a [u8]> {
        match self.action {
            Action::Create { .. } => Some(self.name),
            Action::Alias { alias, .. } => Some(alias),
            _ => None,
        }
    }

    /// The definitions that it creates or changes.
    pub fn subjects<'s>(&'s self, catalog: &'s Catalog) -> impl Iterator<Item = &'s Definition> {
        let find = |name| catalog.find(name).map(|it| &it.definition);
        let subjects = match &self.action {
            Action::Create { definition, .. } => [Some(&**definition), None],
            Action::Alias { alias, .. } => [find(self.name), find(alias)],
            Action::AddWords(_) | Action::DeleteWords(_) => [None, None],
            _ => [find(self.name), None],
        };
        subjects.into_iter().flatten()
    }

    /// Returns the catalog after the change.
    ///
    /// # Errors
    /// The reply of the command.
    pub fn apply(&self, old: &Catalog, origin: Origin) -> Result<Catalog> {
        if !matches!(
            self.action,
            Action::Synonyms { .. } | Action::AddWords(_) | Action::DeleteWords(_)
        ) {
            return self.apply_anew(old, origin);
        }
        let change = old.version().next(self.digest);
        let mut successor = old.successor.0.lock();
        let applied = match successor.take() {
            Some(applied) if applied.change == change => applied,
            _ => Box::new(Applied {
                change,
                catalog: self.apply_anew(old, origin)?,
            }),
        };
        Ok(successor.insert(applied).catalog.clone())
    }

    fn apply_anew(&self, old: &Catalog, origin: Origin) -> Result<Catalog> {
        let (mut catalog, is_strict) = (old.clone(), origin == Origin::Client);
        match (&self.action, old.find(self.name).map(|it| Index::clone(it))) {
            (Action::Create { definition, scans }, None) => {
                if is_strict {
                    definition.check_support()?;
                }
                catalog.create(Definition::clone(definition), *scans)?;
            }
            (Action::Create { definition, .. }, Some(_)) if !is_strict => {
                catalog.restore(definition)?
            }
            (Action::Drop { .. } | Action::DeleteAlias, None) if !is_strict => {}
            (Action::Create { .. }, Some(_)) => return Err("Index already exists".into()),
            (Action::Drop { .. }, Some(index)) => catalog.remove(index.serial),
            (Action::Drop { .. }, None) => return Err("Unknown Index name".into()),
            (Action::Alter { fields, scans }, Some(mut index)) => {
                let mut fields = syntax::fields(&mut { *fields }, index.definition.is_json)?;
                match is_strict {
                    true => fields.iter().try_for_each(Field::check_support)?,
                    false => fields.retain(|it| index.definition.field(&it.name).is_none()),
                }
                index.definition.fields.extend(fields);
                catalog.put(Index::new(
                    index.serial,
                    index.definition,
                    index.scans + u32::from(*scans),
                )?);
            }
            (Action::Alias { alias, replaces }, Some(mut index))
                if index.definition.name == self.name =>
            {
                let was_alias = delete_alias(&mut catalog, alias);
                if is_strict && (was_alias && !replaces || catalog.find(alias).is_some()) {
                    return Err("Alias already exists".into());
                }
                index.definition.aliases.insert(alias.to_vec());
                catalog.put(index);
            }
            (Action::Alias { .. }, _) => {
                return Err("Unknown index name (or name is an alias itself)".into());
            }
            (Action::DeleteAlias, _) => delete_alias(&mut catalog, self.name)
                .then_some(())
                .ok_or("Alias does not exist")?,
            (
                Action::Synonyms {
                    group,
                    words,
                    scans,
                },
                Some(mut index),
            ) => {
                add_synonyms(&mut index.definition.synonyms, group, words, *scans);
                catalog.put(index);
            }
            (Action::AddWords(words), _) => {
                for word in words.iter().filter(|word| !word.is_empty()) {
                    catalog.dictionaries.insert(self.name, word);
                }
            }
            (Action::DeleteWords(words), _) => {
                for word in words.iter() {
                    catalog.dictionaries.remove(self.name, word);
                }
            }
            (Action::Alter { .. } | Action::Synonyms { .. }, None) => {
                return Err("Unknown index name".into());
            }
        }
        if !catalog.is_like(old) {
            catalog.set_version(old.version().next(self.digest));
        }
        Ok(catalog)
    }
}

fn add_synonyms(synonyms: &mut Synonyms, group: &[u8], words: &Args<'_>, scans: bool) {
    let words = words.iter().map(folded);
    if scans {
        synonyms.catch_up();
        words.for_each(|word| synonyms.add(group, &word));
    } else {
        words.for_each(|word| synonyms.add_late(group, &word));
    }
}

/// The digest of a drop, which is logged without its options.
pub(super) fn drop_digest(name: &[u8]) -> u64 {
    digest(Verb::DropIndex as u64, [name])
}

/// Returns true if there was such an alias.
fn delete_alias(catalog: &mut Catalog, alias: &[u8]) -> bool {
    let Some(mut index) = catalog.find(alias).map(|it| Index::clone(it)) else {
        return false;
    };
    let was_alias = index.definition.aliases.remove(alias);
    catalog.put(index);
    was_alias
}
