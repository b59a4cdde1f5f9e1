//! Finds and scores the matches of a query, in the order of the ids. A matcher lasts for
//! one step, so all that a paused query has to keep is an id.
//!
//! Each node can skip ids that can't match, and decide about one. Neither takes long, so a batch can
//! end between any two calls. A query that is only a union of terms reads their postings in bulk.

mod leaves;
mod node;
mod phrase;

use data::ids::IdSet;

use super::score::Scoring;
use super::{Clause, Filter, Ranking, Scorer, Statistics, WidePatterns, proximity};
use crate::index::Contents;
use crate::schema::Definition;
use node::Node;

/// An id above all documents.
pub(crate) const END: u32 = u32::MAX;

/// A document that matches.
#[derive(Clone, Copy)]
pub(crate) struct Match {
    pub id: u32,
    pub score: f64,
}

/// The state that all nodes share.
struct Shared<'a> {
    filter: &'a Filter,
    contents: &'a Contents,
    statistics: &'a Statistics,
    wide: &'a WidePatterns,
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
        contents: &'a Contents,
        definition: &Definition,
        ranking: Ranking,
        statistics: &'a Statistics,
        wide: &'a WidePatterns,
    ) -> Self {
        // A star before KNN does not score.
        let is_bare_knn = matches!(filter.root, Clause::All) && filter.nearest().is_some();
        let ranking = if is_bare_knn {
            Ranking::default()
        } else {
            ranking
        };
        let scoring = Scoring::new(ranking, definition, statistics);
        let mut shared = Shared {
            filter,
            contents,
            statistics,
            wide,
            scoring,
            is_random: false,
            work: 0,
            positions: Vec::new(),
        };
        let usual_score = match is_bare_knn {
            true => Some(0.0),
            false => definition.score_field.is_none().then_some(definition.score),
        };
        Matcher {
            root: Node::new(&filter.root, &mut shared),
            shared,
            usual_score,
        }
    }

    /// At most this many documents match.
    pub(crate) fn estimate(&self) -> usize {
        self.root.estimate(self.shared.contents)
    }

    #[inline]
    pub(crate) fn take_work(&mut self) -> usize {
        std::mem::take(&mut self.shared.work)
    }

    /// Collects matches from the id `from` on, until about `work` units are spent. Returns the id
    /// at which the next batch has to begin.
    pub(crate) fn find_batch(
        &mut self,
        mut from: u32,
        among: Option<&IdSet>,
        work: usize,
        batch: &mut Vec<Match>,
    ) -> u32 {
        let Matcher {
            root,
            shared,
            usual_score,
        } = self;
        let (contents, scoring, pause) = (shared.contents, shared.scoring, shared.work + work);
        let all = contents.documents.keys.ids();
        batch.clear();
        while from != END && shared.work < pause {
            if among.is_none()
                && let Some(terms) = root.as_union(contents)
            {
                from = terms.read_window(from, shared, batch);
                continue;
            }
            if let (Node::All, None) = (&root, among) {
                let word = from as usize / 64;
                let mut bits = all
                    .words()
                    .get(word)
                    .map_or(0, |bits| bits & u64::MAX << (from % 64));
                while bits != 0 {
                    let id = word as u32 * 64 + bits.trailing_zeros();
                    batch.push(Match {
                        id,
                        score: scoring.term(1.0, 1.0, contents, id),
                    });
                    shared.work += 8;
                    bits &= bits - 1;
                }
                from = all.next((word as u32 + 1) * 64).unwrap_or(END);
                continue;
            }
            let id = among
                .unwrap_or(all)
                .next(from)
                .map_or(END, |it| root.skip(it, shared));
            from = id.saturating_add(1);
            shared.work += 8;
            if all.contains(id)
                && among.is_none_or(|it| it.contains(id))
                && let Some(mut score) = root.test(id, shared)
            {
                if scoring.prefers_near_words
                    && let Node::And(all) = root.unweighted()
                {
                    score /= proximity::spread(all.positions(id, shared));
                }
                batch.push(Match { id, score });
            }
        }
        if scoring.scorer == Scorer::Bm25Std && *usual_score == Some(1.0) {
            return from;
        }
        for Match { id, score } in batch {
            let own =
                usual_score.unwrap_or_else(|| contents.documents.scores[*id].unwrap_or(0.0).into());
            *score = scoring.document(*score, own, contents, *id);
        }
        from
    }

    /// True if a document matches. Ids may come in any order, but only before the first batch.
    pub(crate) fn accepts(&mut self, id: u32) -> bool {
        self.shared.is_random = true;
        let matches = self.root.test(id, &mut self.shared).is_some();
        self.shared.is_random = false;
        matches
    }
}
