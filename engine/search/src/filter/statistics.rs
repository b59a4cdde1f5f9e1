//! What a first round learns about a whole index: the counts on which scores depend, and the terms for
//! which patterns stand. With the counts of single parts, a ranking would depend on their number.

use super::Filter;
use crate::Budget;
use crate::index::Part;
use crate::text::STEM_MARK;
use data::ordered::OrderedMap;

/// A pattern with more terms is compared with the terms of each document instead. So there is no
/// limit at which results would be lost.
const MAX_EXPANSIONS: usize = 1024;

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
    /// Documents from this stamp on may have terms that `patterns` lacks.
    pub since: Option<u64>,
}

/// The progress of that round in one part.
#[derive(Default)]
pub(crate) struct Counting {
    pattern: usize,
    from: (u64, u32),
}

fn add_expansion(expansions: &mut Expansions, term: &[u8], count: u64) {
    if let Some(terms) = expansions {
        let sum = terms.entry(term.into()).or_default();
        *sum = sum.saturating_add(count);
    }
    expansions.take_if(|it| it.len() > MAX_EXPANSIONS);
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
        for (own, more) in self.patterns.iter_mut().zip(other.patterns) {
            match more {
                Some(more) if own.as_ref().is_none_or(|it| !it.is_empty()) => {
                    more.iter().for_each(|it| add_expansion(own, it.0, *it.1))
                }
                more => *own = more,
            }
        }
    }

    /// Adds a part. Returns false if the budget was too small for all of it.
    pub(crate) fn count(
        &mut self,
        filter: &Filter,
        part: &Part,
        at: &mut Counting,
        budget: &mut Budget,
    ) -> bool {
        while let Some((tags, pattern)) = filter.patterns.get(at.pattern) {
            let (dictionary, expansions) = (part.dictionary(*tags), &mut self.patterns[at.pattern]);
            // Without a prefix, the order of the ids spares a cache miss for each term.
            let ids = dictionary.terms.ids();
            let places: &mut dyn Iterator<Item = (u64, u32)> = match pattern.prefix() {
                [] => &mut std::iter::successors(ids.next(at.from.1), |id| ids.next(id + 1))
                    .map(|id| (0, id)),
                prefix => &mut dictionary.starting_with(prefix, at.from),
            };
            while expansions.is_some()
                && let Some((start, id)) = places.next()
            {
                let term = dictionary.terms.get(id);
                if (tags.is_some() || term.first() != Some(&STEM_MARK)) && pattern.matches(term) {
                    add_expansion(expansions, term, dictionary.postings[id].len() as u64);
                    budget.spend(250);
                }
                budget.spend(pattern.cost(term));
                if budget.is_spent() {
                    at.from = (start, id + 1);
                    return false;
                }
            }
            *at = Counting {
                pattern: at.pattern + 1,
                from: (0, 0),
            };
        }
        (self.documents, self.length) = (
            self.documents + part.documents.len() as u64,
            self.length + part.total_length,
        );
        for (sum, (tags, term)) in self.terms.iter_mut().zip(&filter.terms) {
            let dictionary = part.dictionary(*tags);
            *sum += dictionary
                .terms
                .find(term)
                .map_or(0, |id| dictionary.postings[id].len() as u64);
        }
        budget.spend(60 * filter.terms.len());
        true
    }
}
