//! What a first round learns about a whole index: the counts on which scores depend, and the terms for
//! which patterns stand. With the counts of single nodes, a ranking would depend on their number.

use super::Filter;
use crate::Budget;
use crate::index::{Bookmark, Contents};
use data::ordered::OrderedMap;
use std::ops::ControlFlow;

/// A pattern with more terms is [wide](super::wide_patterns). No results are lost at this limit.
const MAX_EXPANSIONS: usize = 1024;
/// The patterns of a query share this many terms, as one step sends or frees them all.
const MAX_EXPANSIONS_IN_QUERY: usize = 32 * MAX_EXPANSIONS;
/// A pattern that matches a longer term is wide, too, so that the term is not copied.
const MAX_EXPANSION_BYTES: usize = 1024;

/// The terms of a pattern with the numbers of their documents. None if there are too many.
pub(crate) type Expansions = Option<OrderedMap<Vec<u8>, u64>>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Statistics {
    pub documents: u64,
    /// Sum of their lengths.
    pub length: u64,
    /// For each of [`Filter::terms`] the number of its documents.
    pub terms: Vec<u64>,
    pub patterns: Vec<Expansions>,
    /// Documents from this revision on may have terms that `patterns` lacks.
    pub since: Option<u64>,
}

/// The progress of a search for the terms of all patterns.
#[derive(Default)]
pub(crate) struct PatternProgress {
    pub(super) pattern: usize,
    pub(super) bookmark: Bookmark,
    /// Number of the [`Filter::terms`] that are counted.
    counted_terms: usize,
}

impl PatternProgress {
    pub(super) fn end_pattern(&mut self) {
        self.pattern += 1;
        self.bookmark = Bookmark::default();
    }
}

fn add_expansion(expansions: &mut Expansions, term: &[u8], count: u64, room: usize) {
    if let Some(terms) = expansions {
        let sum = terms.entry(term.into()).or_default();
        *sum = sum.saturating_add(count);
    }
    expansions.take_if(|terms| terms.len() > room);
}

impl Statistics {
    pub(crate) fn new(filter: &Filter, since: Option<u64>) -> Statistics {
        Statistics {
            terms: vec![0; filter.terms.len()],
            patterns: vec![Some(OrderedMap::new()); filter.patterns.len()],
            since,
            ..Statistics::default()
        }
    }

    /// Number of the documents with one of [`Filter::terms`]; 0 if they were not counted.
    pub(super) fn documents_with(&self, term: usize) -> u64 {
        self.terms.get(term).copied().unwrap_or(0)
    }

    /// About the memory of the patterns' terms in bytes, here and in a matcher. A wide pattern has a bit for each document.
    pub(crate) fn bytes(&self) -> usize {
        const EXPANSION_BYTES: usize = 150;
        let bitmap = self.documents.min(u32::MAX.into()) as usize / 8;
        self.patterns
            .iter()
            .map(|terms| {
                terms
                    .as_ref()
                    .map_or(bitmap, |terms| terms.len() * EXPANSION_BYTES)
            })
            .sum()
    }

    /// Most terms of a pattern that is not wide.
    fn max_expansions(&self) -> usize {
        MAX_EXPANSIONS.min(MAX_EXPANSIONS_IN_QUERY / self.patterns.len().max(1))
    }

    pub(crate) fn add(&mut self, other: Statistics) {
        let sums = [&mut self.documents, &mut self.length]
            .into_iter()
            .chain(&mut self.terms);
        sums.zip(
            [other.documents, other.length]
                .into_iter()
                .chain(other.terms),
        )
        .for_each(|(sum, more)| *sum = sum.saturating_add(more));
        self.since = self.since.into_iter().chain(other.since).min();
        let room = self.max_expansions();
        for (own, more) in self.patterns.iter_mut().zip(other.patterns) {
            match more {
                Some(more) if own.as_ref().is_none_or(|it| !it.is_empty()) => more
                    .iter()
                    .for_each(|(term, count)| add_expansion(own, term, *count, room)),
                more => *own = more,
            }
        }
    }

    /// Fills new statistics. Returns false if the budget was too small for all of that.
    pub(crate) fn count(
        &mut self,
        filter: &Filter,
        contents: &Contents,
        at: &mut PatternProgress,
        budget: &mut Budget,
    ) -> bool {
        let room = self.max_expansions();
        while let Some(wanted) = filter.patterns.get(at.pattern) {
            let dictionary = contents.dictionary(wanted.tags);
            let terms = self.patterns[at.pattern].get_or_insert_default();
            let mut is_wide = false;
            let mut add = |id, budget: &mut Budget| {
                let text = dictionary.terms.get(id);
                if text.len() <= MAX_EXPANSION_BYTES {
                    terms.insert(text.into(), dictionary.postings[id].len() as u64);
                    budget.spend(250 + text.len());
                }
                is_wide = text.len() > MAX_EXPANSION_BYTES || terms.len() > room;
                if is_wide {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            };
            let has_ended = dictionary.terms.search(
                &wanted.pattern,
                wanted.has_suffixes,
                &mut at.bookmark,
                budget,
                &mut add,
            );
            if is_wide {
                self.patterns[at.pattern] = None;
            } else if !has_ended {
                return false;
            }
            at.end_pattern();
        }
        self.documents = contents.documents.len() as u64;
        self.length = contents.texts.total_length;
        for term in &filter.terms[at.counted_terms..] {
            if budget.is_spent() {
                return false;
            }
            let dictionary = contents.dictionary(term.tags);
            let id = dictionary.terms.find(&term.indexed_text());
            self.terms[at.counted_terms] = id.map_or(0, |id| dictionary.postings[id].len() as u64);
            at.counted_terms += 1;
            budget.spend(60 + term.text.len() / 4);
        }
        true
    }
}
