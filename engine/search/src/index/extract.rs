//! A copy of the indexed values of a document. The key's shard makes it, so that any core can index it later.

use std::hash::BuildHasher;
use std::ops::Range;

use data::table::size_class::buffer_bytes;

use crate::document::{Document, Found};
use crate::error::{Error, Result, error, shown};
use crate::expression::{Condition, Value, ordered_bits, position};
use crate::schema::{Field, Flag, Index, Kind, LateSynonym};
use crate::text::Language;

/// The meaning of a value's bytes.
#[derive(Clone, Copy, PartialEq, Hash)]
pub(super) enum Encoding {
    /// No bytes: the document lacks a field with INDEXMISSING. JSON's `null` counts as present.
    Missing,
    /// A string that is the only value of its field, and no element of an array.
    WholeText,
    /// Any other string, or the numbers of a vector.
    Bytes,
    /// The [`ordered_bits`] of a number or of a position's score.
    Number,
    /// The text of a vector, which is only parsed if it has changed.
    JsonArray,
}

/// One value of a field.
#[derive(Hash)]
pub(super) struct Piece {
    pub field: usize,
    pub encoding: Encoding,
    place: Range<usize>,
}

pub(crate) struct Extract {
    /// In the order of the fields.
    pub(super) pieces: Vec<Piece>,
    bytes: Vec<u8>,
    /// None unless the index has a SCORE_FIELD.
    pub(super) score: Option<f32>,
    pub(super) language: Language,
    /// The last late synonym that applies to it.
    pub(super) last_synonym: Option<LateSynonym>,
    /// A hash of all the above. While a document keeps it, the document matches the same queries.
    pub fingerprint: u64,
    /// An estimate of the work of indexing it.
    pub work: usize,
}

pub(super) fn wrong_type(field: &Field) -> Error {
    error!(
        "Invalid JSON type for the {} field `{}`",
        field.type_name(),
        shown(&field.name)
    )
}

fn passes_filter(index: &Index, key: &[u8], document: Document<'_>) -> bool {
    let Some(Condition { expression, names }) = &index.filter else {
        return true;
    };
    let value = |name: &Vec<u8>| match index.definition.field(name) {
        _ if name == b"__key" => Ok(Value::Text(key.into())),
        Some(field) => document.value(&index.definition.fields[field].path),
        None => document.value(name),
    };
    let row: Result<Vec<_>> = names.iter().map(value).collect();
    row.and_then(|row| expression.holds(&row)) == Ok(true)
}

impl Extract {
    /// None if the index's FILTER excludes the document.
    ///
    /// # Errors
    /// A value does not fit its field.
    pub(crate) fn of(
        index: &Index,
        key: &[u8],
        document: Document<'_>,
        hasher: &impl BuildHasher,
    ) -> Result<Option<Extract>> {
        if !passes_filter(index, key, document) {
            return Ok(None);
        }
        let definition = &index.definition;
        let own = |path: &Option<Vec<u8>>| document.first(path.as_ref()?).ok()?;
        let score = own(&definition.score_field).and_then(Found::number);
        let language =
            own(&definition.language_field).and_then(|name| Language::named(&name.text()?));
        let mut extract = Extract {
            pieces: Vec::with_capacity(definition.fields.len().min(16)),
            bytes: Vec::with_capacity(128),
            score: definition
                .score_field
                .as_ref()
                .map(|_| score.unwrap_or(definition.score) as f32),
            language: language.unwrap_or(definition.language),
            fingerprint: 0,
            work: 0,
            last_synonym: definition.synonyms.last_late(),
        };
        for (number, field) in definition.fields.iter().enumerate() {
            if !field.has(Flag::NoIndex) || field.has(Flag::Sortable) && !field.is_text() {
                extract.add_field(number, field, document)?;
            }
        }
        let properties = (
            extract.score.map(f32::to_bits),
            extract.language.number(),
            extract.last_synonym,
        );
        extract.fingerprint = hasher.hash_one((&extract.pieces, &extract.bytes, properties));
        Ok(Some(extract))
    }

    fn add_field(&mut self, number: usize, field: &Field, document: Document<'_>) -> Result {
        let first = self.pieces.len();
        let mut result = Ok(());
        let mut matches = 0;
        let mut is_string = false;
        document.find(&field.path, |found| {
            is_string = found.is_string();
            matches += 1;
            result = match found
                .elements()
                .filter(|_| !matches!(field.kind, Kind::Vector(_)))
            {
                Some(mut elements) => {
                    elements.try_for_each(|element| self.add_value(number, field, element))
                }
                None => self.add_value(number, field, found),
            };
            result.is_ok()
        })?;
        if matches == 0 && field.has(Flag::IndexMissing) {
            self.push(number, Encoding::Missing, &[]);
        } else if matches == 1
            && is_string
            && let (Kind::Tag { .. }, [only]) = (field.kind, &mut self.pieces[first..])
        {
            only.encoding = Encoding::WholeText;
        }
        result
    }

    fn add_value(&mut self, number: usize, field: &Field, value: Found<'_>) -> Result {
        let invalid = |kind: &str| error!("Invalid {kind} value: '{}'", shown(&value.encoded()));
        let bits = |number: f64| ordered_bits(number).to_ne_bytes();
        match field.kind {
            _ if value.is_null() => {}
            Kind::GeoShape { .. } => {}
            Kind::Text { .. } => {
                let text = value.text().ok_or_else(|| wrong_type(field))?;
                self.work += text.len() * if field.has(Flag::Phonetic) { 200 } else { 50 };
                self.push(number, Encoding::Bytes, &text);
            }
            Kind::Tag { .. } => self.push(
                number,
                Encoding::Bytes,
                &value.tag().ok_or_else(|| wrong_type(field))?,
            ),
            Kind::Numeric => self.push(
                number,
                Encoding::Number,
                &bits(value.number().ok_or_else(|| invalid("numeric"))?),
            ),
            Kind::Geo => {
                let place = value
                    .text()
                    .and_then(|text| position(&text))
                    .ok_or_else(|| invalid("geo"))?;
                self.push(number, Encoding::Number, &bits(place.score() as f64));
            }
            Kind::Vector(_) => match value {
                Found::Field(_) => self.push(number, Encoding::Bytes, &value.encoded()),
                Found::Json(_) => self.push(number, Encoding::JsonArray, &value.encoded()),
            },
        }
        Ok(())
    }

    fn push(&mut self, field: usize, encoding: Encoding, bytes: &[u8]) {
        let place = self.bytes.len()..self.bytes.len() + bytes.len();
        self.bytes.extend_from_slice(bytes);
        self.pieces.push(Piece {
            field,
            encoding,
            place,
        });
        self.work += 400 + 2 * bytes.len();
    }

    pub(super) fn bytes_of(&self, piece: &Piece) -> &[u8] {
        &self.bytes[piece.place.clone()]
    }

    /// Bytes of its allocations.
    pub(crate) fn allocated(&self) -> usize {
        buffer_bytes(&self.pieces) + buffer_bytes(&self.bytes)
    }
}
