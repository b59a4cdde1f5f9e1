//! The packets of the binary protocol. Numbers are big-endian.
//!
//! ```text
//!   0       1        2            4        5      6        8             12       16      24
//!   │ magic │ opcode │ key length │ extras │ type │ status │ body length │ opaque │ token │ extras key value
//! ```

use crate::request::{LONGEST_KEY, Mode};

/// First byte of a request.
pub(crate) const REQUEST: u8 = 0x80;
const RESPONSE: u8 = 0x81;
pub(super) const HEADER: usize = 24;

/// The meaning of an opcode, apart from its being quiet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    Get { touches: bool, names_key: bool },
    Touch,
    Store(Mode),
    Delete,
    Increment,
    Decrement,
    Quit,
    Flush,
    Noop,
    Version,
    Stats,
    ListMechanisms,
    LogIn,
    Unknown,
}

/// The status and the text of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Failure<'a>(pub(super) u16, pub(super) &'a [u8]);

pub(super) const NOT_FOUND: Failure<'_> = Failure(1, b"Not found");
pub(super) const EXISTS: Failure<'_> = Failure(2, b"Data exists for key.");
pub(super) const TOO_LARGE: Failure<'_> = Failure(3, b"Too large.");
pub(super) const INVALID: Failure<'_> = Failure(4, b"Invalid arguments");
pub(super) const NOT_STORED: Failure<'_> = Failure(5, b"Not stored.");
pub(super) const NOT_NUMERIC: Failure<'_> =
    Failure(6, b"Non-numeric server-side value for incr or decr");
pub(super) const DENIED: Failure<'_> = Failure(0x20, b"Auth failure.");
pub(super) const UNKNOWN: Failure<'_> = Failure(0x81, b"Unknown command");
pub(super) const NO_MEMORY: Failure<'_> = Failure(0x82, b"Out of memory");

/// The status of all other errors.
pub(super) const INTERNAL: u16 = 0x84;

/// The header of a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    opcode: u8,
    opaque: u32,
    pub(super) verb: Verb,
    /// True if the usual result gets no response: a miss for reads, else success.
    pub(super) is_quiet: bool,
    pub(super) token: u64,
    pub(super) extras_len: usize,
    pub(super) key_len: usize,
    pub(super) body_len: usize,
}

pub(super) fn big_endian(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}

fn verb_of(opcode: u8) -> Verb {
    match opcode {
        0x00 | 0x09 | 0x0c | 0x0d | 0x1d | 0x1e | 0x23 | 0x24 => Verb::Get {
            touches: opcode >= 0x1d,
            names_key: matches!(opcode, 0x0c | 0x0d | 0x23 | 0x24),
        },
        0x01 | 0x11 => Verb::Store(Mode::Set),
        0x02 | 0x12 => Verb::Store(Mode::Add),
        0x03 | 0x13 => Verb::Store(Mode::Replace),
        0x04 | 0x14 => Verb::Delete,
        0x05 | 0x15 => Verb::Increment,
        0x06 | 0x16 => Verb::Decrement,
        0x07 | 0x17 => Verb::Quit,
        0x08 | 0x18 => Verb::Flush,
        0x0a => Verb::Noop,
        0x0b => Verb::Version,
        0x0e | 0x19 => Verb::Store(Mode::Append),
        0x0f | 0x1a => Verb::Store(Mode::Prepend),
        0x10 => Verb::Stats,
        0x1c => Verb::Touch,
        0x20 => Verb::ListMechanisms,
        0x21 | 0x22 => Verb::LogIn,
        _ => Verb::Unknown,
    }
}

impl Header {
    pub(super) fn read(bytes: &[u8; HEADER]) -> Header {
        Header {
            opcode: bytes[1],
            verb: verb_of(bytes[1]),
            is_quiet: matches!(bytes[1], 0x09 | 0x0d | 0x11..=0x1a | 0x1e | 0x24),
            key_len: big_endian(&bytes[2..4]) as usize,
            extras_len: bytes[4].into(),
            body_len: big_endian(&bytes[8..12]) as usize,
            opaque: big_endian(&bytes[12..16]) as u32,
            token: big_endian(&bytes[16..]),
        }
    }

    /// Length of the value. None if the lengths don't suit each other or the verb.
    pub(super) fn value_len(&self) -> Option<usize> {
        let value_len = self.body_len.checked_sub(self.extras_len + self.key_len)?;
        let is_valid = matches!(
            (self.verb, self.extras_len, self.key_len, value_len),
            (Verb::Get { touches: false, .. } | Verb::Delete, 0, 1.., 0)
                | (Verb::Get { touches: true, .. } | Verb::Touch, 4, 1.., 0)
                | (
                    Verb::Store(Mode::Set | Mode::Add | Mode::Replace),
                    8,
                    1..,
                    _
                )
                | (
                    Verb::Store(Mode::Append | Mode::Prepend) | Verb::LogIn,
                    0,
                    1..,
                    _
                )
                | (Verb::Increment | Verb::Decrement, 20, 1.., 0)
                | (
                    Verb::Quit | Verb::Noop | Verb::Version | Verb::ListMechanisms,
                    0,
                    0,
                    0
                )
                | (Verb::Flush, 0 | 4, 0, 0)
                | (Verb::Stats, 0, _, 0)
                | (Verb::Unknown, ..)
        );
        (is_valid && self.key_len <= LONGEST_KEY).then_some(value_len)
    }

    /// Appends a response. Its `body` consists of extras, key and value.
    pub(super) fn respond(&self, status: u16, token: u64, body: [&[u8]; 3], out: &mut Vec<u8>) {
        let [extras, key, value] = body.map(<[u8]>::len);
        out.extend([RESPONSE, self.opcode]);
        out.extend((key as u16).to_be_bytes());
        out.extend([extras as u8, 0]);
        out.extend(status.to_be_bytes());
        out.extend(((extras + key + value) as u32).to_be_bytes());
        out.extend(self.opaque.to_be_bytes());
        out.extend(token.to_be_bytes());
        body.iter().for_each(|part| out.extend_from_slice(part));
    }
}
