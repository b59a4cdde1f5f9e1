//! Makes the values of a row: from the index where it has them, and otherwise from the document.

use data::packed::text::Text;

use crate::document::{Document, Found};
use crate::error::Result;
use crate::expression::{Matches, Value, number_text, of_ordered_bits};
use crate::filter::Filter;
use crate::index::{Contents, EXACT_TAG, FOLDED_TAG};
use crate::schema::{Definition, Flag, Kind};
use crate::text::fold_case;

/// The source of a column.
#[derive(Clone, PartialEq)]
pub(crate) enum Load {
    /// A later step computes it.
    Nothing,
    Key,
    Score,
    /// The distance from one of [`Filter::targets`].
    Distance(usize),
    /// The scan adds it to the row, as listing the terms may take several steps.
    MatchedTerms,
    Field(usize, Form),
    /// A field or path outside the schema.
    Path(Vec<u8>, Form),
    /// A list with the names and values of all fields.
    All,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Form {
    /// For steps that name a field without LOAD. They see SORTABLE text in lower case.
    Sortable,
    /// For LOAD.
    Loaded,
    /// For RETURN. Numbers keep all their digits.
    Returned,
}

/// A document that matches.
#[derive(Clone, Copy)]
pub(crate) struct Hit<'a> {
    pub contents: &'a Contents,
    pub id: u32,
    pub score: f64,
    pub nearness: Option<Nearness>,
}

/// The distance of a document from the target of KNN.
#[derive(Clone, Copy)]
pub(crate) struct Nearness {
    pub target: usize,
    pub distance: f64,
}

impl Load {
    /// False if the index always has the value.
    pub(crate) fn may_need_document(&self) -> bool {
        matches!(self, Load::Field(..) | Load::Path(..) | Load::All)
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Loader<'a> {
    pub definition: &'a Definition,
    pub filter: &'a Filter,
    /// True if a JSON path gives an array of all its matches, as from dialect 3 on.
    pub shows_all_matches: bool,
}

impl Loader<'_> {
    /// The value, if it is a number that the index has at hand.
    #[inline(always)]
    pub(crate) fn number(&self, load: &Load, hit: &Hit<'_>) -> Option<f64> {
        match load {
            Load::Score => Some(hit.score),
            Load::Distance(target) => hit
                .nearness
                .filter(|near| near.target == *target)
                .map(|near| near.distance),
            // The index stores `5` and `[5]` alike, but LOAD has to show the difference.
            Load::Field(_, Form::Loaded) if self.definition.is_json => None,
            Load::Field(field, Form::Sortable | Form::Loaded)
                if matches!(self.definition.fields[*field].kind, Kind::Numeric)
                    && !self.shows_all_matches =>
            {
                match hit.contents.numbers(*field).get(hit.id) {
                    [only] => Some(of_ordered_bits(*only)),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// The id of the value in the dictionary of its field, if it is one tag.
    #[inline(always)]
    pub(crate) fn tag(&self, load: &Load, hit: &Hit<'_>) -> Option<u32> {
        let Load::Field(number, form) = load else {
            return None;
        };
        let field = Some(&self.definition.fields[*number])
            .filter(|it| matches!(it.kind, Kind::Tag { .. }) && !self.shows_all_matches)?;
        let first = hit
            .contents
            .dictionary(Some(*number))
            .occurrences(hit.id)
            .next()?;
        let is_value = first.label == EXACT_TAG
            || first.label == FOLDED_TAG && *form == Form::Sortable && field.sorts_folded();
        is_value.then_some(first.term)
    }

    /// None if the value has to be read from the document.
    #[inline]
    pub(crate) fn of_index(&self, load: &Load, hit: &Hit<'_>, work: &mut usize) -> Option<Value> {
        *work += 15;
        if let Some(number) = self.number(load, hit) {
            return Some(Value::Number(number));
        }
        let Hit { contents, id, .. } = *hit;
        match load {
            Load::Nothing | Load::MatchedTerms => Some(Value::Missing),
            Load::Key => Some(Value::Text(contents.documents.keys.get(id).into())),
            Load::Distance(target) => Some(
                self.filter.targets[*target]
                    .distance(contents, id, f64::INFINITY, work)
                    .map_or(Value::Missing, Value::Number),
            ),
            Load::Field(field, _) => {
                let tag = self.tag(load, hit)?;
                Some(Value::Text(
                    contents.dictionary(Some(*field)).terms.get(tag).into(),
                ))
            }
            Load::Score | Load::Path(..) | Load::All => None,
        }
    }

    pub(crate) fn of_document(&self, load: &Load, document: Document<'_>) -> Result<Value> {
        let (path, form, field) = match (load, document) {
            (Load::All, Document::Hash(hash, now)) => {
                let payload = self.definition.payload_path();
                let fields = hash.iter(now).filter(|(name, _)| {
                    payload.is_none_or(|payload| *name != Text::Bytes(payload))
                });
                return Ok(Value::List(
                    fields
                        .flat_map(|(name, value)| [name, value])
                        .map(|it| Value::Text(it.to_vec()))
                        .collect(),
                ));
            }
            (Load::All, Document::Json(root)) => {
                let text = if self.shows_all_matches {
                    all_matches(document, b"$")?
                } else {
                    root.to_text()
                };
                return Ok(Value::List(vec![
                    Value::Text(b"$".into()),
                    Value::Text(text),
                ]));
            }
            (Load::Field(field, form), _) => (
                &self.definition.fields[*field].path,
                *form,
                Some(&self.definition.fields[*field]),
            ),
            (Load::Path(path, form), _) => (path, *form, None),
            _ => return Ok(Value::Missing),
        };
        let Some(mut found) = document.first(path)? else {
            return Ok(Value::Missing);
        };
        let is_sortable = field.is_some_and(|field| field.has(Flag::Sortable));
        // As in Redis, the only value of a SORTABLE field gets no array around it.
        let is_bare = self.shows_all_matches
            && is_sortable
            && found.elements().is_none()
            && has_one_match(document, path)?;
        // Steps see the text of any other array, as after LOAD.
        let takes_first = form == Form::Sortable
            && (is_sortable || field.is_some_and(|field| field.kind == Kind::Numeric));
        if (takes_first || self.shows_all_matches)
            && let Some(first) = found.elements().and_then(|mut elements| elements.next())
        {
            found = first;
        }
        if (is_bare || takes_first && !self.shows_all_matches)
            && !found.is_string()
            && let Some(boolean) = found.tag()
        {
            return Ok(Value::Text(boolean.into()));
        }
        let is_numeric =
            self.definition.is_json || field.is_some_and(|it| it.kind == Kind::Numeric);
        let mut value = match is_numeric.then(|| found.number()).flatten() {
            Some(number) if form == Form::Returned => Value::Text(exact_text(number, found)),
            Some(number) => Value::Number(number),
            None => found.value(),
        };
        if let Value::Text(text) = &mut value
            && form == Form::Sortable
            && field.is_some_and(|it| it.sorts_folded())
        {
            fold_case(text);
        }
        Ok(if self.shows_all_matches && !is_bare {
            Value::Matches(Box::new(Matches {
                first: value,
                text: all_matches(document, path)?,
            }))
        } else {
            value
        })
    }
}

/// A number as Redis returns it, unless that would lose digits.
fn exact_text(number: f64, source: Found<'_>) -> Vec<u8> {
    let text = number_text(number);
    if number.abs() < 2.0_f64.powi(53) && text.parse() == Ok(number) {
        text.into()
    } else {
        source.encoded().into()
    }
}

fn has_one_match(document: Document<'_>, path: &[u8]) -> Result<bool> {
    let mut count = 0;
    document.find(path, |_| {
        count += 1;
        count < 2
    })?;
    Ok(count == 1)
}

fn all_matches(document: Document<'_>, path: &[u8]) -> Result<Vec<u8>> {
    let mut text = vec![b'['];
    document.find(path, |found| {
        if text.len() > 1 {
            text.push(b',');
        }
        text.extend_from_slice(&found.encoded());
        super::check_size(text.len()).is_ok()
    })?;
    text.push(b']');
    super::check_size(text.len()).map(|()| text)
}
