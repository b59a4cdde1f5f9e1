//! PHONETIC: words that sound alike have the same code of Double Metaphone. As in Redis, that is the primary code with
//! at most four letters, and the same for all four languages.

use rphonetic::{DoubleMetaphone, Encoder};

use super::SOUND_MARK;

/// Shorter words of a document get no sound, as in Redis.
pub(crate) const MIN_SOUNDED_BYTES: usize = 3;
/// Only this many bytes of a word count. Its code ends long before.
const MAX_SOUNDED_BYTES: usize = 64;

/// The term for the sound of a word in lower case. None if it has none, like a number.
pub(crate) fn sound(word: &[u8]) -> Option<Vec<u8>> {
    let start = String::from_utf8_lossy(&word[..word.len().min(MAX_SOUNDED_BYTES)]);
    // The encoder cuts its input at any byte, and would panic within a character.
    let ascii = String::from_iter(start.chars().map(|letter| match letter {
        'a'..='z' => letter,
        'à'..='æ' => 'a',
        'ç' | 'ß' => 's',
        'è'..='ë' => 'e',
        'ì'..='ï' => 'i',
        'ñ' => 'n',
        'ò'..='ö' | 'ø' | 'œ' => 'o',
        'ù'..='ü' => 'u',
        'ý' | 'ÿ' => 'y',
        _ => '_',
    }));
    let code = DoubleMetaphone::default().encode(&ascii);
    (!code.is_empty()).then(|| [&[SOUND_MARK], code.as_bytes()].concat())
}

#[cfg(test)]
mod tests {
    use data::random::Random;

    use super::*;

    #[test]
    fn any_word_has_a_short_code_or_none() {
        let letters = Vec::from_iter(('a'..='z').chain("cghé中 1".chars()));
        let mut random = Random::new(1);
        for round in 0..50_000 {
            let word = String::from_iter(
                (0..round % 7).map(|_| letters[random.below(letters.len() as u64) as usize]),
            );
            assert!(
                sound(word.as_bytes()).is_none_or(|term| (2..=5).contains(&term.len())),
                "{word}"
            );
        }
        assert_eq!(sound(b"12\xff"), None);
        assert_eq!(sound("françois".as_bytes()).unwrap(), b"PFRNS");
    }
}
