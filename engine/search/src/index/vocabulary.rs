//! The terms of a dictionary, and the search for those that match a pattern.
//!
//! | Pattern | Reads |
//! |---|---|
//! | `pre*`, `w'pre?x'` | the sorted terms that begin so |
//! | `%typo%` | the sorted terms, in the leaps of a [`TypoSearch`] |
//! | `*fix`, `*fix*`, `w'?fix*'` | with WITHSUFFIXTRIE the sorted suffixes that begin so, and otherwise all terms |

use std::ops::ControlFlow;

use data::defrag::Mover;
use data::ids::IdSet;
use data::typos::{TypoSearch, Verdict};

use super::names::Names;
use super::sorted::{Numbered, Sorted};
use crate::Budget;
use crate::text::Pattern;

/// Number of a text's bytes that are stored beside its id, so that most comparisons need not read the text.
const START_BYTES: usize = 8;
/// The work of finding and judging a term.
const VISIT_WORK: usize = 80;

fn start_of(text: &[u8], padding: u8) -> u64 {
    let mut start = [padding; START_BYTES];
    start
        .iter_mut()
        .zip(text)
        .for_each(|(to, from)| *to = *from);
    u64::from_be_bytes(start)
}

/// Tells the terms that are sorted before `text`.
fn is_before<'a>(names: &'a Names, text: &'a [u8]) -> impl Fn(&Numbered) -> bool + 'a {
    let start = start_of(text, 0);
    move |term| term.number < start || term.number == start && names.get(term.id) < text
}

fn suffixes_of(text: &[u8], id: u32) -> impl Iterator<Item = Numbered> {
    (0..text.len()).map(move |at| Numbered {
        number: start_of(&text[at..], 0),
        id,
    })
}

#[derive(Default)]
pub(crate) struct Vocabulary {
    names: Names,
    /// The terms that patterns may match, which excludes stems, in the order of their texts.
    sorted: Sorted<Numbered>,
    /// The same terms by their ids.
    listed: IdSet,
    /// The start of each suffix of the terms `with_suffixes`.
    suffixes: Sorted<Numbered>,
    with_suffixes: IdSet,
    /// No listed term has more bytes.
    longest: usize,
}

/// The place at which a search for a pattern goes on. Terms may come and go meanwhile.
#[derive(Default)]
pub(crate) struct Bookmark {
    text: Vec<u8>,
    entry: Numbered,
}

/// Takes the id of a term that matches, perhaps not for the first time. After a break, the search goes on with the same term.
type Visit<'a> = &'a mut dyn FnMut(u32, &mut Budget) -> ControlFlow<()>;

impl Vocabulary {
    pub(crate) fn len(&self) -> usize {
        self.names.ids().len()
    }

    #[inline]
    pub(crate) fn find(&self, text: &[u8]) -> Option<u32> {
        self.names.find(text)
    }

    #[inline]
    pub(crate) fn get(&self, id: u32) -> &[u8] {
        self.names.get(id)
    }

    /// The id of a word or tag, which is added if necessary.
    #[inline]
    pub(super) fn enter(&mut self, text: &[u8]) -> u32 {
        self.find(text).unwrap_or_else(|| {
            let id = self.names.add(text);
            let term = Numbered {
                number: start_of(text, 0),
                id,
            };
            self.sorted
                .put_by(term, is_before(&self.names, text), |_| false);
            self.listed.insert(id);
            self.longest = self.longest.max(text.len());
            id
        })
    }

    /// The id of a stem or another derived term, which is added if necessary.
    pub(super) fn enter_stem(&mut self, text: &[u8]) -> u32 {
        self.find(text).unwrap_or_else(|| self.names.add(text))
    }

    /// Lets patterns find a term by any of its parts. Returns the number of new entries.
    pub(super) fn add_suffixes(&mut self, id: u32) -> usize {
        if !self.with_suffixes.insert(id) {
            return 0;
        }
        suffixes_of(self.names.get(id), id)
            .filter(|suffix| self.suffixes.insert(*suffix))
            .count()
    }

    pub(super) fn remove(&mut self, id: u32) {
        let text = self.names.get(id);
        if self.listed.remove(id) {
            let was_sorted = self
                .sorted
                .remove_by(is_before(&self.names, text), |term| term.id == id);
            assert!(was_sorted, "listed terms are sorted");
        }
        if self.with_suffixes.remove(id) {
            suffixes_of(text, id).for_each(|suffix| _ = self.suffixes.remove(suffix));
        }
        self.names.remove(id);
    }

    /// Visits the terms that match, until the budget is spent. Returns true at their end. With `has_suffixes`, only terms
    /// whose suffixes were added are of interest.
    pub(crate) fn search(
        &self,
        pattern: &Pattern,
        has_suffixes: bool,
        bookmark: &mut Bookmark,
        budget: &mut Budget,
        visit: Visit<'_>,
    ) -> bool {
        // Each step reads the whole pattern, which may be far longer than any term.
        if pattern.min_bytes() > self.longest {
            return true;
        }
        let inner = if has_suffixes {
            pattern.longest_text()
        } else {
            &[]
        };
        let first = bookmark.entry;
        let candidates: &mut dyn Iterator<Item = Numbered> = if inner.len().min(START_BYTES)
            > pattern.prefix().len()
        {
            let first = first.max(Numbered {
                number: start_of(inner, 0),
                id: 0,
            });
            let last = start_of(inner, u8::MAX);
            &mut self
                .suffixes
                .from(first)
                .take_while(move |suffix| suffix.number <= last)
        } else if !pattern.prefix().is_empty()
            || matches!(pattern, Pattern::Fuzzy(_) | Pattern::Prefix(_))
        {
            return self.search_sorted(pattern, &mut bookmark.text, budget, visit);
        } else {
            // The order of the ids spares a cache miss for each term.
            &mut std::iter::successors(self.listed.next(first.id), |id| self.listed.next(id + 1))
                .map(|id| Numbered { number: 0, id })
        };
        for entry in candidates {
            let text = self.get(entry.id);
            if budget.is_spent() || pattern.matches(text) && visit(entry.id, budget).is_break() {
                bookmark.entry = entry;
                return false;
            }
            budget.spend(pattern.cost(text));
        }
        true
    }

    fn search_sorted(
        &self,
        pattern: &Pattern,
        from: &mut Vec<u8>,
        budget: &mut Budget,
        visit: Visit<'_>,
    ) -> bool {
        let prefix = pattern.prefix();
        let mut automaton = match pattern {
            Pattern::Fuzzy(typos) => Some(TypoSearch::new(typos)),
            _ => None,
        };
        let mut terms = self.sorted.reader();
        terms.seek_by(is_before(&self.names, prefix.max(&from[..])));
        while let Some(term) = terms.next() {
            let text = self.get(term.id);
            let matches = match automaton.as_mut().map(|automaton| automaton.judge(text)) {
                None if text.starts_with(prefix) => pattern.matches(text),
                None | Some(Verdict::End) => break,
                Some(Verdict::Matches) => true,
                Some(Verdict::SkipTo(next)) => {
                    terms.seek_by(is_before(&self.names, next));
                    false
                }
            };
            if budget.is_spent() || matches && visit(term.id, budget).is_break() {
                text.clone_into(from);
                return false;
            }
            let comparison = if automaton.is_some() {
                4 * text.len()
            } else {
                pattern.cost(text)
            };
            budget.spend(VISIT_WORK.max(comparison));
        }
        true
    }

    pub(super) fn bytes(&self) -> usize {
        self.names.bytes()
            + self.sorted.bytes()
            + self.listed.bytes()
            + self.suffixes.bytes()
            + self.with_suffixes.bytes()
    }

    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.names.release_some(count)
            && self.sorted.release_some(count)
            && self.suffixes.release_some(count)
    }

    /// See [`data::ids::Column::defrag`].
    pub(super) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        self.names.defrag(step, mover)
            | self.sorted.defrag(step, mover)
            | self.suffixes.defrag(step, mover)
    }
}
