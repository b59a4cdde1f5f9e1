//! Queries that take a faster way give the replies of equivalent ones that can't take it.

use data::random::Random;

use super::*;

/// There are more documents than a window of postings.
fn random_documents() -> Data {
    let (mut data, mut random) = (Data::with(0), Random::new(1));
    let mut pick = |all: &[&'static str]| all[random.below(all.len() as u64) as usize];
    for number in 0..5000 {
        let text = [(); 5]
            .map(|()| pick(&["cat", "cats", "dog", "dogs", "the", "fish", "", r#"",""#]))
            .join(" ");
        let tag = pick(&[
            r#""red""#,
            r#""Red""#,
            r#"["red"]"#,
            r#""7""#,
            r#""true""#,
            "true",
            "null",
        ]);
        let amount = pick(&["1", "2.5", "-4", "[8,9]", "null"]);
        data.set(
            number,
            Some(&format!(r#"{{"t":["{text}"],"g":{tag},"n":{amount}}}"#)),
        );
    }
    data
}

fn ask(data: &mut Data, request: Request, line: &str, step: usize) -> String {
    let plan = data
        .plan(request, &format!("FT i {line} DIALECT 2"))
        .unwrap();
    let query = data.query(plan, Protocol::Resp2);
    let reply = String::from_utf8(data.run(query, step, |_, _| ())).unwrap();
    assert!(
        reply.starts_with('*') && reply.len() > 40,
        "{line}: {reply}"
    );
    reply
}

#[test]
fn unions_and_phrases() {
    let mut data = random_documents();
    let pairs = [
        ("fish", "fish -owl"),
        ("cat|dogs|fish", "(cat|dogs|fish) -owl"),
        ("do*", "do* -owl"),
        (
            r#""cats dog cats""#,
            r#"("cats" ("dog"|owl) "cats")=>{$slop:0; $inorder:true}"#,
        ),
    ];
    for (fast, plain) in pairs {
        for (options, step) in [
            ("", 100_000),
            ("LIMIT 0 5000", 30_000),
            ("SCORER DISMAX", 1000),
        ] {
            let [one, other] = [fast, plain].map(|it| {
                ask(
                    &mut data,
                    Request::Search,
                    &format!("`{it}` NOCONTENT WITHSCORES {options}"),
                    step,
                )
            });
            assert_eq!(one, other, "{fast} {options}");
        }
    }
}

#[test]
fn groups() {
    let mut data = random_documents();
    for keys in ["0", "1 @x", "2 @y @x"] {
        let rest = format!("GROUPBY {keys} REDUCE COUNT 0 REDUCE AVG 1 @y REDUCE MIN 1 @y");
        let [indexed, read] = ["@g AS x @n AS y", "$['g'] AS x $['n'] AS y"].map(|it| {
            ask(
                &mut data,
                Request::Aggregate,
                &format!("* LOAD 6 {it} {rest}"),
                50_000,
            )
        });
        assert_eq!(indexed, read, "{keys}");
    }
}

#[test]
fn patterns_find_what_a_comparison_with_all_words_finds() {
    let mut random = Random::new(1);
    let mut letters = |count| {
        String::from_iter((0..count).map(|_| ['a', 'b', 'c', 'é'][random.below(4) as usize]))
    };
    let texts = Vec::from_iter(
        (0..3000).map(|number| ["", "longcommonstart"][number % 2].to_owned() + &letters(7)),
    );
    for option in ["", "WITHSUFFIXTRIE"] {
        let mut data = Data::default();
        data.define(
            Verb::Create,
            &format!("FT.CREATE i ON JSON SCHEMA $ AS t TEXT {option} $ AS g TAG {option}"),
        )
        .unwrap();
        for (number, text) in texts.iter().enumerate() {
            data.set(number, Some(&format!("\"{}\"", letters(5))));
            data.set(number, Some(&format!("\"{text}\"")));
        }
        for part in [
            "longcommonstart".into(),
            "longcommonstartab".into(),
            letters(2),
            letters(3),
            letters(6),
        ] {
            let count =
                |test: &dyn Fn(&str) -> bool| texts.iter().filter(|text| test(text)).count();
            for (pattern, expected) in [
                (format!("{part}*"), count(&|text| text.starts_with(&part))),
                (format!("*{part}"), count(&|text| text.ends_with(&part))),
                (format!("*{part}*"), count(&|text| text.contains(&part))),
                (format!("w'*{part}*'"), count(&|text| text.contains(&part))),
            ] {
                for query in [format!("@g:{{{pattern}}}"), pattern] {
                    let plan = data
                        .plan(Request::Search, &format!("FT i {query} LIMIT 0 0"))
                        .unwrap();
                    let reply = data.run(data.query(plan, Protocol::Resp2), 20_000, |_, _| ());
                    assert_eq!(
                        String::from_utf8_lossy(&reply),
                        format!("*1\r\n:{expected}\r\n"),
                        "{query} {option}"
                    );
                }
            }
        }
        let mut narrow = vec!["%abcabca%", "longcommonstartabca*"];
        if !option.is_empty() {
            narrow.push("*abcabc*");
        }
        for query in narrow {
            data.search(&format!("{query} LIMIT 0 0"), |_, step| {
                assert!(step < 300, "{query} reads a tenth of the words")
            });
        }
    }
}

#[test]
fn a_range_around_another_vector_filters_the_walk() {
    let mut data = Data::with(0);
    for number in 0..1600 {
        data.set(
            number,
            Some(&format!(
                r#"{{"v":[{},{}]}}"#,
                33 + number % 50,
                33 + number / 50
            )),
        );
    }
    data.work(usize::MAX);
    let query = "`(@v:[VECTOR_RANGE 900 $far])=>[KNN 5 @v $q]` PARAMS 4 q !! far R@";
    assert_eq!(keys(&data.search(query, |_, _| ())).len(), 5);
}

#[test]
fn copies_of_vectors_do_not_trap_a_walk() {
    let (mut data, mut random) = (Data::default(), Random::new(1));
    data.define(
        Verb::Create,
        "FT.CREATE i ON JSON SCHEMA $ AS v VECTOR HNSW 6 TYPE INT8 DIM 16 DISTANCE_METRIC L2",
    )
    .unwrap();
    let vectors = [(); 30].map(|()| [(); 16].map(|()| b'a' + random.below(26) as u8));
    for number in 0..vectors.len() * 40 {
        data.set(
            2 * number,
            Some(&format!("{:?}", vectors[number % vectors.len()])),
        );
    }
    data.work(usize::MAX);
    for vector in vectors {
        let query = format!(
            "`@v:[VECTOR_RANGE 0.5 $q]` LIMIT 0 99 PARAMS 2 q {}",
            vector.escape_ascii()
        );
        assert_eq!(keys(&data.search(&query, |_, _| ())).len(), 40);
    }
}

#[test]
fn steps_give_these_last_values() {
    let mut data = Data::with(9);
    data.set(9, Some(r#"{"t":"array","n":[5],"a":"one","b":"two"}"#));
    for (line, end) in [
        ("* SORTBY 2 @n DESC GROUPBY 0 REDUCE FIRST_VALUE 1 @n", "8"),
        ("array LOAD 1 @n", "[5]"),
        ("array GROUPBY 0 REDUCE AVG 1 @g", "nan"),
        ("array GROUPBY 0 REDUCE SUM 1 @g", "nan"),
        ("array GROUPBY 0 REDUCE MIN 1 @g", "inf"),
        ("array GROUPBY 0 REDUCE MAX 1 @g", "-inf"),
        ("array GROUPBY 0 REDUCE STDDEV 1 @g", "0"),
        ("array APPLY 0/0>5", "0"),
        ("array APPLY contains('abababxababab','abab')", "4"),
        ("array APPLY timefmt(0,'%x')", "01/01/70"),
        ("array APPLY parsetime('1970-02','%Y-%m')", "2678400"),
        ("array LOAD 6 $.a AS $.b $.b AS c", "two"),
    ] {
        let plan = data
            .plan(Request::Aggregate, &format!("FT.AGGREGATE i {line}"))
            .unwrap();
        let reply = data.run(data.query(plan, Protocol::Resp2), 1, |_, _| ());
        assert!(
            reply.ends_with(format!("\n{end}\r\n").as_bytes()),
            "{line}: {}",
            reply.escape_ascii()
        );
    }
}

#[test]
fn filters_and_weights_keep_the_penalty_for_distant_words() {
    let mut data = Data::with(0);
    data.write(0, "quick brown fox jumps");
    let [plain, others @ ..] = [
        "`quick jumps`",
        "`quick jumps` INKEYS 1 0",
        "`(quick jumps)=>{$weight:1}`",
    ]
    .map(|it| keys(&data.search(&format!("{it} SCORER TFIDF WITHSCORES"), |_, _| ())));
    assert_eq!(others, [plain.clone(), plain]);
}

#[test]
fn repeated_numbers_count_as_memory() {
    let mut data = Data::with(0);
    data.set(0, Some(&format!(r#"{{"n":{:?}}}"#, [1; 1000])));
    assert!(data.bytes() > Data::with(0).bytes() + 8000);
    data.set(0, None);
    assert_eq!(data.bytes(), Data::with(0).bytes());
}
