//! `redis.setresp`, `redis.set_repl`, functions that exist only for compatibility, and `loadstring`.

use std::ffi::c_int;

use engine::effect::readers::Reader;
use engine::resp::reply::Protocol;

use super::super::context_ptr::ContextPtr;
use super::super::stack::{Kind, Raised, Stack};

type Done = Result<c_int, Raised>;

/// `redis.setresp`: selects RESP2 or RESP3 for replies of commands.
pub(super) fn setresp(stack: &Stack, context: &mut ContextPtr) -> Done {
    if stack.len() != 1 {
        return Err(Raised::Reply("ERR redis.setresp() requires one argument."));
    }
    context.call.protocol = match stack.number(1).trunc() {
        2.0 => Protocol::Resp2,
        3.0 => Protocol::Resp3,
        _ => return Err(Raised::Reply("ERR RESP version must be 2 or 3.")),
    };
    Ok(0)
}

/// `redis.set_repl`: selects the readers of the script's further writes: the append-only file, replicas, both or none.
pub(super) fn set_repl(stack: &Stack, context: &mut ContextPtr) -> Done {
    if stack.len() != 1 {
        return Err(Raised::Reply("ERR redis.set_repl() requires one argument."));
    }
    if !(0.0..4.0).contains(&stack.number(1)) {
        return Err(Raised::Reply(
            "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
        ));
    }
    let flags = stack.number(1) as u8;
    let names = [(1, Reader::AppendOnlyFile), (2, Reader::Replicas)].into_iter();
    let wanted = names.filter(|(flag, _)| flags & flag != 0);
    context.call.readers = wanted.map(|(_, reader)| reader).collect();
    Ok(0)
}

/// `redis.replicate_commands`: always succeeds, as the server always logs the effects of scripts.
pub(super) fn replicate_commands(stack: &Stack, _: &mut ContextPtr) -> Done {
    stack.push_boolean(true);
    Ok(1)
}

/// `redis.breakpoint`: returns false, as there is no debugger.
pub(super) fn breakpoint(stack: &Stack, _: &mut ContextPtr) -> Done {
    stack.push_boolean(false);
    Ok(1)
}

/// `redis.debug`: does nothing, as there is no debugger.
pub(super) fn debug(_: &Stack, _: &mut ContextPtr) -> Done {
    Ok(0)
}

/// `loadstring`, which refuses precompiled bytecode.
pub(super) fn loadstring(stack: &Stack, context: &mut ContextPtr) -> Done {
    if !matches!(stack.kind(1), Kind::String | Kind::Number) {
        let why = format!("string expected, got {}", stack.kind(1).name());
        return Err(context.bad_argument(1, "loadstring", &why));
    }
    let source = stack.bytes(1).unwrap_or_default();
    let name = match stack.kind(2) {
        Kind::String => stack.bytes(2),
        _ => stack.bytes(1),
    };
    let name = name.unwrap_or_default();
    context.text.clear();
    context
        .text
        .extend(name.iter().copied().take_while(|byte| *byte != 0));
    context.text.push(0);
    let name = std::ffi::CStr::from_bytes_until_nul(&context.text).unwrap_or(c"=?");
    if stack.load(source, name) {
        return Ok(1);
    }
    stack.push_nil();
    stack.push_copy(-2);
    Ok(2)
}
