//! An inverted index, for the tags of one field or for the words of all text fields.
//!
//! Each document keeps the ids of its terms in their order. That list serves phrases, and tells a
//! write which postings to remove, so it needs no old value.
//!
//! Invariant: a term exists exactly while a document has it.

use data::ids::Column;
use data::table::cell::prefetch;
use data::table::size_class::size_class;

use super::names::Names;
use super::ordered::Ordered;
use super::postings::{Posting, Postings, Reader};

/// Positions between two values of one field, as in Redis.
const VALUE_GAP: u32 = 100;
/// Marks the start of a value. The other bits are its label: for text, the number of its field.
const VALUE: u32 = 1 << 31;
/// Marks a term at the position of the one before it, which is a stem.
const VARIANT: u32 = 1 << 30;

/// The tokens of each document.
#[derive(Default)]
struct Tokens {
    /// For tags: the documents that have one value with one term, as most do. The others have zeros.
    singles: Option<Column<[u32; 2]>>,
    others: Column<Box<[u32]>>,
    /// Bytes of the allocations in `others`.
    bytes: usize,
}

impl Tokens {
    #[inline]
    fn get(&self, id: u32) -> &[u32] {
        match self.singles.as_ref().and_then(|it| it.get(id)) {
            Some(single) if single[0] != 0 => single,
            _ => self.others.get(id).map_or(&[], |it| it),
        }
    }

    fn bytes_of(&self, tokens: &[u32]) -> usize {
        match tokens.len() {
            0 => 0,
            2 if self.singles.is_some() => 0,
            _ => size_class(size_of_val(tokens)),
        }
    }

    fn set(&mut self, id: u32, tokens: &[u32]) {
        self.bytes = self.bytes + self.bytes_of(tokens) - self.bytes_of(self.get(id));
        self.singles.as_mut().map(|it| it.take(id));
        self.others.take(id);
        match (&mut self.singles, tokens) {
            (_, []) => {}
            (Some(singles), &[value, term]) => *singles.at(id) = [value, term],
            _ => *self.others.at(id) = tokens.into(),
        }
    }

    fn release_some(&mut self, count: usize) -> bool {
        self.others.release_some(count)
            && self
                .singles
                .as_mut()
                .is_none_or(|it| it.release_some(count * 16))
    }
}

/// A term at a place in a document.
#[derive(Clone, Copy)]
pub(crate) struct Occurrence {
    pub term: u32,
    pub label: u32,
    pub position: u32,
}

/// The terms of a document that is being indexed.
#[derive(Default)]
pub(super) struct Draft {
    tokens: Vec<u32>,
    /// Term, bit of the field, and weight.
    counts: Vec<(u32, u16, f32)>,
    field: (u16, f32),
    /// The terms that the document no longer has.
    gone: Vec<u32>,
}

impl Draft {
    pub(super) fn begin_value(&mut self, label: u32, weight: f32) {
        self.tokens.push(VALUE | label);
        self.field = (1 << label.min(15), weight);
    }
}

#[derive(Default)]
pub(crate) struct Dictionary {
    pub terms: Names,
    pub postings: Column<Postings>,
    /// The terms without the stems, by their first eight bytes.
    starts: Ordered,
    documents: Tokens,
    /// Number of postings.
    pub records: usize,
}

fn start_of(term: &[u8], padding: u8) -> u64 {
    u64::from_be_bytes(std::array::from_fn(|at| {
        term.get(at).copied().unwrap_or(padding)
    }))
}

impl Dictionary {
    pub(super) fn of_tags() -> Dictionary {
        let mut tags = Dictionary::default();
        tags.documents.singles = Some(Column::default());
        tags
    }

    /// Adds a term to `draft`, which [`Dictionary::set`] has to get next.
    pub(super) fn add(&mut self, draft: &mut Draft, term: &[u8], is_variant: bool) {
        let id = self.terms.find(term).unwrap_or_else(|| {
            let id = self.terms.add(term);
            assert!(id < VARIANT, "the terms of a part fit 30 bits");
            if !is_variant {
                self.starts.insert(start_of(term, 0), id);
            }
            id
        });
        draft
            .tokens
            .push(if is_variant { id | VARIANT } else { id });
        draft.counts.push((id, draft.field.0, draft.field.1));
    }

    /// Replaces the terms of a document, and empties `draft`. Returns the highest count of a term.
    pub(super) fn set(&mut self, id: u32, draft: &mut Draft) -> f32 {
        let (has_changed, mut highest) = (self.documents.get(id) != draft.tokens, 0.0_f32);
        draft.counts.sort_unstable_by_key(|it| (it.0, it.1));
        for same in draft.counts.chunk_by(|one, other| one.0 == other.0) {
            let (fields, count) = same
                .iter()
                .fold((0, 0.0), |sum, it| (sum.0 | it.1, sum.1 + it.2));
            highest = highest.max(count);
            if has_changed {
                self.records += usize::from(
                    self.postings
                        .at(same[0].0)
                        .put(Posting::new(id, fields, count)),
                );
            }
        }
        if has_changed {
            let gone = &mut draft.gone;
            gone.clear();
            gone.extend(
                self.occurrences(id)
                    .map(|it| it.term)
                    .filter(|term| draft.counts.binary_search_by_key(term, |it| it.0).is_err()),
            );
            gone.sort_unstable();
            gone.dedup();
            gone.iter().for_each(|term| self.remove_posting(*term, id));
            self.documents.set(id, &draft.tokens);
        }
        draft.tokens.clear();
        draft.counts.clear();
        highest
    }

    fn remove_posting(&mut self, term: u32, id: u32) {
        self.postings.at(term).remove(id);
        self.records -= 1;
        if self.postings[term].len() == 0 {
            self.starts.remove(start_of(self.terms.get(term), 0), term);
            self.terms.remove(term);
        }
    }

    /// About the number of a document's terms.
    #[inline]
    pub(crate) fn length(&self, id: u32) -> usize {
        self.documents.get(id).len()
    }

    /// The terms of a document in their order.
    #[inline]
    pub(crate) fn occurrences(&self, id: u32) -> impl Iterator<Item = Occurrence> {
        let (mut label, mut position) = (0, 0_u32);
        self.documents.get(id).iter().filter_map(move |token| {
            if token & VALUE != 0 {
                position =
                    position.saturating_add(if label == token ^ VALUE { VALUE_GAP } else { 0 });
                label = token ^ VALUE;
                return None;
            }
            position = position.saturating_add(u32::from(token & VARIANT == 0));
            Some(Occurrence {
                term: token & !VARIANT,
                label,
                position,
            })
        })
    }

    /// Prefetches the term lists of the next documents of `reader`. The pointer to a list is
    /// fetched three documents earlier than the list.
    #[inline]
    pub(crate) fn fetch_ahead(&self, reader: &Reader<'_>) {
        let tokens = |count| self.documents.others.get(reader.ahead(count)?);
        if let Some(far) = tokens(6) {
            prefetch(std::ptr::from_ref(far).cast());
        }
        if let Some(near) = tokens(3) {
            near.chunks(16)
                .take(3)
                .for_each(|line| prefetch(line.as_ptr().cast()));
        }
    }

    /// True if these words follow each other in one value of one of the `fields`.
    #[inline]
    pub(crate) fn has_phrase(&self, id: u32, words: &[u32], fields: u128) -> bool {
        let (mut rest, mut label) = (self.documents.get(id).iter(), 0);
        while let Some(token) = rest.next() {
            if token & VALUE != 0 {
                label = token ^ VALUE;
            }
            if *token == words[0] && fields >> label & 1 == 1 {
                let mut following = rest.clone().filter(|it| *it & VARIANT == 0);
                if words[1..].iter().all(|it| following.next() == Some(it)) {
                    return true;
                }
            }
        }
        false
    }

    /// The terms that may begin with `prefix`, from the place `from` on. A place ends with the term's id.
    pub(crate) fn starting_with(
        &self,
        prefix: &[u8],
        from: (u64, u32),
    ) -> impl Iterator<Item = (u64, u32)> {
        self.starts.range(
            from.max((start_of(prefix, 0), 0)),
            start_of(prefix, u8::MAX),
        )
    }

    pub(crate) fn bytes(&self) -> usize {
        // Blocks have about an eighth of spare room. The first posting of a term needs none.
        let (terms, posting) = (self.terms.ids().len(), size_of::<Posting>() * 9 / 8);
        self.terms.bytes()
            + self.starts.bytes()
            + self.documents.bytes
            + self.documents.others.bytes()
            + self.documents.singles.as_ref().map_or(0, Column::bytes)
            + self.postings.bytes()
            + (self.records - terms / 2) * posting
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.terms.release_some(count)
            && self.postings.release_some(count)
            && self.starts.release_some(count)
            && self.documents.release_some(count)
    }
}
