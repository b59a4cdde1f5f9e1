//! `cjson.encode`: writes Lua values as JSON.

use std::ffi::c_int;
use std::io::Write;

use engine::resp::double::general_text;

use crate::context_ptr::ContextPtr;
use crate::libraries::json_settings::{ARRAY_MARK, Settings};
use crate::stack::{Kind, Raised, Stack};

/// JSON type for a table.
enum Shape {
    Array(usize),
    Object,
}

/// Pops the value at the top and appends it to the context's `text`.
pub(super) fn encode_top(
    stack: &Stack,
    context: &mut ContextPtr,
    settings: Settings,
    depth: u32,
) -> Result<(), Raised> {
    // Tables that contain each other several times make a text of exponential size.
    stack.check_size(context.text.len());
    context.spend(stack, 1);
    match stack.kind(-1) {
        Kind::String => append_string(&mut context.text, stack.bytes(-1).unwrap_or_default()),
        Kind::Number => append_number(context, settings, stack.number(-1))?,
        Kind::Boolean => {
            let word: &[u8] = if stack.boolean(-1) { b"true" } else { b"false" };
            context.text.extend_from_slice(word);
        }
        Kind::Nil => context.text.extend_from_slice(b"null"),
        Kind::LightUserdata if stack.pointer(-1).is_null() => {
            context.text.extend_from_slice(b"null")
        }
        Kind::Table => encode_table(stack, context, settings, depth + 1)?,
        other => return Err(refuse(context, other.name(), "type not supported")),
    }
    stack.pop(1);
    Ok(())
}

fn refuse(context: &mut ContextPtr, what: &str, why: &str) -> Raised {
    context.text.clear();
    let _ = write!(context.text, "Cannot serialise {what}: {why}");
    Raised::Text
}

fn encode_table(
    stack: &Stack,
    context: &mut ContextPtr,
    settings: Settings,
    depth: u32,
) -> Result<(), Raised> {
    if depth > settings.encode_depth || !stack.reserve(4) {
        context.text.clear();
        let _ = write!(context.text, "Cannot serialise, excessive depth ({depth})");
        return Err(Raised::Text);
    }
    let table = stack.absolute(-1);
    match shape_of(stack, context, settings, table)? {
        Shape::Array(len) => encode_array(stack, context, settings, depth, table, len),
        Shape::Object => encode_object(stack, context, settings, depth, table),
    }
}

/// A table is an array if it is marked as one, or if all its keys are positive 32-bit integers and it is not too sparse.
fn shape_of(
    stack: &Stack,
    context: &mut ContextPtr,
    settings: Settings,
    table: c_int,
) -> Result<Shape, Raised> {
    if stack.is_marked(table, ARRAY_MARK) {
        return Ok(Shape::Array(stack.table_len(table)));
    }
    let (mut greatest, mut count) = (0.0_f64, 0_u32);
    stack.push_nil();
    while stack.next_pair(table) {
        stack.pop(1);
        let key = match stack.kind(-1) {
            Kind::Number => stack.number(-1),
            _ => 0.0,
        };
        if !(1.0..=f64::from(i32::MAX)).contains(&key) || key.fract() != 0.0 {
            stack.pop(1);
            return Ok(Shape::Object);
        }
        greatest = greatest.max(key);
        count += 1;
    }
    if count == 0 {
        return Ok(Shape::Object);
    }
    let is_sparse = settings.sparse_ratio > 0
        && greatest > f64::from(count) * f64::from(settings.sparse_ratio)
        && greatest > f64::from(settings.sparse_safe);
    match is_sparse {
        false => Ok(Shape::Array(greatest as usize)),
        true if settings.sparse_convert => Ok(Shape::Object),
        true => Err(refuse(context, "table", "excessively sparse array")),
    }
}

fn encode_array(
    stack: &Stack,
    context: &mut ContextPtr,
    settings: Settings,
    depth: u32,
    table: c_int,
    len: usize,
) -> Result<(), Raised> {
    context.text.push(b'[');
    for at in 1..=len {
        if at > 1 {
            context.text.push(b',');
        }
        stack.push_element(table, at);
        encode_top(stack, context, settings, depth)?;
    }
    context.text.push(b']');
    Ok(())
}

fn encode_object(
    stack: &Stack,
    context: &mut ContextPtr,
    settings: Settings,
    depth: u32,
    table: c_int,
) -> Result<(), Raised> {
    context.text.push(b'{');
    let mut is_first = true;
    stack.push_nil();
    while stack.next_pair(table) {
        if !std::mem::replace(&mut is_first, false) {
            context.text.push(b',');
        }
        match stack.kind(-2) {
            Kind::String => append_string(&mut context.text, stack.bytes(-2).unwrap_or_default()),
            Kind::Number => {
                context.text.push(b'"');
                append_number(context, settings, stack.number(-2))?;
                context.text.push(b'"');
            }
            _ => {
                return Err(refuse(
                    context,
                    "table",
                    "table key must be a number or string",
                ));
            }
        }
        context.text.push(b':');
        encode_top(stack, context, settings, depth)?;
    }
    context.text.push(b'}');
    Ok(())
}

fn append_number(context: &mut ContextPtr, settings: Settings, number: f64) -> Result<(), Raised> {
    if !number.is_finite() && settings.invalid_as_null {
        context.text.extend_from_slice(b"null");
        return Ok(());
    }
    if !number.is_finite() && !settings.encode_invalid {
        return Err(refuse(context, "number", "must not be NaN or Inf"));
    }
    append_general(&mut context.text, number, settings.precision);
    Ok(())
}

/// Appends a number in the format of C's `%.Ng`, where N is `precision`.
fn append_general(out: &mut Vec<u8>, number: f64, precision: usize) {
    let integer = number as i64;
    if (integer as f64).to_bits() == number.to_bits() {
        let mut digits = itoa::Buffer::new();
        let text = digits.format(integer);
        if text.len() <= precision {
            return out.extend_from_slice(text.as_bytes());
        }
    }
    if number.is_nan() && number.is_sign_negative() {
        out.push(b'-');
    }
    out.extend_from_slice(general_text(number, precision).as_bytes());
}

fn append_string(out: &mut Vec<u8>, text: &[u8]) {
    const HEX: &[u8; 16] = b"0123456789abcdef";
    out.push(b'"');
    let is_escaped = |byte: &u8| matches!(byte, b'"' | b'\\' | b'/' | 0..0x20 | 0x7f);
    for run in text.split_inclusive(is_escaped) {
        let Some((byte, plain)) = run.split_last() else {
            continue;
        };
        out.extend_from_slice(plain);
        match byte {
            b'"' => out.extend_from_slice(b"\\\""),
            b'\\' => out.extend_from_slice(b"\\\\"),
            b'/' => out.extend_from_slice(b"\\/"),
            b'\x08' => out.extend_from_slice(b"\\b"),
            b'\x0c' => out.extend_from_slice(b"\\f"),
            b'\n' => out.extend_from_slice(b"\\n"),
            b'\r' => out.extend_from_slice(b"\\r"),
            b'\t' => out.extend_from_slice(b"\\t"),
            0..0x20 | 0x7f => {
                out.extend_from_slice(b"\\u00");
                out.push(HEX[usize::from(byte >> 4)]);
                out.push(HEX[usize::from(byte & 15)]);
            }
            other => out.push(*other),
        }
    }
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_like_printf() {
        let text = |number: f64, precision| {
            let mut out = Vec::new();
            append_general(&mut out, number, precision);
            String::from_utf8(out).unwrap()
        };
        assert_eq!(text(0.1, 14), "0.1");
        assert_eq!(text(1e14, 14), "1e+14");
        assert_eq!(text(99_999_999_999_999.0, 14), "99999999999999");
        assert_eq!(text(-0.00001, 14), "-1e-05");
        assert_eq!(text(0.0, 14), "0");
        assert_eq!(text(-0.0, 14), "-0");
        assert_eq!(text(-999.0, 3), "-999");
        assert_eq!(text(2.54321, 3), "2.54");
        assert_eq!(text(1000.0, 3), "1e+03");
    }
}
