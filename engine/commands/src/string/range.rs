//! SETRANGE and GETRANGE, with its deprecated alias SUBSTR.

use super::append::check_length;
use crate::string::stored::raw;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::syntax::Check;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::{ShardContext, Ttl};
use std::ops::Range;

pub(super) const SETRANGE: Command = Command {
    head: Head::write("setrange", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(Some(CHECK))),
    arity: Arity::Exactly(4),
    keys: &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::UPDATE))],
    docs: Docs::new(
        "string",
        "2.2.0",
        "O(N) for N bytes written, plus the length of the string if its buffer has to grow",
        "Overwrites part of a string, beginning at an offset",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("offset", ArgumentKind::Integer),
        Argument::new("value", ArgumentKind::String),
    ]),
    run: Run::OneShard(setrange),
    ..super::set::SET
};

const SET_EVENT: Event = Event::string("setrange");

fn setrange(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (key, patch) = (args.at(1), args.at(3));
    let offset = u64::try_from(integer(args.at(2))?)
        .map_err(|_| CommandError::new("ERR offset is out of range"))?;
    let limits = *context.limits();
    if !patch.is_empty() && offset <= limits.max_bulk {
        context.check_string_fit(key, offset as usize + patch.len())?;
    }
    if let Some(mut string) = context.edit_string(key)? {
        if patch.is_empty() {
            reply.count(string.get().len());
            return Ok(());
        }
        check_length(&limits, offset, patch.len() as u64)?;
        let offset = offset as usize;
        string
            .part_mut(offset..offset + patch.len())
            .copy_from_slice(patch);
        reply.count(string.get().len());
        string.commit(SET_EVENT);
        return Ok(());
    }
    if patch.is_empty() {
        reply.integer(0);
        return Ok(());
    }
    check_length(&limits, offset, patch.len() as u64)?;
    let mut bytes = vec![0; offset as usize + patch.len()];
    bytes[offset as usize..].copy_from_slice(patch);
    reply.count(bytes.len());
    context.put(key, raw(bytes), Ttl::Clear, SET_EVENT);
    Ok(())
}

pub(super) const GETRANGE: Command = Command {
    head: Head::read("getrange", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(4),
    flags: Flags::READONLY,
    docs: Docs::new(
        "string",
        "2.4.0",
        "O(N) for N bytes returned",
        "Returns part of the string at a key",
    )
    .arguments(RANGE_ARGUMENTS),
    run: Run::OneShard(getrange),
    ..super::get::GET
};

pub(super) const SUBSTR: Command = Command {
    head: Head::read("substr", Needs::Value, Route::ByKey),
    docs: Docs::new(
        "string",
        "1.0.0",
        "O(N) for N bytes returned",
        "Returns part of the string at a key",
    )
    .deprecated("2.0.0", "`GETRANGE`")
    .arguments(RANGE_ARGUMENTS),
    ..GETRANGE
};

const RANGE_ARGUMENTS: &[Argument] = &[
    Argument::key(),
    Argument::new("start", ArgumentKind::Integer),
    Argument::new("end", ArgumentKind::Integer),
];

fn getrange(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (start, end) = (integer(args.at(2))?, integer(args.at(3))?);
    match context.read_string(args.at(1))? {
        Some(string) => {
            string.with_bytes(|bytes| reply.bulk(&bytes[clip(start, end, bytes.len())]))
        }
        None => reply.bulk(b""),
    }
    Ok(())
}

/// Byte range for the inclusive indexes `start` and `end` of a string of `len` bytes. Negative indexes count from the end.
fn clip(start: i64, end: i64, len: usize) -> Range<usize> {
    if start < 0 && end < 0 && start > end {
        return 0..0;
    }
    let len = len as i64;
    let place = |at: i64| if at < 0 { (at + len).max(0) } else { at };
    let (start, end) = (place(start), place(end).min(len - 1));
    if start > end || len == 0 {
        0..0
    } else {
        start as usize..end as usize + 1
    }
}

const CHECK: Check = |args, limits| match args.at(3).len() {
    0 => Ok(()),
    len => check_length(limits, integer(args.at(2))? as u64, len as u64),
};
