//! Random documents and queries, and the meaning of a query for one document.

use std::collections::BTreeMap;

use engine::random::Random;

pub(super) const SCHEMA: &str = "PREFIX 1 d SCHEMA t TEXT u TEXT NOSTEM WEIGHT 3 g TAG INDEXMISSING n NUMERIC v VECTOR HNSW 6 TYPE UINT8 DIM 2 DISTANCE_METRIC L2";
const WORDS: [&str; 6] = ["cat", "cats", "cart", "dog", "dogs", "2020"];
const TAGS: [&str; 4] = ["red", "rest", "Blue", "x"];

pub(super) type Document = BTreeMap<String, String>;
pub(super) type Test = Box<dyn Fn(&Document) -> bool>;

pub(super) struct Dice(pub Random);

fn words(document: &Document, field: &str) -> Vec<String> {
    let text = document.get(field).into_iter().flat_map(|it| it.split(','));
    text.map(str::to_lowercase).collect()
}

pub(super) fn number(document: &Document) -> Option<u64> {
    document.get("n")?.parse().ok()
}

/// The distance from the vector `cc`.
pub(super) fn distance(document: &Document) -> Option<u64> {
    Some(
        document
            .get("v")?
            .bytes()
            .map(|it| u64::from(it.abs_diff(b'c')).pow(2))
            .sum(),
    )
}

pub(super) fn is_indexed(document: &Document) -> bool {
    !document.is_empty()
        && document.contains_key("n") == number(document).is_some()
        && document.get("v").is_none_or(|it| it.len() == 2)
}

impl Dice {
    pub(super) fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    pub(super) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }

    fn several(&mut self, all: &[&'static str], most: u64) -> String {
        Vec::from_iter((0..=self.below(most)).map(|_| self.pick(all))).join(",")
    }

    /// The arguments of HSET.
    pub(super) fn fields(&mut self) -> String {
        let field = |dice: &mut Dice| match dice.below(31) {
            0..8 => format!("t {}", dice.several(&WORDS, 4)),
            8..12 => format!("u {}", dice.several(&WORDS, 2)),
            12..18 => format!("g {}", dice.several(&TAGS, 2)),
            18..24 => format!("n {}", dice.below(12)),
            24..30 => format!(
                "v {}{}",
                dice.pick(&["a", "c", "f"]),
                dice.pick(&["b", "c", "h"])
            ),
            _ => dice.pick(&["n bad", "v bad"]).to_owned(),
        };
        Vec::from_iter((0..=self.below(6)).map(|_| field(self))).join(" ")
    }

    pub(super) fn query(&mut self, depth: u32) -> (String, Test) {
        if depth == 0 || self.below(3) == 0 {
            return self.leaf();
        }
        let ((one, first), (other, second)) = (self.query(depth - 1), self.query(depth - 1));
        match self.below(6) {
            0 | 1 => (
                format!("({one} {other})"),
                Box::new(move |it| first(it) && second(it)),
            ),
            2 | 3 => (
                format!("({one}|{other})"),
                Box::new(move |it| first(it) || second(it)),
            ),
            4 => (format!("-{one}"), Box::new(move |it| !first(it))),
            _ => (format!("({one} ~{other})"), first),
        }
    }

    fn leaf(&mut self) -> (String, Test) {
        let (word, next, tag, low) = (
            self.pick(&WORDS),
            self.pick(&WORDS),
            self.pick(&TAGS),
            self.below(12),
        );
        let in_text = |test: fn(&str) -> bool| -> Test {
            Box::new(move |it| {
                [words(it, "t"), words(it, "u")]
                    .concat()
                    .iter()
                    .any(|it| test(it))
            })
        };
        match self.below(15) {
            0 => (
                format!("@t:{word}"),
                Box::new(move |it| {
                    words(it, "t")
                        .iter()
                        .any(|it| it.trim_end_matches('s') == word.trim_end_matches('s'))
                }),
            ),
            1 => (
                format!("@u:{word}"),
                Box::new(move |it| words(it, "u").iter().any(|it| it == word)),
            ),
            2 => (
                format!("\"{word} {next}\""),
                Box::new(move |it| {
                    ["t", "u"]
                        .iter()
                        .any(|field| words(it, field).windows(2).any(|pair| pair == [word, next]))
                }),
            ),
            3 => ("ca*".into(), in_text(|it| it.starts_with("ca"))),
            4 => ("%cut%".into(), in_text(|it| it == "cat")),
            5 => ("*gs".into(), in_text(|it| it == "dogs")),
            6 => (
                format!("@g:{{{tag}}}"),
                Box::new(move |it| words(it, "g").contains(&tag.to_lowercase())),
            ),
            7 => (
                "@g:{re*|x}".into(),
                Box::new(|it| words(it, "g").iter().any(|it| it != "blue")),
            ),
            8 => ("ismissing(@g)".into(), Box::new(|it| !it.contains_key("g"))),
            9 => (
                format!("@n:[({low} {}]", 2 * low),
                Box::new(move |it| number(it).is_some_and(|it| it > low && it <= 2 * low)),
            ),
            10 => (format!("@t:(@u:{word})"), Box::new(|_| false)),
            11 => ("(-2020)".into(), Box::new(|_| false)),
            12 => ("(2020)".into(), in_text(|word| word == "2020")),
            13 => (
                "@t:2020.2020".into(),
                Box::new(|document| {
                    words(document, "t")
                        .windows(2)
                        .any(|pair| pair == ["2020"; 2])
                }),
            ),
            _ => (
                format!("@v:[VECTOR_RANGE {low} $q]"),
                Box::new(move |it| distance(it).is_some_and(|it| it <= low)),
            ),
        }
    }
}
