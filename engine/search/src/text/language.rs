//! Languages and their stemmers.

use std::borrow::Cow;

use frostem::{Algorithm, Stemmer};

use crate::error::{Result, unsupported};

/// In the order of their numbers in RDB files.
const LANGUAGES: [(&str, Option<Algorithm>); 29] = [
    ("english", Some(Algorithm::English)),
    ("arabic", Some(Algorithm::Arabic)),
    ("basque", Some(Algorithm::Basque)),
    ("catalan", Some(Algorithm::Catalan)),
    ("chinese", None),
    ("danish", Some(Algorithm::Danish)),
    ("dutch", Some(Algorithm::Dutch)),
    ("finnish", Some(Algorithm::Finnish)),
    ("french", Some(Algorithm::French)),
    ("german", Some(Algorithm::German)),
    ("greek", Some(Algorithm::Greek)),
    ("hindi", Some(Algorithm::Hindi)),
    ("hungarian", Some(Algorithm::Hungarian)),
    ("italian", Some(Algorithm::Italian)),
    ("indonesian", Some(Algorithm::Indonesian)),
    ("irish", Some(Algorithm::Irish)),
    ("lithuanian", Some(Algorithm::Lithuanian)),
    ("nepali", Some(Algorithm::Nepali)),
    ("norwegian", Some(Algorithm::Norwegian)),
    ("portuguese", Some(Algorithm::Portuguese)),
    ("romanian", Some(Algorithm::Romanian)),
    ("russian", Some(Algorithm::Russian)),
    ("spanish", Some(Algorithm::Spanish)),
    ("swedish", Some(Algorithm::Swedish)),
    ("tamil", Some(Algorithm::Tamil)),
    ("turkish", Some(Algorithm::Turkish)),
    ("armenian", Some(Algorithm::Armenian)),
    ("serbian", Some(Algorithm::Serbian)),
    ("yiddish", Some(Algorithm::Yiddish)),
];
/// Longer words have no stem. They belong to no language, and would only cost time.
const MAX_STEMMED_BYTES: usize = 128;

/// The [derived](super::is_derived) term of a run of letters in a Chinese document, which Redis would split into words.
pub(crate) const UNSPLIT: &[u8] = b"C";

/// True for the first byte of a character from U+3000 to U+9FFF, or from U+F000 to U+FFFF: Chinese letters and their punctuation.
fn begins_chinese(byte: u8) -> bool {
    matches!(byte, 0xe3..=0xe9 | 0xef)
}

pub(crate) fn has_chinese(text: &[u8]) -> bool {
    text.iter().copied().any(begins_chinese)
}

/// Puts blanks around the Chinese runs of a text, so that the words of other scripts between them are found.
pub(crate) fn set_chinese_apart(text: &[u8]) -> Vec<u8> {
    let mut spaced = Vec::with_capacity(text.len());
    let mut is_chinese = false;
    for &byte in text {
        let begins_character = !matches!(byte, 0x80..0xc0);
        if begins_character && begins_chinese(byte) != is_chinese {
            is_chinese = !is_chinese;
            spaced.push(b' ');
        }
        spaced.push(byte);
    }
    spaced
}

/// A language; English by default.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Language(u8);

impl Language {
    pub(crate) fn named(name: &[u8]) -> Option<Language> {
        LANGUAGES
            .iter()
            .position(|(own, ..)| own.as_bytes().eq_ignore_ascii_case(name))
            .map(|it| Language(it as u8))
    }

    pub(crate) fn numbered(number: u64) -> Option<Language> {
        (number < LANGUAGES.len() as u64).then_some(Language(number as u8))
    }

    pub(crate) fn number(self) -> usize {
        self.0.into()
    }

    pub(crate) fn name(self) -> &'static str {
        LANGUAGES[self.number()].0
    }

    pub(crate) fn is_chinese(self) -> bool {
        LANGUAGES[self.number()].1.is_none()
    }

    pub(crate) fn check_support(self) -> Result {
        LANGUAGES[self.number()]
            .1
            .map(drop)
            .ok_or_else(|| unsupported("LANGUAGE chinese"))
    }

    /// The stem of a word in lower case.
    pub(crate) fn stem(self, word: &[u8]) -> Cow<'_, [u8]> {
        match (LANGUAGES[self.number()].1, str::from_utf8(word)) {
            (Some(algorithm), Ok(text)) if text.len() <= MAX_STEMMED_BYTES => {
                match Stemmer::new(algorithm).stem(text) {
                    Cow::Borrowed(stem) => stem.as_bytes().into(),
                    Cow::Owned(stem) => stem.into_bytes().into(),
                }
            }
            _ => word.into(),
        }
    }
}
