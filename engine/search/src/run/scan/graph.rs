//! Lets a graph propose the documents that are near a vector, where that is cheaper than comparing all
//! that pass the filter. The scan then treats the proposals like any documents, as they may have changed since.

use data::ids::IdSet;
use data::nearest::Walk;
use data::random::Random;

use super::Scan;
use crate::Budget;
use crate::filter::{Clause, Matcher, Reach, Target};
use crate::index::Contents;
use crate::run::Aim;

/// Number of documents from which the share that passes a filter is estimated.
const SAMPLE: usize = 64;
/// A walk costs about as much as this many distances of a scan, for each node that it has to keep.
const WALK_FACTOR: usize = 20;
/// Without EF_RUNTIME, a walk is this many times as wide in a graph with hubs.
const HUB_FACTOR: usize = 3;
/// Nodes between two looks at the budget.
const BATCH: usize = 64;

/// The documents that the scan examines.
#[derive(Default)]
pub(super) enum Candidates {
    #[default]
    Undecided,
    Walking(Box<Walking>),
    Listed(IdSet),
    All,
}

pub(super) struct Walking {
    walk: Walk,
    /// Candidates besides those that the walk keeps: the documents that it has met twice, and those that were outside the
    /// graph at the start, which may be linked behind the walk.
    further: IdSet,
    /// The documents with several vectors of which the walk has taken one.
    met: IdSet,
    /// A walk that finds fewer documents has failed.
    needed: usize,
    /// After this many nodes a scan would have been cheaper.
    limit: usize,
}

impl Candidates {
    pub(super) fn listed(&self) -> Option<&IdSet> {
        match self {
            Candidates::Listed(ids) => Some(ids),
            _ => None,
        }
    }

    /// Returns true once the candidates are known.
    pub(super) fn find(
        &mut self,
        target: &Target,
        matcher: &mut Matcher<'_>,
        scan: &Scan<'_>,
        budget: &mut Budget,
    ) -> bool {
        let vectors = scan.contents.vectors(target.field);
        let is_exact = target.is_exact || scan.collector.job.round.aim == Aim::Strays;
        let Some(graph) = vectors.graph.as_ref().filter(|_| !is_exact) else {
            return true;
        };
        let is_filtered = !matches!(
            (&scan.leg.filter.root, target.reach),
            (Clause::All, _) | (Clause::Within(_), Reach::Within(_))
        );
        if let Candidates::Undecided = self {
            *self = decide(target, is_filtered.then_some(&mut *matcher), scan);
            budget.spend(matcher.take_work());
        }
        while let Candidates::Walking(walking) = self {
            let owners = &vectors.points.owners;
            let accepts = |node| {
                let Some(id) = owners.document_of(node) else {
                    return false;
                };
                if is_filtered && !matcher.accepts(id) || !scan.visibility.shows(scan.contents, id)
                {
                    return false;
                }
                // The vectors of one document must not fill the walk's width. The scan finds the nearest of them.
                let is_first = owners.nodes_of(&id).len() == 1 || walking.met.insert(id);
                if !is_first {
                    walking.further.insert(id);
                }
                is_first
            };
            let point = &target.probe.point;
            let has_ended = match target.reach {
                Reach::Nearest(_) => {
                    walking
                        .walk
                        .step(graph, &vectors.points.sketches(), point, BATCH, accepts)
                }
                // A sketch could put a vector on the wrong side of the radius.
                Reach::Within(_) => {
                    walking
                        .walk
                        .step(graph, &vectors.points, point, BATCH, accepts)
                }
            };
            if matcher.has_given_up() {
                *self = Candidates::All;
            } else if has_ended {
                let mut ids = IdSet::with_room(graph.end());
                for near in walking.walk.take_found() {
                    if let Some(id) = owners.document_of(near.id())
                        && vectors.points.get(near.id()).is_some()
                    {
                        ids.insert(id);
                    }
                }
                let has_failed = ids.len() < walking.needed;
                ids.unite(&walking.further);
                ids.unite(&vectors.outside);
                *self = if has_failed {
                    Candidates::All
                } else {
                    Candidates::Listed(ids)
                };
            } else if walking.walk.visited() > walking.limit {
                *self = Candidates::All;
            }
            budget.spend(BATCH * vectors.points.cost() + matcher.take_work());
            if budget.is_spent() {
                return false;
            }
        }
        true
    }
}

/// Chooses between a walk and a scan of all documents that pass the `filter`.
fn decide(target: &Target, filter: Option<&mut Matcher<'_>>, scan: &Scan<'_>) -> Candidates {
    let vectors = scan.contents.vectors(target.field);
    let (needed, radius) = match target.reach {
        Reach::Nearest(_) => (scan.room.max(1), None),
        Reach::Within(radius) => (
            1,
            Some(((radius * (1.0 + target.epsilon)) as f32).next_up()),
        ),
    };
    let width = target
        .width
        .unwrap_or_else(|| {
            let usual = usual_width(vectors.len.max(vectors.graph().nodes().len()), needed);
            if vectors.has_hubs() {
                usual.saturating_mul(HUB_FACTOR)
            } else {
                usual
            }
        })
        .max(needed);
    let vectors_per_document = (vectors.graph().nodes().len() / vectors.len.max(1)).max(1);
    let pays = |passing: usize| {
        passing > width
            && passing.pow(2) * vectors_per_document
                > width.saturating_mul(WALK_FACTOR * vectors.len)
            && vectors.outside.len() < vectors.len / 2
    };
    let mut passing = vectors.len;
    if let Some(matcher) = filter {
        passing = passing.min(matcher.estimate());
        if pays(passing) {
            passing = passing.min(sample(scan.contents, matcher));
        }
    }
    if !pays(passing) {
        return Candidates::All;
    }
    let mut walk = Walk::new(width, radius);
    if vectors.has_unequal_lengths() {
        walk.start_broadly();
    }
    let walking = Walking {
        walk,
        needed,
        further: vectors.outside.clone(),
        met: IdSet::default(),
        limit: passing * vectors_per_document,
    };
    Candidates::Walking(walking.into())
}

/// The width of a walk without EF_RUNTIME. With embeddings of texts it finds over 95 % of the `needed` nearest among this many `vectors`.
fn usual_width(vectors: usize, needed: usize) -> usize {
    needed.saturating_add(3 * vectors.isqrt().isqrt())
}

/// About the number of documents that match.
fn sample(contents: &Contents, matcher: &mut Matcher<'_>) -> usize {
    let (keys, mut random) = (&contents.documents.keys, Random::new(0));
    let ids = (0..SAMPLE).filter_map(|_| keys.ids().next(random.below(keys.end().into()) as u32));
    ids.filter(|id| matcher.accepts(*id)).count() * contents.documents.len() / SAMPLE
}
