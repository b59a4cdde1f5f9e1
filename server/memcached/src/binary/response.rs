//! Makes the responses of the binary protocol from the replies of its commands.

use engine::resp::elements::bulk;

use super::packet::{self, Failure, Header, Verb};
use crate::operations::NO_NUMBER;
use crate::request::{Mode, number, words};
use crate::stats::{self, Group};

/// The use of a reply.
#[derive(Debug)]
pub(super) enum Expected {
    /// It is dropped.
    Nothing,
    /// This value takes its place.
    Value(&'static str),
    /// This value takes its place, unless it is an error.
    Success(&'static str),
    Failure(Failure<'static>),
    /// That of `gets`, with the key if the response names it.
    Item(Box<[u8]>),
    /// That of a meta command.
    Meta,
    Stats(Group),
}

impl Expected {
    pub(super) fn key(&self) -> &[u8] {
        match self {
            Expected::Item(key) => key,
            _ => &[],
        }
    }

    pub(super) fn respond(&self, header: &Header, reply: &[u8], out: &mut Vec<u8>) {
        match (
            self,
            reply.strip_prefix(b"-"),
            bulk(reply).unwrap_or_default(),
        ) {
            (Expected::Nothing, ..) => {}
            (Expected::Value(value), ..) | (Expected::Success(value), None, _) => {
                succeed(header, 0, [&[], &[], value.as_bytes()], out)
            }
            (Expected::Failure(failure), ..) => fail(header, *failure, out),
            (_, Some(error), _) => fail(header, failure_of(error.trim_ascii_end()), out),
            (Expected::Item(key), None, text) => item(header, key, text, out),
            (Expected::Meta, None, text) => meta(header, text, out),
            (Expected::Stats(group), None, info) => {
                stats::each(*group, info, |name, value| {
                    succeed(
                        header,
                        0,
                        [&[], name.as_bytes(), value.to_string().as_bytes()],
                        out,
                    )
                });
                succeed(header, 0, Default::default(), out);
            }
        }
    }
}

fn succeed(header: &Header, token: u64, body: [&[u8]; 3], out: &mut Vec<u8>) {
    if !header.is_quiet {
        header.respond(0, token, body, out);
    }
}

fn fail(header: &Header, Failure(status, text): Failure<'_>, out: &mut Vec<u8>) {
    header.respond(status, 0, [&[], &[], text], out);
}

fn failure_of(error: &[u8]) -> Failure<'_> {
    match words(error).next().unwrap_or_default() {
        _ if error == NO_NUMBER.as_bytes() => packet::NOT_NUMERIC,
        b"NOAUTH" | b"WRONGPASS" => packet::DENIED,
        b"NOPERM" => Failure(packet::DENIED.0, error),
        b"OOM" => packet::NO_MEMORY,
        _ => Failure(packet::INTERNAL, error),
    }
}

/// The first line of a reply and its data, both without their ends.
fn line_and_data(text: &[u8]) -> (&[u8], &[u8]) {
    let mut parts = text
        .splitn(2, |byte| *byte == b'\n')
        .map(|it| it.strip_suffix(b"\r").or(it.strip_suffix(b"\r\n")));
    let mut next = || parts.next().flatten().unwrap_or_default();
    (next(), next())
}

fn item(header: &Header, key: &[u8], text: &[u8], out: &mut Vec<u8>) {
    // The key in the line may have any bytes, so it is skipped by its length.
    let (line, data) = line_and_data(
        text.get("VALUE ".len() + header.key_len..)
            .unwrap_or_default(),
    );
    let mut numbers = words(line).filter_map(|word| number::<u64>(word, "").ok());
    match numbers.next().zip(numbers.nth(1)) {
        Some((flags, token)) => {
            header.respond(0, token, [&(flags as u32).to_be_bytes(), key, data], out)
        }
        None if header.is_quiet => {}
        None if key.is_empty() => fail(header, packet::NOT_FOUND, out),
        None => header.respond(packet::NOT_FOUND.0, 0, [&[], key, &[]], out),
    }
}

fn meta(header: &Header, text: &[u8], out: &mut Vec<u8>) {
    let (line, data) = line_and_data(text);
    let flag = |letter| {
        words(line)
            .find_map(|word| number::<u64>(word.strip_prefix(letter)?, "").ok())
            .unwrap_or(0)
    };
    match (words(line).next().unwrap_or_default(), header.verb) {
        (b"HD", Verb::Touch) => succeed(
            header,
            flag(b"c"),
            [&(flag(b"f") as u32).to_be_bytes(), &[], &[]],
            out,
        ),
        (b"HD", _) => succeed(header, flag(b"c"), Default::default(), out),
        (b"VA", _) => succeed(
            header,
            flag(b"c"),
            [&[], &[], &number(data, "").unwrap_or(0_u64).to_be_bytes()],
            out,
        ),
        (b"EX", _) | (b"NS", Verb::Store(Mode::Add)) => fail(header, packet::EXISTS, out),
        (b"NS", Verb::Store(Mode::Append | Mode::Prepend)) => fail(header, packet::NOT_STORED, out),
        _ => fail(header, packet::NOT_FOUND, out),
    }
}
