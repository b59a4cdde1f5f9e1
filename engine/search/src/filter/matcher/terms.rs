//! Unions of terms, which read their postings side by side.

use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::ops::Range;

use super::{END, Match, Pausable, Shared};
use crate::filter::Scope;
use crate::index::{Contents, DISTINCT_LABELS, Dictionary, Occurrence, Posting, Reader};

/// Number of ids whose scores are summed up together. The sums have to fit the first cache.
const WINDOW: usize = 4096;
/// Number of terms that a window reads without a pause, after which its matches would have to be checked again.
const TERMS_AT_ONCE: usize = 12;

/// The next document of a member of a union. The lowest id is the greatest head, and so the first in a heap.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Head {
    inverted: u64,
}

impl Head {
    pub(super) fn new(id: u32, member: usize) -> Head {
        Head {
            inverted: !(u64::from(id) << 32 | member as u64),
        }
    }

    pub(super) fn id(self) -> u32 {
        (!self.inverted >> 32) as u32
    }

    pub(super) fn member(self) -> usize {
        !self.inverted as u32 as usize
    }
}

/// A term of the query that the index has.
pub(super) struct FoundTerm {
    pub id: u32,
    /// Its weight in scores.
    pub rarity: f64,
    /// The number of its latest reader, among those of all steps.
    reader: usize,
}

impl FoundTerm {
    pub(super) fn new(id: u32, rarity: f64) -> FoundTerm {
        FoundTerm {
            id,
            rarity,
            reader: usize::MAX,
        }
    }
}

/// The postings that this step has begun to read. A step thus pays only for the terms that it uses.
pub(super) struct Readers<'a> {
    open: Vec<Reader<'a>>,
    /// The number of the first reader in `open`.
    first: usize,
    /// Number of the readers of all steps.
    opened: &'a mut usize,
}

impl<'a> Readers<'a> {
    pub(super) fn new(opened: &'a mut usize) -> Self {
        Readers {
            open: Vec::new(),
            first: *opened,
            opened,
        }
    }

    /// In each step, a reader begins before the first posting.
    #[inline(always)]
    pub(super) fn of(
        &mut self,
        term: &mut FoundTerm,
        dictionary: &'a Dictionary,
    ) -> &mut Reader<'a> {
        let at = term.reader.wrapping_sub(self.first);
        if at < self.open.len() {
            &mut self.open[at]
        } else {
            self.open(term, dictionary)
        }
    }

    /// The readers of terms that are only used together.
    #[inline(always)]
    pub(super) fn of_all(
        &mut self,
        terms: &mut [FoundTerm],
        dictionary: &'a Dictionary,
    ) -> &mut [Reader<'a>] {
        if terms[0].reader.wrapping_sub(self.first) >= self.open.len() {
            for term in &mut *terms {
                self.open(term, dictionary);
            }
        }
        &mut self.open[terms[0].reader - self.first..][..terms.len()]
    }

    #[inline(never)]
    fn open(&mut self, term: &mut FoundTerm, dictionary: &'a Dictionary) -> &mut Reader<'a> {
        term.reader = *self.opened;
        *self.opened += 1;
        self.open.push(dictionary.reader(term.id));
        &mut self.open[term.reader - self.first]
    }
}

/// The progress of [`Terms::read_window`].
#[derive(Default)]
pub(super) struct Window {
    /// Its first id. None between two windows.
    pub start: Option<u32>,
    /// The members with postings in it.
    due: Vec<u32>,
    /// Number of those that are read.
    read: usize,
    /// The score of each id, and a bit for each match. Both are 0 between two windows.
    sums: Vec<f64>,
    found: Vec<u64>,
}

/// The union of several terms.
pub(super) struct Terms {
    pub scope: Scope,
    /// Number of all their postings.
    pub postings: usize,
    /// Number of the terms that were looked up so far.
    pub looked_up: usize,
    members: Vec<FoundTerm>,
    /// Their ids in ascending order, if there are many.
    sorted_ids: Box<[u32]>,
    heap: BinaryHeap<Head>,
    /// The scope in the bits of a posting.
    fields: u16,
    /// The score so far of a test that has paused.
    score: Option<f64>,
}

/// True if the bits of a posting can't tell the fields of the scope from others.
#[inline]
pub(super) fn has_indistinct_fields(scope: Scope) -> bool {
    scope.fields != u128::MAX && scope.fields >> DISTINCT_LABELS != 0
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
        Some(posting) => *first = Head::new(posting.id, first.member()),
        None => _ = PeekMut::pop(first),
    }
}

impl Terms {
    pub(super) fn new(scope: Scope) -> Terms {
        Terms {
            scope,
            postings: 0,
            looked_up: 0,
            members: Vec::new(),
            sorted_ids: Box::default(),
            heap: BinaryHeap::new(),
            fields: scope.fields as u16
                | u16::from(scope.fields >> DISTINCT_LABELS != 0) << DISTINCT_LABELS,
            score: None,
        }
    }

    /// Adds a term that this many `documents` of the whole index have.
    pub(super) fn add(&mut self, text: &[u8], documents: u64, shared: &mut Shared<'_>) -> Pausable {
        let dictionary = shared.contents.dictionary(self.scope.tags);
        if let Some(id) = dictionary.terms.find(text)
            && let postings = &dictionary.postings[id]
            && let Some(first) = postings.reader().next()
        {
            self.heap.push(Head::new(first.id, self.members.len()));
            let rarity = shared.scoring.rarity(documents, self.scope.tags.is_some());
            self.members.push(FoundTerm::new(id, rarity));
            self.postings += postings.len();
        }
        self.looked_up += 1;
        shared.meter.spend(100 + text.len() / 4)
    }

    /// Follows the last [`Terms::add`].
    pub(super) fn finish(&mut self, shared: &mut Shared<'_>) {
        if self.members.len() > 4 {
            self.sorted_ids = self.members.iter().map(|term| term.id).collect();
            self.sorted_ids.sort_unstable();
            shared.meter.work += 10 * self.members.len();
        }
    }

    #[inline(always)]
    pub(super) fn has(&self, word: Occurrence) -> bool {
        let is_term = if self.sorted_ids.is_empty() {
            self.members.iter().any(|term| term.id == word.term)
        } else {
            self.sorted_ids.binary_search(&word.term).is_ok()
        };
        is_term && self.scope.fields >> word.label & 1 == 1
    }

    #[inline(always)]
    pub(super) fn skip(&mut self, from: u32, shared: &mut Shared<'_>) -> u32 {
        while let Some(first) = self.heap.peek_mut() {
            if first.id() >= from {
                return first.id();
            }
            let dictionary = shared.contents.dictionary(self.scope.tags);
            let reader = shared
                .readers
                .of(&mut self.members[first.member()], dictionary);
            advance(first, reader, from);
            if shared.meter.spend(15).is_err() {
                return from;
            }
        }
        END
    }

    /// Adds all matches in the next window that has postings, term by term. Returns the end of the window.
    #[inline(never)]
    pub(super) fn read_window(
        &mut self,
        from: u32,
        shared: &mut Shared<'_>,
        batch: &mut Vec<Match>,
    ) -> Pausable<u32> {
        let window = &mut shared.saved.window;
        let has_paused = window.start.is_some();
        let first = self.heap.peek().map_or(END, |head| head.id().max(from));
        let start = *window.start.get_or_insert(first);
        let end = start.saturating_add(WINDOW as u32);
        if window.read == 0 {
            while let Some(first) = self.heap.peek_mut().filter(|head| head.id() < end) {
                window.due.push(PeekMut::pop(first).member() as u32);
                shared.meter.spend(15)?;
            }
            // A sum in another order could differ in its last digit.
            window.due.sort_unstable();
        }
        match window.due[..] {
            [] => {}
            [only] => self.list_postings(only as usize, start..end, shared, batch),
            _ => {
                window.sums.resize(WINDOW, 0.0);
                window.found.resize(WINDOW / 64, 0);
                while let Some(&member) = shared.saved.window.due.get(shared.saved.window.read) {
                    self.sum_postings(member as usize, start..end, shared);
                    shared.saved.window.read += 1;
                    if shared.saved.window.read.is_multiple_of(TERMS_AT_ONCE) {
                        shared.meter.spend(0)?;
                    }
                }
                let Window { sums, found, .. } = &mut shared.saved.window;
                let sums = &mut sums[..];
                let bits = *found.first_chunk().expect("it has a bit for each id");
                found.clear();
                for_each_bit(bits, |at| {
                    batch.push(Match {
                        id: start + at as u32,
                        score: std::mem::take(&mut sums[at]),
                    })
                });
            }
        }
        if has_paused {
            let all = shared.contents.documents.keys.ids();
            batch.retain(|found| all.contains(found.id));
        }
        let window = &mut shared.saved.window;
        window.start = None;
        window.read = 0;
        window.due.clear();
        Ok(end)
    }

    #[inline(always)]
    fn list_postings(
        &mut self,
        member: usize,
        ids: Range<u32>,
        shared: &mut Shared<'_>,
        batch: &mut Vec<Match>,
    ) {
        let Shared {
            contents, scoring, ..
        } = *shared;
        let fields = self.fields;
        let rarity = self.members[member].rarity;
        shared.meter.work +=
            self.read_member(member, ids, contents, &mut shared.readers, |postings| {
                for posting in postings
                    .iter()
                    .filter(|posting| posting.labels() & fields != 0)
                {
                    batch.push(Match {
                        id: posting.id,
                        score: scoring.posting(rarity, *posting, contents),
                    });
                }
            });
    }

    #[inline(always)]
    fn sum_postings(&mut self, member: usize, ids: Range<u32>, shared: &mut Shared<'_>) {
        let Shared {
            contents, scoring, ..
        } = *shared;
        let fields = self.fields;
        let start = ids.start;
        let rarity = self.members[member].rarity;
        let sums = &mut shared.saved.window.sums[..WINDOW];
        let found = &mut shared.saved.window.found[..WINDOW / 64];
        shared.meter.work +=
            self.read_member(member, ids, contents, &mut shared.readers, |postings| {
                let in_scope = postings
                    .iter()
                    .filter(|posting| posting.labels() & fields != 0);
                if let Some(okapi) = scoring.okapi(rarity) {
                    for posting in in_scope {
                        let at = (posting.id - start) as usize % WINDOW;
                        sums[at] += okapi.posting(*posting, contents);
                        found[at / 64] |= 1 << (at % 64);
                    }
                } else {
                    for posting in in_scope {
                        let at = (posting.id - start) as usize % WINDOW;
                        sums[at] =
                            scoring.either(sums[at], scoring.posting(rarity, *posting, contents));
                        found[at / 64] |= 1 << (at % 64);
                    }
                }
            });
    }

    /// Visits the postings that a member has for these ids, and puts it back on the heap. Returns the work.
    #[inline(always)]
    fn read_member<'a>(
        &mut self,
        member: usize,
        ids: Range<u32>,
        contents: &'a Contents,
        readers: &mut Readers<'a>,
        mut visit: impl FnMut(&[Posting]),
    ) -> usize {
        let reader = readers.of(
            &mut self.members[member],
            contents.dictionary(self.scope.tags),
        );
        let mut work = 15;
        while let Some(next) = reader.seek(ids.start) {
            if next.id >= ids.end {
                self.heap.push(Head::new(next.id, member));
                break;
            }
            let postings = reader.take_below(ids.end);
            work += 15 + 8 * postings.len();
            visit(postings);
        }
        work
    }

    fn occurs_in(&self, id: u32, shared: &mut Shared<'_>) -> bool {
        let dictionary = shared.contents.dictionary(self.scope.tags);
        shared.meter.work += 40 + 3 * dictionary.length(id);
        dictionary.occurrences(id).any(|word| self.has(word))
    }

    #[inline]
    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'_>) -> Pausable<Option<f64>> {
        if shared.is_random {
            return Ok(self.occurs_in(id, shared).then_some(0.0));
        }
        while let Some(first) = self.heap.peek_mut().filter(|head| head.id() <= id) {
            let term = &mut self.members[first.member()];
            let reader = shared
                .readers
                .of(term, shared.contents.dictionary(self.scope.tags));
            let mut next = id;
            if first.id() == id {
                next += 1;
                if let Some(posting) = reader.seek(id)
                    && posting.id == id
                    && posting.labels() & self.fields != 0
                {
                    let score = shared
                        .scoring
                        .posting(term.rarity, posting, shared.contents);
                    self.score = Some(shared.scoring.either(self.score.unwrap_or(0.0), score));
                }
            }
            advance(first, reader, next);
            shared.meter.spend(15)?;
        }
        let score = self.score.take();
        Ok(score.filter(|_| !has_indistinct_fields(self.scope) || self.occurs_in(id, shared)))
    }
}
