//! A node takes the definitions of another, and its replica follows by the logged commands.

use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::words;
use crate::schema::{Catalog, Change, Origin, Verb, Version};
use data::resp::args::OwnedArgs;

const CHANGES: &[&str] = &[
    "FT.CREATE a PREFIX 1 x SCHEMA t TEXT WEIGHT 0.5",
    "FT.CREATE a ON JSON PREFIX 2 y z STOPWORDS 1 w SCHEMA $.t AS t TAG",
    "FT.CREATE b TEMPORARY 9 SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC IP",
    "FT.CREATE c SCHEMA v VECTOR SVS-VAMANA 6 TYPE FLOAT32 DIM 9 DISTANCE_METRIC COSINE",
    "FT.ALTER b SCHEMA ADD n NUMERIC SORTABLE",
    "FT.DROPINDEX a",
    "FT.DROPINDEX c",
    "FT.ALIASUPDATE c a",
    "FT.ALIASUPDATE d a",
    "FT.ALIASUPDATE d b",
    "FT.ALIASDEL c",
    "FT.ALIASDEL d",
    "FT.SYNUPDATE a 1 fast quick",
    "FT.SYNUPDATE a 2 fast",
];

fn apply(catalog: &Catalog, command: &OwnedArgs, origin: Origin) -> crate::error::Result<Catalog> {
    let args = command.as_args();
    let verb = match args.at(0) {
        b"FT.CREATE" => Verb::Create,
        b"FT.ALTER" => Verb::Alter,
        b"FT.DROPINDEX" => Verb::DropIndex,
        b"FT.ALIASUPDATE" => Verb::UpdateAlias,
        b"FT.ALIASDEL" => Verb::DeleteAlias,
        _ => Verb::AddSynonyms,
    };
    Change::parse(verb, &args)?.apply(catalog, origin)
}

fn catalogs() -> impl Strategy<Value = Catalog> {
    let change = |catalog, line| apply(&catalog, &words(line), Origin::Client).unwrap_or(catalog);
    prop::collection::vec(select(CHANGES), 0..12)
        .prop_map(move |lines| lines.into_iter().fold(Catalog::default(), change))
}

fn definitions(catalog: &Catalog) -> Vec<crate::schema::Definition> {
    let mut all = Vec::from_iter(catalog.all().map(|index| index.definition.clone()));
    all.sort_by_key(|definition| definition.name.clone());
    all
}

/// Up to 64 fields, with names that begin with `prefix`.
fn fields(prefix: char) -> impl Strategy<Value = String> {
    const KINDS: &[&str] = &[
        "TEXT",
        "TEXT WEIGHT 0.1 NOSTEM SORTABLE",
        "TEXT PHONETIC dm:fr WITHSUFFIXTRIE",
        "TEXT SORTABLE UNF NOINDEX",
        "TEXT INDEXEMPTY INDEXMISSING",
        "TAG SEPARATOR \0",
        "TAG CASESENSITIVE SORTABLE",
        "GEO",
        "VECTOR FLAT 6 TYPE INT8 DIM 3 DISTANCE_METRIC L2",
    ];
    prop::collection::vec(select(KINDS), 1..=64).prop_map(move |kinds| {
        let field = |(number, kind)| format!("$.{prefix}{number} {kind}");
        Vec::from_iter(kinds.into_iter().enumerate().map(field)).join(" ")
    })
}

const OPTIONS: &[&str] = &[
    "ON JSON",
    "MAXTEXTFIELDS",
    "NOOFFSETS",
    "NOHL",
    "NOFIELDS",
    "NOFREQS",
    "STOPWORDS 0",
    "SCORE 0.3",
    "LANGUAGE german",
    "PAYLOAD_FIELD p",
];

proptest! {
    #[test]
    fn any_schema_is_the_same_after_a_snapshot_and_in_a_log(
        options in prop::collection::vec(select(OPTIONS), 0..4),
        first in fields('a'),
        added in fields('b'),
    ) {
        let mut source = Catalog::default();
        for line in [format!("FT.CREATE i {} SCHEMA {first}", options.join(" ")), format!("FT.ALTER i SCHEMA ADD {added}")] {
            source = apply(&source, &words(&line), Origin::Client).unwrap();
        }
        let stored = Catalog::default().adopt(&source.dump().as_args()).unwrap();
        let logged = apply(&Catalog::default(), &stored.commands[0], Origin::Log).unwrap();
        prop_assert_eq!(definitions(&stored.catalog), definitions(&source));
        prop_assert_eq!(definitions(&logged), definitions(&source));
    }

    #[test]
    fn a_node_and_its_replica_get_the_definitions_of_the_source(own in catalogs(), source in catalogs()) {
        let adoption = own.adopt(&source.dump().as_args()).unwrap();
        let follow = |catalog, command| apply(&catalog, command, Origin::Log).unwrap();
        let replica = adoption.commands.iter().fold(own, follow);
        prop_assert_eq!(adoption.catalog.version(), source.version());
        prop_assert_eq!(definitions(&adoption.catalog), definitions(&source));
        prop_assert_eq!(definitions(&replica), definitions(&source));
        for name in ["a", "b", "c", "d"] {
            let find = |catalog: &Catalog| Some(catalog.find(name.as_bytes())?.definition.name.clone());
            prop_assert_eq!(find(&adoption.catalog), find(&source));
        }
    }

    #[test]
    fn equal_definitions_are_not_rebuilt(own in catalogs()) {
        prop_assert!(own.adopt(&own.dump().as_args()).unwrap().commands.is_empty());
    }

    #[test]
    fn different_definitions_have_different_versions(one in catalogs(), other in catalogs()) {
        prop_assert!(one.version() != other.version() || definitions(&one) == definitions(&other));
        prop_assert_eq!(Version::of_note(one.version().note().as_bytes()), Some(one.version()));
    }

    #[test]
    fn a_damaged_dump_is_refused_or_gives_a_valid_catalog(source in catalogs(), at: Index, word in "[nds]?[0-9a-z-]{0,4}") {
        let dump = source.dump();
        let mut damaged = Vec::from_iter(dump.as_args().iter());
        *at.get_mut(&mut damaged) = word.as_bytes();
        if let Ok(adoption) = source.adopt(&OwnedArgs::from_iter(damaged).as_args()) {
            prop_assert!(Catalog::default().adopt(&adoption.catalog.dump().as_args()).is_ok());
        }
    }
}
