//! Compares queries with a plain scan of the keys, after random writes of every kind. A seed chooses
//! the features that are on, and whether a step examines only one document.
//!
//! `SEARCH_SEEDS=N` runs more seeds.

mod deletion;
mod model;

use std::collections::BTreeMap;

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven, with_cold_values};
use engine::random::Random;
use engine::resp::elements::{array_elements, bulk, element_len, integer};
use model::{Dice, Document, SCHEMA, distance, is_indexed, number};

const KEYS: u64 = 30;

struct Run {
    server: HandDriven,
    client: ClientId,
    dice: Dice,
    shards: u16,
}

fn text(encoded: &[u8]) -> String {
    String::from_utf8_lossy(bulk(encoded).unwrap_or_default()).into()
}

fn fields(encoded: &[u8]) -> Document {
    array_elements(encoded)
        .chunks(2)
        .map(|it| (text(it[0]), text(it[1])))
        .collect()
}

/// The total and the documents in a reply of FT.SEARCH.
fn listed(reply: &[u8]) -> (usize, Vec<(String, Document)>) {
    let elements = array_elements(reply);
    let total = elements
        .first()
        .and_then(|it| integer(it))
        .unwrap_or_else(|| panic!("{}", reply.escape_ascii()));
    (
        total as usize,
        elements[1..]
            .chunks(2)
            .map(|it| (text(it[0]), fields(it[1])))
            .collect(),
    )
}

impl Run {
    fn new(shards: u16, seed: u64) -> Run {
        let mut settings = if seed % 3 == 2 {
            with_cold_values(Settings::default())
        } else {
            Settings::default()
        };
        (settings.search.dialect, settings.search.timeout) = (2, 0);
        settings.search.step = if seed % 2 == 1 {
            1
        } else {
            settings.search.step
        };
        let mut server = HandDriven::under_load(shards, settings, seed);
        let client =
            (0..=seed % 4).map(|_| server.connect()).collect::<Vec<_>>()[(seed % 4) as usize];
        Run {
            server,
            client,
            dice: Dice(Random::new(seed << 8 | u64::from(shards))),
            shards,
        }
    }

    /// The replies to a pipeline.
    fn ask(&mut self, lines: &[String]) -> Vec<Vec<u8>> {
        let (mut replies, mut bytes) = (Vec::new(), Vec::new());
        self.server
            .send(self.client, (lines.join("\r\n") + "\r\n").as_bytes());
        for _ in 0..10_000 {
            self.server.settle();
            bytes.extend(self.server.take_received(self.client));
            while let Some(len) = element_len(&bytes) {
                replies.push(bytes.drain(..len).collect());
            }
            if replies.len() == lines.len() {
                return replies;
            }
            self.server.pass(1);
        }
        panic!("no reply to {}", lines[replies.len()]);
    }

    fn write(&mut self) -> Vec<String> {
        let dice = &mut self.dice;
        let [key, other] = [(); 2].map(|()| {
            format!(
                "{}{}",
                dice.pick(&["d", "d", "d", "d", "x"]),
                dice.below(KEYS)
            )
        });
        let (field, create) = (
            dice.pick(&["t", "u", "g", "n", "v"]),
            format!("FT.CREATE i {SCHEMA}"),
        );
        let lines = match dice.below(100) {
            0..5 => format!("HDEL {key} {field}"),
            5..8 => format!("DEL {key} {other}"),
            8..12 => format!(
                "{} {key} {other}",
                dice.pick(&["RENAME", "RENAMENX", "COPY"])
            ),
            12..14 => format!("MOVE {key} 1;SELECT 1;MOVE {other} 0;SELECT 0"),
            14..17 => format!("EXPIRE {key} 100;PERSIST {other}"),
            17..22 => format!("HEXPIRE {key} 100 FIELDS 1 {field}"),
            22..26 => format!("HINCRBY {key} n 1"),
            // A write without keys makes the script begin again, and its first run is undone.
            26..30 => format!(
                "EVAL \"local r = redis.pcall r('hincrby', KEYS[1], 'n', 1) r('del', KEYS[2]) r('swapdb', 2, 3) --{}\" 2 {key} {other}",
                dice.below(1 << 30)
            ),
            30 => format!("SET {key} string EX 100"),
            31 => "SWAPDB 0 1".into(),
            32 => format!("FT.DROPINDEX i;{create}"),
            33 if dice.below(4) == 0 => {
                format!("{};{create}", dice.pick(&["FLUSHDB", "FT.DROPINDEX i DD"]))
            }
            34..36 => format!(
                "CONFIG SET serving-cores {}",
                1 + dice.below(self.shards.into())
            ),
            _ => format!("HSET {key} {}", dice.fields()),
        };
        lines.split(';').map(String::from).collect()
    }

    /// A query at the end of a transaction has to agree with a query after it.
    fn check_transaction(&mut self) {
        let mut lines = vec![String::from("MULTI")];
        for _ in 0..=self.dice.below(3) {
            let keys = format!("d{} d{}", self.dice.below(KEYS), self.dice.below(KEYS));
            lines.push(match self.dice.below(8) {
                0 => format!("SUNIONSTORE {keys}:missing"),
                1 | 2 => format!("RENAME {keys}"),
                _ => format!("COPY {keys} REPLACE"),
            });
        }
        let search = "FT.SEARCH i * LIMIT 0 99";
        lines.extend([search, "EXEC", search].map(String::from));
        let replies = self.ask(&lines);
        let [executed, after] = replies.last_chunk::<2>().unwrap();
        let inside = array_elements(executed).pop().unwrap();
        let documents = |reply: &[u8]| BTreeMap::from_iter(listed(reply).1);
        assert_eq!(documents(inside), documents(after), "{lines:?}");
    }

    /// Sends writes, queries and a scan in one pipeline. Returns the number of matches.
    fn round(&mut self) -> usize {
        let mut lines = Vec::from_iter((0..8).flat_map(|_| self.write()));
        let ((query, test), first) = (self.dice.query(3), lines.len());
        let search = |rest: &str| format!("FT.SEARCH i '{query}{rest} PARAMS 2 q cc");
        lines.extend([
            search("' LIMIT 0 99"),
            search("' SORTBY n DESC LIMIT 1 3"),
            search("=>[KNN 3 @v $q AS d]' SORTBY d"),
        ]);
        lines.push(format!(
            "FT.AGGREGATE i '{query}' GROUPBY 1 @g REDUCE SUM 1 @n AS sum PARAMS 2 q cc"
        ));
        lines.extend(["MULTI".into(), search("' LIMIT 0 99"), "EXEC".into()]);
        lines.extend((0..KEYS).map(|key| format!("HGETALL d{key}")));
        let replies = self.ask(&lines);
        let [all, page, nearest, groups, _, _, executed, scan @ ..] = &replies[first..] else {
            unreachable!()
        };
        let documents = scan
            .iter()
            .enumerate()
            .map(|(key, it)| (format!("d{key}"), fields(it)));
        let expected = BTreeMap::from_iter(documents.filter(|it| is_indexed(&it.1) && test(&it.1)));

        // Their order may differ, as the deletion of an expired field between them is a write.
        for (total, found) in [listed(all), listed(array_elements(executed)[0])] {
            assert_eq!(
                (total, found.len(), &BTreeMap::from_iter(found)),
                (expected.len(), expected.len(), &expected),
                "{lines:?}"
            );
        }
        let (mut numbers, mut distances) = (
            Vec::from_iter(expected.values().map(number)),
            Vec::from_iter(expected.values().filter_map(distance)),
        );
        numbers.sort_unstable();
        distances.sort_unstable();
        assert!(
            listed(page).1.iter().map(|it| number(&it.1)).eq(numbers
                .into_iter()
                .rev()
                .skip(1)
                .take(3)),
            "{query}"
        );
        distances.truncate(3);
        let (_, nearest) = listed(nearest);
        assert_eq!(
            Vec::from_iter(nearest.iter().map(|it| it.1["d"].parse::<u64>().unwrap())),
            distances,
            "{query}: {nearest:?} of {expected:?}"
        );
        let mut sums = BTreeMap::<String, Option<u64>>::new();
        expected.values().for_each(|it| {
            let sum = sums
                .entry(it.get("g").cloned().unwrap_or_default())
                .or_default();
            if let Some(number) = number(it) {
                *sum.get_or_insert(0) += number;
            }
        });
        let rows = array_elements(groups).into_iter().skip(1).map(fields);
        assert_eq!(
            BTreeMap::from_iter(rows.map(|it| (it["g"].clone(), it["sum"].parse().ok()))),
            sums,
            "{query}"
        );
        expected.len()
    }
}

#[test]
#[expect(
    clippy::print_stdout,
    reason = "the output of a failure then ends with its seed"
)]
fn queries_agree_with_a_scan() {
    let seeds = std::env::var("SEARCH_SEEDS").map_or(6, |it| it.parse().expect("a number"));
    let first = std::env::var("SEARCH_SEED").map_or(0, |it| it.parse().expect("a number"));
    for (seed, shards) in (first..first + seeds).flat_map(|seed| [(seed, 1), (seed, 2), (seed, 16)])
    {
        println!("seed {seed}, {shards} shards");
        let (mut run, mut matches) = (Run::new(shards, seed), 0);
        run.ask(&[format!("FT.CREATE i {SCHEMA}")]);
        for round in 0..30 {
            matches += run.round();
            run.check_transaction();
            // Keys expire only between two rounds, so the queries and the scan see the same ones.
            if round % 3 == 0 {
                run.server.pass(60_000);
            }
        }
        assert!(
            matches > 20,
            "seed {seed} finds too little to prove anything"
        );
    }
}

/// A changed value often returns to its former place in the file, while the scan still has a copy of the old one.
#[test]
fn a_new_index_follows_cold_documents_that_change_during_its_scan() {
    for (seed, shards) in [(5, 1), (11, 2), (23, 2), (17, 4)] {
        let mut run = Run::new(shards, seed);
        let writes = |round: u16| (0..KEYS).map(move |key| format!("HSET d{key} n {round}"));
        run.ask(&Vec::from_iter(writes(0)));
        for round in 1..20 {
            let mut lines = vec![format!("FT.CREATE i {SCHEMA}")];
            lines.extend(writes(round).step_by(2));
            lines.extend([0, round].map(|it| format!("FT.SEARCH i @n=={it} LIMIT 0 0")));
            let totals = Vec::from_iter(
                run.ask(&lines)
                    .iter()
                    .rev()
                    .take(2)
                    .map(|it| listed(it).0 as u64),
            );
            assert_eq!(totals, [KEYS / 2; 2], "seed {seed}, round {round}");
            run.ask(&["FT.DROPINDEX i".into()]);
        }
    }
}

#[test]
fn scores_and_ties_do_not_depend_on_the_shards() {
    let replies = [1, 2, 16].map(|shards| {
        let (mut run, mut dice) = (Run::new(shards, 0), Dice(Random::new(7)));
        let mut lines = vec![format!("FT.CREATE i {SCHEMA}")];
        lines.extend((0..150).map(|_| format!("HSET d{} {}", dice.below(120), dice.fields())));
        lines.extend((0..40).map(|_| {
            format!(
                "FT.SEARCH i '{}' WITHSCORES NOCONTENT SCORER {} LIMIT {} 9 PARAMS 2 q cc",
                dice.query(2).0,
                dice.pick(&["BM25STD", "TFIDF", "BM25STD.NORM"]),
                dice.pick(&[0, 0, 64])
            )
        }));
        Vec::from_iter(
            run.ask(&lines)
                .iter()
                .map(|it| it.escape_ascii().to_string()),
        )
    });
    assert!(replies[0].iter().all(|it| !it.starts_with('-')));
    replies[1..]
        .iter()
        .flat_map(|it| it.iter().zip(&replies[0]))
        .for_each(|(several, one)| assert_eq!(several, one));
}

#[test]
fn a_query_sees_the_writes_of_its_transaction_on_other_shards() {
    for seed in 0..6 {
        let mut run = Run::new(4, seed);
        run.ask(&[format!("FT.CREATE i {SCHEMA}"), "HSET d0 n 1".into()]);
        for key in 1..KEYS {
            let rename = format!("RENAME d{} d{key}", key - 1);
            let replies = run.ask(&["MULTI", &rename, "FT.SEARCH i *", "EXEC"].map(String::from));
            let (_, found) = listed(array_elements(&replies[3])[1]);
            let keys = Vec::from_iter(found.into_iter().map(|(key, _)| key));
            assert_eq!(keys, [format!("d{key}")], "seed {seed}");
        }
    }
}

#[test]
fn a_limit_in_a_transaction_gives_the_same_rows_without_loading_all() {
    let mut run = Run::new(2, 0);
    let fill = "EVAL \"for n = 1, 4000 do redis.call('HSET', 'd' .. n, 't', 'w', 'n', n) end\" 0";
    run.ask(&[
        format!("FT.CREATE i {SCHEMA}"),
        fill.into(),
        "HSET d2 n 9".into(),
    ]);
    for (steps, counts_all) in [
        ("FILTER exists(@t) LIMIT 1 3", false),
        ("FILTER @n>0 LIMIT 1100 3", false),
        ("FILTER @n>0 LIMIT 0 3 WITHCOUNT", true),
        ("FILTER @n>0 LIMIT 0 0", true),
        ("FILTER @n>0 SORTBY 2 @n DESC", true),
    ] {
        let query = format!("FT.AGGREGATE i * LOAD 1 __key {steps}");
        let replies = run.ask(&["MULTI", &query, "EXEC", &query].map(String::from));
        let inside = array_elements(array_elements(&replies[2])[0]);
        let outside = array_elements(&replies[3]);
        assert_eq!(inside[1..], outside[1..], "{steps}");
        assert_eq!(integer(outside[0]), Some(4000), "{steps}");
        assert_eq!(inside[0] == outside[0], counts_all, "{steps}");
    }
}

#[test]
fn steps_in_any_order_show_the_written_or_the_computed_value() {
    let mut run = Run::new(1, 0);
    run.ask(
        &[
            "FT.CREATE i SCHEMA u TEXT SORTABLE g TAG SORTABLE",
            "HSET d u McD g McD",
        ]
        .map(String::from),
    );
    for _ in 0..150 {
        let field = run.dice.pick(&["u", "g"]);
        let mut query = String::from("FT.AGGREGATE i *");
        let mut expected = "mcd";
        for _ in 0..=run.dice.below(4) {
            let step = run.dice.pick(&[
                " LOAD *",
                " LOAD 1 #",
                " SORTBY 1 @#",
                " FILTER strlen(@#)",
                " APPLY upper(@#) AS #",
            ]);
            query += &step.replace('#', field);
            if step.contains("APPLY") {
                expected = "MCD";
            } else if step.contains("LOAD") && expected == "mcd" {
                expected = "McD";
            }
        }
        let with_copy = format!("{query} APPLY @{field} AS copy");
        let replies = run.ask(&[query.clone(), with_copy]);
        for (reply, name) in replies.iter().zip([field, "copy"]) {
            assert_eq!(fields(array_elements(reply)[1])[name], expected, "{query}");
        }
    }
}

#[test]
fn the_terms_of_an_expired_key_are_not_listed() {
    let mut run = Run::new(2, 0);
    run.ask(&[format!("FT.CREATE i {SCHEMA}")]);
    // The pause keeps the key from being deleted.
    run.ask(
        &[
            "HSET d t fish g fish",
            "EXPIRE d 100",
            "CLIENT PAUSE 900000 WRITE",
        ]
        .map(String::from),
    );
    for is_listed in [true, false] {
        for reply in run.ask(&["FT.TAGVALS i g", "FT.SPELLCHECK i fush"].map(String::from)) {
            assert_eq!(String::from_utf8_lossy(&reply).contains("fish"), is_listed);
        }
        run.server.pass(200_000);
    }
}

#[test]
fn load_all_keeps_the_digits_of_a_number_that_a_step_uses() {
    let mut run = Run::new(1, 0);
    let time = "1700000000.123456";
    run.ask(&[format!("FT.CREATE i {SCHEMA}"), format!("HSET d n {time}")]);
    for (steps, expected) in [
        ("SORTBY 1 @n LOAD *", time),
        ("LOAD * FILTER @n>0", time),
        ("LOAD * APPLY floor(@n) AS n", "1700000000"),
    ] {
        let replies = run.ask(&[format!("FT.AGGREGATE i * {steps}")]);
        assert_eq!(
            fields(array_elements(&replies[0])[1])["n"],
            expected,
            "{steps}"
        );
    }
}
