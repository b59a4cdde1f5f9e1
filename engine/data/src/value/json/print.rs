//! Prints values as JSON text.
//!
//! Text without white space has a printer of its own. With it, JSON.GET of 50 small objects takes 1.9 us of an AMD EPYC instead of 6.1 us.

use super::number::Number;
use super::packed::{ARRAY, FLOAT, HEADER, LONG_NAME, OBJECT, SIGNED, SMALL, STRING};
use super::parts::{self, Leaf};
use super::tree::Tree;
use super::{Json, Kind, packed};
use crate::appender::{Appender, append};
use crate::vector::Vectors;

/// Longest text for one packed byte: `false,` or `\u0000`.
const MAX_TEXT_PER_BYTE: usize = 6;

/// The white space of a text. The default is none.
#[derive(Clone, Copy, Debug, Default)]
pub struct Style<'s> {
    /// Begins a line, once for each level.
    pub indent: &'s [u8],
    /// Ends a line.
    pub newline: &'s [u8],
    /// Follows the colon after a name.
    pub space: &'s [u8],
}

impl Style<'_> {
    fn is_compact(&self) -> bool {
        self.indent.is_empty() && self.newline.is_empty() && self.space.is_empty()
    }
}

/// A text under construction.
#[derive(Debug)]
pub struct Printer<'s> {
    pub(super) text: Vec<u8>,
    style: Style<'s>,
    /// Length in bytes beyond which the text is given up.
    most: usize,
    level: usize,
    /// True while the innermost container has no item.
    is_first: bool,
}

impl Json<'_> {
    /// The text without white space.
    pub fn to_text(self) -> Vec<u8> {
        let mut printer = Printer::new(Style::default(), usize::MAX);
        printer.text.reserve(self.memory());
        printer.value(self);
        printer.text
    }
}

impl<'s> Printer<'s> {
    /// Begins a text of at most `most` bytes.
    pub fn new(style: Style<'s>, most: usize) -> Self {
        Printer {
            text: Vec::with_capacity(128),
            style,
            most,
            level: 0,
            is_first: true,
        }
    }

    /// Returns the text; None if it is too long.
    pub fn finish(self) -> Option<Vec<u8>> {
        (!self.is_full()).then_some(self.text)
    }

    fn is_full(&self) -> bool {
        self.text.len() > self.most
    }

    /// Opens an array, an object or a string.
    pub fn begin(&mut self, kind: Kind) {
        self.text.push(delimiters(kind)[0]);
        (self.level, self.is_first) = (self.level + 1, true);
    }

    /// Prints what precedes a value in a container of this kind. Only an object uses the name.
    #[inline]
    pub fn item(&mut self, kind: Kind, name: &[u8]) {
        if !std::mem::take(&mut self.is_first) {
            self.text.push(b',');
        }
        self.new_line();
        if kind == Kind::Object && !self.is_full() {
            self.string(name);
            self.text.push(b':');
            if !self.style.space.is_empty() {
                self.text.extend_from_slice(self.style.space);
            }
        }
    }

    /// Closes what [`Printer::begin`] has opened.
    pub fn end(&mut self, kind: Kind) {
        self.level -= 1;
        if !std::mem::take(&mut self.is_first) {
            self.new_line();
        }
        self.text.push(delimiters(kind)[1]);
    }

    #[inline]
    fn new_line(&mut self) {
        let Style {
            indent, newline, ..
        } = self.style;
        if indent.is_empty() && newline.is_empty() {
            return;
        }
        for part in [newline]
            .into_iter()
            .chain(std::iter::repeat_n(indent, self.level))
        {
            if !self.is_full() {
                self.text.extend_from_slice(part);
            }
        }
    }

    /// Prints a value with all that it contains.
    pub fn value(&mut self, value: Json<'_>) {
        match (value.kind(), value) {
            _ if self.is_full() => {}
            (kind @ (Kind::Array | Kind::Object), Json::Packed(bytes))
                if self.style.is_compact() =>
            {
                self.begin(kind);
                self.compact_run(kind, packed::content(bytes));
                self.end(kind);
            }
            (kind @ (Kind::Array | Kind::Object), Json::Tree(tree)) if self.style.is_compact() => {
                self.compact_tree(kind, tree)
            }
            (kind @ (Kind::Array | Kind::Object), _) => {
                self.begin(kind);
                for (name, child) in value.children() {
                    self.item(kind, name);
                    self.value(child);
                }
                self.end(kind);
            }
            (kind, Json::Tree(string)) => {
                self.begin(kind);
                string.pieces(0).for_each(|piece| self.escape(piece));
                self.end(kind);
            }
            (Kind::String, Json::Packed(bytes)) => self.string(packed::content(bytes)),
            (Kind::Float, Json::Packed(bytes)) => {
                self.text.extend_from_slice(packed::content(bytes))
            }
            _ => match (value.number(), value.boolean()) {
                (Some(number), _) => number.print(&mut self.text),
                (_, Some(true)) => self.text.extend_from_slice(b"true"),
                (_, Some(false)) => self.text.extend_from_slice(b"false"),
                _ => self.text.extend_from_slice(b"null"),
            },
        }
    }

    /// Prints a large array or object without white space, run by run.
    fn compact_tree(&mut self, kind: Kind, tree: &Tree) {
        // A text is a little longer than its packed form, and each run needs room for the worst case.
        self.text.reserve(
            (tree.memory + tree.memory / 2).min(self.most) + MAX_TEXT_PER_BYTE * packed::MOST_BYTES,
        );
        self.begin(kind);
        let mut position = 0;
        while position < tree.items && !self.is_full() {
            position += match parts::leaf(&tree.parts, kind, position) {
                Leaf::Run(run) => self.compact_run(kind, run),
                Leaf::Large(name, node) => {
                    self.item(kind, name);
                    self.value(node.view());
                    1
                }
            };
        }
        self.end(kind);
    }

    /// Prints the items of a run without white space. Returns their number.
    fn compact_run(&mut self, kind: Kind, run: &[u8]) -> usize {
        if !std::mem::take(&mut self.is_first) {
            self.text.push(b',');
        }
        let mut items = 0;
        append(&mut self.text, MAX_TEXT_PER_BYTE * run.len(), |out| {
            items = write_run(out, kind, run)
        });
        items
    }

    /// Prints a string, which is UTF-8.
    pub fn string(&mut self, string: &[u8]) {
        self.text.push(b'"');
        self.escape(string);
        self.text.push(b'"');
    }

    /// Prints a part of a string.
    pub(super) fn escape(&mut self, bytes: &[u8]) {
        for part in bytes.chunks(packed::MOST_BYTES) {
            append(&mut self.text, MAX_TEXT_PER_BYTE * part.len(), |out| {
                write_escaped(out, part)
            });
        }
    }
}

/// Writes the items of a run with commas between them. Returns their number.
///
/// It does not recurse, and calls no function with `out`, so that its position stays in a register.
#[inline(always)]
fn write_run(out: &mut Appender<'_>, mut kind: Kind, mut rest: &[u8]) -> usize {
    // The innermost container ends where `after` bytes of the run are left.
    let (mut outer, mut after, mut items) = (Vec::new(), 0, 0);
    loop {
        while rest.len() == after {
            // Each value is followed by a comma, which the last one of a container must not keep.
            out.pop();
            let Some(container) = outer.pop() else {
                return items;
            };
            out.array([delimiters(kind)[1], b',']);
            (kind, after) = container;
        }
        items += usize::from(outer.is_empty());
        if kind == Kind::Object {
            rest = write_string(out, rest, b':');
        }
        rest = match rest[0] {
            ..FLOAT | STRING..ARRAY | LONG_NAME.. => write_string(out, rest, b','),
            FLOAT..STRING => write_scalar(out, rest),
            tag => {
                let (inner, size) = (
                    if tag < OBJECT {
                        Kind::Array
                    } else {
                        Kind::Object
                    },
                    packed::size(rest),
                );
                let [open, close] = *delimiters(inner);
                if size == HEADER {
                    out.array([open, close, b',']);
                } else {
                    out.array([open]);
                    outer.push((kind, after));
                    (kind, after) = (inner, rest.len() - size);
                }
                &rest[HEADER..]
            }
        };
    }
}

/// Writes the string with which `run` begins, and `separator`. Returns the rest.
#[inline(always)]
fn write_string<'r>(out: &mut Appender<'_>, run: &'r [u8], separator: u8) -> &'r [u8] {
    out.array(*b"\"");
    let rest = if run[0] < FLOAT {
        write_verbatim(out, &run[1..], run[0].into())
    } else {
        let (string, rest) = run.split_at(packed::size(run));
        write_escaped(out, packed::content(string));
        rest
    };
    out.array([b'"', separator]);
    rest
}

/// Writes the number, boolean or null with which `run` begins, and a comma. Returns the rest.
#[inline(always)]
fn write_scalar<'r>(out: &mut Appender<'_>, run: &'r [u8]) -> &'r [u8] {
    let mut rest = &run[1..];
    match run[0] {
        tag @ ..SIGNED => rest = write_verbatim(out, rest, (tag - FLOAT).into()),
        tag @ SMALL.. => match tag - SMALL {
            digit @ ..10 => out.array([b'0' + digit]),
            number => out.array([b'0' + number / 10, b'0' + number % 10]),
        },
        packed::NULL => out.array(*b"null"),
        packed::FALSE => out.array(*b"false"),
        packed::TRUE => out.array(*b"true"),
        _ => {
            let (value, mut digits);
            ((value, rest), digits) = (run.split_at(packed::size(run)), itoa::Buffer::new());
            out.bytes(match packed::number(value) {
                Some(Number::Signed(number)) => digits.format(number).as_bytes(),
                Some(Number::Unsigned(number)) => digits.format(number).as_bytes(),
                _ => unreachable!("the value is an integer"),
            });
        }
    }
    out.array(*b",");
    rest
}

/// Writes the first `len` bytes, and returns the others.
#[inline(always)]
fn write_verbatim<'r>(out: &mut Appender<'_>, bytes: &'r [u8], len: usize) -> &'r [u8] {
    match bytes.first_chunk::<16>() {
        // The room for the text of the following bytes takes what is copied beyond `len`.
        Some(chunk) if len <= chunk.len() => out.first(chunk, len),
        _ => out.bytes(&bytes[..len]),
    }
    &bytes[len..]
}

#[inline(always)]
fn write_escaped(out: &mut Appender<'_>, bytes: &[u8]) {
    match has_special(bytes) {
        false => out.bytes(bytes),
        true => write_each_escaped(out, bytes),
    }
}

/// True if JSON has to escape one of the bytes. Most strings are shorter than a vector, so they are
/// checked in overlapping words.
#[inline(always)]
pub(super) fn has_special(bytes: &[u8]) -> bool {
    const ONES: u64 = u64::MAX / 255;
    let in_word = |word: [u8; 8]| {
        // Subtracting a limit sets the high bit of the first byte below that limit.
        let word = u64::from_le_bytes(word);
        let below = |word: u64, limit: u8| word.wrapping_sub(ONES * u64::from(limit));
        let equal = |byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
        (below(word, b' ') | equal(b'"') | equal(b'\\')) & !word & (ONES << 7) != 0
    };
    if bytes.len() >= 64 {
        Vectors::best().has_json_special(bytes)
    } else if let Some(last) = bytes.last_chunk() {
        in_word(*last) || bytes.as_chunks().0.iter().any(|word| in_word(*word))
    } else if let (Some(first), Some(last)) = (bytes.first_chunk(), bytes.last_chunk()) {
        in_word(
            (u64::from(u32::from_le_bytes(*first)) << 32 | u64::from(u32::from_le_bytes(*last)))
                .to_le_bytes(),
        )
    } else {
        bytes
            .iter()
            .any(|byte| matches!(byte, ..b' ' | b'"' | b'\\'))
    }
}

#[inline(always)]
fn write_each_escaped(out: &mut Appender<'_>, bytes: &[u8]) {
    const HEX: &[u8; 16] = b"0123456789abcdef";
    for &byte in bytes {
        match byte {
            b'"' | b'\\' => out.array([b'\\', byte]),
            b' '.. => out.array([byte]),
            0x08 => out.array(*b"\\b"),
            0x0c => out.array(*b"\\f"),
            b'\n' => out.array(*b"\\n"),
            b'\r' => out.array(*b"\\r"),
            b'\t' => out.array(*b"\\t"),
            _ => {
                out.array(*b"\\u00");
                out.array([byte >> 4, byte & 15].map(|digit| HEX[usize::from(digit)]));
            }
        }
    }
}

fn delimiters(kind: Kind) -> &'static [u8; 2] {
    match kind {
        Kind::Array => b"[]",
        Kind::Object => b"{}",
        _ => b"\"\"",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_is_judged_at_each_place() {
        for (len, filler) in (1..20).zip([b'a', 0xc3, b' '].into_iter().cycle()) {
            for (at, byte) in (0..len).flat_map(|at| (0..=255).map(move |byte| (at, byte))) {
                let mut bytes = vec![filler; len];
                bytes[at] = byte;
                assert_eq!(
                    has_special(&bytes),
                    matches!(byte, ..32 | b'"' | b'\\'),
                    "{bytes:?}"
                );
            }
        }
    }
}
