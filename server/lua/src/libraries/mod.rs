//! Libraries for scripts besides those of Lua itself.

mod bits;
pub(super) mod json;
mod json_decoder;
mod json_encoder;
pub(super) mod json_settings;
mod msgpack;
mod msgpack_decoder;
mod structs;

use std::ptr::NonNull;

use super::call_context::CallContext;
use super::context_ptr::{self, Native};
use super::stack::Stack;

/// A library with its functions and string constants.
struct Library {
    name: &'static str,
    functions: &'static [(&'static str, Native)],
    texts: &'static [(&'static str, &'static str)],
}

const LIBRARIES: &[Library] = &[
    bits::LIBRARY,
    json::LIBRARY,
    msgpack::LIBRARY,
    structs::LIBRARY,
];

/// Sets the field `libraries` of the table at the top.
pub(super) fn push(stack: &Stack, context: NonNull<CallContext>) {
    stack.push_table(0, LIBRARIES.len());
    for library in LIBRARIES {
        push_library(stack, context, library);
        stack.set_field(library.name);
    }
    stack.set_field("libraries");
}

fn push_library(stack: &Stack, context: NonNull<CallContext>, library: &Library) {
    stack.push_table(0, 16);
    for (name, native) in library.functions {
        context_ptr::push(stack, context, *native);
        stack.set_field(name);
    }
    for (name, text) in library.texts {
        stack.push_bytes(text.as_bytes());
        stack.set_field(name);
    }
    if library.name == json::LIBRARY.name {
        json::push_null(stack);
    }
}
