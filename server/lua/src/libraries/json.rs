//! `cjson`: JSON for scripts, like the Lua library of that name.

use super::json_settings::Settings;
use std::ffi::c_int;

use super::json_decoder::decode_text;
use super::json_encoder::encode_top;
use super::{Library, push_library};
use crate::context_ptr::{ContextPtr, bound_userdata, push_with_userdata};
use crate::stack::{Kind, Raised, Stack};

type Done = Result<c_int, Raised>;

pub(super) const LIBRARY: Library = Library {
    name: "cjson",
    functions: &[
        ("encode", encode),
        ("decode", decode),
        ("encode_sparse_array", sparse_array),
        ("encode_max_depth", |stack, context| {
            depth(stack, context, |settings| &mut settings.encode_depth)
        }),
        ("decode_max_depth", |stack, context| {
            depth(stack, context, |settings| &mut settings.decode_depth)
        }),
        ("encode_number_precision", precision),
        ("encode_keep_buffer", keep_buffer),
        ("encode_invalid_numbers", invalid_numbers),
        ("decode_invalid_numbers", |stack, context| {
            switch(stack, context, |settings| &mut settings.decode_invalid)
        }),
        ("decode_array_with_array_mt", |stack, context| {
            switch(stack, context, |settings| &mut settings.marks_arrays)
        }),
        ("new", another),
    ],
    texts: &[("_NAME", "cjson"), ("_VERSION", "2.1.0")],
};

/// Adds `cjson.null`, a null pointer, to the table at the top.
pub(super) fn push_null(stack: &Stack) {
    stack.push_pointer(std::ptr::null_mut());
    stack.set_field("null");
}

/// The settings of the instance whose function is running.
fn settings_of<'c>(stack: &Stack, context: &'c mut ContextPtr) -> &'c mut Settings {
    // SAFETY: only `another` binds a userdata to these functions. The running function keeps it alive.
    unsafe { bound_userdata(stack).cast::<Settings>().as_mut() }.unwrap_or(&mut context.json)
}

/// `cjson.new`: an instance with settings of its own.
fn another(stack: &Stack, context: &mut ContextPtr) -> Done {
    stack.push_userdata(Settings::default());
    let settings = stack.len();
    push_library(stack, context.as_pointer(), &LIBRARY);
    for (name, native) in LIBRARY.functions {
        push_with_userdata(stack, context.as_pointer(), *native, settings);
        stack.set_field(name);
    }
    Ok(1)
}

fn encode(stack: &Stack, context: &mut ContextPtr) -> Done {
    if stack.len() != 1 {
        return Err(context.bad_argument(1, "encode", "expected 1 argument"));
    }
    context.text.clear();
    let settings = *settings_of(stack, context);
    encode_top(stack, context, settings, 0)?;
    stack.push_bytes(&context.text);
    Ok(1)
}

fn decode(stack: &Stack, context: &mut ContextPtr) -> Done {
    if stack.len() != 1 {
        return Err(context.bad_argument(1, "decode", "expected 1 argument"));
    }
    let Some(text) = stack.bytes(1) else {
        let why = format!("string expected, got {}", stack.kind(1).name());
        return Err(context.bad_argument(1, "decode", &why));
    };
    // One of the first two bytes is 0 in UTF-16 and UTF-32, as JSON starts with ASCII characters.
    if text.len() >= 2 && (text[0] == 0 || text[1] == 0) {
        return Err(Raised::Message(
            "JSON parser does not support UTF-16 or UTF-32",
        ));
    }
    context.spend(stack, text.len() / 4);
    let settings = *settings_of(stack, context);
    decode_text(stack, context, settings, text)?;
    Ok(1)
}

/// Integer argument `index`, checked against `bounds`. None if it is missing or nil.
fn chosen(
    stack: &Stack,
    context: &mut ContextPtr,
    index: c_int,
    bounds: std::ops::RangeInclusive<u32>,
) -> Result<Option<u32>, Raised> {
    if matches!(stack.kind(index), Kind::None | Kind::Nil) {
        return Ok(None);
    }
    let number = stack.check_int(index);
    let (least, most) = (*bounds.start(), *bounds.end());
    if number < i64::from(least) || number > i64::from(most) {
        let why = format!("expected integer between {least} and {most}");
        return Err(context.bad_argument(index, "?", &why));
    }
    Ok(Some(number as u32))
}

fn sparse_array(stack: &Stack, context: &mut ContextPtr) -> Done {
    if let Some(is_on) = chosen_switch(stack, context)? {
        settings_of(stack, context).sparse_convert = is_on;
    }
    if let Some(ratio) = chosen(stack, context, 2, 0..=i32::MAX as u32)? {
        settings_of(stack, context).sparse_ratio = ratio;
    }
    if let Some(safe) = chosen(stack, context, 3, 0..=i32::MAX as u32)? {
        settings_of(stack, context).sparse_safe = safe;
    }
    let settings = *settings_of(stack, context);
    stack.push_boolean(settings.sparse_convert);
    stack.push_number(settings.sparse_ratio.into());
    stack.push_number(settings.sparse_safe.into());
    Ok(3)
}

type Setting<T> = fn(&mut Settings) -> &mut T;

fn depth(stack: &Stack, context: &mut ContextPtr, place: Setting<u32>) -> Done {
    if let Some(depth) = chosen(stack, context, 1, 1..=i32::MAX as u32)? {
        *place(settings_of(stack, context)) = depth;
    }
    stack.push_number((*place(settings_of(stack, context))).into());
    Ok(1)
}

fn precision(stack: &Stack, context: &mut ContextPtr) -> Done {
    if let Some(digits) = chosen(stack, context, 1, 1..=14)? {
        settings_of(stack, context).precision = digits as usize;
    }
    stack.push_number(settings_of(stack, context).precision as f64);
    Ok(1)
}

/// `cjson.encode_keep_buffer`: has no effect, as the buffer is always kept.
fn keep_buffer(stack: &Stack, _: &mut ContextPtr) -> Done {
    stack.push_boolean(true);
    Ok(1)
}

fn switch(stack: &Stack, context: &mut ContextPtr, place: Setting<bool>) -> Done {
    if let Some(is_on) = chosen_switch(stack, context)? {
        *place(settings_of(stack, context)) = is_on;
    }
    stack.push_boolean(*place(settings_of(stack, context)));
    Ok(1)
}

/// The first argument as a switch. None if it is missing or nil.
fn chosen_switch(stack: &Stack, context: &mut ContextPtr) -> Result<Option<bool>, Raised> {
    match stack.kind(1) {
        Kind::None | Kind::Nil => Ok(None),
        Kind::Boolean => Ok(Some(stack.boolean(1))),
        _ => match stack.check_bytes(1) {
            b"on" => Ok(Some(true)),
            b"off" => Ok(Some(false)),
            other => {
                let why = format!("invalid option '{}'", String::from_utf8_lossy(other));
                Err(context.bad_argument(1, "?", &why))
            }
        },
    }
}

/// `cjson.encode_invalid_numbers`: a switch with the third choice `null`.
fn invalid_numbers(stack: &Stack, context: &mut ContextPtr) -> Done {
    if !matches!(stack.kind(1), Kind::None | Kind::Nil) {
        settings_of(stack, context).invalid_as_null = matches!(stack.bytes(1), Some(b"null"));
    }
    if settings_of(stack, context).invalid_as_null {
        stack.push_bytes(b"null");
        return Ok(1);
    }
    switch(stack, context, |settings| &mut settings.encode_invalid)
}
