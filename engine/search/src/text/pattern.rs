//! Patterns that stand for many words or tags.

use data::typos::Typos;

use crate::error::{Result, error};

/// Longest part after a star that has `?` or a backslash, in bytes. It is tried at each place of a word.
const MAX_TRIED_BYTES: usize = 256;

#[derive(Clone, Debug)]
pub(crate) enum Pattern {
    Prefix(Vec<u8>),
    Suffix(Vec<u8>),
    Infix(Vec<u8>),
    /// With `*` and `?`, which a backslash escapes.
    Wildcard(Vec<u8>),
    Fuzzy(Typos),
}

impl Pattern {
    /// A wildcard pattern whose comparison takes nearly linear time.
    pub(crate) fn wildcard(mut text: Vec<u8>) -> Result<Pattern> {
        let mut is_escaped = false;
        let mut since_star = None;
        let mut is_plain = true;
        let mut is_too_long = false;
        text.retain(|byte| {
            if *byte == b'*' && !is_escaped {
                is_plain = true;
                return since_star.replace(0) != Some(0);
            }
            is_escaped = *byte == b'\\' && !is_escaped;
            is_plain &= !is_special(byte);
            since_star = since_star.map(|bytes| bytes + 1);
            is_too_long |= !is_plain && since_star > Some(MAX_TRIED_BYTES);
            true
        });
        if is_too_long {
            return Err(error!(
                "ERR A part of a pattern that follows `*` and has `?` or a backslash may have {MAX_TRIED_BYTES} bytes"
            ));
        }
        Ok(Pattern::Wildcard(text))
    }

    pub(crate) fn text(&self) -> &[u8] {
        match self {
            Pattern::Prefix(text)
            | Pattern::Suffix(text)
            | Pattern::Infix(text)
            | Pattern::Wildcard(text) => text,
            Pattern::Fuzzy(typos) => typos.word(),
        }
    }

    /// No match has fewer bytes.
    pub(crate) fn min_bytes(&self) -> usize {
        match self {
            // Each byte may have a star and a backslash before it.
            Pattern::Wildcard(text) => text.len() / 3,
            // In invalid UTF-8, a character has up to eight bytes.
            Pattern::Fuzzy(typos) => typos.word().len().saturating_sub(8 * typos.allowed()),
            _ => self.text().len(),
        }
    }

    /// The bytes with which all matches begin.
    pub(crate) fn prefix(&self) -> &[u8] {
        match self {
            Pattern::Prefix(text) => text,
            Pattern::Wildcard(text) => text.split(is_special).next().unwrap_or_default(),
            Pattern::Suffix(_) | Pattern::Infix(_) | Pattern::Fuzzy(_) => b"",
        }
    }

    /// The longest text that all matches contain.
    pub(crate) fn longest_text(&self) -> &[u8] {
        match self {
            Pattern::Prefix(text) | Pattern::Suffix(text) | Pattern::Infix(text) => text,
            Pattern::Wildcard(text) => {
                let parts = text.split(is_special);
                parts.max_by_key(|part| part.len()).unwrap_or_default()
            }
            Pattern::Fuzzy(_) => b"",
        }
    }

    /// The usual work of [`Pattern::matches`].
    pub(crate) fn cost(&self, word: &[u8]) -> usize {
        match self {
            Pattern::Prefix(_) | Pattern::Suffix(_) => 25 + word.len() / 16,
            Pattern::Infix(_) => 25 + 3 * word.len(),
            Pattern::Wildcard(text) => 25 + text.len().clamp(3, MAX_TRIED_BYTES) * word.len(),
            Pattern::Fuzzy(typos) => word.len().max(20) * 3_usize.pow(typos.allowed() as u32),
        }
    }

    pub(crate) fn matches(&self, word: &[u8]) -> bool {
        match self {
            _ if word.len() < self.min_bytes() => false,
            Pattern::Prefix(text) => word.starts_with(text),
            Pattern::Suffix(text) => word.ends_with(text),
            Pattern::Infix(text) => memchr::memmem::find(word, text).is_some(),
            Pattern::Wildcard(text) => matches_wildcard(text, word),
            Pattern::Fuzzy(typos) => typos.in_word(word).is_some(),
        }
    }
}

fn is_special(byte: &u8) -> bool {
    matches!(byte, b'*' | b'?' | b'\\')
}

fn after_character(text: &[u8]) -> &[u8] {
    &text[1 + text[1..]
        .iter()
        .take_while(|byte| **byte & 0xc0 == 0x80)
        .count()..]
}

fn matches_wildcard(mut pattern: &[u8], mut word: &[u8]) -> bool {
    // After a mismatch, only the last star has to take one more character.
    let mut last_star = None;
    while let [first, others @ ..] = word {
        (pattern, word) = match (pattern, &mut last_star) {
            ([b'*', rest @ ..], _) => match rest.iter().position(is_special) {
                None => return word.ends_with(rest),
                Some(len) if rest[len] == b'*' => match memchr::memmem::find(word, &rest[..len]) {
                    Some(at) => (&rest[len..], &word[at + len..]),
                    None => return false,
                },
                Some(_) => *last_star.insert((rest, word)),
            },
            ([b'?', rest @ ..], _) => (rest, after_character(word)),
            ([b'\\', byte, rest @ ..], _) if byte == first => (rest, others),
            ([byte, rest @ ..], _) if byte == first && *byte != b'\\' => (rest, others),
            (_, Some(star)) => {
                star.1 = after_character(star.1);
                *star
            }
            (_, None) => return false,
        };
    }
    pattern.iter().all(|byte| *byte == b'*')
}

#[cfg(test)]
mod tests {
    use data::random::Random;

    use super::*;

    fn matches_slowly(pattern: &[char], word: &[char]) -> bool {
        match (pattern, word) {
            ([], _) => word.is_empty(),
            (['*', rest @ ..], _) => (0..=word.len()).any(|at| matches_slowly(rest, &word[at..])),
            (['\\'], _) | (_, []) => false,
            (['?', rest @ ..], [_, others @ ..]) => matches_slowly(rest, others),
            (['\\', own, rest @ ..] | [own, rest @ ..], [first, others @ ..]) => {
                own == first && matches_slowly(rest, others)
            }
        }
    }

    #[test]
    fn shortcuts_change_no_verdict() {
        let mut random = Random::new(1);
        for _ in 0..30_000 {
            let [text, word] = [8, 5].map(|kinds| {
                Vec::from_iter((0..random.below(7)).map(|_| {
                    ['a', 'a', 'b', 'é', '*', '*', '?', '\\'][random.below(kinds) as usize]
                }))
            });
            let expected = matches_slowly(&text, &word);
            let [text, word] = [text, word].map(|letters| String::from_iter(letters).into_bytes());
            let accepts = |pattern: Pattern| pattern.matches(&word);
            assert_eq!(
                accepts(Pattern::wildcard(text.clone()).unwrap()),
                expected,
                "{text:?} {word:?}"
            );
            let typos = Typos::new(text, 2);
            assert_eq!(
                typos.in_word(&word).is_some(),
                accepts(Pattern::Fuzzy(typos))
            );
        }
    }
}
