//! HIGHLIGHT and SUMMARIZE. They divide a text into words again, so the index needs no offsets.

use data::ordered::ColdSort;
use std::cmp::Reverse;
use std::ops::Range;

use super::{normalize, words};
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
    fields: Vec<Vec<u8>>,
    tags: [Vec<u8>; 2],
}

struct Summary {
    fields: Vec<Vec<u8>>,
    fragments: usize,
    words: usize,
    separator: Vec<u8>,
}

fn fields(words: &mut Arguments<'_>) -> Result<Vec<Vec<u8>>> {
    if words.take("FIELDS") {
        words.list()
    } else {
        Ok(Vec::new())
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

    /// The decorated value of a text field. None if neither option applies to it.
    pub(crate) fn apply(
        &self,
        field: &[u8],
        text: &[u8],
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Option<Vec<u8>> {
        let applies = |fields: &[Vec<u8>]| fields.is_empty() || fields.iter().any(|it| it == field);
        let tags = self
            .highlight
            .as_ref()
            .filter(|it| applies(&it.fields))
            .map(|it| &it.tags);
        let summary = self.summary.as_ref().filter(|it| applies(&it.fields));
        if tags.is_none() && summary.is_none() {
            return None;
        }
        let (mut term, mut out) = (Vec::new(), Vec::new());
        let words = Vec::from_iter(words(text).map(|place| {
            normalize(&text[place.clone()], &mut term);
            (place, is_wanted(&term))
        }));
        for fragment in summary.map_or_else(
            || std::iter::once(0..words.len()).collect(),
            |it| it.choose(&words),
        ) {
            let mut at = if fragment.start == 0 {
                0
            } else {
                words[fragment.start].0.start
            };
            let end = if fragment.end == words.len() {
                text.len()
            } else {
                words[fragment.end - 1].0.end
            };
            for ((place, _), [open, close]) in words[fragment]
                .iter()
                .filter(|(_, is_match)| *is_match)
                .zip(tags.into_iter().cycle())
            {
                out.extend([&text[at..place.start], open, &text[place.clone()], close].concat());
                at = place.end;
            }
            out.extend_from_slice(&text[at..end]);
            out.extend(
                summary
                    .filter(|_| words.iter().any(|(_, is_match)| *is_match))
                    .into_iter()
                    .flat_map(|it| &it.separator),
            );
        }
        Some(out)
    }
}

impl Summary {
    /// The runs of words with the most matches, in the order of the text. Without a match, the first words.
    fn choose(&self, words: &[(Range<usize>, bool)]) -> Vec<Range<usize>> {
        let (mut fragments, mut end) = (Vec::new(), 0);
        while let Some(found) = words[end..].iter().position(|(_, is_match)| *is_match) {
            let start = end + found.saturating_sub(self.words / 2);
            end = words.len().min(start + self.words);
            fragments.push(start..end);
        }
        fragments.sort_by_cached_key(|it| {
            Reverse(
                words[it.clone()]
                    .iter()
                    .filter(|(_, is_match)| *is_match)
                    .count(),
            )
        });
        fragments.truncate(self.fragments);
        fragments.cold_sort_by_key(|it| it.start);
        if fragments.is_empty() {
            fragments.push(0..words.len().min(self.words));
        }
        fragments
    }
}
