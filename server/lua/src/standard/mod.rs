//! Replacements for functions of Lua's standard library, with the results and errors of Redis.
//!
//! A function is replaced if Lua's own overflows an integer, writes into read-only tables, ends
//! the process, or can work for an unbounded time without running an instruction. SCRIPT KILL and
//! BUSY depend on the instruction hook, so long loops here report to a [`Meter`] instead.
//!
//! These functions raise errors by a long jump, as those in C do; see [`super::stack`].

mod base;
mod coroutines;
mod pattern;
mod strings;
mod tables;

use std::ffi::c_int;

use mlua_sys as ffi;

use super::context_ptr::ContextPtr;
use super::stack::Stack;

/// Makes a function for Lua of a `fn(&Stack) -> c_int`, which returns the number of its results.
macro_rules! for_lua {
    ($function:path) => {{
        unsafe extern "C-unwind" fn enter(state: *mut mlua_sys::lua_State) -> c_int {
            // SAFETY: Lua calls this function with a live state and in protected mode.
            $function(&unsafe { Stack::new(state) })
        }
        enter
    }};
}
use for_lua;

/// Library, name and replacement. Each gets the original as its first upvalue.
const REPLACEMENTS: &[(&str, &str, ffi::lua_CFunction)] = &[
    ("_G", "collectgarbage", for_lua!(base::collect_garbage)),
    ("_G", "unpack", for_lua!(tables::unpack)),
    ("_G", "xpcall", for_lua!(base::xpcall)),
    ("coroutine", "create", for_lua!(coroutines::create)),
    ("coroutine", "resume", for_lua!(coroutines::resume)),
    ("coroutine", "wrap", for_lua!(coroutines::wrap)),
    ("string", "find", for_lua!(strings::find)),
    ("string", "gfind", for_lua!(strings::gmatch)),
    ("string", "gmatch", for_lua!(strings::gmatch)),
    ("string", "gsub", for_lua!(strings::gsub)),
    ("string", "match", for_lua!(strings::first_match)),
    ("string", "rep", for_lua!(strings::repeat)),
    ("table", "foreachi", for_lua!(tables::for_each_element)),
    ("table", "insert", for_lua!(tables::insert)),
    ("table", "remove", for_lua!(tables::remove)),
    ("table", "sort", for_lua!(tables::sort)),
];

/// Replaces the functions in Lua's globals.
pub(super) fn replace_functions(stack: &Stack) {
    for (library, name, function) in REPLACEMENTS {
        stack.push_field(ffi::LUA_GLOBALSINDEX, library);
        stack.push_field(-1, name);
        stack.push_native::<1>(*function);
        stack.set_field(name);
        stack.pop(1);
    }
    coroutines::keep_messages(stack);
}

/// Runs Lua's own function in the current frame, so that its errors name the same function and line.
fn call_original(stack: &Stack) -> c_int {
    // SAFETY: no original in `REPLACEMENTS` has upvalues.
    unsafe { stack.run_in_frame(ffi::lua_upvalueindex(1)) }
}

/// Counts the steps of one call for [`ContextPtr::spend`]. A short call never looks the context up.
struct Meter<'a> {
    stack: &'a Stack,
    steps: usize,
}

impl<'a> Meter<'a> {
    /// Number of steps that are reported together.
    const BATCH_STEPS: usize = 1024;

    fn new(stack: &'a Stack) -> Self {
        Meter { stack, steps: 0 }
    }

    /// Counts steps, and may suspend the script. Returns false if the script has to terminate.
    #[inline]
    fn try_add(&mut self, steps: usize) -> bool {
        self.steps += steps;
        self.steps < Self::BATCH_STEPS
            || ContextPtr::of(self.stack).try_spend(std::mem::take(&mut self.steps))
    }

    /// Counts steps, and may suspend or terminate the script.
    #[inline]
    fn add(&mut self, steps: usize) {
        if !self.try_add(steps) {
            ContextPtr::of(self.stack).terminate(self.stack);
        }
    }
}
