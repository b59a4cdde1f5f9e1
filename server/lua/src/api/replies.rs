//! `redis.error_reply`, `redis.status_reply` and `redis.sha1hex`.

use std::ffi::c_int;

use super::super::context_ptr::ContextPtr;
use super::super::script::Sha;
use super::super::stack::{Kind, Raised, Stack};

type Done = Result<c_int, Raised>;

/// Returns a table that is converted to an error reply. Adds the code `ERR` to a message of one word.
pub(super) fn error_reply(stack: &Stack, context: &mut ContextPtr) -> Done {
    let Some(text) = only_string(stack) else {
        return Ok(1);
    };
    let text = text.strip_prefix(b"-").unwrap_or(text);
    context.text.clear();
    if !text.contains(&b' ') {
        context.text.extend_from_slice(b"ERR ");
    }
    context.text.extend_from_slice(text);
    stack.push_table(0, 1);
    stack.push_bytes(&context.text);
    stack.set_field("err");
    Ok(1)
}

/// Returns a table that is converted to a status reply.
pub(super) fn status_reply(stack: &Stack, _: &mut ContextPtr) -> Done {
    if only_string(stack).is_some() {
        stack.push_table(0, 1);
        stack.push_copy(1);
        stack.set_field("ok");
    }
    Ok(1)
}

/// Returns the argument if it is the only one and a string. Otherwise pushes an error table as the function's result.
fn only_string(stack: &Stack) -> Option<&[u8]> {
    if stack.len() == 1 && stack.kind(1) == Kind::String {
        return stack.bytes(1);
    }
    stack.push_table(0, 1);
    stack.push_bytes(b"ERR wrong number or type of arguments");
    stack.set_field("err");
    None
}

/// Returns the SHA-1 digest of a string in hexadecimal digits.
pub(super) fn sha1hex(stack: &Stack, context: &mut ContextPtr) -> Done {
    if stack.len() != 1 {
        return Err(Raised::Reply("ERR wrong number of arguments"));
    }
    let text = stack.bytes(1).unwrap_or_default();
    context.spend(stack, text.len() / 4);
    let sha = Sha::of(text);
    stack.push_bytes(sha.as_bytes());
    Ok(1)
}
