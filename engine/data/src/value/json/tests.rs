//! Compares documents with a plain tree under random changes.

use proptest::prelude::*;

use super::*;
use crate::defrag::Pages;
use crate::random::Random;
use crate::table::HashSeed;

const SEED: HashSeed = HashSeed(7);

/// A value as a plain tree.
#[derive(Clone, Debug)]
enum Model {
    Scalar(String),
    String(String),
    Container(Kind, Vec<(String, Model)>),
}

fn below(random: &mut Random, bound: usize) -> usize {
    random.below(bound as u64) as usize
}

fn string(random: &mut Random) -> String {
    let most = [4, 4, 4, 4, 4, 4, 70, 900][below(random, 8)];
    let letters = ['a', 'b', '"', '\\', '\n', '\u{1}', 'é', '😀'];
    (0..below(random, most))
        .map(|_| letters[below(random, 8)])
        .collect()
}

fn quoted(text: &str) -> String {
    serde_json::to_string(text).expect("a string")
}

impl Model {
    fn random(random: &mut Random, size: usize) -> Model {
        let words = [
            "null",
            "true",
            "false",
            "0.5",
            "-1e-7",
            "18446744073709551615",
        ];
        match below(random, 3) {
            0 if size < 2 => Model::Scalar(words[below(random, 6)].into()),
            1 if size < 2 => {
                Model::Scalar((random.next_u64() as i64 >> random.below(64)).to_string())
            }
            _ if size < 2 => Model::String(string(random)),
            choice => {
                let most = [4, size][below(random, 2)];
                let len = below(random, most);
                let items = (0..len).map(|at| {
                    (
                        format!("{}{at}", string(random)),
                        Model::random(random, size / (len + 1)),
                    )
                });
                Model::Container(
                    if choice == 0 {
                        Kind::Array
                    } else {
                        Kind::Object
                    },
                    items.collect(),
                )
            }
        }
    }

    fn text(&self) -> String {
        match self {
            Model::Scalar(text) => text.clone(),
            Model::String(text) => quoted(text),
            Model::Container(Kind::Array, items) => {
                let items = items.iter().map(|(_, value)| value.text());
                format!("[{}]", items.collect::<Vec<_>>().join(","))
            }
            Model::Container(_, items) => {
                let items = items
                    .iter()
                    .map(|(name, value)| format!("{}:{}", quoted(name), value.text()));
                format!("{{{}}}", items.collect::<Vec<_>>().join(","))
            }
        }
    }

    /// Checks lengths, and the access by position and by name.
    fn check(&self, value: Json<'_>) {
        match self {
            Model::Scalar(text) => assert_eq!(value.to_text(), text.as_bytes()),
            Model::String(text) => {
                assert_eq!(value.string().as_deref(), Some(text.as_bytes()));
                assert_eq!(value.len(), text.len());
            }
            Model::Container(kind, items) => {
                assert_eq!((value.kind(), value.len()), (*kind, items.len()));
                for (at, (name, model)) in items.iter().enumerate() {
                    model.check(value.children().nth(at).expect("an item").1);
                    let found = value.member(name.as_bytes()).map(|(at, _)| at);
                    assert_eq!(found, (*kind == Kind::Object).then_some(at));
                }
            }
        }
    }

    /// Makes the same random change here and in `node`.
    fn change(&mut self, node: &mut Node, shrinks: bool, random: &mut Random) {
        let size = [1, 1, 1, 6][below(random, 4)];
        let new = Model::random(random, size);
        match (&mut *self, below(random, 3)) {
            (Model::Container(_, items), 0) if !items.is_empty() => {
                let at = below(random, items.len());
                node.update(&[at as u32], SEED, &mut |child| {
                    items[at].1.change(child, shrinks, random)
                });
            }
            (Model::Container(kind, items), _) if shrinks && !items.is_empty() => {
                let at = below(random, items.len());
                if *kind == Kind::Object {
                    return node.remove_member(items.swap_remove(at).0.as_bytes(), SEED);
                }
                let range = at..at + 1 + below(random, items.len() - at) / 3;
                items.drain(range.clone());
                node.remove(range, SEED);
            }
            (Model::Container(Kind::Array, items), _) => {
                let at = below(random, items.len() + 1);
                node.insert(at, parsed(&new.text()), SEED);
                items.insert(at, (String::new(), new));
            }
            (Model::Container(_, items), _) => {
                let name = string(random);
                node.set_member(name.as_bytes(), parsed(&new.text()), SEED);
                match items.iter_mut().find(|(old, _)| *old == name) {
                    Some(item) => item.1 = new,
                    None => items.push((name, new)),
                }
            }
            (Model::String(text), 0 | 1) => {
                let more = string(random);
                node.push_str(more.as_bytes());
                text.push_str(&more);
            }
            _ => (*node, *self) = (parsed(&new.text()), new),
        }
    }
}

fn parsed(text: &str) -> Node {
    parse(text.as_bytes(), SEED).expect("valid JSON")
}

fn printed(node: &Node) -> String {
    String::from_utf8(node.view().to_text()).expect("UTF-8")
}

struct AllSparse;

impl Pages for AllSparse {
    unsafe fn is_sparse(&mut self, _: *const u8) -> bool {
        true
    }
}

fn defragment(document: &mut Document) {
    let mut pages = AllSparse;
    let mut mover = Mover::new(&mut pages);
    let mut cursor = document.defrag(0, &mut mover);
    while cursor != 0 {
        cursor = document.defrag(cursor, &mut mover);
    }
    assert!(mover.blocks.hits as usize > document.allocated() / 2048);
}

proptest! {
    #![proptest_config(crate::cases::cases(40))]

    #[test]
    #[cfg_attr(miri, ignore = "slow, and without unsafe code")]
    fn changes_match_the_model_and_leave_snapshots_alone(seed: u64) {
        let random = &mut Random::new(seed);
        let mut model = Model::random(random, 150);
        let mut document = Document::from(parsed(&model.text()));
        for removals_in_ten in [1, 5, 10, 10, 2] {
            let (before, mut text, mut length) = (model.text(), Vec::new(), None);
            let mut reader = |piece: Piece<'_>| match piece {
                Piece::Length(bytes) => length = Some((bytes, text.len())),
                Piece::Text(bytes) => text.extend_from_slice(bytes),
            };
            document.begin_past_read();
            for _ in 0..150 {
                model.change(&mut document.root, random.below(10) < removals_in_ten, random);
                document.read_past(&mut reader);
            }
            while document.read_past(&mut reader) {}
            prop_assert_eq!((length, &text[..]), (Some((before.len(), 0)), before.as_bytes()));
            defragment(&mut document);
            model.check(document.root.view());
        }
        let copy = document.clone();
        model.clone().change(&mut document.root, false, random);
        while !document.release_some(3) {}
        prop_assert_eq!(printed(&copy.root), model.text());
    }

    #[test]
    fn fractions_keep_all_their_bits(number in proptest::num::f64::NORMAL | proptest::num::f64::SUBNORMAL) {
        let again = parsed(&printed(&Number::Float(number).into()));
        prop_assert_eq!(again.view().number(), Some(Number::Float(number)));
    }
}

#[test]
fn a_repeated_name_keeps_its_first_place_and_its_last_value() {
    for (members, value) in [(3, 1), (3, 600), (200, 1)] {
        let all = |letter: &str| {
            let members = (0..members).map(|at| format!(r#""{at}":"{}""#, letter.repeat(value)));
            members.collect::<Vec<_>>().join(",")
        };
        let node = parsed(&format!(r#"{{{},"z":0,{}}}"#, all("a"), all("b")));
        assert_eq!(printed(&node), format!(r#"{{{},"z":0}}"#, all("b")));
    }
}

#[test]
fn numbers_are_printed_as_by_redisjson() {
    let node = parsed("[-0,1e2,1e15,1e16,0.00001,0.000001,18446744073709551616]");
    assert_eq!(
        printed(&node),
        "[-0.0,100.0,1000000000000000.0,1e16,0.00001,1e-6,1.8446744073709552e19]"
    );
}

#[test]
fn the_parser_admits_exactly_the_stated_depth() {
    let nested = |levels| "[".repeat(levels) + &"]".repeat(levels);
    assert_eq!(parsed(&nested(MOST_LEVELS)).view().levels(), MOST_LEVELS);
    assert!(parse(nested(MOST_LEVELS + 1).as_bytes(), SEED).is_err());
}
