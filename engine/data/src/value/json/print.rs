//! Prints values as JSON text.

use super::{Json, Kind, packed};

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

    /// Prints a string, which is UTF-8.
    pub fn string(&mut self, string: &[u8]) {
        self.text.push(b'"');
        self.escape(string);
        self.text.push(b'"');
    }

    /// Prints a part of a string.
    pub(super) fn escape(&mut self, bytes: &[u8]) {
        const HEX: &[u8; 16] = b"0123456789abcdef";
        let is_special = |byte: u8| (byte < b' ') | (byte == b'"') | (byte == b'\\');
        // Without an early exit the compiler checks many bytes at once.
        if !bytes
            .iter()
            .fold(false, |any, byte| any | is_special(*byte))
        {
            return self.text.extend_from_slice(bytes);
        }
        for &byte in bytes {
            match byte {
                b'"' | b'\\' => self.text.extend([b'\\', byte]),
                b' '.. => self.text.push(byte),
                0x08 => self.text.extend(b"\\b"),
                0x0c => self.text.extend(b"\\f"),
                b'\n' => self.text.extend(b"\\n"),
                b'\r' => self.text.extend(b"\\r"),
                b'\t' => self.text.extend(b"\\t"),
                _ => {
                    self.text.extend(b"\\u00");
                    self.text
                        .extend([byte >> 4, byte & 15].map(|digit| HEX[usize::from(digit)]));
                }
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
