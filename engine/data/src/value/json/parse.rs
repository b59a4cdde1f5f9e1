//! Parses JSON text. serde_json checks the syntax, and refuses more than [`super::MOST_LEVELS`] levels.

use std::fmt;

use serde_core::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
pub use serde_json::Error as ParseError;

use super::{Builder, Kind, Node, Number};
use crate::table::HashSeed;

/// Parses strict JSON in UTF-8. The seed is for the indexes of wide objects.
pub fn parse(text: &[u8], seed: HashSeed) -> Result<Node, ParseError> {
    // Positions have 32 bits.
    if u32::try_from(text.len()).is_err() {
        return Err(ParseError::custom("the text is longer than 4 GB"));
    }
    let text = str::from_utf8(text).map_err(ParseError::custom)?;
    let (mut parser, mut builder) = (serde_json::Deserializer::from_str(text), Builder::new(seed));
    builder.reserve(text.len());
    NextValue(&mut builder).deserialize(&mut parser)?;
    parser.end()?;
    Ok(builder.finish())
}

struct NextValue<'b>(&'b mut Builder);

impl<'de> DeserializeSeed<'de> for NextValue<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for NextValue<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.0.null();
        Ok(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        self.0.boolean(value);
        Ok(())
    }

    fn visit_i64<E>(self, number: i64) -> Result<(), E> {
        self.0.number(Number::Signed(number));
        Ok(())
    }

    fn visit_u64<E>(self, number: u64) -> Result<(), E> {
        self.0.number(number.into());
        Ok(())
    }

    fn visit_f64<E>(self, number: f64) -> Result<(), E> {
        self.0.number(Number::Float(number));
        Ok(())
    }

    fn visit_str<E>(self, text: &str) -> Result<(), E> {
        self.0.string(text);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        self.0.begin(Kind::Array);
        while elements.next_element_seed(NextValue(self.0))?.is_some() {}
        self.0.end();
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        self.0.begin(Kind::Object);
        while members.next_key_seed(NextName(self.0))?.is_some() {
            members.next_value_seed(NextValue(self.0))?;
        }
        self.0.end();
        Ok(())
    }
}

struct NextName<'b>(&'b mut Builder);

impl<'de> DeserializeSeed<'de> for NextName<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_str(self)
    }
}

impl Visitor<'_> for NextName<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a name")
    }

    fn visit_str<E>(self, name: &str) -> Result<(), E> {
        self.0.name(name);
        Ok(())
    }
}
