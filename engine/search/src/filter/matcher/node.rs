//! The clauses of a query, bound to the structures of an index.

use data::ids::IdSet;

use super::leaves::{Expanded, Span, Terms, has_indistinct_fields};
use super::phrase::Phrase;
use super::{END, Shared};
use crate::filter::{Clause, Proximity, Reach, Scope, Target};
use crate::index::{Contents, Occurrence};

/// The work of visiting a node.
const VISIT: usize = 6;

pub(super) enum Node<'a> {
    All,
    /// In ascending order.
    Ids(Vec<u32>),
    Set(&'a IdSet),
    Terms(Terms<'a>),
    Expanded(Box<Expanded<'a>>),
    Span(Span<'a>),
    Within(&'a Target),
    Phrase(Phrase<'a>),
    And(Intersection<'a>),
    Or(Vec<Node<'a>>),
    Not(Box<Node<'a>>),
    Optional(Box<Node<'a>>),
    Weighted(Box<Node<'a>>, f64),
}

pub(super) struct Intersection<'a> {
    /// In the order of the query. A sum in another order could differ in its last digit, and so break a
    /// tie between steps or nodes.
    operands: Vec<Operand<'a>>,
    /// Their indices, the rarest first.
    order: Vec<usize>,
    proximity: Option<Proximity>,
}

struct Operand<'a> {
    node: Node<'a>,
    /// Its score in the last test.
    score: f64,
}

/// Terms with one scope, by their numbers in the filter.
struct ScopedTerms {
    scope: Scope,
    terms: Vec<usize>,
}

/// The scope and all terms of clauses that are only terms of one scope.
fn terms_of(clauses: &[Clause]) -> Option<ScopedTerms> {
    let (mut common, mut all) = (None, Vec::new());
    for clause in clauses {
        match clause {
            Clause::Terms(scope, terms) if common.get_or_insert(*scope) == scope => {
                all.extend(terms)
            }
            _ => return None,
        }
    }
    Some(ScopedTerms {
        scope: common?,
        terms: all,
    })
}

/// None unless the clauses are single words that have to follow each other.
fn phrase_of<'a>(
    clauses: &[Clause],
    proximity: Option<Proximity>,
    shared: &mut Shared<'a>,
) -> Option<Phrase<'a>> {
    proximity.filter(|proximity| proximity.is_ordered && proximity.slop == 0)?;
    let words = terms_of(clauses).filter(|words| words.terms.len() == clauses.len())?;
    Phrase::new(words.scope, &words.terms, shared)
}

impl<'a> Node<'a> {
    pub(super) fn new(clause: &'a Clause, shared: &mut Shared<'a>) -> Node<'a> {
        let Shared {
            filter, contents, ..
        } = *shared;
        shared.work += 10 * VISIT;
        match clause {
            Clause::All => Node::All,
            Clause::Nothing => Node::Ids(Vec::new()),
            Clause::Terms(scope, terms) => Node::of_terms(*scope, terms, shared),
            Clause::Pattern(scope, pattern) => {
                Node::Expanded(Expanded::new(*scope, *pattern, shared).into())
            }
            Clause::Range(field, range) => {
                Span::node(contents.numbers(*field), &[*range], None, shared)
            }
            Clause::Geo(field, circle) => Span::of_circle(contents.numbers(*field), circle, shared),
            Clause::Missing(field) => Node::Set(&contents.fields[*field].missing),
            Clause::Within(target) => Node::Within(&filter.targets[*target]),
            Clause::Keys(keys) => {
                shared.work += 60 * keys.len();
                Node::of_ids(
                    keys.iter()
                        .filter_map(|key| contents.documents.keys.find(key))
                        .collect(),
                )
            }
            Clause::And(all, proximity) => {
                if let Some(phrase) = phrase_of(all, *proximity, shared) {
                    return Node::Phrase(phrase);
                }
                let operands = Vec::from_iter(all.iter().map(|clause| Operand {
                    node: Node::new(clause, shared),
                    score: 0.0,
                }));
                let mut order = Vec::from_iter(0..operands.len());
                order.sort_by_cached_key(|at| operands[*at].node.estimate(contents));
                Node::And(Intersection {
                    operands,
                    order,
                    proximity: *proximity,
                })
            }
            Clause::Or(all) => match terms_of(all) {
                Some(ScopedTerms { scope, terms }) if !has_indistinct_fields(scope) => {
                    Node::of_terms(scope, &terms, shared)
                }
                _ => Node::Or(all.iter().map(|it| Node::new(it, shared)).collect()),
            },
            Clause::Not(inner) => Node::Not(Node::new(inner, shared).into()),
            Clause::Optional(inner) => Node::Optional(Node::new(inner, shared).into()),
            Clause::Weighted(inner, weight) => {
                Node::Weighted(Node::new(inner, shared).into(), *weight)
            }
        }
    }

    fn of_terms(scope: Scope, terms: &[usize], shared: &mut Shared<'a>) -> Node<'a> {
        let Shared {
            filter, statistics, ..
        } = *shared;
        let counted = terms.iter().map(|it| {
            (
                &filter.terms[*it].text,
                statistics.terms.get(*it).unwrap_or(&0),
            )
        });
        Node::Terms(Terms::new(scope, counted, shared))
    }

    /// The terms whose postings are exactly the matches of this node.
    #[inline]
    pub(super) fn as_union(&mut self, contents: &Contents) -> Option<&mut Terms<'a>> {
        let terms = match self {
            Node::Terms(terms) => terms,
            Node::Expanded(expanded)
                if expanded.documents.is_none() && expanded.since > contents.documents.revision =>
            {
                &mut expanded.terms
            }
            _ => return None,
        };
        Some(terms).filter(|it| !has_indistinct_fields(it.scope))
    }

    pub(super) fn of_ids(mut ids: Vec<u32>) -> Node<'a> {
        ids.sort_unstable();
        Node::Ids(ids)
    }

    pub(super) fn estimate(&self, contents: &Contents) -> usize {
        match self {
            Node::Ids(ids) => ids.len(),
            Node::Set(ids) => ids.len(),
            Node::Terms(terms) => terms.postings,
            Node::Expanded(expanded) => expanded
                .documents
                .map_or(expanded.terms.postings, IdSet::len),
            Node::Phrase(phrase) => phrase.postings,
            Node::And(all) => all.operands[all.order[0]].node.estimate(contents),
            Node::Or(all) => all.iter().map(|it| it.estimate(contents)).sum(),
            Node::Weighted(inner, _) => inner.estimate(contents),
            Node::All | Node::Span(_) | Node::Not(_) => contents.documents.len(),
            // These are expensive or exclude nothing, so they come last.
            Node::Within(_) | Node::Optional(_) => contents.documents.len() + 1,
        }
    }

    pub(super) fn unweighted(&self) -> &Node<'a> {
        match self {
            Node::Weighted(inner, _) => inner.unweighted(),
            node => node,
        }
    }

    /// The two most common nodes need no call.
    #[inline(always)]
    pub(super) fn skip(&mut self, from: u32, shared: &mut Shared<'a>) -> u32 {
        shared.work += VISIT;
        match self {
            Node::All => from,
            Node::Terms(terms) => terms.skip(from, shared),
            _ => self.skip_other(from, shared),
        }
    }

    fn skip_other(&mut self, from: u32, shared: &mut Shared<'a>) -> u32 {
        match self {
            Node::All | Node::Terms(_) | Node::Not(_) | Node::Optional(_) | Node::Within(_) => from,
            Node::Ids(ids) => ids
                .get(ids.partition_point(|it| *it < from))
                .copied()
                .unwrap_or(END),
            Node::Set(ids) => from + u32::from(from < END && !ids.contains(from)),
            Node::Expanded(expanded) => expanded.skip(from, shared),
            Node::Phrase(phrase) => phrase.skip(from, shared),
            Node::Span(span) => span.skip(from, shared),
            Node::And(all) => all.order.iter().fold(from, |from, at| {
                if from == END {
                    END
                } else {
                    all.operands[*at].node.skip(from, shared)
                }
            }),
            Node::Or(all) => all
                .iter_mut()
                .map(|it| it.skip(from, shared))
                .min()
                .unwrap_or(END),
            Node::Weighted(inner, _) => inner.skip(from, shared),
        }
    }

    #[inline(always)]
    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'a>) -> Option<f64> {
        shared.work += VISIT;
        match self {
            Node::All => Some(shared.scoring.term(1.0, 1.0, shared.contents, id)),
            _ => self.test_other(id, shared),
        }
    }

    fn test_other(&mut self, id: u32, shared: &mut Shared<'a>) -> Option<f64> {
        let Shared {
            contents, scoring, ..
        } = *shared;
        match self {
            Node::All => self.test(id, shared),
            Node::Ids(ids) => ids.binary_search(&id).is_ok().then_some(0.0),
            Node::Set(ids) => ids.contains(id).then_some(0.0),
            Node::Terms(terms) => terms.test(id, shared),
            Node::Expanded(expanded) => expanded.test(id, shared),
            Node::Span(span) => span.has(id, shared).then_some(0.0),
            // A walk that looks for this very radius also has to keep nodes outside it.
            Node::Within(target)
                if shared.is_random
                    && shared
                        .filter
                        .focus()
                        .is_some_and(|it| std::ptr::eq(it, *target)) =>
            {
                Some(0.0)
            }
            Node::Within(target) => target
                .distance(contents, id, f64::INFINITY, &mut shared.work)
                .map(|_| 0.0),
            Node::Phrase(phrase) => phrase.test(id, shared),
            Node::And(all) => all.test(id, shared),
            Node::Or(all) => all
                .iter_mut()
                .filter_map(|it| it.test(id, shared))
                .reduce(|one, other| scoring.either(one, other)),
            Node::Not(inner) => inner.test(id, shared).is_none().then_some(0.0),
            Node::Optional(inner) => inner.test(id, shared).or(Some(0.0)),
            Node::Weighted(inner, weight) => Some(inner.test(id, shared)? * *weight),
        }
    }

    /// True if the node looks for this word of a document.
    #[inline(always)]
    fn wants(&self, word: Occurrence) -> bool {
        match self {
            Node::Terms(terms) => terms.scope.tags.is_none() && terms.has(word),
            _ => self.other_wants(word),
        }
    }

    fn other_wants(&self, word: Occurrence) -> bool {
        match self {
            Node::Expanded(expanded) => expanded.terms.scope.tags.is_none() && expanded.has(word),
            Node::And(all) => all.operands.iter().any(|operand| operand.node.wants(word)),
            Node::Phrase(phrase) => phrase.has(word),
            Node::Or(all) => all.iter().any(|it| it.wants(word)),
            Node::Optional(inner) | Node::Weighted(inner, _) => inner.wants(word),
            _ => false,
        }
    }
}

impl<'a> Intersection<'a> {
    fn test(&mut self, id: u32, shared: &mut Shared<'a>) -> Option<f64> {
        for at in &self.order {
            let operand = &mut self.operands[*at];
            operand.score = operand.node.test(id, shared)?;
        }
        let are_near = self
            .proximity
            .is_none_or(|proximity| proximity.holds(self.positions(id, shared)));
        are_near.then(|| self.operands.iter().map(|operand| operand.score).sum())
    }

    /// The positions of each node that has words in the document.
    pub(super) fn positions<'s>(&self, id: u32, shared: &'s mut Shared<'a>) -> &'s [Vec<u32>] {
        let (words, lists, mut filled) = (&shared.contents.texts.words, &mut shared.positions, 0);
        // SLOP reaches into the next field, but a phrase does not.
        let field_gap = u32::from(self.proximity.is_some_and(|it| it.slop == 0));
        lists.resize_with(lists.len().max(self.operands.len()), Vec::new);
        for Operand { node, .. } in &self.operands {
            lists[filled].clear();
            lists[filled].extend(
                words
                    .occurrences(id)
                    .filter(|it| node.wants(*it))
                    .map(|it| it.position.saturating_add(it.label * field_gap)),
            );
            filled += usize::from(!lists[filled].is_empty());
        }
        shared.work += 60 + 3 * words.length(id) * self.operands.len();
        &lists[..filled]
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
