//! Answers the parser's questions about fields. A search through the schema for each word of a query would take quadratic time.

use data::ordered::ColdSort;

use super::{Definition, Flag};

#[derive(Clone, Copy, Debug)]
pub(crate) struct FieldNumbers {
    pub number: u16,
    /// Its number among the text fields, if it is one.
    pub label: Option<u8>,
}

/// Each mask has a bit for each text field.
#[derive(Clone, Debug, Default)]
pub(crate) struct FieldTable {
    by_name: Vec<FieldNumbers>,
    pub with_stems: u128,
    pub with_sounds: u128,
    pub with_empty_texts: u128,
    pub without_suffixes: u128,
}

impl FieldTable {
    /// Invariant: the schema is within its limits.
    pub(super) fn new(definition: &Definition) -> FieldTable {
        let mut labels = 0..;
        let mut by_name = Vec::from_iter(definition.fields.iter().zip(0..).map(
            |(field, number)| FieldNumbers {
                number,
                label: if field.is_text() { labels.next() } else { None },
            },
        ));
        by_name.cold_sort_by_key(|field| &definition.fields[usize::from(field.number)].name);
        let mask = |test: fn(&super::Field) -> bool| {
            let fields = definition.text_fields().enumerate();
            fields
                .filter(|(_, field)| test(field))
                .fold(0, |mask, (label, _)| mask | 1 << label)
        };
        FieldTable {
            by_name,
            with_stems: mask(|field| !field.has(Flag::NoStem)),
            with_sounds: mask(|field| field.has(Flag::Phonetic)),
            with_empty_texts: mask(|field| field.has(Flag::IndexEmpty)),
            without_suffixes: mask(|field| !field.has(Flag::SuffixTrie)),
        }
    }

    pub(crate) fn find(&self, definition: &Definition, name: &[u8]) -> Option<FieldNumbers> {
        let place = self.by_name.binary_search_by_key(&name, |field| {
            &definition.fields[usize::from(field.number)].name
        });
        Some(self.by_name[place.ok()?])
    }
}
