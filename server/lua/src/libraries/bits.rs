//! `bit`: operations on the low 32 bits of numbers, like the Lua library of that name.

use std::ffi::c_int;

use super::Library;
use crate::context_ptr::ContextPtr;
use crate::stack::{Raised, Stack};

type Done = Result<c_int, Raised>;

pub(super) const LIBRARY: Library = Library {
    name: "bit",
    functions: &[
        ("tobit", |stack, context| {
            one(stack, context, "tobit", |bits| bits)
        }),
        ("bnot", |stack, context| {
            one(stack, context, "bnot", |bits| !bits)
        }),
        ("bswap", |stack, context| {
            one(stack, context, "bswap", u32::swap_bytes)
        }),
        ("band", |stack, context| {
            all(stack, context, "band", |one, other| one & other)
        }),
        ("bor", |stack, context| {
            all(stack, context, "bor", |one, other| one | other)
        }),
        ("bxor", |stack, context| {
            all(stack, context, "bxor", |one, other| one ^ other)
        }),
        ("lshift", |stack, context| {
            shift(stack, context, "lshift", |bits, by| bits << by)
        }),
        ("rshift", |stack, context| {
            shift(stack, context, "rshift", |bits, by| bits >> by)
        }),
        ("arshift", |stack, context| {
            shift(stack, context, "arshift", |bits, by| {
                (bits as i32 >> by) as u32
            })
        }),
        ("rol", |stack, context| {
            shift(stack, context, "rol", u32::rotate_left)
        }),
        ("ror", |stack, context| {
            shift(stack, context, "ror", u32::rotate_right)
        }),
        ("tohex", tohex),
    ],
    texts: &[],
};

/// Low 32 bits of argument `index`, rounded to the nearest integer.
fn bits(
    stack: &Stack,
    context: &mut ContextPtr,
    function: &str,
    index: c_int,
) -> Result<u32, Raised> {
    if !stack.is_number(index) {
        let why = format!("number expected, got {}", stack.kind(index).name());
        return Err(context.bad_argument(index, function, &why));
    }
    // The sum has the rounded integer in its lowest bits. Beyond 2^51 it has other bits there,
    // which scripts that multiply hashes get from Redis, too.
    const ROUNDER: f64 = (3_u64 << 51) as f64;
    Ok((stack.number(index) + ROUNDER).to_bits() as u32)
}

fn push(stack: &Stack, bits: u32) -> Done {
    stack.push_number(f64::from(bits as i32));
    Ok(1)
}

fn one(stack: &Stack, context: &mut ContextPtr, function: &str, make: fn(u32) -> u32) -> Done {
    push(stack, make(bits(stack, context, function, 1)?))
}

fn all(stack: &Stack, context: &mut ContextPtr, function: &str, join: fn(u32, u32) -> u32) -> Done {
    let mut joined = bits(stack, context, function, 1)?;
    for index in 2..=stack.len() {
        joined = join(joined, bits(stack, context, function, index)?);
    }
    push(stack, joined)
}

fn shift(
    stack: &Stack,
    context: &mut ContextPtr,
    function: &str,
    make: fn(u32, u32) -> u32,
) -> Done {
    let value = bits(stack, context, function, 1)?;
    let by = bits(stack, context, function, 2)?;
    push(stack, make(value, by & 31))
}

/// `bit.tohex`: the second argument is the number of digits; if it is negative, they are upper case.
fn tohex(stack: &Stack, context: &mut ContextPtr) -> Done {
    let value = bits(stack, context, "tohex", 1)?;
    let digits = match stack.len() {
        1 => 8,
        _ => bits(stack, context, "tohex", 2)? as i32,
    };
    let text = match digits < 0 {
        true => format!("{value:08X}"),
        false => format!("{value:08x}"),
    };
    context.text.clear();
    context
        .text
        .extend_from_slice(&text.as_bytes()[8 - digits.unsigned_abs().min(8) as usize..]);
    drop(text);
    stack.push_bytes(&context.text);
    Ok(1)
}
