//! A dictionary of suggestions, which complete what a user types (FT.SUGADD).

mod completion;
mod tree;

use crate::value::Encoding;
use std::ops::Bound;

use super::collection::Collection;
use crate::defrag::Mover;
use crate::ids::Roster;
use crate::table::past::PastReads;
use crate::table::size_class::{block_bytes, size_class};
use completion::Completion;

/// Separates the two parts of a name. It occurs in no UTF-8.
const SEPARATOR: u8 = 0xff;

/// A text that can be suggested.
#[derive(Clone, Copy, Debug)]
pub struct Suggestion<'a> {
    /// The text.
    pub text: &'a [u8],
    /// Its weight.
    pub score: f32,
    /// Empty if it has none.
    pub payload: &'a [u8],
}

/// What a point-in-time read gives.
pub enum Piece<'a> {
    /// The number of suggestions.
    Begin(usize),
    /// One of them.
    Suggestion(Suggestion<'a>),
}

/// Scores and payloads. A name is the text in lower case, [`SEPARATOR`], and the text itself.
type Entries = Roster<(f32, Box<[u8]>)>;

/// The value of a key of the type `trietype0`.
#[derive(Clone, Debug, Default)]
pub struct Suggestions {
    roster: Entries,
    tree: tree::Node,
    payload_bytes: usize,
    /// The length at the start of the point-in-time read, until the reader has it.
    past_len: Option<usize>,
}

fn folded(text: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(text)
        .chars()
        .flat_map(char::to_lowercase)
        .collect::<String>()
        .into()
}

fn name_of(text: &[u8]) -> Vec<u8> {
    [&folded(text)[..], &[SEPARATOR], text].concat()
}

/// Also returns the text in lower case.
fn suggestion<'a>((name, value): (&'a [u8], &'a (f32, Box<[u8]>))) -> (&'a [u8], Suggestion<'a>) {
    let (small, rest) = name.split_at(
        name.iter()
            .position(|it| *it == SEPARATOR)
            .expect("a name has two parts"),
    );
    (
        small,
        Suggestion {
            text: &rest[1..],
            score: value.0,
            payload: &value.1,
        },
    )
}

impl Suggestions {
    /// The suggestion with exactly this text.
    pub fn get(&self, text: &[u8]) -> Option<Suggestion<'_>> {
        Some(suggestion(self.roster.get(self.roster.find(&name_of(text))?)?).1)
    }

    /// Adds or replaces a suggestion.
    pub fn put(
        &mut self,
        Suggestion {
            text,
            score,
            payload,
        }: Suggestion<'_>,
    ) {
        self.remove(text);
        self.payload_bytes += block_bytes(payload.len());
        let id = self.roster.add(&name_of(text), (score, payload.into()));
        self.tree.insert(&self.roster, id, score, text.len());
    }

    /// Removes a suggestion, if it exists.
    pub fn remove(&mut self, text: &[u8]) {
        let name = name_of(text);
        if self.roster.find(&name).is_none() {
            return;
        }
        self.tree.remove(&self.roster, &name);
        if let Some((_, (_, payload))) = self.roster.remove(&name) {
            self.payload_bytes -= block_bytes(payload.len());
        }
    }

    fn from(&self, start: &[u8]) -> impl Iterator<Item = (&[u8], Suggestion<'_>)> + use<'_> {
        self.roster
            .from(Bound::Included(start))
            .filter_map(|id| self.roster.get(id))
            .map(suggestion)
    }

    /// All suggestions in alphabetical order.
    pub fn iter(&self) -> impl Iterator<Item = Suggestion<'_>> {
        self.from(b"").map(|it| it.1)
    }

    /// The best `count` completions. Equal scores come in the order of [`Suggestions::iter`].
    pub fn complete(&self, typed: &[u8], allows_typo: bool, count: usize) -> Vec<Suggestion<'_>> {
        Completion::new(self, typed, allows_typo).best(count)
    }

    /// Continues the point-in-time read. Returns true if there is more; otherwise the read has ended.
    pub fn read_past(&mut self, reader: &mut dyn FnMut(Piece<'_>)) -> bool {
        if let Some(len) = self.past_len.take() {
            reader(Piece::Begin(len));
        }
        let has_more = (0..64).all(|_| {
            self.roster
                .read_past()
                .map(|it| reader(Piece::Suggestion(suggestion((&it.1, &it.2)).1)))
                .is_some()
        });
        if !has_more {
            self.end_past_read();
        }
        has_more
    }
}

impl Collection for Suggestions {
    fn len(&self) -> usize {
        self.roster.len()
    }

    fn encoding(&self) -> Encoding {
        Encoding::Raw
    }

    fn allocated(&self) -> usize {
        size_class(size_of::<Self>())
            + self.roster.allocated()
            + tree::bytes(self.len())
            + self.payload_bytes
    }

    fn release_some(&mut self, elements: usize) -> bool {
        (0..elements).any(|_| self.tree.release_leaf()) && self.roster.release_some(elements)
    }

    fn defrag(&mut self, cursor: u64, mover: &mut Mover<'_>) -> u64 {
        self.roster.change_some(cursor, |it| mover.slice(&mut it.1))
    }

    fn past_reads(&self) -> Option<&dyn PastReads> {
        Some(self)
    }

    fn past_reads_mut(&mut self) -> Option<&mut dyn PastReads> {
        Some(self)
    }
}

impl PastReads for Suggestions {
    fn begin_past_read(&mut self) {
        if self.past_read_left().is_none() {
            self.past_len = Some(self.len());
            let bytes = self.allocated();
            self.roster.begin_past_read_of(bytes);
        }
    }

    fn past_read_left(&self) -> Option<usize> {
        self.roster.past_read_left()
    }

    fn past_bytes(&self) -> usize {
        self.roster.past_bytes()
    }

    fn end_past_read(&mut self) {
        self.past_len = None;
        self.roster.end_past_read();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_not_charged_for_the_places_of_removed_entries() {
        let texts = Vec::from_iter((0..10_000).map(|number| number.to_string()));
        let fill = |suggestions: &mut Suggestions| {
            for text in &texts {
                suggestions.put(Suggestion {
                    text: text.as_bytes(),
                    score: 1.0,
                    payload: b"",
                });
            }
        };
        let mut suggestions = Suggestions::default();
        fill(&mut suggestions);
        texts[100..]
            .iter()
            .for_each(|text| suggestions.remove(text.as_bytes()));
        suggestions.begin_past_read();
        fill(&mut suggestions);
        let (charged, whole) = (suggestions.past_bytes(), suggestions.allocated());
        assert!((1..2 * whole).contains(&charged), "{charged} of {whole}");
    }
}
