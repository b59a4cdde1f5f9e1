//! Words that have to follow each other. The positions in their postings decide that, unless a document has one of them twice.

use super::leaves::{TermReader, has_indistinct_fields};
use super::{END, Shared};
use crate::filter::Scope;
use crate::index::Occurrence;

/// Most postings of the rarest word that one call of [`Phrase::skip`] tries.
const MAX_TRIES: usize = 32;

pub(super) struct Phrase<'a> {
    /// A bit for each text field.
    fields: u128,
    /// The ids of the words, in the order of the query.
    terms: Vec<u32>,
    readers: Vec<TermReader<'a>>,
    /// The index of the word with the fewest postings.
    rarest: usize,
    /// Number of these postings.
    pub postings: usize,
}

impl<'a> Phrase<'a> {
    /// `words` are numbers of the filter's terms. None if no document has one of them, or if the general way is needed.
    pub(super) fn new(scope: Scope, words: &[usize], shared: &mut Shared<'a>) -> Option<Self> {
        if scope.tags.is_some() || has_indistinct_fields(scope) || shared.scoring.prefers_near_words
        {
            return None;
        }
        shared.work += 100 * words.len();
        let dictionary = &shared.contents.texts.words;
        let ids = words
            .iter()
            .map(|word| dictionary.terms.find(&shared.filter.terms[*word].text));
        let terms: Vec<u32> = ids.collect::<Option<_>>()?;
        let reader = |(word, term): (&usize, &u32)| TermReader {
            postings: dictionary.postings[*term].reader(),
            rarity: shared.scoring.rarity(
                shared.statistics.terms.get(*word).copied().unwrap_or(0),
                false,
            ),
        };
        let rarest = (0..terms.len()).min_by_key(|at| dictionary.postings[terms[*at]].len())?;
        Some(Phrase {
            fields: scope.fields,
            readers: words.iter().zip(&terms).map(reader).collect(),
            postings: dictionary.postings[terms[rarest]].len(),
            rarest,
            terms,
        })
    }

    pub(super) fn has(&self, word: Occurrence) -> bool {
        self.terms.contains(&word.term) && self.fields >> word.label & 1 == 1
    }

    #[inline]
    pub(super) fn skip(&mut self, mut from: u32, shared: &mut Shared<'a>) -> u32 {
        for _ in 0..MAX_TRIES {
            let Some(rarest) = self.readers[self.rarest].postings.seek(from) else {
                return END;
            };
            shared.work += 8 * self.readers.len();
            let next_id = |reader: &mut TermReader<'a>| {
                reader
                    .postings
                    .seek(rarest.id)
                    .map_or(END, |posting| posting.id)
            };
            match self
                .readers
                .iter_mut()
                .map(next_id)
                .find(|id| *id > rarest.id)
            {
                Some(later) => from = later,
                None => return rarest.id,
            }
        }
        from
    }

    #[inline]
    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'a>) -> Option<f64> {
        if shared.is_random {
            return self.is_in_text(id, shared).then_some(0.0);
        }
        let mut score = 0.0;
        let mut start = None;
        let mut is_certain = true;
        for (reader, offset) in self.readers.iter_mut().zip(0..) {
            let posting = reader.postings.seek(id)?;
            if posting.id != id || posting.labels() & self.fields as u16 == 0 {
                return None;
            }
            match posting
                .once()
                .map(|once| (once.label, once.position.wrapping_sub(offset)))
            {
                Some(implied) if implied != *start.get_or_insert(implied) => return None,
                Some(_) => {}
                None => is_certain = false,
            }
            score += shared
                .scoring
                .posting(reader.rarity, posting, shared.contents);
            shared.work += 8;
        }
        (is_certain || self.is_in_text(id, shared)).then_some(score)
    }

    fn is_in_text(&self, id: u32, shared: &mut Shared<'a>) -> bool {
        let words = &shared.contents.texts.words;
        shared.work += 150 + words.length(id) / 2;
        words.has_phrase(id, &self.terms, self.fields)
    }
}
