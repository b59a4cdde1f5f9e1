//! The data of a server that has no key: function libraries and search indexes.

use super::Result;
use super::losses::Losses;
use super::reply::{bytes, elements, printable, strings, word};
use super::side::Side;
use crate::index_info;
use data::ordered::{ColdSort, OrderedMap};
use data::resp::value::Value;
use engine::search::schema::Definition;

#[derive(Default, PartialEq)]
pub(crate) struct Definitions {
    /// The code of each library, by its name.
    pub(crate) libraries: OrderedMap<Vec<u8>, Vec<u8>>,
    /// In the order of their names.
    pub(crate) indexes: Vec<Definition>,
}

/// The elements of a list. A server without the command has none; one that forbids it may have.
fn listed(reply: Value, what: &str, losses: &mut Losses) -> Vec<Value> {
    if matches!(&reply, Value::Error(why) if why.starts_with(b"NOPERM")) {
        losses.add(format!("any {what}, which this user may not list"), None);
    }
    elements(reply).unwrap_or_default()
}

impl Definitions {
    pub(crate) fn read(side: &mut Side, losses: &mut Losses) -> Result<Definitions> {
        let mut all = Definitions::default();
        for node in side.nodes() {
            for library in listed(
                side.ask_node(node, &[b"FUNCTION", b"LIST", b"WITHCODE"])?,
                "functions",
                losses,
            ) {
                let pairs = elements(library)?;
                let [name, code] = ["library_name", "library_code"]
                    .map(|name| word(&pairs, name).unwrap_or_default());
                if *all.libraries.entry(name.clone()).or_insert(code.clone()) != code {
                    losses.add(
                        format!("another node's version of the library {}", printable(&name)),
                        None,
                    );
                }
            }
        }
        let mut names = strings(Value::Array(listed(
            side.ask_node(0, &[b"FT._LIST"])?,
            "search indexes",
            losses,
        )))?;
        names.cold_sort();
        for name in names {
            let info = elements(side.ask_node(0, &[b"FT.INFO", &name])?).map_err(String::from);
            match info.and_then(|info| index_info::definition(&name, &info)) {
                Ok(mut index) => {
                    let synonyms = listed(
                        side.ask_node(0, &[b"FT.SYNDUMP", &name])?,
                        "synonyms",
                        losses,
                    );
                    for [term, groups] in synonyms.as_chunks().0.iter().cloned() {
                        let term = bytes(term)?;
                        for group in strings(groups)? {
                            index.synonyms.add(&group, &term);
                        }
                    }
                    all.indexes.push(index);
                }
                Err(why) => losses.add(
                    format!(
                        "the index {} ({})",
                        printable(&name),
                        printable(why.as_bytes())
                    ),
                    None,
                ),
            }
        }
        Ok(all)
    }

    /// A line for the user about what the server can't tell.
    pub(crate) fn caveat(&self) -> Option<&'static str> {
        (!self.indexes.is_empty()).then_some("Indexes are built from FT.INFO. It shows no aliases or dictionaries, and may hide TEMPORARY, PHONETIC and EF_RUNTIME: set those yourself")
    }

    /// Changes a target that has the definitions `old` to these.
    pub(crate) fn replace(
        &self,
        old: &Definitions,
        target: &mut Side,
        losses: &mut Losses,
    ) -> Result<()> {
        let nodes = target.nodes();
        let mut run = |node, name: &[u8], words: &[&[u8]]| -> Result<()> {
            if let Value::Error(why) = target.ask_node(node, words)?
                && words[1] != b"DELETE"
            {
                losses.add(
                    format!(
                        "the library or index {} ({})",
                        printable(name),
                        printable(&why)
                    ),
                    None,
                );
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
            .filter(|index| !self.indexes.contains(index))
        {
            run(0, &index.name, &[b"FT.DROPINDEX", &index.name])?;
        }
        for index in self
            .indexes
            .iter()
            .filter(|index| !old.indexes.contains(index))
        {
            for command in index.commands() {
                run(0, &index.name, &Vec::from_iter(command.as_args().iter()))?;
            }
        }
        Ok(())
    }
}
