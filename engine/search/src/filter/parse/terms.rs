//! Words, phrases, tags, and patterns for them.

use data::typos::Typos;

use super::{Parsed, Parser, all_of, any_of};
use crate::error::{Result, error};
use crate::filter::{Clause, Proximity, Scope, Term, TermPattern};
use crate::schema::{Field, Flag, Kind};
use crate::text::{
    Pattern, STEM_MARK, fold_case, folded, normalize, quoted, unescape, word_end, words,
};

/// Each pattern may have to be compared with a whole dictionary.
const MAX_PATTERNS: usize = 256;
const NO_EMPTY: &str =
    "Use `INDEXEMPTY` in field creation in order to index and query for empty strings";

impl<'a> Parser<'a> {
    fn text_scope(&self) -> Scope {
        Scope {
            tags: None,
            fields: self.fields,
        }
    }

    fn text_fields(&self) -> impl Iterator<Item = &Field> {
        self.reading
            .definition
            .text_fields()
            .enumerate()
            .filter(|(label, _)| self.fields >> label & 1 == 1)
            .map(|(_, field)| field)
    }

    fn terms(&mut self, scope: Scope, texts: impl IntoIterator<Item = Vec<u8>>) -> Result<Clause> {
        let first = self.filter.terms.len();
        self.filter.terms.extend(texts.into_iter().map(|text| Term {
            tags: scope.tags,
            text,
        }));
        self.count_clause()?;
        Ok(Clause::Terms(
            scope,
            (first..self.filter.terms.len()).collect(),
        ))
    }

    fn pattern(&mut self, scope: Scope, pattern: Pattern) -> Result<Clause> {
        if self.filter.patterns.len() == MAX_PATTERNS {
            return Err(error!(
                "ERR A query may have {MAX_PATTERNS} prefixes and other patterns"
            ));
        }
        let has_suffixes = match scope.tags {
            Some(field) => self.reading.definition.fields[field].has(Flag::SuffixTrie),
            None => self.text_fields().all(|field| field.has(Flag::SuffixTrie)),
        };
        self.filter.patterns.push(TermPattern {
            tags: scope.tags,
            pattern,
            has_suffixes,
        });
        Ok(Clause::Pattern(scope, self.filter.patterns.len() - 1))
    }

    /// A term with a star before it, after it, or both.
    fn affix(
        &mut self,
        scope: Scope,
        text: Vec<u8>,
        is_before: bool,
        is_after: bool,
    ) -> Result<Clause> {
        match (is_before, is_after) {
            _ if text.len() < self.reading.min_prefix => Ok(Clause::Nothing),
            (false, _) => self.pattern(scope, Pattern::Prefix(text)),
            (true, false) => self.pattern(scope, Pattern::Suffix(text)),
            (true, true) => self.pattern(scope, Pattern::Infix(text)),
        }
    }

    /// Takes a text in quotes, if one follows.
    fn quoted(&mut self) -> Option<&'a [u8]> {
        let quotes: &[u8] = if self.reading.dialect == 1 {
            b"\""
        } else {
            b"\"'"
        };
        self.rest().first().filter(|it| quotes.contains(it))?;
        quoted(self.rest()).inspect(|text| self.at += text.len() + 2)
    }

    /// Takes `w'..'`, if that follows.
    fn wildcard(&mut self) -> Result<Option<&'a [u8]>> {
        let Some(text) = self
            .rest()
            .strip_prefix(b"w")
            .filter(|it| it.starts_with(b"'"))
            .and_then(quoted)
        else {
            return Ok(None);
        };
        self.at += text.len() + 3;
        text.strip_prefix(b"$")
            .map_or(Ok(text), |name| self.reading.parameter(name))
            .map(Some)
    }

    fn normal_word(&mut self) -> Result<Vec<u8>> {
        let mut term = Vec::new();
        normalize(
            if self.take_adjacent("$") {
                self.parameter()?
            } else {
                self.word()?
            },
            &mut term,
        );
        Ok(term)
    }

    pub(super) fn text_clause(&mut self) -> Parsed {
        let scope = self.text_scope();
        if let Some(text) = self.wildcard()? {
            return self
                .pattern(scope, Pattern::Wildcard(folded(text)))
                .map(Some);
        }
        if let edits @ 1..=3 = self.rest().iter().take_while(|it| **it == b'%').count() {
            self.at += edits;
            let word = self.normal_word()?;
            self.expect(&"%%%"[..edits])?;
            return self
                .pattern(scope, Pattern::Fuzzy(Typos::new(word, edits)))
                .map(Some);
        }
        let has_star = self.take_adjacent("*");
        let word = match self.quoted() {
            Some(text) if !has_star && !self.rest().starts_with(b"*") => return self.phrase(text),
            Some(text) => {
                let mut word = Vec::new();
                normalize(text, &mut word);
                word
            }
            None if has_star
                && word_end(self.text, self.at) == self.at
                && !self.rest().starts_with(b"$") =>
            {
                return Ok(Some(Clause::All));
            }
            None => self.normal_word()?,
        };
        let ends_with_star = self.take_adjacent("*");
        if has_star || ends_with_star {
            return self.affix(scope, word, has_star, ends_with_star).map(Some);
        }
        let mut all = Vec::from_iter(self.expanded(word)?);
        while self.reading.dialect == 1
            && self.peek().is_some()
            && let end = word_end(self.text, self.at)
            && end > self.at
            && self.text.get(end) != Some(&b'*')
        {
            let word = self.normal_word()?;
            all.extend(self.expanded(word)?);
        }
        Ok(all_of(all, self.reading.proximity))
    }

    fn is_left_out(&self, word: &[u8]) -> bool {
        !self.reading.keeps_stop_words && self.reading.definition.is_stop_word(word)
    }

    /// A word with its stem and its synonyms.
    fn expanded(&mut self, word: Vec<u8>) -> Parsed {
        if word.is_empty() {
            return self.phrase(b"");
        }
        if self.is_left_out(&word) {
            return Ok(None);
        }
        let (mut others, synonyms) = (Vec::new(), &self.reading.definition.synonyms);
        if !self.reading.is_verbatim {
            if self.reading.adds_stems && self.text_fields().any(|field| !field.has(Flag::NoStem)) {
                let stem = self.reading.language.stem(&word);
                others.extend([[&[STEM_MARK], &*stem].concat(), stem.to_vec()]);
            }
            others.extend(synonyms.of_word(&word).into_iter().map(Vec::from));
        }
        others.retain(|it| *it != word);
        self.terms(self.text_scope(), [word].into_iter().chain(others))
            .map(Some)
    }

    fn phrase(&mut self, text: &[u8]) -> Parsed {
        if text.is_empty() {
            self.text_fields()
                .find(|it| it.has(Flag::IndexEmpty))
                .ok_or(NO_EMPTY)?;
            return self.terms(self.text_scope(), [Vec::new()]).map(Some);
        }
        let mut all = Vec::new();
        for place in words(text) {
            let mut word = Vec::new();
            normalize(&text[place], &mut word);
            if !self.reading.definition.is_stop_word(&word) {
                all.push(self.terms(self.text_scope(), [word])?);
            }
        }
        // A phrase without words finds nothing. Leaving it out would widen a filter.
        Ok(Some(
            all_of(
                all,
                Some(Proximity {
                    slop: 0,
                    is_ordered: true,
                }),
            )
            .unwrap_or_default(),
        ))
    }

    /// Parses what follows `{`. Without a field it only checks the syntax.
    pub(super) fn tags(&mut self, field: Option<usize>) -> Result<Clause> {
        let (scope, mut all) = (
            Scope {
                tags: field,
                fields: u128::MAX,
            },
            Vec::new(),
        );
        while all.is_empty() || self.take("|") {
            all.push(self.tag(scope)?);
        }
        self.expect("}")?;
        Ok(field.and(any_of(all)).unwrap_or_default())
    }

    fn tag(&mut self, scope: Scope) -> Result<Clause> {
        let field = scope.tags.map(|it| &self.reading.definition.fields[it]);
        let keeps_case = field.is_some_and(|it| {
            matches!(
                it.kind,
                Kind::Tag {
                    keeps_case: true,
                    ..
                }
            )
        });
        self.skip_blanks();
        if let Some(text) = self.wildcard()? {
            return self.pattern(
                scope,
                Pattern::Wildcard(if keeps_case {
                    text.into()
                } else {
                    folded(text)
                }),
            );
        }
        self.skip_ignored_quote();
        let (has_star, mut tag) = (self.take_adjacent("*"), Vec::new());
        match self.quoted() {
            Some(text) => unescape(text, &mut tag),
            None if self.take_adjacent("$") => unescape(self.parameter()?, &mut tag),
            None => unescape(self.plain_tag()?, &mut tag),
        }
        if !keeps_case {
            fold_case(&mut tag);
        }
        self.skip_ignored_quote();
        let stars = (has_star, self.take_adjacent("*"));
        self.skip_ignored_quote();
        match stars {
            (false, false)
                if tag.is_empty() && field.is_some_and(|it| !it.has(Flag::IndexEmpty)) =>
            {
                Err(NO_EMPTY.into())
            }
            (false, false) => self.terms(scope, [tag]),
            (_, ends_with_star) => self.affix(scope, tag, has_star, ends_with_star),
        }
    }

    /// In dialect 1, single quotes around a tag mean nothing, so `|` and `*` work within them.
    fn skip_ignored_quote(&mut self) {
        while self.reading.dialect == 1 && self.rest().trim_ascii_start().starts_with(b"'") {
            self.take("'");
            self.skip_blanks();
        }
    }

    /// A tag without quotes. Unlike Redis, it takes punctuation without a meaning here literally.
    fn plain_tag(&mut self) -> Result<&'a [u8]> {
        let (mut at, mut end) = (self.at, self.at);
        while let Some(byte) = self.text.get(at).filter(|it| !b"{}|*\"".contains(it)) {
            at = self.text.len().min(at + 1 + usize::from(*byte == b'\\'));
            let is_ignored_quote = *byte == b'\'' && self.reading.dialect == 1;
            if !byte.is_ascii_whitespace() && !is_ignored_quote {
                end = at;
            }
        }
        self.cut(end)
    }
}
