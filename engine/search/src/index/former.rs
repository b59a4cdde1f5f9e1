//! The indexed values of a document, copied before they change. A query that is older than the change enters them into small
//! [`Contents`] of its own, and searches those like the index.

use std::num::NonZeroI64;

use data::ids::IdSet;

use super::contents::POSTING_WORK;
use super::dictionary::CopiedTokens;
use super::documents::Facts;
use super::texts::CopiedText;
use super::{Contents, Scratch, Values};

/// The parts of an index that a query reads.
#[derive(Default)]
pub(crate) struct UsedParts {
    pub fields: IdSet,
    pub words: bool,
    pub suffixes: bool,
}

enum CopiedValues {
    Missing,
    Tags(CopiedTokens),
    Numbers(Box<[u64]>),
    Vectors(Box<[u8]>),
}

struct CopiedField {
    number: usize,
    values: CopiedValues,
}

/// A document as the index had it.
pub(crate) struct FormerDocument {
    /// Its id in the index.
    pub id: u32,
    key: Box<[u8]>,
    facts: Facts,
    score: Option<f32>,
    expiry: Option<NonZeroI64>,
    text: CopiedText,
    fields: Vec<CopiedField>,
}

impl FormerDocument {
    /// About its memory in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let values = self.fields.iter().map(|field| match &field.values {
            CopiedValues::Missing => 0,
            CopiedValues::Tags(tags) => tags.bytes(),
            CopiedValues::Numbers(numbers) => size_of_val(&**numbers),
            CopiedValues::Vectors(bytes) => bytes.len(),
        });
        size_of::<Self>()
            + self.key.len()
            + self.text.words.bytes()
            + self.fields.capacity() * size_of::<CopiedField>()
            + values.sum::<usize>()
    }
}

impl Contents {
    /// Copies the parts of a document that any of these queries uses.
    pub(crate) fn copy_document(&self, id: u32, users: &[&UsedParts]) -> FormerDocument {
        let copy_field = |number: usize| {
            let field = &self.fields[number];
            let values = match &field.values {
                _ if field.missing.contains(id) => CopiedValues::Missing,
                Values::Tags(tags) => CopiedValues::Tags(tags.copy_tokens(id)),
                Values::Numbers(numbers) => CopiedValues::Numbers(numbers.get(id).into()),
                Values::Vectors(vectors) => CopiedValues::Vectors(vectors.copy_bytes(id)?),
                Values::Elsewhere => return None,
            };
            Some(CopiedField { number, values })
        };
        let is_used = |number: &usize| {
            users
                .iter()
                .any(|used| used.fields.contains(*number as u32))
        };
        let mut text = self.texts.copy_counts(id);
        if users.iter().any(|used| used.words) {
            text.words = self.texts.words.copy_tokens(id);
        }
        let documents = &self.documents;
        FormerDocument {
            id,
            key: documents.keys.get(id).into(),
            facts: documents.facts[id],
            score: documents.scores.get(id).copied().flatten(),
            expiry: documents.expiry(id),
            text,
            fields: (0..self.fields.len())
                .filter(is_used)
                .filter_map(copy_field)
                .collect(),
        }
    }

    /// Adds a copy of a document, unless its key is there. Returns the work.
    pub(crate) fn enter_copy(
        &mut self,
        former: &FormerDocument,
        used: &UsedParts,
        scratch: &mut Scratch,
    ) -> usize {
        scratch.work = 2 * POSTING_WORK + former.bytes();
        if self.documents.keys.find(&former.key).is_some() {
            return scratch.work;
        }
        let id = self
            .documents
            .enter_copy(&former.key, former.facts, former.expiry);
        if former.score.is_some() {
            *self.documents.scores.at(id) = former.score;
        }
        self.texts.enter_copy(id, &former.text, used, scratch);
        for copied in former
            .fields
            .iter()
            .filter(|field| used.fields.contains(field.number as u32))
        {
            let field = &mut self.fields[copied.number];
            match (&copied.values, &mut field.values) {
                (CopiedValues::Missing, _) => _ = field.missing.insert(id),
                (CopiedValues::Tags(tokens), Values::Tags(tags)) => {
                    scratch.work +=
                        POSTING_WORK * tags.draft_copy(tokens, u32::MAX, used, &mut scratch.draft);
                    tags.set(id, &mut scratch.draft, None);
                }
                (CopiedValues::Numbers(values), Values::Numbers(numbers)) => {
                    scratch.work += POSTING_WORK * values.len();
                    numbers.set(id, values);
                }
                (CopiedValues::Vectors(bytes), Values::Vectors(vectors)) => {
                    vectors.enter_copy(id, bytes)
                }
                _ => unreachable!("a field keeps its type"),
            }
        }
        scratch.work
    }
}
