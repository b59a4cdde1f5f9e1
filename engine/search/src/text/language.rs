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

/// A run of letters in a Chinese document that Redis would split into words.
#[derive(Clone, Copy)]
pub(crate) enum Unsplit {
    Chinese,
    /// It also has other letters or digits.
    Mixed,
}

impl Unsplit {
    /// The [derived](super::is_derived) term of such a run.
    pub(crate) fn term(self) -> &'static [u8] {
        match self {
            Unsplit::Chinese => b"C",
            Unsplit::Mixed => b"M",
        }
    }

    /// The kinds to which a run belongs.
    pub(crate) fn kinds_of(word: &[u8]) -> &'static [Unsplit] {
        if !has_chinese(word) {
            &[]
        } else if word.iter().any(|byte| matches!(byte, ..0x80 | 0xc0..0xe2)) {
            &[Unsplit::Chinese, Unsplit::Mixed]
        } else {
            &[Unsplit::Chinese]
        }
    }
}

/// True if a text has a character from U+3000 on, where Chinese punctuation and letters begin.
pub(crate) fn has_chinese(text: &[u8]) -> bool {
    text.iter().any(|byte| *byte >= 0xe3)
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
