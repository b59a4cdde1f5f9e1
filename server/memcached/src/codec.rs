//! The codec of a connection. Its first byte tells the protocol.

use super::binary::{self, BinaryCodec};
use super::text::TextCodec;

/// The state of one connection.
#[derive(Debug)]
pub struct Codec(Protocol);

#[derive(Debug)]
enum Protocol {
    Unknown { needs_login: bool },
    Text(TextCodec),
    Binary(BinaryCodec),
}

impl Codec {
    /// Creates the codec of a new connection. With `needs_login`, the client must log in first.
    pub fn new(needs_login: bool) -> Self {
        Codec(Protocol::Unknown { needs_login })
    }

    /// Memory of the buffers in bytes.
    pub fn memory(&self) -> usize {
        match &self.0 {
            Protocol::Unknown { .. } => 0,
            Protocol::Text(codec) => codec.memory(),
            Protocol::Binary(codec) => codec.memory(),
        }
    }

    /// Returns whole commands for the requests that these bytes complete.
    pub fn translate_requests(&mut self, bytes: &[u8], largest_item: usize) -> Vec<u8> {
        self.0 = match (&mut self.0, bytes) {
            (Protocol::Text(codec), _) => return codec.translate_requests(bytes, largest_item),
            (Protocol::Binary(codec), _) => return codec.translate_requests(bytes, largest_item),
            (Protocol::Unknown { .. }, []) => return Vec::new(),
            (Protocol::Unknown { needs_login }, [binary::REQUEST, ..]) => {
                Protocol::Binary(BinaryCodec::new(*needs_login))
            }
            (Protocol::Unknown { needs_login }, _) => Protocol::Text(TextCodec::new(*needs_login)),
        };
        self.translate_requests(bytes, largest_item)
    }

    /// Appends memcached's form of whole replies to `out`.
    pub fn translate_replies(&mut self, replies: &[u8], out: &mut Vec<u8>) {
        match &mut self.0 {
            Protocol::Unknown { .. } => {}
            Protocol::Text(codec) => codec.translate_replies(replies, out),
            Protocol::Binary(codec) => codec.translate_replies(replies, out),
        }
    }
}
