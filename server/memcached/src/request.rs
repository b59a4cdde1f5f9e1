//! Parses the lines of commands on one item. The classic commands are special cases of the meta commands, with other replies.

use std::borrow::Cow;
use std::str::FromStr;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

/// A whole line of error.
pub(super) type Refusal = &'static str;

pub(super) const UNKNOWN: Refusal = "ERROR";
pub(super) const BAD_LINE: Refusal = "CLIENT_ERROR bad command line format";
pub(super) const BAD_TIME: Refusal = "CLIENT_ERROR invalid exptime argument";
const BAD_TOKEN: Refusal = "CLIENT_ERROR bad token in command line format";

pub(super) const LONGEST_KEY: usize = 250;
/// Longest opaque token, with its flag.
const LONGEST_OPAQUE: usize = 32;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Operation {
    #[default]
    Get,
    Touch,
    Store(Mode),
    Delete,
    Increment,
    Decrement,
    Inspect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Set,
    Add,
    Replace,
    Append,
    Prepend,
}

/// A command on one item. Times are as clients send them. The letters are those of the meta flags.
#[derive(Clone, Debug, Default)]
pub(super) struct Request<'a> {
    pub(super) operation: Operation,
    pub(super) is_meta: bool,
    /// The key as the line has it.
    pub(super) key: &'a [u8],
    /// The line, whose meta flags order the reply.
    line: &'a [u8],
    /// A bit for each letter among the flags.
    letters: u64,
    /// C: the token that the item must have.
    pub(super) compare: Option<u64>,
    /// E: the token of the changed item.
    pub(super) new_token: Option<u64>,
    /// T
    pub(super) lifetime: Option<i64>,
    /// N: the lifetime of an item that is created because it is missing.
    pub(super) vivify: Option<i64>,
    /// R: the remaining lifetime below which a client is to compute the value again.
    pub(super) recache: Option<i64>,
    /// F
    pub(super) client_flags: u32,
    /// D
    pub(super) delta: Option<u64>,
    /// J
    pub(super) initial: u64,
}

pub(super) fn words(line: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> + Clone {
    line.split(|byte| *byte == b' ')
        .filter(|word| !word.is_empty())
}

pub(super) fn number<N: FromStr>(word: &[u8], wrong: Refusal) -> Result<N, Refusal> {
    str::from_utf8(word)
        .ok()
        .and_then(|text| text.parse().ok())
        .ok_or(wrong)
}

/// The data that a client sends after a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Data {
    None,
    Length(usize),
    /// The line is that of a storage command, but it is unclear which word is the length.
    Unknown,
}

impl Data {
    /// Judges by the shape of the line alone, so that it also works for a refused one. An empty key
    /// or a space in a key shifts the words, and another number could pass for the length.
    pub(super) fn after(line: &[u8]) -> Data {
        let mut words = words(line);
        let name = words.next().unwrap_or_default();
        let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
        let (length, has_shape) = if is("ms") {
            (
                words.nth(1),
                words.all(|flag| flag[0].is_ascii_alphabetic()),
            )
        } else if ["set", "cas", "add", "replace", "append", "prepend"]
            .into_iter()
            .any(is)
        {
            let length = words.nth(3);
            let has_token = !is("cas") || words.next().is_some_and(|word| word != b"noreply");
            (length, has_token && words.all(|word| word == b"noreply"))
        } else {
            return Data::None;
        };
        let length = length
            .filter(|_| has_shape)
            .and_then(|word| number::<i32>(word, BAD_LINE).ok());
        length
            .and_then(|it| it.try_into().ok())
            .map_or(Data::Unknown, Data::Length)
    }
}

fn bit(letter: u8) -> u64 {
    1 << (letter % 64)
}

impl<'a> Request<'a> {
    /// Parses a line without its end. That of `get` or `gat` has no keys, as each of them is a request of its own.
    pub(super) fn parse(line: &'a [u8]) -> Result<Self, Refusal> {
        let mut request = Request {
            line,
            ..Request::default()
        };
        let mut words = words(line);
        match words.next().ok_or(UNKNOWN)? {
            name @ (b"get" | b"gets" | b"gat" | b"gats") => {
                request.letters = if name.ends_with(b"s") { bit(b'c') } else { 0 };
                if name.starts_with(b"gat") {
                    request.lifetime = Some(number(words.next().ok_or(UNKNOWN)?, BAD_TIME)?);
                }
            }
            [b'm', letter] => {
                request.key =
                    words
                        .next()
                        .ok_or(if *letter == b'e' { BAD_LINE } else { UNKNOWN })?;
                request.read_meta(*letter)?;
            }
            name => {
                request.key = words.next().ok_or(UNKNOWN)?;
                // One more than any command takes.
                let mut rest = [&b""[..]; 6];
                let count = rest
                    .iter_mut()
                    .zip(words)
                    .map(|(place, word)| *place = word)
                    .count();
                request.read_classic(name, &rest[..count])?;
            }
        }
        match request.key.len() > LONGEST_KEY {
            true => Err(BAD_LINE),
            false => Ok(request),
        }
    }

    /// `rest` are the words after the key. Each command takes one more, which counts only if it is `noreply`.
    fn read_classic(&mut self, name: &[u8], rest: &[&[u8]]) -> Result<(), Refusal> {
        let (operation, counts) = match name {
            b"set" => (Operation::Store(Mode::Set), 3..=4),
            b"cas" => (Operation::Store(Mode::Set), 4..=5),
            b"add" => (Operation::Store(Mode::Add), 3..=4),
            b"replace" => (Operation::Store(Mode::Replace), 3..=4),
            b"append" => (Operation::Store(Mode::Append), 3..=4),
            b"prepend" => (Operation::Store(Mode::Prepend), 3..=4),
            b"incr" => (Operation::Increment, 1..=2),
            b"decr" => (Operation::Decrement, 1..=2),
            b"touch" => (Operation::Touch, 1..=2),
            b"delete" => (Operation::Delete, 0..=2),
            _ => return Err(UNKNOWN),
        };
        self.operation = operation;
        match (operation, rest) {
            _ if !counts.contains(&rest.len()) => return Err(UNKNOWN),
            (Operation::Delete, [] | [b"0" | b"noreply"] | [b"0", b"noreply"]) => {}
            (Operation::Delete, _) => {
                return Err("CLIENT_ERROR bad command line format.  Usage: delete <key> [noreply]");
            }
            _ if self.key.len() > LONGEST_KEY => return Err(BAD_LINE),
            (Operation::Touch, _) => self.lifetime = Some(number(rest[0], BAD_TIME)?),
            (Operation::Store(_), _) => {
                self.client_flags = number(rest[0], BAD_LINE)?;
                self.lifetime = Some(number(rest[1], BAD_LINE)?);
                self.compare = (name == b"cas")
                    .then(|| number(rest[3], BAD_LINE))
                    .transpose()?;
            }
            _ => {
                self.delta = Some(number(
                    rest[0],
                    "CLIENT_ERROR invalid numeric delta argument",
                )?)
            }
        }
        Ok(())
    }

    fn read_meta(&mut self, letter: u8) -> Result<(), Refusal> {
        self.is_meta = true;
        self.operation = match letter {
            b'g' => Operation::Get,
            b's' => Operation::Store(Mode::Set),
            b'd' => Operation::Delete,
            b'a' => Operation::Increment,
            b'e' => Operation::Inspect,
            _ => return Err(UNKNOWN),
        };
        if self.key.len() > LONGEST_KEY {
            return Err(BAD_LINE);
        }
        let read = self
            .flags()
            .try_for_each(|flag| self.read_flag(flag[0], &flag[1..]));
        read.map_err(|why| {
            if matches!(letter, b'd' | b'a') {
                "CLIENT_ERROR invalid or duplicate flag"
            } else {
                why
            }
        })?;
        let argument = |letter| {
            self.has(letter)
                .then(|| self.flags().find(|flag| flag[0] == letter))
                .flatten()
        };
        if argument(b'O').is_some_and(|opaque| opaque.len() > LONGEST_OPAQUE) {
            return Err("CLIENT_ERROR opaque token too long");
        }
        self.operation = match (letter, argument(b'M').map(|mode| mode[1])) {
            (b's', Some(b'E')) => Operation::Store(Mode::Add),
            (b's', Some(b'R')) => Operation::Store(Mode::Replace),
            (b's', Some(b'A')) => Operation::Store(Mode::Append),
            (b's', Some(b'P')) => Operation::Store(Mode::Prepend),
            (b'a', Some(b'D' | b'-')) => Operation::Decrement,
            (b's', Some(b'S')) | (b'a', Some(b'I' | b'+')) => self.operation,
            (b's', Some(_)) => return Err("CLIENT_ERROR invalid mode for ms M token"),
            (b'a', Some(_)) => return Err("CLIENT_ERROR invalid mode for ma M token"),
            _ => self.operation,
        };
        // These modes take 0 for no token.
        if matches!(
            self.operation,
            Operation::Store(Mode::Append | Mode::Prepend)
        ) {
            self.compare.take_if(|number| *number == 0);
        }
        Ok(())
    }

    fn read_flag(&mut self, letter: u8, token: &[u8]) -> Result<(), Refusal> {
        match letter {
            b'C' => self.compare = Some(number(token, BAD_TOKEN)?),
            b'E' => self.new_token = Some(number(token, BAD_TOKEN)?),
            b'T' => self.lifetime = Some(number(token, BAD_TOKEN)?),
            b'N' => self.vivify = Some(number(token, BAD_TOKEN)?),
            b'R' => self.recache = Some(number(token, BAD_TOKEN)?),
            b'F' => self.client_flags = number(token, BAD_LINE)?,
            b'D' => self.delta = Some(number(token, BAD_TOKEN)?),
            b'J' => self.initial = number(token, BAD_TOKEN)?,
            b'M' if token.len() != 1 => return Err("CLIENT_ERROR incorrect length for M token"),
            b'h' => {
                return Err(
                    "CLIENT_ERROR this server does not record whether an item was hit before",
                );
            }
            _ if b"bcfklqstuvxILMOP".contains(&letter) => {}
            _ => return Err("CLIENT_ERROR invalid flag"),
        }
        if self.has(letter) {
            return Err("CLIENT_ERROR duplicate flag");
        }
        self.letters |= bit(letter);
        Ok(())
    }

    /// The flags of a meta command, each with its token.
    pub(super) fn flags(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        words(self.line).skip(2 + usize::from(matches!(self.operation, Operation::Store(_))))
    }

    pub(super) fn has(&self, letter: u8) -> bool {
        self.letters & bit(letter) != 0
    }

    /// The key in the database.
    pub(super) fn decoded_key(&self) -> Result<Cow<'a, [u8]>, Refusal> {
        match self.has(b'b') {
            true => BASE64_STANDARD
                .decode(self.key)
                .map(Cow::Owned)
                .map_err(|_| "CLIENT_ERROR error decoding key"),
            false => Ok(Cow::Borrowed(self.key)),
        }
    }
}
