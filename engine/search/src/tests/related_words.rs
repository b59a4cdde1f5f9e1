//! Sounds, synonyms, dictionaries, and Chinese text.

use super::*;

fn index(definition: &str, documents: &[&str]) -> Data {
    let mut data = Data::default();
    data.define(Verb::Create, &format!("FT.CREATE i ON JSON {definition}"))
        .unwrap();
    for (number, document) in documents.iter().enumerate() {
        data.set(number, Some(document));
    }
    data
}

fn found(data: &mut Data, query: &str) -> String {
    let mut keys = keys(&data.search(query, |_, _| ()));
    keys.sort();
    keys.join(" ")
}

#[test]
fn phonetic_fields_match_by_sound() {
    let mut data = index(
        "SCHEMA $.a AS a TEXT PHONETIC dm:fr $.b AS b TEXT",
        &[
            r#"{"a":"Jon Smith"}"#,
            r#"{"a":"John Smyth","b":"Jon"}"#,
            r#"{"a":"Müller 123","b":"John"}"#,
        ],
    );
    for (query, expected) in [
        ("@a:jon", "0 1"),
        ("jan", "0 1"),
        ("@b:jon", "1"),
        ("-jan", "2"),
        ("miller", "2"),
        ("456", ""),
        ("@a:jon VERBATIM", "0"),
        ("`\"jon smith\"`", "0"),
        ("`jan smithe` SLOP 0 INORDER", "0 1"),
        ("@a:jon=>{$phonetic:false}", "0"),
        ("`(jan=>{$phonetic:true} smyth)=>{$phonetic:false}`", "1"),
        ("@a:w'???'", "0 2"),
    ] {
        assert_eq!(found(&mut data, query), expected, "{query}");
    }
    let reply = data.search("jan RETURN 2 a b HIGHLIGHT INKEYS 1 1", |_, _| ());
    assert_eq!(
        keys(array_elements(&reply)[2]),
        ["a", "<b>John</b> Smyth", "b", "Jon"]
    );
    assert!(
        data.plan(Request::Search, "FT i @b:jon=>{$phonetic:true}")
            .is_err()
    );
}

#[test]
fn late_synonyms_apply_to_later_writes_until_a_scan() {
    let mut data = index("SCHEMA $ AS t TEXT", &[r#""sofa""#, r#""bench""#]);
    data.define(Verb::AddSynonyms, "FT.SYNUPDATE i seats bench")
        .unwrap();
    data.define(
        Verb::AddSynonyms,
        "FT.SYNUPDATE i seats SKIPINITIALSCAN sofa couch bench",
    )
    .unwrap();
    data.set(2, Some(r#""red sofa""#));
    data.define(
        Verb::AddSynonyms,
        "FT.SYNUPDATE i beds SKIPINITIALSCAN sofa cot",
    )
    .unwrap();
    data.set(3, Some(r#""sofa""#));
    for (query, expected) in [
        ("couch", "1 2 3"),
        ("cot", "3"),
        ("sofa", "0 1 2 3"),
        ("`red couch` SLOP 0", "2"),
    ] {
        assert_eq!(found(&mut data, query), expected, "{query}");
    }
    let copy = Catalog::default()
        .adopt(&data.catalog().dump().as_args())
        .unwrap();
    assert!(copy.catalog.is_like(data.catalog()));
    data.define(Verb::AddSynonyms, "FT.SYNUPDATE i seats sofa")
        .unwrap();
    assert_eq!(found(&mut data, "cot"), "0 2 3");
}

#[test]
fn a_query_fails_while_chinese_text_may_hide_its_words() {
    let mut data = index(
        "LANGUAGE_FIELD $.l SCHEMA $.t AS t TEXT",
        &[r#"{"t":"redis 同步"}"#, r#"{"t":"主从同步","l":"chinese"}"#],
    );
    let is_refused = |data: &mut Data, query| {
        String::from_utf8_lossy(&data.search(query, |_, _| ())).contains("chinese is not supported")
    };
    assert!(is_refused(&mut data, "同步") && is_refused(&mut data, "-同步*"));
    assert_eq!(found(&mut data, "redis"), "0");
    data.set(1, Some(r#"{"t":"redis支持","l":"chinese"}"#));
    assert_eq!(found(&mut data, "redis"), "0 1");
    assert_eq!(found(&mut data, "*"), "0 1");
    data.set(1, None);
    assert_eq!(found(&mut data, "同步"), "0");
}

#[test]
fn a_chinese_index_of_redis_refuses_all_words() {
    let creation = words(&SCHEMA.replace("SCHEMA", "LANGUAGE chinese SCHEMA"));
    let change = Change::parse(Verb::Create, &creation.as_args()).unwrap();
    let catalog = change.apply(&Catalog::default(), Origin::Log).unwrap();
    let error = |request, line| {
        Plan::parse(
            request,
            &words(line).as_args(),
            &catalog,
            Settings::default(),
        )
        .err()
    };
    assert_eq!(error(Request::Search, "FT i @g:{x}"), None);
    for (request, line) in [
        (Request::Search, "FT i -x"),
        (Request::Hybrid, "FT i 2 SEARCH x VSIM @v !!"),
    ] {
        assert!(error(request, line).unwrap().0.contains("chinese"));
    }
}

#[test]
fn the_words_of_a_tag_may_be_parameters() {
    let mut data = index("SCHEMA $ AS g TAG", &[r#""New York""#, r#""under $5""#]);
    for (tags, expected) in [
        ("$a $b", "0"),
        (" $a york ", "0"),
        ("new $b|under $5", "0 1"),
        ("$a |$b", ""),
    ] {
        assert_eq!(
            found(&mut data, &format!("`@g:{{{tags}}}` PARAMS 4 a new b York")),
            expected,
            "{tags}"
        );
    }
}

#[test]
fn synonyms_and_dictionaries_count_as_memory() {
    let mut data = Data::with(0);
    let empty = data.bytes();
    let list = String::from_iter((0..1000).map(|number| format!(" {number:0100}")));
    data.define(Verb::AddWords, &format!("FT.DICTADD d {list}"))
        .unwrap();
    assert!((150_000..250_000).contains(&(data.bytes() - empty)));
    data.define(Verb::DeleteWords, &format!("FT.DICTDEL d {list}"))
        .unwrap();
    assert_eq!(data.bytes(), empty);
    data.define(Verb::AddSynonyms, &format!("FT.SYNUPDATE i g {list}"))
        .unwrap();
    assert!((400_000..600_000).contains(&(data.bytes() - empty)));
    data.define(Verb::DropIndex, "FT.DROPINDEX i").unwrap();
    assert_eq!(data.bytes(), 0);
}

#[test]
fn shards_share_the_words_that_a_command_adds() {
    let old = Catalog::default();
    let lists = ["FT.DICTADD d a", "FT.DICTADD d a", "FT.DICTADD d b"].map(|line| {
        let command = words(line);
        let change = Change::parse(Verb::AddWords, &command.as_args()).unwrap();
        change
            .apply(&old, Origin::Client)
            .unwrap()
            .dictionary(b"d")
            .unwrap()
    });
    let [first, second, other] = lists.each_ref().map(|list| list.first_from(b"").unwrap());
    assert!(std::ptr::eq(first, second));
    assert_eq!(other, b"b");
}

#[test]
fn a_late_synonym_applies_to_a_document_that_is_written_again_with_the_same_values() {
    let mut data = index("SCHEMA $ AS t TEXT", &[r#""sofa""#; 3]);
    data.apply();
    data.define(
        Verb::AddSynonyms,
        "FT.SYNUPDATE i seats SKIPINITIALSCAN sofa couch",
    )
    .unwrap();
    data.set(0, None);
    data.set(0, Some(r#""sofa""#));
    data.set(1, Some(r#""sofa""#));
    assert_eq!(found(&mut data, "couch"), "0 1");
}

#[test]
fn sounds_and_stems_are_shown_only_for_fields_that_have_them() {
    let mut data = index(
        "SCHEMA $.a AS a TEXT PHONETIC dm:en $.b AS b TEXT NOSTEM",
        &[r#"{"a":"John walks","b":"Jon walked jan"}"#],
    );
    let plan = data
        .plan(
            Request::Aggregate,
            "FT i jan|walking APPLY matched_terms() AS m",
        )
        .unwrap();
    let reply = data.run(data.query(plan, Protocol::Resp2), 1, |_, _| ());
    let row = array_elements(array_elements(&reply)[1]);
    assert_eq!(keys(row[1]), ["jan", "john", "walks"]);
    let reply = data.search("jan|walking RETURN 1 b HIGHLIGHT", |_, _| ());
    assert_eq!(
        keys(array_elements(&reply)[2]),
        ["b", "Jon walked <b>jan</b>"]
    );
}
