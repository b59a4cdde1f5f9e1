//! HIGHLIGHT and SUMMARIZE. They divide a text into words again, so the index needs no offsets.

use data::ids::IdSet;
use data::ordered::OrderedSet;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{normalize, words};
use crate::Budget;
use crate::arguments::Arguments;
use crate::error::Result;

/// Longest tag or separator. Each word could get one.
const MAX_MARK_BYTES: usize = 256;

#[derive(Default)]
pub(crate) struct Decoration {
    highlight: Option<Highlight>,
    summary: Option<Summary>,
}

struct Highlight {
    fields: OrderedSet<Vec<u8>>,
    tags: [Vec<u8>; 2],
}

struct Summary {
    fields: OrderedSet<Vec<u8>>,
    fragments: usize,
    words: u32,
    separator: Vec<u8>,
}

fn fields(words: &mut Arguments<'_>) -> Result<OrderedSet<Vec<u8>>> {
    if words.take("FIELDS") {
        words.list().map(OrderedSet::from_iter)
    } else {
        Ok(OrderedSet::new())
    }
}

fn mark(words: &mut Arguments<'_>) -> Result<Vec<u8>> {
    Some(words.word()?.to_vec())
        .filter(|it| it.len() <= MAX_MARK_BYTES)
        .ok_or_else(|| words.bad("The text is too long"))
}

impl Decoration {
    pub(crate) fn is_empty(&self) -> bool {
        self.highlight.is_none() && self.summary.is_none()
    }

    pub(crate) fn parse_highlight(&mut self, words: &mut Arguments<'_>) -> Result {
        let fields = fields(words)?;
        let tags = if words.take("TAGS") {
            [mark(words)?, mark(words)?]
        } else {
            ["<b>".into(), "</b>".into()]
        };
        self.highlight = Some(Highlight { fields, tags });
        Ok(())
    }

    pub(crate) fn parse_summary(&mut self, words: &mut Arguments<'_>) -> Result {
        let summary = self.summary.insert(Summary {
            fields: fields(words)?,
            fragments: 3,
            words: 20,
            separator: "... ".into(),
        });
        loop {
            if words.take("FRAGS") {
                summary.fragments = words.number()?;
            } else if words.take("LEN") {
                summary.words = words.number_in(1..1 << 30)?;
            } else if words.take("SEPARATOR") {
                summary.separator = mark(words)?;
            } else {
                return Ok(());
            }
        }
    }

    /// True if either option applies to a text field.
    pub(crate) fn covers(&self, field: &[u8]) -> bool {
        let lists = [
            self.highlight.as_ref().map(|highlight| &highlight.fields),
            self.summary.as_ref().map(|summary| &summary.fields),
        ];
        lists
            .into_iter()
            .flatten()
            .any(|fields| applies(fields, field))
    }

    /// The decorated value of a text field.
    pub(crate) fn apply<'a>(&'a self, field: &[u8], text: &'a [u8], marks: Marks) -> Decorated<'a> {
        let highlight = self
            .highlight
            .as_ref()
            .filter(|highlight| applies(&highlight.fields, field));
        let summary = self
            .summary
            .as_ref()
            .filter(|summary| applies(&summary.fields, field));
        let Marks {
            matches,
            word_count,
            ..
        } = marks;
        Decorated {
            text,
            tags: highlight.map(|highlight| &highlight.tags),
            separator: summary
                .filter(|_| !matches.is_empty())
                .map_or(&[], |summary| &summary.separator),
            fragments: match summary {
                Some(summary) => summary.choose(&matches, word_count),
                None => vec![Fragment::first_words(word_count)],
            },
            matches,
            word_count,
        }
    }
}

fn applies(fields: &OrderedSet<Vec<u8>>, field: &[u8]) -> bool {
    fields.is_empty() || fields.contains(field)
}

/// The words of a text for which a query looks.
#[derive(Default)]
pub(crate) struct Marks {
    /// Their numbers among all words.
    matches: IdSet,
    word_count: u32,
    /// Number of the bytes that were read.
    offset: usize,
}

impl Marks {
    /// Reads on until the budget is spent. Returns true at the end of the text.
    pub(crate) fn find(
        &mut self,
        text: &[u8],
        budget: &mut Budget,
        mut is_wanted: impl FnMut(&[u8], &mut Budget) -> bool,
    ) -> bool {
        let rest = &text[self.offset..];
        let mut term = Vec::new();
        for place in words(rest) {
            normalize(&rest[place.clone()], &mut term);
            if is_wanted(&term, budget) {
                self.matches.insert(self.word_count);
            }
            self.word_count += 1;
            if budget.is_spent() {
                self.offset += place.end;
                return false;
            }
        }
        self.offset = text.len();
        true
    }
}

/// The best fragment is the least.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Fragment {
    matches: Reverse<u32>,
    /// The number of its first word.
    start: u32,
    /// The number of the word after it.
    end: u32,
}

impl Fragment {
    fn first_words(count: u32) -> Fragment {
        Fragment {
            matches: Reverse(0),
            start: 0,
            end: count,
        }
    }
}

/// A text with the places of its tags. These can make it hundreds of times longer, so it is not put together here.
pub(crate) struct Decorated<'a> {
    text: &'a [u8],
    tags: Option<&'a [Vec<u8>; 2]>,
    separator: &'a [u8],
    fragments: Vec<Fragment>,
    /// The numbers of the words for which the query looks.
    matches: IdSet,
    word_count: u32,
}

impl Decorated<'_> {
    /// Bytes of all pieces.
    pub(crate) fn len(&self) -> usize {
        if let [Fragment { start: 0, end, .. }] = self.fragments[..]
            && end == self.word_count
        {
            let tags = self
                .tags
                .map_or(0, |[open, close]| open.len() + close.len());
            return self.text.len() + self.matches.len() * tags + self.separator.len();
        }
        let mut len = 0;
        self.for_each_piece(|piece| len += piece.len());
        len
    }

    pub(crate) fn for_each_piece(&self, mut visit: impl FnMut(&[u8])) {
        let text = self.text;
        let mut places = words(text);
        let mut passed = 0;
        for &Fragment { start, end, .. } in &self.fragments {
            let mut unvisited = 0..0;
            let own_places = places.by_ref().skip((start - passed) as usize);
            for (number, place) in (start..end).zip(own_places) {
                if number == start && number > 0 {
                    unvisited.start = place.start;
                }
                unvisited.end = place.end;
                if let Some([open, close]) = self.tags
                    && self.matches.contains(number)
                {
                    visit(&text[unvisited.start..place.start]);
                    visit(open);
                    visit(&text[place]);
                    visit(close);
                    unvisited.start = unvisited.end;
                }
            }
            passed = end;
            if passed == self.word_count {
                unvisited.end = text.len();
            }
            visit(&text[unvisited]);
            visit(self.separator);
        }
    }
}

impl Summary {
    /// The runs of words with the most matches, in the order of the text. Without a match, the first words.
    fn choose(&self, matches: &IdSet, word_count: u32) -> Vec<Fragment> {
        let mut best = BinaryHeap::new();
        let mut end = 0;
        while let Some(found) = matches.next(end) {
            let start = end.max(found.saturating_sub(self.words / 2));
            end = word_count.min(start.saturating_add(self.words));
            let count = (start..end).filter(|word| matches.contains(*word)).count();
            best.push(Fragment {
                matches: Reverse(count as u32),
                start,
                end,
            });
            if best.len() > self.fragments {
                best.pop();
            }
        }
        let mut fragments = best.into_vec();
        fragments.sort_unstable_by_key(|fragment| fragment.start);
        if fragments.is_empty() {
            fragments.push(Fragment::first_words(word_count.min(self.words)));
        }
        fragments
    }
}
