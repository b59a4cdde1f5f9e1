//! All structures of one index, and the way of a write into them. Only fields whose values
//! have changed are indexed again.

use data::defrag::Mover;
use data::ids::IdSet;
use data::table::size_class::{buffer_bytes, size_class};
use data::time::UnixMillis;

use super::dictionary::{Dictionary, Draft};
use super::documents::{Alarms, Documents};
use super::extract::{Encoding, Extract, Piece};
use super::numbers::Numbers;
use super::texts::Texts;
use super::vectors::Vectors;
use crate::error::{Error, Result};
use crate::schema::{Definition, Field, Flag, Kind};
use crate::text::fold_case;

/// Labels a tag that equals the whole value of its field, so that a query need not read the key.
pub(crate) const EXACT_TAG: u32 = 2;
/// Labels a tag that is the whole value in lower case.
pub(crate) const FOLDED_TAG: u32 = 1;
/// Labels any other tag.
const PARTIAL_TAG: u32 = 0;

/// The work of adding or removing a posting.
pub(super) const POSTING_WORK: usize = 450;

pub(crate) enum Values {
    Tags(Box<Dictionary>),
    Numbers(Box<Numbers>),
    Vectors(Box<Vectors>),
    /// The words of all text fields are in [`Contents::texts`].
    Elsewhere,
}

pub(crate) struct FieldContents {
    pub values: Values,
    /// With INDEXMISSING, the documents that lack the field.
    pub missing: IdSet,
}

/// Writes whose documents could not be indexed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Failures {
    pub count: u64,
    pub last_stamp: u64,
    pub last_error: Vec<u8>,
    pub last_key: Vec<u8>,
}

/// The new state of a key, as one index sees it.
pub(crate) struct Update {
    pub key: Box<[u8]>,
    /// See [`crate::Write::stamp`].
    pub stamp: u64,
    /// Names the key's value. Its partition knows the present version, and so can tell if a query has chosen an earlier one.
    pub version: u64,
    pub expiry: Option<UnixMillis>,
    /// The next time at which a field expires.
    pub next_change: Option<UnixMillis>,
    pub state: KeyState,
}

pub(crate) enum KeyState {
    /// It does not exist, has another type, or does not pass the FILTER.
    Absent,
    Present(Extract),
    /// One value that can't be indexed excludes its whole document.
    Refused(Error),
    /// Nothing but its expiry has changed.
    SameValue,
}

#[derive(Default)]
pub(crate) struct Contents {
    pub documents: Documents,
    pub texts: Texts,
    pub fields: Vec<FieldContents>,
    pub failures: Failures,
    pub alarms: Alarms,
}

/// Buffers that are kept from one write to the next.
#[derive(Default)]
pub(crate) struct Scratch {
    pub(super) draft: Draft,
    pub(super) term: Vec<u8>,
    numbers: Vec<u64>,
    /// The work of the write so far.
    pub(super) work: usize,
}

impl Contents {
    /// Empty contents for a few documents of one query.
    pub(crate) fn of_query(definition: &Definition) -> Contents {
        let mut contents = Contents::default();
        contents.add_fields(definition);
        // The terms that the query has found for its patterns may lack those of documents with such a late revision.
        contents.documents.revision = u64::MAX / 2;
        contents
    }

    /// Makes room for the fields that are new in `definition`.
    pub(crate) fn add_fields(&mut self, definition: &Definition) {
        for (number, field) in definition.fields.iter().enumerate().skip(self.fields.len()) {
            let values = match field.kind {
                Kind::Tag { .. } => Values::Tags(Dictionary::of_tags().into()),
                Kind::Numeric | Kind::Geo => Values::Numbers(Box::default()),
                Kind::Vector(shape) => Values::Vectors(Vectors::new(shape).into()),
                Kind::GeoShape { .. } => Values::Elsewhere,
                Kind::Text { weight } => {
                    self.texts.add_field(definition, number, weight as f32);
                    Values::Elsewhere
                }
            };
            self.fields.push(FieldContents {
                values,
                missing: IdSet::default(),
            });
        }
    }

    /// The tags of a field, or with None the words.
    #[inline]
    pub(crate) fn dictionary(&self, field: Option<usize>) -> &Dictionary {
        match field.map(|field| &self.fields[field].values) {
            None => &self.texts.words,
            Some(Values::Tags(tags)) => tags,
            Some(_) => unreachable!("plans check the types of fields"),
        }
    }

    #[inline]
    pub(crate) fn numbers(&self, field: usize) -> &Numbers {
        match &self.fields[field].values {
            Values::Numbers(numbers) => numbers,
            _ => unreachable!("plans check the types of fields"),
        }
    }

    #[inline]
    pub(crate) fn vectors(&self, field: usize) -> &Vectors {
        match &self.fields[field].values {
            Values::Vectors(vectors) => vectors,
            _ => unreachable!("plans check the types of fields"),
        }
    }

    pub(crate) fn vectors_mut(&mut self, field: usize) -> &mut Vectors {
        match &mut self.fields[field].values {
            Values::Vectors(vectors) => vectors,
            _ => unreachable!("a field keeps its type"),
        }
    }

    /// The numbers of the fields that have a graph.
    pub(crate) fn graph_fields(&self) -> impl Iterator<Item = usize> {
        (0..self.fields.len()).filter(|field| matches!(&self.fields[*field].values, Values::Vectors(vectors) if vectors.graph.is_some()))
    }

    /// Number of vectors that wait for their links.
    pub(crate) fn unlinked(&self) -> usize {
        self.graph_fields()
            .map(|field| self.vectors(field).waiting.len())
            .sum()
    }

    /// Memory in bytes that the index takes without any document.
    pub(crate) fn fixed_bytes(&self) -> usize {
        let boxes = self.fields.iter().map(|field| match &field.values {
            Values::Tags(_) => size_of::<Dictionary>(),
            Values::Numbers(_) => size_of::<Numbers>(),
            Values::Vectors(_) => size_of::<Vectors>(),
            Values::Elsewhere => 0,
        });
        buffer_bytes(&self.fields) + boxes.map(size_class).sum::<usize>()
    }

    /// Memory in bytes for the documents.
    pub(crate) fn bytes(&self) -> usize {
        let fields = self.fields.iter().map(|field| {
            field.missing.bytes()
                + match &field.values {
                    Values::Tags(tags) => tags.bytes(),
                    Values::Numbers(numbers) => numbers.bytes(),
                    Values::Vectors(vectors) => vectors.bytes(),
                    Values::Elsewhere => 0,
                }
        });
        self.documents.bytes() + self.texts.bytes() + self.alarms.bytes() + fields.sum::<usize>()
    }

    /// Makes the contents agree with a key. Returns the work for a [`crate::Budget`].
    pub(crate) fn apply(
        &mut self,
        definition: &Definition,
        update: &Update,
        scratch: &mut Scratch,
    ) -> usize {
        debug_assert_eq!(self.fields.len(), definition.fields.len());
        scratch.work = 500 + 150 * self.fields.len();
        match &update.state {
            KeyState::SameValue => {
                if let Some(id) = self.documents.keys.find(&update.key) {
                    self.documents.set_expiry(id, update.expiry);
                    self.documents.renew_revision(id);
                }
                return scratch.work;
            }
            KeyState::Absent => self.remove(&update.key, scratch),
            KeyState::Refused(error) => self.refuse(update, error, scratch),
            KeyState::Present(extract) => {
                if let Err(error) = self.put(definition, update, extract, scratch) {
                    self.refuse(update, &error, scratch);
                }
            }
        }
        self.alarms.set(&update.key, update.next_change);
        debug_assert!(
            self.documents.len() > 0 || self.texts.words.records == 0,
            "postings go with their documents"
        );
        scratch.work
    }

    fn refuse(&mut self, update: &Update, Error(why): &Error, scratch: &mut Scratch) {
        self.failures = Failures {
            count: self.failures.count + 1,
            last_stamp: update.stamp,
            last_error: why.clone().into(),
            last_key: update.key.to_vec(),
        };
        self.remove(&update.key, scratch);
    }

    fn remove(&mut self, key: &[u8], scratch: &mut Scratch) {
        let Some(id) = self.documents.keys.find(key) else {
            return;
        };
        for field in &mut self.fields {
            field.missing.remove(id);
            match &mut field.values {
                Values::Tags(tags) => {
                    scratch.work += POSTING_WORK * tags.length(id);
                    tags.set(id, &mut scratch.draft, None);
                }
                Values::Numbers(numbers) => numbers.set(id, &[]),
                Values::Vectors(vectors) => scratch.work += vectors.set(id, None),
                Values::Elsewhere => {}
            }
        }
        self.texts.remove(id, scratch);
        self.documents.remove(id);
    }

    fn put(
        &mut self,
        definition: &Definition,
        update: &Update,
        extract: &Extract,
        scratch: &mut Scratch,
    ) -> Result {
        let id = self.documents.enter(&update.key);
        self.documents.set_expiry(id, update.expiry);
        if !self.documents.note_write(id, update, extract.fingerprint) {
            return Ok(());
        }
        if extract.score.is_some() {
            *self.documents.scores.at(id) = extract.score;
        }
        let mut by_field = extract
            .pieces
            .chunk_by(|one, other| one.field == other.field)
            .peekable();
        for (number, contents) in self.fields.iter_mut().enumerate() {
            let field = &definition.fields[number];
            let mut pieces = by_field
                .next_if(|pieces| pieces[0].field == number)
                .unwrap_or_default();
            if let [
                Piece {
                    encoding: Encoding::Missing,
                    ..
                },
            ] = pieces
            {
                contents.missing.insert(id);
                pieces = &[];
            } else {
                contents.missing.remove(id);
            }
            match &mut contents.values {
                Values::Tags(tags) => {
                    for piece in pieces {
                        scratch.add_tags(tags, field, extract.bytes_of(piece), piece.encoding);
                    }
                    tags.set(id, &mut scratch.draft, None);
                }
                Values::Numbers(numbers) => {
                    let bytes = pieces
                        .iter()
                        .filter_map(|piece| extract.bytes_of(piece).first_chunk());
                    scratch.numbers.clear();
                    scratch
                        .numbers
                        .extend(bytes.copied().map(u64::from_ne_bytes));
                    scratch.work += POSTING_WORK * pieces.len();
                    numbers.set(id, &scratch.numbers);
                }
                Values::Vectors(vectors) => {
                    scratch.work += vectors.put(id, &update.key, field, extract, pieces)?
                }
                Values::Elsewhere => {}
            }
        }
        self.texts.put(id, definition, extract, scratch);
        Ok(())
    }

    /// Frees about `count` entries of an index that was dropped. Returns true if little is left.
    pub(crate) fn release_some(&mut self, count: usize) -> bool {
        self.fields.pop_if(|field| match &mut field.values {
            Values::Tags(tags) => tags.release_some(count),
            Values::Numbers(numbers) => numbers.release_some(count),
            Values::Vectors(vectors) => vectors.release_some(count),
            Values::Elsewhere => true,
        });
        self.fields.is_empty()
            && self.texts.release_some(count)
            && self.documents.release_some(count)
            && self.alarms.release_some(count)
    }

    /// See [`data::ids::Column::defrag`].
    pub(crate) fn defrag(&mut self, step: u32, mover: &mut Mover<'_>) -> bool {
        let mut has_more = self.documents.defrag(step, mover)
            | self.texts.defrag(step, mover)
            | self.alarms.defrag(step, mover);
        for field in &mut self.fields {
            has_more |= match &mut field.values {
                Values::Tags(tags) => tags.defrag(step, mover),
                Values::Numbers(numbers) => numbers.defrag(step, mover),
                Values::Vectors(vectors) => vectors.defrag(step, mover),
                Values::Elsewhere => false,
            };
        }
        has_more
    }
}

impl Scratch {
    /// Adds its term to a dictionary and to its draft. Returns the term's id.
    #[inline]
    pub(super) fn add_term(&mut self, dictionary: &mut Dictionary, field: &Field) -> u32 {
        let id = dictionary.terms.enter(&self.term);
        self.draft.add(id);
        self.work += POSTING_WORK;
        if field.has(Flag::SuffixTrie) {
            self.work += POSTING_WORK * dictionary.terms.add_suffixes(id);
        }
        id
    }

    fn add_tags(&mut self, tags: &mut Dictionary, field: &Field, text: &[u8], encoding: Encoding) {
        let Kind::Tag {
            separator,
            keeps_case,
        } = field.kind
        else {
            unreachable!("only tag fields have tags")
        };
        for mut tag in text.split(|byte| Some(*byte) == separator) {
            if separator.is_some() {
                tag = tag.trim_ascii();
            }
            if tag.is_empty() && !field.has(Flag::IndexEmpty) {
                continue;
            }
            tag.clone_into(&mut self.term);
            if !keeps_case {
                fold_case(&mut self.term);
            }
            let label = match encoding == Encoding::WholeText && tag.len() == text.len() {
                true if self.term == tag => EXACT_TAG,
                true => FOLDED_TAG,
                false => PARTIAL_TAG,
            };
            self.draft.begin_value(label);
            self.add_term(tags, field);
        }
    }
}
