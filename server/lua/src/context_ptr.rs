//! Pointer with which native functions access the [`CallContext`] of their Lua machine, and the entry point from Lua to native
//! functions.
//!
//! Invariant: no reference into the context is alive while Lua or the core runs. Code that needs one afterwards takes a new
//! one.

use std::ffi::{c_int, c_void};
use std::ops::{Deref, DerefMut};
use std::ptr::NonNull;

use mlua_sys as ffi;

use super::call_context::CallContext;
use super::stack::{Raised, Stack};

/// A native function for scripts. It takes its arguments from the stack, leaves its results there, and returns the number of
/// results or the error to raise.
pub(super) type Native = fn(&Stack, &mut ContextPtr) -> Result<c_int, Raised>;

/// Upvalues of each native function: the context and the function pointer.
const BOUND: c_int = 2;

/// The address of this value is the key of the context in Lua's registry.
static KEY: [u8; 1] = [0];

/// Pointer to the context of a Lua machine.
pub(super) struct ContextPtr(NonNull<CallContext>);

impl ContextPtr {
    /// # Safety
    /// The context outlives the pointer, and the invariant of this file holds.
    pub(super) unsafe fn new(context: NonNull<CallContext>) -> ContextPtr {
        ContextPtr(context)
    }

    /// Stores the context's address in Lua's registry for [`ContextPtr::of`].
    pub(super) fn keep(stack: &Stack, context: NonNull<CallContext>) {
        stack.push_pointer(KEY.as_ptr().cast_mut().cast());
        stack.push_pointer(context.as_ptr().cast());
        stack.set_pair(ffi::LUA_REGISTRYINDEX);
    }

    /// Reads the machine's context from Lua's registry. Needs room for one value.
    pub(super) fn of(stack: &Stack) -> ContextPtr {
        stack.push_pointer(KEY.as_ptr().cast_mut().cast());
        stack.replace_by_raw(ffi::LUA_REGISTRYINDEX);
        let context = NonNull::new(stack.pointer(-1).cast());
        stack.pop(1);
        ContextPtr(context.expect("a machine stores its context before it runs code"))
    }

    pub(super) fn as_pointer(&self) -> NonNull<CallContext> {
        self.0
    }

    /// Returns the error that Lua's own libraries raise for an invalid argument.
    pub(super) fn bad_argument(&mut self, number: c_int, function: &str, why: &str) -> Raised {
        use std::io::Write;
        self.text.clear();
        // Writing to memory does not fail.
        let _ = write!(self.text, "bad argument #{number} to '{function}' ({why})");
        Raised::Text
    }
}

impl Deref for ContextPtr {
    type Target = CallContext;

    fn deref(&self) -> &CallContext {
        // SAFETY: see the invariant of the file.
        unsafe { self.0.as_ref() }
    }
}

impl DerefMut for ContextPtr {
    fn deref_mut(&mut self) -> &mut CallContext {
        // SAFETY: see the invariant of the file.
        unsafe { self.0.as_mut() }
    }
}

/// Pushes a Lua function that runs `native`.
pub(super) fn push(stack: &Stack, context: NonNull<CallContext>, native: Native) {
    stack.push_pointer(context.as_ptr().cast());
    stack.push_pointer(native as *mut c_void);
    stack.push_native::<BOUND>(enter);
}

/// As [`push`], for a function that reaches the userdata at the absolute `index` by [`bound_userdata`].
pub(super) fn push_with_userdata(
    stack: &Stack,
    context: NonNull<CallContext>,
    native: Native,
    index: c_int,
) {
    stack.push_pointer(context.as_ptr().cast());
    stack.push_pointer(native as *mut c_void);
    stack.push_copy(index);
    stack.push_native::<{ BOUND + 1 }>(enter);
}

/// The userdata of the running native function; null if it has none.
pub(super) fn bound_userdata(stack: &Stack) -> *mut c_void {
    stack.pointer(ffi::lua_upvalueindex(BOUND + 1))
}

/// Entry point of all native functions. `stack.raise()` leaves it by a long jump, so no value here may need a destructor.
unsafe extern "C-unwind" fn enter(state: *mut ffi::lua_State) -> c_int {
    // SAFETY: Lua calls this function with a live state and in protected mode; `push` has set both upvalues.
    unsafe {
        let stack = Stack::new(state);
        let context = stack.pointer(ffi::lua_upvalueindex(1));
        let native = stack.pointer(ffi::lua_upvalueindex(2));
        let native = std::mem::transmute::<*mut c_void, Native>(native);
        let mut context = ContextPtr::new(NonNull::new_unchecked(context.cast()));
        match native(&stack, &mut context) {
            Ok(results) => results,
            Err(raised) => {
                push_raised(&stack, &context, raised);
                stack.raise()
            }
        }
    }
}

fn push_raised(stack: &Stack, context: &ContextPtr, raised: Raised) {
    match raised {
        Raised::Top => {}
        Raised::Reply(line) => {
            stack.push_table(0, 1);
            stack.push_bytes(line.as_bytes());
            stack.set_field("err");
        }
        Raised::Message(message) => {
            stack.push_place(1);
            stack.push_bytes(message.as_bytes());
            stack.join(2);
        }
        Raised::Text => {
            stack.push_place(1);
            stack.push_bytes(&context.text);
            stack.join(2);
        }
    }
}
