//! Strings on their way into the keyspace and into replies.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::string::shared::{SHARED_FROM, SharedBytes};
use engine::value::string::{StringRef, StringValue};
use engine::value::{NewValue, Value, ValueRef};

/// A new value of encoding `raw` that takes ownership of `bytes` instead of copying them.
pub(crate) fn raw(bytes: Vec<u8>) -> NewValue<'static> {
    NewValue::Owned(Value::String(StringValue::Raw(bytes)))
}

/// A new value with the argument at `index`. It shares the allocation of a large argument instead of copying it.
#[inline(always)]
pub(super) fn from_argument<'a>(args: &Args<'a>, index: usize) -> NewValue<'a> {
    let bytes = args.at(index);
    if bytes.len() >= SHARED_FROM
        && let Some(shared) = args.shared(index)
    {
        return NewValue::Owned(Value::String(StringValue::Shared(shared.clone())));
    }
    NewValue::from_bytes(bytes)
}

/// Reads the string at `key` and makes it, or null, the command's whole reply. A large one is not copied if the reply goes
/// straight to a client. Returns true if the key exists. Errors: WRONGTYPE.
#[inline(always)]
pub(super) fn reply_with_key(
    context: &mut ShardContext<'_>,
    key: &[u8],
    reply: &mut ReplyWriter<'_>,
) -> Result<bool, CommandError> {
    let Some(entry) = context.read_inline(key) else {
        reply.null();
        return Ok(false);
    };
    match entry.value_inline() {
        ValueRef::String(StringRef::Raw(bytes)) if bytes.len() >= SHARED_FROM => {
            match entry.shared_string().cloned() {
                Some(string) => reply_shared(context, string, reply),
                None => reply.bulk(bytes),
            }
        }
        ValueRef::String(string) => reply_string(reply, Some(string)),
        _ => return Err(CommandError::WRONG_TYPE),
    }
    Ok(true)
}

#[cold]
fn reply_shared(context: &mut ShardContext<'_>, string: SharedBytes, reply: &mut ReplyWriter<'_>) {
    match context.may_share_reply() {
        true => context.shard().shared_reply = Some(string),
        false => reply.bulk(&string),
    }
}

/// Writes a stored string, or null, straight into the reply buffer.
#[inline]
pub(crate) fn reply_string(reply: &mut ReplyWriter<'_>, string: Option<StringRef<'_>>) {
    match string {
        Some(StringRef::Int(number)) => reply.bulk_integer(number),
        Some(StringRef::Embedded(bytes) | StringRef::Raw(bytes)) => reply.bulk(bytes),
        None => reply.null(),
    }
}
