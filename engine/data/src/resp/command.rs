//! Encodes a command as a client sends it: an array of bulk strings.

use super::reply::{Protocol, ReplyWriter};

/// Appends a command.
pub fn write_words(out: &mut Vec<u8>, words: &[&[u8]]) {
    let mut writer = ReplyWriter::new(out, Protocol::Resp2);
    writer.array(words.len());
    words.iter().for_each(|word| writer.bulk(word));
}

/// The bytes of a command.
pub fn request(words: &[&[u8]]) -> Vec<u8> {
    let mut bytes = Vec::new();
    write_words(&mut bytes, words);
    bytes
}
