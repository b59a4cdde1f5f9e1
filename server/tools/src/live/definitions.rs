//! The data of a server that has no key: function libraries, search indexes and their dictionaries.
//!
//! A server that refuses to list them may still have some. Then INFO has to show that there are none.

use super::Result;
use super::side::Side;
use crate::index_info;
use crate::reach::reply::{bytes, elements, figure, list, printable, strings, word};
use data::ordered::{ColdSort, OrderedMap, OrderedSet};
use data::resp::info::field;
use data::resp::value::Value;
use engine::command::args::OwnedArgs;
use engine::search::schema::{Catalog, Definition, WordLists};

const UNSHOWN: &str = "the aliases and dictionaries of search indexes, and TEMPORARY, PHONETIC and EF_RUNTIME, as FT.INFO may hide them: set those yourself";

pub(crate) const INDEXES_LEFT_BEHIND: &str = "the search indexes, as only database 0 can have any";

/// The way in which indexes are read. Two sides are comparable only in the same way.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    /// The whole catalog, which only Darter shows.
    Catalog,
    /// Only the schemas and synonyms, from FT.INFO and FT.SYNDUMP. Aliases and dictionaries are missing.
    Info,
}

impl Detail {
    /// The best way that all these sides offer.
    pub(crate) fn common_to(sides: &[&Side]) -> Detail {
        if sides
            .iter()
            .all(|side| side.features.shows_catalog && !side.is_pool())
        {
            Detail::Catalog
        } else {
            Detail::Info
        }
    }
}

#[derive(Default, PartialEq)]
pub(crate) struct Definitions {
    /// The code of each library, by its name.
    pub(crate) libraries: OrderedMap<Vec<u8>, Vec<u8>>,
    /// The libraries that some nodes lack.
    partial_libraries: OrderedSet<Vec<u8>>,
    /// In the order of their names.
    pub(crate) indexes: Vec<Definition>,
    pub(crate) dictionaries: WordLists,
    /// A line for each thing that exists, but can't be read.
    pub(crate) unread: OrderedSet<String>,
    /// A line for each thing of which the server does not tell whether it exists.
    pub(crate) unknown: OrderedSet<String>,
    /// True if one of these lines is about indexes, so that there may be further dictionaries.
    hides_search: bool,
}

/// The major version in a text such as `7.2.4`.
fn major(version: &str) -> Option<u64> {
    version.split('.').next()?.parse().ok()
}

impl Definitions {
    pub(crate) fn read(side: &mut Side, detail: Detail) -> Result<Definitions> {
        let mut all = Definitions::of_search(side, detail)?;
        let mut holders = OrderedMap::<Vec<u8>, usize>::new();
        for node in side.nodes() {
            for name in all.read_libraries(side, node)? {
                *holders.entry(name).or_default() += 1;
            }
        }
        holders.retain(|_, count| *count < side.nodes().len());
        all.partial_libraries = holders.keys().cloned().collect();
        Ok(all)
    }

    /// Only the indexes and dictionaries.
    fn of_search(side: &mut Side, detail: Detail) -> Result<Definitions> {
        let mut all = Definitions::default();
        let loses_indexes = side.is_source() && side.selection.leaves_indexes_behind();
        if side.selection.has_indexes() || loses_indexes {
            // The nodes of a cluster all have the same.
            for node in if side.is_pool() { side.nodes() } else { 0..1 } {
                match detail {
                    Detail::Catalog => all.read_catalog(side, node)?,
                    Detail::Info => all.read_infos(side, node)?,
                }
            }
        }
        if loses_indexes {
            all.dictionaries = WordLists::default();
            if !std::mem::take(&mut all.indexes).is_empty() {
                all.unread.insert(INDEXES_LEFT_BEHIND.to_owned());
            }
        }
        all.hides_search = !(all.unread.is_empty() && all.unknown.is_empty());
        all.indexes.cold_sort_by_key(|index| index.name.clone());
        Ok(all)
    }

    /// Returns the names of the node's libraries.
    fn read_libraries(&mut self, side: &mut Side, node: usize) -> Result<Vec<Vec<u8>>> {
        let libraries = match side.ask_node(node, &[b"FUNCTION", b"LIST", b"WITHCODE"])? {
            Value::Error(why) => {
                self.note_hidden_libraries(side, node, &why)?;
                Vec::new()
            }
            reply => elements(reply)?,
        };
        let mut names = Vec::new();
        for library in libraries {
            let pairs = elements(library)?;
            let [name, code] =
                ["library_name", "library_code"].map(|name| word(&pairs, name).unwrap_or_default());
            if *self.libraries.entry(name.clone()).or_insert(code.clone()) != code {
                self.unread.insert(format!(
                    "another node's version of the library {}",
                    printable(&name)
                ));
            }
            names.push(name);
        }
        Ok(names)
    }

    fn note_hidden_libraries(
        &mut self,
        side: &mut Side,
        node: usize,
        refusal: &[u8],
    ) -> Result<()> {
        let is_forbidden = refusal.starts_with(b"NOPERM");
        let memory = side
            .info(node, "memory")?
            .filter(|info| field(info, "used_memory").is_some());
        let has_none = match memory.map(|info| figure(&info, "number_of_libraries")) {
            Some(Some(0)) => true,
            Some(Some(_)) => {
                self.unread
                    .insert("the function libraries, as FUNCTION LIST is refused".to_owned());
                return Ok(());
            }
            // Each server with functions counts them.
            Some(None) => !is_forbidden,
            None => {
                let hello = elements(side.ask_node(node, &[b"HELLO", b"2"])?).unwrap_or_default();
                word(&hello, "version")
                    .and_then(|version| major(&printable(&version)))
                    .is_some_and(|major| major < 7)
            }
        };
        if !has_none {
            self.unknown.insert(
                "function libraries, as the server shows neither FUNCTION LIST nor their number"
                    .to_owned(),
            );
        }
        Ok(())
    }

    fn read_catalog(&mut self, side: &mut Side, node: usize) -> Result<()> {
        let words = strings(side.ask_indexes(node, &[b"_FT.DEFINITIONS", b"DUMP"])?)?;
        let dump: OwnedArgs = words.iter().map(Vec::as_slice).collect();
        match Catalog::default().adopt(&dump.as_args()) {
            Ok(adoption) => {
                self.indexes
                    .extend(adoption.catalog.all().map(|index| index.definition.clone()));
                self.dictionaries = adoption.catalog.dictionaries().clone();
            }
            Err(error) => drop(
                self.unread
                    .insert(format!("the search indexes ({})", error.0)),
            ),
        }
        Ok(())
    }

    fn read_infos(&mut self, side: &mut Side, node: usize) -> Result<()> {
        let names = match side.ask_indexes(node, &[b"FT._LIST"])? {
            Value::Error(why) => return self.note_hidden_indexes(side, node, &why),
            reply => strings(reply)?,
        };
        if names.is_empty() {
            self.note_hidden_dictionaries(side, node)?;
        }
        for name in names {
            self.unknown.insert(UNSHOWN.to_owned());
            let shown = printable(&name);
            let info =
                elements(side.ask_indexes(node, &[b"FT.INFO", &name])?).map_err(String::from);
            let mut index = match info.and_then(|info| index_info::definition(&name, &info)) {
                Ok(index) => index,
                Err(why) => {
                    self.unread
                        .insert(format!("the index {shown} ({})", printable(why.as_bytes())));
                    continue;
                }
            };
            match side.ask_indexes(node, &[b"FT.SYNDUMP", &name])? {
                Value::Array(synonyms) => {
                    for [term, groups] in synonyms.as_chunks().0.iter().cloned() {
                        let term = bytes(term)?;
                        strings(groups)?
                            .iter()
                            .for_each(|group| index.synonyms.add(group, &term));
                    }
                }
                _ => drop(
                    self.unknown
                        .insert("synonyms, as FT.SYNDUMP is refused".to_owned()),
                ),
            }
            match self.indexes.iter().find(|other| other.name == name) {
                None => self.indexes.push(index),
                Some(other) if *other == index => {}
                Some(_) => drop(
                    self.unread
                        .insert(format!("another server's version of the index {shown}")),
                ),
            }
        }
        Ok(())
    }

    fn note_hidden_indexes(&mut self, side: &mut Side, node: usize, refusal: &[u8]) -> Result<()> {
        let info = side.info(node, "everything")?.unwrap_or_default();
        let has_none = match figure(&info, "search_number_of_indexes") {
            Some(0) => return self.note_hidden_dictionaries(side, node),
            Some(_) => {
                self.unread
                    .insert("the search indexes, as FT._LIST is refused".to_owned());
                return Ok(());
            }
            // Redis calls a command unknown before it checks permissions, and can't rename those of a module.
            None if refusal.starts_with(b"NOPERM") => false,
            None => {
                let hello = elements(side.ask_node(node, &[b"HELLO", b"2"])?).unwrap_or_default();
                let modules = list(&hello, "modules").unwrap_or_default();
                let is_search = |module: &Value| matches!(module, Value::Array(fields) if word(fields, "name").as_deref() == Some(b"search"));
                !modules.iter().any(is_search)
            }
        };
        if !has_none {
            self.unknown.insert(
                "search indexes, as the server shows neither FT._LIST nor their number".to_owned(),
            );
        }
        Ok(())
    }

    /// For a server without indexes. In a Darter, dictionaries are then the only memory of search. Other servers don't tell.
    fn note_hidden_dictionaries(&mut self, side: &mut Side, node: usize) -> Result<()> {
        // `read_target` reads those of a target from its catalog.
        if !side.features.is_darter || side.features.shows_catalog && !side.is_source() {
            return Ok(());
        }
        let info = side.info(node, "search")?.unwrap_or_default();
        if figure(&info, "search_used_memory_indexes") != Some(0) {
            self.unknown
                .insert("the dictionaries of search, as they can't be listed".to_owned());
        }
        Ok(())
    }

    /// True if it has nothing that an import could overwrite.
    pub(crate) fn is_empty(&self) -> bool {
        self.libraries.is_empty()
            && self.indexes.is_empty()
            && self.dictionaries.is_empty()
            && self.unread.is_empty()
    }

    /// The definitions of a target. An import of only some keys must not touch others than those that its source has or had.
    pub(crate) fn read_target(
        target: &mut Side,
        detail: Detail,
        of_source: &[&Definitions],
    ) -> Result<Definitions> {
        let mut all = Definitions::read(target, detail)?;
        if target.selection.is_whole() {
            // A source that hides nothing of search has no dictionaries, although only the catalog would show them.
            if detail == Detail::Info
                && target.features.shows_catalog
                && !of_source.iter().any(|source| source.hides_search)
            {
                all.dictionaries = Definitions::read(target, Detail::Catalog)?.dictionaries;
            }
            return Ok(all);
        }
        all.libraries.retain(|name, _| {
            of_source
                .iter()
                .any(|source| source.libraries.contains_key(name))
        });
        all.indexes.retain(|index| {
            of_source
                .iter()
                .flat_map(|source| &source.indexes)
                .any(|other| other.name == index.name)
        });
        for (name, words) in std::mem::take(&mut all.dictionaries).iter() {
            if of_source
                .iter()
                .any(|source| source.dictionaries.get(name).is_some())
            {
                words
                    .iter()
                    .for_each(|word| _ = all.dictionaries.insert(name, word));
            }
        }
        Ok(all)
    }

    pub(crate) fn has_index_like(&self, index: &Definition, detail: Detail) -> bool {
        let mut namesakes = self.indexes.iter().filter(|own| own.name == index.name);
        namesakes.any(|own| words_of(own, detail) == words_of(index, detail))
    }

    /// The names of what differs between a source with these definitions and a `target`.
    pub(crate) fn differences(&self, target: &Definitions, detail: Detail) -> OrderedSet<String> {
        let libraries = self.libraries.keys().chain(target.libraries.keys());
        let libraries = libraries.filter(|name| {
            self.libraries.get(*name) != target.libraries.get(*name)
                || target.partial_libraries.contains(*name)
        });
        let indexes = self.indexes.iter().chain(&target.indexes);
        let indexes = indexes.filter(|index| {
            !self.has_index_like(index, detail) || !target.has_index_like(index, detail)
        });
        let dictionaries = self
            .dictionaries
            .iter()
            .chain(target.dictionaries.iter())
            .map(|(name, _)| name);
        let dictionaries = dictionaries
            .filter(|name| self.dictionaries.get(name) != target.dictionaries.get(name));
        libraries
            .map(|name| format!("the library {}", printable(name)))
            .chain(indexes.map(|index| format!("the index {}", printable(&index.name))))
            .chain(dictionaries.map(|name| format!("the dictionary {}", printable(name))))
            .collect()
    }

    /// The names of what the target has, and would lose or see changed if it got these definitions. It has those that are `present`.
    /// Those that the tool has `copied` there itself need no protection.
    pub(crate) fn conflicts(
        &self,
        present: &Definitions,
        copied: &Definitions,
        target: &mut Side,
        detail: Detail,
    ) -> Result<OrderedSet<String>> {
        let names = |all: &Definitions| all.differences(&Definitions::default(), detail);
        let (wanted_names, present_names, copied_names) =
            (names(self), names(present), names(copied));
        let mut conflicts = self.differences(present, detail);
        conflicts.retain(|name| {
            wanted_names.contains(name)
                && present_names.contains(name)
                && !copied_names.contains(name)
        });
        // Only Darter lists its aliases, but each server resolves one.
        for index in &self.indexes {
            for name in index.aliases.iter().chain([&index.name]) {
                let info = elements(target.ask_indexes(0, &[b"FT.INFO", name])?);
                if let Some(holder) = word(&info.unwrap_or_default(), "index_name")
                    && holder != index.name
                    && copied.indexes.iter().all(|other| other.name != holder)
                {
                    conflicts.insert(format!("the index or alias {}", printable(name)));
                }
            }
        }
        Ok(conflicts)
    }

    /// The definitions of a snapshot. A library has its name in its first line.
    pub(crate) fn of_snapshot(
        libraries: Vec<Vec<u8>>,
        indexes: Vec<Definition>,
        dictionaries: WordLists,
    ) -> Definitions {
        let with_name = |code: Vec<u8>| (library_name(&code).unwrap_or_default().to_vec(), code);
        Definitions {
            libraries: libraries.into_iter().map(with_name).collect(),
            indexes,
            dictionaries,
            ..Definitions::default()
        }
    }

    /// Changes a target that has the definitions `old` to these. Returns a line for each refusal.
    pub(crate) fn replace(
        &self,
        old: &Definitions,
        target: &mut Side,
        detail: Detail,
    ) -> Result<OrderedSet<String>> {
        let mut refusals = OrderedSet::new();
        let nodes = target.nodes();
        let mut run = |node, name: &[u8], words: &[&[u8]]| -> Result<()> {
            if let Value::Error(why) = target.ask_indexes(node, words)?
                && words[1] != b"DELETE"
            {
                refusals.insert(format!(
                    "the library or index {} ({})",
                    printable(name),
                    printable(&why)
                ));
            }
            Ok(())
        };
        for node in nodes {
            // A function may have moved to another library, and a node may lack a library that the others have.
            for (name, _) in old
                .libraries
                .iter()
                .filter(|(name, code)| self.libraries.get(*name) != Some(code))
            {
                run(node, name, &[b"FUNCTION", b"DELETE", name])?;
            }
            for (name, code) in self.libraries.iter() {
                run(node, name, &[b"FUNCTION", b"LOAD", b"REPLACE", code])?;
            }
        }
        // Any node passes these on to the others.
        for index in old
            .indexes
            .iter()
            .filter(|index| !self.has_index_like(index, detail))
        {
            run(0, &index.name, &[b"FT.DROPINDEX", &index.name])?;
        }
        for index in self
            .indexes
            .iter()
            .filter(|index| !old.has_index_like(index, detail))
        {
            for command in index.commands() {
                run(0, &index.name, &Vec::from_iter(command.as_args().iter()))?;
            }
        }
        for command in self.dictionaries.commands_from(&old.dictionaries) {
            let words = Vec::from_iter(command.as_args().iter());
            run(0, words[1], &words)?;
        }
        Ok(refusals)
    }
}

/// The name in a first line such as `#!lua name=shop`.
fn library_name(code: &[u8]) -> Option<&[u8]> {
    let head = code.split(|byte| *byte == b'\n').next()?;
    let mut words = head.split(u8::is_ascii_whitespace);
    words.find_map(|word| word.strip_prefix(b"name="))
}

/// The words that create an index. FT.INFO shows the value of EF_RUNTIME only on some servers, so it does not count there.
fn words_of(index: &Definition, detail: Detail) -> Vec<Vec<u8>> {
    let mut words = Vec::new();
    for command in index.commands() {
        words.extend(command.as_args().iter().map(<[u8]>::to_vec));
    }
    let mut is_value = false;
    words.retain(|word| {
        !std::mem::replace(
            &mut is_value,
            word == b"EF_RUNTIME" && detail == Detail::Info,
        )
    });
    words
}
