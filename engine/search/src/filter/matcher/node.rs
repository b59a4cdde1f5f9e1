//! The clauses of a query, bound to the structures of an index.

use data::ordered::OrderedSet;

use super::branches::{Intersection, Union};
use super::leaves::{Expanded, Span};
use super::phrase::Phrase;
use super::terms::{Terms, has_indistinct_fields};
use super::{END, Pausable, Shared};
use crate::filter::{Filter, Reach, Target};
use crate::index::{Contents, Occurrence};

/// The work of visiting a node.
pub(super) const VISIT: usize = 6;

// A tag of its own is read faster than one in a niche.
#[repr(u8)]
#[derive(Default)]
pub(super) enum Node {
    #[default]
    Unbuilt,
    All,
    /// In ascending order.
    Ids(Vec<u32>),
    Keys {
        ids: OrderedSet<u32>,
        /// Number of the keys that were looked up so far.
        looked_up: usize,
    },
    /// The documents without this field.
    Missing(usize),
    Terms(Terms),
    Expanded(Box<Expanded>),
    Span(Span),
    /// One of [`Filter::targets`].
    Within(usize),
    Phrase(Phrase),
    And(Intersection),
    Or(Union),
    Not(Box<Node>),
    Optional(Box<Node>),
    Weighted(Box<Node>, f64),
}

impl Node {
    /// The terms whose postings are exactly the matches of this node.
    #[inline]
    pub(super) fn as_union(&mut self, shared: &Shared<'_>) -> Option<&mut Terms> {
        let terms = match self {
            Node::Terms(terms) => terms,
            // A window that has begun has taken its terms off their heap, and so must end.
            Node::Expanded(expanded)
                if !expanded.is_wide && expanded.since > shared.contents.documents.revision
                    || shared.saved.window.start.is_some() =>
            {
                &mut expanded.terms
            }
            _ => return None,
        };
        Some(terms).filter(|terms| !has_indistinct_fields(terms.scope))
    }

    pub(super) fn estimate(&self, shared: &Shared<'_>) -> usize {
        let contents = shared.contents;
        match self {
            Node::Ids(ids) => ids.len(),
            Node::Keys { ids, .. } => ids.len(),
            Node::Missing(field) => contents.fields[*field].missing.len(),
            Node::Terms(terms) => terms.postings,
            Node::Expanded(expanded) => expanded.terms.postings + expanded.documents(shared).len(),
            Node::Phrase(phrase) => phrase.postings,
            Node::And(all) => all.estimate(),
            Node::Or(any) => any.estimate,
            Node::Weighted(inner, _) => inner.estimate(shared),
            Node::Unbuilt | Node::All | Node::Span(_) | Node::Not(_) => contents.documents.len(),
            // These are expensive or exclude nothing, so they come last.
            Node::Within(_) | Node::Optional(_) => contents.documents.len() + 1,
        }
    }

    pub(super) fn unweighted(&self) -> &Node {
        match self {
            Node::Weighted(inner, _) => inner.unweighted(),
            node => node,
        }
    }

    /// An id from `from` on before which nothing matches. Once the work is spent, it skips less instead of pausing.
    #[inline(always)]
    pub(super) fn skip(&mut self, from: u32, shared: &mut Shared<'_>) -> u32 {
        shared.meter.work += VISIT;
        // The two most common nodes need no call.
        match self {
            Node::All => from,
            Node::Terms(terms) => terms.skip(from, shared),
            _ => self.skip_other(from, shared),
        }
    }

    fn skip_other(&mut self, from: u32, shared: &mut Shared<'_>) -> u32 {
        match self {
            Node::Unbuilt
            | Node::All
            | Node::Terms(_)
            | Node::Not(_)
            | Node::Optional(_)
            | Node::Within(_) => from,
            Node::Ids(ids) => ids
                .get(ids.partition_point(|id| *id < from))
                .copied()
                .unwrap_or(END),
            Node::Keys { ids, .. } => ids.range(from..).next().copied().unwrap_or(END),
            Node::Missing(field) if shared.contents.fields[*field].missing.contains(from) => from,
            Node::Missing(_) => from.saturating_add(1),
            Node::Expanded(expanded) => expanded.skip(from, shared),
            Node::Phrase(phrase) => phrase.skip(from, shared),
            Node::Span(span) => span.skip(from, shared),
            Node::And(all) => all.skip(from, shared),
            Node::Or(any) => any.skip(from, shared),
            Node::Weighted(inner, _) => inner.skip(from, shared),
        }
    }

    /// The score of a document, if it matches.
    #[inline(always)]
    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'_>) -> Pausable<Option<f64>> {
        shared.meter.work += VISIT;
        match self {
            Node::All => Ok(Some(shared.scoring.term(1.0, 1.0, shared.contents, id))),
            Node::Terms(terms) => terms.test(id, shared),
            _ => self.test_other(id, shared),
        }
    }

    fn test_other(&mut self, id: u32, shared: &mut Shared<'_>) -> Pausable<Option<f64>> {
        let contents = shared.contents;
        Ok(match self {
            Node::Unbuilt => unreachable!("a matcher builds its nodes first"),
            Node::All | Node::Terms(_) => self.test(id, shared)?,
            Node::Ids(ids) => ids.binary_search(&id).is_ok().then_some(0.0),
            Node::Keys { ids, .. } => ids.contains(&id).then_some(0.0),
            Node::Missing(field) => contents.fields[*field].missing.contains(id).then_some(0.0),
            Node::Expanded(expanded) => expanded.test(id, shared)?,
            Node::Span(span) => span.has(id, shared).then_some(0.0),
            // A walk that looks for this very radius also has to keep nodes outside it.
            Node::Within(target) if shared.is_random && shared.focus == Some(*target) => Some(0.0),
            Node::Within(target) => shared.filter.targets[*target]
                .distance(contents, id, f64::INFINITY, &mut shared.meter.work)
                .map(|_| 0.0),
            Node::Phrase(phrase) => phrase.test(id, shared),
            Node::And(all) => all.test(id, shared)?,
            Node::Or(any) => any.test(id, shared)?,
            Node::Not(inner) => inner.test(id, shared)?.is_none().then_some(0.0),
            Node::Optional(inner) => inner.test(id, shared)?.or(Some(0.0)),
            Node::Weighted(inner, weight) => inner.test(id, shared)?.map(|score| score * *weight),
        })
    }

    /// True if the node looks for this word of a document.
    #[inline(always)]
    pub(super) fn wants(
        &self,
        word: Occurrence,
        filter: &Filter,
        contents: &Contents,
        work: &mut usize,
    ) -> bool {
        *work += 3;
        match self {
            Node::Terms(terms) => terms.scope.tags.is_none() && terms.has(word),
            _ => self.other_wants(word, filter, contents, work),
        }
    }

    fn other_wants(
        &self,
        word: Occurrence,
        filter: &Filter,
        contents: &Contents,
        work: &mut usize,
    ) -> bool {
        let mut wants = |node: &Node| node.wants(word, filter, contents, work);
        match self {
            Node::Expanded(expanded) => {
                expanded.terms.scope.tags.is_none() && expanded.has(word, filter, contents, work)
            }
            Node::And(all) => all.operands.iter().any(|operand| wants(&operand.node)),
            Node::Phrase(phrase) => phrase.has(word),
            Node::Or(any) => any.members.iter().any(wants),
            Node::Optional(inner) | Node::Weighted(inner, _) => wants(inner),
            _ => false,
        }
    }
}

impl Target {
    /// None if the document has no vector, or none within the radius. A distance above `limit` may be
    /// any number above that.
    #[inline]
    pub(crate) fn distance(
        &self,
        contents: &Contents,
        id: u32,
        limit: f64,
        work: &mut usize,
    ) -> Option<f64> {
        let points = &contents.vectors(self.field).points;
        let Reach::Within(radius) = self.reach else {
            return points.distance_to(&self.probe, id, limit, work);
        };
        // A distance that a reply has shown with twelve digits is within itself.
        let radius = radius * (1.0 + 1e-11);
        points
            .distance_to(&self.probe, id, radius, work)
            .filter(|it| *it <= radius)
    }
}
