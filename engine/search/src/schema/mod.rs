//! Definitions of indexes. Only these are logged and saved: an index is a function of the keys.

mod addition;
mod adoption;
mod catalog;
mod change;
mod dictionaries;
mod field;
mod field_table;
pub mod stored;
mod synonyms;
mod syntax;
mod verbs;
mod version;
mod word_lists;

use std::borrow::Cow;

use data::ordered::OrderedSet;
use data::value::Type;

pub use addition::Addition;
pub use adoption::Adoption;
pub use catalog::{Catalog, Index, Serial};
pub use change::{Change, Origin, Verb};
pub(crate) use field::*;
pub(crate) use field_table::FieldTable;
pub use synonyms::Synonyms;
pub(crate) use synonyms::{LateSynonym, Synonym};
pub use verbs::{deletes_documents, find_verb, public_name};
pub use version::Version;
pub use word_lists::{WordList, WordLists};

use crate::text::{Language, is_default_stop_word};

/// Options of FT.CREATE that save memory in Redis. Here they only have its effects on queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Hint {
    NoFreqs,
    NoFields,
    NoOffsets,
    NoHighlights,
    MaxTextFields,
}

pub(crate) const HINTS: [(&str, Hint); 5] = [
    ("NOFREQS", Hint::NoFreqs),
    ("NOFIELDS", Hint::NoFields),
    ("NOOFFSETS", Hint::NoOffsets),
    ("NOHL", Hint::NoHighlights),
    ("MAXTEXTFIELDS", Hint::MaxTextFields),
];

/// All that commands have said about an index.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Definition {
    /// The name of the index.
    pub name: Vec<u8>,
    /// The indexed keys begin with one of these.
    pub prefixes: Vec<Vec<u8>>,
    /// A TEMPORARY index is dropped after this many milliseconds without use.
    pub lifetime_ms: Option<u64>,
    /// Further names of the index.
    pub aliases: OrderedSet<Vec<u8>>,
    pub(crate) is_json: bool,
    pub(crate) filter: Option<Vec<u8>>,
    pub(crate) language: Language,
    pub(crate) language_field: Option<Vec<u8>>,
    pub(crate) score: f64,
    pub(crate) score_field: Option<Vec<u8>>,
    pub(crate) payload_field: Option<Vec<u8>>,
    /// None for the default list.
    pub(crate) stop_words: Option<OrderedSet<Vec<u8>>>,
    /// The groups of FT.SYNUPDATE.
    pub synonyms: Synonyms,
    pub(crate) hints: OrderedSet<Hint>,
    /// Fields are only ever appended, so their numbers stay valid for a running query.
    pub(crate) fields: Vec<Field>,
}

impl Definition {
    /// The number of the field with this name.
    pub(crate) fn field(&self, name: &[u8]) -> Option<usize> {
        self.fields.iter().position(|field| field.name == name)
    }

    pub(crate) fn text_fields(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().filter(|field| field.is_text())
    }

    /// True if Redis needs MAXTEXTFIELDS for its fields.
    pub(crate) fn is_wide(&self) -> bool {
        self.text_fields().count() > 32
    }

    pub(crate) fn is_stop_word(&self, word: &[u8]) -> bool {
        self.stop_words
            .as_ref()
            .map_or_else(|| is_default_stop_word(word), |own| own.contains(word))
    }

    /// True if a key with this name and this TYPE belongs to the index, unless its content is refused.
    pub fn covers(&self, key: &[u8], value_type: Type) -> bool {
        value_type == if self.is_json { Type::Json } else { Type::Hash }
            && self.prefixes.iter().any(|it| key.starts_with(it))
    }

    /// Differs for indexes that may have different documents. A deletion in batches checks it, as the
    /// name may be given to another index meanwhile.
    pub fn scope(&self) -> u64 {
        let filter = self.filter.as_deref().unwrap_or_default();
        let prefixes = self.prefixes.iter().map(Vec::as_slice);
        version::digest(
            self.is_json.into(),
            [&self.name[..], filter].into_iter().chain(prefixes),
        )
    }

    /// The form in which nodes compare an index. A snapshot may lack the EPSILON of a schema, so nodes with the same version of
    /// the definitions can differ in it.
    pub fn without_epsilons(&self) -> Cow<'_, Definition> {
        let mut plain = Cow::Borrowed(self);
        for (number, field) in self.fields.iter().enumerate() {
            if let Kind::Vector(mut shape) = field.kind
                && shape.epsilon != DEFAULT_EPSILON
            {
                shape.epsilon = DEFAULT_EPSILON;
                plain.to_mut().fields[number].kind = Kind::Vector(shape);
            }
        }
        plain
    }

    /// Checks that all its features work here. Another server may have defined it.
    ///
    /// # Errors
    /// The first feature that does not.
    pub fn check_support(&self) -> Result<(), crate::Error> {
        self.language.check_support()?;
        self.fields.iter().try_for_each(Field::check_support)
    }

    /// The options whose value is a text that may be absent.
    pub(crate) fn optional_texts(&self) -> [(&'static str, &Option<Vec<u8>>); 4] {
        [
            ("filter", &self.filter),
            ("language_field", &self.language_field),
            ("score_field", &self.score_field),
            ("payload_field", &self.payload_field),
        ]
    }
}
