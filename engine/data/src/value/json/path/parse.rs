//! Parses paths. Blanks may stand between all tokens.
//!
//! ```text
//! path      "$" segment* | "." | [bare] segment*                   the last two are legacy paths
//! segment   "." bare | ".." bare | ["." | ".."] "[" selector ("," selector)* "]"
//! bare      "*" | name without quotes
//! selector  "*" | string | integer | [integer] ":" [integer] [":" [integer]] | "?" test
//! ```

use std::borrow::Cow;
use std::fmt;

use super::{Path, Segment, Selector};

/// Maximum number of segments in a row. No document is deep enough for more to match.
const MOST_SEGMENTS: usize = 128;
/// Maximum number of selectors and terms in a path.
const MOST_TOKENS: usize = 1 << 16;

/// Reason why a text is not a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyntaxError {
    position: usize,
    problem: &'static str,
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "position {}, {}", self.position, self.problem)
    }
}

pub(super) type Parsed<T> = Result<T, SyntaxError>;

impl<'p> Path<'p> {
    /// Parses a path of either syntax.
    pub fn parse(text: &'p [u8]) -> Result<Path<'p>, SyntaxError> {
        let is_legacy = !matches!(
            text,
            b"$" | [b'$', b'.' | b'[' | b' ' | b'\t' | b'\n' | b'\r', ..]
        );
        if matches!(text, b"$" | b".") {
            return Ok(Path {
                text,
                segments: Vec::new(),
                is_legacy,
            });
        }
        let text = str::from_utf8(text).map_err(|error| SyntaxError {
            position: error.valid_up_to(),
            problem: "expected UTF-8",
        })?;
        let mut parser = Parser {
            text,
            at: usize::from(!is_legacy),
            tokens: 0,
            nesting: 0,
        };
        let segments = parser.segments(is_legacy)?;
        if parser.peek().is_some() || segments.is_empty() {
            return parser.fail("expected '.' or '['");
        }
        Ok(Path {
            text: text.as_bytes(),
            segments,
            is_legacy,
        })
    }
}

pub(super) struct Parser<'p> {
    text: &'p str,
    /// Invariant: at the boundary of a character.
    at: usize,
    tokens: usize,
    /// Number of open filters, parentheses and functions.
    pub(super) nesting: usize,
}

fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric()
        || matches!(
            byte,
            b'_' | b'-' | b'$' | b':' | b'/' | b'#' | b'%' | b'+' | b'^' | b'`' | b'~' | 0x80..
        )
}

impl<'p> Parser<'p> {
    pub(super) fn fail<T>(&self, problem: &'static str) -> Parsed<T> {
        Err(SyntaxError {
            position: self.at,
            problem,
        })
    }

    pub(super) fn count_token(&mut self) -> Parsed<()> {
        self.tokens += 1;
        if self.tokens > MOST_TOKENS {
            self.fail("the path is too long")
        } else {
            Ok(())
        }
    }

    /// Invariant: `belongs` treats all bytes outside of ASCII alike.
    #[inline]
    pub(super) fn take_while(&mut self, belongs: impl Fn(u8) -> bool) -> &'p str {
        let rest = &self.text[self.at..];
        let len = rest
            .bytes()
            .position(|byte| !belongs(byte))
            .unwrap_or(rest.len());
        self.at += len;
        &rest[..len]
    }

    /// Skips blanks, and returns the next byte.
    #[inline]
    pub(super) fn peek(&mut self) -> Option<u8> {
        loop {
            match self.text.as_bytes().get(self.at) {
                Some(b' ' | b'\t' | b'\n' | b'\r') => self.at += 1,
                next => return next.copied(),
            }
        }
    }

    /// Skips blanks, and `token` if it comes next.
    #[inline]
    pub(super) fn skip(&mut self, token: &str) -> bool {
        self.peek();
        let is_next = self.text.as_bytes()[self.at..].starts_with(token.as_bytes());
        self.at += if is_next { token.len() } else { 0 };
        is_next
    }

    pub(super) fn require(&mut self, token: &str, problem: &'static str) -> Parsed<()> {
        if self.skip(token) {
            Ok(())
        } else {
            self.fail(problem)
        }
    }

    pub(super) fn segments(&mut self, may_omit_first_dot: bool) -> Parsed<Vec<Segment<'p>>> {
        let mut segments = Vec::new();
        while self.peek().is_some() {
            let descends = self.skip("..");
            let has_dot = descends || self.skip(".");
            let may_be_bare = has_dot || (may_omit_first_dot && segments.is_empty());
            let selector = match self.peek() {
                Some(b'[') => self.brackets()?,
                Some(b'*') if may_be_bare => self.selector()?,
                Some(byte) if may_be_bare && is_in_name(byte) => {
                    self.count_token()?;
                    Selector::Name(self.take_while(is_in_name).into())
                }
                _ if has_dot => return self.fail("expected a name, '*' or '['"),
                _ => break,
            };
            if segments.len() == MOST_SEGMENTS {
                return self.fail("the path is too deep");
            }
            segments.push(Segment { selector, descends });
        }
        Ok(segments)
    }

    fn brackets(&mut self) -> Parsed<Selector<'p>> {
        self.at += 1;
        let first = self.selector()?;
        if self.skip("]") {
            return Ok(first);
        }
        let mut all = vec![first];
        while !self.skip("]") {
            self.require(",", "expected ',' or ']'")?;
            all.push(self.selector()?);
        }
        Ok(Selector::List(all))
    }

    fn selector(&mut self) -> Parsed<Selector<'p>> {
        self.count_token()?;
        if let Some(quote @ (b'"' | b'\'')) = self.peek() {
            return self.string(quote).map(Selector::Name);
        }
        if self.skip("*") {
            return Ok(Selector::All);
        }
        if self.skip("?") {
            return Ok(Selector::Filter(Box::new(self.test()?)));
        }
        let start = self.integer()?;
        if !self.skip(":") {
            return start.map_or(self.fail("expected a selector"), |index| {
                Ok(Selector::Index(index))
            });
        }
        let end = self.integer()?;
        let step = if self.skip(":") {
            self.integer()?
        } else {
            None
        };
        Ok(Selector::Slice(start, end, step.unwrap_or(1)))
    }

    fn integer(&mut self) -> Parsed<Option<i64>> {
        self.peek();
        let text = self.take_while(|byte| byte == b'-' || byte.is_ascii_digit());
        match (text.as_bytes(), text.parse()) {
            ([], _) => Ok(None),
            ([b'0', _, ..] | [b'-', b'0', _, ..], _) | (_, Err(_)) => {
                self.fail("expected an integer")
            }
            (_, Ok(number)) => Ok(Some(number)),
        }
    }

    /// Parses the string that begins with the next byte, `quote`.
    pub(super) fn string(&mut self, quote: u8) -> Parsed<Cow<'p, str>> {
        self.at += 1;
        let mut string = Cow::Borrowed("");
        loop {
            string += self.take_while(|byte| byte != quote && byte != b'\\');
            let (letter, len) = match self.text.as_bytes()[self.at..] {
                [] => return self.fail("expected the end of the string"),
                [b'\\', b'u', ..] => (self.unicode_escape()?, 0),
                [b'\\', b'b', ..] => ('\u{8}', 2),
                [b'\\', b'f', ..] => ('\u{c}', 2),
                [b'\\', b'n', ..] => ('\n', 2),
                [b'\\', b'r', ..] => ('\r', 2),
                [b'\\', b't', ..] => ('\t', 2),
                [b'\\', byte, ..] if [quote, b'\\', b'/'].contains(&byte) => (byte.into(), 2),
                [b'\\', ..] => return self.fail("unknown escape"),
                _ => break,
            };
            string.to_mut().push(letter);
            self.at += len;
        }
        self.at += 1;
        Ok(string)
    }

    /// Parses `\uXXXX`, or two of them that are a surrogate pair.
    fn unicode_escape(&mut self) -> Parsed<char> {
        let unit = |at: usize| {
            let digits = self.text.get(at..at + 6)?.strip_prefix("\\u")?;
            u16::from_str_radix(digits, 16)
                .ok()
                .filter(|_| !digits.starts_with('+'))
        };
        let units = [self.at, self.at + 6].into_iter().map_while(unit);
        let Some(Ok(letter)) = char::decode_utf16(units).next() else {
            return self.fail("invalid Unicode escape");
        };
        self.at += 6 * letter.len_utf16();
        Ok(letter)
    }
}
