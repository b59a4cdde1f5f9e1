//! The nodes that read dictionaries and numbers.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

use data::geo::Search;

use super::node::Node;
use super::{END, Match, Shared};
use crate::expression::{of_ordered_bits, ordered_bits};
use crate::filter::Scope;
use crate::index::{Dictionary, Numbers, Occurrence, Reader};
use crate::text::{Pattern, STEM_MARK};

/// Number of ids whose scores are summed up together. The sums have to fit the first cache.
const WINDOW: usize = 2048;

/// The union of several terms.
pub(super) struct Terms<'a> {
    pub scope: Scope,
    /// Number of all their postings.
    pub postings: usize,
    dictionary: &'a Dictionary,
    /// The terms in ascending order.
    ids: Vec<u32>,
    /// Each term's postings and rarity.
    readers: Vec<(Reader<'a>, f64)>,
    /// For each reader its document in the upper half, and its index in the lower.
    heap: BinaryHeap<Reverse<u64>>,
    /// The scope in the bits of a posting.
    fields: u16,
    /// Buffers of [`Terms::read_window`]: the readers with postings in it, and the sums, which are 0 between calls.
    window: (Vec<u32>, Vec<f64>),
}

/// True if the bits of a posting can't tell the fields of the scope from others.
#[inline]
pub(super) fn is_vague(scope: Scope) -> bool {
    scope.fields != u128::MAX && scope.fields >> 15 != 0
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
fn advance(mut first: PeekMut<'_, Reverse<u64>>, reader: &mut Reader<'_>, from: u32) {
    match reader.seek(from) {
        Some(posting) => first.0 = u64::from(posting.id) << 32 | u64::from(first.0 as u32),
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
        let (dictionary, high) = (shared.part.dictionary(scope.tags), scope.fields >> 15);
        let (mut ids, mut readers, mut heap, mut postings) =
            (Vec::new(), Vec::new(), BinaryHeap::new(), 0);
        for (text, documents) in terms {
            shared.work += 100;
            if let Some(id) = dictionary.terms.find(text)
                && let mut reader = dictionary.postings[id].reader()
                && let Some(first) = reader.seek(0)
            {
                heap.push(Reverse(u64::from(first.id) << 32 | readers.len() as u64));
                readers.push((
                    reader,
                    shared.scoring.rarity(*documents, scope.tags.is_some()),
                ));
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
            window: Default::default(),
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
            let (id, reader) = ((first.0 >> 32) as u32, first.0 as u32 as usize);
            if id >= from {
                return id;
            }
            advance(first, &mut self.readers[reader].0, from);
            shared.work += 15;
        }
        END
    }

    /// Adds all matches in the next window that has postings, term by term. Returns the end of the window.
    pub(super) fn read_window(
        &mut self,
        from: u32,
        shared: &mut Shared<'a>,
        batch: &mut Vec<Match>,
    ) -> u32 {
        let (start, part, scoring) = (self.skip(from, shared), shared.part, shared.scoring);
        let (end, (due, sums)) = (start.saturating_add(WINDOW as u32), &mut self.window);
        while let Some(first) = self
            .heap
            .peek_mut()
            .filter(|it| it.0 >> 32 < u64::from(end))
        {
            due.push(PeekMut::pop(first).0 as u32);
        }
        // A sum in another order could differ in its last digit.
        due.sort_unstable();
        let (is_single, mut found) = (due.len() < 2, [0_u64; WINDOW / 64]);
        if !is_single {
            sums.resize(WINDOW, 0.0);
        }
        for number in due.drain(..) {
            let (reader, rarity) = &mut self.readers[number as usize];
            while let postings @ [_, ..] = reader.take_below(end) {
                shared.work += 30 + 8 * postings.len();
                for posting in postings.iter().filter(|it| it.fields & self.fields != 0) {
                    let (id, at) = (posting.id, (posting.id - start) as usize % WINDOW);
                    let score = scoring.term(*rarity, posting.count(), part, id);
                    if is_single {
                        batch.push(Match { id, score });
                    } else {
                        sums[at] = scoring.either(sums[at], score);
                        found[at / 64] |= 1 << (at % 64);
                    }
                }
            }
            if let Some(next) = reader.seek(end) {
                self.heap
                    .push(Reverse(u64::from(next.id) << 32 | u64::from(number)));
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
        while let Some(first) = self
            .heap
            .peek_mut()
            .filter(|it| it.0 >> 32 == u64::from(id))
        {
            let (reader, rarity) = &mut self.readers[first.0 as u32 as usize];
            if let Some(posting) = reader.seek(id).filter(|it| it.fields & self.fields != 0) {
                score = Some(scoring.either(
                    score.unwrap_or(0.0),
                    scoring.term(*rarity, posting.count(), shared.part, id),
                ));
            }
            advance(first, reader, id + 1);
            shared.work += 15;
        }
        score.filter(|_| !is_vague(self.scope) || self.occurs_in(id, shared))
    }
}

/// A pattern with the terms that the first round has found for it.
pub(super) struct Expanded<'a> {
    pub terms: Terms<'a>,
    /// Documents from this stamp on are compared with the pattern itself.
    pub since: u64,
    pattern: &'a Pattern,
    /// No such document is between the last id and this one.
    next_recent: u32,
}

impl<'a> Expanded<'a> {
    pub(super) fn new(scope: Scope, number: usize, shared: &mut Shared<'a>) -> Self {
        let expansions = shared
            .statistics
            .patterns
            .get(number)
            .and_then(Option::as_ref);
        let since = expansions.and(shared.statistics.since).unwrap_or(0);
        Expanded {
            terms: Terms::new(scope, expansions.into_iter().flatten(), shared),
            since,
            pattern: &shared.filter.patterns[number].1,
            next_recent: 0,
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
                .part
                .documents
                .skip_older(from, self.since)
                .unwrap_or(END);
        }
        self.terms.skip(from, shared).min(self.next_recent)
    }

    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'a>) -> Option<f64> {
        let (score, dictionary) = (self.terms.test(id, shared), self.terms.dictionary);
        if score.is_some() || shared.part.documents.facts[id].written < self.since {
            return score;
        }
        shared.work += dictionary.length(id) * self.pattern.cost(b"");
        let count = dictionary
            .occurrences(id)
            .filter(|it| self.has(*it))
            .count();
        let rarity = f64::from(self.terms.scope.tags.is_none());
        (count > 0).then(|| shared.scoring.term(rarity, count as f64, shared.part, id))
    }
}

/// A range of numbers with too many documents to list them in each step. It scans the column.
pub(super) struct Span<'a> {
    numbers: &'a Numbers,
    range: (u64, u64),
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
        let cells = Vec::from_iter(
            circle
                .scores()
                .map(|it| (ordered_bits(it.start), ordered_bits(it.end))),
        );
        Span::node(numbers, &cells, Some(circle), shared)
    }

    /// The node for the union of `ranges`.
    pub(super) fn node(
        numbers: &'a Numbers,
        ranges: &[(u64, u64)],
        circle: Option<&'a Search>,
        shared: &mut Shared<'a>,
    ) -> Node<'a> {
        let range = ranges
            .iter()
            .fold((u64::MAX, 0), |all, it| (all.0.min(it.0), all.1.max(it.1)));
        let (span, most) = (
            Span {
                numbers,
                range,
                circle,
                ahead: 0,
            },
            (shared.part.documents.len() / 128).clamp(8, 2048),
        );
        let mut ids = Vec::from_iter(
            ranges
                .iter()
                .flat_map(|it| numbers.by_value.range((it.0, 0), it.1))
                .map(|it| it.1)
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
            .filter(|it| (self.range.0..=self.range.1).contains(it));
        within.any(|it| {
            self.circle
                .is_none_or(|circle| circle.matches(of_ordered_bits(*it)).is_some())
        })
    }
}
