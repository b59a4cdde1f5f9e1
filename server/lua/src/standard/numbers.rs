//! `tonumber` and `tostring` with a fast path for integers. Scripts convert counters, ids and times all the time, and Lua's
//! own functions call `strtod` and `sprintf`, which take as long as a command.

use std::ffi::c_int;

use engine::value::string::parse_int;

use super::call_original;
use crate::stack::{Kind, Stack};

/// Lua writes numbers with 14 digits, so integers below this have no exponent.
const WRITTEN_IN_FULL: u64 = 100_000_000_000_000;

pub(super) fn tonumber(stack: &Stack) -> c_int {
    if stack.len() == 1
        && stack.kind(1) == Kind::String
        && let Some(number) = stack.bytes(1).and_then(parse_int)
    {
        // The conversion rounds to the nearest number, as `strtod` does.
        stack.push_number(number as f64);
        return 1;
    }
    call_original(stack)
}

pub(super) fn tostring(stack: &Stack) -> c_int {
    if stack.kind(1) == Kind::Number {
        let (number, integer) = (stack.number(1), stack.number(1) as i64);
        // Comparing the bits leaves -0 to Lua.
        let is_integer = (integer as f64).to_bits() == number.to_bits();
        if is_integer && integer.unsigned_abs() < WRITTEN_IN_FULL {
            stack.push_bytes(itoa::Buffer::new().format(integer).as_bytes());
            return 1;
        }
    }
    call_original(stack)
}
