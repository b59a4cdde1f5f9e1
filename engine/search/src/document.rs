//! Reads the fields of a hash and the paths of a JSON document in one way.

use std::borrow::Cow;

use data::packed::text::Text;
use data::time::UnixMillis;
use data::value::ValueRef;
use data::value::hash::Hash;
use data::value::json::path::{Budget, Path};
use data::value::json::{Json, Kind};

use crate::arguments::float;
use crate::error::{Result, error, shown};
use crate::expression::Value;
use crate::schema::Definition;

#[derive(Clone, Copy)]
pub(crate) enum Document<'a> {
    /// Fields that have expired at this time don't count.
    Hash(&'a Hash, UnixMillis),
    Json(Json<'a>),
}

/// The value of a field, or a match of a path.
#[derive(Clone, Copy)]
pub(crate) enum Found<'a> {
    Field(Text<'a>),
    Json(Json<'a>),
}

impl<'a> Document<'a> {
    /// None for other types, and for a hash whose fields have all expired.
    pub(crate) fn of(value: ValueRef<'a>, now: UnixMillis) -> Option<Self> {
        match value {
            ValueRef::Hash(hash) if !hash.has_due(now) || hash.live_len(now) > 0 => {
                Some(Document::Hash(hash, now))
            }
            ValueRef::Json(json) => Some(Document::Json(json.root.view())),
            _ => None,
        }
    }

    /// As [`Document::of`], but None for the type that an index does not cover.
    pub(crate) fn for_index(
        definition: &Definition,
        value: ValueRef<'a>,
        now: UnixMillis,
    ) -> Option<Self> {
        Document::of(value, now)
            .filter(|document| matches!(document, Document::Json(_)) == definition.is_json)
    }

    /// Calls `visit` for each match, until it returns false. An invalid path matches nothing.
    pub(crate) fn find(self, path: &[u8], mut visit: impl FnMut(Found<'a>) -> bool) -> Result {
        match self {
            Document::Hash(hash, now) => _ = hash.get(path, now).map(Found::Field).map(visit),
            Document::Json(root) => {
                if let Ok(parsed) = Path::parse(path) {
                    let result = parsed.select(root, &mut Budget::of(root), &mut |_, json| {
                        visit(Found::Json(json))
                    });
                    result
                        .map_err(|_| error!("ERR The path {} takes too much work", shown(path)))?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn first(self, path: &[u8]) -> Result<Option<Found<'a>>> {
        let mut first = None;
        self.find(path, |found| {
            first = Some(found);
            false
        })?;
        Ok(first)
    }

    /// The first match as a value.
    pub(crate) fn value(self, path: &[u8]) -> Result<Value> {
        Ok(self.first(path)?.map_or(Value::Missing, Found::value))
    }

    /// The next time at which a field expires.
    pub(crate) fn next_change(self) -> Option<UnixMillis> {
        let Document::Hash(hash, now) = self else {
            return None;
        };
        let mut next = hash.next_expiry();
        if next.take_if(|at| *at <= now).is_some() {
            hash.for_each_timed(&mut |_, _, at| {
                next = at.filter(|at| *at > now).into_iter().chain(next).min()
            });
        }
        next
    }
}

impl<'a> Found<'a> {
    pub(crate) fn is_null(self) -> bool {
        matches!(self, Found::Json(json) if json.kind() == Kind::Null)
    }

    pub(crate) fn is_string(self) -> bool {
        !matches!(self, Found::Json(json) if json.kind() != Kind::String)
    }

    /// The elements, if it is an array.
    pub(crate) fn elements(self) -> Option<impl Iterator<Item = Found<'a>>> {
        match self {
            Found::Json(json) if json.kind() == Kind::Array => {
                Some(json.children().map(|(_, element)| Found::Json(element)))
            }
            _ => None,
        }
    }

    /// None for JSON that is no string.
    pub(crate) fn text(self) -> Option<Cow<'a, [u8]>> {
        match self {
            Found::Field(Text::Bytes(bytes)) => Some(bytes.into()),
            Found::Field(text) => Some(text.to_vec().into()),
            Found::Json(json) => json.string(),
        }
    }

    /// As [`Found::text`], but JSON's `true` and `false` count, too.
    pub(crate) fn tag(self) -> Option<Cow<'a, [u8]>> {
        match self {
            Found::Json(json) if json.kind() == Kind::Boolean => Some(json.to_text().into()),
            _ => self.text(),
        }
    }

    pub(crate) fn number(self) -> Option<f64> {
        match self {
            Found::Field(Text::Int(number)) => Some(number as f64),
            Found::Field(text) => text.with_bytes(float),
            Found::Json(json) => json.number().map(|it| it.to_float()),
        }
    }

    /// The bytes of a field, or JSON text.
    pub(crate) fn encoded(self) -> Cow<'a, [u8]> {
        match self {
            Found::Json(json) => json.to_text().into(),
            Found::Field(_) => self.text().unwrap_or_default(),
        }
    }

    pub(crate) fn value(self) -> Value {
        match self {
            Found::Field(text) => Value::Text(text.to_vec()),
            Found::Json(json) => json.into(),
        }
    }
}
