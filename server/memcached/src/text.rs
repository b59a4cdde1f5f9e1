//! Translates memcached's text and meta commands into RESP, and the replies back. It has no I/O.
//!
//! Invariant: `expected` has an entry for each command without a reply yet. So a request that needs no command sends a PING, which
//! gives its reply a place among the others, and lets the limits of buffers apply.
//!
//! Invariant: a value never runs as a command. The value of a refused line is skipped, and the
//! connection is closed if the end of a value is in doubt.

use std::collections::VecDeque;

use engine::resp::elements::{bulk, element_len};
use engine::resp::reply::{Protocol, ReplyWriter};

use super::VERSION;
use super::commands::command_for;
use super::request::{
    BAD_LINE, Data, LONGEST_KEY, Mode, Operation, Refusal, Request, UNKNOWN, number, words,
};
use super::stats::{self, Group};

/// Longest line, and longest data before the login.
const LONGEST_LINE: usize = 2048;
/// Longest line of a command with several keys.
const LONGEST_GET: usize = 4 << 20;
/// Capacity of a buffer that is kept between requests.
pub(super) const KEPT: usize = 16 << 10;
const UNAUTHENTICATED: Refusal = "CLIENT_ERROR unauthenticated";

/// The use of a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// It is passed on.
    Reply,
    /// It is dropped.
    Nothing,
    /// This line takes its place.
    Line(&'static str),
    /// This line takes its place, unless it is an error.
    Success(&'static str),
    /// The item of a key of `get`. After the last key comes END.
    Item {
        is_last: bool,
    },
    Login,
    /// A login with `noreply`, which only reports a failure.
    QuietLogin,
    Stats(Group),
    Version,
}

/// The input that completes a request.
#[derive(Clone, Copy, Debug, Default)]
enum Awaited {
    #[default]
    Line,
    /// Data, until the request has this number of bytes.
    Data(usize),
    /// This number of bytes of refused data and its line end, which are dropped.
    Skipped(usize),
    /// None, as the connection is being closed.
    Nothing,
}

/// The state of one connection.
#[derive(Debug, Default)]
pub(super) struct TextCodec {
    /// The beginning of a request.
    partial: Vec<u8>,
    awaited: Awaited,
    expected: VecDeque<Expected>,
    needs_login: bool,
    /// True if an error has ended the reply to the current `get`.
    has_failed: bool,
}

/// A codec with the buffer for its commands.
struct Translation<'a> {
    codec: &'a mut TextCodec,
    out: ReplyWriter<'a>,
    largest_item: usize,
}

impl TextCodec {
    /// Creates the codec of a new connection. With `needs_login`, the client must log in first.
    pub(super) fn new(needs_login: bool) -> Self {
        TextCodec {
            needs_login,
            ..TextCodec::default()
        }
    }

    /// Memory of the buffers in bytes.
    pub(super) fn memory(&self) -> usize {
        self.partial.capacity() + self.expected.capacity() * size_of::<Expected>()
    }

    /// Returns whole commands for the requests that these bytes complete.
    pub(super) fn translate_requests(&mut self, bytes: &[u8], largest_item: usize) -> Vec<u8> {
        let mut partial = std::mem::take(&mut self.partial);
        if !partial.is_empty() {
            partial.extend_from_slice(bytes);
        }
        // A long request is not parsed again for each of its pieces.
        let is_incomplete = match self.awaited {
            Awaited::Data(length) => partial.len() < length,
            _ => {
                (LONGEST_LINE + bytes.len() + 1..=LONGEST_GET).contains(&partial.len())
                    && !bytes.contains(&b'\n')
            }
        };
        if is_incomplete {
            self.partial = partial;
            return Vec::new();
        }
        let input = if partial.is_empty() { bytes } else { &partial };
        let mut commands = Vec::with_capacity(input.len() + 2 * bytes.len() + 64);
        let out = ReplyWriter::new(&mut commands, Protocol::Resp2);
        let used = Translation {
            codec: self,
            out,
            largest_item,
        }
        .requests(input);
        self.partial = input[used..].to_vec();
        commands
    }

    /// Appends memcached's form of whole replies to `out`.
    pub(super) fn translate_replies(&mut self, mut replies: &[u8], out: &mut Vec<u8>) {
        while let Some((reply, rest)) =
            element_len(replies).and_then(|length| replies.split_at_checked(length))
        {
            let expected = self.expected.pop_front().unwrap_or(Expected::Reply);
            self.reply(expected, reply, out);
            replies = rest;
        }
        if self.expected.is_empty() {
            self.expected.shrink_to(KEPT / size_of::<Expected>());
        }
    }

    fn reply(&mut self, expected: Expected, reply: &[u8], out: &mut Vec<u8>) {
        let error = reply.strip_prefix(b"-").map(<[u8]>::trim_ascii_end);
        let mut line = |parts: &[&[u8]]| {
            parts.iter().for_each(|part| out.extend_from_slice(part));
            out.extend_from_slice(b"\r\n");
        };
        let is_over = self.has_failed;
        self.has_failed =
            expected == Expected::Item { is_last: false } && (is_over || error.is_some());
        match (expected, error) {
            _ if is_over => {}
            (Expected::Nothing, _) | (Expected::QuietLogin, None) => {}
            (Expected::Line(text), _) | (Expected::Success(text), None) => line(&[text.as_bytes()]),
            (Expected::Version, _) => line(&[b"VERSION ", VERSION.as_bytes()]),
            (Expected::Login, None) => line(&[b"STORED"]),
            (Expected::Login | Expected::QuietLogin, Some(_)) => {
                self.needs_login = true;
                line(&[b"CLIENT_ERROR authentication failure"]);
            }
            (_, Some(error)) => match words(error).next().unwrap_or_default() {
                b"CLIENT_ERROR" => line(&[error]),
                b"NOAUTH" => line(&[UNAUTHENTICATED.as_bytes()]),
                b"OOM" => line(&[b"SERVER_ERROR out of memory storing object"]),
                _ => line(&[b"SERVER_ERROR ", error]),
            },
            (Expected::Stats(group), None) => {
                stats::each(group, bulk(reply).unwrap_or_default(), |name, value| {
                    line(&[format!("STAT {name} {value}").as_bytes()])
                });
                line(&[b"END"]);
            }
            (Expected::Reply | Expected::Item { .. }, None) => {
                out.extend_from_slice(bulk(reply).unwrap_or_default());
                if expected == (Expected::Item { is_last: true }) {
                    out.extend_from_slice(b"END\r\n");
                }
            }
        }
    }
}

fn has_many_keys(line: &[u8]) -> bool {
    matches!(
        words(line).next(),
        Some(b"get" | b"gets" | b"gat" | b"gats")
    )
}

impl Translation<'_> {
    /// Returns the number of bytes that are used up.
    fn requests(&mut self, input: &[u8]) -> usize {
        let mut rest = input;
        while !rest.is_empty() {
            let used = match self.codec.awaited {
                Awaited::Nothing => rest.len(),
                Awaited::Skipped(left) => self.skip(left, rest),
                Awaited::Line | Awaited::Data(_) => match self.request(rest) {
                    Some(used) => used,
                    None => break,
                },
            };
            rest = &rest[used..];
        }
        input.len() - rest.len()
    }

    /// Drops refused data, and then checks its line end byte by byte. Returns the number of bytes.
    fn skip(&mut self, left: usize, input: &[u8]) -> usize {
        let used = left.saturating_sub(2).clamp(1, input.len());
        match (left, input[0]) {
            (3.., _) | (2, b'\r') => self.codec.awaited = Awaited::Skipped(left - used),
            (1, b'\n') => self.codec.awaited = Awaited::Line,
            _ => self.close(),
        }
        used
    }

    fn refuse(&mut self, line: &[u8], why: Refusal) {
        self.say(why);
        match Data::after(line) {
            Data::None => {}
            Data::Length(length) => self.codec.awaited = Awaited::Skipped(length + 2),
            Data::Unknown => self.close(),
        }
    }

    /// Translates the first request. Returns its length, or None if it is incomplete.
    fn request(&mut self, input: &[u8]) -> Option<usize> {
        self.codec.awaited = Awaited::Line;
        let end = input.iter().position(|byte| *byte == b'\n');
        let is_get = has_many_keys(&input[..end.unwrap_or(input.len()).min(LONGEST_LINE)])
            && !self.codec.needs_login;
        if end.unwrap_or(input.len()) > if is_get { LONGEST_GET } else { LONGEST_LINE } {
            self.close();
            return Some(input.len());
        }
        let (line, rest) = (&input[..end?], &input[end? + 1..]);
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        let before = self.codec.expected.len();
        let result = if is_get {
            self.get(line).map(|()| 0)
        } else {
            self.command(line, rest)
        };
        let length = end?
            + 1
            + result.unwrap_or_else(|why| {
                self.refuse(line, why);
                0
            });
        if length > input.len() {
            self.codec.awaited = Awaited::Data(length);
            return None;
        }
        let may_mute =
            !is_get && result != Err(UNKNOWN) && !line.trim_ascii_start().starts_with(b"m");
        if may_mute
            && words(line).next_back() == Some(b"noreply")
            && !words(line).eq([&b"delete"[..], b"noreply"])
        {
            for expected in self.codec.expected.range_mut(before..) {
                *expected = match *expected {
                    Expected::Login => Expected::QuietLogin,
                    Expected::Version => continue,
                    _ => Expected::Nothing,
                };
            }
        }
        Some(length)
    }

    fn get(&mut self, line: &[u8]) -> Result<(), Refusal> {
        let (request, mut keys) = (Request::parse(line)?, words(line));
        let name = keys.next().unwrap_or_default();
        let with_time;
        let head = match request
            .lifetime
            .and_then(|lifetime| keys.next().and(Some(lifetime)))
        {
            Some(lifetime) => {
                with_time = [name, format!(" {lifetime}").as_bytes()].concat();
                &with_time
            }
            None => name,
        };
        if keys.clone().any(|key| key.len() > LONGEST_KEY) {
            return Err(BAD_LINE);
        }
        let mut keys = keys.peekable();
        keys.peek().ok_or(if request.lifetime.is_some() {
            "END"
        } else {
            UNKNOWN
        })?;
        while let Some(key) = keys.next() {
            self.send(
                &[command_for(&request).as_bytes(), key, head],
                Expected::Item {
                    is_last: keys.peek().is_none(),
                },
            );
        }
        Ok(())
    }

    /// Returns the number of bytes that the request has after its line. It sends nothing if `rest` has fewer.
    fn command(&mut self, line: &[u8], rest: &[u8]) -> Result<usize, Refusal> {
        let mut words = words(line);
        let (name, argument) = (words.next().ok_or(UNKNOWN)?, words.next());
        match (name, argument) {
            (b"quit", _) => self.close(),
            // A web page can make a browser send commands in the body of a request.
            (b"POST" | b"GET" | b"HEAD" | b"PUT" | b"OPTIONS", _)
                if words.any(|word| word.starts_with(b"HTTP/")) =>
            {
                self.close()
            }
            _ if self.codec.needs_login && name != b"set" => return Err(UNAUTHENTICATED),
            (b"version", _) => self.send(&[b"PING"], Expected::Version),
            (b"mn", _) => self.say("MN"),
            (b"verbosity", Some(level)) if words.count() <= 1 => {
                number::<u32>(level, BAD_LINE)?;
                self.say("OK");
            }
            (b"stats", None) => self.send(stats::INFO, Expected::Stats(Group::General)),
            (b"stats", Some(b"settings")) => {
                self.send(stats::INFO, Expected::Stats(Group::Settings))
            }
            (b"stats", Some(b"items" | b"slabs" | b"cachedump")) => self.say("END"),
            (b"stats", Some(b"reset")) => {
                self.send(&[b"CONFIG", b"RESETSTAT"], Expected::Success("RESET"))
            }
            (b"cache_memlimit", Some(limit)) if number::<u64>(limit, UNKNOWN)? < 8 => {
                self.say("MEMLIMIT_TOO_SMALL cannot set maxbytes to less than 8m")
            }
            (b"cache_memlimit", Some(limit)) => self.send(
                &[b"CONFIG", b"SET", b"maxmemory", &[limit, b"mb"].concat()],
                Expected::Success("OK"),
            ),
            (b"flush_all", delay) => self.send(
                &[
                    b"mc.flush",
                    delay.filter(|word| *word != b"noreply").unwrap_or(b"0"),
                ],
                Expected::Success("OK"),
            ),
            (b"get" | b"gets" | b"gat" | b"gats", _) => return Err(UNKNOWN),
            _ => return self.item(line, rest),
        }
        Ok(0)
    }

    fn item(&mut self, line: &[u8], rest: &[u8]) -> Result<usize, Refusal> {
        let request = Request::parse(line)?;
        let (command, key) = (command_for(&request).as_bytes(), request.decoded_key()?);
        let Operation::Store(mode) = request.operation else {
            self.send(&[command, &key, line], Expected::Reply);
            return Ok(0);
        };
        let Data::Length(length) = Data::after(line) else {
            return Err(BAD_LINE);
        };
        if length
            > if self.codec.needs_login {
                LONGEST_LINE
            } else {
                self.largest_item
            }
        {
            if mode == Mode::Set && request.compare.is_none() {
                // The old value must not be served in place of the new one.
                self.send(&[b"mc.change", &key, b"delete key"], Expected::Nothing);
            }
            return Err("SERVER_ERROR object too large for cache");
        }
        match rest
            .get(..length + 2)
            .map(|data| data.strip_suffix(b"\r\n"))
        {
            None => {}
            Some(None) => return Err("CLIENT_ERROR bad data chunk"),
            Some(Some(data)) if self.codec.needs_login => {
                let login: Vec<&[u8]> = [&b"AUTH"[..]]
                    .into_iter()
                    .chain(data.splitn(2, |byte| *byte == b' '))
                    .collect();
                self.codec.needs_login = false;
                self.send(&login, Expected::Login);
            }
            Some(Some(data)) if matches!(mode, Mode::Append | Mode::Prepend) => {
                self.send(
                    &[
                        command,
                        &key,
                        line,
                        data,
                        self.largest_item.to_string().as_bytes(),
                    ],
                    Expected::Reply,
                );
            }
            Some(Some(data)) => self.send(&[command, &key, line, data], Expected::Reply),
        }
        Ok(length + 2)
    }

    fn send(&mut self, words: &[&[u8]], expected: Expected) {
        self.out.array(words.len());
        words.iter().for_each(|word| self.out.bulk(word));
        self.codec.expected.push_back(expected);
    }

    fn say(&mut self, line: &'static str) {
        self.send(&[b"PING"], Expected::Line(line));
    }

    fn close(&mut self) {
        self.send(&[b"QUIT"], Expected::Nothing);
        self.codec.awaited = Awaited::Nothing;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn requests_may_be_cut_anywhere(
            text in "((get|gat|set|cas|ms|mg|ma|delete|incr|stats|)( (k|[0-3]|99|-1|b|M|MA|T1|noreply|k{251}| {2050}|\\PC)){0,6}\r?\n(x{0,3}\r\n)?){0,12}",
            piece in 1..300_usize,
            needs_login: bool,
        ) {
            let (mut whole, mut cut) = (TextCodec::new(needs_login), TextCodec::new(needs_login));
            let pieces: Vec<u8> = text.as_bytes().chunks(piece).flat_map(|bytes| cut.translate_requests(bytes, 50)).collect();
            prop_assert_eq!(pieces, whole.translate_requests(text.as_bytes(), 50));
            prop_assert_eq!(cut.expected, whole.expected);
        }
    }

    #[test]
    fn a_get_of_several_keys_has_one_error() {
        let (mut codec, mut out) = (TextCodec::new(false), Vec::new());
        codec.translate_requests(b"get a b c\r\nget d\r\n", 50);
        codec.translate_replies(
            b"$1\r\nA\r\n-LOADING 1\r\n-LOADING 2\r\n$1\r\nD\r\n",
            &mut out,
        );
        assert_eq!(out, b"ASERVER_ERROR LOADING 1\r\nDEND\r\n");
    }
}
