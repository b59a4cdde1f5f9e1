//! `collectgarbage` and `xpcall`.

use std::ffi::c_int;

use mlua_sys as ffi;

use super::{Meter, call_original, for_lua};
use crate::context_ptr::ContextPtr;
use crate::stack::{Kind, Stack};

/// `collectgarbage`: one call may visit the whole heap.
pub(super) fn collect_garbage(stack: &Stack) -> c_int {
    const BYTES_PER_STEP: usize = 16;
    Meter::new(stack).add(stack.used_memory() / BYTES_PER_STEP);
    call_original(stack)
}

/// `xpcall`, whose handler is skipped when the script is terminated. That error comes from the
/// instruction hook, within which Lua calls no hook: nothing could end a loop in the handler.
pub(super) fn xpcall(stack: &Stack) -> c_int {
    if stack.kind(2) == Kind::Function {
        stack.truncate(2);
        stack.push_native::<1>(for_lua!(handle_error));
    }
    call_original(stack)
}

fn handle_error(stack: &Stack) -> c_int {
    if ContextPtr::of(stack).ends.is_none() {
        stack.push_copy(ffi::lua_upvalueindex(1));
        stack.push_copy(1);
        stack.call_unprotected(1, 1);
    }
    1
}
