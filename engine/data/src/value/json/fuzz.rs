//! Feeds generated and damaged texts to the parsers of documents and paths, and evaluates the paths.

use proptest::prelude::*;

use super::path::{Budget, Found, Path};
use super::{Json, Kind, Source, parse, rounded_number};
use crate::random::Random;
use crate::table::HashSeed;

/// A grammar. A capital letter after `%` stands for one of its choices, which `;` separates. The
/// first choice leads to an end.
const RULES: &[(u8, &str)] = &[
    (
        b'D',
        r#"%L;[%D,%D,%D];[%D,%D];{"a":%D,"b":%D};{%S:%D, %S:%D,"a":%D};[];{}"#,
    ),
    (
        b'L',
        "%I;%S;%S;true;false;null;1.5;-0.0;1e308;4e-324;18446744073709551615;250000000000000000001",
    ),
    (
        b'I',
        "0;1;2;-1;-3;4294967296;9223372036854775807;-9223372036854775808",
    ),
    (
        b'S',
        r#""a";"b";"";"é😀";"\ud83d\ude00\u0000\"\\";"%R";"%W%W%W""#,
    ),
    (
        b'W',
        "a long run of letters, of which a few make a value too large to be packed;%W%W",
    ),
    (
        b'R',
        r"a;.;é;^;$;\\b;\\d;[^b];%R%R;(%R|%R);(%R)*;%R{2,9};(?i)%R",
    ),
    (b'P', "$%G;$%G%G;$%G%G%G;a%G;%G"),
    (
        b'G',
        ".a;.b;.*;..*;..a;[%C];[%C];[%C, %C];..[%C];[?%T];[?(%T)]",
    ),
    (b'C', "%I;%S;'a';*;%I:;:%I;%I:%I:%I;::%I;?%T"),
    (
        b'T',
        r#"%Q;!%Q;%V%O%V;%Q %O %L;%T&&%T;(%T||%T);!(%T);%Q=~"%R";match(%V,"%R");search(%V,%V)"#,
    ),
    (b'O', "==;!=;<;<=;>;>="),
    (b'V', "%L;%Q;%Q;length(%V);count(%Q);value(%Q)"),
    (b'Q', "@;@;@%G;@%G%G;$%G"),
];

fn expand(rule: u8, depth: u32, random: &mut Random, text: &mut Vec<u8>) {
    let (_, choices) = RULES
        .iter()
        .find(|(name, _)| *name == rule)
        .expect("a rule");
    let count = if depth == 0 {
        1
    } else {
        choices.split(';').count()
    };
    let choice = choices.split(';').nth(random.below(count as u64) as usize);
    let mut bytes = choice.expect("a choice").bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'%' => expand(
                bytes.next().expect("a name"),
                depth.saturating_sub(1),
                random,
                text,
            ),
            _ => text.push(byte),
        }
    }
}

/// A text of the grammar. One in three is damaged.
fn generate(rule: u8, random: &mut Random) -> Vec<u8> {
    let mut text = Vec::new();
    expand(rule, 6, random, &mut text);
    while !text.is_empty() && random.below(3) == 0 {
        let [at, other] = [(); 2].map(|()| random.below(text.len() as u64) as usize);
        match random.below(5) {
            0 => text.truncate(at),
            1 => _ = text.remove(at),
            2 => text[at] = random.next_u64() as u8,
            3 => text.insert(at, text[other]),
            _ => text.extend_from_within(at..),
        }
    }
    text
}

fn check_path(path: &Path<'_>, root: Json<'_>) {
    let results = Source::ALL.map(|source| {
        let (mut locations, mut budget) = (Vec::new(), Budget::of(root));
        budget.spend(15 << 20).expect("a million steps are left");
        let ended = path.select_as(source, root, &mut budget, &mut |location, found| {
            let there = location.iter().fold(root, |parent, at| {
                parent.children().nth(*at as usize).expect("a child").1
            });
            match found {
                Found::Vacancy => assert_eq!(there.kind(), Kind::Object),
                Found::Value(value) => {
                    assert_eq!(there.is_same(value, &mut Budget::of(root)), Ok(true));
                    locations.push(location.to_vec());
                }
            }
        });
        ended.map(|()| locations)
    });
    assert!(
        !path.is_portable() || results.iter().all(|it| *it == results[0]),
        "{path:?}"
    );
}

proptest! {
    #![proptest_config(crate::cases::cases(2000))]

    #[test]
    fn texts_are_read_as_serde_json_reads_them(seed: u64) {
        let text = generate(b'D', &mut Random::new(seed));
        let model = |text: &[u8]| serde_json::from_slice::<serde_json::Value>(text).ok();
        let printed = parse(&text, HashSeed(seed)).ok().map(|root| root.view().to_text());
        prop_assert_eq!(printed.as_deref().map(model), model(&text).map(Some));
        prop_assert_eq!(printed.as_deref().and_then(rounded_number), None);
        prop_assert!(rounded_number(&text).is_none_or(|it| it.parse::<f64>().is_ok()));
    }

    #[test]
    fn paths_lead_to_the_values_that_they_report(seed: u64) {
        let (random, mut document) = (&mut Random::new(seed), Vec::new());
        expand(b'D', 6, random, &mut document);
        let root = parse(&document, HashSeed(seed)).expect("the grammar is JSON");
        if let Ok(path) = Path::parse(&generate(b'P', random)) {
            check_path(&path, root.view());
        }
    }
}
