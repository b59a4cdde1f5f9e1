//! The documents of FT.ADD and FT.GET, which date from RediSearch 1. A document is a plain hash, and
//! its score, language and payload are fields of it.

use data::resp::args::{Args, OwnedArgs};
use data::time::UnixMillis;
use data::value::Type;
use data::value::hash::Hash;

use super::{Definition, Index, Kind};
use crate::arguments::{Arguments, float};
use crate::document::Found;
use crate::error::{Error, Result, error, shown};
use crate::expression::{Condition, Expression, Syntax, Value};
use crate::text::Language;

/// A parsed FT.ADD.
pub struct Addition<'a> {
    /// REPLACE: the document may exist.
    pub replaces: bool,
    /// PARTIAL: an existing document keeps its other fields.
    pub is_partial: bool,
    /// NOCREATE: the document must exist.
    pub must_exist: bool,
    key: &'a [u8],
    score: f64,
    language: Option<Language>,
    payload: Option<&'a [u8]>,
    condition: Option<Condition>,
    fields: Args<'a>,
}

impl<'a> Addition<'a> {
    /// Parses a whole command.
    ///
    /// # Errors
    /// It is wrong for any index.
    pub fn parse(args: &Args<'a>) -> Result<Self> {
        let mut words = Arguments::new(args.skip(2));
        let mut addition = Addition {
            key: words.word()?,
            score: float(words.word()?).ok_or("Could not parse document score")?,
            replaces: false,
            is_partial: false,
            must_exist: false,
            language: None,
            payload: None,
            condition: None,
            fields: words.rest(),
        };
        if !(0.0..=1.0).contains(&addition.score) {
            return Err("Score must be between 0 and 1".into());
        }
        while !words.take("FIELDS") {
            addition.take_option(&mut words)?;
        }
        addition.fields = words.rest();
        if !addition.fields.len().is_multiple_of(2) {
            return Err("Fields must be specified in FIELD VALUE pairs".into());
        }
        Ok(addition)
    }

    fn take_option(&mut self, words: &mut Arguments<'a>) -> Result {
        let name = words.peek().ok_or("No field list found")?;
        match &words.option().unwrap_or_default()[..] {
            b"REPLACE" => self.replaces = true,
            b"PARTIAL" => self.is_partial = true,
            b"NOCREATE" => self.must_exist = true,
            b"PAYLOAD" => self.payload = Some(words.word()?),
            b"IF" => self.condition = Some(Expression::with_names(words.word()?, Syntax::Search)?),
            b"LANGUAGE" => {
                let language = Language::named(words.word()?).ok_or("Unsupported language")?;
                language.check_support()?;
                self.language = Some(language);
            }
            _ => return Err(error!("Unknown keyword `{}` provided", shown(name))),
        }
        Ok(())
    }

    /// True unless the existing document fails the condition of IF.
    ///
    /// # Errors
    /// The condition names a field outside the schema.
    pub fn condition_holds(
        &self,
        definition: &Definition,
        hash: &Hash,
        now: UnixMillis,
    ) -> Result<bool> {
        let Some(Condition { expression, names }) = &self.condition else {
            return Ok(true);
        };
        let value = |name: &Vec<u8>| {
            let field = definition
                .field(name)
                .map(|number| &definition.fields[number])
                .ok_or_else(|| error!("Property `{}` not loaded nor in pipeline", shown(name)))?;
            let Some(found) = hash.get(&field.path, now).map(Found::Field) else {
                return Ok(Value::Missing);
            };
            let number = found.number().filter(|_| field.kind == Kind::Numeric);
            Ok(number.map_or_else(|| found.value(), Value::Number))
        };
        let row = names.iter().map(value).collect::<Result<Vec<_>>>()?;
        Ok(expression.holds(&row) == Ok(true))
    }

    /// The HSET that writes the document. None if there is no field to write.
    ///
    /// # Errors
    /// The index would not see the document, its score or its language.
    pub fn hset(&self, definition: &Definition) -> Result<Option<OwnedArgs>> {
        if definition.is_json {
            return Err("ERR FT.ADD needs an index of hashes".into());
        }
        let mut hset = OwnedArgs::from_iter([b"HSET", self.key]);
        self.fields.iter().for_each(|word| hset.push(word));
        let mut set = |field: &[u8], value: &[u8]| {
            hset.push(field);
            hset.push(value);
        };
        match &definition.score_field {
            Some(field) => set(field, self.score.to_string().as_bytes()),
            // The score can't be left out, so clients send 1 for none.
            None if self.score == 1.0 || self.score == definition.score => {}
            None => return Err(needs_field("SCORE")),
        }
        match (self.language, &definition.language_field) {
            (Some(language), Some(field)) => set(field, language.name().as_bytes()),
            (Some(language), None) if language != definition.language => {
                return Err(needs_field("LANGUAGE"));
            }
            _ => {}
        }
        if let Some((field, payload)) = definition.payload_path().zip(self.payload) {
            set(field, payload);
        }
        Ok((hset.as_args().len() > 2).then_some(hset))
    }
}

/// Redis adds the option to the index instead. A command on one key can't change the definitions of all shards.
fn needs_field(option: &str) -> Error {
    error!("ERR A document's own {option} needs an index that was created with {option}_FIELD")
}

fn holds(
    Condition { expression, names }: &Condition,
    definition: &Definition,
    key: &[u8],
    hash: &Hash,
    now: UnixMillis,
) -> bool {
    let value = |name: &Vec<u8>| {
        if name == b"__key" {
            return Value::Text(key.into());
        }
        let field = definition.field(name);
        let path = field.map_or(name, |number| &definition.fields[number].path);
        hash.get(path, now)
            .map_or(Value::Missing, |text| Value::Text(text.to_vec()))
    };
    expression.holds(&Vec::from_iter(names.iter().map(value))) == Ok(true)
}

impl Definition {
    /// The place of a document's payload: PAYLOAD_FIELD, or else the field to which FT.ADD writes it.
    pub(crate) fn payload_path(&self) -> Option<&[u8]> {
        let default = (!self.is_json).then_some(&b"__payload"[..]);
        self.payload_field.as_deref().or(default)
    }

    /// The fields with a document's score, language and payload, which FT.GET leaves out.
    pub fn special_fields(&self) -> impl Iterator<Item = &[u8]> {
        let fields = [
            self.score_field.as_deref(),
            self.language_field.as_deref(),
            self.payload_path(),
        ];
        fields.into_iter().flatten()
    }
}

impl Index {
    /// True if a hash has one of the prefixes, and passes FILTER.
    pub fn selects_hash(&self, key: &[u8], hash: &Hash, now: UnixMillis) -> bool {
        let passes = |filter| holds(filter, &self.definition, key, hash, now);
        self.definition.covers(key, Type::Hash) && self.filter.as_ref().is_none_or(passes)
    }
}
