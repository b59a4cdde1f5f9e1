//! The commands whose rows are terms instead of documents: FT.TAGVALS and FT.SPELLCHECK.

use std::ops::ControlFlow;

use data::ordered::{ColdSort, OrderedMap, OrderedSet};
use data::resp::reply::{Protocol, ReplyWriter};
use data::time::UnixMillis;
use data::typos::{TypoSearch, Typos, Verdict};

use super::Job;
use crate::Budget;
use crate::error::Result;
use crate::expression::Value;
use crate::index::{Bookmark, Contents, DISTINCT_LABELS, Dictionary, Posting};
use crate::pipeline::{Pipeline, Row};
use crate::plan::{Output, Spelling};
use crate::schema::WordList;
use crate::text::Pattern;

/// The work of making a row.
const ROW_WORK: usize = 600;
/// The work of testing a posting, and the number of postings that even the smallest step tests.
const POSTING_WORK: usize = 4;
const MIN_POSTINGS: usize = 64;

/// The progress of a pass.
#[derive(Default)]
pub(super) struct TermListing {
    /// The number of the query's word that is being checked.
    word: usize,
    /// The number of the included dictionary that is being searched for it. The index comes after the last one.
    list: usize,
    from: Vec<u8>,
    bookmark: Bookmark,
    /// True once it is known that no document has the word itself.
    is_misspelled: bool,
    postings: PostingSearch,
}

impl TermListing {
    /// Lists the terms of documents that have not changed after `revision`, nor expired at `now`. Returns true at the end.
    pub(super) fn step(
        &mut self,
        job: &Job,
        contents: &Contents,
        revision: u64,
        now: UnixMillis,
        pipeline: &mut Pipeline,
        budget: &mut Budget,
    ) -> Result<bool> {
        let mut rows = Vec::new();
        let is_shown = |id| {
            contents.documents.is_unchanged_since(id, revision)
                && contents.documents.is_alive(id, now)
        };
        let has_ended = match &job.plan.output {
            Output::Spelling(spelling) => self.suggest(
                spelling,
                &contents.texts.words,
                &is_shown,
                &mut rows,
                budget,
            ),
            Output::Tags(field) => {
                let tags = contents.dictionary(Some(*field));
                tags.terms.search(
                    &Pattern::Prefix(Vec::new()),
                    false,
                    &mut self.bookmark,
                    budget,
                    &mut |id, budget| {
                        budget.spend(ROW_WORK);
                        if self
                            .postings
                            .any(tags, id, budget, |posting| is_shown(posting.id))?
                        {
                            rows.push(vec![Value::Text(tags.terms.get(id).into())]);
                        }
                        ControlFlow::Continue(())
                    },
                )
            }
            _ => unreachable!("other commands find documents"),
        };
        for values in rows {
            pipeline.push(
                job.steps(),
                &mut Row {
                    values,
                    ..Row::default()
                },
                budget,
            )?;
        }
        Ok(has_ended)
    }

    fn suggest(
        &mut self,
        spelling: &Spelling,
        words: &Dictionary,
        is_shown: &dyn Fn(u32) -> bool,
        rows: &mut Vec<Vec<Value>>,
        budget: &mut Budget,
    ) -> bool {
        while let Some(checked) = spelling.words.get(self.word) {
            let number = self.word as f64;
            let mut add = |word: &[u8], documents: usize, budget: &mut Budget| {
                budget.spend(ROW_WORK);
                rows.push(vec![
                    Value::Number(number),
                    Value::Text(word.into()),
                    Value::Number(documents as f64),
                ]);
            };
            if budget.is_spent() {
                return false;
            } else if !self.is_misspelled
                && let Some(id) = words.terms.find(checked.typos.word())
            {
                let is_used = self
                    .postings
                    .any(words, id, budget, |posting| is_shown(posting.id));
                if is_used != ControlFlow::Continue(true) {
                    self.is_misspelled = is_used.is_continue();
                    continue;
                }
                add(checked.typos.word(), words.postings[id].len(), budget);
            } else if let Some(list) = spelling.included.get(self.list) {
                if search_list(
                    list,
                    &checked.typos,
                    &mut self.from,
                    budget,
                    &mut |word, budget| add(word, 0, budget),
                ) {
                    self.list += 1;
                    self.from.clear();
                }
                continue;
            } else {
                let labels = checked.fields as u16
                    | u16::from(checked.fields >> DISTINCT_LABELS != 0) << DISTINCT_LABELS;
                let mut visit = |id: u32, budget: &mut Budget| {
                    if self.postings.any(words, id, budget, |posting| {
                        posting.labels() & labels != 0 && is_shown(posting.id)
                    })? {
                        add(words.terms.get(id), words.postings[id].len(), budget);
                    }
                    ControlFlow::Continue(())
                };
                let pattern = Pattern::Fuzzy(checked.typos.clone());
                if !words
                    .terms
                    .search(&pattern, false, &mut self.bookmark, budget, &mut visit)
                {
                    return false;
                }
            }
            *self = TermListing {
                word: self.word + 1,
                ..TermListing::default()
            };
        }
        true
    }
}

/// The place at which a search through the postings of a term has paused.
#[derive(Default)]
struct PostingSearch {
    term: u32,
    /// The first document that it has not tested.
    from: u32,
}

impl PostingSearch {
    /// Tells whether a posting of the term is wanted. Breaks if the budget is spent first.
    fn any(
        &mut self,
        dictionary: &Dictionary,
        term: u32,
        budget: &mut Budget,
        is_wanted: impl Fn(Posting) -> bool,
    ) -> ControlFlow<(), bool> {
        let paused = std::mem::take(self);
        let mut postings = dictionary.reader(term);
        if paused.term == term {
            postings.seek(paused.from);
        }
        for (tested, posting) in postings.enumerate() {
            if tested >= MIN_POSTINGS && budget.is_spent() {
                *self = PostingSearch {
                    term,
                    from: posting.id,
                };
                return ControlFlow::Break(());
            }
            budget.spend(POSTING_WORK);
            if is_wanted(posting) {
                return ControlFlow::Continue(true);
            }
        }
        ControlFlow::Continue(false)
    }
}

/// Visits the similar words of a dictionary, from the text `from` on. Returns true at their end.
fn search_list(
    list: &WordList,
    typos: &Typos,
    from: &mut Vec<u8>,
    budget: &mut Budget,
    visit: &mut dyn FnMut(&[u8], &mut Budget),
) -> bool {
    let mut automaton = TypoSearch::new(typos);
    while let Some(word) = list.first_from(from) {
        if budget.is_spent() {
            return false;
        }
        budget.spend(400);
        *from = [word, &[0]].concat();
        let folded = crate::text::folded(word);
        // A capital has another place in the order than its small letter, so only the small letters allow a leap.
        match automaton.judge(&folded) {
            Verdict::Matches => visit(word, budget),
            Verdict::SkipTo(next)
                if folded == word
                    && next.is_ascii()
                    && *next > **from
                    && leaps_no_capital(word, next) =>
            {
                next.clone_into(from)
            }
            Verdict::SkipTo(_) | Verdict::End => {}
        }
    }
    true
}

/// True if the two texts first differ in a place where `word` is already past the capitals.
fn leaps_no_capital(word: &[u8], next: &[u8]) -> bool {
    let common = word
        .iter()
        .zip(next)
        .take_while(|(one, other)| one == other)
        .count();
    word[common..].iter().all(u8::is_ascii_lowercase)
}

struct Suggestion<'a> {
    word: &'a [u8],
    /// The share of the documents that have it.
    score: f64,
}

/// Writes the reply of FT.SPELLCHECK for an index with this number of `documents`.
pub(super) fn write_suggestions(
    spelling: &Spelling,
    rows: &[Row],
    documents: u64,
    out: &mut ReplyWriter<'_>,
) {
    let mut by_word =
        OrderedMap::from_iter((0..spelling.words.len()).map(|number| (number, Vec::new())));
    for row in rows {
        if let [
            Value::Number(number),
            Value::Text(word),
            Value::Number(count),
        ] = &row.values[..]
            && let Some(suggestions) = by_word.get_mut(&(*number as usize))
        {
            suggestions.push(Suggestion {
                word,
                // A document that changes meanwhile may count twice.
                score: (count / documents.max(1) as f64).min(1.0),
            });
        }
    }
    let is_map = out.protocol() == Protocol::Resp3;
    let mut listed = OrderedSet::new();
    by_word.retain(|number, suggestions| {
        let word = spelling.words[*number].typos.word();
        let is_right = suggestions
            .iter()
            .any(|found| found.word == word && found.score > 0.0);
        !is_right && (listed.insert(word) || !is_map)
    });
    if is_map {
        out.map(1);
        out.simple("results");
        out.map(by_word.len());
    } else {
        out.array(by_word.len());
    }
    for (number, mut suggestions) in by_word {
        suggestions.cold_sort_by_key(|found| std::cmp::Reverse(found.score.to_bits()));
        if !is_map {
            out.array(3);
            out.bulk(b"TERM");
        }
        out.bulk(spelling.words[number].typos.word());
        out.array(suggestions.len());
        for Suggestion { word, score } in suggestions {
            if is_map {
                out.map(1);
                out.bulk(word);
                out.double(score);
            } else {
                out.array(2);
                out.double(score);
                out.bulk(word);
            }
        }
    }
}
