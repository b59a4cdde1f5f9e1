//! The names of the commands that change definitions.

use data::resp::args::Args;

use super::{Change, Verb};

/// The public name of each change, and the one under which Redis logs it.
const VERBS: [(&str, &str, Verb); 10] = [
    ("FT.CREATE", "FT._CREATEIFNX", Verb::Create),
    ("FT.ALTER", "FT._ALTERIFNX", Verb::Alter),
    ("FT.DROPINDEX", "FT._DROPINDEXIFX", Verb::DropIndex),
    ("FT.DROP", "FT._DROPIFX", Verb::Drop),
    ("FT.ALIASADD", "FT._ALIASADDIFNX", Verb::AddAlias),
    ("FT.ALIASUPDATE", "FT.ALIASUPDATE", Verb::UpdateAlias),
    ("FT.ALIASDEL", "FT._ALIASDELIFX", Verb::DeleteAlias),
    ("FT.SYNUPDATE", "FT.SYNUPDATE", Verb::AddSynonyms),
    ("FT.DICTADD", "FT.DICTADD", Verb::AddWords),
    ("FT.DICTDEL", "FT.DICTDEL", Verb::DeleteWords),
];

/// The public name and the verb of such a command.
pub fn find_verb(name: &[u8]) -> Option<(&'static str, Verb)> {
    // From version 8 on, Redis logs them with an underscore before.
    let is_meant = |known: &str| {
        name.strip_prefix(b"_")
            .unwrap_or(name)
            .eq_ignore_ascii_case(known.as_bytes())
    };
    VERBS
        .iter()
        .find(|(public, logged, _)| is_meant(public) || is_meant(logged))
        .map(|&(public, _, verb)| (public, verb))
}

/// The command that does what one in the log of a Redis does.
pub fn public_name(logged: &[u8]) -> Option<&'static str> {
    find_verb(logged).map(|(name, _)| name)
}

/// True if the command drops an index with its documents.
pub fn deletes_documents(args: &Args<'_>) -> bool {
    let change = find_verb(args.at(0)).and_then(|(_, verb)| Change::parse(verb, args).ok());
    change.is_some_and(|change| change.deletes_documents())
}
