//! `redis.call` and `redis.pcall`.

use std::ffi::c_int;

use super::super::call_context::{CallContext, Pause};
use super::super::context_ptr::ContextPtr;
use super::super::host::Answer;
use super::super::running::STEPS_PER_CHECK;
use super::super::stack::{Kind, Raised, Stack};
use super::super::to_lua::{push_error, push_reply};

type Done = Result<c_int, Raised>;

const NO_SCRIPT: &str = "ERR redis.call/pcall can only be called inside a script invocation";
const NO_WORDS: &str = "ERR Please specify at least one argument for this redis lib call";
const BAD_WORD: &str = "ERR Lua redis lib command arguments must be strings or integers";

/// `redis.call`: raises the command's errors.
pub(super) fn call(stack: &Stack, context: &mut ContextPtr) -> Done {
    match run(stack, context) {
        Ok(()) if context.reply.first() == Some(&b'-') => Err(Raised::Top),
        Ok(()) => Ok(1),
        Err(line) => Err(Raised::Reply(line)),
    }
}

/// `redis.pcall`: returns the command's errors as tables.
pub(super) fn pcall(stack: &Stack, context: &mut ContextPtr) -> Done {
    if let Err(line) = run(stack, context) {
        if let Some(why) = context.ends {
            return Err(Raised::Reply(why));
        }
        push_error(stack, line.as_bytes());
    }
    Ok(1)
}

/// `redis.acl_check_cmd`: returns whether the user may run a command.
pub(super) fn acl_check_cmd(stack: &Stack, context: &mut ContextPtr) -> Done {
    take_words(stack, context).map_err(Raised::Reply)?;
    let (host, call, _) = context.host().ok_or(Raised::Reply(NO_SCRIPT))?;
    let may_run = host.may_run(call).map_err(Raised::Reply)?;
    stack.push_boolean(may_run);
    Ok(1)
}

/// Runs the command on the stack, leaves its reply in the context, and pushes it as a Lua value. Returns an error if no command
/// ran or the script has to terminate.
fn run(stack: &Stack, context: &mut ContextPtr) -> Result<(), &'static str> {
    if let Some(why) = context.ends {
        return Err(why);
    }
    let (host, ..) = context.host().ok_or(NO_SCRIPT)?;
    if host.has_time_limit() {
        context.spend(stack, STEPS_PER_CHECK);
    }
    take_words(stack, context)?;
    stack.truncate(0);
    let (host, call, reply) = context.host().ok_or(NO_SCRIPT)?;
    reply.clear();
    if let Answer::Later(command) = host.call(call, reply) {
        context.waiting_bytes = stack.used_memory();
        CallContext::pause(context, Pause::Command(command));
        if let Some(why) = context.ends {
            return Err(why);
        }
    }
    if push_reply(stack, &context.reply).is_none() {
        return Err("ERR reached lua stack limit");
    }
    Ok(())
}

/// Copies the arguments of a command from the stack to the context.
fn take_words(stack: &Stack, context: &mut ContextPtr) -> Result<(), &'static str> {
    let count = stack.len();
    if count == 0 {
        return Err(NO_WORDS);
    }
    context.call.words.clear();
    let mut bytes = 0;
    for index in 1..=count {
        match stack.kind(index) {
            Kind::String => {
                let word = stack.bytes(index).unwrap_or_default();
                bytes += word.len();
                stack.check_size(bytes);
                context.call.words.push(word);
            }
            Kind::Number => push_number(context, stack.number(index)),
            _ => return Err(BAD_WORD),
        }
    }
    Ok(())
}

fn push_number(context: &mut ContextPtr, number: f64) {
    const EXACT: f64 = (1_u64 << 62) as f64;
    if number.abs() <= EXACT && number as i64 as f64 == number {
        let mut text = itoa::Buffer::new();
        context
            .call
            .words
            .push(text.format(number as i64).as_bytes());
    } else {
        let text = engine::resp::double::DoubleText::new(number);
        context.call.words.push(text.as_bytes());
    }
}
