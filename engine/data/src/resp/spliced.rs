//! Replies whose large strings are sent from the values themselves.
//!
//! ```text
//!   bytes     +OK\r\n$9000\r\n│\r\n$20000\r\n│\r\n
//!   strings                  └ 9000 bytes   └ 20000 bytes
//! ```

use super::reply::{Protocol, ReplyWriter};
use crate::value::string::int_len;
use crate::value::string::shared::SharedBytes;

/// Encoded replies, and the strings that belong between their bytes.
#[derive(Debug, PartialEq, Eq)]
pub struct Spliced {
    bytes: Vec<u8>,
    /// Strings in order, each with the offset in `bytes` before which it is sent.
    strings: Vec<(usize, SharedBytes)>,
    /// Total length of `strings` in bytes.
    strings_len: usize,
}

/// Length in bytes of the reply that is the bulk string `string`.
pub fn bulk_len(string: &[u8]) -> usize {
    "$\r\n\r\n".len() + int_len(string.len() as i64) + string.len()
}

impl Spliced {
    /// Total number of bytes to send.
    pub fn len(&self) -> usize {
        self.bytes.len() + self.strings_len
    }

    /// True if there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Number of shared strings.
    pub fn strings(&self) -> usize {
        self.strings.len()
    }

    /// Appends a copy of encoded replies.
    pub fn extend_from_slice(&mut self, replies: &[u8]) {
        self.bytes.extend_from_slice(replies);
    }

    /// Appends a bulk string without copying it.
    pub fn push_bulk(&mut self, string: SharedBytes) {
        // Bulk strings are the same in both protocol versions.
        ReplyWriter::new(&mut self.bytes, Protocol::Resp2).bulk_header(string.len());
        self.strings_len += string.len();
        self.strings.push((self.bytes.len(), string));
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// All bytes to send, in order.
    pub fn pieces(&self) -> impl Iterator<Item = &[u8]> {
        let last = self.strings.last().map_or(0, |(at, _)| *at);
        let mut start = 0;
        let pairs = self.strings.iter().flat_map(move |(at, string)| {
            [
                &self.bytes[std::mem::replace(&mut start, *at)..*at],
                &**string,
            ]
        });
        pairs.chain([&self.bytes[last..]])
    }

    /// Copies all bytes to send.
    pub fn to_vec(&self) -> Vec<u8> {
        self.pieces().collect::<Vec<_>>().concat()
    }

    /// Releases the strings and returns the buffer of the other bytes.
    pub fn into_buffer(self) -> Vec<u8> {
        self.bytes
    }
}

impl From<Vec<u8>> for Spliced {
    fn from(bytes: Vec<u8>) -> Self {
        Spliced {
            bytes,
            strings: Vec::new(),
            strings_len: 0,
        }
    }
}
