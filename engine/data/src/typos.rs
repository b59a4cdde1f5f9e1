//! The Levenshtein distance of words that are nearly equal.

/// A word, and the number of characters that may be inserted, deleted or replaced in it.
#[derive(Clone, Debug)]
pub struct Typos {
    word: Vec<u8>,
    allowed: usize,
}

impl Typos {
    /// The time of a comparison triples with each allowed edit.
    pub fn new(word: Vec<u8>, allowed: usize) -> Typos {
        Typos { word, allowed }
    }

    /// The word.
    pub fn word(&self) -> &[u8] {
        &self.word
    }

    /// Number of allowed edits.
    pub fn allowed(&self) -> usize {
        self.allowed
    }

    /// Number of edits that lead to `other`, if that many are allowed.
    pub fn in_word(&self, other: &[u8]) -> Option<usize> {
        let is_far = self.word.len().abs_diff(other.len()) > self.allowed
            && self.word.is_ascii()
            && other.is_ascii();
        if is_far {
            None
        } else {
            edits(&self.word, other, self.allowed, false)
        }
    }

    /// The length of the shortest start of `other` that no continuation brings near the word.
    pub(crate) fn hopeless_start(&self, other: &[u8]) -> Option<usize> {
        let mut ends =
            (1..=other.len()).filter(|end| other.get(*end).is_none_or(|next| next & 0xc0 != 0x80));
        ends.find(|end| edits(&other[..*end], &self.word, self.allowed, true).is_none())
    }

    /// As [`Typos::in_word`], for the most similar start of `other`.
    pub fn in_prefix(&self, other: &[u8]) -> Option<usize> {
        edits(&self.word, other, self.allowed, true)
    }
}

/// Divides text after its first character.
fn split_first(text: &[u8]) -> (&[u8], &[u8]) {
    let len = text
        .first()
        .map_or(0, |first| first.leading_ones().max(1) as usize);
    text.split_at(len.min(text.len()))
}

fn edits(mut one: &[u8], mut other: &[u8], allowed: usize, is_prefix: bool) -> Option<usize> {
    while !one.is_empty() || !(is_prefix || other.is_empty()) {
        let ((first, rest), (other_first, other_rest)) = (split_first(one), split_first(other));
        if first.iter().ne(other_first) {
            let (ways, allowed) = (
                [(rest, other_rest), (rest, other), (one, other_rest)],
                allowed.checked_sub(1)?,
            );
            return Some(
                1 + ways
                    .iter()
                    .filter_map(|it| edits(it.0, it.1, allowed, is_prefix))
                    .min()?,
            );
        }
        (one, other) = (rest, other_rest);
    }
    Some(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_count_characters() {
        let typos = Typos::new("größe".into(), 2);
        let words = ["größe", "große", "grosse", "röße", "größten", "rgöße", ""];
        assert_eq!(
            words.map(|it| typos.in_word(it.as_bytes())),
            [Some(0), Some(1), None, Some(1), Some(2), Some(2), None]
        );
        assert_eq!(typos.in_prefix("großeltern".as_bytes()), Some(1));
    }
}
