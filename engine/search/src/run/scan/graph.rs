//! Lets a graph propose the documents that are near a vector, where that is cheaper than comparing all
//! that pass the filter. The scan then treats the proposals like any documents, as they may have changed since.

use data::ids::IdSet;
use data::nearest::{Growth, Walk};
use data::random::Random;

use super::Scan;
use crate::Budget;
use crate::filter::{Clause, Matcher, Reach, Target};
use crate::index::Part;

/// Number of documents from which the share that passes a filter is estimated.
const SAMPLE: usize = 64;
/// A walk costs about as much as this many distances of a scan, for each node that it has to keep.
const WALK_FACTOR: usize = 20;
/// A narrower walk often ends far from its target.
const MIN_WIDTH: usize = 3;
/// Nodes between two looks at the budget.
const BATCH: usize = 64;

/// The documents of a part that the scan examines.
#[derive(Default)]
pub(super) enum Candidates {
    #[default]
    Undecided,
    Walking(Box<Walking>),
    /// The candidates, and the number of matches that the scan still has to find among them.
    Listed(IdSet, usize),
    All,
}

pub(super) struct Walking {
    walk: Walk,
    /// The documents that were outside the graph at the start. They may be linked behind the walk.
    outside: IdSet,
    /// A walk that finds fewer documents has failed.
    needed: usize,
    /// After this many nodes a scan would have been cheaper.
    limit: usize,
}

impl Candidates {
    pub(super) fn listed(&self) -> Option<&IdSet> {
        match self {
            Candidates::Listed(ids, _) => Some(ids),
            _ => None,
        }
    }

    /// Notes that the scan has found this many matches with a vector.
    pub(super) fn count(&mut self, matches: usize) {
        if let Candidates::Listed(_, lacking) = self {
            *lacking = lacking.saturating_sub(matches);
        }
    }

    /// After the last candidate: if too many have changed since the walk, lists all other documents and returns true.
    pub(super) fn turn_to_others(&mut self, part: &Part) -> bool {
        let Candidates::Listed(examined, 1..) = self else {
            return false;
        };
        let mut others = part.documents.keys.ids().clone();
        examined.iter().for_each(|id| _ = others.remove(id));
        *self = Candidates::Listed(others, 0);
        true
    }

    /// Returns true once the candidates are known.
    pub(super) fn find(
        &mut self,
        target: &Target,
        part: &Part,
        matcher: &mut Matcher<'_>,
        scan: &Scan<'_>,
        budget: &mut Budget,
    ) -> bool {
        let vectors = part.vectors(target.field);
        let Some(graph) = vectors.graph.as_ref().filter(|_| !target.is_exact) else {
            return true;
        };
        let is_filtered = !matches!(
            (&scan.collector.leg.filter.root, target.reach),
            (Clause::All, _) | (Clause::Within(_), Reach::Within(_))
        );
        if let Candidates::Undecided = self {
            let (walk, width, needed) = new_walk(target, scan);
            let pays = |passing: usize| {
                passing.pow(2) > width.saturating_mul(WALK_FACTOR * vectors.len)
                    && vectors.outside.len() < vectors.len / 2
            };
            let mut passing = matcher.estimate().min(vectors.len);
            if is_filtered && pays(passing) {
                passing = passing.min(sample(part, matcher));
            }
            let walking = || Walking {
                walk,
                needed,
                outside: vectors.outside.clone(),
                limit: passing,
            };
            *self = if pays(passing) {
                Candidates::Walking(walking().into())
            } else {
                Candidates::All
            };
        }
        while let Candidates::Walking(walking) = self {
            let accepts =
                |id| (!is_filtered || matcher.accepts(id)) && scan.visibility.shows(part, id);
            if walking
                .walk
                .step(graph, &vectors.points, &target.probe.point, BATCH, accepts)
            {
                let (mut found, mut ids) = (
                    walking.walk.take_found(),
                    std::mem::take(&mut walking.outside),
                );
                found.retain(|it| vectors.points.get(it.id()).is_some());
                ids.unite(&vectors.outside);
                found.iter().for_each(|it| _ = ids.insert(it.id()));
                *self = if found.len() >= walking.needed {
                    let is_counted = matches!(target.reach, Reach::Nearest(_))
                        && scan.highest_distance == f64::INFINITY;
                    Candidates::Listed(ids, if is_counted { walking.needed } else { 0 })
                } else {
                    Candidates::All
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

/// A walk, its likely width, and the number of documents that it has to find. Most of many parts have none of
/// the nearest vectors, so it begins narrow. Yet keys with one hash tag are all in one part.
fn new_walk(target: &Target, scan: &Scan<'_>) -> (Walk, usize, usize) {
    let count = match target.reach {
        Reach::Nearest(count) => count.max(1),
        Reach::Within(radius) => {
            return (
                Walk::new(target.width, Some((radius as f32).next_up())),
                target.width,
                1,
            );
        }
    };
    let most = target.width.max(count);
    if scan.highest_distance == f64::INFINITY {
        return (Walk::new(most, None), most, count);
    }
    let growth = Growth {
        useful: scan.highest_distance as f32,
        step: (most / count).div_ceil(2),
        most,
    };
    let width = (most / usize::from(scan.all_stores).isqrt().max(2))
        .max(MIN_WIDTH)
        .min(most);
    (Walk::growing(width, growth), width, width.min(count))
}

/// About the number of documents that match.
fn sample(part: &Part, matcher: &mut Matcher<'_>) -> usize {
    let (keys, mut random) = (&part.documents.keys, Random::new(0));
    let ids = (0..SAMPLE).filter_map(|_| keys.ids().next(random.below(keys.end().into()) as u32));
    ids.filter(|id| matcher.accepts(*id)).count() * part.documents.len() / SAMPLE
}
