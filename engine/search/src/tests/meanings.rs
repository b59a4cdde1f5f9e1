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
