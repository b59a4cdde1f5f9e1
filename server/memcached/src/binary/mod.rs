//! Translates the binary protocol into RESP, and the replies back. A request on an item runs as a
//! text or meta command, so shards know only those. Its key travels beside the line.
//!
//! Invariant: `expected` has an entry for each command without a reply yet, as in the text codec.

mod packet;
mod response;

use std::collections::VecDeque;

use engine::resp::elements::element_len;
use engine::resp::reply::{Protocol, ReplyWriter};

use super::commands::{CHANGE_NAME, READ_NAME, STORE_NAME};
use super::request::Mode;
use super::stats::{self, Group};
use super::text::KEPT;
pub(super) use packet::REQUEST;
use packet::{Failure, HEADER, Header, Verb, big_endian};
use response::Expected;

/// Longest value of a login.
const LONGEST_LOGIN: usize = 2048;

/// The lifetime with which a missing counter is not created.
const NO_CREATION: u64 = u32::MAX as u64;

/// The state of one connection.
#[derive(Debug, Default)]
pub(super) struct BinaryCodec {
    /// The beginning of a request.
    partial: Vec<u8>,
    /// Number of bytes to drop: those of a refused value, or all once the connection is being closed.
    skipped: usize,
    expected: VecDeque<(Header, Expected)>,
    /// Bytes of the keys in `expected`.
    key_bytes: usize,
    needs_login: bool,
}

/// A codec with one request, and the buffer for its commands.
struct Translation<'a> {
    codec: &'a mut BinaryCodec,
    header: Header,
    out: ReplyWriter<'a>,
    largest_item: usize,
}

impl BinaryCodec {
    pub(super) fn new(needs_login: bool) -> Self {
        BinaryCodec {
            needs_login,
            ..BinaryCodec::default()
        }
    }

    pub(super) fn memory(&self) -> usize {
        self.partial.capacity()
            + self.expected.capacity() * size_of::<(Header, Expected)>()
            + self.key_bytes
    }

    pub(super) fn translate_requests(&mut self, bytes: &[u8], largest_item: usize) -> Vec<u8> {
        let (mut partial, mut commands) = (
            std::mem::take(&mut self.partial),
            Vec::with_capacity(2 * bytes.len() + 64),
        );
        if !partial.is_empty() {
            partial.extend_from_slice(bytes);
        }
        let mut rest = if partial.is_empty() { bytes } else { &partial };
        loop {
            let dropped = self.skipped.min(rest.len());
            (rest, self.skipped) = (&rest[dropped..], self.skipped - dropped);
            let Some((head, body)) = rest.split_first_chunk::<HEADER>() else {
                break;
            };
            let (header, out) = (
                Header::read(head),
                ReplyWriter::new(&mut commands, Protocol::Resp2),
            );
            let mut translation = Translation {
                codec: self,
                header,
                out,
                largest_item,
            };
            if head[0] != REQUEST {
                translation.close();
            } else if translation.request(body).is_none() {
                break;
            }
            self.skipped = self.skipped.max(HEADER + header.body_len);
        }
        // A long value is not copied again for each of its pieces.
        self.partial = if rest.len() == partial.len() {
            partial
        } else {
            rest.to_vec()
        };
        commands
    }

    pub(super) fn translate_replies(&mut self, mut replies: &[u8], out: &mut Vec<u8>) {
        while let Some((reply, rest)) =
            element_len(replies).and_then(|length| replies.split_at_checked(length))
            && let Some((header, expected)) = self.expected.pop_front()
        {
            self.key_bytes -= expected.key().len();
            self.needs_login |= header.verb == Verb::LogIn && reply.starts_with(b"-");
            expected.respond(&header, reply, out);
            replies = rest;
        }
        if self.expected.is_empty() {
            self.expected
                .shrink_to(KEPT / size_of::<(Header, Expected)>());
        }
    }
}

impl Translation<'_> {
    /// Translates the request. Returns None, and sends nothing, if it needs more of its `body`.
    fn request(&mut self, body: &[u8]) -> Option<()> {
        let Header {
            verb,
            extras_len,
            key_len,
            token,
            ..
        } = self.header;
        let is_allowed = !self.codec.needs_login
            || matches!(
                verb,
                Verb::LogIn | Verb::ListMechanisms | Verb::Version | Verb::Quit
            );
        let Some(value_len) = self.header.value_len().filter(|_| is_allowed) else {
            self.refuse(if is_allowed {
                packet::INVALID
            } else {
                packet::DENIED
            });
            self.close();
            return Some(());
        };
        let (extras, rest) = body.split_at_checked(extras_len)?;
        let (key, rest) = rest.split_at_checked(key_len)?;
        match verb {
            Verb::Unknown => self.refuse(packet::UNKNOWN),
            Verb::LogIn if value_len > LONGEST_LOGIN => self.refuse(packet::DENIED),
            Verb::LogIn => self.log_in(key, rest.get(..value_len)?),
            Verb::Store(mode) if value_len > self.largest_item => {
                if mode == Mode::Set && token == 0 {
                    // The old value must not be served in place of the new one.
                    self.send(
                        &[CHANGE_NAME.as_bytes(), key, b"delete key"],
                        Expected::Nothing,
                    );
                }
                self.refuse(packet::TOO_LARGE);
            }
            Verb::Store(mode) => self.store(mode, extras, key, rest.get(..value_len)?),
            Verb::Get { touches, names_key } => {
                let expected = Expected::Item(if names_key {
                    key.into()
                } else {
                    Box::default()
                });
                match touches {
                    true => self.send(
                        &[
                            CHANGE_NAME.as_bytes(),
                            key,
                            format!("gats {}", big_endian(extras)).as_bytes(),
                        ],
                        expected,
                    ),
                    false => self.send(&[READ_NAME.as_bytes(), key, b"gets"], expected),
                }
            }
            Verb::Touch => self.meta(
                CHANGE_NAME,
                key,
                format!("mg key f T{}", big_endian(extras)),
                &[],
            ),
            Verb::Delete => self.meta(CHANGE_NAME, key, "md key".to_owned(), &[]),
            Verb::Increment => self.count('I', extras, key),
            Verb::Decrement => self.count('D', extras, key),
            Verb::Flush => self.send(
                &[b"mc.flush", big_endian(extras).to_string().as_bytes()],
                Expected::Success(""),
            ),
            Verb::Stats => self.stats(key),
            Verb::Noop => self.say(""),
            Verb::Version => self.say(super::VERSION),
            Verb::ListMechanisms => self.say("PLAIN"),
            Verb::Quit => {
                self.say("");
                self.close();
            }
        }
        Some(())
    }

    fn store(&mut self, mode: Mode, extras: &[u8], key: &[u8], value: &[u8]) {
        let letter = match (mode, self.header.token) {
            (Mode::Append, _) => 'A',
            (Mode::Prepend, _) => 'P',
            (Mode::Add, 0) => 'E',
            (Mode::Replace, 0) => 'R',
            _ => 'S',
        };
        let (flags, lifetime) = extras.split_at(extras.len() / 2);
        let line = format!(
            "ms key {} M{letter} F{} T{}",
            value.len(),
            big_endian(flags),
            big_endian(lifetime)
        );
        let mut largest = itoa::Buffer::new();
        self.meta(
            STORE_NAME,
            key,
            line,
            &[value, largest.format(self.largest_item).as_bytes()],
        );
    }

    fn count(&mut self, mode: char, extras: &[u8], key: &[u8]) {
        let [delta, initial, lifetime] = [0..8, 8..16, 16..20].map(|at| big_endian(&extras[at]));
        let mut line = format!("ma key v M{mode} D{delta} J{initial}");
        if lifetime != NO_CREATION {
            line += &format!(" N{lifetime}");
        }
        self.meta(STORE_NAME, key, line, &[]);
    }

    /// Sends a meta command, with the request's token. Only a response needs a new one.
    fn meta(&mut self, command: &str, key: &[u8], mut line: String, more: &[&[u8]]) {
        if self.header.token != 0 {
            line += &format!(" C{}", self.header.token);
        }
        if !self.header.is_quiet {
            line += " c";
        }
        self.send(
            &[&[command.as_bytes(), key, line.as_bytes()], more].concat(),
            Expected::Meta,
        );
    }

    fn stats(&mut self, group: &[u8]) {
        match group {
            b"" => self.send(stats::INFO, Expected::Stats(Group::General)),
            b"settings" => self.send(stats::INFO, Expected::Stats(Group::Settings)),
            b"reset" => self.send(&[b"CONFIG", b"RESETSTAT"], Expected::Success("")),
            b"items" | b"slabs" => self.say(""),
            _ => self.refuse(packet::NOT_FOUND),
        }
    }

    /// SASL PLAIN. Its first field names a user to act for, which memcached ignores, too.
    fn log_in(&mut self, mechanism: &[u8], message: &[u8]) {
        let (b"PLAIN", [_, user, password]) = (
            mechanism,
            &Vec::from_iter(message.splitn(3, |byte| *byte == 0))[..],
        ) else {
            return self.refuse(packet::DENIED);
        };
        self.codec.needs_login = false;
        self.send(
            &[b"AUTH", user, password],
            Expected::Success("Authenticated"),
        );
    }

    fn send(&mut self, words: &[&[u8]], expected: Expected) {
        self.out.array(words.len());
        words.iter().for_each(|word| self.out.bulk(word));
        self.codec.key_bytes += expected.key().len();
        self.codec.expected.push_back((self.header, expected));
    }

    fn say(&mut self, value: &'static str) {
        self.send(&[b"PING"], Expected::Value(value));
    }

    fn refuse(&mut self, failure: Failure<'static>) {
        self.send(&[b"PING"], Expected::Failure(failure));
    }

    fn close(&mut self) {
        self.send(&[b"QUIT"], Expected::Nothing);
        self.codec.skipped = usize::MAX;
    }
}
