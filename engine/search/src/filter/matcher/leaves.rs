//! The nodes of patterns and ranges.

use std::sync::Arc;

use data::geo::Search;
use data::ids::IdSet;

use super::node::Node;
use super::terms::Terms;
use super::{END, Pausable, Shared};
use crate::expression::{of_ordered_bits, ordered_bits};
use crate::filter::{Filter, Scope, Scorer};
use crate::index::{Contents, Interval, Occurrence};
use crate::text::is_derived;

/// Most ids that one range lists.
const MAX_LISTED: usize = 2048;
/// Once the ranges of a query have listed this many ids, further ones list only [`MIN_LISTED`].
const MAX_LISTED_IN_QUERY: usize = 1 << 20;
const MIN_LISTED: usize = 8;
/// The work of comparing a position with a circle.
const CIRCLE_WORK: usize = 60;

/// A pattern with the terms that the first round has found for it.
pub(super) struct Expanded {
    pub terms: Terms,
    /// Its number among [`Filter::patterns`].
    pattern: usize,
    /// True if it has a bitmap of documents instead of terms.
    pub is_wide: bool,
    /// Documents from this revision on are compared with the pattern itself.
    pub since: u64,
    /// No such document is between the last id and this one.
    next_recent: u32,
    /// The same for the documents in the bitmap.
    next_listed: u32,
    /// The matching words so far of a test that has paused.
    count: usize,
}

impl Expanded {
    pub(super) fn new(scope: Scope, pattern: usize, shared: &Shared<'_>) -> Self {
        let is_wide = !matches!(shared.statistics.patterns.get(pattern), Some(Some(_)));
        Expanded {
            terms: Terms::new(scope),
            pattern,
            is_wide,
            since: if is_wide {
                shared.saved.wide.since
            } else {
                shared.statistics.since.unwrap_or(0)
            },
            next_recent: 0,
            next_listed: 0,
            count: 0,
        }
    }

    /// Empty unless the pattern is wide. The documents may have it outside the scope.
    pub(super) fn documents<'s>(&self, shared: &'s Shared<'_>) -> &'s IdSet {
        &shared.saved.wide.documents[self.pattern]
    }

    pub(super) fn has(
        &self,
        word: Occurrence,
        filter: &Filter,
        contents: &Contents,
        work: &mut usize,
    ) -> bool {
        let scope = self.terms.scope;
        let pattern = &filter.patterns[self.pattern].pattern;
        let text = contents.dictionary(scope.tags).terms.get(word.term);
        *work += pattern.cost(text);
        scope.fields >> word.label & 1 == 1
            && (scope.tags.is_some() || !is_derived(text))
            && pattern.matches(text)
    }

    pub(super) fn skip(&mut self, from: u32, shared: &mut Shared<'_>) -> u32 {
        if self.next_recent <= from {
            self.next_recent = shared
                .contents
                .documents
                .skip_older(from, self.since)
                .unwrap_or(END);
        }
        if self.next_listed <= from {
            self.next_listed = self.documents(shared).next(from).unwrap_or(END);
        }
        self.terms
            .skip(from, shared)
            .min(self.next_recent)
            .min(self.next_listed)
    }

    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'_>) -> Pausable<Option<f64>> {
        if let Some(score) = self.terms.test(id, shared)? {
            return Ok(Some(score));
        }
        let Shared {
            filter, contents, ..
        } = *shared;
        let Scope { tags, fields } = self.terms.scope;
        let documents = &contents.documents;
        // A reading that has begun must end even if its document is gone, or the next one would inherit its cursor.
        if shared.saved.cursor.is_at_start()
            && (documents.revision < self.since
                || documents
                    .facts
                    .get(id)
                    .is_none_or(|facts| facts.revision < self.since))
        {
            if !self.documents(shared).contains(id) {
                return Ok(None);
            }
            if tags.is_some() || fields == u128::MAX && shared.scoring.scorer == Scorer::DocScore {
                return Ok(Some(0.0));
            }
        }
        let cursor = &mut shared.saved.cursor;
        shared
            .meter
            .read_document(contents.dictionary(tags), id, cursor, |word| {
                let mut work = 0;
                if self.has(word, filter, contents, &mut work) {
                    self.count += 1;
                }
                work
            })?;
        let count = std::mem::take(&mut self.count);
        let rarity = f64::from(tags.is_none());
        Ok((count > 0).then(|| shared.scoring.term(rarity, count as f64, contents, id)))
    }
}

/// A range of numbers with too many documents to list them. It scans the column.
pub(super) struct Span {
    field: usize,
    range: Interval,
    circle: Option<Arc<Search>>,
    /// The result of the last `skip`.
    ahead: u32,
}

#[inline]
fn is_in_circle(circle: Option<&Arc<Search>>, number: u64) -> bool {
    circle.is_none_or(|circle| circle.matches(of_ordered_bits(number)).is_some())
}

impl Span {
    pub(super) fn of_circle(field: usize, circle: &Arc<Search>, shared: &mut Shared<'_>) -> Node {
        let cells = Vec::from_iter(circle.scores().map(|cell| Interval {
            min: ordered_bits(cell.start),
            max: ordered_bits(cell.end),
        }));
        Span::node(field, &cells, Some(circle), shared)
    }

    /// The node for the union of `ranges`.
    pub(super) fn node(
        field: usize,
        ranges: &[Interval],
        circle: Option<&Arc<Search>>,
        shared: &mut Shared<'_>,
    ) -> Node {
        let numbers = shared.contents.numbers(field);
        let room = if shared.saved.listed < MAX_LISTED_IN_QUERY {
            (shared.contents.documents.len() / 128).clamp(MIN_LISTED, MAX_LISTED)
        } else {
            MIN_LISTED
        };
        let entries = || ranges.iter().flat_map(|range| numbers.within(*range));
        let count = entries().take(room).count();
        shared.meter.work += 200 * ranges.len() + 3 * count;
        if count == room {
            let range = Interval {
                min: ranges
                    .iter()
                    .map(|range| range.min)
                    .fold(u64::MAX, u64::min),
                max: ranges.iter().map(|range| range.max).fold(0, u64::max),
            };
            return Node::Span(Span {
                field,
                range,
                circle: circle.cloned(),
                ahead: 0,
            });
        }
        shared.meter.work += count * (20 + circle.map_or(0, |_| CIRCLE_WORK));
        shared.saved.listed += count;
        let mut ids = Vec::with_capacity(count);
        ids.extend(
            entries()
                .filter(|entry| is_in_circle(circle, entry.number))
                .map(|entry| entry.id),
        );
        ids.sort_unstable();
        Node::Ids(ids)
    }

    #[inline]
    pub(super) fn skip(&mut self, from: u32, shared: &mut Shared<'_>) -> u32 {
        if self.ahead <= from {
            let numbers = shared.contents.numbers(self.field);
            self.ahead = numbers.skip_outside(from, self.range).unwrap_or(END);
            shared.meter.work += (self.ahead - from).min(1024) as usize;
        }
        self.ahead
    }

    #[inline]
    pub(super) fn has(&self, id: u32, shared: &mut Shared<'_>) -> bool {
        let numbers = shared.contents.numbers(self.field).get(id);
        let circle = self.circle.as_ref();
        shared.meter.work += numbers.len() * circle.map_or(2, |_| CIRCLE_WORK);
        numbers.iter().any(|number| {
            (self.range.min..=self.range.max).contains(number) && is_in_circle(circle, *number)
        })
    }
}
