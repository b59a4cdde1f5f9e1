//! An inverted index, for the tags of one field or for the words of all text fields.
//!
//! Each document keeps its **tokens**: the ids of its terms in their order. That list serves phrases, and tells a
//! write which postings to remove, so it needs no old value.
//!
//! Invariant: a term exists exactly while a document has it.

use data::defrag::Mover;
use data::ids::Column;
use data::table::size_class::size_class;

use super::postings::{DISTINCT_LABELS, Once, Posting, Postings, Reader};
use super::vocabulary::Vocabulary;

/// Positions between two values of one field, as in Redis.
const VALUE_GAP: u32 = 100;
/// Marks the start of a value. The other bits are its label: for text, the number of its field among the text fields.
const VALUE: u32 = 1 << 31;
/// Marks a stem or another [derived](crate::text::is_derived) term, which has the position of the word before it.
const STEM: u32 = 1 << 30;

/// The tokens of each document.
#[derive(Default)]
struct Tokens {
    /// For tags: the documents that have one value with one term, as most do. The others have zeros.
    singles: Option<Column<[u32; 2]>>,
    others: Column<Box<[u32]>>,
    /// Bytes of the allocations in `others`.
    allocated: usize,
}

impl Tokens {
    #[inline]
    fn get(&self, id: u32) -> &[u32] {
        match self.singles.as_ref().and_then(|singles| singles.get(id)) {
            Some(single) if single[0] != 0 => single,
            _ => self.others.get(id).map_or(&[], |tokens| tokens),
        }
    }

    fn set(&mut self, id: u32, tokens: &[u32]) {
        if let Some(singles) = &mut self.singles {
            singles.remove(id);
        }
        self.allocated -= size_class(size_of_val(&*self.others.remove(id)));
        match (&mut self.singles, tokens) {
            (_, []) => {}
            (Some(singles), &[value, term]) => *singles.at(id) = [value, term],
            _ => {
                self.allocated += size_class(size_of_val(tokens));
                *self.others.at(id) = tokens.into();
            }
        }
    }
}

/// A term at a place in a document.
#[derive(Clone, Copy)]
pub(crate) struct Occurrence {
    pub term: u32,
    pub label: u32,
    pub position: u32,
}

/// A place in the tokens of a document.
#[derive(Clone, Copy, Default)]
pub(crate) struct TokenCursor {
    token: usize,
    label: u32,
    position: u32,
}

impl TokenCursor {
    pub(crate) fn is_at_start(self) -> bool {
        self.token == 0
    }
}

pub(crate) struct Occurrences<'a> {
    tokens: &'a [u32],
    pub cursor: TokenCursor,
}

impl Iterator for Occurrences<'_> {
    type Item = Occurrence;

    #[inline(always)]
    fn next(&mut self) -> Option<Occurrence> {
        let cursor = &mut self.cursor;
        loop {
            let token = self.tokens.get(cursor.token)?;
            cursor.token += 1;
            if token & VALUE == 0 {
                cursor.position = cursor.position.saturating_add(u32::from(token & STEM == 0));
                return Some(Occurrence {
                    term: token & !STEM,
                    label: cursor.label,
                    position: cursor.position,
                });
            }
            if cursor.label == token ^ VALUE {
                cursor.position = cursor.position.saturating_add(VALUE_GAP);
            }
            cursor.label = token ^ VALUE;
        }
    }
}

#[inline]
fn occurrences(tokens: &[u32]) -> Occurrences<'_> {
    Occurrences {
        tokens,
        cursor: TokenCursor::default(),
    }
}

/// The terms of a document that is being indexed, and buffers for that.
#[derive(Default)]
pub(super) struct Draft {
    tokens: Vec<u32>,
    by_term: Vec<Occurrence>,
    /// The terms that the document no longer has.
    gone: Vec<u32>,
}

impl Draft {
    pub(super) fn begin_value(&mut self, label: u32) {
        self.tokens.push(VALUE | label);
    }

    pub(super) fn add(&mut self, term: u32) {
        assert!(term < STEM, "the terms of an index fit 30 bits");
        self.tokens.push(term);
    }

    /// Adds the stem of the last word, or another term that is derived from it.
    pub(super) fn add_stem(&mut self, stem: u32) {
        self.tokens.push(stem | STEM);
    }
}

/// What scores need to know about a document's text. Tags have none of it.
#[derive(Clone, Copy)]
pub(super) struct Weighting<'a> {
    /// The weight of each text field.
    pub weights: &'a [f32],
    pub length: u32,
}

#[derive(Default)]
pub(crate) struct Dictionary {
    pub terms: Vocabulary,
    pub postings: Column<Postings>,
    /// Bytes of the allocations in `postings`.
    posting_bytes: usize,
    /// Number of postings.
    pub records: usize,
    documents: Tokens,
    /// For a word: the id of its stem or else its own, plus one. 0 if that is not known.
    stems: Column<u32>,
}

impl Dictionary {
    pub(super) fn of_tags() -> Dictionary {
        let mut tags = Dictionary::default();
        tags.documents.singles = Some(Column::default());
        tags
    }

    /// The stem of a word, for which `stem` is called only once. Invariant: each document with the word has that
    /// stem, which thus exists as long as the word does.
    pub(super) fn cached_stem(
        &mut self,
        word: u32,
        stem: impl FnOnce(&mut Vocabulary) -> Option<u32>,
    ) -> Option<u32> {
        let cached = self.stems.at(word);
        if *cached == 0 {
            *cached = stem(&mut self.terms).unwrap_or(word) + 1;
        }
        Some(*cached - 1).filter(|stem| *stem != word)
    }

    /// Replaces the terms of a document, and empties `draft`. Returns the highest count of a term, unless nothing has changed.
    pub(super) fn set(
        &mut self,
        id: u32,
        draft: &mut Draft,
        weighting: Option<Weighting<'_>>,
    ) -> Option<f32> {
        let Draft {
            tokens,
            by_term,
            gone,
        } = draft;
        if self.documents.get(id) == tokens {
            tokens.clear();
            return None;
        }
        by_term.clear();
        by_term.extend(occurrences(tokens));
        by_term.sort_unstable_by_key(|word| u64::from(word.term) << 32 | u64::from(word.position));
        let mut highest = 0.0_f32;
        for same in by_term.chunk_by(|one, other| one.term == other.term) {
            let weight =
                |word: &Occurrence| weighting.map_or(1.0, |text| text.weights[word.label as usize]);
            let count = same.iter().map(weight).sum();
            let labels = same
                .iter()
                .fold(0, |bits, word| bits | 1 << word.label.min(DISTINCT_LABELS));
            let once = match (same, weighting) {
                (
                    &[
                        Occurrence {
                            label, position, ..
                        },
                    ],
                    Some(Weighting { length, .. }),
                ) => Posting::of_once(
                    id,
                    Once {
                        label,
                        position,
                        length,
                    },
                ),
                _ => None,
            };
            let posting = once.unwrap_or(Posting::counted(id, labels, count));
            self.change_postings(same[0].term, |postings| postings.put(posting));
            highest = highest.max(count);
        }
        let is_gone = |term: &u32| {
            by_term
                .binary_search_by_key(term, |word| word.term)
                .is_err()
        };
        gone.extend(self.occurrences(id).map(|word| word.term).filter(is_gone));
        gone.sort_unstable();
        gone.dedup();
        gone.drain(..)
            .for_each(|term| self.remove_posting(term, id));
        self.documents.set(id, tokens);
        tokens.clear();
        Some(highest)
    }

    #[inline]
    fn change_postings(&mut self, term: u32, change: impl FnOnce(&mut Postings)) {
        let postings = self.postings.at(term);
        self.records -= postings.len();
        self.posting_bytes -= postings.bytes();
        change(postings);
        self.records += postings.len();
        self.posting_bytes += postings.bytes();
    }

    fn remove_posting(&mut self, term: u32, id: u32) {
        if self.postings[term].len() > 1 {
            return self.change_postings(term, |postings| postings.remove(id));
        }
        let last = self.postings.remove(term);
        debug_assert!(matches!(last, Postings::One(only) if only.id == id));
        self.records -= 1;
        self.stems.remove(term);
        self.terms.remove(term);
    }

    /// About the number of a document's terms.
    #[inline]
    pub(crate) fn length(&self, id: u32) -> usize {
        self.documents.get(id).len()
    }

    /// The terms of a document in their order.
    #[inline]
    pub(crate) fn occurrences(&self, id: u32) -> impl Iterator<Item = Occurrence> {
        occurrences(self.documents.get(id))
    }

    /// The same from a place on. If the document has changed since, some of its present terms follow.
    #[inline]
    pub(crate) fn occurrences_from(&self, id: u32, cursor: TokenCursor) -> Occurrences<'_> {
        Occurrences {
            tokens: self.documents.get(id),
            cursor,
        }
    }

    /// The postings of a term, which may be gone.
    #[inline]
    pub(crate) fn reader(&self, term: u32) -> Reader<'_> {
        self.postings
            .get(term)
            .map_or(Reader::of_block(&[]), Postings::reader)
    }

    /// True if these words follow each other in one value of one of the `fields`.
    pub(crate) fn has_phrase(
        &self,
        id: u32,
        words: &[u32],
        fields: u128,
        work: &mut usize,
    ) -> bool {
        /// Number of tokens that vector instructions compare at once.
        const LANES: usize = 16;
        let tokens = self.documents.get(id);
        // Each search for the start of a value ends where the last one began, or many phrases outside the scope would take quadratic time.
        let mut searched = 0;
        let mut is_in_scope = |at: usize| {
            let unsearched = &tokens[std::mem::replace(&mut searched, at)..at];
            let start = unsearched.iter().rfind(|token| *token & VALUE != 0);
            start.is_some_and(|start| fields >> (start ^ VALUE) & 1 == 1)
        };
        let mut begins_at = |at: usize| {
            if tokens[at] != words[0] {
                return false;
            }
            *work += 2 * words.len();
            let mut following = tokens[at + 1..].iter().filter(|token| *token & STEM == 0);
            words[1..].iter().all(|word| following.next() == Some(word))
                && (fields == u128::MAX || is_in_scope(at))
        };
        let (runs, rest) = tokens.as_chunks::<LANES>();
        runs.iter().enumerate().any(|(number, run)| {
            run.iter()
                .fold(false, |has_word, token| has_word | (*token == words[0]))
                && (number * LANES..(number + 1) * LANES).any(&mut begins_at)
        }) || (tokens.len() - rest.len()..tokens.len()).any(begins_at)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.terms.bytes()
            + self.stems.bytes()
            + self.postings.bytes()
            + self.posting_bytes
            + self.documents.allocated
            + self.documents.others.bytes()
            + self.documents.singles.as_ref().map_or(0, Column::bytes)
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        let Tokens {
            singles, others, ..
        } = &mut self.documents;
        self.terms.release_some(count)
            && self.stems.release_some(count * 16)
            && self.postings.release_some(count)
            && others.release_some(count)
            && singles
                .as_mut()
                .is_none_or(|singles| singles.release_some(count * 16))
    }

    /// See [`Column::defrag`].
    pub(super) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        let Tokens {
            singles, others, ..
        } = &mut self.documents;
        self.terms.defrag(step, mover)
            | self.stems.defrag(step, mover, |_, _| ())
            | self.postings.defrag(step, mover, Postings::defrag)
            | others.defrag(step, mover, |tokens, mover| mover.slice(tokens))
            | singles
                .as_mut()
                .is_some_and(|singles| singles.defrag(step, mover, |_, _| ()))
    }
}

/// The tokens of a document with the texts of their terms, which may leave the dictionary.
#[derive(Default)]
pub(super) struct CopiedTokens {
    /// The length of a term's text takes the place of its id.
    tokens: Box<[u32]>,
    texts: Box<[u8]>,
}

impl CopiedTokens {
    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.tokens) + self.texts.len()
    }
}

impl Dictionary {
    pub(super) fn copy_tokens(&self, id: u32) -> CopiedTokens {
        let mut tokens = Box::<[u32]>::from(self.documents.get(id));
        let mut texts = Vec::new();
        for token in tokens.iter_mut().filter(|token| **token & VALUE == 0) {
            let text = self.terms.get(*token & !STEM);
            texts.extend_from_slice(text);
            *token = *token & STEM | text.len() as u32;
        }
        CopiedTokens {
            tokens,
            texts: texts.into(),
        }
    }

    /// Enters the terms of a copy, and adds them to `draft`. It ends at the first value whose label is not below `labels`: FT.ALTER has
    /// added that field later. Returns the number of entries that this has taken.
    pub(super) fn draft_copy(
        &mut self,
        copy: &CopiedTokens,
        labels: u32,
        used: &super::UsedParts,
        draft: &mut Draft,
    ) -> usize {
        let mut texts = &copy.texts[..];
        let mut entries = copy.tokens.len();
        for &token in &copy.tokens {
            if token & VALUE != 0 {
                if token ^ VALUE >= labels {
                    break;
                }
                draft.begin_value(token ^ VALUE);
                continue;
            }
            let text = texts
                .split_off(..(token & !STEM) as usize)
                .expect("each token has its text");
            if token & STEM != 0 {
                draft.add_stem(self.terms.enter_stem(text));
                continue;
            }
            let term = self.terms.enter(text);
            draft.add(term);
            if used.suffixes {
                entries += self.terms.add_suffixes(term);
            }
        }
        entries
    }
}
