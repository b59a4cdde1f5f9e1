//! Words that have to follow each other. The positions in their postings decide that, unless a document has one of them twice.

use super::terms::{FoundTerm, has_indistinct_fields};
use super::{END, Shared};
use crate::filter::{Clause, Proximity};
use crate::index::{Occurrence, Reader};

/// Most postings of the rarest word that one call of [`Phrase::skip`] tries.
const MAX_TRIES: usize = 32;
/// A longer phrase is an intersection like any other, whose test can pause.
const MAX_WORDS: usize = 16;

pub(super) struct Phrase {
    /// A bit for each text field.
    fields: u128,
    /// The ids of the words, in the order of the query.
    terms: Vec<u32>,
    words: Vec<FoundTerm>,
    /// The index of the word with the fewest postings.
    rarest: usize,
    /// Number of these postings.
    pub postings: usize,
}

impl Phrase {
    /// None unless the clauses are single words that have to follow each other. Also if no document has one of them, or if the
    /// general way is needed.
    pub(super) fn new(
        clauses: &[Clause],
        proximity: Option<Proximity>,
        shared: &mut Shared<'_>,
    ) -> Option<Self> {
        proximity.filter(|proximity| proximity.is_ordered && proximity.slop == 0)?;
        let Clause::Terms(scope, _) = clauses.first()? else {
            return None;
        };
        if clauses.len() > MAX_WORDS
            || scope.tags.is_some()
            || has_indistinct_fields(*scope)
            || shared.scoring.prefers_near_words
        {
            return None;
        }
        let dictionary = &shared.contents.texts.words;
        let find = |clause: &Clause| match clause {
            Clause::Terms(own, numbers) if own == scope && numbers.len() == 1 => {
                let text = &shared.filter.terms[numbers.start].text;
                shared.meter.work += 100 + text.len() / 4;
                let documents = shared.statistics.documents_with(numbers.start);
                Some(FoundTerm::new(
                    dictionary.terms.find(text)?,
                    shared.scoring.rarity(documents, false),
                ))
            }
            _ => None,
        };
        let words: Vec<_> = clauses.iter().map(find).collect::<Option<_>>()?;
        let terms = Vec::from_iter(words.iter().map(|word| word.id));
        let rarest = (0..terms.len()).min_by_key(|at| dictionary.postings[terms[*at]].len())?;
        Some(Phrase {
            fields: scope.fields,
            words,
            postings: dictionary.postings[terms[rarest]].len(),
            rarest,
            terms,
        })
    }

    pub(super) fn has(&self, word: Occurrence) -> bool {
        self.terms.contains(&word.term) && self.fields >> word.label & 1 == 1
    }

    #[inline]
    pub(super) fn skip(&mut self, mut from: u32, shared: &mut Shared<'_>) -> u32 {
        let dictionary = &shared.contents.texts.words;
        let readers = shared.readers.of_all(&mut self.words, dictionary);
        for _ in 0..MAX_TRIES {
            let Some(rarest) = readers[self.rarest].seek(from) else {
                return END;
            };
            shared.meter.work += 8 * readers.len();
            let next_id =
                |reader: &mut Reader<'_>| reader.seek(rarest.id).map_or(END, |posting| posting.id);
            match readers.iter_mut().map(next_id).find(|id| *id > rarest.id) {
                Some(later) => from = later,
                None => return rarest.id,
            }
        }
        from
    }

    #[inline]
    pub(super) fn test(&mut self, id: u32, shared: &mut Shared<'_>) -> Option<f64> {
        if shared.is_random {
            return self.is_in_text(id, shared).then_some(0.0);
        }
        let mut score = 0.0;
        let mut start = None;
        let mut is_certain = true;
        let dictionary = &shared.contents.texts.words;
        let readers = shared.readers.of_all(&mut self.words, dictionary);
        for ((reader, word), offset) in readers.iter_mut().zip(&self.words).zip(0..) {
            let posting = reader.seek(id)?;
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
                .posting(word.rarity, posting, shared.contents);
            shared.meter.work += 8;
        }
        (is_certain || self.is_in_text(id, shared)).then_some(score)
    }

    fn is_in_text(&self, id: u32, shared: &mut Shared<'_>) -> bool {
        let words = &shared.contents.texts.words;
        shared.meter.work += 150 + words.length(id) / 2;
        words.has_phrase(id, &self.terms, self.fields, &mut shared.meter.work)
    }
}
