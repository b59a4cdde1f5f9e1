//! Takes replies apart.

use super::{Result, Trouble};
use data::resp::info::{field, fields};
use data::resp::value::Value;
use data::resp::value::value_after;

/// A server's text, fit for one line of a terminal.
pub(crate) fn printable(text: &[u8]) -> String {
    String::from_utf8_lossy(text).replace(char::is_control, " ")
}

/// The error for a reply of another form than its command has.
pub(crate) fn unexpected(reply: &Value) -> Trouble {
    match reply {
        Value::Error(why)
            if ["WRONGTYPE", "NOGROUP", "ERR no such key"]
                .iter()
                .any(|code| why.starts_with(code.as_bytes())) =>
        {
            Trouble::Replaced
        }
        Value::Error(why) if why.starts_with(b"NOPERM") => Trouble::Final(format!(
            "the users on both sides need `~* +@read`: {}",
            printable(why)
        )),
        Value::Error(why) => Trouble::Final(format!("the server refuses: {}", printable(why))),
        other => Trouble::Final(format!(
            "unexpected reply of the server: {:.200}",
            format!("{other:?}")
        )),
    }
}

pub(crate) fn elements(reply: Value) -> Result<Vec<Value>> {
    match reply {
        Value::Array(elements) => Ok(elements),
        other => Err(unexpected(&other)),
    }
}

/// The elements of an array of known length.
pub(crate) fn fixed<const LENGTH: usize>(reply: Value) -> Result<[Value; LENGTH]> {
    elements(reply)?
        .try_into()
        .map_err(|other| unexpected(&Value::Array(other)))
}

/// The text of a string, a status or a number.
pub(crate) fn bytes(reply: Value) -> Result<Vec<u8>> {
    match reply {
        Value::Bulk(text) | Value::Simple(text) | Value::Verbatim(text) => Ok(text),
        Value::Integer(number) => Ok(number.to_string().into_bytes()),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn strings(reply: Value) -> Result<Vec<Vec<u8>>> {
    elements(reply)?.into_iter().map(bytes).collect()
}

pub(crate) fn integer(reply: Value) -> Result<i64> {
    match reply {
        Value::Integer(number) => Ok(number),
        other => Err(unexpected(&other)),
    }
}

pub(crate) fn list<'v>(pairs: &'v [Value], name: &str) -> Option<&'v [Value]> {
    match value_after(pairs, name.as_bytes())? {
        Value::Array(elements) => Some(elements),
        _ => None,
    }
}

pub(crate) fn word(pairs: &[Value], name: &str) -> Option<Vec<u8>> {
    bytes(value_after(pairs, name.as_bytes())?.clone()).ok()
}

pub(crate) fn number(pairs: &[Value], name: &str) -> Option<i64> {
    str::from_utf8(&word(pairs, name)?).ok()?.parse().ok()
}

/// The first number in a value of INFO such as `keys=7,expires=0`.
fn first_count(value: &str) -> Option<u64> {
    value.split(['=', ',']).nth(1)?.parse().ok()
}

/// The fields of INFO whose names begin with `prefix`: the rest of the name, and the first number, as in `db0:keys=7,..`.
pub(crate) fn counts<'i>(info: &'i str, prefix: &str) -> impl Iterator<Item = (&'i str, u64)> {
    fields(info).filter_map(move |(name, value)| name.strip_prefix(prefix).zip(first_count(value)))
}

/// A field of INFO that is a number.
pub(crate) fn figure(info: &str, name: &str) -> Option<u64> {
    field(info, name)?.parse().ok()
}

/// The number of keys in all databases that INFO lists.
pub(crate) fn total_keys(info: &str) -> u64 {
    // Redis 8 also has lines such as `db0_distrib_strings_sizes`.
    counts(info, "db")
        .filter(|(db, _)| db.parse::<u32>().is_ok())
        .fold(0, |sum, (_, keys)| keys.saturating_add(sum))
}
