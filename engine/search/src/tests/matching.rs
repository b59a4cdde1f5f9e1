//! A matcher that pauses anywhere finds what it finds in one step, although other documents change meanwhile.

use data::random::Random;

use super::*;
use crate::filter::{END, Match, Matcher, MatcherState, PatternProgress, Statistics};
use crate::index::Contents;
use crate::shared::OpenView;

/// A query with its statistics.
pub(super) struct Search {
    pub plan: Plan,
    statistics: Statistics,
    /// Number of the steps that the statistics took.
    pub counting_steps: usize,
}

fn with_contents<T>(data: &Data, read: impl FnOnce(&Contents) -> T) -> T {
    let index = data.index();
    let access = Access {
        settled: &|| u64::MAX,
        patience: Patience::Transaction,
    };
    let plan = Arc::new(data.plan(Request::Info, "FT.INFO i").unwrap());
    let open = OpenView::new(&index, &plan, UnixMillis(0));
    open.view.set_position(0);
    let reading = index
        .read(&open.view, access, &mut Budget::new(usize::MAX))
        .unwrap();
    read(&reading.contents)
}

impl Search {
    pub(super) fn new(data: &Data, arguments: &str, step: usize) -> Search {
        let plan = data
            .plan(Request::Search, &format!("FT i {arguments} DIALECT 2"))
            .unwrap();
        with_contents(data, |contents| {
            let filter = &plan.legs[0].filter;
            let mut statistics = Statistics::new(filter, Some(contents.documents.revision + 1));
            let mut progress = PatternProgress::default();
            let mut counting_steps = 1;
            while !statistics.count(filter, contents, &mut progress, &mut Budget::new(step)) {
                counting_steps += 1;
            }
            Search {
                plan,
                statistics,
                counting_steps,
            }
        })
    }

    pub(super) fn step<T>(
        &self,
        data: &Data,
        state: &mut MatcherState,
        step: impl FnOnce(&mut Matcher<'_>) -> T,
    ) -> T {
        let leg = &self.plan.legs[0];
        let definition = &self.plan.index.definition;
        with_contents(data, |contents| {
            step(&mut Matcher::new(
                &leg.filter,
                contents,
                definition,
                leg.ranking,
                &self.statistics,
                state,
            ))
        })
    }
}

const DOCUMENTS: u64 = 24;

/// Words with high numbers are rare, so their ids get freed and reused.
fn word(random: &mut Random) -> String {
    let bits = random.below(9);
    format!("w{}", random.below(1 << bits))
}

fn text(random: &mut Random, max_words: u64, glue: &str) -> String {
    Vec::from_iter((0..=random.below(max_words)).map(|_| word(random))).join(glue)
}

fn clause(random: &mut Random, depth: usize) -> String {
    let kind = random.below(if depth == 0 { 6 } else { 14 });
    let mut operands = |glue| {
        Vec::from_iter((0..2 + random.below(3)).map(|_| clause(random, depth - 1))).join(glue)
    };
    match kind {
        0 => word(random),
        1 => format!("({})", text(random, 60, "|")),
        2 => format!("\"{}\"", text(random, 3, " ")),
        3 => word(random) + "*",
        4 => format!("@n:[{} 99]", random.below(DOCUMENTS)),
        5 => format!("@g:{{g1|g{}}}", random.below(7)),
        6 => format!("-({})", operands(" ")),
        7 => format!("~({})", operands(" ")),
        8 => format!("({})", operands(" ")),
        9 => format!("({})=>{{$slop:3}}", operands(" ")),
        10 => format!("({})=>{{$slop:6;$inorder:true;$weight:2}}", operands(" ")),
        _ => format!("({})", operands("|")),
    }
}

fn of_even_ids(matches: &[Match]) -> Vec<String> {
    let even = matches.iter().filter(|found| found.id % 2 == 0);
    even.map(|found| format!("{} {}", found.id, found.score))
        .collect()
}

#[test]
fn pauses_and_changes_of_odd_documents_leave_the_even_ones_alone() {
    let random = &mut Random::new(83);
    let mut data = Data::with(0);
    let mut pauses_within_documents = 0;
    for number in 0..DOCUMENTS as usize {
        data.write(number, &text(random, 150, " "));
    }
    data.apply();
    for round in 0..400 {
        let query = format!(
            "`{}` SCORER {}",
            clause(random, 3),
            ["BM25STD", "TFIDF", "DISMAX"][round % 3]
        );
        let mut search = Search::new(&data, &query, 1);
        if round % 4 == 0 {
            // All patterns are wide.
            search.statistics.patterns.fill(None);
        }
        let mut from = random.below(3) as u32;
        let mut expected = Vec::new();
        let mut state = MatcherState::default();
        search.step(&data, &mut state, |matcher| {
            matcher.find_batch(from, None, usize::MAX, &mut expected)
        });
        let mut found = Vec::new();
        let mut batch = Vec::new();
        while from != END {
            search.step(&data, &mut state, |matcher| {
                let mut next = matcher.find_batch(from, None, 1, &mut batch);
                if next == from && from > 2 {
                    pauses_within_documents += 1;
                }
                if let [_, left @ ..] = &batch[..]
                    && !left.is_empty()
                {
                    matcher.put_back(left);
                    next = left[0].id;
                }
                from = next;
            });
            with_contents(&data, |contents| {
                assert!(
                    batch
                        .iter()
                        .all(|found| contents.documents.keys.ids().contains(found.id))
                )
            });
            found.extend(batch.first());
            let odd = random.below(DOCUMENTS) as usize | 1;
            match random.below(12) {
                0 => data.set(odd, None),
                1 | 2 => data.write(odd, &text(random, 40, " ")),
                _ => {}
            }
            data.apply();
        }
        assert_eq!(of_even_ids(&found), of_even_ids(&expected), "{query}");
    }
    assert!(pauses_within_documents > 1000);
}
