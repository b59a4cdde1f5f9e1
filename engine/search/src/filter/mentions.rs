//! Tells the words of a text for which a query looks, for HIGHLIGHT, SUMMARIZE and `matched_terms`. The work for a word
//! does not grow with the terms of the query.

use std::collections::BTreeSet;
use std::collections::hash_map::Entry;
use std::hash::BuildHasher;

use hashbrown::HashTable;

use super::{Clause, Filter, Scope};
use crate::Budget;
use crate::expression::Value;
use crate::index::{Contents, TokenCursor};
use crate::schema::{Field, Flag};
use crate::text::{Language, MIN_SOUNDED_BYTES, SOUND_MARK, STEM_MARK, is_derived, sound};

/// Verdicts are remembered after this many words. In a short text that would cost more than it saves.
const UNREMEMBERED_WORDS: usize = 128;
/// Most verdicts that are remembered.
const MAX_REMEMBERED: usize = 4096;
/// The work of looking a word up, besides a unit for each byte.
const LOOKUP_WORK: usize = 40;
/// The work of adding a word to the matched terms.
const LISTING_WORK: usize = 200;
/// The work of finding a stem or a sound.
const DERIVATION_WORK: usize = 300;

/// The terms and patterns for text that are not negated.
#[derive(Default)]
pub(super) struct Wanted {
    /// Numbers of [`Filter::terms`].
    terms: HashTable<usize>,
    hasher: foldhash::fast::RandomState,
    /// Numbers of [`Filter::patterns`].
    patterns: Vec<usize>,
    has_stems: bool,
    has_sounds: bool,
}

impl Filter {
    /// Has to precede [`Mentions::new`] and [`MatchedTerms::advance`].
    pub(crate) fn list_wanted(&mut self) {
        let Filter {
            root,
            terms,
            wanted,
            ..
        } = self;
        let hash = |number: &usize| wanted.hasher.hash_one(&terms[*number].text[..]);
        wanted.terms.reserve(terms.len(), hash);
        root.any_wanted(&mut |clause| {
            match clause {
                Clause::Terms(Scope { tags: None, .. }, numbers) => {
                    for number in numbers.clone() {
                        let text = &terms[number].text;
                        wanted.has_stems |= text.first() == Some(&STEM_MARK);
                        wanted.has_sounds |= text.first() == Some(&SOUND_MARK);
                        wanted
                            .terms
                            .entry(hash(&number), |other| terms[*other].text == *text, hash)
                            .or_insert(number);
                    }
                }
                &Clause::Pattern(Scope { tags: None, .. }, number) => wanted.patterns.push(number),
                _ => {}
            }
            false
        });
    }

    fn wants_term(&self, text: &[u8]) -> bool {
        let Filter { terms, wanted, .. } = self;
        let is_same = |number: &usize| terms[*number].text[..] == *text;
        wanted
            .terms
            .find(wanted.hasher.hash_one(text), is_same)
            .is_some()
    }

    /// Tells whether a wanted pattern after the `tried` ones matches a word. None if the budget is spent first.
    fn try_patterns(&self, word: &[u8], tried: &mut usize, budget: &mut Budget) -> Option<bool> {
        for number in &self.wanted.patterns[*tried..] {
            *tried += 1;
            let pattern = &self.patterns[*number].pattern;
            budget.spend(pattern.cost(word));
            if pattern.matches(word) {
                return Some(true);
            }
            if budget.is_spent() {
                return None;
            }
        }
        Some(false)
    }
}

/// Judges the words of one text.
pub(crate) struct Mentions<'a> {
    filter: &'a Filter,
    language: Language,
    /// False for the text of a field with NOSTEM.
    compares_stems: bool,
    /// False for the text of a field without PHONETIC.
    compares_sounds: bool,
    judged: usize,
    verdicts: foldhash::HashMap<Vec<u8>, bool>,
    /// Units of the budget so far.
    pub work: usize,
}

impl<'a> Mentions<'a> {
    pub(crate) fn new(filter: &'a Filter, language: Language, field: &Field) -> Self {
        Mentions {
            filter,
            language,
            compares_stems: filter.wanted.has_stems && !field.has(Flag::NoStem),
            compares_sounds: filter.wanted.has_sounds && field.has(Flag::Phonetic),
            judged: 0,
            verdicts: Default::default(),
            work: 0,
        }
    }

    /// True if the query looks for this word.
    pub(crate) fn includes(&mut self, word: &[u8]) -> bool {
        self.work += LOOKUP_WORK + word.len();
        if let Some(verdict) = self.verdicts.get(word) {
            return *verdict;
        }
        let verdict = self.filter.wants_term(word)
            || self.has_derived_term(word)
            || self.matches_pattern(word);
        self.judged += 1;
        if self.judged > UNREMEMBERED_WORDS && self.verdicts.len() < MAX_REMEMBERED {
            self.verdicts.insert(word.into(), verdict);
        }
        verdict
    }

    fn has_derived_term(&mut self, word: &[u8]) -> bool {
        self.work += DERIVATION_WORK;
        self.compares_stems
            && self
                .filter
                .wants_term(&[&[STEM_MARK], &*self.language.stem(word)].concat())
            || self.compares_sounds
                && word.len() >= MIN_SOUNDED_BYTES
                && sound(word).is_some_and(|sound| self.filter.wants_term(&sound))
    }

    fn matches_pattern(&mut self, word: &[u8]) -> bool {
        let budget = &mut Budget::new(usize::MAX);
        let verdict = self.filter.try_patterns(word, &mut 0, budget);
        self.work += usize::MAX - budget.left();
        verdict == Some(true)
    }
}

/// The progress of `matched_terms` in one document. It takes stems and sounds from the index, which has only those that a
/// word's field and language give it.
#[derive(Default)]
pub(crate) struct MatchedTerms {
    /// The revision of the document, which no other document has.
    revision: u64,
    cursor: TokenCursor,
    /// Number of the patterns that the word at the cursor has failed.
    tried: usize,
    /// The word from which the next derived terms follow.
    word: u32,
    /// By the ids of terms.
    verdicts: foldhash::HashMap<u32, bool>,
    found: BTreeSet<Vec<u8>>,
}

impl MatchedTerms {
    /// Returns the list, or None if the budget is spent first. For another or a changed document it begins anew.
    pub(crate) fn advance(
        &mut self,
        filter: &Filter,
        contents: &Contents,
        id: u32,
        budget: &mut Budget,
    ) -> Option<Value> {
        let revision = contents.documents.facts[id].revision;
        if self.revision != revision {
            *self = MatchedTerms {
                revision,
                ..MatchedTerms::default()
            };
        }
        let words = &contents.texts.words;
        let mut occurrences = words.occurrences_from(id, self.cursor);
        while let Some(occurrence) = occurrences.next() {
            let text = words.terms.get(occurrence.term);
            budget.spend(LOOKUP_WORK + text.len());
            if !is_derived(text) {
                self.word = occurrence.term;
            }
            let is_wanted = match self.verdicts.entry(occurrence.term) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(new) => *new.insert(
                    filter.wants_term(text)
                        || !is_derived(text)
                            && filter.try_patterns(text, &mut self.tried, budget)?,
                ),
            };
            if is_wanted {
                budget.spend(LISTING_WORK);
                self.found.insert(words.terms.get(self.word).into());
            }
            self.tried = 0;
            self.cursor = occurrences.cursor;
            if budget.is_spent() {
                return None;
            }
        }
        let found = std::mem::take(self).found;
        Some(Value::List(found.into_iter().map(Value::Text).collect()))
    }
}
