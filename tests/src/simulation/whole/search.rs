//! Clients of search indexes and time series. Their keys are in database 0, as only that one has indexes.

use super::link::{Link, last_line, think};
use super::scene::Scene;
use crate::seeds::one_of;

const DOCUMENTS: usize = 30;

const CREATE: &str = "FT.CREATE docs PREFIX 1 doc: SCHEMA text TEXT \
                      vector VECTOR HNSW 6 TYPE INT8 DIM 8 DISTANCE_METRIC L2";

/// Loads documents in bursts, so that cores are parked while their graphs are not linked yet. Queries find all documents.
pub(super) fn add_documents(scene: &mut Scene) {
    let may_lose_some = scene.plan.eviction.is_some();
    scene.add_client("search client", &[], move |link, dice| {
        // An index that follows its documents has to scan them.
        let documents_before_index = one_of(dice, &[0, 0, DOCUMENTS / 2]);
        let burst = one_of(dice, &[5, DOCUMENTS / 2]);
        for first in (0..DOCUMENTS).step_by(burst) {
            if first == documents_before_index {
                link.ask(CREATE);
            }
            for number in first..first + burst {
                let vector = dice.below(100_000_000);
                link.send(&format!("HSET doc:{number} text \"word w{number}\" vector {vector:08}"));
            }
            (0..burst).for_each(|_| assert_eq!(link.reply(), ":2\r\n"));
            match dice.below(3) {
                0 => drop(link.ask(&format!("CONFIG SET serving-cores {}", 1 + dice.below(3)))),
                _ => think(dice),
            }
        }
        let nearest = format!(
            "FT.SEARCH docs \"*=>[KNN {DOCUMENTS} @vector $near]\" PARAMS 2 near 12345678 LIMIT 0 0 DIALECT 2"
        );
        for query in ["FT.SEARCH docs word LIMIT 0 0", &nearest] {
            let found = link.ask(query);
            assert!(may_lose_some || found == format!("*1\r\n:{DOCUMENTS}\r\n"), "{query}: {found}");
        }
        // The garbage of an index is background work, too.
        if dice.below(4) == 0 {
            link.ask("FT.DROPINDEX docs");
        }
    });
}

/// Number of the documents of each generation, and of its time series.
const PARTS: u64 = 5;
const GENERATIONS: u64 = 6;

/// The commands that replace the previous generation. Most keys stay, and each value is the number of the generation.
fn next_generation(generation: u64) -> Vec<String> {
    let old = generation - 1;
    let mut lines = vec![format!("DEL part:{old} part:{generation} level:{old}")];
    for part in generation..generation + PARTS {
        let value = 1000 + generation;
        lines.push(format!("HSET part:{part} indexed {value} other {value}"));
        lines.push(format!(
            "TS.ADD level:{part} {generation} {value} LABELS kind level"
        ));
    }
    lines
}

/// Sends commands as one transaction or script. Returns the number of replies.
fn send_together(link: &Link, lines: &[String], as_script: bool) -> usize {
    if as_script {
        let calls = String::from_iter(
            lines
                .iter()
                .map(|line| format!("redis.call('{}') ", line.replace(' ', "','"))),
        );
        link.send(&format!("EVAL \"{calls}\" 0"));
        return 1;
    }
    link.send(&format!("MULTI\r\n{}\r\nEXEC", lines.join("\r\n")));
    lines.len() + 2
}

/// Queries run beside transactions and scripts. Each answer shows one whole generation, and none before the one that a key has announced.
pub(super) fn add_generations(scene: &mut Scene) {
    const CREATE: &str = "FT.CREATE parts PREFIX 1 part: SCHEMA indexed NUMERIC";
    // If a script that has deleted a cold document is undone, the index reads that while its core waits.
    let has_scripts = scene.plan.tier.is_none();
    scene.add_client(
        "writer of generations",
        &[CREATE, "SET generation 0"],
        move |link, dice| {
            for generation in 1..=GENERATIONS {
                if dice.below(8) == 0 {
                    link.ask(&format!("FT.ALTER parts SCHEMA ADD extra{generation} TAG"));
                }
                let replies = send_together(
                    link,
                    &next_generation(generation),
                    has_scripts && dice.below(4) == 0,
                );
                link.send(&format!("SET generation {generation}"));
                for reply in (0..=replies).map(|_| link.reply()) {
                    assert!(!reply.lines().any(|line| line.starts_with('-')), "{reply}");
                }
                think(dice);
            }
        },
    );
    scene.add_client("reader of generations", &[], |link, dice| {
        for _ in 0..2 * GENERATIONS {
            let announced: u64 = last_line(&link.ask("GET generation"))
                .parse()
                .expect("a number");
            let query = one_of(
                dice,
                &[
                    "FT.SEARCH parts * RETURN 1 other",
                    "FT.AGGREGATE parts * LOAD 1 @indexed",
                    "FT.AGGREGATE parts * LOAD 1 @other SORTBY 1 @other",
                    "TS.MGET FILTER kind=level",
                    "TS.MREVRANGE - + COUNT 1 FILTER kind=level",
                ],
            );
            let reply = link.ask(query);
            let shown = Vec::from_iter(
                reply
                    .lines()
                    .filter_map(|line| line.parse::<u64>().ok()?.checked_sub(1000)),
            );
            let is_whole = match shown.first() {
                Some(&generation) => {
                    generation >= announced && shown == [generation; PARTS as usize]
                }
                None => announced == 0,
            };
            assert!(is_whole, "{query} after generation {announced}: {reply:?}");
            think(dice);
        }
    });
}
