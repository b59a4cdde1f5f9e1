//! The meaning of rare values and forms of queries.

use super::*;

fn index_of(fields: &str, documents: &[&str]) -> Data {
    let mut data = Data::default();
    data.define(
        Verb::Create,
        &format!("FT.CREATE i ON JSON SCHEMA {fields}"),
    )
    .unwrap();
    for (number, document) in documents.iter().enumerate() {
        data.set(number, Some(document));
    }
    data
}

fn ask(data: &mut Data, request: Request, line: &str) -> Vec<u8> {
    let plan = data.plan(request, &format!("FT i {line}")).unwrap();
    data.run(data.query(plan, Protocol::Resp2), 1, |_, _| ())
}

/// The keys that FT.SEARCH finds, joined by blanks.
fn found(data: &mut Data, line: &str) -> String {
    keys(&ask(data, Request::Search, line)).join(" ")
}

#[test]
fn null_is_not_missing() {
    for kind in ["TEXT", "TAG", "NUMERIC", "GEO"] {
        let documents = [r#"{"k":null}"#, r#"{"k":[null]}"#, "{}"];
        let data = &mut index_of(&format!("$.k AS k {kind} INDEXMISSING"), &documents);
        assert_eq!(found(data, "ismissing(@k) DIALECT 2"), "2", "{kind}");
    }
}

#[test]
fn a_restriction_that_nothing_meets_is_not_dropped() {
    let data = &mut index_of("$.t AS t TEXT $.u AS u TEXT", &[r#"{"t":"one","u":"two"}"#]);
    for (line, expected) in [
        ("one INKEYS 0", ""),
        ("* INKEYS 0", ""),
        ("`@t:$a two` PARAMS 2 a the DIALECT 2", ""),
        ("-$a PARAMS 2 a the DIALECT 2", "0"),
        ("`@t:the two` DIALECT 2", "0"),
        ("@t:(@u:two)", ""),
        ("@t:(x|@u:two)", ""),
        ("@t|u:(@u:two)", "0"),
        ("@t:(x)|@u:two", "0"),
    ] {
        assert_eq!(found(data, line), expected, "{line}");
    }
}

/// The last value in the reply of FT.AGGREGATE. Null is `$-1`.
fn last_value(data: &mut Data, steps: &str) -> String {
    let reply = ask(data, Request::Aggregate, &format!("* {steps}"));
    String::from_utf8_lossy(&reply)
        .lines()
        .last()
        .unwrap()
        .into()
}

#[test]
fn steps_see_the_tag_of_a_sortable_field_and_the_json_of_another() {
    for (value, sortable, other) in [
        ("true", "true", "1"),
        ("false", "false", "0"),
        (r#"["x","y"]"#, "x", r#"["x","y"]"#),
    ] {
        let data = &mut index_of(
            "$.k AS s TAG SORTABLE $.k AS o TAG",
            &[&format!(r#"{{"k":{value}}}"#)],
        );
        assert_eq!(last_value(data, "GROUPBY 1 @s"), sortable);
        assert_eq!(
            last_value(data, &format!("FILTER @s=='{sortable}'")),
            sortable
        );
        assert_eq!(last_value(data, "LOAD * GROUPBY 1 @s"), sortable);
        let reply = ask(data, Request::Search, "* SORTBY s");
        assert_eq!(keys(array_elements(&reply)[2])[..2], ["s", sortable]);
        assert_eq!(last_value(data, "GROUPBY 1 @o"), other);
    }
}

#[test]
fn parsetime_reads_the_forms_of_strptime() {
    let data = &mut Data::with(1);
    for (text, format) in [
        ("2024-01-02T03:04:05Z", "%FT%T%z"),
        ("2024-01-02T03:04:05.25+00:00", "%FT%T%.f%z"),
        ("2024-01-02T05:34:05+0230", "%FT%T%z"),
        ("Fri, 02 Jan 2024 03:04:05 GMT", "%A, %d %B %Y %T %Z"),
        ("2 JANUARY 24 3:4:5", "%Od %b %Ey %X"),
        ("20240102030405 and more", "%Y%m%d%H%M%S"),
    ] {
        assert_eq!(
            last_value(data, &format!("APPLY `parsetime('{text}','{format}')`")),
            "1704164645",
            "{text}"
        );
    }
    for text in ["", "2024-13-01", "2024-01", "2024/01/02"] {
        assert_eq!(
            last_value(data, &format!("APPLY parsetime('{text}','%F')")),
            "$-1"
        );
    }
}

#[test]
fn parsetime_reads_what_timefmt_writes() {
    let data = &mut Data::with(1);
    let mut random = data::random::Random::new(1);
    for format in [
        "%c",
        "%x %X",
        "%D %r",
        "%C%y %j %R:%S",
        "%G %V %u %T",
        "%Y %U %a %T %Z",
        "%Y %W %w %T%z",
        "%s",
    ]
    .repeat(30)
    {
        let seconds = random.below(3_000_000_000).to_string();
        let step = format!("APPLY `parsetime(timefmt({seconds},'{format}'),'{format}')`");
        assert_eq!(last_value(data, &step), seconds, "{format}");
    }
}

#[test]
fn time_goes_on_after_the_year_9999() {
    let data = &mut Data::with(1);
    for (expression, expected) in [
        ("parsetime('9999-12-31','%F')", "253402214400"),
        ("timefmt(253402300800)", "10000-01-01T00:00:00Z"),
        ("year(253402300800)", "10000"),
        ("month(253402400800)", "253402300800"),
        ("year(1e300)", "$-1"),
    ] {
        assert_eq!(last_value(data, &format!("APPLY {expression}")), expected);
    }
}

#[test]
fn the_filter_of_a_vector_set_reads_only_the_members_that_it_names() {
    let attributes =
        br#"{"x":NaN,"y":{"a":["}\"",1]},"a":"10","\u0064":"2024\u002d05","n":null,"z":"\ud83d"}"#;
    for (text, expected) in [
        (".a > '9'", true),
        (".n + 1 == 1", true),
        (".d > '2024-04'", true),
        (".d >= '2024-06'", false),
        (".x or 1", false),
    ] {
        let filter = AttributeFilter::parse(text.as_bytes()).unwrap();
        assert_eq!(filter.accepts(attributes, HashSeed(0)), expected, "{text}");
        // No cut before the first valid member passes, or panics.
        assert!((0..32).all(|len| !filter.accepts(&attributes[..len], HashSeed(0))));
    }
}

#[test]
fn white_space_in_a_tag_is_one_blank_unless_it_is_escaped() {
    let data = &mut index_of(
        "$.g AS g TAG",
        &[r#"{"g":"new york"}"#, r#"{"g":"new  york"}"#],
    );
    assert_eq!(found(data, "`@g:{new \t york}`"), "0");
    assert_eq!(found(data, r"`@g:{new\ \ york}`"), "1");
}

#[test]
fn max_keeps_the_offset_of_a_limit() {
    assert_eq!(
        last_value(&mut Data::with(9), "LIMIT 3 5 SORTBY 1 @n MAX 1"),
        "3"
    );
}

#[test]
fn quantile_takes_a_resolution() {
    assert_eq!(
        last_value(&mut Data::with(9), "GROUPBY 0 REDUCE QUANTILE 3 @n 0.5 100"),
        "4"
    );
}

#[test]
fn only_a_node_with_the_same_definition_answers() {
    let nodes = ["", "NOFIELDS"].map(|hint| {
        let mut data = Data::default();
        data.define(Verb::Create, &format!("FT.CREATE i {hint} SCHEMA t TEXT"))
            .unwrap();
        data
    });
    let plan = |data: &Data| data.plan(Request::Search, "FT.SEARCH i x").unwrap();
    let start = start(Protocol::Resp2);
    let mut query = Query::of_cluster(plan(&nodes[0]), nodes[0].index(), start);
    let Next::Ask { question, .. } = nodes[0].advance(&mut query, 0, 1) else {
        panic!("it has to ask")
    };
    let answers = |data: &Data| Query::part(plan(data), data.index(), &question, start).is_ok();
    assert_eq!(nodes.each_ref().map(answers), [true, false]);
}

#[test]
fn the_sign_of_a_number_is_a_part_of_its_term() {
    let documents = [
        r#"{"t":"report-2020"}"#,
        r#"{"t":"report 2021"}"#,
        r#"{"t":"report \\-2020"}"#,
    ];
    let data = &mut index_of("$.t AS t TEXT", &documents);
    for dialect in [1, 2] {
        for (query, expected) in [
            ("report -2020", "2"),
            ("-2020", "2"),
            ("@t:-2021", ""),
            ("report-2020", "0"),
            ("report -(2020)", "1 2"),
        ] {
            let line = format!("`{query}` DIALECT {dialect}");
            assert_eq!(found(data, &line), expected, "{line}");
        }
    }
}

#[test]
fn a_decimal_number_is_one_clause() {
    let documents = [
        r#"{"t":"python 3\\.14 \\-2\\.5"}"#,
        r#"{"t":"part 3 1e","o":"14 pages 5"}"#,
        r#"{"t":"python 2.5"}"#,
        r#"{"t":"python 3.14 1e-5"}"#,
    ];
    let data = &mut index_of("$.t AS t TEXT $.o AS o TEXT", &documents);
    for dialect in [1, 2] {
        for (query, expected) in [
            ("@t:3.14", "0 3"),
            ("@t:3.14*", "0 3"),
            ("python 3.14", "0 3"),
            ("python -@t:3.14", "2"),
            ("2.5|3.14", "0 2 3"),
            ("-2.5", "0"),
            ("@t:1e-5", "3"),
        ] {
            let line = format!("`{query}` DIALECT {dialect}");
            let mut names = keys(&ask(data, Request::Search, &line));
            names.sort();
            assert_eq!(names.join(" "), expected, "{line}");
        }
    }
}
