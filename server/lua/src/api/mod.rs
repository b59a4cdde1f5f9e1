//! The table `redis` of scripts and the native replacements for some of Lua's functions.

mod call;
mod log;
mod random;
mod registering;
mod replies;
mod settings;

use std::ptr::NonNull;

use super::call_context::CallContext;
use super::context_ptr::{self, ContextPtr, Native};
use super::stack::Stack;

const FUNCTIONS: [(&str, Native); 12] = [
    ("call", call::call),
    ("pcall", call::pcall),
    ("acl_check_cmd", call::acl_check_cmd),
    ("log", log::log),
    ("sha1hex", replies::sha1hex),
    ("error_reply", replies::error_reply),
    ("status_reply", replies::status_reply),
    ("setresp", settings::setresp),
    ("set_repl", settings::set_repl),
    ("replicate_commands", settings::replicate_commands),
    ("breakpoint", settings::breakpoint),
    ("debug", settings::debug),
];

/// Replacements for functions of Lua's libraries.
const OTHERS: [(&str, Native); 4] = [
    ("clock", |stack, context| {
        stack.push_number((context.environment.cpu_time)().as_secs_f64());
        Ok(1)
    }),
    ("loadstring", settings::loadstring),
    ("random", random::random),
    ("randomseed", random::randomseed),
];

const NUMBERS: [(&str, f64); 9] = [
    ("LOG_DEBUG", 0.0),
    ("LOG_VERBOSE", 1.0),
    ("LOG_NOTICE", 2.0),
    ("LOG_WARNING", 3.0),
    ("REPL_NONE", 0.0),
    ("REPL_AOF", 1.0),
    ("REPL_REPLICA", 2.0),
    ("REPL_SLAVE", 2.0),
    ("REPL_ALL", 3.0),
];

/// Sets the fields `redis` (for scripts), `loading` (for libraries while they load) and the replacements of `OTHERS` in the
/// table at the top.
pub(super) fn push(stack: &Stack, context: NonNull<CallContext>) {
    let version = ContextPtr::of(stack).environment.redis_version;
    stack.push_table(0, 32);
    for (name, native) in FUNCTIONS {
        context_ptr::push(stack, context, native);
        stack.set_field(name);
    }
    push_constants(stack, version);
    stack.set_field("redis");
    stack.push_table(0, 16);
    context_ptr::push(stack, context, registering::register_function);
    stack.set_field("register_function");
    context_ptr::push(stack, context, log::log);
    stack.set_field("log");
    push_constants(stack, version);
    stack.set_field("loading");
    stack.push_boolean(ContextPtr::of(stack).environment.has_deprecated_api);
    stack.set_field("has_deprecated_api");
    for (name, native) in OTHERS {
        context_ptr::push(stack, context, native);
        stack.set_field(name);
    }
}

fn push_constants(stack: &Stack, version: &str) {
    for (name, number) in NUMBERS {
        stack.push_number(number);
        stack.set_field(name);
    }
    stack.push_number(version_number(version));
    stack.set_field("REDIS_VERSION_NUM");
    stack.push_bytes(b"redis");
    stack.set_field("SERVER_NAME");
    stack.push_bytes(version.as_bytes());
    stack.set_field("REDIS_VERSION");
}

/// Encodes the version `a.b.c` as a number with one byte for each part.
const fn version_number(version: &str) -> f64 {
    let bytes = version.as_bytes();
    let (mut number, mut part, mut at) = (0_u32, 0_u32, 0);
    while at < bytes.len() {
        match bytes[at] {
            b'.' => {
                number = number << 8 | part;
                part = 0;
            }
            digit => part = part * 10 + (digit - b'0') as u32,
        }
        at += 1;
    }
    (number << 8 | part) as f64
}
