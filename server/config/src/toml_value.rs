//! The words of a TOML value, by its type and by the kind of its parameter.
//!
//! Invariant: a value means what TOML says, or it is refused. `0o660` is that mode, and `1.50` is never the password `1.5`.

use super::catalogue;
use super::parameter::{Effect, Marks};
use super::value::Kind;
use data::resp::words;
use toml_edit::{Formatted, Value};

const NEEDS_QUOTES: &str = "this value is text: put it in quotes";
const NEEDS_OCTAL: &str = "write the mode in octal, as in 0o660";
pub(super) const BAD_DIRECTIVE: &str = "Bad directive or wrong number of arguments";

/// The permission of a file's owner to read and write.
const OWNER_ACCESS: u32 = 0o600;

type Words = Result<Vec<Vec<u8>>, &'static str>;

/// The words of the directive `name` with this value. `value` must have the spelling of its file, as in a `DocumentMut`.
///
/// # Errors
/// The directive takes no value of this type, or a string has unbalanced quotes.
pub(super) fn words(value: &Value, name: &str) -> Words {
    let Some(row) = catalogue::find(name.as_bytes()) else {
        return match value {
            // A path is one word, whatever it contains.
            Value::String(line) if name != "include" => split(line.value()),
            _ => flattened(value, &|leaf| Ok(vec![text(leaf)?])),
        };
    };
    flattened(value, &|leaf| {
        let word = match (leaf, row.kind) {
            (Value::String(line), _) if row.marks.has(Marks::MULTI) => return split(line.value()),
            (Value::Integer(number), Kind::FileMode) => mode(number)?,
            (Value::Boolean(is_on), Kind::Switch | Kind::Choice(_)) => switch(*is_on.value()),
            // The table has no exact kinds for parameters without effect.
            (Value::Boolean(is_on), _) if row.effect != Effect::Acts => switch(*is_on.value()),
            (_, Kind::Text | Kind::Checked(_) | Kind::Choice(_) | Kind::FileMode) => text(leaf)?,
            _ if matches!(row.name, "dir" | "server_cpulist") => text(leaf)?,
            (Value::Integer(number), _) => number.value().to_string().into(),
            (Value::Float(number), _) => number.value().to_string().into(),
            (Value::Boolean(_), _) => return Err("this parameter is neither true nor false"),
            _ => text(leaf)?,
        };
        Ok(vec![word])
    })
}

/// The words of all values in arrays of any depth.
fn flattened(value: &Value, convert: &dyn Fn(&Value) -> Words) -> Words {
    let Value::Array(array) = value else {
        return convert(value);
    };
    let mut all = Vec::new();
    for element in array {
        all.extend(flattened(element, convert)?);
    }
    Ok(all)
}

/// Splits a string as a line of `redis.conf`.
fn split(line: &str) -> Words {
    if line.is_empty() {
        return Ok(vec![Vec::new()]);
    }
    words::split(line.as_bytes()).map_err(|_| "Unbalanced quotes in configuration line")
}

fn switch(is_on: bool) -> Vec<u8> {
    if is_on { "yes" } else { "no" }.into()
}

/// A value as one word. A number counts only if its value and its spelling give the same text.
fn text(value: &Value) -> Result<Vec<u8>, &'static str> {
    let (shown, spelling) = match value {
        Value::String(text) => return Ok(text.value().as_bytes().to_vec()),
        Value::Integer(number) => (number.value().to_string(), number.display_repr()),
        Value::Float(number) => (number.value().to_string(), number.display_repr()),
        Value::Boolean(_) | Value::Datetime(_) => return Err(NEEDS_QUOTES),
        Value::Array(_) | Value::InlineTable(_) => return Err(BAD_DIRECTIVE),
    };
    (shown == spelling)
        .then(|| shown.into())
        .ok_or(NEEDS_QUOTES)
}

/// The octal digits of a mode. `660` has them already, as in `redis.conf`.
fn mode(number: &Formatted<i64>) -> Result<Vec<u8>, &'static str> {
    let (value, spelling) = (*number.value(), number.display_repr());
    if ["0o", "0x", "0b"]
        .iter()
        .any(|base| spelling.starts_with(base))
    {
        return Ok(format!("{value:o}").into());
    }
    // A program that converts the file turns 0o660 into 432. Read as digits, that locks the owner out and lets others in.
    let digits = value.to_string();
    match u32::from_str_radix(&digits, 8) {
        Ok(bits) if bits == 0 || bits & OWNER_ACCESS == OWNER_ACCESS => Ok(digits.into()),
        _ => Err(NEEDS_OCTAL),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(name: &str, value: &str) -> Option<String> {
        let words = words(&value.parse().expect("the value is TOML"), name).ok()?;
        Some(String::from_utf8(words.join(&b'|')).expect("UTF-8"))
    }

    #[test]
    fn a_value_keeps_its_meaning() {
        for (name, value, expected) in [
            ("unixsocketperm", "0o660", "660"),
            ("unixsocketperm", "0b110_110_000", "660"),
            ("unixsocketperm", "660", "660"),
            ("unixsocketperm", "'660'", "660"),
            ("maxmemory", "0x400", "1024"),
            ("maxmemory", "1e3", "1000"),
            ("save", "[[3_600, 1], '60 5']", "3600|1|60|5"),
            ("requirepass", "1234", "1234"),
            ("requirepass", r#"'a "b'"#, "a \"b"),
            ("appendfsync", "false", "no"),
            ("include", "'/my files/a.conf'", "/my files/a.conf"),
            ("user", "'ann on \">a b\"'", "ann|on|>a b"),
            ("user", "['ann', '>my nopass']", "ann|>my nopass"),
        ] {
            assert_eq!(read(name, value).as_deref(), Some(expected), "{value}");
        }
    }

    #[test]
    fn a_value_that_would_change_is_refused() {
        for value in ["0x10", "1_000", "+1", "1.50", "1e3", "true", "2027-01-01"] {
            for name in ["requirepass", "dir", "dbfilename", "sentinel"] {
                assert_eq!(read(name, value), None, "{name} = {value}");
            }
        }
        for (name, value) in [
            ("unixsocketperm", "432"),
            ("unixsocketperm", "660.0"),
            ("bind", "false"),
        ] {
            assert_eq!(read(name, value), None, "{name} = {value}");
        }
    }
}
