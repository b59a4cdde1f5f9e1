//! The Levenshtein distance of words that are nearly equal, and an automaton that finds them among sorted words.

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

/// Most edits that a [`TypoSearch`] allows.
pub const MAX_EDITS: usize = 4;

/// The bytes of a character, from the highest byte of the number on. So numbers sort as characters do.
type Character = u32;

#[inline]
fn character(bytes: &[u8]) -> Character {
    let number = bytes
        .iter()
        .take(4)
        .fold(0, |number, byte| number << 8 | u32::from(*byte));
    number << (8 * (4 - bytes.len().clamp(1, 4)))
}

/// The state of the automaton after `n` characters. Bit `i` of the number `e` is set if at most `e` edits turn them into
/// the first `n + i - allowed` characters of the word.
type State = [u16; MAX_EDITS + 1];

/// The verdict of a [`TypoSearch`] on a word.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict<'a> {
    /// It is near enough.
    Matches,
    /// It is not, and neither is any later word below this text.
    SkipTo(&'a [u8]),
    /// Neither it nor any later word is.
    End,
}

/// A Levenshtein automaton, which tells a reader of sorted words how far it can leap. With `cat` and one edit, `dog`
/// fails at its second letter, and no word before `e` can match.
pub struct TypoSearch {
    word: Vec<Character>,
    allowed: usize,
    /// The start of the last candidate that may still lead to a match.
    path: Vec<u8>,
    /// The automaton before the first character of `path`, and after each.
    stages: Vec<Stage>,
    next: Vec<u8>,
}

#[derive(Clone, Copy)]
struct Stage {
    /// Bytes of the path so far.
    len: usize,
    state: State,
}

impl TypoSearch {
    /// Invariant: at most [`MAX_EDITS`] are allowed.
    pub fn new(typos: &Typos) -> TypoSearch {
        let allowed = typos.allowed;
        assert!(allowed <= MAX_EDITS);
        let mut word = Vec::new();
        let mut rest = &typos.word[..];
        while let (first @ [_, ..], others) = split_first(rest) {
            word.push(character(first));
            rest = others;
        }
        let state = std::array::from_fn(|edits| ((2 << edits.min(word.len())) - 1) << allowed);
        TypoSearch {
            word,
            allowed,
            path: Vec::new(),
            stages: vec![Stage { len: 0, state }],
            next: Vec::new(),
        }
    }

    /// The characters of the word that the bits of a state after `read` characters stand before, each with its bit.
    #[inline]
    fn window(&self, read: usize) -> impl Iterator<Item = (Character, u16)> {
        let end = self.word.len().min(read + self.allowed + 1);
        (read.saturating_sub(self.allowed)..end)
            .map(move |at| (self.word[at], 1 << (at + self.allowed - read)))
    }

    #[inline]
    fn after(&self, read: usize, next: Character) -> State {
        let old = &self.stages[read].state;
        let equal = self.window(read).fold(
            0,
            |bits, (own, bit)| if own == next { bits | bit } else { bits },
        );
        let within_word = (1
            << (self.word.len() + self.allowed)
                .saturating_sub(read)
                .min(15))
            - 1;
        let mut new = State::default();
        new[0] = old[0] & equal;
        for edits in 1..=self.allowed {
            let replaced = old[edits - 1];
            let inserted = replaced >> 1;
            let deleted = new[edits - 1] << 1;
            new[edits] = (old[edits] & equal | replaced | inserted | deleted) & within_word;
        }
        new
    }

    /// Judges a word. That is fastest if it begins like the previous one.
    pub fn judge(&mut self, candidate: &[u8]) -> Verdict<'_> {
        let common = self
            .path
            .iter()
            .zip(candidate)
            .take_while(|(one, other)| one == other)
            .count();
        // A character that a word has cut short continues in the next word.
        let common = common
            - usize::from(
                candidate[..common]
                    .iter()
                    .rev()
                    .take(7)
                    .any(|byte| *byte >= 0xc0),
            );
        while self.stages.pop_if(|stage| stage.len > common).is_some() {}
        self.path.truncate(self.stages[self.stages.len() - 1].len);
        while let (first @ [_, ..], _) = split_first(&candidate[self.path.len()..]) {
            let state = self.after(self.stages.len() - 1, character(first));
            if state[self.allowed] == 0 {
                return self.leap(candidate);
            }
            self.path.extend_from_slice(first);
            self.stages.push(Stage {
                len: self.path.len(),
                state,
            });
        }
        let read = self.stages.len() - 1;
        let end_of_word = (self.word.len() + self.allowed - read).min(15);
        match self.stages[read].state[self.allowed] >> end_of_word & 1 {
            1 => Verdict::Matches,
            _ => Verdict::SkipTo(&self.path),
        }
    }

    /// Finds the last character of a hopeless start that can be replaced by a higher one.
    fn leap(&mut self, candidate: &[u8]) -> Verdict<'_> {
        for (read, stage) in self.stages.iter().enumerate().rev() {
            let (bytes, _) = split_first(&candidate[stage.len..]);
            let has_spare_edit = self.allowed > 0 && stage.state[self.allowed - 1] != 0;
            if has_spare_edit {
                let start = &candidate[..stage.len + bytes.len()];
                let Some(last) = start.iter().rposition(|byte| *byte < u8::MAX) else {
                    break;
                };
                start[..=last].clone_into(&mut self.next);
                self.next[last] += 1;
                return Verdict::SkipTo(&self.next);
            }
            let tried = character(bytes);
            let fitting = self
                .window(read)
                .filter(|(own, bit)| stage.state[self.allowed] & bit != 0 && *own > tried);
            if let Some((lowest, _)) = fitting.min() {
                candidate[..stage.len].clone_into(&mut self.next);
                self.next.extend(
                    lowest
                        .to_be_bytes()
                        .into_iter()
                        .take_while(|byte| *byte != 0),
                );
                return Verdict::SkipTo(&self.next);
            }
        }
        Verdict::End
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(miri, ignore)]
    fn the_automaton_finds_what_a_comparison_with_all_words_finds() {
        let mut random = crate::random::Random::new(1);
        let mut word = || {
            let letters = ['a', 'b', 'c', 'z', 'ä', 'ö', '語'];
            String::from_iter((0..random.below(9)).map(|_| letters[random.below(7) as usize]))
                .into_bytes()
        };
        let words = Vec::from_iter(std::collections::BTreeSet::from_iter(
            (0..4000).map(|_| word()),
        ));
        for allowed in (0..=MAX_EDITS).cycle().take(200) {
            let typos = Typos::new(word(), allowed);
            let mut search = TypoSearch::new(&typos);
            let mut rest = &words[..];
            let mut found = Vec::new();
            let mut judged = 0;
            while let Some(candidate) = rest.split_off_first() {
                judged += 1;
                match search.judge(candidate) {
                    Verdict::Matches => found.push(candidate),
                    Verdict::SkipTo(next) => {
                        rest = &rest[rest.partition_point(|word| **word < *next)..]
                    }
                    Verdict::End => break,
                }
            }
            let expected = words.iter().filter(|word| typos.in_word(word).is_some());
            assert_eq!(found, Vec::from_iter(expected), "{typos:?}");
            assert!(allowed > 1 || judged < words.len() / 10, "{judged}");
        }
    }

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
