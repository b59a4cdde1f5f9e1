//! Translates the regular expressions of ARGREP into the syntax of `regex-automata`.
//!
//! They are POSIX's extended expressions over bytes, with some escapes of Perl. The same text often means something else in Rust:
//! here `[\d]` is a backslash or a `d`, `\A` is a letter, and a `)` without a group is itself.

use super::filter::Refusal;
use crate::key::glob::Case;

pub(super) const INVALID: Refusal = Refusal::Invalid("Invalid regexp");
const OPEN_CLASS: Refusal = Refusal::Invalid("Missing ']'");
const OPEN_BRACE: Refusal = Refusal::Invalid("Missing '}'");
const BAD_BOUNDS: Refusal = Refusal::Invalid("Invalid contents of {}");
const BAD_RANGE: Refusal = Refusal::Invalid("Invalid character range");
const CLASS_NAMES: &str =
    "alnum alpha blank cntrl digit graph lower print punct space upper xdigit";

struct Translator<'a> {
    rest: &'a [u8],
    out: String,
    open_groups: usize,
}

pub(super) fn translate(text: &[u8], case: Case) -> Result<String, Refusal> {
    if text.is_empty() {
        return Err(Refusal::Empty);
    }
    let flags = if case == Case::Ignore {
        "(?is-u)"
    } else {
        "(?s-u)"
    };
    let mut translator = Translator {
        rest: text,
        out: flags.to_owned(),
        open_groups: 0,
    };
    translator.begin_branch();
    while let Some(byte) = translator.take() {
        translator.token(byte)?;
    }
    match translator.open_groups {
        0 => Ok(translator.out),
        _ => Err(Refusal::Invalid("Missing ')'")),
    }
}

impl<'a> Translator<'a> {
    fn take(&mut self) -> Option<u8> {
        self.rest.split_off_first().copied()
    }

    fn skip(&mut self, prefix: &[u8]) -> bool {
        self.rest
            .strip_prefix(prefix)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    /// Takes the bytes before `end`, and skips `end`.
    fn take_until(&mut self, end: &[u8]) -> Option<&'a [u8]> {
        let len = self
            .rest
            .windows(end.len())
            .position(|window| window == end)?;
        Some(&self.rest.split_off(..len + end.len())?[..len])
    }

    fn number(&mut self, radix: u32, max_digits: usize) -> Option<u32> {
        let mut number = None;
        for digit in self
            .rest
            .iter()
            .take(max_digits)
            .map_while(|byte| char::from(*byte).to_digit(radix))
        {
            number = Some(
                radix
                    .saturating_mul(number.unwrap_or(0))
                    .saturating_add(digit),
            );
            self.take();
        }
        number
    }

    fn literal(&mut self, byte: u8) {
        match byte.is_ascii_alphanumeric() {
            true => self.out.push(byte.into()),
            false => self.out += &format!("\\x{byte:02x}"),
        }
    }

    /// A repetition at the start of a branch repeats the empty text.
    fn begin_branch(&mut self) {
        if let [b'*' | b'+' | b'?' | b'{', ..] = self.rest {
            self.out += "(?:)";
        }
    }

    fn token(&mut self, byte: u8) -> Result<(), Refusal> {
        match byte {
            b'\\' => self.escape()?,
            b'[' => self.class()?,
            b'(' => {
                self.group()?;
                self.begin_branch();
            }
            b')' if self.open_groups > 0 => {
                self.open_groups -= 1;
                self.out.push(')');
            }
            b'|' => {
                self.out.push('|');
                self.begin_branch();
            }
            b'*' | b'+' | b'?' | b'{' => {
                match byte {
                    b'{' => self.bounds()?,
                    _ => self.out.push(byte.into()),
                }
                if self.skip(b"?") {
                    self.out.push('?');
                } else if let [b'*' | b'+', ..] = self.rest {
                    return Err(Refusal::Invalid("Invalid use of repetition operators"));
                }
            }
            b'.' | b'^' | b'$' => self.out.push(byte.into()),
            _ => self.literal(byte),
        }
        Ok(())
    }

    fn group(&mut self) -> Result<(), Refusal> {
        if self.skip(b"?#") {
            self.out += "(?:)";
            return self.take_until(b")").map(drop).ok_or(INVALID);
        }
        let openings = ["?:", "?i:", "?-i:", "?i)", "?-i)"];
        let opening = match openings
            .into_iter()
            .find(|opening| self.skip(opening.as_bytes()))
        {
            Some(opening) => opening,
            None if self.skip(b"?") => return Err(INVALID),
            None => "?:",
        };
        self.out.push('(');
        self.out += opening;
        if opening.ends_with(':') {
            self.open_groups += 1;
        }
        Ok(())
    }

    fn bounds(&mut self) -> Result<(), Refusal> {
        if self.skip(b"}") {
            return Err(BAD_BOUNDS);
        }
        let min = self.number(10, usize::MAX).unwrap_or(0);
        let max = if self.skip(b",") {
            self.number(10, usize::MAX)
        } else {
            Some(min)
        };
        if max.is_some_and(|max| max < min) {
            return Err(BAD_BOUNDS);
        }
        if max.unwrap_or(min) > 255 {
            return Err(Refusal::Invalid("Maximum repetition in {} larger than 255"));
        }
        if self.take().ok_or(OPEN_BRACE)? != b'}' {
            return Err(BAD_BOUNDS);
        }
        self.out += &format!(
            "{{{min},{}}}",
            max.map_or(String::new(), |max| max.to_string())
        );
        Ok(())
    }

    fn escape(&mut self) -> Result<(), Refusal> {
        match self.take().ok_or(Refusal::Invalid("Trailing backslash"))? {
            b'0'..=b'9' => return Err(Refusal::Backreference),
            // For Redis, both ends of an element are word boundaries.
            b'b' => self.out += r"(?:\b|^|$)",
            byte if b"dDsSwWB<>tnrfa".contains(&byte) => self.out.extend(['\\', byte.into()]),
            b'e' => self.literal(0x1b),
            b'x' => {
                let has_braces = self.skip(b"{");
                let code = self.number(16, if has_braces { usize::MAX } else { 2 });
                if has_braces && !self.skip(b"}") {
                    return Err(OPEN_BRACE);
                }
                // As in Redis, a byte that is given by its number has no other case.
                self.out += "(?-i:";
                self.literal(code.unwrap_or(0).try_into().map_err(|_| INVALID)?);
                self.out.push(')');
            }
            b'Q' => {
                for byte in self
                    .take_until(br"\E")
                    .unwrap_or_else(|| std::mem::take(&mut self.rest))
                {
                    self.literal(*byte);
                }
                // In Redis, a repetition does not reach back into quoted text.
                self.begin_branch();
            }
            byte => self.literal(byte),
        }
        Ok(())
    }

    fn class(&mut self) -> Result<(), Refusal> {
        let opening = if self.skip(b"^") { "[^" } else { "[" };
        self.out += opening;
        let start = self.out.len();
        while self.out.len() == start || !self.skip(b"]") {
            let byte = self.take().ok_or(OPEN_CLASS)?;
            match *self.rest {
                [b'-', last, ..] if last != b']' => {
                    if last < byte {
                        return Err(BAD_RANGE);
                    }
                    self.rest = &self.rest[2..];
                    self.literal(byte);
                    self.out.push('-');
                    self.literal(last);
                }
                [b'.' | b'=', ..] if byte == b'[' => {
                    return Err(Refusal::Invalid("Unknown collating element"));
                }
                [b':', ..] if byte == b'[' => {
                    self.take();
                    let name = self.take_until(b":]");
                    let name = CLASS_NAMES
                        .split(' ')
                        .find(|known| Some(known.as_bytes()) == name);
                    self.out += &format!(
                        "[:{}:]",
                        name.ok_or(Refusal::Invalid("Unknown character class name"))?
                    );
                }
                [next, ..] if byte == b'-' && next != b']' && self.out.len() > start => {
                    return Err(BAD_RANGE);
                }
                _ => self.literal(byte),
            }
        }
        self.out.push(']');
        Ok(())
    }
}
