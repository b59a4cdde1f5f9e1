//! `redis.log`.

use std::ffi::c_int;

use tracing::Level;

use super::super::context_ptr::ContextPtr;
use super::super::stack::{Kind, Raised, Stack};

/// Adds a line for the server's log, with the level as first argument.
pub(super) fn log(stack: &Stack, context: &mut ContextPtr) -> Result<c_int, Raised> {
    let count = stack.len();
    if count < 2 {
        return Err(Raised::Reply(
            "ERR redis.log() requires two arguments or more.",
        ));
    }
    // Lua accepts numeric strings as numbers.
    let is_number = match stack.kind(1) {
        Kind::String => std::str::from_utf8(stack.bytes(1).unwrap_or_default())
            .is_ok_and(|text| text.trim().parse::<f64>().is_ok()),
        kind => kind == Kind::Number,
    };
    if !is_number {
        return Err(Raised::Reply(
            "ERR First argument must be a number (log level).",
        ));
    }
    let level = stack.number(1);
    if !(0.0..4.0).contains(&level) {
        return Err(Raised::Reply(
            match context.environment.redis_version.starts_with("7.") {
                true => "ERR Invalid debug level.",
                false => "ERR Invalid log level.",
            },
        ));
    }
    context.text.clear();
    for index in 2..=count {
        let word = match stack.kind(index) {
            Kind::String | Kind::Number => stack.bytes(index),
            _ => None,
        };
        let Some(word) = word else { continue };
        stack.check_size(context.text.len() + word.len());
        if index > 2 {
            context.text.push(b' ');
        }
        context.text.extend_from_slice(word);
    }
    let level = [Level::TRACE, Level::DEBUG, Level::INFO, Level::WARN][level as usize];
    let context = &mut **context;
    context
        .log
        .add(level, &context.text, context.environment.now);
    Ok(0)
}
