//! A reply as a value: what a server has answered, or is about to answer.

use super::reply::ReplyWriter;

/// One reply or message, in all forms of RESP2 and RESP3.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A status, such as `OK`.
    Simple(Vec<u8>),
    /// An error with its code, such as `ERR syntax error`.
    Error(Vec<u8>),
    /// A signed number.
    Integer(i64),
    /// A string of any bytes.
    Bulk(Vec<u8>),
    /// The null for a missing value.
    Null,
    /// The null for a missing array. RESP3 does not distinguish it from [`Value::Null`].
    NullArray,
    /// Values in their order.
    Array(Vec<Value>),
    /// Keys with their values. In RESP2 it is a flat array.
    Map(Vec<(Value, Value)>),
    /// Members. In RESP2 it is an array.
    Set(Vec<Value>),
    /// A message that answers no request. In RESP2 it is an array.
    Push(Vec<Value>),
    /// A floating point number. In RESP2 it is a string.
    Double(f64),
    /// A truth value. In RESP2 it is 1 or 0.
    Boolean(bool),
    /// Decimal digits of an integer that exceeds 64 bits.
    BigNumber(String),
    /// Plain text (format `txt`). In RESP2 it is a string.
    Verbatim(Vec<u8>),
}

/// The value after `name` in a flat list of names and values.
pub fn value_after<'v>(pairs: &'v [Value], name: &[u8]) -> Option<&'v Value> {
    let mut pairs = pairs.as_chunks().0.iter();
    pairs.find_map(|[found, value]| (found.text() == Some(name)).then_some(value))
}

impl Value {
    /// The value with this name in a map, or in an array of names and values.
    pub fn field(&self, name: &[u8]) -> Option<&Value> {
        match self {
            Value::Array(pairs) => value_after(pairs, name),
            Value::Map(pairs) => {
                let (_, value) = pairs.iter().find(|(key, _)| key.text() == Some(name))?;
                Some(value)
            }
            _ => None,
        }
    }

    /// Creates a status.
    pub fn status(text: impl Into<String>) -> Value {
        Value::Simple(text.into().into_bytes())
    }

    /// Creates an error. `line` starts with the error code.
    pub fn error(line: impl Into<String>) -> Value {
        Value::Error(line.into().into_bytes())
    }

    /// Creates a string.
    pub fn bulk(text: impl AsRef<[u8]>) -> Value {
        Value::Bulk(text.as_ref().to_vec())
    }

    /// Returns the bytes of a status or string.
    pub fn text(&self) -> Option<&[u8]> {
        match self {
            Value::Simple(text) | Value::Bulk(text) | Value::Verbatim(text) => Some(text),
            _ => None,
        }
    }

    /// Appends the value in the writer's protocol version.
    pub fn write(&self, writer: &mut ReplyWriter<'_>) {
        match self {
            Value::Simple(text) => write_line(b'+', text, writer),
            Value::Error(line) => write_line(b'-', line, writer),
            Value::Integer(number) => writer.integer(*number),
            Value::Bulk(bytes) => writer.bulk(bytes),
            Value::Null => writer.null(),
            Value::NullArray => writer.null_array(),
            Value::Array(values) => {
                writer.array(values.len());
                values.iter().for_each(|value| value.write(writer));
            }
            Value::Map(pairs) => {
                writer.map(pairs.len());
                for (key, value) in pairs {
                    key.write(writer);
                    value.write(writer);
                }
            }
            Value::Set(members) => {
                writer.set(members.len());
                members.iter().for_each(|member| member.write(writer));
            }
            Value::Push(values) => {
                writer.push(values.len());
                values.iter().for_each(|value| value.write(writer));
            }
            Value::Double(number) => writer.double(*number),
            Value::Boolean(is_true) => writer.boolean(*is_true),
            Value::BigNumber(digits) => writer.big_number(digits),
            Value::Verbatim(text) => writer.verbatim("txt", text),
        }
    }
}

/// Appends a status or an error. Line breaks become spaces, because both are a single line.
fn write_line(kind: u8, text: &[u8], writer: &mut ReplyWriter<'_>) {
    let mut line = Vec::with_capacity(text.len() + 3);
    line.push(kind);
    line.extend(text.iter().map(|byte| match byte {
        b'\r' | b'\n' => b' ',
        other => *other,
    }));
    line.extend_from_slice(b"\r\n");
    writer.raw(&line);
}

#[cfg(test)]
mod tests {
    use super::super::reply::Protocol;
    use super::*;

    fn written(value: &Value, protocol: Protocol) -> String {
        let mut out = Vec::new();
        value.write(&mut ReplyWriter::new(&mut out, protocol));
        String::from_utf8(out).expect("the values are text")
    }

    #[test]
    fn each_protocol_has_its_own_form() {
        let map = Value::Map(vec![(Value::bulk("a"), Value::Boolean(true))]);
        assert_eq!(written(&map, Protocol::Resp2), "*2\r\n$1\r\na\r\n:1\r\n");
        assert_eq!(written(&map, Protocol::Resp3), "%1\r\n$1\r\na\r\n#t\r\n");
        assert_eq!(written(&Value::NullArray, Protocol::Resp2), "*-1\r\n");
        assert_eq!(written(&Value::NullArray, Protocol::Resp3), "_\r\n");
    }

    #[test]
    fn a_status_and_an_error_are_single_lines() {
        let status = Value::status("a\r\nb");
        assert_eq!(written(&status, Protocol::Resp2), "+a  b\r\n");
        let error = Value::error("ERR a\nb");
        assert_eq!(written(&error, Protocol::Resp3), "-ERR a b\r\n");
    }
}
