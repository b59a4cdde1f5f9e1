//! Result of a search.

use super::inspect::{reply_distance, reply_position};
use super::query::{Order, Query};
use engine::geo::{Match, Search};
use engine::resp::reply::ReplyWriter;
use engine::value::sorted_set::{Draft, ScoreRange, SortedSet};
use std::cmp::Ordering;
use std::ops::Range;

/// Members with their distances. All member names and scores share one buffer, to avoid an allocation for each.
pub(super) struct Hits {
    members: Draft,
    found: Vec<Found>,
}

struct Found {
    /// Index of the member in `members`.
    member: u32,
    what: Match,
}

impl Hits {
    /// Searches `set`; sorts the result and limits it to `COUNT` as the query demands.
    pub(super) fn search(set: &SortedSet, query: &Query) -> Hits {
        let mut hits = Hits {
            members: Draft::new(),
            found: Vec::new(),
        };
        let enough = query.count.filter(|_| query.any).unwrap_or(usize::MAX);
        if let (Some(center), Some(shape)) = (query.center, query.shape) {
            let search = Search::new(center, shape);
            hits.collect(set, search.scores(), |score| search.matches(score), enough);
        } else if let Some(polygon) = &query.polygon {
            hits.collect(
                set,
                polygon.scores(),
                |score| polygon.matches(score),
                enough,
            );
        }
        // `COUNT` without an order means the nearest members.
        let order = match (query.order, query.count) {
            (None, Some(_)) if !query.any => Some(Order::Nearest),
            (order, _) => order,
        };
        hits.arrange(order, query.count.unwrap_or(usize::MAX));
        hits
    }

    fn collect(
        &mut self,
        set: &SortedSet,
        ranges: impl Iterator<Item = Range<f64>>,
        matches: impl Fn(f64) -> Option<Match>,
        enough: usize,
    ) {
        for scores in ranges {
            let range = ScoreRange {
                max_exclusive: true,
                ..ScoreRange::between(scores.start, scores.end)
            };
            for (member, score) in set.walk(set.ranks_by_score(&range)) {
                let Some(what) = matches(score) else {
                    continue;
                };
                self.found.push(Found {
                    member: self.members.len() as u32,
                    what,
                });
                member.with_bytes(|bytes| self.members.push(score, bytes));
                if self.found.len() >= enough {
                    return;
                }
            }
        }
    }

    fn arrange(&mut self, order: Option<Order>, count: usize) {
        let compare = |one: &Found, other: &Found| {
            let near = one.what.distance.total_cmp(&other.what.distance);
            let ordered = match order {
                Some(Order::Nearest) => near,
                Some(Order::Farthest) => near.reverse(),
                None => Ordering::Equal,
            };
            ordered.then(one.member.cmp(&other.member))
        };
        if order.is_some() && count < self.found.len() {
            self.found.select_nth_unstable_by(count, compare);
        }
        self.found.truncate(count);
        if order.is_some() {
            self.found.sort_unstable_by(compare);
        }
    }

    /// Replies with all found members.
    pub(super) fn reply(&self, query: &Query, as_redis_7: bool, reply: &mut ReplyWriter<'_>) {
        let extras = [query.with_distance, query.with_hash, query.with_position];
        let extras = extras.into_iter().filter(|extra| *extra).count();
        reply.array(self.found.len());
        for found in &self.found {
            let (score, member) = self.members.get(found.member as usize);
            if extras > 0 {
                reply.array(extras + 1);
            }
            reply.bulk(member);
            if query.with_distance {
                reply_distance(reply, query.unit.of_meters(found.what.distance));
            }
            if query.with_hash {
                reply.integer(score as i64);
            }
            if query.with_position {
                reply_position(reply, found.what.position, as_redis_7);
            }
        }
    }

    /// Converts the result to members of a new sorted set, scored by distance or by their old score.
    pub(super) fn into_draft(self, query: &Query, by_distance: bool) -> Draft {
        let mut draft = Draft::with_capacity(self.found.len());
        for found in &self.found {
            let (score, member) = self.members.get(found.member as usize);
            let distance = query.unit.of_meters(found.what.distance);
            draft.push(if by_distance { distance } else { score }, member);
        }
        draft
    }
}
