//! Queries up to each limit of the manual work in short steps, on ordinary documents and on long, repetitive ones.

use data::random::Random;

use super::matching::Search;
use super::*;
use crate::filter::{END, MatcherState};
use crate::settings::{MAX_CLAUSES, MAX_DEPTH};

/// The default of `search-step`.
const STEP: usize = 50_000;
/// Most units in one step. A unit is about a nanosecond.
const MAX_STEP: usize = 1_500_000;
const MAX_PATTERNS: usize = 256;

fn joined(count: usize, glue: &str, part: impl FnMut(usize) -> String) -> String {
    Vec::from_iter((0..count).map(part)).join(glue)
}

pub(super) fn ordinary_documents() -> Data {
    Data::with(2000)
}

/// Each has about 200 KB.
pub(super) fn long_documents() -> Data {
    let mut data = Data::with(0);
    data.write(0, &("running ".repeat(25_000) + "word1"));
    data.write(
        1,
        &joined(12_000, " ", |number| format!("word{number} running")),
    );
    data.write(2, &joined(100, " ", |number| "a".repeat(2000 + number)));
    data.apply();
    data
}

/// Arguments of FT.SEARCH.
pub(super) fn large_queries(seed: u64) -> Vec<String> {
    let mut random = Random::new(seed);
    let mut list = |count, glue, forms: &[&str]| {
        joined(count, glue, |_| {
            let form = forms[random.below(forms.len() as u64) as usize];
            form.replace('#', &random.below(2000).to_string())
        })
    };
    let patterns = ["wo*", "*ord#", "*un*", "%%%word#%%%", "w'*a?a*#'", "w'r*g'"];
    let leaves = [
        "word#",
        "-word#",
        "@n:[# 2000]",
        "@n:[# #]",
        "@g:{g3}",
        "@p:[1 1 1# km]",
        "ismissing(@g)",
        "@v:[VECTOR_RANGE # $q]",
    ];
    let repeated = list(MAX_CLAUSES - 1, " ", &["running"]);
    let long_word = "a".repeat((4 << 20) - 20);
    let queries = [
        format!("`{repeated} word1` SLOP 1"),
        format!("`{repeated} word1` SLOP 9 INORDER"),
        format!("`{repeated}` SCORER TFIDF"),
        format!("`\"{repeated} word1\"`"),
        format!("`@t:\"{} word1\"`", list(15, " ", &["running"])),
        format!("`{}`", list(MAX_CLAUSES / 2, "|", &["\"running word#\""])),
        list(MAX_CLAUSES, "|", &["running", "word#"]),
        format!("-@g:{{{}}}", list(MAX_CLAUSES, "|", &["g#"])),
        format!("`{}`", list(MAX_CLAUSES * 3 / 4, "|", &leaves)),
        format!("`running ({})` SLOP 3", list(MAX_CLAUSES / 2, "|", &leaves)),
        format!("`{}`", list(MAX_CLAUSES, " ", &["@n:[-# inf]"])),
        list(MAX_PATTERNS, "|", &patterns),
        format!("`~{}` SLOP 2", list(MAX_PATTERNS, " ~", &patterns)),
        format!(
            "`{}run{}` SLOP 5",
            list(MAX_DEPTH, " ", &["(running ", "(word#|"]),
            ")".repeat(MAX_DEPTH)
        ),
        format!("* INKEYS 100000 {}", list(100_000, " ", &["#"])),
        format!("w'*{}b*'|w'*{0}b'|%%%{0}%%%", &long_word[..1999]),
        format!("%%%{long_word}%%%"),
        format!("w'*{long_word}*'"),
        long_word,
    ];
    queries.map(|query| query + " PARAMS 2 q !!").into()
}

#[test]
fn no_step_of_a_large_query_is_long() {
    let indexes = [ordinary_documents(), long_documents()];
    for query in large_queries(83) {
        let name = &query[..40];
        for data in &indexes {
            let search = Search::new(data, &query, STEP);
            let terms = search.plan.legs[0].filter.terms.len();
            assert!(search.counting_steps >= terms / 1000, "{name}");
            let mut state = MatcherState::default();
            let mut from = 0;
            // Some would run until their time limit. This many steps go well beyond the building of the nodes.
            for _ in 0..100 + terms / 300 + query.len().min(1 << 20) / 1500 {
                let work = search.step(data, &mut state, |matcher| {
                    from = matcher.find_batch(from, None, STEP, &mut Vec::new());
                    matcher.take_work()
                });
                assert!(work < MAX_STEP, "{name}: {work}");
                if from == END {
                    break;
                }
            }
        }
    }
}

struct Outcome {
    reply: String,
    steps: usize,
}

fn ask(data: &mut Data, request: Request, line: &str) -> Outcome {
    let plan = data
        .plan(request, &format!("FT i {line} DIALECT 2"))
        .unwrap();
    let mut steps = 0;
    let reply = data.run(data.query(plan, Protocol::Resp2), STEP, |_, step| {
        steps = step
    });
    Outcome {
        reply: String::from_utf8(reply).unwrap(),
        steps,
    }
}

#[test]
fn the_work_of_a_long_list_is_that_of_its_members_and_of_the_documents() {
    let mut data = Data::with(0);
    for number in 0..10_000 {
        data.set(
            number,
            Some(&format!(r#"{{"g":"i{number}","n":{number}}}"#)),
        );
    }
    data.apply();
    let tags = joined(5000, "|", |number| format!("i{}", 2 * number));
    let ranges = joined(5000, "|", |number| format!("@n=={}", 2 * number));
    for query in [format!("-@g:{{{tags}}}"), format!("-({ranges})"), ranges] {
        let Outcome { reply, steps } =
            ask(&mut data, Request::Search, &format!("{query} LIMIT 0 0"));
        assert_eq!(reply, "*1\r\n:5000\r\n");
        assert!((10..80).contains(&steps), "{steps}");
    }
}

#[test]
fn the_time_limit_ends_the_test_of_one_document() {
    let query = format!("`{}` SLOP 1 TIMEOUT 100", "running ".repeat(1000));
    let Outcome { reply, .. } = ask(&mut long_documents(), Request::Search, &query);
    assert_eq!(reply, "-Timeout limit was reached\r\n");
}

#[test]
fn a_filter_that_is_too_dear_for_a_walk_still_gives_the_nearest() {
    let mut data = Data::with(1000);
    data.work(usize::MAX);
    // The matcher gives up early in the sample, late in it, or not before the walk.
    for count in [1000, 420, 360] {
        let filter = joined(count, "|", |number| format!("(none{number} x)"));
        let [dear, exact] = ["", "HYBRID_POLICY ADHOC_BF"].map(|policy| {
            let query = format!("`(-({filter}))=>[KNN 1 @v $q {policy}]` PARAMS 2 q !!");
            ask(&mut data, Request::Search, &query).reply
        });
        assert!(dear.contains("word983"), "{dear}");
        assert_eq!(dear, exact);
    }
}

#[test]
fn a_row_with_many_groups_counts_once_in_each() {
    let mut data = Data::with(2);
    let list = joined(80, ",", |number| number.to_string());
    let line = format!(
        "* APPLY split('{list}') AS x APPLY @x AS y GROUPBY 2 @x @y REDUCE COUNT 0 AS c REDUCE SUM 1 @n AS s \
        APPLY @x*80+@y AS z GROUPBY 2 @c @s REDUCE COUNT_DISTINCT 1 @z AS all"
    );
    let Outcome { reply, .. } = ask(&mut data, Request::Aggregate, &line);
    let [_, row] = array_elements(reply.as_bytes())[..] else {
        panic!("{reply}")
    };
    assert_eq!(keys(row), ["c", "2", "s", "1", "all", "6400"]);
}

#[test]
fn work_that_cannot_pause_is_refused_before_it_gets_quadratic() {
    let mut data = long_documents();
    let mut sum = |count| {
        let line = format!("* APPLY {}0", "contains(@t,'zz')+".repeat(count));
        ask(&mut data, Request::Aggregate, &line).reply
    };
    assert!(sum(200).starts_with('*'));
    assert!(sum(5000).contains("may read a row 200 times"));
    let plan = |line: String| data.plan(Request::Search, &line).err().unwrap().0;
    assert!(plan(format!("FT i w'*{}'", "a?".repeat(129))).contains("256 bytes"));
    assert!(
        plan(format!(
            "FT i {}x PARAMS 2 p {}",
            "w'$p'|".repeat(5),
            "a".repeat(1 << 20)
        ))
        .contains("4194304 bytes")
    );
    let filter = expression::Expression::with_names(b"@a+@b+@a", expression::Syntax::Search);
    assert_eq!(filter.unwrap().names, [b"a", b"b"]);
}

#[test]
fn a_long_text_gets_the_fragments_with_the_most_matches() {
    let mut data = Data::with(0);
    data.write(
        0,
        &("x y z cat x y z ".repeat(500) + "cats dog, x y z cat."),
    );
    let query = "cat|do* RETURN 1 t HIGHLIGHT TAGS [ ] SUMMARIZE LEN 3 FRAGS 2 SEPARATOR /";
    let Outcome { reply, .. } = ask(&mut data, Request::Search, query);
    assert!(
        reply.ends_with("$25\r\nz [cat] x/z [cats] [dog]/\r\n"),
        "{reply}"
    );
}

#[test]
fn matched_terms_pauses_within_a_document_and_shows_its_former_words() {
    let patterns = joined(MAX_PATTERNS, "|", |number| format!("%other{number}%"));
    for order in ["", "SORTBY 1 @n"] {
        let mut data = Data::with(0);
        data.write(0, &joined(2000, " ", |number| format!("word{number}")));
        data.write(1, "other7");
        data.apply();
        let query = format!("word1|word1999|{patterns} {order}");
        let plain = ask(&mut data, Request::Aggregate, &query);
        let line = format!("{query} APPLY matched_terms() AS m");
        let Outcome { reply, steps } = ask(&mut data, Request::Aggregate, &line);
        assert!(steps > plain.steps + 80, "{steps}");

        let plan = data
            .plan(Request::Aggregate, &format!("FT i {line} DIALECT 2"))
            .unwrap();
        let beside_write = data.run(data.query(plan, Protocol::Resp2), STEP, |data, step| {
            if step == steps - 40 {
                data.write(0, "other8");
            }
        });
        for reply in [reply.as_bytes(), &beside_write] {
            let rows = array_elements(reply);
            let mut lists = Vec::from_iter(
                rows[1..]
                    .iter()
                    .map(|row| keys(array_elements(row).last().unwrap()).join(" ")),
            );
            lists.sort();
            assert_eq!(lists, ["other7", "word1 word1999"]);
        }
    }
}

#[test]
fn a_spelling_check_pauses_within_the_documents_of_a_word() {
    let mut data = Data::default();
    data.define(
        Verb::Create,
        "FT.CREATE i ON JSON SCHEMA $.a AS a TEXT $.b AS b TEXT",
    )
    .unwrap();
    (0..3200).for_each(|number| data.set(number, Some(r#"{"a":"house horse"}"#)));
    data.apply();
    data.set(3200, Some(r#"{"b":"house"}"#));
    data.apply();
    let plan = data.plan(Request::SpellCheck, "FT i @b:hoyse").unwrap();
    let mut steps = 0;
    let reply = data.run(data.query(plan, Protocol::Resp2), 1, |_, step| steps = step);
    let reply = String::from_utf8(reply).unwrap();
    assert!(
        reply.contains("house") && !reply.contains("horse"),
        "{reply}"
    );
    assert!(steps >= 100, "{steps}");
}

/// A cursor whose first read has one row.
fn cursor_query(data: &Data, cursor_bytes: usize) -> Box<Query> {
    let mut plan = data
        .plan(Request::Aggregate, "FT i running WITHCURSOR COUNT 1")
        .unwrap();
    plan.settings.cursor_bytes = cursor_bytes;
    data.query(plan, Protocol::Resp2)
}

#[test]
fn a_cursor_looks_at_the_changes_of_its_view_in_steps() {
    let mut data = Data::with(600);
    let mut steps = 0;
    let reply = data.run(cursor_query(&data, usize::MAX), 1, |data, step| {
        steps = step;
        if step == 1 {
            (100..600).for_each(|number| data.set(number, None));
        }
    });
    assert!(reply.starts_with(b"*2") && steps > 500, "{steps}");
}

#[test]
fn a_cursor_that_grows_beyond_the_limit_in_a_later_read_fails() {
    const LIMIT: usize = 50_000;
    let mut data = Data::with(2000);
    let index = data.plan(Request::Info, "FT.INFO i").unwrap().index;
    let mut reply = data.run(cursor_query(&data, LIMIT), 1, |_, _| ());
    let id = data::resp::elements::integer(array_elements(&reply)[1]).unwrap() as u64;
    let query = data
        .cursors
        .take(&index, id, Some(100), start(Protocol::Resp2))
        .unwrap();
    assert!(data.cursors.bytes() > 0, "it keeps its room during a read");
    reply = data.run(query, 1, |data, step| {
        if step == 10 {
            (0..2000).for_each(|number| data.set(number, None));
        }
    });
    assert!(reply.starts_with(b"-ERR All cursors together"));
    assert_eq!(data.cursors.bytes(), 0);
}
