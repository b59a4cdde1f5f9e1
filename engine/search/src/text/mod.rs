//! Divides text into words, in the same way for documents and for queries.

mod decoration;
mod language;
mod pattern;
mod sound;

use std::ops::Range;

pub(crate) use decoration::{Decoration, Marks};
pub(crate) use language::{Language, UNSPLIT, has_chinese, set_chinese_apart};
pub(crate) use pattern::Pattern;
pub(crate) use sound::{MIN_SOUNDED_BYTES, sound};

/// The first byte of a stem in a dictionary. No word begins with it, as words have no capitals.
pub(crate) const STEM_MARK: u8 = b'S';
/// The same for a [`sound`].
pub(crate) const SOUND_MARK: u8 = b'P';
/// The same for a [`crate::schema::LateSynonym`].
pub(crate) const SYNONYM_MARK: u8 = b'Y';
/// Shorter words of a document get no stem, as in Redis.
pub(crate) const MIN_STEMMED_BYTES: usize = 4;

/// True for a term of the text fields that is no word, but follows from the word before it.
#[inline]
pub(crate) fn is_derived(term: &[u8]) -> bool {
    term.first().is_some_and(u8::is_ascii_uppercase)
}

/// True for the stop words of an index that has no list of its own.
pub(crate) fn is_default_stop_word(word: &[u8]) -> bool {
    matches!(
        word,
        b"a" | b"an"
            | b"and"
            | b"are"
            | b"as"
            | b"at"
            | b"be"
            | b"but"
            | b"by"
            | b"for"
            | b"if"
            | b"in"
            | b"into"
            | b"is"
            | b"it"
            | b"no"
            | b"not"
            | b"of"
            | b"on"
            | b"or"
            | b"such"
            | b"that"
            | b"the"
            | b"their"
            | b"then"
            | b"there"
            | b"these"
            | b"they"
            | b"this"
            | b"to"
            | b"was"
            | b"will"
            | b"with"
    )
}

#[inline]
pub(crate) fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

/// The end of the word that begins at `at`. A backslash makes the next byte a part of it.
pub(crate) fn word_end(text: &[u8], mut at: usize) -> usize {
    loop {
        match text[at..] {
            [byte, ..] if is_word_byte(byte) => at += 1,
            [b'\\', _, ..] => at += 2,
            _ => return at,
        }
    }
}

/// The places of all words.
pub(crate) fn words(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let mut at = 0;
    std::iter::from_fn(move || {
        let word = (at..text.len())
            .map(|start| start..word_end(text, start))
            .find(|it| !it.is_empty())?;
        at = word.end;
        Some(word)
    })
}

/// Appends `text` without the backslashes that escape punctuation or blanks.
pub(crate) fn unescape(mut text: &[u8], out: &mut Vec<u8>) {
    while let Some(at) = text.iter().position(|byte| *byte == b'\\') {
        let escapes = text
            .get(at + 1)
            .is_some_and(|next| *next == b'_' || !is_word_byte(*next));
        let kept = at + usize::from(escapes);
        out.extend_from_slice(&text[..at]);
        out.push(text[kept]);
        text = &text[kept + 1..];
    }
    out.extend_from_slice(text);
}

/// Converts text to lower case. Of invalid UTF-8, only the ASCII letters change.
pub(crate) fn fold_case(text: &mut Vec<u8>) {
    text.make_ascii_lowercase();
    if !text.is_ascii()
        && let Ok(valid) = str::from_utf8(text)
    {
        // Greek has two small forms of one capital.
        let small = valid
            .chars()
            .flat_map(char::to_lowercase)
            .map(|it| if it == 'ς' { 'σ' } else { it });
        *text = String::from_iter(small).into_bytes();
    }
}

pub(crate) fn folded(text: &[u8]) -> Vec<u8> {
    let mut text = text.to_vec();
    fold_case(&mut text);
    text
}

/// Sets `term` to the form that a word has in a dictionary.
pub(crate) fn normalize(word: &[u8], term: &mut Vec<u8>) {
    term.clear();
    unescape(word, term);
    fold_case(term);
}

/// The text between the quote with which `text` begins, and the next such quote that is not escaped.
pub(crate) fn quoted(text: &[u8]) -> Option<&[u8]> {
    let mut at = 1;
    while *text.get(at)? != text[0] {
        at += 1 + usize::from(text[at] == b'\\');
    }
    Some(&text[1..at])
}
