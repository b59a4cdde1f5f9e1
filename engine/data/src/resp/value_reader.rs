//! Incremental parser for replies of other servers, in RESP2 and RESP3.
//!
//! Invariants:
//! - The result depends only on the bytes, not on how they are divided among reads.
//! - Memory grows with the bytes received, never with the lengths that they announce.
//! - After a fault the reader returns the same fault for ever, because the position in the stream is lost.

use std::fmt;

use super::value::Value;

/// Limits of one reply.
#[derive(Clone, Copy, Debug)]
pub struct ValueLimits {
    /// Maximum number of aggregates within each other.
    pub depth: usize,
    /// Maximum number of elements of all aggregates together.
    pub elements: usize,
    /// Maximum size in bytes, as received.
    pub bytes: usize,
}

impl ValueLimits {
    /// Enough for any reply that describes a server, such as INFO, COMMAND or CLUSTER SLOTS.
    pub const DEFAULT: ValueLimits = ValueLimits {
        depth: 16,
        elements: 1 << 20,
        bytes: 64 << 20,
    };
}

impl Default for ValueLimits {
    fn default() -> Self {
        ValueLimits::DEFAULT
    }
}

/// Reason why a stream of replies can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadFault {
    /// The bytes are not RESP.
    Malformed,
    /// A reply exceeds [`ValueLimits::depth`].
    TooDeep,
    /// A reply exceeds [`ValueLimits::elements`].
    TooManyElements,
    /// A reply exceeds [`ValueLimits::bytes`].
    TooLong,
}

impl fmt::Display for ReadFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReadFault::Malformed => "the server does not speak Redis's protocol",
            ReadFault::TooDeep => "a reply has too many nested arrays",
            ReadFault::TooManyElements => "a reply has too many elements",
            ReadFault::TooLong => "a reply is too long",
        })
    }
}

impl std::error::Error for ReadFault {}

/// Parser for replies that arrive in pieces.
#[derive(Debug, Default)]
pub struct ValueReader {
    limits: ValueLimits,
    token: Token,
    /// Aggregates whose elements have not all arrived, the outermost first.
    open: Vec<Aggregate>,
    /// Bytes and elements of the current reply so far.
    bytes: usize,
    elements: usize,
    fault: Option<ReadFault>,
}

/// The part of a reply that is being received.
#[derive(Debug)]
enum Token {
    /// A line, which ends with CR and LF. A type and a number, or a type and text.
    Line(Vec<u8>),
    /// The bytes of a string. They are followed by CR and LF, which are included in `length`.
    Text {
        kind: Text,
        length: usize,
        received: Vec<u8>,
    },
}

impl Default for Token {
    fn default() -> Self {
        Token::Line(Vec::new())
    }
}

#[derive(Clone, Copy, Debug)]
enum Text {
    Bulk,
    Error,
    Verbatim,
}

#[derive(Debug)]
struct Aggregate {
    kind: Kind,
    /// Number of elements that have not arrived.
    missing: usize,
    values: Vec<Value>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Array,
    Map,
    Set,
    Push,
    /// Additional data that precedes a reply. It is discarded.
    Attribute,
}

/// A complete part of a reply.
enum Part {
    Value(Value),
    /// Start of a string or an aggregate.
    Header,
}

impl ValueReader {
    /// Creates a reader for a new connection.
    pub fn new(limits: ValueLimits) -> ValueReader {
        ValueReader {
            limits,
            ..ValueReader::default()
        }
    }

    /// True if no part of a reply has arrived that is still incomplete.
    #[cfg(test)]
    pub(crate) fn is_idle(&self) -> bool {
        self.bytes == 0 && self.open.is_empty()
    }

    /// Reads until a reply is complete, and removes the bytes that it has read from `input`. Returns None if `input` ends
    /// before the reply does; the next call continues with the bytes that follow.
    ///
    /// # Errors
    /// The bytes are not RESP, or a reply exceeds a limit. The connection is of no use any more.
    pub fn read(&mut self, input: &mut &[u8]) -> Result<Option<Value>, ReadFault> {
        if let Some(fault) = self.fault {
            return Err(fault);
        }
        let result = self.advance(input);
        self.fault = result.as_ref().err().copied();
        result
    }

    fn advance(&mut self, input: &mut &[u8]) -> Result<Option<Value>, ReadFault> {
        while let Some(part) = self.take_part(input)? {
            if let Part::Value(value) = part
                && let Some(reply) = self.add(value)
            {
                (self.bytes, self.elements) = (0, 0);
                return Ok(Some(reply));
            }
        }
        Ok(None)
    }

    /// Reads until a line or a string is complete.
    fn take_part(&mut self, input: &mut &[u8]) -> Result<Option<Part>, ReadFault> {
        match &mut self.token {
            Token::Line(line) => {
                let end = input.iter().position(|byte| *byte == b'\n');
                let read = end.map_or(input.len(), |end| end + 1);
                self.bytes = self.bytes.saturating_add(read);
                if self.bytes > self.limits.bytes {
                    return Err(ReadFault::TooLong);
                }
                line.extend_from_slice(&input[..read]);
                *input = &input[read..];
                if end.is_none() {
                    return Ok(None);
                }
                let line = std::mem::take(line);
                let line = line.strip_suffix(b"\r\n").ok_or(ReadFault::Malformed)?;
                self.line(line).map(Some)
            }
            Token::Text {
                kind,
                length,
                received,
            } => {
                let read = (*length - received.len()).min(input.len());
                received.extend_from_slice(&input[..read]);
                *input = &input[read..];
                if received.len() < *length {
                    return Ok(None);
                }
                let (kind, mut text) = (*kind, std::mem::take(received));
                self.token = Token::default();
                if !text.ends_with(b"\r\n") {
                    return Err(ReadFault::Malformed);
                }
                text.truncate(text.len() - 2);
                Ok(Some(Part::Value(kind.value(text)?)))
            }
        }
    }

    /// Handles a complete line.
    fn line(&mut self, line: &[u8]) -> Result<Part, ReadFault> {
        let (kind, rest) = line.split_first().ok_or(ReadFault::Malformed)?;
        let value = match kind {
            b'+' => Value::Simple(rest.to_vec()),
            b'-' => Value::Error(rest.to_vec()),
            b':' => Value::Integer(number(rest)?),
            b'$' if rest == b"-1" => Value::Null,
            b'*' if rest == b"-1" => Value::NullArray,
            b'_' if rest.is_empty() => Value::Null,
            b'#' if rest == b"t" => Value::Boolean(true),
            b'#' if rest == b"f" => Value::Boolean(false),
            b',' => Value::Double(number(rest)?),
            b'(' => big_number(rest)?,
            b'$' => return self.open_text(Text::Bulk, rest),
            b'!' => return self.open_text(Text::Error, rest),
            b'=' => return self.open_text(Text::Verbatim, rest),
            b'*' => return self.open(Kind::Array, rest),
            b'%' => return self.open(Kind::Map, rest),
            b'~' => return self.open(Kind::Set, rest),
            b'>' => return self.open(Kind::Push, rest),
            b'|' => return self.open(Kind::Attribute, rest),
            _ => return Err(ReadFault::Malformed),
        };
        Ok(Part::Value(value))
    }

    /// Starts a string, and counts its bytes against the limit before they arrive.
    fn open_text(&mut self, kind: Text, length: &[u8]) -> Result<Part, ReadFault> {
        let length: usize = number(length)?;
        let length = length.checked_add(2).ok_or(ReadFault::TooLong)?;
        self.bytes = self.bytes.saturating_add(length);
        if self.bytes > self.limits.bytes {
            return Err(ReadFault::TooLong);
        }
        self.token = Token::Text {
            kind,
            length,
            received: Vec::new(),
        };
        Ok(Part::Header)
    }

    fn open(&mut self, kind: Kind, length: &[u8]) -> Result<Part, ReadFault> {
        let length: usize = number(length)?;
        let elements = match kind {
            Kind::Map | Kind::Attribute => length.saturating_mul(2),
            Kind::Array | Kind::Set | Kind::Push => length,
        };
        self.elements = self.elements.saturating_add(elements);
        if self.elements > self.limits.elements {
            return Err(ReadFault::TooManyElements);
        }
        if self.open.len() >= self.limits.depth {
            return Err(ReadFault::TooDeep);
        }
        let aggregate = Aggregate {
            kind,
            missing: elements,
            values: Vec::new(),
        };
        if elements == 0 && kind != Kind::Attribute {
            return Ok(Part::Value(aggregate.complete()));
        }
        if elements > 0 {
            self.open.push(aggregate);
        }
        Ok(Part::Header)
    }

    /// Adds a value to the innermost open aggregate. Returns the reply if it is complete now.
    fn add(&mut self, mut value: Value) -> Option<Value> {
        while let Some(aggregate) = self.open.last_mut() {
            aggregate.values.push(value);
            aggregate.missing -= 1;
            if aggregate.missing > 0 {
                return None;
            }
            let aggregate = self.open.pop()?;
            if aggregate.kind == Kind::Attribute {
                return None;
            }
            value = aggregate.complete();
        }
        Some(value)
    }
}

impl Aggregate {
    fn complete(self) -> Value {
        debug_assert_eq!(self.missing, 0, "all elements have arrived");
        match self.kind {
            Kind::Array | Kind::Attribute => Value::Array(self.values),
            Kind::Set => Value::Set(self.values),
            Kind::Push => Value::Push(self.values),
            Kind::Map => {
                let mut pairs = Vec::with_capacity(self.values.len() / 2);
                let mut values = self.values.into_iter();
                while let (Some(key), Some(value)) = (values.next(), values.next()) {
                    pairs.push((key, value));
                }
                Value::Map(pairs)
            }
        }
    }
}

impl Text {
    fn value(self, mut text: Vec<u8>) -> Result<Value, ReadFault> {
        Ok(match self {
            Text::Bulk => Value::Bulk(text),
            Text::Error => Value::Error(text),
            // Three letters name the format: `txt:`.
            Text::Verbatim if text.get(3) == Some(&b':') => Value::Verbatim(text.split_off(4)),
            Text::Verbatim => return Err(ReadFault::Malformed),
        })
    }
}

fn number<T: std::str::FromStr>(digits: &[u8]) -> Result<T, ReadFault> {
    let digits = std::str::from_utf8(digits).ok();
    let number = digits.and_then(|digits| digits.parse().ok());
    number.ok_or(ReadFault::Malformed)
}

fn big_number(digits: &[u8]) -> Result<Value, ReadFault> {
    let unsigned = digits.strip_prefix(b"-").unwrap_or(digits);
    if unsigned.is_empty() || !unsigned.iter().all(u8::is_ascii_digit) {
        return Err(ReadFault::Malformed);
    }
    Ok(Value::BigNumber(
        String::from_utf8_lossy(digits).into_owned(),
    ))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::reply::{Protocol, ReplyWriter};
    use super::*;

    type Outcome = (Vec<Value>, Result<bool, ReadFault>);

    /// Reads `bytes` in pieces that end at `cuts`. Returns the values, then the fault, or true if a reply is incomplete.
    fn read_in_pieces(bytes: &[u8], cuts: &[usize], limits: ValueLimits) -> Outcome {
        let mut ends: Vec<usize> = cuts.iter().map(|cut| cut % (bytes.len() + 1)).collect();
        ends.push(bytes.len());
        ends.sort_unstable();
        let (mut reader, mut values, mut start) = (ValueReader::new(limits), Vec::new(), 0);
        for end in ends {
            let mut input = &bytes[start..end];
            start = end;
            loop {
                match reader.read(&mut input) {
                    Ok(Some(value)) => values.push(value),
                    Ok(None) => break assert!(input.is_empty(), "all bytes are read"),
                    Err(fault) => return (values, Err(fault)),
                }
            }
        }
        (values, Ok(!reader.is_idle()))
    }

    fn read_all(bytes: &[u8]) -> Outcome {
        read_in_pieces(bytes, &[], ValueLimits::default())
    }

    fn encode(values: &[Value], protocol: Protocol) -> Vec<u8> {
        let mut out = Vec::new();
        let mut writer = ReplyWriter::new(&mut out, protocol);
        values.iter().for_each(|value| value.write(&mut writer));
        out
    }

    fn text() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![
            "[ -~]{0,12}".prop_map(String::into_bytes),
            prop::collection::vec(any::<u8>(), 0..12),
        ]
    }

    fn value() -> impl Strategy<Value = Value> {
        let line = || "[ -~]{0,12}".prop_map(String::into_bytes);
        let leaf = prop_oneof![
            line().prop_map(Value::Simple),
            line().prop_map(Value::Error),
            any::<i64>().prop_map(Value::Integer),
            text().prop_map(Value::Bulk),
            Just(Value::Null),
            Just(Value::NullArray),
            any::<f64>().prop_map(Value::Double),
            any::<bool>().prop_map(Value::Boolean),
            "-?[0-9]{1,30}".prop_map(Value::BigNumber),
            text().prop_map(Value::Verbatim),
        ];
        leaf.prop_recursive(4, 32, 6, |inner| {
            let values = || prop::collection::vec(inner.clone(), 0..6);
            let pairs = prop::collection::vec((inner.clone(), inner.clone()), 0..4);
            prop_oneof![
                values().prop_map(Value::Array),
                values().prop_map(Value::Set),
                values().prop_map(Value::Push),
                pairs.prop_map(Value::Map),
            ]
        })
    }

    /// Bytes that look like RESP, but need not be.
    fn almost_resp() -> impl Strategy<Value = Vec<u8>> {
        let token = prop_oneof![
            4 => "[*$%~>|!=:,(#_+-][0-9]{0,2}\r\n".prop_map(String::into_bytes),
            2 => "[a-z]{0,3}\r\n".prop_map(String::into_bytes),
            1 => prop::collection::vec(any::<u8>(), 0..6),
            1 => Just(b"$18446744073709551615\r\n".to_vec()),
            1 => Just(b"*9223372036854775807\r\n".to_vec()),
        ];
        prop::collection::vec(token, 0..40).prop_map(|tokens| tokens.concat())
    }

    proptest! {
        #![proptest_config(crate::cases::cases(256))]

        #[test]
        fn values_survive_any_split(
            values in prop::collection::vec(value(), 1..5),
            cuts in prop::collection::vec(any::<usize>(), 0..20),
        ) {
            for protocol in [Protocol::Resp2, Protocol::Resp3] {
                let bytes = encode(&values, protocol);
                let (read, end) = read_in_pieces(&bytes, &cuts, ValueLimits::default());
                prop_assert_eq!(end, Ok(false));
                prop_assert_eq!(read.len(), values.len());
                prop_assert_eq!(encode(&read, protocol), bytes);
            }
        }

        #[test]
        fn any_bytes_end_in_values_or_a_fault_regardless_of_the_split(
            bytes in almost_resp(),
            cuts in prop::collection::vec(any::<usize>(), 0..20),
            depth in 0_usize..6,
            elements in 0_usize..200,
            most in 0_usize..400,
        ) {
            let limits = ValueLimits { depth, elements, bytes: most };
            let whole = read_in_pieces(&bytes, &[], limits);
            let split = read_in_pieces(&bytes, &cuts, limits);
            // NaN differs from itself, so the texts are compared.
            prop_assert_eq!(format!("{whole:?}"), format!("{split:?}"));
        }
    }

    #[test]
    fn limits_apply_to_announced_lengths() {
        let limits = ValueLimits {
            depth: 2,
            elements: 4,
            bytes: 32,
        };
        let fault = |bytes: &[u8]| read_in_pieces(bytes, &[], limits).1;
        assert_eq!(fault(b"*1\r\n*1\r\n:1\r\n"), Ok(false));
        assert_eq!(fault(b"*1\r\n*1\r\n*1\r\n"), Err(ReadFault::TooDeep));
        assert_eq!(fault(b"*5\r\n"), Err(ReadFault::TooManyElements));
        assert_eq!(
            fault(b"*3\r\n:1\r\n*2\r\n"),
            Err(ReadFault::TooManyElements)
        );
        assert_eq!(fault(b"%3\r\n"), Err(ReadFault::TooManyElements));
        assert_eq!(fault(b"$25\r\n"), Ok(true));
        assert_eq!(fault(b"$26\r\n"), Err(ReadFault::TooLong));
        assert_eq!(fault(&[b'+'; 33]), Err(ReadFault::TooLong));
        // Each reply has its own limits.
        assert_eq!(
            fault(b"*4\r\n:1\r\n:1\r\n:1\r\n:1\r\n".repeat(5).as_slice()),
            Ok(false)
        );
    }

    #[test]
    fn attributes_are_discarded() {
        let (values, end) =
            read_all(b"|1\r\n+a\r\n*1\r\n:1\r\n*2\r\n|0\r\n:1\r\n|1\r\n+b\r\n+c\r\n:2\r\n");
        let expected = Value::Array(vec![Value::Integer(1), Value::Integer(2)]);
        assert_eq!((values, end), (vec![expected], Ok(false)));
    }

    #[test]
    fn a_fault_is_final() {
        let mut reader = ValueReader::default();
        for mut input in [&b"HTTP/1.1 400\r\n"[..], b"+OK\r\n"] {
            assert_eq!(reader.read(&mut input), Err(ReadFault::Malformed));
        }
        for bytes in [
            &b"+a\n"[..],
            b"\r\n",
            b"$-2\r\n",
            b"*-2\r\n",
            b":\r\n",
            b":1x\r\n",
            b"#x\r\n",
            b"(-\r\n",
            b"=3\r\ntxt\r\n",
            b"$1\r\nabc",
            b"$?\r\n",
        ] {
            let text = bytes.escape_ascii();
            assert_eq!(read_all(bytes).1, Err(ReadFault::Malformed), "{text}");
        }
    }
}
