//! Properties of the parsers: of queries, expressions, options, definitions, and messages between nodes.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

use super::*;
use crate::expression::{Expression, Syntax};
use crate::schema::stored::{self, Item};

/// Sequences of the pieces that `§` separates.
fn soup(pieces: &'static str, glue: &'static str) -> impl Strategy<Value = String> {
    prop::collection::vec(select(Vec::from_iter(pieces.split('§'))), 0..8)
        .prop_map(move |it| it.join(glue))
}

const QUERY: &str = r#" § § § §(§)§|§-§~§*§"§'§\§%§@§:§{§}§[§]§$§;§=>§é§1§word1§run§the§wo*§*ing§%runing%§w'w?r*'§"word1 running"§""§$q§@t:§@t|g:§@g:{all|g*}§@g:{§@n:[(1 inf]§@n:[5 1]§@n>=2§@n:[§@p:[1 0 500 km]§ismissing(@g)§@v:[VECTOR_RANGE 2300 $q]§=>[KNN 2 @v $q]§=>{$weight:2;$slop:1}§=>{$yield_distance_as:d}"#;
const EXPRESSION: &str = r#"@n§@t§@x§.n§1§0.5§1e§-§+§*§/§%§^§**§<§==§&&§||§!§not§ in §(§)§[§]§,§'a,b'§"§\§é§split(@t,'r')§substr(@t,-9,99)§format('%s%',§timefmt(@n*1e11,'%c %')§parsetime(@t,'word%s')§case(§exists(§matched_terms(1)§geodistance(@p,1,2)§upper(§month(1e18)"#;
const STEPS: &str = "LOAD *§LOAD 2 t __key§LOAD 3 n AS m§LOAD 1 $..*§ADDSCORES§SCORER BM25STD.NORM§SCORER TFIDF§APPLY @n%2 AS n§APPLY split(@t,'r') AS t§APPLY 1 AS x§FILTER @n>1§SORTBY 2 @n DESC§SORTBY 1 @t MAX 3§SORTBY 0§LIMIT 1 2§LIMIT 70 2§LIMIT 0 0§GROUPBY 1 @t§GROUPBY 0 REDUCE TOLIST 1 t AS t§GROUPBY 1 @n REDUCE FIRST_VALUE 3 t BY n REDUCE QUANTILE 2 n 1 REDUCE COUNT 0 AS t§DIALECT 3";
const OPTIONS: &str = "NOCONTENT§WITHSCORES§WITHSORTKEYS§WITHPAYLOADS§SORTBY t§SORTBY g DESC§RETURN 1 t§RETURN 3 $.v AS t§RETURN 0§HIGHLIGHT§SUMMARIZE LEN 1§INKEYS 2 1 9§INFIELDS 1 t§FILTER n 1 (4§SLOP 0§INORDER§LIMIT 2 2§LIMIT 64 1§SCORER BM25§SCORER DISMAX§DIALECT 3§LANGUAGE greek§LIMIT§3";
const FIELDS: &str = "b TAG§c AS d NUMERIC§e TEXT WEIGHT 0.5§f GEO§g TAG SEPARATOR ; CASESENSITIVE§SORTABLE§UNF§NOSTEM§INDEXMISSING§NOINDEX§weight NUMERIC§v VECTOR FLAT 6 TYPE FLOAT16 DIM 3 DISTANCE_METRIC IP§w VECTOR HNSW 8 TYPE UINT8 DIM 1 DISTANCE_METRIC L2 M 5§x VECTOR SVS-VAMANA 6 TYPE FLOAT32 DIM 9 DISTANCE_METRIC COSINE";
const RULES: &str = "ON JSON§PREFIX 2 a ab§FILTER @b>1§LANGUAGE german§SCORE 0.25§SCORE_FIELD s§PAYLOAD_FIELD p§STOPWORDS 0§STOPWORDS 2 X y§TEMPORARY 5§NOFREQS§MAXTEXTFIELDS";

/// A command is refused, or has the same reply in one step, in many, and by way of another node.
fn check_command(request: Request, line: &str, damage: (Index, u8)) {
    let mut data = Data::with(6);
    if data.plan(request, line).is_err() {
        return;
    }
    let plan = |data: &Data| data.plan(request, line).unwrap();
    let [whole, stepwise] = [1 << 30, 1]
        .map(|step| data.run(data.query(plan(&data), Protocol::Resp3), step, |_, _| ()));
    assert_eq!(
        whole.escape_ascii().to_string(),
        stepwise.escape_ascii().to_string()
    );
    assert_eq!(data::resp::elements::element_len(&whole), Some(whole.len()));
    for flipped in [0, damage.1] {
        let (mut query, mut remote) = (
            Query::of_cluster(plan(&data), data.index(), start(Protocol::Resp3)),
            Vec::new(),
        );
        while let Next::Ask { mut question, .. } = data.advance(&mut query, 0, 1 << 30) {
            let reply = data.run(
                Query::part(plan(&data), data.index(), &question, start(Protocol::Resp2)).unwrap(),
                1 << 30,
                |_, _| (),
            );
            let Some(mut answer) = array_elements(&reply).pop().and_then(bulk).map(Vec::from)
            else {
                return assert!(flipped > 0 || whole[0] == b'-');
            };
            *damage.0.get_mut(&mut answer) ^= flipped;
            *damage.0.get_mut(&mut question) ^= flipped;
            _ = Query::part(plan(&data), data.index(), &question, start(Protocol::Resp2))
                .map(|it| data.run(it, 1 << 30, |_, _| ()));
            query
                .take_answers(&[&answer], 0)
                .unwrap_or_else(|error| query.fail(error));
        }
        query.finish(&data.cursors, Duration::ZERO, &mut remote);
        assert!(flipped > 0 || remote == whole, "{}", remote.escape_ascii());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1500, rng_seed: RngSeed::Fixed(50), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn queries_are_refused_or_answered_alike(query in soup(QUERY, ""), dialect in 1..3, damage: (Index, u8)) {
        check_command(Request::Search, &format!("FT.SEARCH i `{query}` WITHSCORES DIALECT {dialect} PARAMS 2 q #!"), damage);
        check_command(Request::SpellCheck, &format!("FT.SPELLCHECK i `{query}` DISTANCE 3 DIALECT {dialect}"), damage);
    }

    #[test]
    fn options_and_steps_are_refused_or_answered_alike(options in soup(OPTIONS, " "), steps in soup(STEPS, " "), query in select(&["*", "wo* run", "run=>[KNN 4 @v $q]"][..]), damage: (Index, u8)) {
        check_command(Request::Search, &format!("FT.SEARCH i `{query}` DIALECT 2 PARAMS 2 q #! {options}"), damage);
        check_command(Request::Aggregate, &format!("FT.AGGREGATE i `{query}` DIALECT 2 PARAMS 2 q #! {steps}"), damage);
        check_command(Request::Hybrid, &format!("FT.HYBRID i SEARCH `{query}` VSIM @v #! KNN 2 K 3 {steps}"), damage);
    }

    #[test]
    fn expressions_are_refused_or_answered_alike(expression in soup(EXPRESSION, ""), damage: (Index, u8)) {
        check_command(Request::Aggregate, &format!("FT.AGGREGATE i run APPLY `{expression}` AS y"), damage);
        if let Ok(filter) = AttributeFilter::parse(expression.as_bytes()) {
            prop_assert!(!filter.accepts(b"no JSON", HashSeed(0)));
            filter.accepts(br#"{"n":[1,"a"]}"#, HashSeed(0));
        }
    }

    #[test]
    fn definitions_survive_files_and_commands(rules in soup(RULES, " "), fields in soup(FIELDS, " "), place: Index, number in 0..40_u64) {
        let (mut data, mut copy) = (Data::default(), Data::default());
        if data.define(Verb::Create, &format!("FT.CREATE i {rules} SCHEMA a TEXT {fields}")).is_err() { return Ok(()); }
        data.define(Verb::AddAlias, "FT.ALIASADD other i").unwrap();
        data.define(Verb::AddSynonyms, "FT.SYNUPDATE i group Boy child").unwrap();
        let definitions = |data: &Data| Vec::from_iter(data.catalog().all().map(|it| it.definition.clone()));
        for (command, verb) in definitions(&data)[0].commands().iter().zip([Verb::Create, Verb::UpdateAlias, Verb::AddSynonyms, Verb::AddSynonyms]) {
            copy.define(verb, &String::from_iter(command.as_args().iter().map(|it| format!("`{}` ", it.escape_ascii())))).unwrap();
        }
        prop_assert_eq!(definitions(&copy), definitions(&data));
        let stored::Encoded { encoding, mut items } = stored::write(&definitions(&data));
        prop_assert_eq!(stored::read(encoding, &items), Ok(definitions(&data)));
        prop_assert!(stored::read(encoding, &items[..place.index(items.len())]).is_err());
        *place.get_mut(&mut items) = Item::Number(number);
        _ = stored::read(encoding, &items).map(|it| stored::write(&it));
    }
}

#[test]
fn a_field_with_the_name_of_a_keyword_survives_commands() {
    let keywords = FIELDS.split(['§', ' ']).chain([
        "PHONETIC",
        "WITHSUFFIXTRIE",
        "INDEXEMPTY",
        "SCHEMA",
        "ADD",
    ]);
    let definition = |data: &Data| data.catalog().all().next().unwrap().definition.clone();
    for name in keywords.map(str::to_lowercase) {
        for kind in ["TEXT", "TAG", "NUMERIC", "GEO"] {
            let (mut data, mut copy) = (Data::default(), Data::default());
            data.define(Verb::Create, &format!("FT.CREATE i SCHEMA first {kind}"))
                .unwrap();
            data.define(Verb::Alter, &format!("FT.ALTER i SCHEMA ADD {name} TAG"))
                .unwrap();
            for (command, verb) in definition(&data)
                .commands()
                .iter()
                .zip([Verb::Create, Verb::Alter])
            {
                let words = command.as_args();
                let line = String::from_iter(
                    words
                        .iter()
                        .map(|word| format!("`{}` ", word.escape_ascii())),
                );
                assert_eq!(copy.define(verb, &line), Ok(()), "{line}");
            }
            assert_eq!(definition(&copy), definition(&data));
        }
    }
}

#[test]
fn deep_and_large_input_is_refused() {
    let mut data = Data::with(1);
    for query in [
        "(".repeat(1 << 20),
        "-".repeat(200) + "x",
        "@t:".repeat(200) + "x",
        "x|".repeat(40_000) + "x",
        "ab* ".repeat(300),
        "x".repeat(5 << 20),
    ] {
        for dialect in 1..3 {
            assert!(
                data.plan(
                    Request::Search,
                    &format!("FT.SEARCH i `{query}` DIALECT {dialect}")
                )
                .err()
                .unwrap()
                .0
                .starts_with("ERR A query may have")
            );
        }
    }
    assert_eq!(
        keys(&data.search(
            &format!("`{}run{}`", "(run|x ".repeat(128), ")".repeat(128)),
            |_, _| ()
        )),
        ["0"]
    );
    let widest = format!("FT.SEARCH i {}x", "running|".repeat(32_767));
    assert!(data.plan(Request::Search, &widest).is_ok());
    for expression in [
        "(".repeat(1 << 20),
        "2^".repeat(200) + "2",
        "1+".repeat(40_000) + "1",
    ] {
        assert!(
            Expression::with_names(expression.as_bytes(), Syntax::Search)
                .unwrap_err()
                .0
                .starts_with("ERR An expression may have")
        );
    }
}

#[test]
fn one_row_cannot_exceed_the_memory_of_a_query() {
    let mut data = Data::with(0);
    data.set(
        0,
        Some(&format!(
            r#"{{"long":"{}","list":"{:?}"}}"#,
            "x".repeat(4 << 20),
            Vec::from_iter(0..250)
        )),
    );
    for steps in [
        format!("APPLY format('x'{})", ",to_str(@long)".repeat(70)),
        "APPLY split(@list) AS x GROUPBY 1 @x REDUCE FIRST_VALUE 1 @long".into(),
    ] {
        let line = format!("FT.AGGREGATE i * LOAD 6 $.long AS long $.list AS list {steps}");
        let query = data.query(
            data.plan(Request::Aggregate, &line).unwrap(),
            Protocol::Resp2,
        );
        assert!(String::from_utf8_lossy(&data.run(query, 1, |_, _| ())).contains("256 MiB"));
    }
}

#[test]
fn a_text_among_numbers_does_not_end_the_filter_of_a_vector_set() {
    let filter = AttributeFilter::parse(b".a > 5 or .a == 'abc'").unwrap();
    assert!(filter.accepts(br#"{"a":"abc"}"#, HashSeed(0)));
}
