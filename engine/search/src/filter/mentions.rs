//! Tells the words of a text for which a query looks, for HIGHLIGHT, SUMMARIZE and `matched_terms`. The work for a word
//! does not grow with the terms of the query.

use std::hash::BuildHasher;

use hashbrown::HashTable;

use super::{Clause, Filter, Scope};
use crate::schema::{Field, Flag};
use crate::text::{Classes, Language, MIN_SOUNDED_BYTES, SOUND_MARK, STEM_MARK, Sieve, sound};

/// Verdicts are remembered after this many words. In a short text that would cost more than it saves.
const UNREMEMBERED_WORDS: usize = 128;
/// Most verdicts that are remembered.
const MAX_REMEMBERED: usize = 4096;
/// The work of finding a stem or a sound.
const DERIVATION_WORK: usize = 300;

/// The terms and patterns for text that are not negated.
#[derive(Default)]
pub(super) struct Wanted {
    /// Numbers of [`Filter::terms`].
    terms: HashTable<usize>,
    hasher: foldhash::fast::RandomState,
    patterns: Vec<WantedPattern>,
    has_stems: bool,
    has_sounds: bool,
}

struct WantedPattern {
    number: usize,
    sieve: Sieve,
}

impl Filter {
    /// Has to precede [`Mentions::new`].
    pub(crate) fn list_wanted(&mut self) {
        let Filter {
            root,
            terms,
            patterns,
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
                &Clause::Pattern(Scope { tags: None, .. }, number) => {
                    wanted.patterns.push(WantedPattern {
                        number,
                        sieve: patterns[number].pattern.sieve(),
                    })
                }
                _ => {}
            }
            false
        });
    }
}

/// Judges the words of one text.
pub(crate) struct Mentions<'a> {
    filter: &'a Filter,
    language: Language,
    /// False for the text of a field without PHONETIC.
    compares_sounds: bool,
    judged: usize,
    verdicts: foldhash::HashMap<Vec<u8>, bool>,
    /// Units of the budget so far.
    pub work: usize,
}

impl<'a> Mentions<'a> {
    pub(crate) fn new(filter: &'a Filter, language: Language) -> Self {
        Mentions {
            filter,
            language,
            compares_sounds: filter.wanted.has_sounds,
            judged: 0,
            verdicts: Default::default(),
            work: 0,
        }
    }

    pub(crate) fn in_field(mut self, field: &Field) -> Self {
        self.compares_sounds &= field.has(Flag::Phonetic);
        self
    }

    /// True if the query looks for this word.
    pub(crate) fn includes(&mut self, word: &[u8]) -> bool {
        self.work += 40 + word.len();
        if let Some(verdict) = self.verdicts.get(word) {
            return *verdict;
        }
        let verdict =
            self.is_term(word) || self.has_derived_term(word) || self.matches_pattern(word);
        self.judged += 1;
        if self.judged > UNREMEMBERED_WORDS && self.verdicts.len() < MAX_REMEMBERED {
            self.verdicts.insert(word.into(), verdict);
        }
        verdict
    }

    fn is_term(&self, text: &[u8]) -> bool {
        let Filter { terms, wanted, .. } = self.filter;
        let is_same = |number: &usize| terms[*number].text[..] == *text;
        wanted
            .terms
            .find(wanted.hasher.hash_one(text), is_same)
            .is_some()
    }

    fn has_derived_term(&mut self, word: &[u8]) -> bool {
        self.work += DERIVATION_WORK;
        self.filter.wanted.has_stems
            && self.is_term(&[&[STEM_MARK], &*self.language.stem(word)].concat())
            || self.compares_sounds
                && word.len() >= MIN_SOUNDED_BYTES
                && sound(word).is_some_and(|sound| self.is_term(&sound))
    }

    fn matches_pattern(&mut self, word: &[u8]) -> bool {
        let Filter {
            patterns, wanted, ..
        } = self.filter;
        if wanted.patterns.is_empty() {
            return false;
        }
        let classes = Classes::of(word);
        self.work += 10 * wanted.patterns.len();
        let mut possible = wanted
            .patterns
            .iter()
            .filter(|wanted| wanted.sieve.passes(classes.as_ref()));
        possible.any(|wanted| {
            let pattern = &patterns[wanted.number].pattern;
            self.work += pattern.cost(word);
            pattern.matches(word)
        })
    }
}
