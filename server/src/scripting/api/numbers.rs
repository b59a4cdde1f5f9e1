//! `tonumber` and `tostring` with a fast path for integers. Scripts convert counters, ids and times all the time, and Lua's
//! own functions call `strtod` and `sprintf`, which take as long as a command.

use std::ffi::c_int;

use engine::value::string::parse_int;
use mlua_sys as ffi;

use super::super::stack::{Kind, Stack};

/// Lua writes numbers with 14 digits, so integers below this have no exponent.
const WRITTEN_IN_FULL: u64 = 100_000_000_000_000;

/// Replaces both functions in Lua's globals.
pub(in crate::scripting) fn replace_conversions(stack: &Stack) {
    let functions: [(_, ffi::lua_CFunction); 2] = [("tonumber", tonumber), ("tostring", tostring)];
    stack.push_copy(ffi::LUA_GLOBALSINDEX);
    for (name, function) in functions {
        stack.push_field(-1, name);
        stack.push_native::<1>(function);
        stack.set_field(name);
    }
    stack.pop(1);
}

unsafe extern "C-unwind" fn tonumber(state: *mut ffi::lua_State) -> c_int {
    // SAFETY: Lua calls this function with a live state and in protected mode.
    let stack = unsafe { Stack::new(state) };
    if stack.len() == 1
        && stack.kind(1) == Kind::String
        && let Some(number) = stack.bytes(1).and_then(parse_int)
    {
        // The conversion rounds to the nearest number, as `strtod` does.
        stack.push_number(number as f64);
        return 1;
    }
    // SAFETY: as above.
    unsafe { call_original(state) }
}

unsafe extern "C-unwind" fn tostring(state: *mut ffi::lua_State) -> c_int {
    // SAFETY: Lua calls this function with a live state and in protected mode.
    let stack = unsafe { Stack::new(state) };
    if stack.kind(1) == Kind::Number {
        let (number, integer) = (stack.number(1), stack.number(1) as i64);
        // Comparing the bits leaves -0 to Lua.
        let is_integer = (integer as f64).to_bits() == number.to_bits();
        if is_integer && integer.unsigned_abs() < WRITTEN_IN_FULL {
            stack.push_bytes(itoa::Buffer::new().format(integer).as_bytes());
            return 1;
        }
    }
    // SAFETY: as above.
    unsafe { call_original(state) }
}

/// Runs Lua's own function in the current frame, so that its errors name the same function and line.
///
/// # Safety
/// Lua has called a function of this file. Its upvalue is the original, which has no upvalues itself.
unsafe fn call_original(state: *mut ffi::lua_State) -> c_int {
    // SAFETY: promised by the caller.
    unsafe {
        let original = ffi::lua_tocfunction(state, ffi::lua_upvalueindex(1));
        original.expect("the base library is written in C")(state)
    }
}
