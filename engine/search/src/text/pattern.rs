//! Patterns that stand for many words or tags.

use data::typos::Typos;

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
    /// The bytes with which all matches begin.
    pub(crate) fn prefix(&self) -> &[u8] {
        match self {
            Pattern::Prefix(text) => text,
            Pattern::Wildcard(text) => text
                .split(|byte| b"*?\\".contains(byte))
                .next()
                .unwrap_or_default(),
            Pattern::Suffix(_) | Pattern::Infix(_) | Pattern::Fuzzy(_) => b"",
        }
    }

    /// The longest text that all matches contain.
    pub(crate) fn longest_text(&self) -> &[u8] {
        match self {
            Pattern::Prefix(text) | Pattern::Suffix(text) | Pattern::Infix(text) => text,
            Pattern::Wildcard(text) => {
                let parts = text.split(|byte| b"*?\\".contains(byte));
                parts.max_by_key(|part| part.len()).unwrap_or_default()
            }
            Pattern::Fuzzy(_) => b"",
        }
    }

    /// The usual work of [`Pattern::matches`].
    pub(crate) fn cost(&self, word: &[u8]) -> usize {
        match self {
            Pattern::Prefix(_) | Pattern::Suffix(_) => 25,
            Pattern::Infix(_) | Pattern::Wildcard(_) => 25 + 3 * word.len(),
            Pattern::Fuzzy(typos) => 20 * 3_usize.pow(typos.allowed() as u32),
        }
    }

    pub(crate) fn matches(&self, word: &[u8]) -> bool {
        match self {
            Pattern::Prefix(text) => word.starts_with(text),
            Pattern::Suffix(text) => word.ends_with(text),
            Pattern::Infix(text) => memchr::memmem::find(word, text).is_some(),
            Pattern::Wildcard(text) => matches_wildcard(text, word),
            Pattern::Fuzzy(typos) => typos.in_word(word).is_some(),
        }
    }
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
            ([b'*', rest @ ..], _) => *last_star.insert((rest, word)),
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
