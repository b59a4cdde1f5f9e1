//! One index over one part of the keys, and the way of a write into it. Only fields whose sources
//! have changed are indexed again.

use std::hash::{BuildHasher, Hasher};

use data::ids::{Column, IdSet};

use super::Write;
use super::dictionary::{Dictionary, Draft};
use super::documents::{Alarms, Documents};
use super::numbers::Numbers;
use super::vectors::{Point, Vectors};
use crate::document::{Document, Found};
use crate::error::{Error, Result, error, shown};
use crate::expression::{Value, ordered_bits, position};
use crate::schema::{Definition, Field, Flag, Index, Kind};
use crate::text::{Language, MIN_STEMMED_BYTES, STEM_MARK, fold_case, normalize, words};

/// Labels a tag that equals the whole value of its field, so that a query need not read the key.
pub(crate) const EXACT_TAG: u32 = 2;
/// Labels a tag that is the whole value in lower case.
pub(crate) const FOLDED_TAG: u32 = 1;

/// The work of adding or removing a posting.
const TERM: usize = 700;

pub(crate) enum Values {
    Tags(Box<Dictionary>),
    Numbers(Box<Numbers>),
    Vectors(Box<Vectors>),
    /// The words of all text fields share one dictionary.
    Elsewhere,
}

/// What is rarely needed about the text of a document.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C, packed(4))]
pub(crate) struct TextFacts {
    pub highest_count: f32,
    /// A hash of all texts.
    fingerprint: u64,
}

/// Writes whose documents could not be indexed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Failures {
    pub count: u64,
    pub last_stamp: u64,
    pub last_error: Vec<u8>,
    pub last_key: Vec<u8>,
}

#[derive(Default)]
pub(crate) struct Part {
    pub documents: Documents,
    pub words: Dictionary,
    pub texts: Column<TextFacts>,
    /// Numbers of words, each multiplied by the weight of its field.
    pub lengths: Column<u32>,
    pub total_length: u64,
    /// For each field its values, and with INDEXMISSING the documents that lack it.
    pub fields: Vec<(Values, IdSet)>,
    pub failures: Failures,
    pub(super) alarms: Alarms,
    hasher: foldhash::quality::RandomState,
}

/// Buffers that are kept from one write to the next.
#[derive(Default)]
pub(super) struct Scratch {
    draft: Draft,
    term: Vec<u8>,
    numbers: Vec<u64>,
    /// The work of the write that depends on the size of its values.
    pub work: usize,
}

fn wrong_type(field: &Field) -> Error {
    error!(
        "Invalid JSON type for the {} field `{}`",
        field.type_name(),
        shown(&field.name)
    )
}

/// What the path of a field finds in a document.
#[derive(Clone, Copy, PartialEq)]
enum Presence {
    /// Nothing, or only nulls.
    Missing,
    /// One value, which is no array.
    Single,
    Other,
}

/// Adds the values of a field, without nulls.
fn find_values<'a>(
    document: Document<'a>,
    field: &Field,
    values: &mut Vec<Found<'a>>,
) -> Result<Presence> {
    let (mut is_there, mut matches, mut has_array) = (false, 0, false);
    document.find(&field.path, |found| {
        let elements = found
            .elements()
            .filter(|_| !matches!(field.kind, Kind::Vector(_)));
        is_there |= !found.is_null();
        has_array |= elements.is_some();
        matches += 1;
        match elements {
            Some(elements) => values.extend(elements.filter(|it| !it.is_null())),
            None => values.extend(Some(found).filter(|it| !it.is_null())),
        }
        true
    })?;
    Ok(match is_there {
        false => Presence::Missing,
        true if matches == 1 && !has_array => Presence::Single,
        true => Presence::Other,
    })
}

fn passes_filter(index: &Index, key: &[u8], document: Document<'_>) -> bool {
    let Some((filter, names)) = &index.filter else {
        return true;
    };
    let value = |name: &Vec<u8>| match index.definition.field(name) {
        _ if name == b"__key" => Ok(Value::Text(key.into())),
        field => document.value(field.map_or(name, |it| &index.definition.fields[it].path)),
    };
    names
        .iter()
        .map(value)
        .collect::<Result<Vec<_>>>()
        .and_then(|row| filter.holds(&row))
        == Ok(true)
}

impl Part {
    /// Makes room for the fields that are new in `definition`.
    pub(super) fn add_fields(&mut self, definition: &Definition) {
        for field in &definition.fields[self.fields.len()..] {
            let values = match field.kind {
                Kind::Tag { .. } => Values::Tags(Dictionary::of_tags().into()),
                Kind::Numeric | Kind::Geo => Values::Numbers(Box::default()),
                Kind::Vector(shape) => Values::Vectors(Vectors::new(shape).into()),
                Kind::Text { .. } | Kind::GeoShape { .. } => Values::Elsewhere,
            };
            self.fields.push((values, IdSet::default()));
        }
    }

    /// The tags of a field, or with None the words.
    #[inline]
    pub(crate) fn dictionary(&self, field: Option<usize>) -> &Dictionary {
        match field.map(|it| &self.fields[it].0) {
            None => &self.words,
            Some(Values::Tags(tags)) => tags,
            Some(_) => unreachable!("plans check the types of fields"),
        }
    }

    #[inline]
    pub(crate) fn numbers(&self, field: usize) -> &Numbers {
        match &self.fields[field].0 {
            Values::Numbers(numbers) => numbers,
            _ => unreachable!("plans check the types of fields"),
        }
    }

    #[inline]
    pub(crate) fn vectors(&self, field: usize) -> &Vectors {
        match &self.fields[field].0 {
            Values::Vectors(vectors) => vectors,
            _ => unreachable!("plans check the types of fields"),
        }
    }

    pub(crate) fn all_vectors(&self) -> impl Iterator<Item = &Vectors> {
        self.fields.iter().filter_map(|it| match &it.0 {
            Values::Vectors(vectors) => Some(&**vectors),
            _ => None,
        })
    }

    /// Number of vectors that wait for their links.
    pub(crate) fn unlinked(&self) -> usize {
        self.all_vectors().map(|it| it.waiting.len()).sum()
    }

    /// Memory in bytes. The places of deleted documents and terms count until [`Part::take_storage`].
    pub(crate) fn bytes(&self) -> usize {
        let fields = self.fields.iter().map(|(values, _)| match values {
            Values::Tags(tags) => tags.bytes(),
            Values::Numbers(numbers) => numbers.bytes(),
            Values::Vectors(vectors) => vectors.bytes(),
            Values::Elsewhere => 0,
        });
        self.documents.bytes()
            + self.words.bytes()
            + self.alarms.bytes()
            + self.texts.bytes()
            + self.lengths.bytes()
            + fields.sum::<usize>()
    }

    /// Takes the memory of a part without documents.
    pub(super) fn take_storage(&mut self, definition: &Definition) -> Part {
        let mut old = std::mem::take(self);
        self.add_fields(definition);
        self.documents.written = old.documents.written;
        self.failures = std::mem::take(&mut old.failures);
        if !old.alarms.is_empty() {
            self.alarms = std::mem::take(&mut old.alarms);
        }
        old
    }

    /// Makes the part agree with a key. One value that can't be indexed excludes its whole document.
    pub(super) fn set(
        &mut self,
        index: &Index,
        write: &Write<'_>,
        document: Option<Document<'_>>,
        scratch: &mut Scratch,
    ) {
        self.alarms
            .set(write.key, document.and_then(Document::next_change));
        if let Some(document) = document.filter(|it| passes_filter(index, write.key, *it)) {
            match self.put(&index.definition, write, document, scratch) {
                Ok(()) => return,
                Err(error) => self.note_failure(write, &error.0),
            }
        }
        if let Some(id) = self.documents.keys.find(write.key) {
            self.remove(id, scratch);
        }
    }

    pub(super) fn note_failure(&mut self, write: &Write<'_>, why: &str) {
        self.failures = Failures {
            count: self.failures.count + 1,
            last_stamp: write.stamp,
            last_error: why.into(),
            last_key: write.key.into(),
        };
    }

    fn remove(&mut self, id: u32, scratch: &mut Scratch) {
        for (values, missing) in &mut self.fields {
            missing.remove(id);
            match values {
                Values::Tags(tags) => _ = tags.set(id, &mut scratch.draft),
                Values::Numbers(numbers) => numbers.set(id, &[]),
                Values::Vectors(vectors) => scratch.work += vectors.set(id, None),
                Values::Elsewhere => {}
            }
        }
        scratch.work += TERM * self.words.length(id);
        self.words.set(id, &mut scratch.draft);
        self.total_length -= u64::from(self.lengths.take(id));
        self.texts.take(id);
        self.documents.remove(id);
    }

    fn put(
        &mut self,
        definition: &Definition,
        write: &Write<'_>,
        document: Document<'_>,
        scratch: &mut Scratch,
    ) -> Result {
        let own = |path: &Option<Vec<u8>>| document.first(path.as_ref()?).ok()?;
        let id = self.documents.enter(write.key);
        self.documents.note_write(id, write);
        if definition.score_field.is_some() {
            let score = own(&definition.score_field).and_then(Found::number);
            *self.documents.scores.at(id) = score.unwrap_or(definition.score) as f32;
        }
        let (mut found, mut texts, mut label) = (Vec::new(), Vec::new(), 0);
        for (field, (values, missing)) in definition.fields.iter().zip(&mut self.fields) {
            found.clear();
            let is_read =
                !field.has(Flag::NoIndex) || field.has(Flag::Sortable) && !field.is_text();
            let presence = is_read
                .then(|| find_values(document, field, &mut found))
                .transpose()?;
            match presence == Some(Presence::Missing) && field.has(Flag::IndexMissing) {
                true => missing.insert(id),
                false => missing.remove(id),
            };
            match (values, field.kind) {
                (Values::Tags(tags), _) => {
                    if found.iter().any(|it| it.tag().is_none()) {
                        return Err(wrong_type(field));
                    }
                    for value in &found {
                        scratch.add_tags(tags, field, *value, presence == Some(Presence::Single));
                    }
                    tags.set(id, &mut scratch.draft);
                }
                (Values::Numbers(numbers), _) => {
                    numbers.set(id, scratch.read_numbers(field, &found)?)
                }
                (Values::Vectors(vectors), _) => {
                    scratch.work +=
                        put_vectors(vectors, id, field, &found, self.hasher.build_hasher())?
                }
                (_, Kind::Text { weight }) => {
                    for value in &found {
                        texts.push(Text {
                            label,
                            field,
                            weight: weight as f32,
                            text: value.text().ok_or_else(|| wrong_type(field))?,
                        });
                    }
                    label += 1;
                }
                _ => {}
            }
        }
        if label > 0 {
            let language =
                own(&definition.language_field).and_then(|it| Language::named(&it.text()?));
            self.put_texts(
                id,
                &texts,
                definition,
                language.unwrap_or(definition.language),
                scratch,
            );
        }
        Ok(())
    }

    fn put_texts(
        &mut self,
        id: u32,
        texts: &[Text<'_>],
        definition: &Definition,
        language: Language,
        scratch: &mut Scratch,
    ) {
        let fingerprint = texts.iter().fold(language.number() as u64, |hash, it| {
            self.hasher.hash_one((hash, it.label, &it.text))
        });
        if self.texts.at(id).fingerprint == fingerprint {
            return;
        }
        let (
            Scratch {
                draft, term, work, ..
            },
            mut length,
            mut variant,
        ) = (scratch, 0.0, vec![STEM_MARK]);
        for Text {
            label,
            field,
            weight,
            text,
        } in texts
        {
            draft.begin_value(*label, *weight);
            if text.is_empty() && field.has(Flag::IndexEmpty) {
                self.words.add(draft, b"", false);
            }
            for word in words(text) {
                normalize(&text[word], term);
                if definition.is_stop_word(term) {
                    continue;
                }
                self.words.add(draft, term, false);
                (length, *work) = (length + weight, *work + 2 * TERM);
                if term.len() >= MIN_STEMMED_BYTES
                    && !field.has(Flag::NoStem)
                    && let stem = language.stem(term)
                    && *stem != **term
                {
                    variant.truncate(1);
                    variant.extend_from_slice(&stem);
                    self.words.add(draft, &variant, true);
                }
            }
        }
        let length = f32::ceil(length) as u32;
        *self.texts.at(id) = TextFacts {
            highest_count: self.words.set(id, draft),
            fingerprint,
        };
        self.total_length += u64::from(length);
        self.total_length -= u64::from(std::mem::replace(self.lengths.at(id), length));
    }

    /// Frees about `count` entries of a part that is being dropped. Returns true if little is left.
    pub(super) fn release_some(&mut self, count: usize) -> bool {
        self.fields.pop_if(|(values, _)| match values {
            Values::Tags(tags) => tags.release_some(count),
            Values::Numbers(numbers) => numbers.release_some(count),
            Values::Vectors(vectors) => vectors.release_some(count),
            Values::Elsewhere => true,
        });
        self.fields.is_empty()
            && self.words.release_some(count)
            && self.texts.release_some(count * 16)
            && self.lengths.release_some(count * 16)
            && self.documents.release_some(count)
            && self.alarms.release_some(count)
    }
}

/// A value of a text field.
struct Text<'a> {
    /// The number of the field among the text fields.
    label: u32,
    field: &'a Field,
    weight: f32,
    text: std::borrow::Cow<'a, [u8]>,
}

impl Scratch {
    fn add_tags(
        &mut self,
        tags: &mut Dictionary,
        field: &Field,
        value: Found<'_>,
        is_single: bool,
    ) {
        let Kind::Tag {
            separator,
            keeps_case,
        } = field.kind
        else {
            unreachable!("only tag fields have tags")
        };
        let (keeps_empty, is_whole) = (
            field.has(Flag::IndexEmpty),
            is_single && value.text().is_some(),
        );
        let text = value.tag().unwrap_or_default();
        let pieces = text.split(|byte| Some(*byte) == separator).map(|it| {
            if separator.is_some() {
                it.trim_ascii()
            } else {
                it
            }
        });
        for piece in pieces.filter(|it| keeps_empty || !it.is_empty()) {
            piece.clone_into(&mut self.term);
            if !keeps_case {
                fold_case(&mut self.term);
            }
            let label = match is_whole && piece.len() == text.len() {
                true if self.term == piece => EXACT_TAG,
                true => FOLDED_TAG,
                false => 0,
            };
            self.draft.begin_value(label, 1.0);
            self.work += TERM;
            tags.add(&mut self.draft, &self.term, false);
        }
    }

    fn read_numbers(&mut self, field: &Field, values: &[Found<'_>]) -> Result<&[u64]> {
        self.numbers.clear();
        for value in values {
            let (number, kind) = match field.kind {
                Kind::Geo => (
                    value
                        .text()
                        .and_then(|it| position(&it))
                        .map(|it| it.score() as f64),
                    "geo",
                ),
                _ => (value.number(), "numeric"),
            };
            self.numbers.push(ordered_bits(number.ok_or_else(|| {
                error!("Invalid {kind} value: '{}'", shown(&value.encoded()))
            })?));
        }
        Ok(&self.numbers)
    }
}

fn put_vectors(
    vectors: &mut Vectors,
    id: u32,
    field: &Field,
    values: &[Found<'_>],
    mut hasher: impl Hasher,
) -> Result<usize> {
    values.iter().for_each(|it| hasher.write(&it.encoded()));
    if vectors.has_source(id, hasher.finish()) {
        return Ok(0);
    }
    let shape = vectors.points.shape;
    let mut bytes = Vec::with_capacity(shape.size());
    for value in values {
        let start = bytes.len();
        match value {
            Found::Field(_) => bytes.extend_from_slice(&value.encoded()),
            Found::Json(_) => {
                for element in value.elements().ok_or_else(|| wrong_type(field))? {
                    shape.scalar.push(
                        element.number().ok_or_else(|| wrong_type(field))?,
                        &mut bytes,
                    );
                }
            }
        }
        if bytes.len() - start != shape.size() {
            return Err(error!(
                "Could not add vector with blob size {} (expected size {})",
                bytes.len() - start,
                shape.size()
            ));
        }
    }
    let reading = bytes.len()
        * if matches!(values, [Found::Json(_), ..]) {
            15
        } else {
            1
        };
    Ok(reading
        + vectors.set(
            id,
            (!bytes.is_empty()).then(|| Point::new(&shape, bytes.into(), hasher.finish())),
        ))
}
