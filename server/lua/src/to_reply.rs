//! Converts the Lua value that a script returns to its reply.

use std::ffi::c_int;

use engine::resp::reply::{Protocol, ReplyWriter};

use super::context_ptr::ContextPtr;
use super::names::Name;
use super::stack::{Kind, Stack};

/// State of the conversion.
pub(super) struct ReplyEncoder<'a> {
    /// Stack with the value at the top.
    pub stack: &'a Stack,
    /// Receives the reply.
    pub context: &'a mut ContextPtr,
}

/// Maximum nesting depth of tables.
const DEEPEST: usize = 1000;
/// Maximum number of elements of a short array.
const SHORT: usize = 4;
/// Bytes that are moved for the header of an array in the time of one step.
const MOVED_BYTES_PER_STEP: usize = 256;

impl ReplyEncoder<'_> {
    /// A writer in the client's RESP version.
    #[inline]
    fn reply(&mut self) -> ReplyWriter<'_> {
        let protocol = self.context.client_protocol;
        ReplyWriter::new(&mut self.context.reply, protocol)
    }

    /// Encodes the value at the top and pops it.
    pub(super) fn write_top(&mut self, depth: usize) {
        // Tables that contain each other several times make a reply of exponential size.
        self.stack.check_size(self.context.reply.len());
        self.context.spend(self.stack, 1);
        let kind = self.stack.kind(-1);
        if depth > DEEPEST || (kind == Kind::Table && !self.stack.reserve(8)) {
            self.reply().error("ERR reached lua stack limit");
            return self.stack.pop(1);
        }
        match kind {
            Kind::String => match self.stack.bytes(-1) {
                Some(bytes) => self.reply().bulk(bytes),
                None => self.reply().null(),
            },
            Kind::Number => {
                let number = truncated(self.stack.number(-1));
                self.reply().integer(number);
            }
            Kind::Boolean => self.write_boolean(),
            Kind::Table => self.write_table(depth),
            _ => self.reply().null(),
        }
        self.stack.pop(1);
    }

    fn write_boolean(&mut self) {
        match (self.context.call.protocol, self.stack.boolean(-1)) {
            (Protocol::Resp3, value) => self.reply().boolean(value),
            (Protocol::Resp2, true) => self.reply().integer(1),
            (Protocol::Resp2, false) => self.reply().null(),
        }
    }

    fn write_table(&mut self, depth: usize) {
        let table = self.stack.absolute(-1);
        if self.is_short_array(table) {
            self.write_array(table, depth);
            return self.stack.truncate(table);
        }
        let written = self.write_line(table, Name::Err)
            || self.write_line(table, Name::Ok)
            || self.write_double(table)
            || self.write_collection(table, Name::Map, depth)
            || self.write_collection(table, Name::Set, depth)
            || self.write_big_number(table)
            || self.write_verbatim(table);
        if !written {
            self.write_array(table, depth);
        }
        self.stack.truncate(table);
    }

    /// True if the table has only a few elements and no named field. Passing them is cheaper than looking up each name.
    fn is_short_array(&self, table: c_int) -> bool {
        self.stack.push_nil();
        for _ in 0..=SHORT {
            if !self.stack.next_pair(table) {
                return true;
            }
            self.stack.pop(1);
            if self.stack.kind(-1) == Kind::String {
                break;
            }
        }
        self.stack.pop(1);
        false
    }

    /// Pushes the field `name` and returns true if it has this type. Otherwise pushes nothing.
    fn field(&self, table: c_int, name: Name, kind: Kind) -> bool {
        self.stack.push_named(table, name);
        if self.stack.kind(-1) == kind {
            return true;
        }
        self.stack.pop(1);
        false
    }

    fn write_line(&mut self, table: c_int, name: Name) -> bool {
        if !self.field(table, name, Kind::String) {
            return false;
        }
        let line = self.stack.bytes(-1).unwrap_or_default();
        let mut encoded = Vec::with_capacity(line.len() + 3);
        encoded.push(if name == Name::Err { b'-' } else { b'+' });
        // Redis reads the line as a C string.
        let text = line.iter().take_while(|byte| **byte != 0);
        encoded.extend(text.map(|byte| match byte {
            b'\r' | b'\n' => b' ',
            other => *other,
        }));
        encoded.extend_from_slice(b"\r\n");
        self.reply().raw(&encoded);
        true
    }

    fn write_double(&mut self, table: c_int) -> bool {
        let found = self.field(table, Name::Double, Kind::Number);
        if found {
            let number = self.stack.number(-1);
            self.reply().double(number);
        }
        found
    }

    fn write_big_number(&mut self, table: c_int) -> bool {
        let found = self.field(table, Name::BigNumber, Kind::String);
        if found {
            let digits = self.stack.bytes(-1).unwrap_or_default();
            let digits = String::from_utf8_lossy(digits).replace(['\r', '\n'], " ");
            self.reply().big_number(&digits);
        }
        found
    }

    fn write_verbatim(&mut self, table: c_int) -> bool {
        if !self.field(table, Name::Verbatim, Kind::Table) {
            return false;
        }
        let inner = self.stack.absolute(-1);
        self.stack.push_field(inner, "string");
        self.stack.push_field(inner, "format");
        if self.stack.kind(-2) == Kind::String && self.stack.kind(-1) == Kind::String {
            let format = self.stack.bytes(-1).unwrap_or_default();
            let text = self.stack.bytes(-2).unwrap_or_default();
            // RESP3 has room for exactly three bytes, which Redis fills up with spaces.
            let letters = format
                .iter()
                .take_while(|byte| **byte != 0)
                .chain(b"   ")
                .take(3);
            let format: String = letters
                .map(|byte| {
                    if byte.is_ascii() {
                        char::from(*byte)
                    } else {
                        '?'
                    }
                })
                .collect();
            self.reply().verbatim(&format, text);
            return true;
        }
        false
    }

    /// Encodes a map or set. RESP needs the number of elements first, so the table is traversed twice.
    fn write_collection(&mut self, table: c_int, name: Name, depth: usize) -> bool {
        if !self.field(table, name, Kind::Table) {
            return false;
        }
        let inner = self.stack.absolute(-1);
        let mut count = 0;
        self.stack.push_nil();
        while self.stack.next_pair(inner) {
            self.stack.pop(1);
            count += 1;
        }
        let is_map = name == Name::Map;
        match is_map {
            true => self.reply().map(count),
            false => self.reply().set(count),
        }
        self.stack.push_nil();
        while self.stack.next_pair(inner) {
            // `next_pair` needs the key afterwards, but `write_top` pops what it writes: write a copy.
            if is_map {
                self.stack.push_copy(-2);
                self.write_top(depth + 1);
                self.write_top(depth + 1);
            } else {
                self.stack.pop(1);
                self.stack.push_copy(-1);
                self.write_top(depth + 1);
            }
        }
        true
    }

    fn write_array(&mut self, table: c_int, depth: usize) {
        let position = self.reply().position();
        let mut len = 0;
        loop {
            self.stack.push_element(table, len + 1);
            if self.stack.kind(-1) == Kind::Nil {
                break;
            }
            self.write_top(depth + 1);
            len += 1;
        }
        self.reply().array_at(position, len);
        let moved = self.context.reply.len() - position;
        self.context.spend(self.stack, moved / MOVED_BYTES_PER_STEP);
    }
}

/// Converts a number like C on x86-64: values outside of the range of `i64` become `i64::MIN`.
fn truncated(value: f64) -> i64 {
    const LIMIT: f64 = 9_223_372_036_854_775_808.0;
    match (-LIMIT..LIMIT).contains(&value) {
        true => value as i64,
        false => i64::MIN,
    }
}
