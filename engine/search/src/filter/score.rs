//! The formulas that rank documents.

use super::Statistics;
use crate::arguments::named;
use crate::index::{Contents, Posting};
use crate::schema::{Definition, Hint};

const K1: f64 = 1.2_f32 as f64;
const B: f64 = 0.75;

/// A formula for scores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scorer {
    /// Okapi BM25.
    Bm25Std,
    /// The same, divided by the highest score.
    Bm25Norm,
    /// The same, mapped to the range from 0 to 1.
    Bm25Tanh,
    /// Redis's earlier variant, which ignores the length of a document.
    Bm25,
    /// TF-IDF, divided by the count of the document's most frequent word.
    TfIdf,
    /// TF-IDF, divided by the document's length.
    TfIdfDocNorm,
    /// The sum of the counts, and of a union the highest.
    DisMax,
    /// The document's own score.
    DocScore,
}

impl Scorer {
    /// The scorer with this name.
    pub fn named(name: &[u8]) -> Option<Scorer> {
        use Scorer::*;
        let all = [
            ("BM25STD", Bm25Std),
            ("BM25STD.NORM", Bm25Norm),
            ("BM25STD.TANH", Bm25Tanh),
            ("BM25", Bm25),
            ("TFIDF", TfIdf),
            ("TFIDF.DOCNORM", TfIdfDocNorm),
            ("DISMAX", DisMax),
            ("DOCSCORE", DocScore),
        ];
        named(&all, name)
    }

    pub(crate) fn is_okapi(self) -> bool {
        matches!(self, Scorer::Bm25Std | Scorer::Bm25Norm | Scorer::Bm25Tanh)
    }
}

/// A scorer with its options.
#[derive(Clone, Copy)]
pub(crate) struct Ranking {
    pub scorer: Scorer,
    /// BM25STD_TANH_FACTOR.
    pub tanh_factor: f64,
}

impl Default for Ranking {
    /// The cheapest one, for queries that need no score.
    fn default() -> Ranking {
        Ranking {
            scorer: Scorer::DocScore,
            tanh_factor: 4.0,
        }
    }
}

/// A scorer with the figures of the whole index.
#[derive(Clone, Copy)]
pub(super) struct Scoring {
    pub scorer: Scorer,
    documents: f64,
    mean_length: f64,
    length_weight: f64,
    /// 1 with NOFREQS.
    fixed_count: Option<f64>,
    /// True if the score is divided by the distance between the words.
    pub prefers_near_words: bool,
    tanh_factor: f64,
}

impl Scoring {
    pub(super) fn new(
        ranking: Ranking,
        definition: &Definition,
        statistics: &Statistics,
    ) -> Scoring {
        let scorer = ranking.scorer;
        let documents = statistics.documents.max(1) as f64;
        let mean_length = statistics.length.max(1) as f64 / documents;
        Scoring {
            scorer,
            documents,
            mean_length,
            length_weight: K1 * B / mean_length,
            fixed_count: definition.hints.contains(&Hint::NoFreqs).then_some(1.0),
            prefers_near_words: matches!(
                scorer,
                Scorer::Bm25 | Scorer::TfIdf | Scorer::TfIdfDocNorm
            ) && !definition.hints.contains(&Hint::NoOffsets),
            tanh_factor: ranking.tanh_factor,
        }
    }

    /// The weight of a term that this many documents have (IDF).
    pub(super) fn rarity(&self, documents: u64, is_tag: bool) -> f64 {
        let some = (documents as f64).clamp(1.0, self.documents);
        match self.scorer {
            Scorer::DisMax | Scorer::DocScore => 1.0,
            Scorer::Bm25 | Scorer::TfIdf | Scorer::TfIdfDocNorm => {
                (1.0 + (self.documents + 1.0) / some).log2().floor()
            }
            _ if is_tag => 0.0,
            _ => (1.0 + (self.documents - some + 0.5) / (some + 0.5)).ln(),
        }
    }

    /// The score of a term that a document has `count` times.
    #[inline]
    pub(super) fn term(&self, rarity: f64, count: f64, contents: &Contents, id: u32) -> f64 {
        self.formula(rarity, count, || contents.texts.length(id))
    }

    /// The score of a term in the document of one of its postings.
    #[inline(always)]
    pub(super) fn posting(&self, rarity: f64, posting: Posting, contents: &Contents) -> f64 {
        match posting.once() {
            Some(once) => self.formula(
                rarity,
                contents.texts.single_counts[once.label as usize],
                || once.length,
            ),
            None => self.term(rarity, posting.count(), contents, posting.id),
        }
    }

    #[inline(always)]
    fn formula(&self, rarity: f64, count: f64, length: impl FnOnce() -> u32) -> f64 {
        let count = self.fixed_count.unwrap_or(count);
        match self.scorer {
            scorer if scorer.is_okapi() && rarity > 0.0 => Okapi {
                rarity,
                length_weight: self.length_weight,
            }
            .of(count, length()),
            Scorer::Bm25 => rarity * count / (count + K1 * (0.5 + 0.5 * self.mean_length)),
            _ => rarity * count,
        }
    }

    /// The formula for a term, if it is the usual one.
    #[inline]
    pub(super) fn okapi(&self, rarity: f64) -> Option<Okapi> {
        (self.scorer.is_okapi() && rarity > 0.0 && self.fixed_count.is_none()).then_some(Okapi {
            rarity,
            length_weight: self.length_weight,
        })
    }

    /// The score of a union.
    #[inline]
    pub(super) fn either(&self, one: f64, other: f64) -> f64 {
        if self.scorer == Scorer::DisMax {
            one.max(other)
        } else {
            one + other
        }
    }

    /// The score of a document, from that of its terms and its `own`.
    #[inline]
    pub(super) fn document(&self, sum: f64, own: f64, contents: &Contents, id: u32) -> f64 {
        match self.scorer {
            Scorer::Bm25Std | Scorer::Bm25Norm | Scorer::Bm25 => own * sum,
            Scorer::Bm25Tanh => (own * sum / self.tanh_factor).tanh(),
            Scorer::TfIdf => own * sum / f64::from(contents.texts.highest_count(id).max(1.0)),
            Scorer::TfIdfDocNorm => own * sum / f64::from(contents.texts.length(id).max(1)),
            Scorer::DisMax => sum,
            Scorer::DocScore => own,
        }
    }
}

/// BM25 for one term. A loop over postings with it has no branch on the scorer.
#[derive(Clone, Copy)]
pub(super) struct Okapi {
    rarity: f64,
    length_weight: f64,
}

impl Okapi {
    #[inline(always)]
    fn of(self, count: f64, length: u32) -> f64 {
        self.rarity * count * (K1 + 1.0)
            / (count + K1 * (1.0 - B) + self.length_weight * f64::from(length))
    }

    #[inline(always)]
    pub(super) fn posting(self, posting: Posting, contents: &Contents) -> f64 {
        match posting.once() {
            Some(once) => self.of(
                contents.texts.single_counts[once.label as usize],
                once.length,
            ),
            None => self.of(posting.count(), contents.texts.length(posting.id)),
        }
    }
}
