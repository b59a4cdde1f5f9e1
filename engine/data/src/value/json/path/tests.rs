use proptest::prelude::*;

use super::*;
use crate::table::HashSeed;
use crate::value::json::parse;

const DOCUMENT: &str = r#"{"a":[1,2.0,{"b":"xy"},[3]],"b":"Äb","1-$:/":true,"n":2}"#;

/// The texts of all matches, or the error. Also checks that each location leads to its value.
fn selected(document: &str, path: &str) -> Result<String, String> {
    let root = parse(document.as_bytes(), HashSeed(1)).expect("valid JSON");
    let (root, mut texts) = (root.view(), Vec::new());
    let path = Path::parse(path.as_bytes()).map_err(|error| error.to_string())?;
    let result = path.select(root, &mut Budget::of(root), &mut |location, value| {
        let there = location.iter().fold(root, |parent, at| {
            parent.children().nth(*at as usize).expect("a child").1
        });
        assert_eq!(there.is_same(value, &mut Budget::of(root)), Ok(true));
        texts.push(String::from_utf8(value.to_text()).expect("UTF-8"));
        true
    });
    result
        .map(|()| texts.join(" "))
        .map_err(|error| format!("{error:?}"))
}

#[test]
fn paths_select_their_values() {
    for (path, expected) in [
        ("a[0]", "1"),
        (".a.[2].b", r#""xy""#),
        ("['n']", "2"),
        ("$.1-$:/", "true"),
        ("$..b", r#""Äb" "xy""#),
        ("$.a[-1, 0, 9, 0:1]", "[3] 1 1"),
        ("$.a[-9]", "1"),
        ("$.a[?@ == $.n]", "2.0"),
        ("$.a[?@ < 2 || @.b && @.c]", "1"),
        ("$.a[?!(@ >= 1) && !@.b]", "[3]"),
        ("$[?@.* == 2][0]", "1"),
        ("$[?@ <= $.a]", ""),
        ("$[?@ == $.a][0]", "1"),
        ("$[?@ > false]", "true"),
        ("$[?@.x == @.y]", ""),
        ("$.a[3][?value(@.x) == @.y]", "3"),
        ("$[?@ =~ '(?i)^ä']", r#""Äb""#),
        ("$[?@ =~ '(']", ""),
        ("$..[?match(@, 'x|Äb')]", r#""Äb""#),
        ("$..[?search(@, 'x')]", r#""xy""#),
        ("$[?length(@) == 2]", r#""Äb""#),
        ("$[?count(@..*) == 6][0]", "1"),
    ] {
        assert_eq!(selected(DOCUMENT, path).as_deref(), Ok(expected), "{path}");
    }
}

#[test]
fn malformed_paths_are_refused() {
    for path in [
        "",
        "$.",
        "$..",
        "$[",
        "$[]",
        "$[01]",
        "$['a]",
        "$['\\x']",
        "$['\\ud800']",
        "a b",
        "$[?]",
        "$[?count(@)]",
    ] {
        assert!(Path::parse(path.as_bytes()).is_err(), "{path}");
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow, and without unsafe code")]
fn depth_length_and_work_are_limited() {
    let deep = "[".repeat(127) + &"]".repeat(127);
    let restarts = format!("${}[?", "[0]".repeat(4)).repeat(63) + "$..x" + &"]".repeat(63);
    for (path, problem) in [
        (".a".repeat(129), "too deep"),
        ("$[?".repeat(65), "too deep"),
        (format!("$[?{}", "(".repeat(64)), "too deep"),
        (format!("$[?{}", "length(".repeat(64)), "too deep"),
        (format!("$[{}0]", "0,".repeat(1 << 16)), "too long"),
        (format!("${}.x", "..*".repeat(20)), "TooCostly"),
        (restarts, "TooCostly"),
    ] {
        let error = selected(&deep, &path).expect_err(problem);
        assert!(error.contains(problem), "{error}");
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow, and without unsafe code")]
fn regular_expressions_and_comparisons_are_charged_for_their_work() {
    let random = &mut crate::random::Random::new(1);
    let genes: String = (0..200_000)
        .map(|_| ['A', 'C', 'G', 'T'][random.below(4) as usize])
        .collect();
    let (ones, empty) = ("1,".repeat(500), "[],".repeat(999));
    let document = format!(r#"["é{genes}",[{ones}1],[{empty}[]]]"#);
    for test in [
        "@ =~ '[AG].{5000}[^ACGT]'".to_owned(),
        r"search(@, '\\b[AG].{5000}x')".to_owned(),
        "@ =~ '(.{1000}){1000}'".to_owned(),
        format!("@ =~ '(?i){}'", r"\\p{Any}".repeat(500)),
        vec!["$[2][?@ == $[1]]"; 200].join("||"),
    ] {
        let found = selected(&document, &format!("$[?{test}]"));
        assert_eq!(found, Err("TooCostly".to_owned()), "{test:.40}");
    }
    for (pattern, matches) in [
        (r"^\\w{9}.*[ACGT]$", true),
        (r"(?i)[a-z]+@\\w+", false),
        (r"\\bé", true),
        (r"é\\b", false),
    ] {
        let found = selected(&document, &format!("$[?@ =~ '{pattern}']"));
        assert_eq!(found.map(|text| !text.is_empty()), Ok(matches), "{pattern}");
    }
}

const TOKENS: &[&str] = &[
    "$",
    "@",
    ".",
    "..",
    "*",
    "[",
    "]",
    "[?",
    "[?@",
    "(",
    ")",
    "a",
    ".a",
    ".b",
    "é",
    "'",
    "\"",
    "\\",
    "\\u00",
    "0",
    "-1",
    ":",
    ",",
    " ",
    "==",
    "<",
    "=~",
    "!",
    "&&",
    "||",
    "length(",
    "match(",
    "[*]",
    "-9223372036854775808",
];

fn bound() -> impl Strategy<Value = Option<i64>> {
    proptest::option::of(prop_oneof![8 => -9..9_i64, 1 => Just(i64::MIN), 1 => Just(i64::MAX)])
}

proptest! {
    #![proptest_config(crate::cases::cases(2000))]

    #[test]
    fn no_sequence_of_tokens_panics(tokens in proptest::collection::vec(proptest::sample::select(TOKENS), 0..8)) {
        let text = tokens.concat();
        for path in [format!("$.a[{text}]"), format!("$..[?@{text}]"), text] {
            drop(selected(DOCUMENT, &path));
        }
    }

    #[test]
    fn any_name_can_be_quoted(name in "(?s).{0,6}") {
        let quoted = serde_json::to_string(&name).expect("a string");
        let escaped: String = name.encode_utf16().map(|unit| format!("\\u{unit:04X}")).collect();
        let found = selected(&format!("{{{quoted}:1}}"), &format!("$[{quoted},'{escaped}']"));
        prop_assert_eq!(found.as_deref(), Ok("1 1"));
    }

    #[test]
    fn slices_count_from_their_start(start in bound(), end in bound(), step in bound()) {
        let stride = i128::from(step.unwrap_or(1));
        let absolute = |index: i64| i128::from(index) + if index < 0 { 6 } else { 0 };
        let (first, stop) = match stride > 0 {
            true => (start.map_or(0, absolute).max(0), end.map_or(6, absolute).min(6)),
            false => (start.map_or(5, absolute).min(5), end.map_or(-1, absolute).max(-1)),
        };
        let positions = (0..).map(|count| first + count * stride).take_while(|at| (stop - at) * stride.signum() > 0);
        let expected: Vec<String> = positions.map(|at| at.to_string()).collect();
        let bounds = [start, end, step].map(|bound| bound.map(|bound| bound.to_string()).unwrap_or_default());
        prop_assert_eq!(selected("[0,1,2,3,4,5]", &format!("$[{}]", bounds.join(":"))), Ok(expected.join(" ")));
    }
}
