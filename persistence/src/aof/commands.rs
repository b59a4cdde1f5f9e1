//! Parser for the commands of an append-only file: requests as clients send them, mixed with annotations.
//!
//! ```text
//!   *2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n   #TS:1700000000\r\n   *3\r\n$3\r\nSET\r\n..
//! ```

use engine::resp::request::{Parsed, ProtocolError, RequestLimits, RequestParser, Sender, Span};

/// Next item of the file.
#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    /// A command with at least one word. `spans` contains the positions of its words.
    Command {
        /// Length of the command in bytes.
        consumed: usize,
    },
    /// An annotation line.
    Annotation {
        /// Length of the line in bytes, its line end included.
        consumed: usize,
    },
    /// The item is not complete yet.
    Incomplete,
}

/// Error: the bytes are not a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

impl From<ProtocolError> for Malformed {
    fn from(_: ProtocolError) -> Self {
        Malformed
    }
}

/// Maximum length of an annotation in bytes.
const LONGEST_ANNOTATION: usize = 1024;

/// Parser of an append-only file. Never panics, and allocates memory only in proportion to the input.
#[derive(Debug)]
pub struct CommandReader {
    parser: RequestParser,
    limits: RequestLimits,
}

impl Default for CommandReader {
    fn default() -> Self {
        CommandReader {
            parser: RequestParser::default(),
            limits: RequestLimits {
                max_bulk: u64::from(u32::MAX),
                max_args: i64::from(i32::MAX),
                max_inline: LONGEST_ANNOTATION,
                sender: Sender::Known,
            },
        }
    }
}

impl CommandReader {
    /// Parses the item at the start of `input`. After [`Next::Incomplete`] it must be called again with the same bytes and more
    /// after them, and with the same `spans`.
    ///
    /// # Errors
    /// [`Malformed`] if the input cannot be the start of a command.
    pub fn next(&mut self, input: &[u8], spans: &mut Vec<Span>) -> Result<Next, Malformed> {
        match input.first() {
            None => Ok(Next::Incomplete),
            Some(b'#') => annotation(input),
            Some(b'*') => match self.parser.parse(input, &self.limits, spans)? {
                Parsed::Complete { consumed } if !spans.is_empty() => command(input, consumed),
                Parsed::Incomplete { .. } => Ok(Next::Incomplete),
                Parsed::Complete { .. } | Parsed::Inline { .. } => Err(Malformed),
            },
            Some(_) => Err(Malformed),
        }
    }
}

/// The parser skips the line end of a word without a look, as Redis does. But a power cut can leave a file with its full length and
/// other bytes at its end, and only the last line end shows that. Such a command counts as torn if nothing follows it.
#[inline]
fn command(input: &[u8], consumed: usize) -> Result<Next, Malformed> {
    match input.split_at(consumed) {
        ([.., b'\r', b'\n'], _) => Ok(Next::Command { consumed }),
        (_, []) => Ok(Next::Incomplete),
        _ => Err(Malformed),
    }
}

fn annotation(input: &[u8]) -> Result<Next, Malformed> {
    match input.iter().position(|byte| *byte == b'\n') {
        Some(end) if input[end - 1] == b'\r' => Ok(Next::Annotation { consumed: end + 1 }),
        None if input.len() <= LONGEST_ANNOTATION => Ok(Next::Incomplete),
        _ => Err(Malformed),
    }
}

/// The annotation after which the last timestamp no longer tells the time of the commands.
pub const END_OF_TIMESTAMPS: &str = "#NO-TS\r\n";

/// Time of an annotation, in seconds since 1970. `None` if the annotation is not a timestamp.
pub fn timestamp(annotation: &[u8]) -> Option<i64> {
    let digits = annotation.trim_ascii_end().strip_prefix(b"#TS:")?;
    std::str::from_utf8(digits).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn commands_and_annotations_are_distinguished() {
        let input = b"#TS:1700000000\r\n*2\r\n$3\r\nDEL\r\n$1\r\na\r\n*1\r\n$4\r\nEX";
        let (mut reader, mut spans) = (CommandReader::default(), Vec::new());
        let next = reader.next(input, &mut spans);
        assert_eq!(next, Ok(Next::Annotation { consumed: 16 }));
        assert_eq!(timestamp(&input[..16]), Some(1_700_000_000));
        let next = reader.next(&input[16..], &mut spans);
        assert_eq!(next, Ok(Next::Command { consumed: 20 }));
        assert_eq!(spans.len(), 2);
        let next = reader.next(&input[36..], &mut spans);
        assert_eq!(next, Ok(Next::Incomplete));
    }

    #[test]
    fn a_command_whose_end_was_never_written_is_incomplete() {
        let torn = b"*2\r\n$3\r\nDEL\r\n$4\r\nke\0\0\0\0";
        let (mut reader, mut spans) = (CommandReader::default(), Vec::new());
        assert_eq!(reader.next(torn, &mut spans), Ok(Next::Incomplete));
        let longer = [torn, &b"*"[..]].concat();
        assert_eq!(reader.next(&longer, &mut spans), Err(Malformed));
    }

    #[test]
    fn other_bytes_are_refused() {
        for input in [
            "SET a 1\r\n",
            "*0\r\n",
            "*1\r\n:1\r\n",
            "*x\r\n",
            "#TS:1\n",
            "*-1\r\n",
        ] {
            let next = CommandReader::default().next(input.as_bytes(), &mut Vec::new());
            assert_eq!(next, Err(Malformed), "{input:?}");
        }
    }

    proptest! {
        #[test]
        fn any_bytes_are_parsed_without_a_panic(input in proptest::collection::vec(
            prop_oneof![Just(b'*'), Just(b'$'), Just(b'#'), Just(b'\r'), Just(b'\n'), b'0'..=b'9', any::<u8>()],
            0..200,
        )) {
            let (mut reader, mut spans, mut at) = (CommandReader::default(), Vec::new(), 0);
            while let Ok(Next::Command { consumed } | Next::Annotation { consumed }) =
                reader.next(&input[at..], &mut spans)
            {
                prop_assert!(consumed > 0 && at + consumed <= input.len());
                at += consumed;
            }
        }
    }
}
