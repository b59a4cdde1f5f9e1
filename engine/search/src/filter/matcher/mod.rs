//! Finds and scores the matches of a query in one part, in the order of the ids. A matcher lasts for
//! one step, so all that a paused query has to keep is an id.
//!
//! [`Matcher::skip`] passes ids that can't match, and [`Matcher::test`] decides about one. Neither
//! takes long, so the caller can stop between any two calls.

mod leaves;
mod node;

use super::score::Scoring;
use super::{Clause, Filter, Scorer, Statistics, proximity};
use crate::index::Part;
use crate::schema::Definition;
use node::Node;

/// An id above all documents.
pub(crate) const END: u32 = u32::MAX;

/// The state that all nodes share.
struct Shared<'a> {
    filter: &'a Filter,
    part: &'a Part,
    statistics: &'a Statistics,
    scoring: Scoring,
    /// True while ids come in any order, so that postings can't be used.
    is_random: bool,
    /// Units of the budget since the caller last took them.
    work: usize,
    positions: Vec<Vec<u32>>,
}

pub(crate) struct Matcher<'a> {
    root: Node<'a>,
    shared: Shared<'a>,
    /// The score of all documents, unless each has its own.
    usual_score: Option<f64>,
}

impl<'a> Matcher<'a> {
    pub(crate) fn new(
        filter: &'a Filter,
        part: &'a Part,
        definition: &Definition,
        scorer: Option<Scorer>,
        statistics: &'a Statistics,
    ) -> Self {
        let scoring = Scoring::new(scorer.unwrap_or(Scorer::DocScore), statistics);
        let mut shared = Shared {
            filter,
            part,
            statistics,
            scoring,
            is_random: false,
            work: 0,
            positions: Vec::new(),
        };
        let usual_score = match filter.root {
            // A star before KNN does not score.
            Clause::All if filter.nearest().is_some() => Some(0.0),
            _ => definition.score_field.is_none().then_some(definition.score),
        };
        Matcher {
            root: Node::new(&filter.root, &mut shared),
            shared,
            usual_score,
        }
    }

    /// At most this many documents match.
    pub(crate) fn estimate(&self) -> usize {
        self.root.estimate(self.shared.part)
    }

    #[inline]
    pub(crate) fn take_work(&mut self) -> usize {
        std::mem::take(&mut self.shared.work)
    }

    /// An id from `from` on, such that none between them matches. `from` must not fall.
    #[inline]
    pub(crate) fn skip(&mut self, from: u32) -> u32 {
        self.root.skip(from, &mut self.shared)
    }

    /// The score of a document, if it matches. Ids must rise from call to call.
    #[inline]
    pub(crate) fn test(&mut self, id: u32) -> Option<f64> {
        let Matcher {
            root,
            shared,
            usual_score,
        } = self;
        let mut sum = root.test(id, shared)?;
        if shared.scoring.scorer.prefers_near_words()
            && let Node::And(all) = root
        {
            sum /= proximity::spread(all.positions(id, shared));
        }
        let own = usual_score.unwrap_or_else(|| shared.part.documents.facts[id].score.into());
        Some(shared.scoring.document(sum, own, shared.part, id))
    }

    /// True if a document matches. Ids may come in any order, but only before the first `skip`.
    pub(crate) fn accepts(&mut self, id: u32) -> bool {
        self.shared.is_random = true;
        let matches = self.root.test(id, &mut self.shared).is_some();
        self.shared.is_random = false;
        matches
    }
}
