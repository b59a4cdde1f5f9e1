//! The dictionaries of FT.SPELLCHECK as commands. They are a part of the catalog, but of no index.

use data::resp::args::OwnedArgs;

use super::WordLists;

/// Most words in one generated command, so that it does not hold up the server that runs it.
const WORDS_PER_COMMAND: usize = 512;

impl WordLists {
    /// The commands that create these lists as dictionaries.
    pub fn commands(&self) -> Vec<OwnedArgs> {
        self.commands_from(&WordLists::default())
    }

    /// The commands that turn the dictionaries `old` into these.
    pub fn commands_from(&self, old: &WordLists) -> Vec<OwnedArgs> {
        let mut commands = old.commands_for_surplus(b"FT.DICTDEL", self);
        commands.extend(self.commands_for_surplus(b"FT.DICTADD", old));
        commands
    }

    /// Calls of `command` with all words that `other` lacks.
    fn commands_for_surplus(&self, command: &[u8], other: &WordLists) -> Vec<OwnedArgs> {
        let mut commands = Vec::new();
        for (name, list) in self.iter() {
            let surplus = Vec::from_iter(list.iter().filter(|word| !other.contains(name, word)));
            for words in surplus.chunks(WORDS_PER_COMMAND) {
                commands.push([command, name].iter().chain(words).copied().collect());
            }
        }
        commands
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::schema::{Catalog, Change, Origin, Verb};

    fn apply(catalog: Catalog, command: OwnedArgs) -> Catalog {
        let args = command.as_args();
        let verb = match args.at(0) {
            b"FT.DICTADD" => Verb::AddWords,
            b"FT.DICTDEL" => Verb::DeleteWords,
            _ => Verb::Create,
        };
        let change = Change::parse(verb, &args).unwrap();
        change.apply(&catalog, Origin::Log).unwrap()
    }

    fn catalog(lines: &str) -> Catalog {
        let command = |line: &str| line.split(' ').map(str::as_bytes).collect();
        lines
            .split("; ")
            .map(command)
            .fold(Catalog::default(), apply)
    }

    #[test]
    fn words_are_found_in_byte_order() {
        let words = catalog("FT.DICTADD d c a B").dictionary(b"d").unwrap();
        assert_eq!(words.first_from(b"").unwrap(), b"B");
        assert_eq!(words.first_from(b"a").unwrap(), b"a");
        assert_eq!(words.first_from(b"aa").unwrap(), b"c");
        assert_eq!(words.first_from(b"d"), None);
        assert!(!words.contains(b"b"));
    }

    #[test]
    fn only_a_change_of_words_changes_the_version() {
        let version = catalog("FT.DICTADD d a").version();
        assert_eq!(
            catalog("FT.DICTADD d a; FT.DICTADD d a; FT.DICTDEL d b").version(),
            version
        );
        assert!(catalog("FT.DICTADD d a; FT.DICTDEL d a").version() > version);
    }

    #[test]
    fn a_node_and_its_replica_get_the_dictionaries_of_the_source() {
        let own = catalog("FT.DICTADD d a b; FT.DICTADD gone a");
        let source = catalog("FT.DICTADD d b dictionaries; FT.DICTADD new a");
        let adoption = own.adopt(&source.dump().as_args()).unwrap();
        assert!(adoption.catalog.is_like(&source));
        assert!(
            adoption
                .commands
                .into_iter()
                .fold(own, apply)
                .is_like(&source)
        );
    }

    #[test]
    fn a_dump_without_dictionaries_has_the_form_of_earlier_releases() {
        let dump = catalog("FT.DICTADD d a; FT.DICTDEL d a").dump();
        assert_eq!(
            Vec::from_iter(dump.as_args().skip(1).iter()),
            [b"23", b"n0"]
        );
    }

    #[test]
    fn a_load_in_two_steps_ends_with_the_version_of_the_file() {
        let file = Arc::new(catalog("FT.CREATE i SCHEMA t TEXT; FT.DICTADD d a"));
        for first_step in ["FT.CREATE i SCHEMA t TEXT", "FT.DICTADD d a"] {
            let loaded = catalog(first_step).with_loaded(&file).unwrap();
            assert!(loaded.is_like(&file) && loaded.rebuilt().is_like(&file));
            assert_eq!(loaded.version(), file.version());
        }
        let merged = catalog("FT.DICTADD d b").with_loaded(&file).unwrap();
        assert_eq!(merged.dictionaries().word_count(), 2);
        assert_ne!(merged.version(), file.version());
    }
}
