//! The nodes that read dictionaries and numbers.

use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use data::geo::Search;
use data::ids::IdSet;

use super::node::Node;
use super::{END, Match, Shared};
use crate::expression::{of_ordered_bits, ordered_bits};
use crate::filter::{Scope, Scorer};
use crate::index::{DISTINCT_LABELS, Dictionary, Interval, Numbers, Occurrence, Reader};
use crate::text::{Pattern, STEM_MARK};

/// Number of ids whose scores are summed up together. The sums have to fit the first cache.
const WINDOW: usize = 4096;

/// The next document of a reader. The lowest id is the greatest head, and so the first in a heap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Head {
    inverted: u64,
}

impl Head {
    fn new(id: u32, reader: usize) -> Head {
        Head {
            inverted: !(u64::from(id) << 32 | reader as u64),
        }
    }

    fn id(self) -> u32 {
        (!self.inverted >> 32) as u32
    }

    fn reader(self) -> usize {
        !self.inverted as u32 as usize
    }
}

/// The union of several terms.
pub(super) struct Terms<'a> {
    pub scope: Scope,
    /// Number of all their postings.
    pub postings: usize,
    dictionary: &'a Dictionary,
    /// The terms in ascending order.
    ids: Vec<u32>,
    readers: Vec<TermReader<'a>>,
    heap: BinaryHeap<Head>,
    /// The scope in the bits of a posting.
    fields: u16,
    /// The readers with postings in the present [window](Terms::read_window).
    due: Vec<usize>,
    /// The scores in that window. They are 0 between calls.
    sums: Vec<f64>,
}

/// True if the bits of a posting can't tell the fields of the scope from others.
#[inline]
pub(super) fn has_indistinct_fields(scope: Scope) -> bool {
    scope.fields != u128::MAX && scope.fields >> DISTINCT_LABELS != 0
}

/// The postings of a term, and its weight in scores.
pub(super) struct TermReader<'a> {
    pub postings: Reader<'a>,
    pub rarity: f64,
}

/// Visits the set bits in one loop. The end of a loop for each word would usually be mispredicted.
#[inline(always)]
fn for_each_bit(words: [u64; WINDOW / 64], mut visit: impl FnMut(usize)) {
    let (mut used, mut count, mut at) = ([(0, 0); WINDOW / 64], 0, 0);
    for (word, bits) in words.into_iter().enumerate() {
        used[count] = (word * 64, bits);
        count += usize::from(bits != 0);
    }
    while let Some((first, bits)) = used[..count].get_mut(at) {
        visit(*first + bits.trailing_zeros() as usize);
        *bits &= *bits - 1;
        at += usize::from(*bits == 0);
    }
}

#[inline(always)]
fn advance(mut first: PeekMut<'_, Head>, reader: &mut Reader<'_>, from: u32) {
    match reader.seek(from) {
        Some(posting) => *first = Head::new(posting.id, first.reader()),
        None => _ = PeekMut::pop(first),
    }
}

impl<'a> Terms<'a> {
    /// Each of `terms` has the number of its documents in the whole index.
    pub(super) fn new(
        scope: Scope,
        terms: impl Iterator<Item = (&'a Vec<u8>, &'a u64)>,
        shared: &mut Shared<'a>,
    ) -> Self {
        let (dictionary, high) = (shared.contents.dictionary(scope.tags), scope.fields >> 15);
        let (mut ids, mut readers, mut heap, mut postings) =
            (Vec::new(), Vec::new(), BinaryHeap::new(), 0);
        for (text, documents) in terms {
            shared.work += 100;
            if let Some(id) = dictionary.terms.find(text)
                && let mut reader = dictionary.postings[id].reader()
                && let Some(first) = reader.seek(0)
            {
                heap.push(Head::new(first.id, readers.len()));
                let rarity = shared.scoring.rarity(*documents, scope.tags.is_some());
                readers.push(TermReader {
                    postings: reader,
                    rarity,
                });
                postings += dictionary.postings[id].len();
                ids.push(id);
            }
        }
        ids.sort_unstable();
        let fields = scope.fields as u16 | u16::from(high != 0) << 15;
        Terms {
            scope,
            postings,
            dictionary,
            ids,
            readers,
            heap,
            fields,
            due: Vec::new(),
            sums: Vec::new(),
        }
    }

    #[inline]
    pub(super) fn has(&self, word: Occurrence) -> bool {
        let is_term = match &self.ids[..] {
            [only] => *only == word.term,
            ids => ids.binary_search(&word.term).is_ok(),
        };
        is_term && self.scope.fields >> word.label & 1 == 1
    }

    #[inline(always)]
    pub(super) fn skip(&mut self, from: u32, shared: &mut Shared<'a>) -> u32 {
        while let Some(first) = self.heap.peek_mut() {
            let (id, reader) = (first.id(), first.reader());
            if id >= from {
                return id;
            }
            advance(first, &mut self.readers[reader].postings, from);
            shared.work += 15;
        }
        END
    }

    /// Adds all matches in the next window that has postings, term by term. Returns the end of the window.
    #[inline(never)]
    pub(super) fn read_window(
        &mut self,
        from: u32,
        shared: &mut Shared<'a>,
        batch: &mut Vec<Match>,
    ) -> u32 {
        let (start, contents, scoring) = (self.skip(from, shared), shared.contents, shared.scoring);
        let end = start.saturating_add(WINDOW as u32);
        let Terms { due, sums, .. } = self;
        while let Some(first) = self.heap.peek_mut().filter(|head| head.id() < end) {
            due.push(PeekMut::pop(first).reader());
        }
        // A sum in another order could differ in its last digit.
        due.sort_unstable();
        let (is_single, mut found) = (due.len() < 2, [0_u64; WINDOW / 64]);
        if !is_single {
            sums.resize(WINDOW, 0.0);
        }
        let sums = &mut sums[..];
        let fields = self.fields;
        for number in due.drain(..) {
            let TermReader {
                postings: reader,
                rarity,
            } = &mut self.readers[number];
            while let postings @ [_, ..] = reader.take_below(end) {
                shared.work += 30 + 8 * postings.len();
                if !is_single && let Some(okapi) = scoring.okapi(*rarity) {
                    for posting in postings
                        .iter()
                        .filter(|posting| posting.labels() & fields != 0)
                    {
                        let at = (posting.id - start) as usize % WINDOW;
                        sums[at] += okapi.posting(*posting, contents);
                        found[at / 64] |= 1 << (at % 64);
                    }
                    continue;
                }
                for posting in postings
                    .iter()
                    .filter(|posting| posting.labels() & self.fields != 0)
                {
                    let (id, at) = (posting.id, (posting.id - start) as usize % WINDOW);
                    let score = scoring.posting(*rarity, *posting, contents);
                    if is_single {
                        batch.push(Match { id, score });
                    } else {
                        sums[at] = scoring.either(sums[at], score);
                        found[at / 64] |= 1 << (at % 64);
                    }
                }
            }
            if let Some(next) = reader.seek(end) {
                self.heap.push(Head::new(next.id, number));
            }
        }
        if !is_single {
            for_each_bit(found, |at| {
                batch.push(Match {
                    id: start + at as u32,
                    score: std::mem::take(&mut sums[at]),
                })
            });
        }
        end
    }

    fn occurs_in(&self, id: u32, shared: &mut Shared<'a>) -> bool {
        shared.work += 40 + 3 * self.dictionary.length(id);
        self.dictionary.occurrences(id).any(|it| self.has(it))
    }

    #[inline]
    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'a>) -> Option<f64> {
        if shared.is_random {
            return self.occurs_in(id, shared).then_some(0.0);
        }
        let (mut score, scoring) = (None, shared.scoring);
        self.skip(id, shared);
        while let Some(first) = self.heap.peek_mut().filter(|head| head.id() == id) {
            let TermReader {
                postings: reader,
                rarity,
            } = &mut self.readers[first.reader()];
            if let Some(posting) = reader
                .seek(id)
                .filter(|posting| posting.labels() & self.fields != 0)
            {
                score = Some(scoring.either(
                    score.unwrap_or(0.0),
                    scoring.posting(*rarity, posting, shared.contents),
                ));
            }
            advance(first, reader, id + 1);
            shared.work += 15;
        }
        score.filter(|_| !has_indistinct_fields(self.scope) || self.occurs_in(id, shared))
    }
}

/// A pattern with the terms that the first round has found for it.
pub(super) struct Expanded<'a> {
    pub terms: Terms<'a>,
    /// Instead of the terms, the documents of a wide pattern. They may have it outside the scope.
    pub documents: Option<&'a IdSet>,
    /// Documents from this revision on are compared with the pattern itself.
    pub since: u64,
    pattern: &'a Pattern,
    /// No such document is between the last id and this one.
    next_recent: u32,
    /// The same for `documents`.
    next_listed: u32,
}

impl<'a> Expanded<'a> {
    pub(super) fn new(scope: Scope, number: usize, shared: &mut Shared<'a>) -> Self {
        let expansions = shared
            .statistics
            .patterns
            .get(number)
            .and_then(Option::as_ref);
        Expanded {
            terms: Terms::new(scope, expansions.into_iter().flatten(), shared),
            documents: shared
                .wide
                .documents
                .get(number)
                .filter(|_| expansions.is_none()),
            since: match expansions {
                Some(_) => shared.statistics.since.unwrap_or(0),
                None => shared.wide.since,
            },
            pattern: &shared.filter.patterns[number].pattern,
            next_recent: 0,
            next_listed: 0,
        }
    }

    pub(super) fn has(&self, word: Occurrence) -> bool {
        let (scope, text) = (self.terms.scope, self.terms.dictionary.terms.get(word.term));
        scope.fields >> word.label & 1 == 1
            && (scope.tags.is_some() || text.first() != Some(&STEM_MARK))
            && self.pattern.matches(text)
    }

    pub(super) fn skip(&mut self, from: u32, shared: &mut Shared<'a>) -> u32 {
        if self.next_recent <= from {
            self.next_recent = shared
                .contents
                .documents
                .skip_older(from, self.since)
                .unwrap_or(END);
        }
        if self.next_listed <= from {
            self.next_listed = self
                .documents
                .and_then(|documents| documents.next(from))
                .unwrap_or(END);
        }
        self.terms
            .skip(from, shared)
            .min(self.next_recent)
            .min(self.next_listed)
    }

    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'a>) -> Option<f64> {
        let (score, dictionary) = (self.terms.test(id, shared), self.terms.dictionary);
        if score.is_some() {
            return score;
        }
        let documents = &shared.contents.documents;
        if documents.revision < self.since || documents.facts[id].revision < self.since {
            self.documents.filter(|listed| listed.contains(id))?;
            let Scope { tags, fields } = self.terms.scope;
            if tags.is_some() || fields == u128::MAX && shared.scoring.scorer == Scorer::DocScore {
                return Some(0.0);
            }
        }
        shared.work += dictionary.length(id) * self.pattern.cost(b"");
        let count = dictionary
            .occurrences(id)
            .filter(|it| self.has(*it))
            .count();
        let rarity = f64::from(self.terms.scope.tags.is_none());
        (count > 0).then(|| {
            shared
                .scoring
                .term(rarity, count as f64, shared.contents, id)
        })
    }
}

/// A range of numbers with too many documents to list them in each step. It scans the column.
pub(super) struct Span<'a> {
    numbers: &'a Numbers,
    range: Interval,
    circle: Option<&'a Search>,
    /// The result of the last `skip`.
    ahead: u32,
}

impl<'a> Span<'a> {
    pub(super) fn of_circle(
        numbers: &'a Numbers,
        circle: &'a Search,
        shared: &mut Shared<'a>,
    ) -> Node<'a> {
        let cells = Vec::from_iter(circle.scores().map(|cell| Interval {
            min: ordered_bits(cell.start),
            max: ordered_bits(cell.end),
        }));
        Span::node(numbers, &cells, Some(circle), shared)
    }

    /// The node for the union of `ranges`.
    pub(super) fn node(
        numbers: &'a Numbers,
        ranges: &[Interval],
        circle: Option<&'a Search>,
        shared: &mut Shared<'a>,
    ) -> Node<'a> {
        let range = Interval {
            min: ranges
                .iter()
                .map(|range| range.min)
                .fold(u64::MAX, u64::min),
            max: ranges.iter().map(|range| range.max).fold(0, u64::max),
        };
        let (span, most) = (
            Span {
                numbers,
                range,
                circle,
                ahead: 0,
            },
            (shared.contents.documents.len() / 128).clamp(8, 2048),
        );
        let mut ids = Vec::from_iter(
            ranges
                .iter()
                .flat_map(|range| numbers.by_value.ids_within(range.min, range.max))
                .take(most),
        );
        shared.work += 20 * ids.len();
        if ids.len() == most {
            return Node::Span(span);
        }
        ids.retain(|id| circle.is_none() || span.has(*id, shared));
        Node::of_ids(ids)
    }

    #[inline]
    pub(super) fn skip(&mut self, from: u32, shared: &mut Shared<'a>) -> u32 {
        if self.ahead <= from {
            self.ahead = self.numbers.skip_outside(from, self.range).unwrap_or(END);
            shared.work += (self.ahead - from).min(1024) as usize;
        }
        self.ahead
    }

    #[inline]
    pub(super) fn has(&self, id: u32, shared: &mut Shared<'a>) -> bool {
        let numbers = self.numbers.get(id);
        shared.work += numbers.len() * if self.circle.is_some() { 60 } else { 2 };
        let mut within = numbers
            .iter()
            .filter(|it| (self.range.min..=self.range.max).contains(it));
        within.any(|it| {
            self.circle
                .is_none_or(|circle| circle.matches(of_ordered_bits(*it)).is_some())
        })
    }
}
