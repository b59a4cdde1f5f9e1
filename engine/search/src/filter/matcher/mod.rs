//! Finds and scores the matches of a query, in the order of the ids. A [`Matcher`] lasts for one step, and
//! keeps its progress in a [`MatcherState`], which borrows nothing.
//!
//! Each node can skip ids that can't match, and decide about one. A query that is only a union of terms reads
//! their postings in bulk.
//!
//! Invariants:
//! - Each loop over clauses or terms can pause. Between two pauses lie at most a few passes over one document.
//! - A function pauses only after it has saved some progress. It is then called again with the same arguments,
//!   before any other node is used.
//! - The verdict on a document that has changed since the first step is arbitrary, as ids of terms and documents
//!   are reused. But each match is a document that exists.

mod branches;
mod build;
mod leaves;
mod node;
mod phrase;
mod terms;

use std::collections::VecDeque;

use data::ids::IdSet;

use super::proximity::Positions;
use super::score::Scoring;
use super::wide_patterns::WidePatterns;
use super::{Clause, Filter, Ranking, Scorer, Statistics};
use crate::Budget;
use crate::index::{Contents, Dictionary, Occurrence, TokenCursor};
use crate::schema::Definition;
use node::Node;
use terms::{Readers, Window};

/// An id above all documents.
pub(crate) const END: u32 = u32::MAX;
/// Units by which a call may exceed its work before it pauses, so that a short test is not divided.
const GRACE_WORK: usize = 400;
/// Most units for the calls of [`Matcher::accepts`] between two calls of [`Matcher::take_work`].
const MAX_RANDOM_WORK: usize = 1_500_000;

/// A document that matches.
#[derive(Clone, Copy)]
pub(crate) struct Match {
    pub id: u32,
    pub score: f64,
}

/// The work of a call is spent.
struct Paused;

type Pausable<T = ()> = Result<T, Paused>;

/// Counts units of the budget.
#[derive(Clone, Copy, Default)]
struct Meter {
    /// Units since the caller last took them.
    work: usize,
    limit: usize,
}

impl Meter {
    fn allow(&mut self, work: usize) {
        self.limit = work.saturating_add(self.work + GRACE_WORK);
    }

    #[inline(always)]
    fn spend(&mut self, work: usize) -> Pausable {
        self.work += work;
        if self.work < self.limit {
            Ok(())
        } else {
            Err(Paused)
        }
    }

    /// Visits the terms of a document from `cursor` on, and then resets that. `visit` returns its work.
    #[inline(always)]
    fn read_document(
        &mut self,
        dictionary: &Dictionary,
        id: u32,
        cursor: &mut TokenCursor,
        mut visit: impl FnMut(Occurrence) -> usize,
    ) -> Pausable {
        let mut words = dictionary.occurrences_from(id, std::mem::take(cursor));
        let mut meter = *self;
        let result = words.try_for_each(|word| meter.spend(visit(word)));
        *self = meter;
        result.inspect_err(|_| *cursor = words.cursor)
    }
}

/// The progress of the search for one filter in one index.
#[derive(Default)]
pub(crate) struct MatcherState {
    root: Node,
    saved: Saved,
    /// Number of the readers that earlier steps have opened.
    opened: usize,
}

impl MatcherState {
    /// Lets it judge the documents that have changed since its first step, too. Wide patterns notice those by themselves.
    pub(crate) fn renew(&mut self) {
        self.root = Node::Unbuilt;
        self.saved.reset();
    }
}

/// The progress outside the nodes. Only one node at a time reads a document, so they share the buffers for that.
#[derive(Default)]
struct Saved {
    wide: WidePatterns,
    is_built: bool,
    /// Number of the ids that ranges have listed.
    listed: usize,
    /// The id at which the nodes go on. None before the first batch.
    next: Option<u32>,
    trial: Option<Trial>,
    /// Matches before `next` that the caller has put back.
    untaken: VecDeque<Match>,
    window: Window,
    cursor: TokenCursor,
    positions: Positions,
    has_given_up: bool,
}

/// The stage at which the test of the document [`Saved::next`] has paused.
#[derive(Clone, Copy)]
enum Trial {
    Matching,
    /// It matches, and the distances between its words have yet to lower this score.
    Spreading(f64),
}

impl Saved {
    fn reset(&mut self) {
        *self = Saved {
            wide: std::mem::take(&mut self.wide),
            ..Saved::default()
        };
    }

    fn next_batch(&self) -> Option<u32> {
        self.untaken.front().map(|found| found.id).or(self.next)
    }
}

/// The state that all nodes share.
struct Shared<'a> {
    filter: &'a Filter,
    contents: &'a Contents,
    statistics: &'a Statistics,
    scoring: Scoring,
    /// See [`Filter::focus`].
    focus: Option<usize>,
    /// True while ids come in any order, so that postings can't be used.
    is_random: bool,
    meter: Meter,
    readers: Readers<'a>,
    saved: &'a mut Saved,
}

pub(crate) struct Matcher<'a> {
    root: &'a mut Node,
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
        state: &'a mut MatcherState,
    ) -> Self {
        // A star before KNN does not score.
        let is_bare_knn = matches!(filter.root, Clause::All) && filter.nearest().is_some();
        let ranking = if is_bare_knn {
            Ranking::default()
        } else {
            ranking
        };
        let shared = Shared {
            filter,
            contents,
            statistics,
            scoring: Scoring::new(ranking, definition, statistics),
            focus: filter.focus_number(),
            is_random: false,
            meter: Meter::default(),
            readers: Readers::new(&mut state.opened),
            saved: &mut state.saved,
        };
        let usual_score = if is_bare_knn {
            Some(0.0)
        } else {
            definition.score_field.is_none().then_some(definition.score)
        };
        Matcher {
            root: &mut state.root,
            shared,
            usual_score,
        }
    }

    /// Looks up the terms of the query. Returns false if the budget was too small for all of them.
    ///
    /// # Errors
    /// The index has documents for which the answer would be wrong.
    pub(crate) fn prepare(&mut self, budget: &mut Budget) -> crate::error::Result<bool> {
        let Shared {
            filter, contents, ..
        } = self.shared;
        if filter.has_chinese {
            contents.texts.check_split()?;
        }
        self.shared.meter.allow(budget.left());
        let is_built = self.build().is_ok();
        budget.spend(self.take_work());
        Ok(is_built)
    }

    fn build(&mut self) -> Pausable {
        let shared = &mut self.shared;
        if shared.saved.is_built {
            return Ok(());
        }
        let Shared {
            filter,
            statistics,
            contents,
            ..
        } = *shared;
        let allowed = shared.meter.limit - shared.meter.work;
        let budget = &mut Budget::new(allowed);
        let has_patterns = shared
            .saved
            .wide
            .collect(filter, statistics, contents, budget);
        shared.meter.work += allowed - budget.left();
        if !has_patterns {
            return Err(Paused);
        }
        self.root.build(&filter.root, shared)?;
        shared.saved.is_built = true;
        Ok(())
    }

    /// At most this many documents match. Invariant: it is [prepared](Matcher::prepare).
    pub(crate) fn estimate(&self) -> usize {
        self.root.estimate(&self.shared)
    }

    #[inline]
    pub(crate) fn take_work(&mut self) -> usize {
        std::mem::take(&mut self.shared.meter.work)
    }

    /// Collects matches from the id `from` on, until about `work` units are spent. Returns the id at which the
    /// next batch has to begin, which may be `from` again. For a batch from any other id the nodes are built anew.
    pub(crate) fn find_batch(
        &mut self,
        mut from: u32,
        among: Option<&IdSet>,
        work: usize,
        batch: &mut Vec<Match>,
    ) -> u32 {
        let Shared {
            contents, scoring, ..
        } = self.shared;
        let saved = &mut *self.shared.saved;
        batch.clear();
        if saved.has_given_up || saved.next_batch().is_some_and(|next| next != from) {
            *self.root = Node::Unbuilt;
            saved.reset();
        }
        if !saved.untaken.is_empty() {
            let count = saved.untaken.len().min(1 + work / 8);
            let all = contents.documents.keys.ids();
            batch.extend(
                saved
                    .untaken
                    .drain(..count)
                    .filter(|found| all.contains(found.id)),
            );
            self.shared.meter.work += 2 * count;
            return saved.next_batch().unwrap_or(END);
        }
        let (Ok(()) | Err(Paused)) = self.search(&mut from, among, work, batch);
        self.shared.saved.next = Some(from);
        if scoring.scorer == Scorer::Bm25Std && self.usual_score == Some(1.0) {
            return from;
        }
        for Match { id, score } in batch {
            let own = self
                .usual_score
                .unwrap_or_else(|| contents.documents.scores[*id].unwrap_or(0.0).into());
            *score = scoring.document(*score, own, contents, *id);
        }
        from
    }

    /// Keeps the end of the last batch for the next one, which has to begin at the first of these matches.
    pub(crate) fn put_back(&mut self, matches: &[Match]) {
        let untaken = &mut self.shared.saved.untaken;
        untaken.extend(matches);
        untaken.rotate_right(matches.len());
    }

    fn search(
        &mut self,
        from: &mut u32,
        among: Option<&IdSet>,
        work: usize,
        batch: &mut Vec<Match>,
    ) -> Pausable {
        let end = self.shared.meter.work.saturating_add(work);
        self.shared.meter.allow(work);
        self.build()?;
        let root = &mut *self.root;
        let shared = &mut self.shared;
        let all = shared.contents.documents.keys.ids();
        if let Some(trial) = shared.saved.trial.take() {
            let id = *from;
            let score = try_document(root, id, trial, shared)?.filter(|_| all.contains(id));
            batch.extend(score.map(|score| Match { id, score }));
            *from += 1;
        }
        while *from != END && shared.meter.work < end {
            if among.is_none()
                && let Some(terms) = root.as_union(shared)
            {
                *from = terms.read_window(*from, shared, batch)?;
                continue;
            }
            if let (Node::All, None) = (&root, among) {
                *from = list_some(*from, shared, batch);
                continue;
            }
            let next = among.unwrap_or(all).next(*from);
            let id = next.map_or(END, |next| root.skip(next, shared));
            *from = id;
            shared.meter.work += 8;
            if all.contains(id)
                && among.is_none_or(|among| among.contains(id))
                && let Some(score) = try_document(root, id, Trial::Matching, shared)?
            {
                batch.push(Match { id, score });
            }
            *from = id.saturating_add(1);
        }
        Ok(())
    }

    /// True if a document matches, unless it [has given up](Matcher::has_given_up). Ids may come in any order, but
    /// only after [`Matcher::prepare`] and before the first batch.
    pub(crate) fn accepts(&mut self, id: u32) -> bool {
        let shared = &mut self.shared;
        shared.saved.has_given_up |= shared.meter.work >= MAX_RANDOM_WORK;
        if shared.saved.has_given_up {
            return false;
        }
        shared.meter.limit = MAX_RANDOM_WORK;
        shared.is_random = true;
        let verdict = self.root.test(id, shared);
        shared.is_random = false;
        shared.saved.has_given_up = verdict.is_err();
        matches!(verdict, Ok(Some(_)))
    }

    /// True if [`Matcher::accepts`], which can't pause, has refused documents because their tests took too long.
    pub(crate) fn has_given_up(&self) -> bool {
        self.shared.saved.has_given_up
    }
}

/// The score of a document, if it matches.
#[inline(always)]
fn try_document(
    root: &mut Node,
    id: u32,
    trial: Trial,
    shared: &mut Shared<'_>,
) -> Pausable<Option<f64>> {
    let score = match trial {
        Trial::Matching => root
            .test(id, shared)
            .inspect_err(|_| shared.saved.trial = Some(trial))?,
        Trial::Spreading(score) => Some(score),
    };
    if shared.scoring.prefers_near_words
        && let Some(score) = score
        && let Node::And(all) = root.unweighted()
    {
        let spread = all
            .spread(id, shared)
            .inspect_err(|_| shared.saved.trial = Some(Trial::Spreading(score)))?;
        return Ok(Some(score / spread));
    }
    Ok(score)
}

/// Adds the documents in one word of the bitmap of all ids. Returns the next id.
#[inline(always)]
fn list_some(from: u32, shared: &mut Shared<'_>, batch: &mut Vec<Match>) -> u32 {
    let Shared {
        contents, scoring, ..
    } = *shared;
    let all = contents.documents.keys.ids();
    let word = from / 64;
    let mut bits = all
        .words()
        .get(word as usize)
        .map_or(0, |bits| bits & u64::MAX << (from % 64));
    shared.meter.work += 8 * bits.count_ones() as usize;
    while bits != 0 {
        let id = word * 64 + bits.trailing_zeros();
        batch.push(Match {
            id,
            score: scoring.term(1.0, 1.0, contents, id),
        });
        bits &= bits - 1;
    }
    all.next((word + 1) * 64).unwrap_or(END)
}
