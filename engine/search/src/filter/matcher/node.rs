//! The clauses of a query, bound to the structures of one part.

use data::ids::IdSet;

use super::leaves::{Expanded, Span, Terms, is_vague};
use super::{END, Shared};
use crate::filter::{Clause, Proximity, Reach, Scope, Target};
use crate::index::{Occurrence, Part, Reader};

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
    And(Intersection<'a>),
    Or(Vec<Node<'a>>),
    Not(Box<Node<'a>>),
    Optional(Box<Node<'a>>),
    Weighted(Box<Node<'a>>, f64),
}

pub(super) struct Intersection<'a> {
    /// In the order of the query, each with its last score. A sum in another order could differ in
    /// its last digit, and so break a tie between parts.
    nodes: Vec<(Node<'a>, f64)>,
    /// Their indices, the rarest first.
    order: Vec<usize>,
    proximity: Option<Proximity>,
    /// Set if the nodes are single words that have to follow each other.
    phrase: Option<Phrase<'a>>,
}

struct Phrase<'a> {
    /// A bit for each text field.
    fields: u128,
    terms: Vec<u32>,
    /// The postings of the rarest term, which tell the documents that are tested next.
    rarest: Reader<'a>,
}

/// The scope and all terms of clauses that are only terms of one scope.
fn terms_of(clauses: &[Clause]) -> Option<(Scope, Vec<usize>)> {
    let (mut common, mut all) = (None, Vec::new());
    for clause in clauses {
        match clause {
            Clause::Terms(scope, terms) if common.get_or_insert(*scope) == scope => {
                all.extend(terms)
            }
            _ => return None,
        }
    }
    Some((common?, all))
}

fn phrase_of<'a>(
    clauses: &[Clause],
    proximity: Option<Proximity>,
    shared: &Shared<'a>,
) -> Option<Phrase<'a>> {
    proximity.filter(|it| it.is_ordered && it.slop == 0)?;
    let (scope, terms) =
        terms_of(clauses).filter(|it| it.0.tags.is_none() && it.1.len() == clauses.len())?;
    let ids = terms
        .iter()
        .map(|it| shared.part.words.terms.find(&shared.filter.terms[*it].1));
    let (terms, postings) = (
        ids.collect::<Option<Vec<_>>>()?,
        &shared.part.words.postings,
    );
    let rarest = terms
        .iter()
        .map(|it| &postings[*it])
        .min_by_key(|it| it.len())?;
    Some(Phrase {
        fields: scope.fields,
        rarest: rarest.reader(),
        terms,
    })
}

impl<'a> Node<'a> {
    pub(super) fn new(clause: &'a Clause, shared: &mut Shared<'a>) -> Node<'a> {
        let Shared { filter, part, .. } = *shared;
        shared.work += 10 * VISIT;
        match clause {
            Clause::All => Node::All,
            Clause::Nothing => Node::Ids(Vec::new()),
            Clause::Terms(scope, terms) => Node::of_terms(*scope, terms, shared),
            Clause::Pattern(scope, pattern) => {
                Node::Expanded(Expanded::new(*scope, *pattern, shared).into())
            }
            Clause::Range(field, range) => {
                Span::node(part.numbers(*field), &[*range], None, shared)
            }
            Clause::Geo(field, circle) => Span::of_circle(part.numbers(*field), circle, shared),
            Clause::Missing(field) => Node::Set(&part.fields[*field].1),
            Clause::Within(target) => Node::Within(&filter.targets[*target]),
            Clause::Keys(keys) => {
                shared.work += 60 * keys.len();
                Node::of_ids(
                    keys.iter()
                        .filter_map(|key| part.documents.keys.find(key))
                        .collect(),
                )
            }
            Clause::And(all, proximity) => {
                let nodes = Vec::from_iter(all.iter().map(|it| (Node::new(it, shared), 0.0)));
                let mut order = Vec::from_iter(0..nodes.len());
                order.sort_by_cached_key(|at| nodes[*at].0.estimate(part));
                Node::And(Intersection {
                    nodes,
                    order,
                    proximity: *proximity,
                    phrase: phrase_of(all, *proximity, shared),
                })
            }
            Clause::Or(all) => match terms_of(all) {
                Some((scope, terms)) if !is_vague(scope) => Node::of_terms(scope, &terms, shared),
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
                &filter.terms[*it].1,
                statistics.terms.get(*it).unwrap_or(&0),
            )
        });
        Node::Terms(Terms::new(scope, counted, shared))
    }

    /// The terms whose postings are exactly the matches of this node.
    #[inline]
    pub(super) fn as_union(&mut self, part: &Part) -> Option<&mut Terms<'a>> {
        let terms = match self {
            Node::Terms(terms) => terms,
            Node::Expanded(expanded) if expanded.since > part.documents.written => {
                &mut expanded.terms
            }
            _ => return None,
        };
        Some(terms).filter(|it| !is_vague(it.scope))
    }

    pub(super) fn of_ids(mut ids: Vec<u32>) -> Node<'a> {
        ids.sort_unstable();
        Node::Ids(ids)
    }

    pub(super) fn estimate(&self, part: &Part) -> usize {
        match self {
            Node::Ids(ids) => ids.len(),
            Node::Set(ids) => ids.len(),
            Node::Terms(terms) => terms.postings,
            Node::Expanded(expanded) if expanded.since > part.documents.written => {
                expanded.terms.postings
            }
            Node::And(all) => all.nodes[all.order[0]].0.estimate(part),
            Node::Or(all) => all.iter().map(|it| it.estimate(part)).sum(),
            Node::Weighted(inner, _) => inner.estimate(part),
            Node::All | Node::Span(_) | Node::Not(_) => part.documents.len(),
            // These are expensive or exclude nothing, so they come last.
            Node::Expanded(_) | Node::Within(_) | Node::Optional(_) => part.documents.len() + 1,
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
            Node::Span(span) => span.skip(from, shared),
            Node::And(all) => all.order.iter().fold(from, |from, at| {
                if from == END {
                    END
                } else {
                    all.nodes[*at].0.skip(from, shared)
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
            Node::All => Some(shared.scoring.term(1.0, 1.0, shared.part, id)),
            _ => self.test_other(id, shared),
        }
    }

    fn test_other(&mut self, id: u32, shared: &mut Shared<'a>) -> Option<f64> {
        let Shared { part, scoring, .. } = *shared;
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
                .distance(part, id, f64::INFINITY, &mut shared.work)
                .map(|_| 0.0),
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
            Node::And(all) => all.nodes.iter().any(|it| it.0.wants(word)),
            Node::Or(all) => all.iter().any(|it| it.wants(word)),
            Node::Optional(inner) | Node::Weighted(inner, _) => inner.wants(word),
            _ => false,
        }
    }
}

impl<'a> Intersection<'a> {
    fn test(&mut self, id: u32, shared: &mut Shared<'a>) -> Option<f64> {
        for at in &self.order {
            self.nodes[*at].1 = self.nodes[*at].0.test(id, shared)?;
        }
        let are_near = match &mut self.phrase {
            Some(Phrase {
                fields,
                terms,
                rarest,
            }) => {
                rarest.seek(id);
                shared.part.words.fetch_ahead(rarest);
                shared.work += 40 + shared.part.words.length(id);
                shared.part.words.has_phrase(id, terms, *fields)
            }
            None => self
                .proximity
                .is_none_or(|it| it.holds(self.positions(id, shared))),
        };
        are_near.then(|| self.nodes.iter().map(|it| it.1).sum())
    }

    /// The positions of each node that has words in the document.
    pub(super) fn positions<'s>(&self, id: u32, shared: &'s mut Shared<'a>) -> &'s [Vec<u32>] {
        let (words, lists, mut filled) = (&shared.part.words, &mut shared.positions, 0);
        // SLOP reaches into the next field, but a phrase does not.
        let field_gap = u32::from(self.proximity.is_some_and(|it| it.slop == 0));
        lists.resize_with(lists.len().max(self.nodes.len()), Vec::new);
        for (node, _) in &self.nodes {
            lists[filled].clear();
            lists[filled].extend(
                words
                    .occurrences(id)
                    .filter(|it| node.wants(*it))
                    .map(|it| it.position.saturating_add(it.label * field_gap)),
            );
            filled += usize::from(!lists[filled].is_empty());
        }
        shared.work += 60 + 3 * words.length(id) * self.nodes.len();
        &lists[..filled]
    }
}

impl Target {
    /// None if the document has no vector, or none within the radius. A distance above `limit` may be
    /// any number above that.
    #[inline]
    pub(crate) fn distance(
        &self,
        part: &Part,
        id: u32,
        limit: f64,
        work: &mut usize,
    ) -> Option<f64> {
        let points = &part.vectors(self.field).points;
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
