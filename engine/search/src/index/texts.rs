//! The words of all text fields, and the figures of each document that scores need.

use std::hash::BuildHasher;

use data::defrag::Mover;
use data::ids::Column;

use super::contents::{POSTING_WORK, Scratch};
use super::dictionary::{Dictionary, Weighting};
use super::extract::{Encoding, Extract};
use super::postings::{DISTINCT_LABELS, rounded_count};
use super::vocabulary::Vocabulary;
use crate::error::{Result, unsupported};
use crate::schema::{Definition, Field, Flag};
use crate::text::{
    Language, MIN_SOUNDED_BYTES, MIN_STEMMED_BYTES, STEM_MARK, UNSPLIT, has_chinese, normalize,
    set_chinese_apart, sound, words,
};

/// What is rarely needed about the text of a document.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[repr(C, packed(4))]
struct TextFacts {
    highest_count: f32,
    /// A hash of all texts.
    fingerprint: u64,
}

#[derive(Default)]
pub(crate) struct Texts {
    pub words: Dictionary,
    facts: Column<TextFacts>,
    /// Numbers of words, each multiplied by the weight of its field.
    lengths: Column<u32>,
    pub total_length: u64,
    /// The number of each text field among all fields. Its index here is its **label**.
    fields: Vec<usize>,
    /// By label.
    weights: Vec<f32>,
    /// By label: the count of a word that occurs once.
    pub single_counts: [f64; DISTINCT_LABELS as usize + 1],
    /// True if the stem of a word depends on its field or on its document.
    have_stems_that_vary: bool,
    hasher: foldhash::quality::RandomState,
}

impl Texts {
    pub(super) fn add_field(&mut self, definition: &Definition, number: usize, weight: f32) {
        if let Some(count) = self.single_counts.get_mut(self.fields.len()) {
            *count = rounded_count(weight);
        }
        self.fields.push(number);
        self.weights.push(weight);
        self.have_stems_that_vary |=
            definition.fields[number].has(Flag::NoStem) || definition.language_field.is_some();
    }

    #[inline]
    pub(crate) fn length(&self, id: u32) -> u32 {
        self.lengths.get(id).copied().unwrap_or(0)
    }

    /// The count of a document's most frequent word.
    pub(crate) fn highest_count(&self, id: u32) -> f32 {
        self.facts.get(id).map_or(0.0, |facts| facts.highest_count)
    }

    pub(super) fn put(
        &mut self,
        id: u32,
        definition: &Definition,
        extract: &Extract,
        scratch: &mut Scratch,
    ) {
        let texts = extract.pieces.iter().filter(|piece| {
            definition.fields[piece.field].is_text() && piece.encoding != Encoding::Missing
        });
        if texts.clone().next().is_none() {
            return self.remove(id, scratch);
        }
        let fingerprint = texts
            .clone()
            .fold(extract.language.number() as u64, |hash, piece| {
                self.hasher.hash_one((
                    hash,
                    extract.last_synonym,
                    piece.field,
                    extract.bytes_of(piece),
                ))
            });
        if self.facts.at(id).fingerprint == fingerprint {
            return;
        }
        let mut length = 0.0;
        for piece in texts {
            let field = &definition.fields[piece.field];
            let label = self
                .fields
                .binary_search(&piece.field)
                .expect("the field was added");
            let text = extract.bytes_of(piece);
            let spaced = extract
                .language
                .is_chinese()
                .then(|| set_chinese_apart(text));
            let text = spaced.as_deref().unwrap_or(text);
            let derives_more = field.has(Flag::Phonetic)
                || extract.last_synonym.is_some()
                || extract.language.is_chinese();
            scratch.draft.begin_value(label as u32);
            if text.is_empty() && field.has(Flag::IndexEmpty) {
                scratch.draft.add(self.words.terms.enter(b""));
            }
            for word in words(text) {
                normalize(&text[word], &mut scratch.term);
                if !definition.is_stop_word(&scratch.term) {
                    self.add_word(field, extract.language, scratch);
                    if derives_more {
                        self.add_derived(definition, field, extract, scratch);
                    }
                    length += self.weights[label];
                }
            }
        }
        let length = f32::ceil(length) as u32;
        let weighting = Weighting {
            weights: &self.weights,
            length,
        };
        let facts = self.facts.at(id);
        facts.fingerprint = fingerprint;
        scratch.work += POSTING_WORK * self.words.length(id);
        if let Some(count) = self.words.set(id, &mut scratch.draft, Some(weighting)) {
            facts.highest_count = count;
        }
        self.total_length -= u64::from(self.lengths.remove(id));
        if length > 0 {
            self.total_length += u64::from(length);
            *self.lengths.at(id) = length;
        }
    }

    /// Adds the term in `scratch` to its draft, with the stem.
    fn add_word(&mut self, field: &Field, language: Language, scratch: &mut Scratch) {
        let word = scratch.add_term(&mut self.words, field);
        let text = &scratch.term[..];
        if text.len() < MIN_STEMMED_BYTES || field.has(Flag::NoStem) {
            return;
        }
        let enter_stem = |terms: &mut Vocabulary| {
            let stem = language.stem(text);
            (*stem != *text).then(|| terms.enter_stem(&[&[STEM_MARK], &*stem].concat()))
        };
        let stem = match self.have_stems_that_vary {
            true => enter_stem(&mut self.words.terms),
            false => self.words.cached_stem(word, enter_stem),
        };
        if let Some(stem) = stem {
            scratch.draft.add_stem(stem);
            scratch.work += POSTING_WORK;
        }
    }

    /// Adds the terms besides the stem that follow from the word in `scratch`.
    fn add_derived(
        &mut self,
        definition: &Definition,
        field: &Field,
        extract: &Extract,
        scratch: &mut Scratch,
    ) {
        let word = &scratch.term[..];
        let mut add = |term: &[u8]| {
            scratch.draft.add_stem(self.words.terms.enter_stem(term));
            scratch.work += 2 * POSTING_WORK;
        };
        if field.has(Flag::Phonetic)
            && word.len() >= MIN_SOUNDED_BYTES
            && let Some(sound) = sound(word)
        {
            add(&sound);
        }
        for late in definition.synonyms.late_ones_of(word) {
            // The definition may be newer than the write.
            if Some(late) <= extract.last_synonym {
                add(&late.term());
            }
        }
        if extract.language.is_chinese() && has_chinese(word) {
            add(UNSPLIT);
        }
    }

    /// Fails if a document has Chinese text.
    pub(crate) fn check_split(&self) -> Result {
        match self.words.terms.find(UNSPLIT) {
            Some(_) => Err(unsupported(
                "A search for Chinese words in documents whose LANGUAGE_FIELD is chinese",
            )),
            None => Ok(()),
        }
    }

    pub(super) fn remove(&mut self, id: u32, scratch: &mut Scratch) {
        scratch.work += POSTING_WORK * self.words.length(id);
        self.words.set(id, &mut scratch.draft, None);
        self.total_length -= u64::from(self.lengths.remove(id));
        self.facts.remove(id);
    }

    pub(super) fn bytes(&self) -> usize {
        self.words.bytes() + self.facts.bytes() + self.lengths.bytes()
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.words.release_some(count)
            && self.facts.release_some(count * 16)
            && self.lengths.release_some(count * 16)
    }

    /// See [`Column::defrag`].
    pub(super) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        self.words.defrag(step, mover)
            | self.facts.defrag(step, mover, |_, _| ())
            | self.lengths.defrag(step, mover, |_, _| ())
    }
}

/// The text of a [former document](super::FormerDocument).
pub(super) struct CopiedText {
    pub words: super::dictionary::CopiedTokens,
    length: u32,
    highest_count: f32,
}

impl Texts {
    /// A copy without the words. Scores need these counts even if a query has no words.
    pub(super) fn copy_counts(&self, id: u32) -> CopiedText {
        CopiedText {
            words: Default::default(),
            length: self.length(id),
            highest_count: self.highest_count(id),
        }
    }

    pub(super) fn enter_copy(
        &mut self,
        id: u32,
        copy: &CopiedText,
        used: &super::UsedParts,
        scratch: &mut Scratch,
    ) {
        if copy.length > 0 {
            *self.lengths.at(id) = copy.length;
            self.facts.at(id).highest_count = copy.highest_count;
        }
        if used.words {
            let labels = self.weights.len() as u32;
            scratch.work += POSTING_WORK
                * self
                    .words
                    .draft_copy(&copy.words, labels, used, &mut scratch.draft);
            let weighting = Weighting {
                weights: &self.weights,
                length: copy.length,
            };
            self.words.set(id, &mut scratch.draft, Some(weighting));
        }
    }
}
