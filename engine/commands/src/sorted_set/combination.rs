//! Union, intersection and difference of sorted sets, with `WEIGHTS` and `AGGREGATE`.

use super::source::Source;
use engine::command::args::Args;
use engine::command::bounded_number::non_negative;
use engine::command::error::CommandError;
use engine::command::number::integer;
use engine::packed::listpack::searches_to_prepare;
use engine::value::sorted_set::Draft;
use engine::value::string::float::parse_float;
use foldhash::fast::RandomState;
use hashbrown::{HashSet, HashTable};
use std::hash::BuildHasher;

/// Kind of combination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Union,
    Intersection,
    Difference,
}

/// Computes the score of a member that several sources contain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Aggregate {
    #[default]
    Sum,
    Min,
    Max,
    /// The sum of the weights, whatever the scores.
    Count,
}

impl Aggregate {
    /// The share of one source in a score.
    #[inline]
    fn weigh(self, score: f64, weight: f64) -> f64 {
        if self == Aggregate::Count {
            weight
        } else {
            score * weight
        }
    }

    #[inline]
    fn join(self, score: f64, other: f64) -> f64 {
        match self {
            Aggregate::Sum | Aggregate::Count => number_or_zero(score + other),
            Aggregate::Min if other < score => other,
            Aggregate::Max if other > score => other,
            Aggregate::Min | Aggregate::Max => score,
        }
    }
}

/// Replaces NaN by 0. It results from adding opposite infinities, or from multiplying infinity by 0.
#[inline]
fn number_or_zero(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

/// Syntax of a particular command: the arguments it accepts.
#[derive(Clone, Copy)]
pub(super) struct Grammar {
    pub(super) operation: Operation,
    /// Name of the command, for error messages.
    pub(super) name: &'static str,
    /// Index of `numkeys`.
    pub(super) count_at: usize,
    /// True for ZINTERCARD, which replies with a number instead of members.
    pub(super) only_counts: bool,
}

/// Options after the keys.
#[derive(Default)]
pub(super) struct Combination {
    weights: Vec<f64>,
    aggregate: Aggregate,
    pub(super) with_scores: bool,
    /// `LIMIT`: counting stops at this number; 0 for no limit.
    pub(super) limit: usize,
}

impl Grammar {
    fn stores(&self) -> bool {
        self.count_at == 2
    }

    /// Index of the first source.
    pub(super) fn first_key(&self) -> usize {
        self.count_at + 1
    }

    /// Parses `numkeys`. Errors: not an integer, below 1, or more than the arguments that follow.
    pub(super) fn keys(&self, args: &Args<'_>) -> Result<usize, CommandError> {
        let keys = integer(args.at(self.count_at))?;
        if keys < 1 {
            return Err(CommandError::with(format!(
                "ERR at least 1 input key is needed for '{}' command",
                self.name
            )));
        }
        let keys = usize::try_from(keys).unwrap_or(usize::MAX);
        if keys > args.len() - self.first_key() {
            return Err(CommandError::SYNTAX);
        }
        Ok(keys)
    }

    /// Parses the options after `keys` keys.
    pub(super) fn parse(&self, args: &Args<'_>, keys: usize) -> Result<Combination, CommandError> {
        let mut combination = Combination::default();
        let scores_count = self.operation != Operation::Difference && !self.only_counts;
        let mut at = self.first_key() + keys;
        while at < args.len() {
            let left = args.len() - at;
            if scores_count && left > keys && args.is(at, "weights") {
                combination.weights = weights(args, at + 1, keys)?;
                at += keys;
            } else if scores_count && left >= 2 && args.is(at, "aggregate") {
                combination.aggregate = aggregate(args, at + 1)?;
                at += 1;
            } else if !self.stores() && !self.only_counts && args.is(at, "withscores") {
                combination.with_scores = true;
            } else if self.only_counts && left >= 2 && args.is(at, "limit") {
                let limit = non_negative(args.at(at + 1))
                    .map_err(|_| CommandError::new("ERR LIMIT can't be negative"))?;
                combination.limit = usize::try_from(limit).unwrap_or(usize::MAX);
                at += 1;
            } else {
                return Err(CommandError::SYNTAX);
            }
            at += 1;
        }
        Ok(combination)
    }
}

fn weights(args: &Args<'_>, first: usize, count: usize) -> Result<Vec<f64>, CommandError> {
    (first..first + count)
        .map(|at| {
            parse_float(args.at(at)).ok_or(CommandError::new("ERR weight value is not a float"))
        })
        .collect()
}

fn aggregate(args: &Args<'_>, at: usize) -> Result<Aggregate, CommandError> {
    match () {
        () if args.is(at, "sum") => Ok(Aggregate::Sum),
        () if args.is(at, "min") => Ok(Aggregate::Min),
        () if args.is(at, "max") => Ok(Aggregate::Max),
        () if args.is(at, "count") => Ok(Aggregate::Count),
        () => Err(CommandError::SYNTAX),
    }
}

impl Combination {
    /// Members of the result, unordered.
    pub(super) fn run(&self, operation: Operation, sources: &[Source<'_>]) -> Draft {
        match operation {
            Operation::Union => self.union(&self.weighted(sources)),
            Operation::Intersection => {
                let mut draft = Draft::new();
                self.intersect(&self.weighted(sources), |member, score| {
                    draft.push(score, member);
                    true
                });
                draft
            }
            Operation::Difference => difference(sources),
        }
    }

    /// Number of members in the intersection, at most `limit`.
    pub(super) fn count_intersection(&self, sources: &[Source<'_>]) -> usize {
        let mut count = 0;
        self.intersect(&self.weighted(sources), |_, _| {
            count += 1;
            count != self.limit
        });
        count
    }

    /// Sources with their weights, the smallest first. Redis adds scores in the same order, so rounding is the same.
    fn weighted<'a>(&self, sources: &[Source<'a>]) -> Vec<(Source<'a>, f64)> {
        let weight = |index| self.weights.get(index).copied().unwrap_or(1.0);
        let mut weighted: Vec<_> = sources
            .iter()
            .enumerate()
            .map(|(index, source)| (*source, weight(index)))
            .collect();
        weighted.sort_by_key(|(source, _)| source.len());
        weighted
    }

    fn union(&self, sources: &[(Source<'_>, f64)]) -> Draft {
        let hasher = RandomState::default();
        // Room for all sources would be far too much if many of them have the same members.
        let most = sources
            .iter()
            .rev()
            .take(2)
            .map(|(source, _)| source.len())
            .sum();
        let mut draft = Draft::with_capacity(most);
        let mut places: HashTable<usize> = HashTable::with_capacity(most);
        for (source, weight) in sources {
            source.each(|member, score| {
                let score = number_or_zero(self.aggregate.weigh(score, *weight));
                let hash = hasher.hash_one(member);
                match places.find(hash, |place| draft.get(*place).1 == member) {
                    Some(place) => {
                        let (old, _) = draft.get(*place);
                        draft.set_score(*place, self.aggregate.join(old, score));
                    }
                    None => {
                        let place = draft.len();
                        draft.push(score, member);
                        places.insert_unique(hash, place, |place| {
                            hasher.hash_one(draft.get(*place).1)
                        });
                    }
                }
                true
            });
        }
        draft
    }

    /// Calls `found` with each member of the intersection until it returns false.
    fn intersect(&self, sources: &[(Source<'_>, f64)], mut found: impl FnMut(&[u8], f64) -> bool) {
        let Some(((smallest, weight), others)) = sources.split_first() else {
            return;
        };
        let searches = searches_to_prepare(smallest.len(), others.len());
        let mut others = Vec::from_iter(
            others
                .iter()
                .map(|(other, weight)| (other.lookup(searches), *weight)),
        );
        smallest.each(|member, score| {
            let mut score = number_or_zero(self.aggregate.weigh(score, *weight));
            for (score_of, weight) in &mut others {
                let Some(value) = score_of(member) else {
                    return true;
                };
                score = self
                    .aggregate
                    .join(score, self.aggregate.weigh(value, *weight));
            }
            found(member, score)
        });
    }
}

/// Members of the first source that no other source contains. Looks up either its members in the others or their members in
/// it, whichever takes fewer lookups.
fn difference(sources: &[Source<'_>]) -> Draft {
    let mut draft = Draft::new();
    let Some((first, others)) = sources.split_first() else {
        return draft;
    };
    let lookups_in_others = first.len() * others.len() / 2;
    let lookups_in_first: usize = others.iter().map(|other| other.len()).sum();
    if lookups_in_others <= lookups_in_first {
        let searches = searches_to_prepare(first.len(), others.len());
        let mut others = Vec::from_iter(others.iter().map(|other| other.lookup(searches)));
        first.each(|member, score| {
            if others.iter_mut().all(|score_of| score_of(member).is_none()) {
                draft.push(score, member);
            }
            true
        });
        return draft;
    }
    let mut shared: HashSet<Vec<u8>, RandomState> = HashSet::default();
    let mut score_in_first = first.lookup(lookups_in_first);
    for other in others {
        other.each(|member, _| {
            if score_in_first(member).is_some() {
                shared.insert(member.to_vec());
            }
            true
        });
    }
    first.each(|member, score| {
        if !shared.contains(member) {
            draft.push(score, member);
        }
        true
    });
    draft
}
